// SPDX-License-Identifier: Apache-2.0
#include "trusted/collateral/collateral_set.h"

#include "common/hex.h"
#include "os/replace.h"
#include "trusted/evidence/evidence_internal.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

enum { FMSPC_DIGITS = 12, CHIP_DIGITS = 128, TCB_DIGITS = 16, CHIP_REQUESTS_MAX = 64 };

struct collateral_set collateral_set_of_product(enum attest_product product, bool is_vlek)
{
    struct collateral_set s = {.kind = ATTEST_SNP, .product = product, .is_vlek = is_vlek};

    if (product != ATTEST_PRODUCT_UNKNOWN) {
        s.scope = COLLATERAL_PRODUCT;
        (void)snprintf(s.name, sizeof(s.name), "snp/%s-%s", attest_product_name(product),
                       is_vlek ? "vlek" : "vcek");
    }
    return s;
}

static void parse_amd(const char *id, struct collateral_set *s)
{
    if (hex_span(id, HEX_LOWER) == CHIP_DIGITS && id[CHIP_DIGITS] == '-' &&
        hex_span(id + CHIP_DIGITS + 1, HEX_LOWER) == TCB_DIGITS &&
        id[CHIP_DIGITS + 1 + TCB_DIGITS] == '\0') {
        s->scope = COLLATERAL_CHIP;
    }
    for (unsigned product = 1; product < ATTEST_PRODUCTS_N; product++) {
        struct collateral_set candidate =
            collateral_set_of_product((enum attest_product)product, strstr(id, "-vlek") != NULL);

        if (strcmp(candidate.name, s->name) == 0) {
            *s = candidate;
        }
    }
}

static void parse_intel(const char *id, struct collateral_set *s)
{
    if (hex_span(id, HEX_LOWER) != FMSPC_DIGITS) {
        return;
    }
    memcpy(s->fmspc, id, FMSPC_DIGITS);
    s->is_platform_ca = strcmp(id + FMSPC_DIGITS, "-platform") == 0;
    if (s->is_platform_ca || strcmp(id + FMSPC_DIGITS, "-processor") == 0) {
        s->scope = COLLATERAL_FAMILY;
    }
}

bool collateral_set_parse(const char *name, struct collateral_set *ret)
{
    char kind[4] = "";

    *ret = (struct collateral_set){0};
    if (strlen(name) >= sizeof(ret->name) || strlen(name) < sizeof(kind) || name[3] != '/') {
        return false;
    }
    memcpy(ret->name, name, strlen(name));
    memcpy(kind, name, 3);
    if (!attest_kind_parse(kind, &ret->kind)) {
        return false;
    }
    if (ret->kind == ATTEST_SNP) {
        parse_amd(name + sizeof(kind), ret);
    } else {
        parse_intel(name + sizeof(kind), ret);
    }
    return ret->scope != COLLATERAL_NONE;
}

/* A path that does not fit becomes the empty one, which no call accepts. */
static const char *path_of(const char *dir, const char *set, const char *file,
                           char to[static PATH_MAX])
{
    if (snprintf(to, PATH_MAX, "%s/%s/%s", dir, set, file) >= PATH_MAX) {
        to[0] = '\0';
    }
    return to;
}

static int by_scope_and_name(const void *left, const void *right)
{
    const struct collateral_set *a = left, *b = right;

    return a->scope != b->scope ? (int)a->scope - (int)b->scope : strcmp(a->name, b->name);
}

size_t collateral_list(const char *dir, struct collateral_set **ret)
{
    static const char *const kinds[] = {"sgx", "tdx", "snp"};
    struct collateral_set *sets = NULL, set;
    size_t n = 0, room = 0;
    char path[PATH_MAX];

    for (size_t k = 0; k < countof(kinds); k++) {
        DIR *d = opendir(path_of(dir, kinds[k], "", path));
        const struct dirent *e;

        if (d == NULL) {
            continue;
        }
        while ((e = readdir(d)) != NULL) {
            (void)snprintf(path, sizeof(path), "%s/%s", kinds[k], e->d_name);
            if (!collateral_set_parse(path, &set)) {
                continue;
            }
            if (n == room) {
                struct collateral_set *more = reallocarray(sets, 2 * n + 8, sizeof(set));

                if (more == NULL) {
                    break;
                }
                sets = more;
                room = 2 * n + 8;
            }
            sets[n++] = set;
        }
        (void)closedir(d);
    }
    if (n > 0) {
        qsort(sets, n, sizeof(set), by_scope_and_name);
    }
    *ret = sets;
    return n;
}

