// SPDX-License-Identifier: Apache-2.0
#include "trusted/cas/group/cas_group_internal.h"

#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>

enum { CAMPAIGN_SPREAD_MS = 400 };

int group_place(const struct cas_group *g)
{
    return cas_seats_find(&g->c->seats, &g->c->self.seat);
}

static uint64_t promised(const struct cas_group *g)
{
    uint64_t term = cas_store_promised(g->c->store);

    return term > cas_term(g->c) ? term : cas_term(g->c);
}

bool group_survives(struct cas_group *g, enum err err, const struct explain *why)
{
    if (err != OK) {
        g->c->broken = true;
        g->c->rolled_back = false;
        g->c->broken_why = *why;
    }
    return err == OK;
}

static void postpone_campaign(struct cas_group *g)
{
    int place = group_place(g);
    bool is_wanted =
        place != CAS_NO_SEAT && g->c->seats.at[place].counts && !g->c->seats.at[place].leaves;

    g->campaign_ms = g->now.ms + (is_wanted ? GROUP_SILENT_MS + CAS_TICK_MS : GROUP_DESERTED_MS) +
                     prng_below(&g->random, CAMPAIGN_SPREAD_MS);
}

static void forget_peers(struct cas_group *g)
{
    for (int i = 0; i < CAS_SEATS_MAX; i++) {
        free(g->peer[i].copy.p);
        g->peer[i] = (struct group_peer){0};
    }
}

void group_become(struct cas_group *g, enum group_role role)
{
    struct explain why;

    if (g->role == GROUP_LEADS) {
        desk_depose(g);
        g->io.log(g->io.ctx, "info", "this member no longer leads the CAS");
    }
    /* What a leader has in memory alone, such as who was heard when, is of no use to a later
     * one. */
    if ((g->role == GROUP_LEADS || role == GROUP_LEADS) && (!g->c->broken || g->c->rolled_back)) {
        (void)group_survives(g, cas_reload(g->c, &why), &why);
    }
    g->role = role;
    g->role_ms = g->now.ms;
    g->leader = (struct cas_id){{0}};
    g->refuted_round = 0;
    forget_peers(g);
    postpone_campaign(g);
}

/* QRM-3: nobody hears of a promise before it is on disk. */
static bool promise(struct cas_group *g, uint64_t term)
{
    struct explain why;

    group_become(g, GROUP_FOLLOWS);
    return group_survives(g, cas_store_promise(g->c->store, term, &why), &why);
}

/* ---- messages, QRM-1 ---- */

static json_t *seal(const struct cas_group *g, const char *purpose, json_t *content, json_t *more)
{
    json_t *box;

    cas_marks_add(g->c, more); /* DUR-6 */
    box = json_object_update_missing(content, more) != 0
              ? NULL
              : cas_box_seal(cas_store_key(g->c->store), purpose, content);

    json_decref(content);
    json_decref(more);
    return json_pack("{s:o,s:O*}", "box", box, "superseded",
                     json_object_get(g->c->keys, "superseded"));
}

static json_t *unseal(struct cas_group *g, const char *purpose, struct bytes body)
{
    json_t *outer = json_loadb((const char *)body.p, body.n, 0, NULL);
    json_t *content =
        cas_box_open(cas_store_key(g->c->store), purpose, json_object_get(outer, "box"));

    if (content == NULL &&
        cas_root_is_superseded(cas_store_key(g->c->store), json_object_get(outer, "superseded"))) {
        g->is_superseded = true;
    }
    json_decref(outer);
    return content;
}

