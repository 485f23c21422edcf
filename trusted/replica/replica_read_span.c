// SPDX-License-Identifier: Apache-2.0
/* The lead of an atomic read across shards: divides the keys, talks to the partner, and joins the
 * answer. The phases and the messages are those of replica_read.c. */
#include "trusted/replica/replica_read_span.h"

#include "trusted/replica/replica_flush.h"

enum {
    HEAP_SHARE = 16,
    WAIT_MS_MAX = 1000, /* STG-5 */
    BESIDE_VALUE = LOOK_VALUE_ITEM_LEN + LOOK_TIME_LEN,
};

static struct read_key *state_of(const struct span_read *read, uint32_t index)
{
    return &read->states[read->places[index]];
}

static void free_read(struct replica *r, struct span_read *read)
{
    r->jobs.read_bytes -= read->job.bytes;
    if (read->answer.p != NULL) {
        shard_job_free(&r->jobs.shard, (struct shard_job *)(void *)read->answer.p - 1);
    }
    shard_job_free(&r->jobs.shard, &read->job);
}

/* The branches have waited for the flushes that the answer needs. */
static void finish(struct replica *r, struct span_read *read, struct client_response answer)
{
    replica_hold_for_nothing(r);
    replica_respond(r, read->event.request, &answer);
    replica_hold_for_all(r);
    free_read(r, read);
}

static void decline(struct replica *r, struct span_read *read)
{
    finish(r, read, (struct client_response){.status = ERR_UNAVAILABLE});
}

static void post(struct replica *r, struct span_read *read, enum read_phase phase)
{
    CHECK(read->n != 0);
    read->phase = phase;
    for (struct read_branch *b = read->branches; b < read->branches + read->branches_n; b++) {
        b->has_waited = false;
        if (read->states[b->first].index < read->n) {
            shard_task_post(&r->jobs.shard, &b->task);
        }
    }
}

/* ---- dividing the keys ---- */

struct division {
    uint16_t counts[SHARDS_MAX];
    uint32_t branches_n;
    uint8_t *shard_of; /* for each key */
};

static enum err divide(const struct replica_group *g, const struct read_request *request,
                       struct division *d)
{
    const struct partitioning parts = replica_partitioning(g->replica);
    struct reader keys = {.rest = request->keys};

    for (uint32_t i = 0; i < request->n; i++) {
        const struct key_place place = partitioning_place_of(&parts, read_key_next(&keys));

        if (place.group != g->number) {
            return ERR_USAGE;
        }
        d->shard_of[i] = (uint8_t)place.shard;
        d->branches_n += d->counts[place.shard]++ == 0;
    }
    return OK;
}

static struct bytes moved(struct bytes part, struct bytes from, const uint8_t *to)
{
    return part.n == 0 ? part : (struct bytes){to + (part.p - from.p), part.n};
}

/* Copies the request, because it lies in a datagram. NULL: there is no memory. */
static struct span_read *new_read(struct replica_group *g, const struct rpc_event *e,
                                  const struct read_request *request, uint32_t branches_n)
{
    struct replica *r = g->replica;
    const size_t n = request->n, times_n = request->times ? n : 0;
    const size_t bytes = sizeof(struct span_read) + branches_n * sizeof(struct read_branch) +
                         n * (sizeof(struct bytes) + sizeof(struct read_key) + sizeof(uint16_t)) +
                         times_n * sizeof(uint64_t) + e->body.n;
    struct span_read *read = r->jobs.read_bytes > heap_limit(r->heap) / HEAP_SHARE
                                 ? NULL
                                 : heap_alloc_brief(r->heap, bytes);
    uint8_t *body;

    if (read == NULL) {
        return NULL;
    }
    *read = (struct span_read){.event = *e, .request = *request, .epoch = r->members.epoch};
    shard_job_init(&r->jobs.shard, &read->job, JOB_READ, g->number, bytes);
    r->jobs.read_bytes += bytes;
    read->keys = (struct bytes *)(void *)(read->branches + branches_n);
    read->states = (struct read_key *)(void *)(read->keys + n);
    read->partner_left_ms = (uint64_t *)(void *)(read->states + n);
    read->places = (uint16_t *)(void *)(read->partner_left_ms + times_n);
    body = memcpy(read->places + n, e->body.p, e->body.n);
    read->event.body.p = body;
    read->request.keys = moved(request->keys, e->body, body);
    read->request.known = moved(request->known, e->body, body);
    read->request.versions = moved(request->versions, e->body, body);
    read->request.stamps = moved(request->stamps, e->body, body);
    return read;
}

