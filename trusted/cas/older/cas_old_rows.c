// SPDX-License-Identifier: Apache-2.0
/* Makes up for rows that earlier releases have not stored. */
#include "trusted/cas/cas_internal.h"

#include "os/json_field.h"

#include <stdio.h>

/* Release 0.1 has stored neither the strictest rules nor the cluster's age. */
void cas_complete_level_0(struct cas *c)
{
    cas_strictest_take(&c->strictest, c->policy);
    if (c->clock.born_s == 0) {
        c->clock.born_s = c->ca_step.at_s;
    }
}

struct search {
    char detail[sizeof(CAS_AUDIT_CERTIFICATE) + NAME_MAX_LEN];
    char renewer[sizeof("client ''") + NAME_MAX_LEN];
    const char *name;
    bool is_found;
};

static enum err search_entry(void *ctx, const struct cas_row *row)
{
    struct search *s = ctx;
    json_t *j;

    if (s->is_found || memmem(row->value.p, row->value.n, s->name, strlen(s->name)) == NULL) {
        return OK;
    }
    j = json_loadb((const char *)row->value.p, row->value.n, 0, NULL);
    s->is_found = field_is(j, "detail", s->detail) || field_is(j, "who", s->renewer) ||
                  (field_is(j, "what", "las") && field_is(j, "who", s->name));
    json_decref(j);
    return OK;
}

/* Only the audit log has the certificates that release 0.2 issued. */
bool cas_log_names_client(struct cas *c, const char *name)
{
    struct search s = {.name = name};
    struct explain why;

    (void)snprintf(s.detail, sizeof(s.detail), CAS_AUDIT_CERTIFICATE "%s", name);
    (void)snprintf(s.renewer, sizeof(s.renewer), "client '%s'", name);
    return cas_store_read_log(c->store, 0, search_entry, &s, &why) != OK || s.is_found;
}
