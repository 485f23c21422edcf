// SPDX-License-Identifier: Apache-2.0
#include "trusted/cas/policy/cas_policy_guests.h"

bool cas_is_member_address(const char *text)
{
    static const char letters[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_:[]%";
    size_t n = strspn(text, letters);

    return text[n] == '\0' && n <= CAS_GUEST_ADDRESS_LEN && strchr(text, ':') != NULL &&
           strncmp(text, "0.0.0.0:", 8) != 0 && strncmp(text, "[::]:", 5) != 0;
}

bool cas_policy_has_guest(const struct cas_policy *p, const char *address)
{
    for (uint32_t i = 0; i < p->guests_n; i++) {
        if (strcmp(p->guest[i], address) == 0) {
            return true;
        }
    }
    return false;
}

enum err cas_policy_get_guests(struct schema *s, enum cas_role_kind role, char *const *addresses,
                               uint32_t n, struct cas_policy *to)
{
    for (uint32_t i = 0; i < n; i++) {
        if (role != CAS_ROLE_CAS) {
            return schema_refuse(s, "role", cas_role_name(role), "`addresses` only for role cas");
        }
        if (i == CAS_GUESTS_MAX || !cas_is_member_address(addresses[i]) ||
            cas_policy_has_guest(to, addresses[i])) {
            s->nth = 0; /* Only one role has this key. */
            return schema_refuse(s, "addresses", addresses[i], "up to 7 different HOST:PORT");
        }
        memcpy(to->guest[to->guests_n++], addresses[i], strlen(addresses[i]) + 1);
    }
    return OK;
}

enum err cas_policy_get_operator(const struct schema *s, const char *text, struct cas_policy *to)
{
    if (text == NULL) {
        return OK;
    }
    to->has_operator = strcmp(text, "yes") == 0 || strcmp(text, "true") == 0;
    if (!to->has_operator && strcmp(text, "no") != 0 && strcmp(text, "false") != 0) {
        return schema_refuse(s, "operator", text, "yes or no");
    }
    return OK;
}