/* Turns the counts into the place of each shard's next key. */
static void make_branches(struct span_read *read, struct division *d, uint32_t shards_n)
{
    uint16_t first = 0;

    for (uint32_t shard = 0; shard < shards_n; shard++) {
        struct read_branch *b = &read->branches[read->branches_n];

        if (d->counts[shard] == 0) {
            continue;
        }
        *b = (struct read_branch){.task = {.job = &read->job, .shard = (uint8_t)shard},
                                  .first = first,
                                  .n = d->counts[shard],
                                  .stop = UINT16_MAX};
        if (read->request.stamps.n != 0) {
            const uint8_t *stamp = read->request.stamps.p + (size_t)shard * READ_STAMP_LEN;

            b->gc = get_u32(&(struct reader){.rest = {stamp, READ_STAMP_LEN}});
        }
        d->counts[shard] = first;
        first += b->n;
        read->branches_n++;
    }
}

static void place_keys(struct span_read *read, struct division *d)
{
    struct reader keys = {.rest = read->request.keys}, known = {.rest = read->request.known};
    struct reader versions = {.rest = read->request.versions};

    for (uint32_t i = 0; i < read->request.n; i++) {
        const uint16_t place = d->counts[d->shard_of[i]]++;
        struct read_key *k = &read->states[place];

        read->places[i] = place;
        read->keys[place] = read_key_next(&keys);
        *k = (struct read_key){.index = (uint16_t)i};
        if (known.rest.n != 0) {
            k->known = get_tag(&known);
        }
        if (versions.rest.n != 0) {
            k->item.state = (enum look_state)lesser(get_u8(&versions), LOOK_ASK);
            k->item.tag = get_tag(&versions);
        }
    }
}

/* The answer ends before the first key that the session may not read. */
static void apply_rights(const struct replica *r, struct span_read *read)
{
    for (uint32_t i = 0; i < read->n; i++) {
        if (!replica_access_may_read(r, read->event.user, read->event.session,
                                     read->keys[read->places[i]])) {
            read->n = i;
        }
    }
}

/* ---- phase 1 ---- */

static void ask_partner(struct replica_group *g, struct span_read *read)
{
    struct replica *r = g->replica;
    const size_t stamps_len = (size_t)r->shards_n * READ_STAMP_LEN;
    const size_t room = (size_t)read->n * LOOK_ITEM_LEN + stamps_len;
    struct replica_errand *errand =
        replica_relay_check(g, &read->event, &read->request, read->n, stamps_len);
    struct writer w;

    if (errand == NULL) {
        decline(r, read);
        return;
    }
    w = (struct writer){.to = {errand->body + errand->len, room}};
    for (uint32_t i = 0; i < read->n; i++) {
        put_u8(&w, (uint8_t)state_of(read, i)->item.state);
        put_tag(&w, state_of(read, i)->item.tag);
    }
    memset(w.to.p + w.len, 0, stamps_len);
    for (const struct read_branch *b = read->branches; b < read->branches + read->branches_n; b++) {
        uint8_t *stamp = w.to.p + w.len + (size_t)b->task.shard * READ_STAMP_LEN;

        put_u32(&(struct writer){.to = {stamp, READ_STAMP_LEN}}, b->gc);
    }
    CHECK(!w.failed && w.len + stamps_len == room);
    errand->len += (uint32_t)room;
    errand->read = read;
    read->trip_ns = replica_read_trip_ns(g, errand->member);
    replica_hold_for_nothing(r);
    replica_errand_send(r, errand);
    replica_hold_for_all(r);
}

/* ---- phase 2 ---- */

/* EXP-10: the time left is the longer one of two timers that agree. */
static void agree_on_times(struct span_read *read)
{
    for (uint32_t i = 0; i < read->n; i++) {
        struct read_key *k = state_of(read, i);
        const uint64_t other_ms = read->partner_left_ms[i];

        if (k->left_ms > TTL_MS_MAX || other_ms > TTL_MS_MAX ||
            !time_left_agrees(k->left_ms, other_ms, read->trip_ns)) {
            read->n = i;
        }
        k->left_ms = greater(k->left_ms, other_ms);
    }
}

