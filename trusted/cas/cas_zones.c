// SPDX-License-Identifier: Apache-2.0
#include "trusted/cas/cas_zones.h"

#include "common/decimal.h"
#include "os/json_field.h"
#include "trusted/cas/cas_internal.h"

#include <stdio.h>

const char *cas_zone_of_seat(const struct cas *c, const struct cas_id *seat)
{
    return field_text(c->seat_zones, seat->hex);
}

struct placement_zones cas_seat_zones(const struct cas *c)
{
    const char *names[CAS_SEATS_MAX];

    for (int i = 0; i < CAS_SEATS_MAX; i++) {
        names[i] = cas_zone_of_seat(c, &c->seats.at[i].id);
    }
    return placement_zones_of(names, CAS_SEATS_MAX);
}

/* ---- newcomers ---- */

enum err cas_zones_take_node(const struct cas *c, struct config_register *next, uint32_t node,
                             const json_t *request, struct explain *why)
{
    if (json_object_get(request, "zone") != NULL) {
        TRY(register_check_zone(field_text(request, "zone"), why));
        register_set_zone(next, node, field_text(request, "zone"));
    } else if (cas_fleet_find(&c->fleet, node) == NULL &&
               (cas_vacancies(c) > 0 || register_wish_find(next, node) == NULL)) {
        register_set_zone(next, node, "");
    }
    return OK;
}

/* A copy of c->seat_zones without the seats that are gone. */
static json_t *copy_seat_zones(const struct cas *c)
{
    json_t *next = json_object(), *name;
    const char *hex;

    json_object_foreach(c->seat_zones, hex, name)
    {
        struct cas_id seat;

        (void)snprintf(seat.hex, sizeof(seat.hex), "%s", hex);
        if (cas_id_is(&seat, &c->self.seat) || cas_seats_find(&c->seats, &seat) != CAS_NO_SEAT) {
            (void)json_object_set(next, hex, name);
        }
    }
    return next;
}

static void put_seat_zones(struct cas_batch *b, json_t *zones)
{
    b->failed |= zones == NULL;
    cas_batch_put(b, "meta", "zones", json_incref(zones));
}

json_t *cas_zones_take_seat(const struct cas *c, const struct cas_id *seat, const json_t *request,
                            struct cas_batch *b)
{
    struct explain unused; /* its supervisor names the zone again, and logs the refusal */
    json_t *next;

    if (register_check_zone(field_text(request, "zone"), &unused) != OK) {
        return NULL;
    }
    next = copy_seat_zones(c);
    (void)json_object_set(next, seat->hex, json_object_get(request, "zone"));
    put_seat_zones(b, next);
    return next;
}

/* ---- changes ---- */

struct change {
    struct config_register reg;
    json_t *seat_zones;
    struct explain text; /* for the audit log */
};

static void begin(const struct cas *c, struct change *k)
{
    k->reg = c->reg;
    k->seat_zones = copy_seat_zones(c);
    k->text.text[0] = '\0';
}

static void note(struct change *k, const char *member, const char *zone)
{
    const struct explain before = k->text;

    explain(&k->text, "%s%s%.100s=%s", before.text, before.text[0] == '\0' ? "" : " ", member,
            zone);
}

static void set_node(struct change *k, uint32_t node, const char *zone)
{
    char member[16];

    (void)snprintf(member, sizeof(member), "%u", node);
    if (strcmp(register_zone_of(&k->reg, node), zone) != 0) {
        register_set_zone(&k->reg, node, zone);
        note(k, member, zone);
    }
}

static void set_seat(struct change *k, const struct cas_id *seat, const char *address,
                     const char *zone)
{
    if (strcmp(field_text(k->seat_zones, seat->hex), zone) != 0) {
        (void)json_object_set_new(k->seat_zones, seat->hex, json_string(zone));
        note(k, address, zone);
    }
}

/* Commits the change unless `err` says why not, and frees it. False: the answer is given. */
static bool end(struct cas_turn *t, struct change *k, enum err err, const struct explain *why)
{
    bool is_done = err == OK;
    struct cas_batch b;
    char who[96];

    if (err != OK) {
        cas_refuse(t, err == ERR_USAGE ? 400 : 409, err_name(err), "%s", why->text);
    } else if (k->text.text[0] != '\0') {
        register_plan(&k->reg);
        (void)snprintf(t->to->log, sizeof(t->to->log), "zones: %s", k->text.text);
        cas_batch_start(t->c, &b);
        put_seat_zones(&b, k->seat_zones);
        cas_batch_audit(&b, t->r->now_s, "zone",
                        json_object_get(t->body, "do") != NULL ? cas_who(t, who) : "machine", "%s",
                        k->text.text);
        is_done = cas_register_commit(t, &k->reg, &b);
        if (is_done) {
            json_decref(t->c->seat_zones);
            t->c->seat_zones = json_incref(k->seat_zones);
        }
    }
    json_decref(k->seat_zones);
    return is_done;
}

