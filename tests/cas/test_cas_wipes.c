// SPDX-License-Identifier: Apache-2.0
/* Where private keys and secrets of the policy lie in the heap of a CAS, and where they do not.
 * CRY-7 */
#include "tests/cas/cas_world.h"
#include "trusted/evidence/software_found.h"
#include "trusted/port/port.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Where the ordinary heap is. */
static void find_heap(const char **ret_from, const char **ret_to)
{
    FILE *maps = fopen("/proc/self/maps", "re");
    char line[512];

    assert_non_null(maps);
    while (fgets(line, sizeof(line), maps) != NULL) {
        if (strstr(line, "[heap]") != NULL) {
            char *end = NULL;

            *ret_from = (const char *)strtoul(line, &end, 16);
            *ret_to = (const char *)strtoul(end + 1, NULL, 16);
        }
    }
    assert_int_equal(fclose(maps), 0);
}

static unsigned count(const char *secret)
{
    const char *from = NULL, *to = NULL;
    unsigned n = 0;

    find_heap(&from, &to);
    assert_non_null(from);
    while ((from = memmem(from, (size_t)(to - from), secret, strlen(secret))) != NULL) {
        from++;
        n++;
    }
    return n;
}

/* While the CAS serves they are in OpenSSL's memory alone, whatever it did before. */
static void test_keys_are_wiped(void **state)
{
    static const char key[] = "BEGIN PRIVATE KEY", secret[] = "value: \"white\"";
    struct cas_world w;
    struct process p;

    (void)state;
#if __has_feature(address_sanitizer)
    print_message("the sanitizer has its own heap\n");
    skip();
#endif
    world_start(&w);
    world_restart(&w);
    p = world_join_well(&w, 1);
    world_expect(&w, "OK", "");
    software_files_free(&w.files); /* it has keys of a platform */
    assert_int_equal(count(key), 0);
    world_ask(&w, &(struct process){.key = w.owner, .cert = w.owner_cert}, "POST", "/v1/ca",
              json_pack("{s:s}", "step", "add"));
    world_expect(&w, "OK", "");
    assert_int_equal(count(key), 0);
    assert_int_equal(count(secret), 0);
    process_end(&p);
    world_end(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_keys_are_wiped)};

    if (!port_memory_choose(
            PORT_MEMORY_AUTO)) { /* as avocado-cas does: OpenSSL's blocks are its own */
        return 1;
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
