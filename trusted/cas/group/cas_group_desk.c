// SPDX-License-Identifier: Apache-2.0
/* QRM-4, QRM-8: a request from its arrival at any member to its answer. */
#include "trusted/cas/group/cas_group_internal.h"

#include <openssl/x509.h>

#include <stdio.h>
#include <stdlib.h>

enum {
    JOBS_MAX = 512,
    WAIT_MS = 3000,                     /* for a leader */
    HANDED_BODY_MAX = CAS_BODY_MAX / 2, /* it is put into base64 twice */
    NOTHING_DONE = 502,
};

enum job_state { JOB_WAITS, JOB_KNOCKS, JOB_HANDED_ON, JOB_HELD, JOB_ANSWERED };

struct group_job {
    struct group_job *next;
    enum job_state state;
    void *request;
    struct cas_id nonce; /* of the message in which another member handed it on */
    json_t *asked;       /* the request as it travels */
    X509 *peer;
    uint64_t since_ms;
    unsigned lane;
    struct cas_response answer;
    uint64_t round, held_ms;
    json_t *state_named; /* that the answer comes from */
    bool has_written;
};

/* Takes the answer's body over. */
static void finish(struct cas_group *g, struct group_job *j, struct cas_response answer)
{
    if (j->nonce.hex[0] == '\0') {
        g->io.answer(g->io.ctx, j->request, &answer);
    } else {
        group_reply(g, j->request, &j->nonce,
                    json_pack("{s:i,s:O,s:o*}", "status", (int)answer.status, "body", answer.body,
                              "log", json_string(answer.log)));
    }
    json_decref(answer.body);
    j->state = JOB_ANSWERED;
}

static void refuse(struct cas_group *g, struct group_job *j)
{
    struct explain text;

    explain(&text,
            "nothing was done: the CAS needs a majority of its members%s; start those that are "
            "down, or if they are lost see 'avocado recover'",
            group_is_durable(g) ? ", which then waits 5 s for the rest"
                                : " that kept running, or else all of them");
    finish(g, j, cas_error(NOTHING_DONE, "NO_QUORUM", text.text));
}

static void doubt(struct cas_group *g, struct group_job *j)
{
    finish(g, j,
           cas_error(503, "OUTCOME_UNKNOWN",
                     "this may have been done, or not: the CAS lost its leader meanwhile; look "
                     "again in a few seconds"));
}

static void free_job(struct group_job *j)
{
    json_decref(j->asked);
    json_decref(j->state_named);
    X509_free(j->peer);
    free(j);
}

/* Takes over what `from` holds. */
static void enqueue(struct cas_group *g, struct group_job *from)
{
    struct group_job **end = &g->jobs;
    size_t n = 0;

    for (; *end != NULL; end = &(*end)->next) {
        n++;
    }
    *end = n < JOBS_MAX && from->asked != NULL ? malloc(sizeof(**end)) : NULL;
    if (*end == NULL) {
        finish(g, from, cas_error(NOTHING_DONE, "BUSY", "too many requests wait; try again"));
        json_decref(from->asked);
        X509_free(from->peer);
        return;
    }
    from->since_ms = g->now.ms;
    **end = *from;
}

void desk_add(struct cas_group *g, const struct cas_request *r, void *request)
{
    struct group_job j = {.request = request};

    if (g->role == GROUP_LEADS && cas_group_is_idle(g)) {
        cas_handle(g->c, r, &j.answer);
        g->round++;
        finish(g, &j, j.answer);
    } else if (r->body.n > HANDED_BODY_MAX) {
        finish(g, &j, cas_error(413, "TOO_BIG", "a CAS of several members takes 1 MiB at most"));
    } else {
        j.asked = json_pack("{s:s,s:s,s:s,s:s,s:o,s:b}", "kind", "request", "method", r->method,
                            "path", r->path, "query", r->query, "body", cas_json_bytes(r->body),
                            "hybrid", r->is_hybrid);
        j.peer = r->peer != NULL && X509_up_ref(r->peer) == 1 ? r->peer : NULL;
        enqueue(g, &j);
    }
}

