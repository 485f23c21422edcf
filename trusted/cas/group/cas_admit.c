// SPDX-License-Identifier: Apache-2.0
/* QRM-10 to QRM-12: who gets a seat in the CAS, who loses one, and what others are told of them.
 * Nothing here changes a quorum; the leader does that by the steps of cas_seats.h. */
#include "trusted/cas/cas_internal.h"

#include "common/hex.h"

#include <stdio.h>

_Static_assert(CAS_GUEST_ADDRESS_LEN + 1 == CAS_SEAT_ADDRESS_MAX, "a checked address fits a seat");

void cas_seats_put(struct cas_batch *b, const struct cas_seats *s)
{
    json_t *row = cas_seats_json(s);

    b->failed |= row == NULL;
    cas_batch_put(b, "meta", "seats", row);
}

uint64_t cas_term(const struct cas *c)
{
    uint64_t first = cas_store_version(c->store) / CAS_LINE * CAS_LINE;

    return c->seats.term > first ? c->seats.term : first;
}

bool cas_is_shared(const struct cas *c)
{
    int place = cas_seats_find(&c->seats, &c->self.seat);

    return place != CAS_NO_SEAT && cas_seats_counted(&c->seats) != 1U << place;
}

void cas_set_self(struct cas *c, const struct cas_self *self)
{
    c->self = *self;
}

struct cas_id cas_seat_of(const struct secret *seal_key)
{
    struct cas_id id;
    uint8_t bytes[sizeof(id.hex) / 2];

    kdf_expand(seal_key, "avocado cas seat", (struct mbytes){bytes, sizeof(bytes)});
    (void)hex_encode(bytes, sizeof(bytes), id.hex);
    return id;
}

/* ---- telling ---- */

void cas_addresses(const struct cas *c, char to[static CAS_ADDRESSES_MAX])
{
    int self = cas_seats_find(&c->seats, &c->self.seat), n = 0;

    to[0] = '\0';
    for (int rank = 0; rank < 3; rank++) {
        for (int i = 0; i < CAS_SEATS_MAX; i++) {
            if (c->seats.at[i].id.hex[0] != '\0' && rank == (i == self                ? 0
                                                             : cas_seat_is_live(c, i) ? 1
                                                                                      : 2)) {
                n += snprintf(to + n, CAS_ADDRESSES_MAX - (size_t)n, "%s%s", n == 0 ? "" : ",",
                              c->seats.at[i].address);
            }
        }
    }
}

/* ---- coming ---- */

/* QRM-10: a CAS that has only software evidence itself lets the same program in. */
static bool judge(struct cas_turn *t, char ret_by[static 96])
{
    struct cas_role *role = &t->c->policy->role[CAS_ROLE_CAS];
    bool is_implied = !role->given && t->c->self.software[0] != '\0', good;
    enum attest_kind kind;
    struct explain why;
    char text[160];

    if (is_implied) {
        (void)snprintf(text, sizeof(text), "version: 1\nsoftware:\n  mrenclave: [%s]\n",
                       t->c->self.software);
        role->given = attest_policy_parse(text, strlen(text), &role->evidence, &why) == OK;
    }
    good = cas_judge(t, CAS_ROLE_CAS, &kind, ret_by);
    if (is_implied) {
        memset(role, 0, sizeof(*role));
    }
    return good;
}

static bool may_grow(struct cas_turn *t)
{
    if (!cas_is_member_address(field_text(t->body, "address")) ||
        !cas_is_member_address(t->c->self.address)) {
        cas_refuse(t, 400, "USAGE",
                   "each member of the CAS needs a HOST:PORT that the others can dial: see "
                   "--address, there and here");
    } else {
        return cas_may_share_root(t);
    }
    return false;
}

/* QRM-6: the place of a silent standby at this address, else a free one, else that of any silent
 * standby. */