bool group_send(struct cas_group *g, unsigned lane, json_t *message, uint32_t timeout_ms)
{
    const struct cas *c = g->c;
    const struct cas_seat *to = &c->seats.at[lane % CAS_SEATS_MAX];
    const struct cas_id nonce = cas_id_new();
    json_t *outer =
        seal(g, "message", message,
             json_pack("{s:s,s:s,s:s,s:s,s:I,s:I,s:I}", "to", to->id.hex, "from", c->self.seat.hex,
                       "nonce", nonce.hex, "pact", c->seats.pact.hex, "term",
                       (json_int_t)promised(g), "state_term", (json_int_t)cas_term(c), "version",
                       (json_int_t)cas_store_version(c->store)));
    char *body = json_dumps(outer, JSON_COMPACT);

    json_decref(outer);
    if (body == NULL) {
        return false;
    }
    g->nonce[lane] = nonce;
    if (lane < CAS_SEATS_MAX) {
        g->move[lane].is_tried = true;
    }
    g->io.send(g->io.ctx, lane, group_address(g, (int)(lane % CAS_SEATS_MAX)), body,
               pace_note_sent(g, lane, timeout_ms));
    return true;
}

void group_reply(struct cas_group *g, void *request, const struct cas_id *nonce, json_t *answer)
{
    struct cas_response response = {.status = 200};
    uint8_t mark[CAS_MARK_LEN];

    cas_store_mark(g->c->store, mark);
    response.body = seal(g, "answer", answer,
                         json_pack("{s:s,s:s,s:I,s:I,s:o}", "nonce", nonce->hex, "process",
                                   g->c->self.process.hex, "term", (json_int_t)promised(g),
                                   "version", (json_int_t)cas_store_version(g->c->store), "mark",
                                   cas_json_bytes((struct bytes){mark, sizeof(mark)})));
    g->io.answer(g->io.ctx, request, &response);
    json_decref(response.body);
}

/* Above 0: the state that the message speaks of is newer than ours. */
static int compare(const struct cas_group *g, const json_t *message)
{
    uint64_t theirs = field_unsigned(message, "state_term"), ours = cas_term(g->c);

    if (theirs == ours) {
        theirs = field_unsigned(message, "version");
        ours = cas_store_version(g->c->store);
    }
    return (theirs > ours) - (theirs < ours);
}

/* ---- elections, QRM-3 ---- */

static bool is_fit(const struct cas_group *g, const json_t *message)
{
    return compare(g, message) >= 0 || QUORUM_PLANTED(QUORUM_PLANT_ANY_STATE);
}

/* A probe changes no term, so a member that was cut off does not unseat a leader on its return. It
 * is also how a member learns that it was removed. */
static void on_probe(struct cas_group *g, const json_t *message, json_t *answer)
{
    const struct cas_id from = cas_id_read(message, "from");
    int place = cas_seats_find(&g->c->seats, &from);

    if (g->role != GROUP_LEADS) {
        (void)json_object_set_new(answer, "granted",
                                  json_boolean(!cas_group_is_led(g) && is_fit(g, message)));
    } else if (place == CAS_NO_SEAT && lead_is_confirmed(g, g->seats_round) &&
               compare(g, message) < 0 &&
               (g->c->seats.is_bound || cas_id_read(message, "pact").hex[0] == '\0')) {
        const char *verdict = cas_roster_has_expelled(g->c, &from) ? "expelled" : "removed";

        (void)json_object_set_new(answer, verdict, json_true());
    }
}

static void on_vote(struct cas_group *g, const json_t *message, json_t *answer)
{
    uint64_t term = field_unsigned(message, "term");

    if (term > promised(g) && is_fit(g, message) && promise(g, term)) {
        (void)json_object_set_new(answer, "granted", json_true());
    }
}

static void gather_grants(const struct cas_group *g, struct cas_id ret[static CAS_SEATS_MAX])
{
    for (int i = 0; i < CAS_SEATS_MAX; i++) {
        ret[i] = i == group_place(g) ? g->c->self.process : g->peer[i].process;
    }
}

static bool has_won(const struct cas_group *g)
{
    struct cas_id yes[CAS_SEATS_MAX];

    gather_grants(g, yes);
    return cas_seats_agree(&g->c->seats, yes, group_quorum(g));
}

/* QRM-18: another member may be at the address that we have left. */
static bool is_to_be_asked(const struct cas_group *g, int place)
{
    const struct cas_seat *seat = &g->c->seats.at[place];

    return place != group_place(g)
               ? seat->id.hex[0] != '\0'
               : g->role == GROUP_PROBES && strcmp(seat->address, g->c->self.address) != 0 &&
                     !QUORUM_PLANTED(QUORUM_PLANT_ONLY_OTHERS);
}

