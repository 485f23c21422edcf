// SPDX-License-Identifier: Apache-2.0
/* What an upgrade asks of the CAS, which may be of any release: the level, and the policy. */
#include "admin/accept.h"
#include "admin/policy_edit.h"
#include "admin/supervisor/enclave.h"
#include "admin/upgrade/upgrade.h"
#include "os/json_field.h"
#include "trusted/cas/policy/cas_policy.h"
#include "trusted/config/explain.h"

#include <stdlib.h>

json_t *upgrade_ask(struct upgrade *u, const char *path, json_t *body)
{
    const struct cas_link_ask q = {body == NULL ? "GET" : "POST", path, body, CAS_LINK_TIMEOUT};
    struct explain why = {{0}};
    json_t *answer = NULL;
    enum err err = cas_link_call_retrying(&u->roll.cas, &q, &answer, &why);

    if (err != OK) {
        (void)roll_fail(&u->roll, err == ERR_POLICY ? CLI_REFUSED : CLI_UNAVAILABLE, err_name(err),
                        "%s", why.text);
        return NULL;
    }
    if (json_object_get(answer, "level") != NULL) {
        u->level = (uint32_t)field_number(answer, "level");
    }
    return answer;
}

/* The same for a request whose answer is not needed. */
static bool tell(struct upgrade *u, const char *path, json_t *body)
{
    json_t *answer = upgrade_ask(u, path, body);
    bool answered = answer != NULL;

    json_decref(answer);
    return answered;
}

/* ---- the level ---- */

bool upgrade_check_floor(struct upgrade *u)
{
    return u->level >= LEVEL_FLOOR ||
           roll_fail(&u->roll, CLI_REFUSED, "LEVEL", LEVEL_FLOOR_REFUSAL);
}

bool upgrade_ask_level(struct upgrade *u)
{
    return tell(u, "/v1/members", NULL) && upgrade_check_floor(u);
}

bool upgrade_check_level(struct upgrade *u)
{
    const struct release *t = &u->roll.target;

    return levels_include(t->levels, u->level) ||
           roll_fail(&u->roll, CLI_REFUSED, "LEVEL",
                     "the cluster is at level %u, and release %s in %s knows levels %u to %u; %s",
                     u->level, t->version, t->folder, t->levels.oldest, t->levels.newest,
                     t->levels.newest < u->level
                         ? "a level is never lowered. To get back there, 'avocado export' the data "
                           "and import it into a new cluster"
                         : "upgrade to a release in between first");
}

bool upgrade_set_hold(struct upgrade *u, bool hold)
{
    return upgrade_ask_level(u) && tell(u, "/v1/level", json_pack("{s:b}", "hold", hold));
}

bool upgrade_hold_level(struct upgrade *u)
{
    return upgrade_set_hold(u, true) && upgrade_check_level(u);
}

/* LVL-3: the CAS raises the level at the report that permits it. So once every member has reported
 * and the cluster is whole, the level is as high as it gets. */
static bool is_level_settled(struct roll *r, void *upgrade, struct explain *why)
{
    json_t *standing = upgrade_ask(upgrade, "/v1/members", NULL);
    bool settled = field_is(standing, "health", "whole") &&
                   field_number(standing, "epoch") == field_number(r->status, "epoch");
    const json_t *m;
    size_t i;

    json_array_foreach(json_object_get(standing, "members"), i, m)
    {
        settled = settled && !json_is_null(json_object_get(m, "levels"));
    }
    explain(why, "%s", standing == NULL ? r->trouble.text : "not all members have reported yet");
    json_decref(standing);
    return settled && roll_is_whole(r, NULL, why);
}

bool upgrade_release_level(struct upgrade *u)
{
    return upgrade_set_hold(u, false) && roll_wait(&u->roll, is_level_settled, u);
}

/* ---- the policy ---- */

/* From afar only the comment that `avocado init --enclave` leaves in the policy tells. */
bool upgrade_has_enclaves(struct upgrade *u)
{
    json_t *in_force = u->roll.is_local ? NULL : upgrade_ask(u, "/v1/policy", NULL);
    bool has = u->roll.is_local ? enclave_is_chosen(u->roll.folder.fd)
                                : strstr(field_text(in_force, "text"), ENCLAVE_REPLICA) != NULL;

    json_decref(in_force);
    return has;
}

bool upgrade_inspect(struct upgrade *u, const char *folder, bool with_hostd, struct release *ret)
{
    struct explain why = {{0}};

    return (release_inspect(folder, with_hostd, ret, &why) == OK &&
            (!upgrade_has_enclaves(u) || release_use_enclave(ret, &why) == OK)) ||
           roll_fail(&u->roll, CLI_USAGE, "USAGE", "%s", why.text);
}

/* Gateways that the owner starts by hand are not restarted, so their role is left alone. */
static json_t *list_gateways(const struct cas_policy *p)
{
    char program[2 * MEASUREMENT_LEN + 1];
    json_t *list = json_array();

    for (uint32_t n = 0;
         p->gateway.port != 0 && accept_nth_program(&p->role[CAS_ROLE_GATEWAY], n, program); n++) {
        (void)json_array_append_new(list, json_string(program));
    }
    return list;
}

