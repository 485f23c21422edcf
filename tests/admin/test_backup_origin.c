// SPDX-License-Identifier: Apache-2.0
/* Which rights the signer of a backup needs. No command signs without them. BAK-21 */
#include "admin/backup/backup_origin.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

static bool may_sign(const char *rule, const char *prefix)
{
    struct backup_head head = {.prefix_len = (uint16_t)strlen(prefix)};
    struct identity_name signer = {.role = ROLE_CLIENT};

    memcpy(head.prefix, prefix, head.prefix_len);
    assert_int_equal(access_add_typed(&signer.access, rule), OK);
    return backup_may_be_signed_by(&signer, &head);
}

static void test_a_signer_must_have_been_able_to_read_every_key(void **state)
{
    (void)state;
    assert_true(may_sign("read,scan:", ""));
    assert_true(may_sign("read,scan:web:", "web:"));
    assert_true(may_sign("read,write,scan:web:", "web:cart"));
    assert_false(may_sign("read,write,scan:web:", ""));
    assert_false(may_sign("read,write,scan:web:", "web"));
    assert_false(may_sign("read,write,scan:web:", "admin:"));
    assert_false(may_sign("read,write:", ""));
    assert_false(may_sign("status:", ""));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_signer_must_have_been_able_to_read_every_key),
    };

    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
