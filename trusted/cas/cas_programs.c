// SPDX-License-Identifier: Apache-2.0
#include "common/hex.h"
#include "os/json_field.h"
#include "trusted/cas/cas_internal.h"

#include <stdio.h>

enum { KEPT_S = 12, HEARD_ALL_S = 7 /* supervisors report every 5 s */ };

/* A missing member reads as "". False, and the answer is given, if it is too long. */
static bool read_text(struct cas_turn *t, const char *key, char *to, size_t size)
{
    const char *text = json_string_value(json_object_get(t->body, key));

    if (text != NULL && strlen(text) >= size) {
        cas_refuse(t, 400, "USAGE", "%s has more than %zu bytes", key, size - 1);
        return false;
    }
    (void)snprintf(to, size, "%s", text == NULL ? "" : text);
    return true;
}

struct cas_id cas_programs_pass(const struct cas_id *seat)
{
    static const char label[] = "avocado supervisor";
    const struct bytes parts[] = {{(const uint8_t *)label, sizeof(label)},
                                  {(const uint8_t *)seat->hex, strlen(seat->hex)}};
    uint8_t hash[SHA256_LEN];
    struct cas_id pass;

    sha256(parts, 2, hash);
    (void)hex_encode(hash, sizeof(pass.hex) / 2, pass.hex);
    return pass;
}

bool cas_programs_shows_pass(const struct cas_turn *t, const struct cas_id *seat)
{
    const struct cas_id shown = cas_id_read(t->body, "pass"), pass = cas_programs_pass(seat);

    return seat->hex[0] != '\0' && cas_id_is(&shown, &pass);
}

const char *cas_programs_address_of_pass(const struct cas_turn *t)
{
    for (size_t i = 0; i < CAS_SEATS_MAX; i++) {
        if (cas_programs_shows_pass(t, &t->c->seats.at[i].id)) {
            return t->c->seats.at[i].address;
        }
    }
    return cas_programs_shows_pass(t, &t->c->self.seat) ? t->c->self.address : NULL;
}

/* The machine of such a node has nothing to prove itself with (QRM-36). */
static bool is_keyless_node(const struct cas *c, uint32_t node)
{
    return c->policy->guests_n != 0 && cas_vacancies(c) == 0 &&
           cas_find_member(&c->cluster, node) != NULL && cas_fleet_find(&c->fleet, node) == NULL;
}

/* A machine with a key or a pass speaks for its own node or its own CAS alone. */
static bool identify(struct cas_turn *t, struct cas_supervisor *s)
{
    const struct cas_machine *m = cas_machine_of_key(t);
    const char *address = cas_programs_address_of_pass(t);

    if (m != NULL) {
        s->node = m->place.node;
        return true;
    }
    if (address == NULL && is_keyless_node(t->c, cas_number(t->body, "node"))) {
        s->node = cas_number(t->body, "node");
        s->is_keyless = true;
        return true;
    }
    if (address == NULL) {
        cas_refuse(t, 403, "POLICY", "only the supervisor of a node or of a CAS reports here");
        return false;
    }
    (void)snprintf(s->address, sizeof(s->address), "%s", address);
    return true;
}

/* Its former entry, or else the oldest. */
static struct cas_supervisor *entry_for(struct cas_programs *p, const struct cas_supervisor *s)
{
    struct cas_supervisor *oldest = &p->supervisor[0];

    for (size_t i = 0; i < CAS_SUPERVISORS_MAX; i++) {
        struct cas_supervisor *e = &p->supervisor[i];

        if (e->node == s->node && strcmp(e->address, s->address) == 0) {
            return e;
        }
        oldest = e->until_s < oldest->until_s ? e : oldest;
    }
    return oldest;
}

static void replace_entry(const struct cas *c, struct cas_supervisor *e,
                          const struct cas_supervisor *s)
{
    struct cas_supervisor next = *s;

    if (e->node == s->node && strcmp(e->address, s->address) == 0 &&
        c->clock.steady_s < e->until_s) {
        const bool is_other = strcmp(e->run, s->run) != 0;

        memcpy(next.former_run, is_other ? e->run : e->former_run, sizeof(next.former_run));
        next.doubled_until_s =
            is_other && strcmp(e->former_run, s->run) == 0 ? s->until_s : e->doubled_until_s;
    }
    *e = next;
}

