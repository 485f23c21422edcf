// SPDX-License-Identifier: Apache-2.0
/*
 * The access list as JSON. Whatever is accepted finds each of its entries, refuses the revoked, and
 * has rules that read back as they are typed. ACL-7
 */
#include "common/check.h"
#include "daemons/enroll/acl_json.h"

#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_rules(const struct access *rules)
{
    struct access again = {0};
    char text[ACCESS_RULE_TEXT];

    for (unsigned i = 0; i < rules->rules_n; i++) {
        (void)access_format_typed(rules, i, text);
        CHECK(access_add_typed(&again, text) == OK);
    }
    CHECK(memcmp(&again, rules, sizeof(again)) == 0);
}

static void check_list(struct acl *l)
{
    for (size_t i = 0; l != NULL && i < l->entries_n; i++) {
        const struct acl_entry *e = &l->entries[i];
        struct identity_name oldest = {.role = ROLE_CLIENT};
        struct access rules;

        memcpy(oldest.client, e->name, sizeof(oldest.client));
        CHECK(identity_is_name(e->name) && acl_find(l, e->name) != NULL);
        CHECK((acl_judge(l, &oldest, &rules) != NULL) == (e->is_revoked || e->since != 0));
        check_rules(&rules);
    }
    acl_free(l);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    json_t *json = json_loadb((const char *)data, size, 0, NULL);

    check_list(acl_from_json(json));
    json_decref(json);
    return 0;
}