/* ---- at the leader ---- */

static struct group_peer *sender(struct cas_group *g, const json_t *message)
{
    const struct cas_id from = cas_id_read(message, "from");
    int place = cas_seats_find(&g->c->seats, &from);

    return g->role != GROUP_LEADS || place == CAS_NO_SEAT ? NULL : &g->peer[place];
}

void desk_on_knock(struct cas_group *g, const json_t *message, json_t *answer)
{
    struct group_peer *p = sender(g, message);

    if (p != NULL) {
        p->ticket = cas_id_new();
        (void)json_object_set_new(answer, "ticket", json_string(p->ticket.hex));
    }
}

bool desk_on_request(struct cas_group *g, const json_t *message, void *request)
{
    struct group_job j = {.request = request, .nonce = cas_id_read(message, "nonce")};
    const struct cas_id ticket = cas_id_read(message, "ticket");
    struct group_peer *p = sender(g, message);
    const uint8_t *at;
    uint8_t *der;
    size_t n = 0;

    if (p == NULL || !cas_id_is(&ticket, &p->ticket)) {
        return false;
    }
    p->ticket = (struct cas_id){{0}};
    at = der = cas_json_unbytes(json_object_get(message, "peer"), &n);
    j.peer = der == NULL ? NULL : d2i_X509(NULL, &at, (long)n);
    j.asked = json_deep_copy(message);
    free(der);
    enqueue(g, &j);
    return true;
}

/* QRM-13 */
static void add_addresses(const struct cas_group *g, const struct cas_response *answer)
{
    char addresses[CAS_ADDRESSES_MAX];

    cas_addresses(g->c, addresses);
    if (answer->status == 200) {
        (void)json_object_set_new(answer->body, "cas_addresses", json_string(addresses));
    }
}

static void execute(struct cas_group *g, struct group_job *j)
{
    uint64_t version = cas_store_version(g->c->store);
    size_t n = 0;
    uint8_t *body = cas_json_unbytes(json_object_get(j->asked, "body"), &n);
    const struct cas_request r = {.method = field_text(j->asked, "method"),
                                  .path = field_text(j->asked, "path"),
                                  .query = field_text(j->asked, "query"),
                                  .body = {body, n},
                                  .peer = j->peer,
                                  .now_s = g->now.unix_s,
                                  .up_s = g->pace.real_ms / 1000 + 1,
                                  .is_hybrid = field_flag(j->asked, "hybrid")};

    cas_handle(g->c, &r, &j->answer);
    if (body != NULL) {
        wipe(body, n);
    }
    free(body);
    j->state = JOB_HELD;
    j->round = ++g->round;
    j->held_ms = g->now.ms;
    json_decref(j->state_named);
    j->state_named = cas_state_json(g->c->store);
    j->has_written = cas_store_version(g->c->store) != version;
    add_addresses(g, &j->answer);
    if (g->c->rolled_back) {
        g->refuted_round = j->round;
    } else if (g->c->broken) {
        finish(g, j, j->answer);
    }
}

void desk_depose(struct cas_group *g)
{
    for (struct group_job *j = g->jobs; j != NULL; j = j->next) {
        if (j->state == JOB_HELD) {
            json_decref(j->answer.body);
            j->state = JOB_WAITS;
            if (j->has_written) {
                doubt(g, j);
            }
        }
    }
}

/* ---- at the others ---- */

/* The leader shows that it lives before it gets the request, so that its death seldom leaves the
 * outcome unknown. */
static void knock(struct cas_group *g, struct group_job *j)
{
    int place = cas_seats_find(&g->c->seats, &g->leader);

    if (place == CAS_NO_SEAT || g->nonce[CAS_SEATS_MAX + place].hex[0] != '\0') {
        return;
    }
    j->lane = (unsigned)(CAS_SEATS_MAX + place);
    if (group_send(g, j->lane, json_pack("{s:s}", "kind", "knock"), GROUP_SILENT_MS)) {
        j->state = JOB_KNOCKS;
    }
}

