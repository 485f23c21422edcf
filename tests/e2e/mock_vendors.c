// SPDX-License-Identifier: Apache-2.0
/* Linked into a CAS for tests, since the product has no way to trust other vendors: its root is
 * roots/root.pem, and its clocks are ahead by the days in the file "days". Both are in the current
 * folder, or up to two above it. */
#include "cli/attest/google_endorsement.h"
#include "common/check.h"
#include "trusted/cas/cas_clock.h"
#include "trusted/config/file.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

static void read_setting(const char *name, char **ret, size_t *ret_n)
{
    enum err err = ERR_IO;
    char path[PATH_MAX];

    for (int up = 0; err != OK && up <= 2; up++) {
        (void)snprintf(path, sizeof(path), "%.*s%s", 3 * up, "../../", name);
        err = file_read(path, FILE_PUBLIC, 4096, ret, ret_n, NULL);
    }
    CHECK(err == OK);
}

/* NOLINTBEGIN(bugprone-reserved-identifier) */
__typeof__(attest_roots_vendor) __wrap_attest_roots_vendor;
__typeof__(cas_clock_read) __wrap_cas_clock_read, __real_cas_clock_read;
__typeof__(google_endorsement_root) __wrap_google_endorsement_root;
time_t __wrap_time(time_t *to), __real_time(time_t *to);

void __wrap_attest_roots_vendor(enum attest_kind kind, struct attest_roots *ret)
{
    char *pem = NULL;
    size_t n = 0;

    (void)kind;
    *ret = (struct attest_roots){0};
    read_setting("roots/root.pem", &pem, &n);
    CHECK(attest_roots_add(ret, (struct bytes){(const uint8_t *)pem, n}) == OK);
    file_free(pem, n);
}

const char *__wrap_google_endorsement_root(void)
{
    const char *hash = getenv("MOCK_GOOGLE_ROOT");

    CHECK(hash != NULL);
    return hash;
}

/* Without a second clock the CAS believes each step of the first. */
void __wrap_cas_clock_read(struct cas_clock *c, uint64_t wall_s, uint64_t up_s, uint64_t life_s)
{
    (void)up_s;
    __real_cas_clock_read(c, wall_s, 0, life_s);
}

time_t __wrap_time(time_t *to)
{
    char *days = NULL;
    size_t n = 0;
    time_t now;

    read_setting("days", &days, &n);
    now = __real_time(NULL) + strtol(days, NULL, 10) * 86400;
    file_free(days, n);
    if (to != NULL) {
        *to = now;
    }
    return now;
}
/* NOLINTEND(bugprone-reserved-identifier) */