uint64_t collateral_stamp(const char *dir, const struct collateral_set *set)
{
    char path[PATH_MAX];
    DIR *d = opendir(path_of(dir, set->name, "", path));
    const struct dirent *e;
    uint64_t stamp = 1;
    struct stat st;

    if (d == NULL) {
        return stamp;
    }
    while ((e = readdir(d)) != NULL) {
        if (e->d_name[0] != '.' && fstatat(dirfd(d), e->d_name, &st, 0) == 0) {
            stamp += (uint64_t)st.st_ctim.tv_sec * 1000000000 + (uint64_t)st.st_ctim.tv_nsec +
                     (uint64_t)st.st_size + st.st_ino;
        }
    }
    (void)closedir(d);
    return stamp;
}

static const char *witness_name(const struct collateral_set *set)
{
    return set->scope == COLLATERAL_CHIP ? "report.bin" : "pck_crl_chain.pem";
}

void collateral_read(const char *dir, const struct collateral_set *set, struct evidence *ret)
{
    char path[PATH_MAX];
    const struct evidence_place witness = {AT_FDCWD, dir, path};

    *ret = (struct evidence){.kind = set->kind};
    if (set->scope != COLLATERAL_NONE &&
        evidence_load_folder(path_of(dir, set->name, "", path), ret, NULL) == OK) {
        (void)path_of(dir, set->name, witness_name(set), path);
        (void)evidence_read(&witness, ATTEST_EVIDENCE_MAX, &ret->p, &ret->n, NULL);
    }
}

static enum err make_set(const char *dir, const struct collateral_set *set, struct explain *why)
{
    const char *const levels[] = {"", attest_kind_name(set->kind), set->name};
    char path[PATH_MAX];

    for (size_t i = 0; i < countof(levels); i++) {
        if (mkdir(path_of(dir, levels[i], "", path), 0777) != 0 && errno != EEXIST) {
            explain(why, "%s/%s cannot be made: %s", dir, levels[i], strerror(errno));
            return ERR_IO;
        }
    }
    return OK;
}

static enum err replace(const char *path, struct bytes content, bool syncs, struct explain *why)
{
    unsigned how = 0644 | REPLACE_EXACT_MODE | REPLACE_CONCURRENT | (syncs ? 0 : REPLACE_NO_FLUSH);

    if (!replace_file(AT_FDCWD, path, how, content.p, content.n)) {
        explain(why, "%s cannot be written: %s", path, strerror(errno));
        return ERR_IO;
    }
    return OK;
}

enum err collateral_write(const char *dir, const struct collateral_set *set,
                          const struct evidence *files, struct explain *why)
{
    struct attest_collateral c = files->collateral;
    char path[PATH_MAX];

    TRY(make_set(dir, set, why));
    for (size_t i = 0, at; i < EVIDENCE_FILES_N; i++) {
        const char *name = evidence_file_name(i);
        struct bytes content = *evidence_slot(&c, name, &at);

        if (content.n > 0) {
            TRY(replace(path_of(dir, set->name, name, path), content, true, why));
        }
    }
    if (files->n == 0) {
        return OK;
    }
    return replace(path_of(dir, set->name, witness_name(set), path), evidence_bytes(files), true,
                   why);
}

static bool is_chip_request(const char *dir, const struct collateral_set *set)
{
    char path[PATH_MAX];

    return set->scope == COLLATERAL_CHIP &&
           access(path_of(dir, set->name, "vcek.der", path), F_OK) != 0;
}

void collateral_withdraw(const char *dir, const struct collateral_set *set)
{
    char path[PATH_MAX];

    if (is_chip_request(dir, set)) {
        (void)unlink(path_of(dir, set->name, witness_name(set), path));
        (void)rmdir(path_of(dir, set->name, "", path));
    }
}

/* ATT-53: a report cannot be verified before its certificate is here, so anybody can ask. */
static void bound_chip_requests(const char *dir, const struct collateral_set *newest)
{
    struct collateral_set *sets;
    size_t n = collateral_list(dir, &sets), others = 0, oldest = 0;
    time_t oldest_s = 0;
    char path[PATH_MAX];
    struct stat st;

    for (size_t i = 0; i < n; i++) {
        if (strcmp(sets[i].name, newest->name) == 0 || !is_chip_request(dir, &sets[i]) ||
            stat(path_of(dir, sets[i].name, "", path), &st) != 0) {
            continue;
        }
        if (others++ == 0 || st.st_mtime < oldest_s) {
            oldest = i;
            oldest_s = st.st_mtime;
        }
    }
    if (others >= CHIP_REQUESTS_MAX) {
        collateral_withdraw(dir, &sets[oldest]);
    }
    free(sets);
}

enum err collateral_request(const char *dir, const struct collateral_set *set, struct bytes report,
                            struct explain *why)
{
    char path[PATH_MAX];

    TRY(make_set(dir, set, why));
    if (!is_chip_request(dir, set) || report.n == 0) {
        return OK;
    }
    bound_chip_requests(dir, set);
    return replace(path_of(dir, set->name, witness_name(set), path), attest_hardware_part(report),
                   false, why);
}