bool upgrade_list_programs(struct upgrade *u)
{
    json_t *in_force = upgrade_ask(u, "/v1/policy", NULL), *list;
    const char *text = field_text(in_force, "text");
    struct found_measured m = u->roll.target.measured;
    struct cas_policy *p = NULL;
    struct explain why = {{0}};
    bool has_replica = true, has_las = true;

    if (in_force != NULL && cas_policy_parse(text, strlen(text), &p, &why) != OK) {
        (void)roll_fail(&u->roll, CLI_REFUSED, "POLICY", "this release cannot read the policy: %s",
                        why.text);
    }
    json_decref(in_force);
    if (p == NULL) {
        return false;
    }
    list = json_array();
    for (uint32_t n = 0; has_replica || has_las; n++) {
        char *pair;

        has_replica = accept_nth_program(&p->role[CAS_ROLE_REPLICA], n, m.avocadod);
        has_las = accept_nth_program(&p->role[CAS_ROLE_LAS], n, m.las);
        pair = found_measured_format(&m);
        (void)json_array_append_new(list, json_string(pair));
        free(pair);
    }
    json_decref(u->admitted);
    u->admitted = json_pack("{s:o,s:o}", "measured", list, "gateways", list_gateways(p));
    u->has_no_las = !accept_nth_program(&p->role[CAS_ROLE_LAS], 0, m.las);
    has_replica = accept_nth_program(&p->role[CAS_ROLE_REPLICA], 0, m.avocadod);
    cas_policy_free(p);
    if (json_array_size(json_object_get(u->admitted, "gateways")) > 0 && m.gateway[0] == '\0') {
        return roll_fail(&u->roll, CLI_USAGE, "USAGE",
                         "the cluster runs gateways, and the new programs lack avocado-gateway; "
                         "install it beside them");
    }
    return has_replica ||
           roll_fail(&u->roll, CLI_REFUSED, "POLICY",
                     "this cluster runs in TEEs, so a folder of programs does not give the new "
                     "measurements; use 'avocado owner upgrade', or see \"Upgrading in TEEs\" "
                     "in docs/operate/upgrades.md");
}

/* Changes the heap text *policy for one program, which had the measurement `former` and is to have
 * `wanted`. Leaves NULL there when memory runs out. */
typedef void (*policy_change)(char **policy, const char *former, const char *wanted);

static void admit(char **policy, const char *former, const char *wanted)
{
    if (*policy != NULL && !policy_edit_names(*policy, wanted)) {
        char *wider = policy_edit_add(*policy, former, wanted);

        free(*policy);
        *policy = wider;
    }
}

static void dismiss(char **policy, const char *former, const char *wanted)
{
    if (*policy != NULL && strcmp(former, wanted) != 0) {
        policy_edit_remove(*policy, former);
    }
}

/* The policy after the change for all programs that were admitted; heap. */
static char *changed(const struct upgrade *u, const char *in_force, policy_change change)
{
    char *policy = strdup(in_force);
    const json_t *text;
    size_t i;

    json_array_foreach(json_object_get(u->admitted, "measured"), i, text)
    {
        struct found_measured former;

        if (found_measured_parse(json_string_value(text), &former)) {
            change(&policy, former.avocadod, u->roll.target.measured.avocadod);
            change(&policy, former.las, u->roll.target.measured.las);
        }
    }
    json_array_foreach(json_object_get(u->admitted, "gateways"), i, text)
    {
        change(&policy, json_string_value(text), u->roll.target.measured.gateway);
    }
    return policy;
}

static bool keep_copy(struct upgrade *u, const char *policy)
{
    return u->roll.dir == NULL || upgrade_write(u, "policy.yaml", 0600, policy);
}

bool upgrade_set_policy(struct upgrade *u, const char *in_force, const char *policy,
                        const char *progress)
{
    const struct found_measured *wanted = &u->roll.target.measured;
    char *next = policy == NULL ? NULL : policy_edit_next(policy);
    bool good;

    if (next == NULL || !policy_edit_names(next, wanted->avocadod) ||
        (!u->has_no_las && !policy_edit_names(next, wanted->las))) {
        good = roll_fail(&u->roll, CLI_REFUSED, "POLICY",
                         "the policy does not list the programs as 'avocado up' did, so add the "
                         "new ones with 'avocado policy set': avocadod %s, avocado-las %s",
                         wanted->avocadod, wanted->las);
    } else if (strcmp(in_force, policy) == 0) { /* a run that was killed may have left the file */
        good = keep_copy(u, in_force);
    } else {
        if (u->lifts_defaults) {
            durable_lift_policy(next);
        }
        good = tell(u, "/v1/policy", json_pack("{s:s}", "policy", next)) && keep_copy(u, next);
        roll_tell(&u->roll, "%s", good ? progress : "");
    }
    free(next);
    return good;
}

static bool change_policy(struct upgrade *u, policy_change change, const char *progress)
{
    json_t *in_force = upgrade_ask(u, "/v1/policy", NULL);
    char *policy = changed(u, field_text(in_force, "text"), change);
    bool good =
        in_force != NULL && upgrade_set_policy(u, field_text(in_force, "text"), policy, progress);

    free(policy);
    json_decref(in_force);
    return good;
}

bool upgrade_admit(struct upgrade *u)
{
    return change_policy(u, admit, "the policy now admits these programs\n");
}

bool upgrade_dismiss(struct upgrade *u)
{
    return change_policy(u, dismiss, "the policy no longer admits the replaced programs\n");
}
