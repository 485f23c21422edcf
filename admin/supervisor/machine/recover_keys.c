// SPDX-License-Identifier: Apache-2.0
#include "admin/supervisor/machine/recover.h"

#include "admin/utf.h"
#include "os/json_field.h"
#include "os/replace.h"
#include "os/slurp.h"
#include "trusted/config/explain.h"
#include "trusted/evidence/evidence.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>

static enum err read_file(const char *path, uint8_t **ret, size_t *ret_n, struct explain *why)
{
    enum slurp_result got = slurp_at(AT_FDCWD, path, WRAP_FILE_MAX, ret, ret_n);

    explain(why, "%s: %s", path, strerror(got == SLURP_TOO_BIG ? EFBIG : errno));
    return got == SLURP_OK ? OK : ERR_USAGE;
}

enum err recover_read_key(const char *path, EVP_PKEY **ret, struct explain *why)
{
    struct explain what = {{0}};
    uint8_t *pem;
    size_t n;
    bool good;

    TRY(read_file(path, &pem, &n, why));
    good = utf_decode(&pem, &n, &what) == OK &&
           wrap_read_private((struct bytes){pem, n}, ret, &what) == OK;
    explain(why, "%s: %s", path, what.text);
    wipe(pem, n);
    free(pem);
    return good ? OK : ERR_USAGE;
}

/* False: we have it already. */
static bool add_share(struct recover_keys *k, struct bytes share)
{
    char *text = evidence_base64(share);
    json_t *json = json_string(text);
    bool is_new = true;

    for (size_t i = 0; i < json_array_size(k->shares); i++) {
        is_new = is_new && !json_equal(json, json_array_get(k->shares, i));
    }
    is_new = is_new && json_array_append(k->shares, json) == 0;
    json_decref(json);
    free(text);
    return is_new;
}

/* After an interrupted rotation the CAS's key may be a later one of the file. */
static void take_former_keys(struct recover_keys *k, const char *path)
{
    struct explain unused;
    struct stat st;
    uint8_t *pem;
    size_t n;

    if (stat(path, &st) != 0 || !S_ISREG(st.st_mode) || read_file(path, &pem, &n, &unused) != OK) {
        return;
    }
    for (struct bytes rest = wrap_skip_private((struct bytes){pem, n});
         rest.n > 0 && k->keys.n < WRAP_KEYS_MAX / 2; rest = wrap_skip_private(rest)) {
        k->keys.n += wrap_read_private(rest, &k->keys.key[k->keys.n], &unused) == OK;
    }
    wipe(pem, n);
    free(pem);
}

static enum err take_key(struct recover_keys *k, const char *path, struct explain *why)
{
    if (k->keys.n == WRAP_KEYS_MAX) {
        explain(why, "--key takes at most %d files", WRAP_KEYS_MAX);
        return ERR_USAGE;
    }
    TRY(recover_read_key(path, &k->keys.key[k->keys.n], why));
    k->keys.n++;
    take_former_keys(k, path);
    return OK;
}

static enum err take_share(struct recover_keys *k, const char *path, struct explain *why)
{
    uint8_t *p;
    size_t n;

    TRY(read_file(path, &p, &n, why));
    (void)add_share(k, (struct bytes){p, n});
    wipe(p, n);
    free(p);
    explain(why, "%s has %zu bytes; a share has the 32 that 'openssl cms -decrypt' gives", path, n);
    return n == sizeof(struct secret) ? OK : ERR_USAGE;
}

static enum err take_each(struct recover_keys *k, const char *list,
                          enum err (*take)(struct recover_keys *k, const char *path,
                                           struct explain *why),
                          struct explain *why)
{
    while (list != NULL) {
        struct stat st;
        size_t n = stat(list, &st) == 0 ? strlen(list) : strcspn(list, ",");
        char path[PATH_MAX];

        (void)snprintf(path, sizeof(path), "%.*s", (int)n, list);
        TRY(take(k, path, why));
        list = list[n] == '\0' ? NULL : list + n + 1;
    }
    return OK;
}

enum err recover_keys_read(struct recover_keys *k, const char *keys, const char *shares,
                           struct explain *why)
{
    k->shares = json_array();
    TRY(take_each(k, keys, take_key, why));
    return take_each(k, shares, take_share, why);
}

/* A member of a holder, as a heap block. */
static uint8_t *bytes_of(const json_t *holder, const char *name, size_t *ret_n)
{
    const char *text = field_text(holder, name);

    return evidence_unbase64(text, strlen(text), ret_n);
}

static bool open_holder(struct recover_keys *k, const json_t *holder)
{
    size_t n = 0;
    uint8_t *der = bytes_of(holder, "share", &n);
    bool is_new = false;
    SECRET_LOCAL share;

    for (size_t i = 0; der != NULL && i < k->keys.n; i++) {
        is_new |= wrap_open(k->keys.key[i], (struct bytes){der, n}, &share) == OK &&
                  add_share(k, (struct bytes){share.b, sizeof(share.b)});
    }
    free(der);
    return is_new;
}

bool recover_keys_open(struct recover_keys *k, const json_t *packs)
{
    const json_t *pack, *holder;
    bool is_new = false;
    size_t p, h;

    json_array_foreach(packs, p, pack)
    {
        json_array_foreach(json_object_get(pack, "holders"), h, holder)
        {
            is_new |= open_holder(k, holder);
        }
    }
    return is_new;
}

enum err recover_keys_export(const json_t *packs, const char *dir, struct explain *why)
{
    bool good = mkdir_flushed(AT_FDCWD, dir, 0755) || errno == EEXIST;
    const json_t *pack, *holder;
    size_t p, h;

    json_array_foreach(packs, p, pack)
    {
        json_array_foreach(json_object_get(pack, "holders"), h, holder)
        {
            char path[PATH_MAX];
            size_t n = 0;
            uint8_t *der = bytes_of(holder, "share", &n);

            (void)snprintf(path, sizeof(path), "%s/key-%zu%c.der", dir, h + 1,
                           (char)('a' + p % 26));
            good = good && (der == NULL || replace_file(AT_FDCWD, path, 0644, der, n));
            free(der);
        }
    }
    explain(why, "cannot write into %s: %s", dir, strerror(errno));
    return good ? OK : ERR_IO;
}

void recover_keys_free(struct recover_keys *k)
{
    wrap_keys_free(&k->keys);
    json_decref(k->shares);
}
