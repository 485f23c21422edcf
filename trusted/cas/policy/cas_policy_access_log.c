// SPDX-License-Identifier: Apache-2.0
#include "trusted/cas/policy/cas_policy_access_log.h"

#include <stdio.h>

enum {
    LOG_BYTES_MIN = 256 << 10,
    MEMORY_SHARE = 4,        /* The log may take a quarter of host_memory. */
    VALUE_MAX_MIN = 4 << 10, /* A value must hold a block with the longest event. */
};

static const cyaml_schema_value_t prefix_entry = {
    CYAML_VALUE_STRING(CYAML_FLAG_POINTER, char, 0, CYAML_UNLIMITED),
};

const cyaml_schema_field_t cas_access_log_fields[] = {
    CYAML_FIELD_STRING_PTR("size", CYAML_FLAG_POINTER, struct raw_access_log, size, 0,
                           CYAML_UNLIMITED),
    CYAML_FIELD_SEQUENCE("prefixes", CYAML_FLAG_POINTER | CYAML_FLAG_OPTIONAL,
                         struct raw_access_log, prefixes, &prefix_entry, 0, CYAML_UNLIMITED),
    CYAML_FIELD_END,
};

static bool add_prefix(struct access *to, const char *prefix)
{
    char rule[ACCESS_RULE_TEXT];
    const int n = snprintf(rule, sizeof(rule), "read:%s", prefix);

    return n > 0 && (size_t)n < sizeof(rule) && access_add_typed(to, rule) == OK;
}

enum err cas_policy_get_access_log(const struct schema *s, const struct raw_access_log *raw,
                                   struct cas_policy *to)
{
    if (raw == NULL) {
        return OK;
    }
    if (to->cluster.value_max < VALUE_MAX_MIN) {
        return schema_refuse(s, "access_log", "a smaller value_max",
                             "a configuration whose value_max is at least 4KiB");
    }
    for (uint32_t i = 0; i < raw->prefixes_count; i++) {
        if (!add_prefix(&to->access_log.keys, raw->prefixes[i])) {
            return schema_refuse(s, "prefixes", raw->prefixes[i],
                                 "up to 8 prefixes of keys with 200 bytes in all, written as in "
                                 "the rules of clients; \"\" stands for all keys");
        }
    }
    return schema_get_number(s,
                             &(struct schema_number){"size", raw->size, LOG_BYTES_MIN,
                                                     to->cluster.host_memory / MEMORY_SHARE, true},
                             &to->access_log.bytes);
}
