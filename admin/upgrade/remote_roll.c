// SPDX-License-Identifier: Apache-2.0
#include "admin/upgrade/remote.h"

#include "os/json_field.h"
#include "trusted/config/explain.h"

#include <stdio.h>
#include <unistd.h>

enum { ANSWER_MS = 5000, PAUSE_MS = 400, PATIENCE_MS = 300000, MENTION_MS = 4000 };

/* One machine's turn. */
struct turn {
    struct upgrade *u;
    json_t *heard;       /* the answer of /v1/restart; NULL: there was none, as from release 0.1 */
    int64_t node;        /* 0: a CAS, */
    const char *address; /* which serves there */
    int64_t incarnation; /* that is to end, once that is known; */
    char run[128];       /* likewise the supervisor */
};

/* True once something is so; until then *why says what is missing. */
typedef bool (*turn_goal)(struct turn *t, struct explain *why);

static bool is_upgrade(const struct turn *t)
{
    return t->u->target.folder[0] != '\0';
}

/* Repeats the order, if there is one, and looks at the cluster. */
static enum err look(struct turn *t, struct explain *why)
{
    struct upgrade *u = t->u;
    const struct cas_link_ask members = {"GET", "/v1/members", NULL, ANSWER_MS};
    const struct cas_link_ask order = {"POST", "/v1/restart",
                                       json_pack("{s:s,s:s,s:s}", "run", t->run, "folder",
                                                 u->target.folder, "release", u->target.id),
                                       ANSWER_MS};
    enum err err;

    json_decref(t->heard);
    json_decref(u->roll.status);
    t->heard = u->roll.status = NULL;
    err = cas_link_call(&u->cas, &order, &t->heard, why);
    TRY(err == ERR_POLICY ? OK : err);
    return cas_link_call(&u->cas, &members, &u->roll.status, why);
}

static bool wait_for(struct turn *t, turn_goal goal)
{
    struct roll *r = &t->u->roll;
    const uint64_t patience_ms = r->cli->timeout_ms == 0 ? PATIENCE_MS : r->cli->timeout_ms;
    uint64_t began_ms = cli_now_ms(), told_ms = began_ms;
    struct explain why = {{0}}, told = {{0}};
    enum err err;

    while ((err = look(t, &why)) != OK || !goal(t, &why)) {
        if (err != OK && err != ERR_UNAVAILABLE) {
            return roll_fail(r, CLI_REFUSED, err_name(err), "%s", why.text);
        }
        if (field_is(r->status, "health", "majority_lost")) {
            return roll_fail(r, CLI_REFUSED, "DATA_AT_RISK", "%s", field_text(r->status, "what"));
        }
        if (cli_now_ms() - began_ms > patience_ms) {
            return roll_fail(r, CLI_UNAVAILABLE, "TIMEOUT", "timed out: %s", why.text);
        }
        if (cli_now_ms() - told_ms >= MENTION_MS && strcmp(told.text, why.text) != 0 &&
            !r->cli->json) {
            cli_print("  waiting: %s\n", why.text);
            (void)fflush(stdout);
            told_ms = cli_now_ms();
            told = why;
        }
        (void)usleep(PAUSE_MS * 1000);
    }
    return true;
}

/* This machine in a list of members or supervisors; NULL: it is not there. */
static const json_t *find(const struct turn *t, const json_t *object, const char *list)
{
    const json_t *entry;
    size_t i;

    json_array_foreach(json_object_get(object, list), i, entry)
    {
        if (field_number(entry, "node") == t->node &&
            (t->node != 0 || field_is(entry, "address", t->address))) {
            return entry;
        }
    }
    return NULL;
}

/* ---- goals ---- */

static bool is_whole(struct turn *t, struct explain *why)
{
    const json_t *status = t->u->roll.status, *m;
    size_t i;

    if (!field_is(status, "health", "whole")) {
        explain(why, "%s", field_text(status, "what"));
        return false;
    }
    if (field_number(status, "cas_voters_live") < field_number(status, "cas_voters")) {
        explain(why, "a member of the CAS is away");
        return false;
    }
    json_array_foreach(json_object_get(status, "members"), i, m)
    {
        if (json_is_false(json_object_get(m, "live")) || field_number(m, "slots_joining") != 0) {
            explain(why, "node %lld is silent or still copies", (long long)field_number(m, "node"));
            return false;
        }
    }
    explain(why, "%s", field_text(status, "advice"));
    return field_is(status, "state", "whole") || json_object_get(status, "state") == NULL;
}

/* Only a CAS of 0.2 or later knows which program a member runs. */
static bool has_heard_all(struct turn *t, struct explain *why)
{
    explain(
        why, "%s",
        t->heard == NULL
            ? "the CAS is of release 0.1: restart it now with the new programs, on the same state"
            : "the CAS has just started, and has not heard every machine yet");
    return field_flag(t->heard, "has_heard_all");
}

