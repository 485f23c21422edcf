// SPDX-License-Identifier: Apache-2.0
/* Whom `avocado verify` names as trusted on each platform. */
#include "cli/attest/firmware_check.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

static void assert_trusts(enum attest_kind kind, enum attest_vtpm vtpm, const char *cloud,
                          const char *beginning)
{
    const struct attest_verdict verdict = {.kind = kind, .vtpm = vtpm};
    const char *party =
        firmware_trusted_party(&verdict, cloud == NULL ? NULL : cloud_platform_find(cloud, NULL));

    assert_non_null(party);
    assert_int_equal(strncmp(party, beginning, strlen(beginning)), 0);
}

static void test_every_vm_names_who_supplies_its_acpi_tables(void **state)
{
    (void)state;
    assert_trusts(ATTEST_SNP, ATTEST_VTPM_NONE, NULL, "the host, whose ACPI tables");
    assert_trusts(ATTEST_TDX, ATTEST_VTPM_NONE, NULL, "the host, whose ACPI tables");
    assert_trusts(ATTEST_TDX, ATTEST_VTPM_NONE, "google", "Google, whose ACPI tables");
    assert_trusts(ATTEST_SNP, ATTEST_VTPM_AZURE, "azure", "Microsoft,");
    assert_trusts(ATTEST_SNP, ATTEST_VTPM_HOST, "aws", "the provider,");
}

static void test_an_enclave_trusts_nobody_else(void **state)
{
    (void)state;
    assert_null(firmware_trusted_party(&(struct attest_verdict){.kind = ATTEST_SGX}, NULL));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_every_vm_names_who_supplies_its_acpi_tables),
        cmocka_unit_test(test_an_enclave_trusts_nobody_else),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
