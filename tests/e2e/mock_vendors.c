// SPDX-License-Identifier: Apache-2.0
/* Linked into a CAS for tests, since the product has no way to trust other vendors: its root is
 * roots/root.pem, and its clocks are ahead by the days in the file "days". */
#include "common/check.h"
#include "trusted/cas/cas_clock.h"
#include "trusted/config/file.h"

#include <stdlib.h>
#include <time.h>

/* NOLINTBEGIN(bugprone-reserved-identifier) */
__typeof__(attest_roots_vendor) __wrap_attest_roots_vendor;
__typeof__(cas_clock_read) __wrap_cas_clock_read, __real_cas_clock_read;
time_t __wrap_time(time_t *to), __real_time(time_t *to);

void __wrap_attest_roots_vendor(enum attest_kind kind, struct attest_roots *ret)
{
    char *pem = NULL;
    size_t n = 0;

    (void)kind;
    *ret = (struct attest_roots){0};
    CHECK(file_read("roots/root.pem", FILE_PUBLIC, 4096, &pem, &n, NULL) == OK);
    CHECK(attest_roots_add(ret, (struct bytes){(const uint8_t *)pem, n}) == OK);
    file_free(pem, n);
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

    CHECK(file_read("days", FILE_PUBLIC, 16, &days, &n, NULL) == OK);
    now = __real_time(NULL) + strtol(days, NULL, 10) * 86400;
    file_free(days, n);
    if (to != NULL) {
        *to = now;
    }
    return now;
}
/* NOLINTEND(bugprone-reserved-identifier) */