static bool hand_on(struct cas_group *g, const struct group_job *j, json_t *ticket)
{
    json_t *message = json_copy(j->asked);
    unsigned char *der = NULL;
    int n = j->peer == NULL ? 0 : i2d_X509(j->peer, &der);

    if (n > 0) {
        (void)json_object_set_new(message, "peer", cas_json_bytes((struct bytes){der, (size_t)n}));
    }
    OPENSSL_free(der);
    (void)json_object_set(message, "ticket", ticket);
    return group_send(g, j->lane, message, GROUP_DESERTED_MS + GROUP_ANSWER_MS);
}

void desk_hear(struct cas_group *g, unsigned lane, const json_t *answer)
{
    json_t *ticket = json_object_get(answer, "ticket");
    const json_t *error = json_object_get(json_object_get(answer, "body"), "error");
    unsigned status = cas_number(answer, "status");
    struct group_job *j = g->jobs;

    while (j != NULL &&
           (j->lane != lane || (j->state != JOB_KNOCKS && j->state != JOB_HANDED_ON))) {
        j = j->next;
    }
    if (j == NULL) {
        return;
    }
    if (j->state == JOB_KNOCKS && ticket != NULL && hand_on(g, j, ticket)) {
        j->state = JOB_HANDED_ON;
    } else if (status != 0 && (status != NOTHING_DONE || field_is(error, "code", "ROLLED_BACK"))) {
        j->answer.status = status;
        j->answer.body = json_incref(json_object_get(answer, "body"));
        (void)snprintf(j->answer.log, sizeof(j->answer.log), "%s", field_text(answer, "log"));
        finish(g, j, j->answer);
    } else if (status == 0 && j->state == JOB_HANDED_ON &&
               strcmp(field_text(j->asked, "method"), "GET") != 0) {
        /* Also if the ticket was refused: the network may have delivered the request twice. */
        doubt(g, j);
    } else {
        j->state = JOB_WAITS;
        if (cas_id_is(&g->leader, &g->c->seats.at[lane - CAS_SEATS_MAX].id)) {
            g->leader = (struct cas_id){{0}}; /* until its next push */
        }
    }
}

/* ---- all of them ---- */

/* QRM-16: any two disks of three may be all that returns, and one of them may be old. */
static bool waits_for_others(const struct cas_group *g, const struct group_job *j)
{
    return group_is_durable(g) && g->now.ms < j->held_ms + GROUP_SILENT_MS &&
           !lead_is_confirmed_by_all(g, j->round) && !QUORUM_PLANTED(QUORUM_PLANT_ONLY_QUORUM);
}

static void advance(struct cas_group *g, struct group_job *j)
{
    bool leads = g->role == GROUP_LEADS;

    if (j->state == JOB_WAITS) {
        if (leads && !g->c->broken && lead_hears_quorum(g)) {
            execute(g, j);
        } else if (g->now.ms > j->since_ms + WAIT_MS || g->now.ms > g->led_ms + WAIT_MS ||
                   (!leads && j->nonce.hex[0] != '\0')) {
            refuse(g, j);
        } else {
            knock(g, j);
        }
    }
    if (j->state == JOB_HELD && !waits_for_others(g, j) &&
        (lead_is_confirmed(g, j->round) || QUORUM_PLANTED(QUORUM_PLANT_ANSWER_EARLY))) {
        group_note_acknowledged(g, j->state_named);
        finish(g, j, j->answer);
    }
}

void desk_step(struct cas_group *g)
{
    for (struct group_job **at = &g->jobs; *at != NULL;) {
        struct group_job *j = *at;

        advance(g, j);
        if (j->state == JOB_ANSWERED) {
            *at = j->next;
            free_job(j);
        } else {
            at = &j->next;
        }
    }
}

void desk_close(struct cas_group *g)
{
    desk_depose(g);
    while (g->jobs != NULL) {
        struct group_job *j = g->jobs;

        if (j->state == JOB_HANDED_ON) {
            doubt(g, j);
        } else if (j->state != JOB_ANSWERED) {
            refuse(g, j);
        }
        g->jobs = j->next;
        free_job(j);
    }
}