static int find_room(struct cas_turn *t, const struct cas_seats *s, const char *address)
{
    int place = __builtin_ctz(~cas_seats_taken(s));

    for (int i = 0; i < CAS_SEATS_MAX; i++) {
        if (strcmp(s->at[i].address, address) != 0) {
            continue;
        }
        if (cas_seat_is_live(t->c, i) || cas_id_is(&s->at[i].id, &t->c->self.seat)) {
            cas_refuse(t, 503, "WAIT", "a member of the CAS answers at %s; choose another address",
                       address);
            return CAS_NO_SEAT;
        }
        place = s->at[i].counts ? place : i;
    }
    for (int i = 0; place == CAS_SEATS_MAX && i < CAS_SEATS_MAX; i++) {
        place = s->at[i].counts || cas_seat_is_live(t->c, i) ? place : i;
    }
    if (place == CAS_SEATS_MAX) {
        cas_refuse(t, 409, "FULL", "the CAS has %d members; see 'avocado quorum remove'", place);
        return CAS_NO_SEAT;
    }
    return place;
}

/* QRM-11: a member whose seal key has changed still has the pass of its former seat. That seat
 * must leave, or else a host could turn one seat into a majority. */
static bool retire_former_seat(const struct cas_turn *t, const char *address,
                               struct cas_seats *next)
{
    for (int i = 0; i < CAS_SEATS_MAX; i++) {
        struct cas_seat *s = &next->at[i];

        if (!s->leaves && strcmp(s->address, address) == 0 && cas_programs_shows_pass(t, &s->id)) {
            s->leaves = true;
            return true;
        }
    }
    return false;
}

/* QRM-31: a guest has no secret that could outlast its restart, so the policy names its address
 * instead. It keeps no zone either, and inherits that of the seat which it follows. */
static bool is_let_in(struct cas_turn *t, struct cas_seats *next, struct cas_fleet *fleet,
                      char ret_who[static 96])
{
    const char *address = field_text(t->body, "address");
    const struct cas_id id = cas_id_read(t->body, "seat");
    const struct cas *c = t->c;

    if (!cas_policy_has_guest(c->policy, address) && !cas_roster_has_expelled(c, &id) &&
        !retire_former_seat(t, address, next)) {
        if (c->policy->guests_n == 0 || !field_is(t->body, "invite", "")) {
            return cas_invite_use_for_cas(t, fleet, ret_who);
        }
        cas_refuse(t, 403, "ADDRESS",
                   "%.120s is not among the addresses of the policy's role cas; add it with "
                   "'avocado policy edit'",
                   address);
        return false;
    }
    for (int i = 0; i < CAS_SEATS_MAX; i++) {
        if (strcmp(c->seats.at[i].address, address) == 0 && field_is(t->body, "zone", "")) {
            (void)json_object_set_new(t->body, "zone",
                                      json_string(cas_zone_of_seat(c, &c->seats.at[i].id)));
        }
    }
    return true;
}

static bool seat(struct cas_turn *t, const struct cas_id *id, const char *by)
{
    const char *address = field_text(t->body, "address");
    struct cas *c = t->c;
    struct cas_fleet fleet = c->fleet;
    struct cas_seats next = c->seats;
    int place = cas_seats_find(&next, id);
    char who[96] = "cas";
    struct cas_batch b;
    json_t *zones;

    if (cas_seats_taken(&next) == 0) {
        next.at[0] =
            (struct cas_seat){.id = c->self.seat, .voter = c->self.process, .counts = true};
        next.at[0].tee = c->self.tee;
        memcpy(next.at[0].address, c->self.address, CAS_SEAT_ADDRESS_MAX);
    }
    if (place == CAS_NO_SEAT) {
        place = is_let_in(t, &next, &fleet, who) ? find_room(t, &next, address) : CAS_NO_SEAT;
        if (place == CAS_NO_SEAT) {
            return false;
        }
        next.at[place] = (struct cas_seat){.id = *id};
    }
    if (cas_roster_has_expelled(c, id)) { /* ROS-6: it has shown other evidence now. */
        next.at[place].leaves = false;
    }
    next.at[place].tee = t->tee;
    (void)snprintf(next.at[place].address, CAS_SEAT_ADDRESS_MAX, "%s", address);
    (void)snprintf(t->to->log, sizeof(t->to->log), "the CAS at %.120s joins by %s", address, by);
    cas_batch_start(c, &b);
    cas_seats_put(&b, &next);
    cas_roster_add(c, CAS_ROLE_CAS, id->hex, address, t->record, &b);
    cas_fleet_put(&b, &fleet);
    cas_batch_audit(&b, t->r->now_s, "seat", who, "%s", t->to->log);
    zones = cas_zones_take_seat(c, id, t->body, &b);
    if (!cas_commit(t, &b)) {
        json_decref(zones);
        return false;
    }
    if (zones != NULL) {
        json_decref(c->seat_zones);
        c->seat_zones = zones;
    }
    c->seats = next;
    c->fleet = fleet;
    return true;
}

