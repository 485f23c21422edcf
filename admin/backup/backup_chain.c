// SPDX-License-Identifier: Apache-2.0
#include "admin/backup/backup_chain.h"

#include "admin/backup/backup_time.h"
#include "admin/backup/scratch.h"
#include "admin/nearest.h"
#include "common/hex.h"
#include "os/slurp.h"
#include "trusted/config/explain.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

static const char *beside(const char *path, const char *name, char to[static PATH_MAX])
{
    const char *slash = strrchr(path, '/');

    (void)snprintf(to, PATH_MAX, "%.*s%s", slash == NULL ? 0 : (int)(slash - path + 1), path, name);
    return to;
}

const char *backup_beside_profile(const struct cli *c, const char *name, char to[static PATH_MAX])
{
    const bool is_nearest =
        c->cluster == NULL && strcmp(cli_cluster_path(c), cli_nearest_client()) == 0;
    char own[PATH_MAX];

    /* The client of a login may lie beside the folder of init, which has the keys. */
    (void)snprintf(own, sizeof(own), "%s/%s", c->dir != NULL ? c->dir : cli_nearest_dir(), name);
    if ((c->dir != NULL || is_nearest) && access(own, F_OK) == 0) {
        return memcpy(to, own, sizeof(own));
    }
    return beside(cli_cluster_path(c), name, to);
}

int backup_fail(const struct cli *c, enum err err, const struct explain *why, const char *outcome)
{
    char text[2 * sizeof(why->text)];

    (void)snprintf(text, sizeof(text), "%s%s", why->text, outcome);
    if (err == ERR_NOT_FOUND) {
        return cli_fail_status(c, AVO_NOT_FOUND, text);
    }
    if (err == ERR_HOST_MEMORY) {
        return cli_fail_status(c, AVO_HOST_MEMORY, text);
    }
    return err == ERR_INTEGRITY ? cli_fail_status(c, AVO_INTEGRITY, text)
                                : cli_fail_err(c, err, text);
}

enum err backup_keys_read(const struct cli *c, const char *path, struct mbytes *ret,
                          struct explain *why)
{
    char usual[PATH_MAX];
    enum slurp_result got;
    struct explain what;
    EVP_PKEY *first;

    path = path != NULL ? path : backup_beside_profile(c, "recovery.key", usual);
    got = slurp_at(AT_FDCWD, path, WRAP_FILE_MAX, &ret->p, &ret->n);
    if (got != SLURP_OK) {
        explain(why, "%s: %s; give the recovery key with --key", path,
                strerror(got == SLURP_TOO_BIG ? EFBIG : errno));
        return ERR_USAGE;
    }
    if (wrap_read_private((struct bytes){ret->p, ret->n}, &first, &what) != OK) {
        explain(why, "%s: %s", path, what.text);
        return ERR_USAGE;
    }
    EVP_PKEY_free(first);
    return OK;
}

void backup_keys_free(struct mbytes keys)
{
    if (keys.p != NULL) {
        wipe(keys.p, keys.n);
    }
    free(keys.p);
}

/* With the first of the keys that the file was sealed for. NULL: out of memory. */
static struct sealed_file *open_sealed(FILE *file, struct bytes keys)
{
    struct sealed_file *s = NULL;
    struct explain unused;
    EVP_PKEY *key;

    for (; keys.n > 0 && (s == NULL || s->err == ERR_AUTH); keys = wrap_skip_private(keys)) {
        if (wrap_read_private(keys, &key, &unused) == OK) {
            sealed_free(s);
            (void)fseeko(file, 0, SEEK_SET);
            s = sealed_open(file, key);
            EVP_PKEY_free(key);
        }
    }
    return s;
}

bool backup_is_sealed_for(FILE *file, struct bytes keys)
{
    struct sealed_file *s = open_sealed(file, keys);
    const bool is = s != NULL && s->err == OK;

    sealed_free(s);
    return is;
}

/* A backup is read more than once, so a pipe is copied to a file first, sealed as it is. */
static enum err spool(FILE **file, struct explain *why)
{
    FILE *copy = scratch_open();
    bool good = copy != NULL;
    char piece[16 << 10];
    size_t n;

    while (good && (n = fread(piece, 1, sizeof(piece), *file)) > 0) {
        good = fwrite(piece, 1, n, copy) == n;
    }
    good = good && !ferror(*file) && fseeko(copy, 0, SEEK_SET) == 0;
    if (!good) {
        explain(why, "cannot copy the backup to %s: %s; set TMPDIR, or name a file",
                scratch_folder(), strerror(errno));
    }
    (void)fclose(*file);
    *file = copy;
    return good ? OK : ERR_IO;
}

static enum err check_link(const struct backup_link *l, struct explain *why)
{
    if (l->reader.sealed->err != OK) {
        explain(why, "%s: %s", l->path, l->reader.sealed->why.text);
    }
    return l->reader.sealed->err;
}

static enum err open_link(struct backup_link *l, const char *path, struct bytes keys,
                          struct explain *why)
{
    bool is_stdin = strcmp(path, "-") == 0;

    l->path = strdup(is_stdin ? "standard input" : path);
    if (l->file == NULL) { /* Otherwise it was downloaded. */
        l->file = is_stdin ? fdopen(dup(STDIN_FILENO), "r") : fopen(path, "re");
    }
    if (l->file == NULL || isatty(fileno(l->file))) {
        explain(why, "%s: %s", path, l->file == NULL ? strerror(errno) : "a terminal is no backup");
        return ERR_USAGE;
    }
    TRY(ftello(l->file) == 0 ? OK : spool(&l->file, why));
    l->reader.sealed = open_sealed(l->file, keys);
    if (l->path == NULL || l->reader.sealed == NULL) {
        explain(why, "out of memory");
        return ERR_IO;
    }
    backup_read_head(&l->reader);
    return check_link(l, why);
}

