// SPDX-License-Identifier: Apache-2.0
/* Lists of guest images, and Google's endorsements. A list must give rules that name an image or be
 * refused, and no input may pass as Google's. */
#include "admin/cloud_list.h"
#include "cli/attest/google_endorsement.h"
#include "common/check.h"

#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_rules(const struct cloud_list *list, const struct cloud_platform *p)
{
    static struct attest_policy policy;
    const struct attest_section *section = &policy.section[p->kind];
    struct explain why;
    char *rules = NULL;

    if (cloud_list_rules(list, p, &rules, &why) == OK &&
        attest_policy_parse(rules, strlen(rules), &policy, &why) == OK) {
        cloud_ignore_firmware(p, &policy);
        CHECK(section->requires_role_binding);
        CHECK(attest_section_names(section, p->vtpm == ATTEST_VTPM_NONE ? "rtmr1" : "pcr4"));
    }
    free(rules);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const uint8_t mrtd[48];
    char *text = size == 0 ? NULL : strndup((const char *)data, size);
    struct cloud_list list = {0};
    struct explain why;

    CHECK(google_endorsement_verify((struct bytes){data, size}, google_endorsement_root(),
                                    (struct bytes){mrtd, sizeof(mrtd)}, &why) != OK);
    if (text != NULL && cloud_list_parse(text, &list, &why) == OK) {
        for (const struct cloud_platform *p = cloud_platforms; p->cloud != NULL; p++) {
            check_rules(&list, p);
        }
    }
    cloud_list_free(&list);
    free(text);
    return 0;
}