static bool runs_target(const struct turn *t)
{
    const json_t *supervisor = find(t, t->heard, "supervisors");

    return (supervisor == NULL ? t->node != 0 : field_is(supervisor, "release", t->u->target.id)) &&
           (t->node == 0 || field_is(find(t, t->u->roll.status, "members"), "program",
                                     t->u->target.measured.avocadod));
}

static bool is_restarted(struct turn *t, struct explain *why)
{
    const json_t *supervisor = find(t, t->heard, "supervisors");
    const json_t *member = find(t, t->u->roll.status, "members");
    bool is_new = t->node == 0 ? supervisor != NULL && !field_is(supervisor, "run", t->run)
                               : field_flag(member, "joined") &&
                                     field_number(member, "incarnation") != t->incarnation;

    if (!field_is(supervisor, "trouble", "")) {
        explain(why, "its machine says: %s", field_text(supervisor, "trouble"));
    } else if (is_new) {
        explain(why, "it has come back with other programs than those in %s", t->u->target.folder);
    } else {
        explain(why, "no new process has taken its place yet");
    }
    return is_upgrade(t) ? runs_target(t) : is_new;
}

/* ---- turns ---- */

static bool is_known(struct turn *t, struct explain *why)
{
    return is_whole(t, why) && (find(t, t->heard, "supervisors") != NULL || has_heard_all(t, why));
}

static bool restart(struct turn *t, const char *name)
{
    struct roll *r = &t->u->roll;

    if (!wait_for(t, is_known)) {
        return false;
    }
    if (is_upgrade(t) && runs_target(t)) {
        roll_tell(r, "%s runs these programs already\n", name);
        return true;
    }
    t->incarnation = field_number(find(t, r->status, "members"), "incarnation");
    (void)snprintf(t->run, sizeof(t->run), "%s",
                   field_text(find(t, t->heard, "supervisors"), "run"));
    if (t->run[0] == '\0') {
        roll_tell(r, "%s has no supervisor of ours: send it SIGTERM now, and start it%s\n", name,
                  is_upgrade(t) ? " and its LAS with the new programs" : " again");
    } else {
        roll_tell(r, "%s restarts\n", name);
    }
    if (!wait_for(t, is_restarted)) {
        return false;
    }
    r->restarted += t->node != 0;
    return true;
}

static bool take_turn(struct upgrade *u, const json_t *machine)
{
    struct turn t = {
        .u = u, .node = field_number(machine, "node"), .address = field_text(machine, "address")};
    char name[CAS_ADDRESS_MAX + 32];
    struct explain why;
    bool good;

    if (t.node == 0) {
        (void)snprintf(name, sizeof(name), "the CAS at %s", t.address);
    } else {
        (void)snprintf(name, sizeof(name), "node %lld at %s", (long long)t.node, t.address);
    }
    good = restart(&t, name);
    if (!good) {
        t.run[0] = '\0';
        (void)look(&t, &why); /* takes the order back */
        explain(&why, "%s", u->roll.trouble.text);
        (void)roll_fail(&u->roll, u->roll.trouble.code, u->roll.trouble.name,
                        "%s: %s. No other machine is touched%s", name, why.text,
                        is_upgrade(&t) ? "; the same command goes on" : "");
    }
    json_decref(t.heard);
    return good;
}

bool remote_wait_whole(struct upgrade *u)
{
    struct turn t = {.u = u};
    bool good = wait_for(&t, is_whole);

    json_decref(t.heard);
    return good;
}

bool remote_roll(struct upgrade *u)
{
    struct turn t = {.u = u};
    bool good = wait_for(&t, has_heard_all) && (!is_upgrade(&t) || upgrade_hold_level(u));
    json_t *machines = json_array(), *one;
    size_t i;

    json_array_foreach(json_object_get(t.heard, "supervisors"), i, one)
    {
        if (field_number(one, "node") == 0) {
            (void)json_array_append(machines, one);
        }
    }
    if (good && (json_array_size(machines) == 0 ||
                 json_array_size(machines) <
                     json_array_size(json_object_get(u->roll.status, "cas_members")))) {
        roll_tell(&u->roll,
                  "a CAS that is not named below has no supervisor of ours: restart it yourself\n");
    }
    (void)json_array_extend(machines, json_object_get(u->roll.status, "members"));
    for (i = 0; good && i < json_array_size(machines); i++) {
        good = take_turn(u, json_array_get(machines, i));
    }
    json_decref(machines);
    json_decref(t.heard);
    return good && remote_wait_whole(u);
}
