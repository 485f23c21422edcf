// SPDX-License-Identifier: Apache-2.0
/*
 * CHK-13. Each part goes in rounds, which ask each of its members for a page. Nothing of a round is
 * shown before all have answered and their witnesses agree. The members stay the same from pass to
 * pass, because a cursor says only what has changed at one replica.
 */
#include "client/prefix_check.h"

#include "client/calls.h"
#include "common/arithmetic.h"
#include "common/level.h"
#include "os/clock.h"

#include <stdlib.h>

enum { PATIENCE_MS = 250, PATIENCE_ROUND_TRIPS = 8, PATIENCE_DOUBLINGS = 3, PAUSE_DOUBLINGS = 6 };

struct member {
    struct prefix_request request; /* the next one; `after` lies in `answer` */
    uint8_t *answer;               /* the last one */
    struct look_witness witness;
    struct prefix_page page;
    uint32_t place;
    bool is_done, is_sent, has_answered;
};

struct part {
    uint32_t shard, group;
    uint32_t members_n; /* 0: it is done, or its number is left out */
    struct member members[PREFIX_MEMBERS_MAX];
};

struct prefix_pass {
    struct avo_client *client; /* NULL: it was closed */
    struct client_tie tie;
    struct prefix_check *check;
    struct part *parts; /* NULL between two attempts */
    uint32_t parts_n;
    uint32_t attempts_n, avoided;
    bool has_failed; /* this attempt */
    enum avo_status refusal;
    uint64_t rounds_n, most_rounds_n; /* of this attempt, and of any */
    uint64_t progress_ms, resume_ms;
};

/* ---- the members ---- */

/* The places whose sessions are still those of the last listing (CHK-8). */
static uint32_t find_kept_places(const struct core *core, const struct prefix_check *check)
{
    uint32_t kept = 0;

    for (uint32_t place = 0; place < CLUSTER_MAX; place++) {
        const bool is_same = check->sessions[place] != 0 &&
                             check->sessions[place] == core_sessions_mark(core, place);

        kept |= (uint32_t)is_same << place;
    }
    return kept;
}

static uint32_t all_members(const struct core *core, const struct prefix_check *check)
{
    uint32_t members = 0;

    for (uint32_t group = 0; group < core_groups(core); group++) {
        members |= check->members[group];
    }
    return members;
}

static bool can_keep_members(const struct prefix_pass *p)
{
    const struct core *core = p->client->core;
    const struct prefix_check *check = p->check;
    const uint32_t usable = find_kept_places(core, check) & core_places_up(core);

    for (uint32_t group = 0; group < core_groups(core); group++) {
        if (check->voters[group] != core_voters(core, group)) {
            return false;
        }
    }
    return check->parts_n == core_parts(core) && (all_members(core, check) & ~usable) == 0;
}

/* CHK-15: no write is lost while a majority of the same processes lives on. */
static bool may_have_lost_data(const struct core *core, const struct prefix_check *check)
{
    const uint32_t kept = find_kept_places(core, check);

    for (uint32_t group = 0; group < core_groups(core); group++) {
        const uint32_t voters = check->voters[group];

        if (2 * __builtin_popcount(voters & kept) <= __builtin_popcount(voters)) {
            return true;
        }
    }
    return false;
}

/* False: some group has no majority at present. */
static bool choose_members(struct prefix_pass *p)
{
    struct core *core = p->client->core;
    struct prefix_check *check = p->check;
    uint32_t members[GROUPS_MAX] = {};

    for (uint32_t group = 0; group < core_groups(core); group++) {
        members[group] = core_choose_majority(core, group, p->avoided);
        if (members[group] == 0 || __builtin_popcount(members[group]) > PREFIX_MEMBERS_MAX) {
            return false;
        }
        p->avoided = (members[group] & p->avoided) != 0 ? 0 : p->avoided;
    }
    if (can_keep_members(p) && check->is_listed &&
        memcmp(members, check->members, sizeof(members)) == 0) {
        return true;
    }
    check->restarts(check, may_have_lost_data(core, check));
    check->is_listed = false;
    check->parts_n = core_parts(core);
    memcpy(check->members, members, sizeof(members));
    for (uint32_t group = 0; group < core_groups(core); group++) {
        check->voters[group] = core_voters(core, group);
    }
    for (uint32_t place = 0; place < CLUSTER_MAX; place++) {
        check->sessions[place] = core_sessions_mark(core, place);
    }
    memset(check->cursors, 0, sizeof(check->cursors));
    return true;
}

/* ---- attempts ---- */

