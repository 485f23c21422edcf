// SPDX-License-Identifier: Apache-2.0
#include "admin/upgrade/remote.h"

#include "os/json_field.h"
#include "trusted/cas/policy/cas_policy.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

/* ---- the policy ---- */

/* The n-th program that a role may run in software mode. If there is none, `to` stays. */
static bool nth_program(const struct cas_role *role, uint32_t n,
                        char to[static 2 * MEASUREMENT_LEN + 1])
{
    const struct attest_section *s = &role->evidence.section[ATTEST_SOFTWARE];

    for (uint32_t i = 0; i < s->registers_n; i++) {
        if (strcmp(s->reg[i].name, "mrenclave") == 0 && n < s->reg[i].n) {
            for (size_t k = 0; k < MEASUREMENT_LEN; k++) {
                (void)snprintf(to + 2 * k, 3, "%02x", s->reg[i].allowed[n].b[k]);
            }
            return true;
        }
    }
    return false;
}

/* The journal of upgrade.h, made from the policy in force. */
static bool list_programs(struct upgrade *u)
{
    json_t *in_force = upgrade_ask(u, "/v1/policy", NULL), *list;
    const char *text = field_text(in_force, "text");
    struct found_measured m = u->target.measured;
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

        has_replica = nth_program(&p->role[CAS_ROLE_REPLICA], n, m.avocadod);
        has_las = nth_program(&p->role[CAS_ROLE_LAS], n, m.las);
        pair = found_measured_format(&m);
        (void)json_array_append_new(list, json_string(pair));
        free(pair);
    }
    u->journal = json_pack("{s:o}", "measured", list);
    u->has_no_las = !nth_program(&p->role[CAS_ROLE_LAS], 0, m.las);
    has_replica = nth_program(&p->role[CAS_ROLE_REPLICA], 0, m.avocadod);
    cas_policy_free(p);
    return has_replica ||
           roll_fail(&u->roll, CLI_REFUSED, "POLICY",
                     "this cluster runs in TEEs, whose measurements no folder of programs "
                     "tells; see \"Upgrading in TEEs\" in docs/operate/compatibility.md");
}

/* ---- the steps ---- */

static bool check_cluster(struct upgrade *u)
{
    struct roll *r = &u->roll;

    r->status = upgrade_ask(u, "/v1/members", NULL);
    return r->status != NULL &&
           (field_number(r->status, "replication_factor") >= 3 ||
            roll_fail(r, CLI_REFUSED, "DATA_AT_RISK",
                      "each key is on one node, and would be gone with its process; add "
                      "nodes, then 'avocado member factor 3'"));
}

static bool release_level(struct upgrade *u)
{
    return upgrade_set_hold(u, false) && remote_wait_whole(u) && upgrade_ask_level(u);
}

static bool upgrade(struct upgrade *u, const struct remote_wishes *w)
{
    struct explain why = {{0}};

    if (release_inspect(w->to, false, &u->target, &why) != OK) {
        return roll_fail(&u->roll, CLI_USAGE, "USAGE", "%s", why.text);
    }
    if (!check_cluster(u) || !upgrade_check_level(u) || !list_programs(u) ||
        !upgrade_hold_level(u) || !upgrade_admit(u)) {
        return false;
    }
    if (w->no_wait) {
        roll_tell(&u->roll,
                  "now restart one machine at a time, each while 'avocado status' says whole\n");
        return true;
    }
    if (!remote_roll(u) || !upgrade_dismiss(u)) {
        return false;
    }
    roll_tell(&u->roll,
              "all nodes run release %s; see that machines start %s after a reboot, too\n",
              u->target.version, u->target.folder);
    return w->hold || release_level(u);
}

/* If the nodes run the programs beside this one, we know which the policy has to keep. */
static bool finish(struct upgrade *u)
{
    const json_t *members, *m;
    struct explain why;
    const char *program;
    size_t i;

    if (!upgrade_ask_level(u) || !remote_wait_whole(u)) {
        return false;
    }
    members = json_object_get(u->roll.status, "members");
    program = field_text(json_array_get(members, 0), "program");
    json_array_foreach(members, i, m)
    {
        if (!field_is(m, "program", program)) {
            return roll_fail(&u->roll, CLI_REFUSED, "UNFINISHED",
                             "the nodes run different programs; go on with --to FOLDER");
        }
    }
    if (found_measure(&u->target.measured, &why) != OK ||
        strcmp(program, u->target.measured.avocadod) != 0 || !list_programs(u)) {
        roll_tell(&u->roll, "the policy stays as it is\n");
    } else if (!upgrade_dismiss(u)) {
        return false;
    }
    return release_level(u);
}

static int conclude(struct upgrade *u, bool good)
{
    struct roll *r = &u->roll;

    if (good && r->cli->json) {
        cli_json_print(json_pack("{s:s,s:i,s:i}", "status", "OK", "restarted", r->restarted,
                                 "level", (int)u->level));
    }
    json_decref(u->journal);
    cas_link_close(&u->cas);
    roll_close(r);
    return good ? CLI_OK
                : cli_fail(r->cli, r->trouble.code, r->trouble.name, "%s", r->trouble.text);
}

int remote_upgrade(struct cli *c, const struct owner *o, const struct remote_wishes *w)
{
    struct upgrade u = {.roll = {.cli = c, .dir = owner_folder(o), .folder = {.fd = -1}}};
    int code = owner_open(c, o, &u.cas);
    bool good;

    if (code != CLI_OK) {
        return code;
    }
    if (u.roll.dir != NULL) { /* it has a copy of the policy */
        u.roll.folder.fd = open(u.roll.dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    }
    good = w->to != NULL ? upgrade(&u, w) : w->hold ? upgrade_set_hold(&u, true) : finish(&u);
    if (good) {
        roll_tell(&u.roll, "the cluster is at level %u%s\n", u.level,
                  w->hold || w->no_wait ? ", which is held until --finish" : "");
    }
    return conclude(&u, good);
}

int remote_restart(struct cli *c, const struct owner *o)
{
    struct upgrade u = {.roll = {.cli = c, .folder = {.fd = -1}}};
    int code = owner_open(c, o, &u.cas);
    bool good;

    if (code != CLI_OK) {
        return code;
    }
    good = check_cluster(&u) && remote_roll(&u);
    if (good) {
        roll_tell(&u.roll, "all %d nodes are restarted\n", u.roll.restarted);
    }
    return conclude(&u, good);
}
