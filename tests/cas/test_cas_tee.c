// SPDX-License-Identifier: Apache-2.0
/* CAS-80: a cluster is protected only if every replica, gateway and member of the CAS is. */
#include "os/json_field.h"
#include "trusted/cas/cas_tee.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdcountof.h>
#include <stddef.h>

#include <cmocka.h>

enum { SELF, SEAT, GATEWAY, NODE_1, NODE_2, MEMBERS };

static bool is_protected(const struct cas_tee tees[static MEMBERS], int replicas)
{
    json_t *health = json_pack("{s:[{}],s:[{}],s:[{},{},{}]}", "cas_members", "gateways", "nodes");
    bool is;

    cas_tee_describe(&tees[SEAT], json_array_get(json_object_get(health, "cas_members"), 0));
    cas_tee_describe(&tees[GATEWAY], json_array_get(json_object_get(health, "gateways"), 0));
    for (int i = 0; i < replicas; i++) {
        cas_tee_describe(&tees[NODE_1 + i],
                         json_array_get(json_object_get(health, "nodes"), (size_t)i));
    }
    cas_tee_summarize(&tees[SELF], health);
    is = field_flag(health, "protected");
    json_decref(health);
    return is;
}

static void one_weak_member_leaves_the_cluster_unprotected(void **state)
{
    const struct cas_tee weak[] = {cas_tee_of(ATTEST_SOFTWARE, ATTEST_VTPM_NONE, false),
                                   cas_tee_of(ATTEST_SNP, ATTEST_VTPM_NONE, true),
                                   {""}};
    struct cas_tee tees[MEMBERS] = {cas_tee_of(ATTEST_SGX, ATTEST_VTPM_NONE, false),
                                    cas_tee_of(ATTEST_SGX, ATTEST_VTPM_NONE, false),
                                    cas_tee_of(ATTEST_SGX, ATTEST_VTPM_NONE, false),
                                    cas_tee_of(ATTEST_SNP, ATTEST_VTPM_NONE, false),
                                    cas_tee_of(ATTEST_TDX, ATTEST_VTPM_NONE, false)};

    (void)state;
    assert_true(is_protected(tees, 2));
    assert_false(is_protected(tees, 0));
    for (int member = 0; member < MEMBERS; member++) {
        const struct cas_tee strong = tees[member];

        for (size_t i = 0; i < countof(weak); i++) {
            tees[member] = weak[i];
            assert_false(is_protected(tees, 2));
        }
        tees[member] = strong;
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(one_weak_member_leaves_the_cluster_unprotected),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
