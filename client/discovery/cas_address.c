// SPDX-License-Identifier: Apache-2.0
#include "client/discovery/cas_address.h"

#include "os/replace.h"
#include "trusted/config/explain.h"
#include "trusted/config/file.h"
#include "trusted/https/https.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

enum { BESIDE_MAX = PROFILE_PATH_MAX + 8 };

static const char *file_beside(const char *cert_file, char to[static BESIDE_MAX])
{
    (void)snprintf(to, BESIDE_MAX, "%s.cas", cert_file);
    return to;
}

/* Formatters indent comments, and put a blank behind the hash. */
const char *profile_cas_comment(const char *text)
{
    static const char marker[] = "@1 cas: ";

    for (const char *at = text; *at != '\0'; at += strcspn(at, "\r\n")) {
        at += strspn(at, " \t\r\n");
        if (*at == '#') {
            at += 1 + strspn(at + 1, " ");
            if (strncmp(at, marker, strlen(marker)) == 0) {
                return at + strlen(marker);
            }
        }
    }
    return NULL;
}

static enum err set(struct profile *p, const char *address, const char *source, struct explain *why)
{
    struct https_peer peer;
    struct explain flaw;

    (void)snprintf(p->cas, sizeof(p->cas), "%.*s", (int)strcspn(address, " \t\r\n"), address);
    if (https_peer_parse(p->cas, &peer, &flaw) != OK) {
        explain(why, "%s: %s", source, flaw.text);
        return ERR_MALFORMED;
    }
    return OK;
}

enum err cas_address_find(struct profile *p, const char *key, const char *text, struct explain *why)
{
    const char *comment = profile_cas_comment(text);
    char path[BESIDE_MAX], *kept = NULL;
    struct explain absent;
    size_t n = 0;
    enum err err;

    p->has_cas_key = key != NULL;
    if (key != NULL) {
        return strcmp(key, "none") == 0 ? OK : set(p, key, "cas", why);
    }
    if (comment != NULL) {
        return set(p, comment, "#@1 cas", why);
    }
    if (file_read(file_beside(p->cert_file, path), FILE_PUBLIC, PROFILE_CAS_MAX, &kept, &n,
                  &absent) != OK) {
        return OK;
    }
    err = set(p, kept, path, why);
    file_free(kept, n);
    return err;
}

enum err profile_keep_cas(const char *cert_file, const char *cas, struct explain *why)
{
    char path[BESIDE_MAX];

    if (!replace_file(AT_FDCWD, file_beside(cert_file, path), 0644, cas, strlen(cas))) {
        explain(why, "%s cannot be written: %s", path, strerror(errno));
        return ERR_IO;
    }
    return OK;
}
