// SPDX-License-Identifier: Apache-2.0
#include "admin/supervisor/local/supervisor.h"

#include "admin/cli.h"
#include "os/json_field.h"
#include "os/log.h"
#include "os/net/ports.h"
#include "trusted/config/condition.h"

#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

enum { ASK_MAX = 4096, ASK_WAIT_MS = 500, SILENT_MS = 6000 /* as for the CAS, CAS-64 */ };

/* ---- what is told ---- */

/* We know of an end before the CAS does, and we hear the members while the CAS is away. */
static struct reach reach_of(const struct supervisor *s)
{
    struct reach r = {0};

    for (uint32_t i = 0; i < s->n; i++) {
        const struct supervised *m = &s->members[i];
        int place = supervisor_place(s, m);

        if (place >= 0 && m->runs && s->now_ms - m->heard_at_ms < SILENT_MS) {
            r.live |= UINT32_C(1) << place;
        }
    }
    return r;
}

/* A CAS that has just started has heard nobody, so a member must confirm what it says. A report
 * from a member's own start confirms nothing, because it has not met the others by then. */
static bool confirms(const struct node_report *r, enum condition state)
{
    return r->uptime_s * 1000 >= SILENT_MS &&
           field_is(r->json, "cluster_state", condition_name(state));
}

/* MEM-18. Whether the members reach each other is known to the CAS, from their reports. */
static void describe_state(const struct supervisor *s, json_t *to)
{
    const struct reach r = reach_of(s);
    enum condition state = condition_of(&s->cas.cluster, &r);

    for (enum condition worse = state + 1; worse < CONDITION_LOST; worse++) {
        for (uint32_t i = 0; field_is(to, "state", condition_name(worse)) && i < s->n; i++) {
            if (confirms(&s->members[i].report, worse)) {
                state = worse;
            }
        }
    }
    state = field_number(to, "groups_lost") > 0 ? CONDITION_LOST : state;
    if (!field_is(to, "state", condition_name(state))) {
        (void)json_object_set_new(to, "state", json_string(condition_name(state)));
        (void)json_object_set_new(to, "advice", json_string(condition_advice(state)));
    }
}

/* Sets `live` and `ready` of the member at this place. */
static void describe_member(const struct supervisor *s, int place, json_t *to)
{
    const struct cluster *c = &s->cas.cluster;
    const struct reach r = reach_of(s);
    uint32_t self = place < 0 ? 0 : UINT32_C(1) << place;

    (void)json_object_set_new(to, "live", json_boolean((r.live & self) != 0));
    (void)json_object_set_new(to, "ready", json_boolean((condition_all_ready(c, &r) & self) != 0));
}

/* What the CAS says of a member, with what we see of its process. */
static json_t *member_json(struct supervisor *s, const json_t *from)
{
    json_t *o = json_deep_copy(from);
    uint32_t incarnation = (uint32_t)field_number(from, "incarnation");

    for (uint32_t i = 0; i < s->n; i++) {
        const struct supervised *v = &s->members[i];

        if (v->incarnation != incarnation) {
            continue;
        }
        (void)json_object_set_new(o, "pid", json_integer(v->pid));
        field_set_unsigned(o, "epoch", v->report.installed);
        field_set_unsigned(o, "keys", v->report.keys - v->report.internal_keys);
        field_set_unsigned(o, "keys_lost", v->report.keys_lost);
        field_set_unsigned(o, "copied_keys", v->report.copied_keys);
        field_set_unsigned(o, "shedding", v->report.shedding);
        describe_member(s, supervisor_place(s, v), o);
        if (!v->runs) {
            (void)json_object_set_new(o, "lost", json_true());
        }
    }
    return o;
}