static void campaign(struct cas_group *g)
{
    /* QRM-25: terms of a later line are not for a state from before the recovery. */
    bool is_superseded = promised(g) / CAS_LINE > cas_term(g->c) / CAS_LINE;
    struct cas_id yes[CAS_SEATS_MAX];

    if (g->role == GROUP_PROBES) {
        gather_grants(g, yes);
        group_count_disks(g, yes, g->now.ms >= g->campaign_ms);
    }
    if (g->now.ms >= g->campaign_ms) {
        group_become(g, GROUP_PROBES);
    }
    if (g->role == GROUP_PROBES && !is_superseded && has_won(g) && promise(g, promised(g) + 1)) {
        group_become(g, GROUP_CAMPAIGNS);
        g->campaign_ms += GROUP_SILENT_MS; /* the voters have to flush */
    }
    if (g->role == GROUP_CAMPAIGNS && has_won(g)) {
        lead_begin(g);
        return;
    }
    for (unsigned i = 0; g->role != GROUP_FOLLOWS && i < CAS_SEATS_MAX; i++) {
        if (is_to_be_asked(g, (int)i) && !g->peer[i].was_asked && g->nonce[i].hex[0] == '\0') {
            json_t *message =
                json_pack("{s:s,s:s}", "kind", g->role == GROUP_PROBES ? "probe" : "vote",
                          "address", g->c->self.address);

            g->peer[i].was_asked = group_send(g, i, message, GROUP_ANSWER_MS);
        }
    }
}

/* ---- following, QRM-7 ---- */

static void drop_arriving(struct cas_group *g)
{
    free(g->arriving.p);
    g->arriving = (struct mbytes){0};
}

/* True: the copy is complete. */
static bool add_part(struct cas_group *g, const json_t *message)
{
    const struct cas_id id = cas_id_read(message, "copy");
    size_t n = 0;
    uint8_t *part = cas_json_unbytes(json_object_get(message, "part"), &n), *all = NULL;

    if (!cas_id_is(&id, &g->arriving_id)) {
        drop_arriving(g);
        g->arriving_id = id;
    }
    if (part != NULL && n > 0 && field_unsigned(message, "at") == g->arriving.n) {
        all = realloc(g->arriving.p, g->arriving.n + n);
    }
    if (all != NULL) {
        memcpy(all + g->arriving.n, part, n);
        g->arriving = (struct mbytes){all, g->arriving.n + n};
    }
    free(part);
    return all != NULL && g->arriving.n == field_unsigned(message, "total");
}

/* A copy is made for one state, and is taken in that state only. */
static void take_copy(struct cas_group *g, const json_t *message)
{
    uint8_t base[CAS_MARK_LEN], ours[CAS_MARK_LEN];
    struct explain why;
    enum err err;

    cas_store_mark(g->c->store, ours);
    if (compare(g, message) <= 0 ||
        !cas_json_array(json_object_get(message, "base"), base, sizeof(base)) ||
        memcmp(base, ours, sizeof(ours)) != 0 || !add_part(g, message)) {
        return;
    }
    err = cas_store_import(g->c->store, (struct bytes){g->arriving.p, g->arriving.n}, &why);
    (void)group_survives(g, err == OK ? cas_reload(g->c, &why) : err, &why);
    drop_arriving(g);
}

static void on_push(struct cas_group *g, const json_t *message, json_t *answer)
{
    uint64_t term = field_unsigned(message, "term");

    if (term == promised(g) && g->role == GROUP_LEADS) {
        /* We run from a state in which we were alone (QRM-9). The sender will take a new term. */
        (void)promise(g, term + 1);
        g->campaign_ms += GROUP_DESERTED_MS;
    }
    if (term < promised(g) || (term > promised(g) && !promise(g, term))) {
        return;
    }
    group_become(g, GROUP_FOLLOWS);
    g->leader = cas_id_read(message, "from");
    g->led_ms = g->now.ms;
    g->majority_ms = 0;
    pace_follow(g, message);
    take_copy(g, message);
    group_note_acknowledged(g, json_object_get(message, "acknowledged"));
    (void)json_object_set_new(answer, "have", json_integer((json_int_t)g->arriving.n));
    (void)json_object_set(answer, "record", cas_roster_own_update(g->c, g->now.unix_s));
}