void cas_on_programs(struct cas_turn *t)
{
    struct cas_programs *p = &t->c->programs;
    struct cas_supervisor s = {.until_s = t->c->clock.steady_s + KEPT_S};
    bool is_busy = t->c->clock.steady_s < p->until_s;
    json_t *order = NULL, *check = NULL;

    if (!identify(t, &s) || !read_text(t, "run", s.run, sizeof(s.run)) ||
        !read_text(t, "release", s.release, sizeof(s.release)) ||
        !read_text(t, "gateway", s.gateway, sizeof(s.gateway)) ||
        !read_text(t, "gateway_program", s.gateway_program, sizeof(s.gateway_program)) ||
        !read_text(t, "check", s.check, sizeof(s.check)) ||
        !read_text(t, "trouble", s.trouble, sizeof(s.trouble))) {
        return;
    }
    for (char *at = s.trouble; *at != '\0'; at++) { /* The owner's terminal shows this text. */
        if (*at < ' ' || *at > '~') {
            *at = '?';
        }
    }
    s.is_hybrid = t->r->is_hybrid;
    s.gateway_port = cas_number(t->body, "gateway_port");
    replace_entry(t->c, entry_for(p, &s), &s);
    if (is_busy && s.run[0] != '\0' && strcmp(p->run, s.run) == 0) {
        order = json_pack("{s:s,s:s,s:b}", "folder", p->folder, "release", p->release,
                          "replica_only", p->is_for_replica);
    }
    if (is_busy && p->check[0] != '\0') {
        check = json_pack("{s:s,s:s}", "id", p->check, "release", p->release);
    }
    cas_answer(t, 200,
               json_pack("{s:b,s:o*,s:o*,s:i}", "ask_soon", is_busy, "order", order, "check", check,
                         "gateway_port", (int)t->c->policy->gateway.port));
}

void cas_programs_describe_gateway(const struct cas *c, uint32_t node, json_t *to)
{
    for (size_t i = 0; i < CAS_SUPERVISORS_MAX; i++) {
        const struct cas_supervisor *s = &c->programs.supervisor[i];

        if (s->node == node && !s->is_keyless && s->gateway[0] != '\0' &&
            c->clock.steady_s < s->until_s) {
            (void)json_object_set_new(to, "gateway",
                                      json_pack("{s:s,s:I,s:s}", "state", s->gateway, "port",
                                                (json_int_t)s->gateway_port, "program",
                                                s->gateway_program));
        }
    }
}

json_t *cas_programs_classical(const struct cas *c)
{
    json_t *names = json_array();

    for (size_t i = 0; i < CAS_SUPERVISORS_MAX; i++) {
        const struct cas_supervisor *s = &c->programs.supervisor[i];

        if (!s->is_hybrid && !s->is_keyless && c->clock.steady_s < s->until_s) {
            (void)json_array_append_new(names, s->node != 0
                                                   ? json_sprintf("node %u", s->node)
                                                   : json_sprintf("CAS member %s", s->address));
        }
    }
    return names;
}

void cas_on_restart(struct cas_turn *t)
{
    const struct cas_clock *clock = &t->c->clock;
    struct cas_programs *p = &t->c->programs;
    json_t *list;

    if (!cas_is_owner(t)) {
        return;
    }
    p->until_s = 0;
    if (!read_text(t, "run", p->run, sizeof(p->run)) ||
        !read_text(t, "release", p->release, sizeof(p->release)) ||
        !read_text(t, "check", p->check, sizeof(p->check)) ||
        !read_text(t, "folder", p->folder, sizeof(p->folder))) {
        return;
    }
    p->is_for_replica = field_flag(t->body, "replica_only");
    p->until_s = clock->steady_s + KEPT_S;
    list = json_array();
    for (size_t i = 0; i < CAS_SUPERVISORS_MAX; i++) {
        const struct cas_supervisor *s = &p->supervisor[i];

        if (clock->steady_s < s->until_s) {
            (void)json_array_append_new(
                list, json_pack("{s:I,s:s,s:s,s:s,s:s,s:s,s:s}", "node", (json_int_t)s->node,
                                "address", s->address, "run", s->run, "release", s->release,
                                "trouble", s->trouble, "check", s->check, "gateway", s->gateway));
        }
    }
    cas_answer(t, 200,
               json_pack("{s:o,s:b}", "supervisors", list, "has_heard_all",
                         clock->steady_s >= clock->first_s + HEARD_ALL_S));
}