/* The size of the file if it begins as the backup with this id, else 0. */
static off_t size_if_named(const char *path, const uint8_t id[static SHA256_LEN])
{
    struct stat st;
    FILE *file = stat(path, &st) == 0 && S_ISREG(st.st_mode) ? fopen(path, "re") : NULL;
    struct sealed_file *s = file == NULL ? NULL : sealed_open(file, NULL);
    bool is = s != NULL && s->err == OK && memcmp(s->id, id, SHA256_LEN) == 0;

    sealed_free(s);
    if (file != NULL) {
        (void)fclose(file);
    }
    return is ? st.st_size : 0;
}

/* Bases are found by id, so they may be renamed. The longest wins over a copy that broke off. */
static enum err find_base(const struct backup_link *l, char ret[static PATH_MAX],
                          struct explain *why)
{
    char path[PATH_MAX];
    DIR *folder = opendir(beside(l->path, ".", path));
    const struct dirent *e;
    off_t longest = 0;

    while (folder != NULL && (e = readdir(folder)) != NULL) {
        off_t size = size_if_named(beside(l->path, e->d_name, path), l->reader.head.base);

        if (size > longest) {
            longest = size;
            memcpy(ret, path, PATH_MAX);
        }
    }
    if (folder != NULL) {
        (void)closedir(folder);
    }
    if (longest == 0) {
        explain(why,
                "%s is incremental, and the backup that it adds to is not in the same "
                "folder; put that one there, under any name",
                l->path);
    }
    return longest == 0 ? ERR_USAGE : OK;
}

enum err backup_chain_open_with(struct bytes keys, const char *path, FILE *file,
                                struct backup_chain *ret, struct explain *why)
{
    char base[PATH_MAX];

    memset(ret, 0, sizeof(*ret));
    ret->link[0].file = file;
    while (ret->n < BACKUP_CHAIN_MAX) {
        struct backup_link *l = &ret->link[ret->n++];

        TRY(open_link(l, path, keys, why));
        if (backup_is_full(&l->reader.head)) {
            return OK;
        }
        TRY(find_base(l, base, why));
        path = base;
    }
    explain(why, "more than %d backups add to each other", BACKUP_CHAIN_MAX);
    return ERR_INTEGRITY;
}

enum err backup_chain_open(const struct cli *c, const char *path, const char *key_path,
                           struct backup_chain *ret, struct explain *why)
{
    struct mbytes keys = {0};
    enum err err = backup_keys_read(c, key_path, &keys, why);

    ret->n = 0;
    if (err == OK) {
        err = backup_chain_open_with((struct bytes){keys.p, keys.n}, path, NULL, ret, why);
    }
    backup_keys_free(keys);
    return err;
}

void backup_chain_close(struct backup_chain *b)
{
    while (b->n > 0) {
        struct backup_link *l = &b->link[--b->n];

        sealed_free(l->reader.sealed);
        backup_reader_free(&l->reader);
        free(l->path);
        if (l->file != NULL) {
            (void)fclose(l->file);
        }
    }
}

enum err backup_chain_next(struct backup_chain *b, struct backup_record *ret, struct explain *why)
{
    do {
        *ret = (struct backup_record){0};
        for (size_t i = 0; i < b->n; i++) {
            struct backup_reader *r = &b->link[i].reader;

            if (b->link[i].is_used) {
                backup_read(r);
            }
            TRY(check_link(&b->link[i], why));
            if (r->record.key.n != 0 &&
                (ret->key.n == 0 || bytes_compare(r->record.key, ret->key) < 0)) {
                *ret = r->record;
            }
        }
        for (size_t i = 0; i < b->n; i++) {
            b->link[i].is_used =
                ret->key.n != 0 && bytes_equal(b->link[i].reader.record.key, ret->key);
        }
    } while (ret->is_deleted);
    return OK;
}

void backup_chain_rewind(struct backup_chain *b)
{
    for (size_t i = 0; i < b->n; i++) {
        sealed_rewind(b->link[i].reader.sealed);
        backup_read_head(&b->link[i].reader);
        b->link[i].is_used = false;
    }
}

void backup_chain_describe(const struct cli *c, const struct backup_chain *b, bool is_proven,
                           json_t *object)
{
    const struct backup_reader *r = &b->link[0].reader;
    char when[BACKUP_TIME_TEXT], cluster[2 * CLUSTER_ID_LEN + 1];

    (void)backup_time_format(r->head.at_ms, when);
    (void)hex_encode(r->name.cluster, CLUSTER_ID_LEN, cluster);
    if (c->json) {
        (void)json_object_update_new(object, json_pack("{s:s,s:s,s:s,s:b,s:i,s:b}", "taken", when,
                                                       "cluster", cluster, "client", r->name.client,
                                                       "origin_proven", is_proven, "files",
                                                       (int)b->n, "snapshot", r->is_one_instant));
        cli_json_bytes(object, "prefix", r->head.prefix, r->head.prefix_len);
        return;
    }
    cli_print("taken %s by client %s of cluster %s%s\n", when, r->name.client, cluster,
              is_proven ? "" : " (not proven: --ca with that cluster's ca.crt checks it)");
    /* The newest file says what every key held, so its bases do not matter (BAK-5). */
    cli_print("%s\n", r->is_one_instant ? "taken at one point in time" : BACKUP_MAY_SPLIT);
    if (r->head.prefix_len > 0) {
        cli_print("of the keys that begin with '%.*s'\n", r->head.prefix_len, r->head.prefix);
    }
    for (size_t i = 1; i < b->n; i++) {
        cli_print("adds to %s\n", b->link[i].path);
    }
}