static void begin_attempt(struct prefix_pass *p)
{
    const struct core *core = p->client->core;
    const struct prefix_check *check = p->check;
    const bool keeps_members =
        check->is_listed && can_keep_members(p) && (all_members(core, check) & p->avoided) == 0;

    if (!keeps_members && !choose_members(p)) {
        return;
    }
    p->parts_n = check->parts_n;
    p->parts = calloc(p->parts_n, sizeof(*p->parts));
    p->refusal = p->parts == nullptr ? AVO_NO_MEMORY : AVO_OK;
    for (uint32_t i = 0; p->parts != nullptr && i < p->parts_n; i++) {
        struct part *part = &p->parts[i];
        uint32_t left =
            core_part(core, i, &part->shard, &part->group) ? check->members[part->group] : 0;

        for (; left != 0; left &= left - 1, part->members_n++) {
            part->members[part->members_n] =
                (struct member){.place = (uint32_t)__builtin_ctz(left),
                                .request = {.step = PREFIX_CHANGES,
                                            .since = check->cursors[i][part->members_n],
                                            .prefixes = check->prefixes}};
        }
    }
}

static void end_attempt(struct prefix_pass *p)
{
    if (p->client != nullptr) {
        client_calls_forget(p->client, p);
    }
    for (uint32_t i = 0; p->parts != nullptr && i < p->parts_n; i++) {
        for (unsigned k = 0; k < PREFIX_MEMBERS_MAX; k++) {
            free(p->parts[i].members[k].answer);
        }
    }
    free(p->parts);
    p->parts = nullptr;
    p->rounds_n = 0;
    p->has_failed = false;
}

static void blame(struct prefix_pass *p, const struct member *m)
{
    p->has_failed = true;
    p->avoided |= UINT32_C(1) << m->place;
}

/* ---- rounds ---- */

static void on_answer(void *owner, uint32_t which, const struct core_completion *done)
{
    struct prefix_pass *p = owner;
    struct member *m = &p->parts[which / PREFIX_MEMBERS_MAX].members[which % PREFIX_MEMBERS_MAX];
    const enum err outcome = done->status != OK   ? done->status
                             : done->value.n == 0 ? ERR_MALFORMED
                                                  : (enum err)done->value.p[0];

    if (outcome == ERR_POLICY) {
        p->refusal = AVO_REFUSED;
    } else if (outcome == ERR_NOT_FOUND) {
        p->has_failed = true;
        p->check->is_listed = false;
    } else if (outcome != OK) {
        blame(p, m);
    } else {
        free(m->answer);
        m->answer = malloc(done->value.n);
        if (m->answer == nullptr) {
            p->refusal = AVO_NO_MEMORY;
            return;
        }
        bytes_copy(m->answer, done->value);
        m->has_answered = true;
        if (prefix_page_decode((struct bytes){m->answer + 1, done->value.n - 1}, &m->witness,
                               &m->page) != OK) {
            blame(p, m);
        }
    }
}

static uint32_t patience_ms(const struct prefix_pass *p)
{
    const uint64_t round_trips_ms =
        PATIENCE_ROUND_TRIPS * core_round_trip_ns(p->client->core) / 1000000;

    return (uint32_t)lesser((PATIENCE_MS + round_trips_ms)
                                << lesser(p->attempts_n, PATIENCE_DOUBLINGS),
                            p->client->options.timeout_ms / 2 + 1);
}

/* What the client does not take now is sent in a later step. */
static void ask(struct prefix_pass *p, uint32_t number)
{
    struct part *part = &p->parts[number];
    __attribute__((uninitialized)) uint8_t body[PREFIX_REQUEST_MAX];

    for (uint32_t k = 0; k < part->members_n; k++) {
        struct member *m = &part->members[k];

        if (!m->is_done && !m->is_sent) {
            const struct core_request q = {
                .op = CLIENT_VIEW,
                .timeout_ms = patience_ms(p),
                .shard = part->shard,
                .group = part->group,
                .place = m->place,
                .value = {body, prefix_request_encode(&m->request, body)}};

            m->is_sent =
                client_call(p->client, &q, p, on_answer, number * PREFIX_MEMBERS_MAX + k) == AVO_OK;
        }
    }
}

static bool has_all_answers(const struct part *part)
{
    for (const struct member *m = part->members; m < part->members + part->members_n; m++) {
        if (!m->is_done && !m->has_answered) {
            return false;
        }
    }
    return part->members_n > 0;
}