/* ---- events ---- */

static bool has_ended(const struct cas_group *g)
{
    struct explain why;

    return cas_group_fate(g, &why) != OK;
}

static bool is_for_us(const struct cas_group *g, const json_t *message)
{
    const struct cas_id to = cas_id_read(message, "to"), pact = cas_id_read(message, "pact");
    bool is_same_line = field_unsigned(message, "term") / CAS_LINE == cas_term(g->c) / CAS_LINE;
    bool is_probe = strcmp(field_text(message, "kind"), "probe") == 0;

    return cas_id_is(&to, &g->c->self.seat) &&
           (!g->c->seats.is_bound || !is_same_line || is_probe ||
            cas_id_is(&pact, &g->c->seats.pact)); /* QRM-9 */
}

/* QRM-18: whichever seat a probe is for, it tells where its sender is, and is told of us. */
static json_t *begin_answer(struct cas_group *g, const json_t *message)
{
    const struct cas_id from = cas_id_read(message, "from");
    json_t *answer =
        json_pack("{s:O*,s:b}", "acknowledged", g->acknowledged, "hybrid", g->c->self.has_hybrid);

    if (g->c->files != CAS_FILES_INTACT) {
        field_set_unsigned(answer, "files", g->c->files);
    }
    if (field_is(message, "kind", "probe")) {
        group_learn_address(g, &from, field_text(message, "address"));
        group_tell_addresses(g, answer);
    }
    return answer;
}

/* False: it gets no sealed answer. */
static bool on_message(struct cas_group *g, const json_t *message, void *request)
{
    static const struct {
        const char *kind;
        void (*on)(struct cas_group *g, const json_t *message, json_t *answer);
    } kinds[] = {
        {"probe", on_probe}, {"vote", on_vote}, {"push", on_push}, {"knock", desk_on_knock}};
    const struct cas_id nonce = cas_id_read(message, "nonce");
    const char *kind = field_text(message, "kind");
    json_t *answer;

    if (has_ended(g) || (!is_for_us(g, message) && strcmp(kind, "probe") != 0)) {
        return false;
    }
    if (strcmp(kind, "request") == 0 && desk_on_request(g, message, request)) {
        return true;
    }
    answer = begin_answer(g, message);
    if (!is_for_us(g, message)) {
        (void)json_object_set_new(answer, "stray", json_true());
        kind = "";
    }
    for (size_t i = 0; i < countof(kinds); i++) {
        if (strcmp(kinds[i].kind, kind) == 0) {
            kinds[i].on(g, message, answer);
        }
    }
    (void)cas_marks_take(g->c, message);
    if (has_ended(g)) { /* the store's version may be one that did not reach the disk */
        json_decref(answer);
        return false;
    }
    group_reply(g, request, &nonce, answer);
    return true;
}

void cas_group_tick(struct cas_group *g, struct cas_now now)
{
    pace_advance(g, now);
    if (!has_ended(g) && g->role != GROUP_LEADS && group_place(g) != CAS_NO_SEAT) {
        campaign(g);
    }
    lead_tell_attendance(g);
    desk_step(g);
    if (!has_ended(g) && g->role == GROUP_LEADS && group_place(g) != CAS_NO_SEAT) {
        lead_step(g);
    }
}

void cas_group_request(struct cas_group *g, const struct cas_request *r, void *request,
                       struct cas_now now)
{
    pace_advance(g, now);
    if (strcmp(r->path, CAS_PEER_PATH) == 0) {
        json_t *message = unseal(g, "message", r->body);

        if (!on_message(g, message, request)) {
            struct cas_response no = cas_error(403, "PEER", "this message is not for this member");

            g->io.answer(g->io.ctx, request, &no);
            json_decref(no.body);
        }
        json_decref(message);
    } else {
        desk_add(g, r, request);
    }
    cas_group_tick(g, now);
}