static void confirm(struct replica *r, struct span_read *read)
{
    struct writer w = {.to = {r->look, sizeof(r->look)}};

    if (read->is_checked && read->request.times) {
        agree_on_times(read);
    }
    put_u16(&w, (uint16_t)read->n);
    for (uint32_t i = 0; i < read->n && read->request.times; i++) {
        put_u64(&w, state_of(read, i)->left_ms);
    }
    CHECK(!w.failed);
    finish(r, read, (struct client_response){.value = {w.to.p, w.len}});
}

static bool has_waited(const struct span_read *read)
{
    for (const struct read_branch *b = read->branches; b < read->branches + read->branches_n; b++) {
        if (b->has_waited) {
            return true;
        }
    }
    return false;
}

/* ---- phase 3 ---- */

static void answer_nothing(struct replica *r, struct span_read *read)
{
    static const uint8_t none[READ_COUNT_LEN] = {0};

    finish(r, read, (struct client_response){.value = {none, sizeof(none)}});
}

/* Shortens the read to what fits into an answer, and returns the length of that. */
static size_t measure_answer(const struct replica *r, struct span_read *read)
{
    const size_t message_max =
        lesser(rpc_reply_share(r->rpc, read->event.session), message_max_for(r->value_max));
    const size_t limit =
        greater(lesser(message_max - lesser(message_max, MESSAGE_HEAD_MAX), READ_RESULTS_MAX),
                LOOK_BODY_MAX);
    size_t bytes = READ_COUNT_LEN;

    for (uint32_t i = 0; i < read->n; i++) {
        struct read_key *k = state_of(read, i);

        k->is_known = k->item.state == LOOK_LIVE && tag_compare(k->item.tag, k->known) == 0;
        if (k->is_known || !read->request.values) {
            k->room = 0;
        }
        if (bytes + BESIDE_VALUE + k->room > limit) {
            read->n = i;
        } else {
            bytes += BESIDE_VALUE + k->room;
        }
    }
    return bytes;
}

/* Each value is opened where it would lie in the answer if all earlier ones filled their room.
 * The block has the header of a job, so that it is freed if the node stops meanwhile. */
static void read_values(struct replica *r, struct span_read *read)
{
    const size_t bytes = measure_answer(r, read);
    struct shard_job *block =
        read->n == 0 ? NULL : heap_alloc_brief(r->heap, sizeof(*block) + bytes);
    const uint8_t *at;

    if (block == NULL) {
        answer_nothing(r, read);
        return;
    }
    shard_job_init(&r->jobs.shard, block, JOB_READ, read->job.group, sizeof(*block) + bytes);
    read->answer = (struct mbytes){(uint8_t *)(block + 1), bytes};
    at = read->answer.p + READ_COUNT_LEN;
    for (uint32_t i = 0; i < read->n; i++) {
        struct read_key *k = state_of(read, i);

        k->item.value.p = at + LOOK_VALUE_ITEM_LEN;
        at += LOOK_VALUE_ITEM_LEN + k->room + (read->request.times ? LOOK_TIME_LEN : 0U);
    }
    post(r, read, PHASE_ANSWER);
}

void replica_span_read_checked(struct replica *r, const struct replica_errand *errand,
                               struct bytes answer)
{
    struct span_read *read = errand->read;
    struct reader partner = {.rest = answer};
    uint32_t n;

    if (answer.n == 0 || answer.p[0] != OK) {
        decline(r, read);
        return;
    }
    (void)get_bytes(&partner, CLIENT_RESPONSE_HEAD_LEN);
    n = get_u16(&partner);
    if (partner.failed || n > read->n ||
        partner.rest.n != (read->request.times ? (size_t)n * LOOK_TIME_LEN : 0)) {
        n = 0;
    }
    for (uint32_t i = 0; i < n && read->request.times; i++) {
        read->partner_left_ms[i] = get_u64(&partner);
    }
    read->n = n;
    read->goes_on = false;
    read->is_checked = true;
    read->wait_ms = 0;
    if (!replica_is_member(read->event.user)) {
        read_values(r, read);
    } else if (n == 0 || planted(r->plants, REPLICA_PLANT_READ_MIDDLE_ONCE)) {
        confirm(r, read);
    } else {
        post(r, read, PHASE_COMPARE); /* ATR-7 */
    }
}