static json_t *status_json(struct supervisor *s)
{
    static const char *const told[] = {"health",       "state",           "advice",
                                       "what",         "epoch",           "replication_factor",
                                       "groups",       "groups_moving",   "copies_under_way",
                                       "groups_lost",  "losses_accepted", "level",
                                       "level_held",   "absent",          "replace_after_s",
                                       "cas_voters",   "cas_voters_live", "zones",
                                       "without_zone", "zone_advice",     "progress"};
    const json_t *standing = s->cas.standing, *m;
    json_t *o = json_object(), *members = json_array();
    uint32_t ended = 0;
    size_t i;

    if (standing == NULL) {
        json_decref(members);
        json_decref(o);
        return json_pack("{s:s,s:s}", "status", "UNAVAILABLE", "why",
                         s->cas.why.text[0] == '\0' ? "the CAS has not answered yet"
                                                    : s->cas.why.text);
    }
    json_array_foreach(json_object_get(standing, "members"), i, m)
    {
        (void)json_array_append_new(members, member_json(s, m));
    }
    for (uint32_t k = 0; k < s->n; k++) {
        if (!s->members[k].runs && supervisor_place(s, &s->members[k]) >= 0) {
            ended = s->members[k].node;
        }
    }
    (void)json_object_set_new(o, "status", json_string("OK"));
    for (i = 0; i < countof(told); i++) {
        (void)json_object_set(o, told[i], json_object_get(standing, told[i]));
    }
    if (!s->cas.is_up) {
        char what[sizeof(s->cas.why.text) + 96];

        (void)snprintf(what, sizeof(what), "nodes that run go on serving, but none can start: %s",
                       s->cas.why.text);
        (void)json_object_set_new(o, "what", json_string(what));
        (void)json_object_set_new(o, "health", json_string("waiting"));
    }
    describe_state(s, o);
    if (ended != 0 && strcmp(json_string_value(json_object_get(o, "health")), "whole") == 0) {
        char what[96];

        (void)snprintf(what, sizeof(what), "node %u has ended, the CAS is about to hear of it",
                       ended);
        (void)json_object_set_new(o, "what", json_string(what));
        (void)json_object_set_new(o, "health", json_string("changing"));
    }
    (void)json_object_set_new(o, "cas", json_boolean(s->cas.is_up));
    (void)json_object_set_new(o, "restarts", json_boolean(s->restarts));
    (void)json_object_set_new(o, "members", members);
    return o;
}

/* ---- what is ordered ---- */

/* A new node gets free ports of this machine. */
static bool choose_place(const struct supervisor *s, json_t *order, struct explain *why)
{
    uint16_t shards = (uint16_t)s->cas.cluster.shards, port = ports_find(shards, shards);

    if (port == 0) {
        (void)snprintf(why->text, sizeof(why->text), "found no %u free ports in a row", shards);
        return false;
    }
    (void)json_object_set_new(order, "address", json_string("127.0.0.1"));
    (void)json_object_set_new(order, "control_port", json_integer(port));
    (void)json_object_set_new(order, "data_port", json_integer(port));
    return true;
}

static json_t *obey(struct supervisor *s, json_t *q)
{
    const char *what = json_string_value(json_object_get(q, "do"));
    const bool is_estimate = field_is(q, "do", "estimate");
    const char *key = is_estimate ? "order" : "do";
    struct explain why = {{0}};
    enum err err = OK;
    json_t *answer = NULL, *o;

    if (what == NULL || strcmp(what, "status") == 0) {
        s->cas.ask_at_ms = supervisor_cas_is_quiet(s) ? s->cas.ask_at_ms : 0;
        return status_json(s);
    }
    if (strcmp(what, "measure") == 0) { /* `avocado up`: the programs of now are those to run */
        supervisor_service_measure(s);
        return status_json(s);
    }
    if (strcmp(what, "accept-loss") == 0) {
        supervisor_tell_lost(s, true);
        supervisor_kill_lost(s);
    }
    if ((field_is(q, key, "add") || field_is(q, key, "replace")) && !choose_place(s, q, &why)) {
        err = ERR_IO;
    }
    if (err == OK) {
        err = supervisor_cas_order(s, json_incref(q), &answer, &why);
    }
    if (err != OK) {
        return json_pack("{s:s,s:s}", "status", err_name(err), "why", why.text);
    }
    if (!is_estimate) {
        node_log("info", "order: %s %lld", what, (long long)field_number(answer, "node"));
    }
    (void)supervisor_progress(s, &why); /* the next turn tries again, and logs the reason */
    o = status_json(s);
    (void)json_object_set(o, "node", json_object_get(answer, "node"));
    (void)json_object_set(o, "estimate", json_object_get(answer, "estimate"));
    json_decref(answer);
    return o;
}

void supervisor_answer(struct supervisor *s)
{
    const struct timeval patience = {.tv_usec = (suseconds_t)ASK_WAIT_MS * 1000};
    int fd = accept4(s->socket, NULL, NULL, SOCK_CLOEXEC);
    char line[ASK_MAX];
    size_t n = 0;
    json_t *q, *a;
    char *text;

    if (fd < 0) {
        return;
    }
    (void)setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof(patience));
    (void)setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &patience, sizeof(patience));
    while (n < sizeof(line) - 1 && memchr(line, '\n', n) == NULL) {
        ssize_t got = recv(fd, line + n, sizeof(line) - 1 - n, 0);

        if (got <= 0) {
            break;
        }
        n += (size_t)got;
    }
    line[n] = '\0';
    q = json_loads(line, JSON_REJECT_DUPLICATES, NULL);
    a = json_is_object(q) ? obey(s, q) : json_pack("{s:s}", "status", "USAGE");
    text = json_dumps(a, JSON_COMPACT);
    if (text != NULL) {
        (void)!send(fd, text, strlen(text), MSG_NOSIGNAL);
    }
    free(text);
    json_decref(a);
    json_decref(q);
    (void)close(fd);
}