static void hear_peer(struct cas_group *g, struct group_peer *p, const json_t *answer)
{
    g->is_removed |= json_is_true(json_object_get(answer, "removed"));
    g->is_expelled |= field_flag(answer, "expelled");
    if (field_unsigned(answer, "term") > promised(g)) {
        (void)promise(g, field_unsigned(answer, "term"));
    } else if (g->role == GROUP_LEADS) {
        lead_hear(g, p, answer);
    } else if (field_flag(answer, "granted") && !group_has_missed(g, p, answer)) {
        p->process = cas_id_read(answer, "process");
    }
}

void cas_group_hear(struct cas_group *g, unsigned lane, struct bytes body, struct cas_now now)
{
    json_t *opened = unseal(g, "answer", body);
    const struct cas_id nonce = cas_id_read(opened, "nonce");
    const json_t *answer = cas_id_is(&nonce, &g->nonce[lane]) ? opened : NULL;

    pace_advance(g, now);
    pace_note_answer(g, lane, answer != NULL);
    g->nonce[lane] = (struct cas_id){{0}};
    (void)cas_marks_take(g->c, answer);
    if (lane >= CAS_SEATS_MAX) {
        desk_hear(g, lane, answer);
    } else {
        group_hear_addresses(g, (int)lane, answer);
        if (g->peer[lane].was_asked && !has_ended(g)) {
            hear_peer(g, &g->peer[lane], field_flag(answer, "stray") ? NULL : answer);
        }
    }
    json_decref(opened);
    cas_group_tick(g, now);
}

bool cas_group_leads(const struct cas_group *g)
{
    return g->role == GROUP_LEADS;
}

bool cas_group_is_led(const struct cas_group *g)
{
    return g->role == GROUP_LEADS
               ? lead_hears_quorum(g)
               : g->leader.hex[0] != '\0' && g->now.ms < g->led_ms + GROUP_SILENT_MS;
}

bool cas_group_is_idle(const struct cas_group *g)
{
    return g->jobs == NULL && cas_seats_taken(&g->c->seats) == 0;
}

enum err cas_group_fate(const struct cas_group *g, struct explain *why)
{
    if (g->is_removed) {
        explain(why, "this member was removed from the CAS, or another has its place; to come "
                     "back, join with an invite and a new folder");
        return ERR_POLICY;
    }
    if (g->is_expelled) {
        explain(why,
                "this member has lost its seat, because the policy no longer accepted its program");
        return ERR_EPOCH;
    }
    if (g->is_superseded) {
        explain(why, "the other members of the CAS have a new root key");
        return ERR_EPOCH;
    }
    if (!cas_is_broken(g->c, why)) {
        return OK;
    }
    if (!cas_is_rolled_back(g->c)) {
        return ERR_IO;
    }
    /* QRM-4: a newer mark may only mean that somebody else leads by now. */
    return lead_is_confirmed(g, g->refuted_round) ? ERR_REPLAY : OK;
}

struct cas_group *cas_group_open(struct cas *c, const struct cas_group_io *io, uint64_t seed,
                                 struct cas_now now)
{
    struct cas_group *g = calloc(1, sizeof(*g));

    if (g == NULL) {
        return NULL;
    }
    g->c = c;
    g->io = *io;
    g->random = (struct prng){seed};
    g->now = now;
    g->pace.real_ms = now.ms;
    g->led_ms = g->role_ms = g->campaign_ms = now.ms;
    c->self.process = cas_id_new();
    group_load_acknowledged(g);
    if (c->policy != NULL && cas_seats_taken(&c->seats) == 0 && promised(g) == cas_term(c)) {
        g->role = GROUP_LEADS;
    }
    return g;
}

void cas_group_close(struct cas_group *g)
{
    if (g != NULL) {
        desk_close(g);
        forget_peers(g);
        drop_arriving(g);
        json_decref(g->acknowledged);
        free(g);
    }
}