/* CLI-19. Collection does not matter, because equal tags are never taken for equal values here. */
static bool are_majority(struct part *part)
{
    for (struct member *m = part->members; m < part->members + part->members_n; m++) {
        m->witness.gc = 0;
        for (const struct member *other = part->members; other < m; other++) {
            if (!look_witnesses_agree(&m->witness, &other->witness)) {
                return false;
            }
        }
    }
    return part->members->witness.majority == part->members_n;
}

/* Shows the member's page, and prepares its next request. */
static void take_page(struct prefix_pass *p, uint32_t number, unsigned member)
{
    struct member *m = &p->parts[number].members[member];
    struct prefix_request *q = &m->request;
    struct shown_key shown = {.member = member, .members_n = p->parts[number].members_n};
    struct bytes key = {};

    for (struct bytes rest = m->page.items; prefix_item_next(&rest, &shown.key, &shown.item);) {
        if (!p->check->shows(p->check, &shown)) {
            p->refusal = AVO_NO_MEMORY;
            return;
        }
        key = shown.key;
        q->skipped++;
    }
    m->is_sent = m->has_answered = false;
    if (q->step == PREFIX_LIST) {
        q->after = key;
        m->is_done = !m->page.has_more;
        return;
    }
    q->since = m->page.since;
    q->until = m->page.until;
    if (!m->page.has_more) {
        p->check->cursors[number][member] = q->until;
        q->step = PREFIX_LIST;
        m->is_done = p->check->is_listed;
    }
}

static void end_round(struct prefix_pass *p, uint32_t number)
{
    struct part *part = &p->parts[number];
    bool is_done = true;

    if (!are_majority(part)) { /* Which of them is wrong, only further attempts can tell. */
        blame(p, &part->members[p->attempts_n % part->members_n]);
        return;
    }
    for (unsigned k = 0; k < part->members_n && p->refusal == AVO_OK; k++) {
        if (!part->members[k].is_done) {
            take_page(p, number, k);
        }
        is_done &= part->members[k].is_done;
    }
    part->members_n = is_done ? 0 : part->members_n;
    /* Attempts that keep failing at the same point do not extend the timeout. */
    if (++p->rounds_n > p->most_rounds_n) {
        p->most_rounds_n = p->rounds_n;
        p->progress_ms = clock_now_ms();
    }
}

/* Returns whether all parts are done. */
static bool step_parts(struct prefix_pass *p)
{
    bool is_done = true;

    p->has_failed |= !can_keep_members(p);
    for (uint32_t i = 0; i < p->parts_n && !p->has_failed && p->refusal == AVO_OK; i++) {
        if (has_all_answers(&p->parts[i])) {
            end_round(p, i);
        }
        ask(p, i);
        is_done &= p->parts[i].members_n == 0;
    }
    return is_done && !p->has_failed;
}

/* ---- the interface ---- */

enum avo_status prefix_pass_open(struct avo_client *c, struct prefix_check *check,
                                 struct prefix_pass **ret)
{
    struct prefix_pass *p = malloc(sizeof(*p));

    if (p == nullptr) {
        return AVO_NO_MEMORY;
    }
    *p = (struct prefix_pass){.check = check, .progress_ms = clock_now_ms()};
    client_tie(c, &p->tie, &p->client);
    *ret = p;
    return AVO_OK;
}

enum avo_status prefix_pass_step(struct prefix_pass *p)
{
    const uint64_t now_ms = clock_now_ms();

    if (p->client == nullptr || client_is_dead(p->client) || p->client->core == nullptr) {
        return AVO_UNAVAILABLE;
    }
    if (p->client->level < LEVEL_0_9) {
        return AVO_USAGE;
    }
    client_calls_serve(p->client);
    if (p->parts == nullptr && now_ms >= p->resume_ms) {
        begin_attempt(p);
    }
    const bool is_done = p->parts != nullptr && step_parts(p);

    if (p->refusal != AVO_OK) {
        return p->refusal;
    }
    if (is_done) {
        p->check->is_listed = true;
        return AVO_OK;
    }
    if (p->has_failed) {
        end_attempt(p);
        p->resume_ms = now_ms + (1U << lesser(p->attempts_n++, PAUSE_DOUBLINGS)) / 2;
    }
    return now_ms > p->progress_ms + p->client->options.timeout_ms ? AVO_UNAVAILABLE : AVO_BUSY;
}

void prefix_pass_close(struct prefix_pass *p)
{
    if (p != nullptr) {
        end_attempt(p);
        if (p->client != nullptr) {
            client_untie(&p->tie);
        }
        free(p);
    }
}
