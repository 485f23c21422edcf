// SPDX-License-Identifier: Apache-2.0
#include "client/discovery/node_cache.h"

#include "common/hex.h"
#include "os/replace.h"
#include "trusted/config/file.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { FILE_MAX = 64 << 10 };

static bool path_of(const struct profile *p, char to[static PATH_MAX])
{
    const char *dir = secure_getenv("AVOCADO_CACHE_DIR");
    char id[2 * CLUSTER_ID_LEN + 1];

    (void)hex_encode(p->cluster, CLUSTER_ID_LEN, id);
    return p->cas[0] != '\0' && (dir == NULL || dir[0] == '\0'
                                     ? snprintf(to, PATH_MAX, "%s.nodes", p->ca_file)
                                     : snprintf(to, PATH_MAX, "%s/%s.nodes", dir, id)) < PATH_MAX;
}

static bool is_ours(const struct profile *p, struct bytes text, struct bytes signature,
                    struct cluster *ret)
{
    struct explain why;
    char *ca = NULL;
    size_t n = 0;
    bool is = file_read(p->ca_file, FILE_PUBLIC, FILE_MAX, &ca, &n, &why) == OK &&
              cluster_check(text, signature, (struct bytes){(uint8_t *)ca, n}, ret, &why) == OK &&
              memcmp(ret->id, p->cluster, sizeof(ret->id)) == 0;

    file_free(ca, n);
    return is;
}

bool node_cache_parse(struct bytes file, struct node_cache *ret)
{
    const uint8_t *end = memchr(file.p, '\n', file.n);
    const size_t digits = end == NULL ? 0 : (size_t)(end - file.p);

    if (end == NULL || digits > 2 * sizeof(ret->signature)) {
        return false;
    }
    ret->signature_len = digits / 2;
    ret->text = (struct bytes){end + 1, file.n - digits - 1};
    return hex_decode((const char *)file.p, digits, HEX_LOWER, ret->signature, digits / 2);
}

bool node_cache_read(const struct profile *p, struct cluster *ret)
{
    char path[PATH_MAX], *file = NULL;
    struct node_cache cache;
    struct explain why;
    size_t n = 0;
    bool is_good;

    if (!path_of(p, path) || file_read(path, FILE_PUBLIC, FILE_MAX, &file, &n, &why) != OK) {
        return false;
    }
    is_good = node_cache_parse((struct bytes){(uint8_t *)file, n}, &cache) &&
              is_ours(p, cache.text, (struct bytes){cache.signature, cache.signature_len}, ret);
    file_free(file, n);
    return is_good;
}

/* Two writers may both find the file older, and the older of them may win. The next client that
 * connects mends that. The file is not flushed, because this runs in the application's thread. */
void node_cache_write(const struct profile *p, struct bytes text, struct bytes signature)
{
    size_t head = 2 * signature.n + 1;
    struct cluster next, kept;
    char path[PATH_MAX], *file;

    if (signature.n > NODE_CACHE_SIGNATURE_MAX || !path_of(p, path) ||
        !is_ours(p, text, signature, &next) ||
        (node_cache_read(p, &kept) && kept.epoch >= next.epoch) ||
        (file = malloc(head + text.n)) == NULL) {
        return;
    }
    (void)hex_encode(signature.p, signature.n, file);
    file[head - 1] = '\n';
    memcpy(file + head, text.p, text.n);
    (void)replace_file(AT_FDCWD, path, 0644 | REPLACE_CONCURRENT | REPLACE_NO_FLUSH, file,
                       head + text.n);
    free(file);
}