static void answer_client(struct replica *r, struct span_read *read)
{
    const struct access *rules = replica_session_rules(r, read->event.session);
    struct writer w = {.to = read->answer, .len = READ_COUNT_LEN};

    if (rules == NULL) { /* The session has ended. */
        free_read(r, read);
        return;
    }
    if (rules->rules_n != 0) { /* They may have changed since the read began. */
        read->event.user |= REPLICA_HAS_RULES;
        apply_rights(r, read);
    }
    if (read->request.times) {
        agree_on_times(read);
    }
    for (uint32_t i = 0; i < read->n; i++) {
        const struct read_key *k = state_of(read, i);
        const struct bytes value = {k->item.value.p, k->is_known ? 0 : k->item.value.n};

        w.len += look_item_encode_head(
            &k->item, true, k->is_known ? READ_VALUE_KNOWN : (uint32_t)value.n, w.to.p + w.len);
        if (value.p != w.to.p + w.len) {
            memmove(w.to.p + w.len, value.p, value.n);
        }
        w.len += value.n;
        if (read->request.times) {
            put_u64(&w, k->left_ms);
        }
    }
    CHECK(!w.failed && w.len <= w.to.n);
    put_u16(&(struct writer){.to = w.to}, (uint16_t)read->n);
    finish(r, read, (struct client_response){.value = {w.to.p, w.len}});
}

/* ---- entry points ---- */

void replica_span_read_continue(struct replica *r, struct shard_job *job)
{
    struct span_read *read = (struct span_read *)job;
    struct replica_group *g = r->groups[job->group];

    if (read->phase == PHASE_COMPARE && has_waited(read)) {
        read->wait_ms = 0;
        post(r, read, PHASE_COMPARE);
        return;
    }
    for (const struct read_branch *b = read->branches; b < read->branches + read->branches_n; b++) {
        read->n = (uint32_t)lesser(read->n, b->stop);
    }
    if (read->phase == PHASE_ANSWER) {
        answer_client(r, read);
    } else if (read->phase == PHASE_COMPARE && (read->n == 0 || !read->goes_on)) {
        confirm(r, read);
    } else if (read->n == 0 || g == NULL || read->epoch != r->members.epoch) {
        decline(r, read);
    } else {
        ask_partner(g, read);
    }
}

static enum err check_request(const struct replica_group *g, const struct rpc_event *e,
                              const struct read_request *request)
{
    const struct replica *r = g->replica;

    if (replica_is_member(e->user) && request->stamps.n != (size_t)r->shards_n * READ_STAMP_LEN) {
        return ERR_MALFORMED;
    }
    if (!replica_spans_shards(g) || !replica_read_has_path(g, e, request) ||
        request->keys.n + (size_t)SHARDS_MAX * READ_STAMP_LEN > read_key_bytes_max(r->value_max)) {
        return ERR_UNAVAILABLE;
    }
    return OK;
}

void replica_span_read_begin(struct replica_group *g, const struct rpc_event *e,
                             const struct client_request *m, const struct read_request *request)
{
    struct replica *r = g->replica;
    const bool is_check = replica_is_member(e->user);
    struct division d = {.shard_of = r->look};
    struct span_read *read = NULL;
    enum err err = check_request(g, e, request);

    _Static_assert(READ_KEYS_MAX <= sizeof(r->look), "the buffer is free until an answer");
    err = err == OK ? divide(g, request, &d) : err;
    if (err == OK && (read = new_read(g, e, request, d.branches_n)) == NULL) {
        err = ERR_UNAVAILABLE;
    }
    if (err != OK) {
        replica_respond(r, e->request, &(struct client_response){.status = err});
        return;
    }
    make_branches(read, &d, r->shards_n);
    place_keys(read, &d);
    read->needs_flush = m->needs_flush;
    read->goes_on = is_check && replica_read_goes_on(g, e, request);
    read->wait_ms = is_check ? WAIT_MS_MAX : (uint32_t)lesser(m->timeout_ms / 2, WAIT_MS_MAX);
    read->n = is_check ? request->versions_n : request->n;
    read->epoch = is_check ? request->epoch : read->epoch;
    apply_rights(r, read);
    if (read->n != 0) {
        post(r, read, is_check ? PHASE_COMPARE : PHASE_LIST);
    } else if (is_check) {
        confirm(r, read);
    } else {
        decline(r, read);
    }
}
