// SPDX-License-Identifier: Apache-2.0
#include "tests/cas/acl_world.h"

#include "common/check.h"
#include "daemons/enroll/acl_json.h"
#include "os/json_field.h"

#include <stdio.h>
#include <stdlib.h>

void owner_asks(struct cas_world *w, const char *method, const char *path, json_t *body)
{
    world_ask(w, &(struct process){.key = w->owner, .cert = w->owner_cert}, method, path, body);
}

void owner_orders(struct cas_world *w, const char *order, const char *name, const char *rule)
{
    owner_asks(w, "POST", "/v1/clients",
               json_pack("{s:s,s:s,s:o*,s:b}", "order", order, "name", name, "may",
                         rule == NULL ? NULL : json_pack("[s]", rule), "invite",
                         strcmp(order, "add") == 0 || strcmp(order, "rotate") == 0));
}

void owner_edits(struct cas_world *w, const char *from, const char *to)
{
    char *text = world_policy(w, (unsigned)cas_policy(w->cas)->version + 1, "");
    const char *at = strstr(text, from);

    CHECK(at != NULL);
    owner_asks(w, "POST", "/v1/policy",
               json_pack("{s:o}", "policy",
                         json_sprintf("%.*s%s%s", (int)(at - text), text, to, at + strlen(from))));
    free(text);
}

struct process client_logs_in(struct cas_world *w)
{
    struct process p = process_new();
    json_t *login = process_key_json(&p, "made-up");

    (void)json_object_set(login, "invite", json_object_get(w->answer, "secret"));
    (void)json_object_set_new(login, "any_name", json_true());
    world_ask(w, NULL, "POST", "/v1/client", login);
    if (w->status == 200) {
        process_use_certificate(&p, w);
    }
    return p;
}

struct acl *acl_of(struct cas_world *w, const struct process *node)
{
    struct acl *l;

    world_ask(w, node, "GET", "/v1/acl", NULL);
    world_expect(w, "OK", "");
    l = acl_from_json(w->answer);
    CHECK(l != NULL);
    return l;
}

bool acl_lets_write(const struct acl *l, const struct process *client, const char *key)
{
    struct identity_name name;
    struct access rules;

    CHECK(identity_name_of(client->cert, &name) == OK);
    return acl_judge(l, &name, &rules) == NULL &&
           access_lacks_key(&rules, ACCESS_WRITE,
                            (struct bytes){(const uint8_t *)key, strlen(key)}) == 0;
}