/* `member` is the number of a node, or the address of a member of the CAS. */
static enum err set_member(const struct cas *c, struct change *k, const char *member,
                           const char *zone, struct explain *why)
{
    bool is_found = false;
    uint64_t node = 0;

    if (decimal_parse(member, UINT32_MAX, &node)) {
        is_found = cas_fleet_find(&c->fleet, (uint32_t)node) != NULL ||
                   (cas_vacancies(c) == 0 && register_wish_find(&c->reg, (uint32_t)node) != NULL);
        if (is_found) {
            set_node(k, (uint32_t)node, zone);
        }
    } else if (cas_seats_taken(&c->seats) == 0 &&
               (strcmp(member, "cas") == 0 || strcmp(member, c->self.address) == 0)) {
        is_found = true;
        set_seat(k, &c->self.seat, c->self.address, zone);
    }
    for (const struct cas_seat *s = c->seats.at; s < c->seats.at + CAS_SEATS_MAX; s++) {
        if (s->id.hex[0] != '\0' && strcmp(s->address, member) == 0) {
            is_found = true;
            set_seat(k, &s->id, s->address, zone);
        }
    }
    explain(why,
            "'%.100s' is no member: give the number of a node ('avocado member list') or the "
            "HOST:PORT of a member of the CAS ('avocado quorum')",
            member);
    return is_found ? OK : ERR_USAGE;
}

static enum err set_members(const struct cas *c, struct change *k, json_t *zones,
                            struct explain *why)
{
    const char *member;
    json_t *zone;

    json_object_foreach(zones, member, zone)
    {
        TRY(json_is_null(zone) ? OK : register_check_zone(field_text(zones, member), why));
        TRY(set_member(c, k, member, field_text(zones, member), why));
    }
    explain(why, "the order lacks \"zones\", an object of members and their zones");
    return json_object_size(zones) == 0 ? ERR_USAGE : OK;
}

bool cas_zones_order(struct cas_turn *t)
{
    struct explain why;
    struct change k;

    begin(t->c, &k);
    return end(t, &k, set_members(t->c, &k, json_object_get(t->body, "zones"), &why), &why);
}

enum err cas_zones_preview(const struct cas *c, json_t *zones, struct config_register *ret,
                           struct explain *why)
{
    struct change k;
    enum err err;

    begin(c, &k);
    err = set_members(c, &k, zones, why);
    json_decref(k.seat_zones);
    TRY(err);
    if (k.text.text[0] != '\0') {
        register_plan(&k.reg);
    }
    *ret = k.reg;
    return OK;
}

static enum err set_own(const struct cas_turn *t, struct change *k, struct explain *why)
{
    const struct cas_machine *machine = cas_machine_of_key(t);
    const struct cas_id pass = cas_id_read(t->body, "pass");
    const char *zone = field_text(t->body, "zone");
    const struct cas *c = t->c;

    TRY(register_check_zone(zone, why));
    if (machine != NULL) {
        set_node(k, machine->place.node, zone);
        return OK;
    }
    for (int i = 0; i <= CAS_SEATS_MAX; i++) {
        const struct cas_id *seat = i < CAS_SEATS_MAX ? &c->seats.at[i].id : &c->self.seat;
        const struct cas_id own = cas_programs_pass(seat);

        if (seat->hex[0] != '\0' && cas_id_is(&pass, &own)) {
            set_seat(k, seat, i < CAS_SEATS_MAX ? c->seats.at[i].address : c->self.address, zone);
            return OK;
        }
    }
    explain(why, "only the supervisor of a node or of a CAS names its zone here");
    return ERR_POLICY;
}

void cas_on_zone(struct cas_turn *t)
{
    struct explain why;
    struct change k;

    begin(t->c, &k);
    if (end(t, &k, set_own(t, &k, &why), &why)) {
        cas_answer(t, 200, json_object());
    }
}