void cas_on_seat(struct cas_turn *t)
{
    const struct secret *root = cas_store_key(t->c->store);
    const struct cas_id id = cas_id_read(t->body, "seat");
    char by[96];

    if (!may_grow(t) || !judge(t, by) || !cas_level_admits(t)) {
        return;
    }
    if (id.hex[0] == '\0' || cas_id_is(&id, &t->c->self.seat)) {
        cas_refuse(t, 409, "SEAT", "each member of the CAS needs a seal key of its own");
    } else if (seat(t, &id, by)) {
        cas_answer(
            t, 200,
            json_pack("{s:o}", "root", cas_json_bytes((struct bytes){root->b, sizeof(root->b)})));
    }
}

/* What a machine needs before its CAS can ask for a seat. The invite is not used up by this. */
void cas_on_seat_files(struct cas_turn *t)
{
    struct cas_fleet fleet = t->c->fleet;
    char who[96];

    if (json_object_get(t->body, "invite") == NULL
            ? cas_is_owner(t)
            : cas_invite_use_for_cas(t, &fleet, who) && may_grow(t)) {
        cas_answer(t, 200,
                   json_pack("{s:s,s:O*}", "ca", t->c->ca_bundle, "platform", t->c->platform));
    }
}

/* ---- going ---- */

/* A member may have come back at the address of one that has not. Then the silent one is meant. */
static uint32_t seats_at(const struct cas *c, const char *address)
{
    uint32_t all = 0, silent = 0;

    for (int i = 0; i < CAS_SEATS_MAX; i++) {
        if (c->seats.at[i].id.hex[0] != '\0' && strcmp(c->seats.at[i].address, address) == 0) {
            all |= 1U << i;
            silent |= (uint32_t)!cas_seat_is_live(c, i) << i;
        }
    }
    return silent != 0 ? silent : all;
}

void cas_on_unseat(struct cas_turn *t)
{
    struct cas_seats next = t->c->seats;
    uint32_t there;
    int found = 0, staying = 0, live = 0;
    const char *address;
    struct cas_batch b;

    if (!cas_is_owner(t) || (address = cas_text(t, "address")) == NULL) {
        return;
    }
    there = seats_at(t->c, address);
    for (int i = 0; i < CAS_SEATS_MAX; i++) {
        struct cas_seat *s = &next.at[i];

        if ((there >> i & 1) != 0) {
            s->leaves = true;
            found++;
        }
        staying += !s->leaves && (s->counts || cas_seat_is_live(t->c, i));
        live += !s->leaves && cas_seat_is_live(t->c, i);
    }
    if (found == 0) {
        cas_refuse(t, 400, "USAGE", "no member of the CAS is at '%.100s'; see 'avocado quorum'",
                   address);
        return;
    }
    if (2 * live <= staying) {
        cas_refuse(t, 409, "POLICY",
                   "without %s too few members of the CAS would answer; let another one join, or "
                   "remove the silent ones first",
                   address);
        return;
    }
    cas_batch_start(t->c, &b);
    cas_seats_put(&b, &next);
    cas_batch_audit(&b, t->r->now_s, "seat", "owner", "the CAS at %s is to leave", address);
    if (cas_commit(t, &b)) {
        t->c->seats = next;
        cas_on_health(t);
    }
}
