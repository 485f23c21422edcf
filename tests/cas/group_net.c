// SPDX-License-Identifier: Apache-2.0
#include "tests/cas/group_net.h"

#include "common/check.h"
#include "trusted/cas/group/cas_box.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum { STEP_MS = 5 };

static struct cas_now now(const struct net *n)
{
    return (struct cas_now){n->ms, n->w.now_s};
}

static bool is_unlucky(struct net *n)
{
    return prng_chance(&n->random, n->mischief, 100);
}

static uint64_t arrival(struct net *n)
{
    return n->ms + 1 + prng_below(&n->random, is_unlucky(n) ? 4000 : 3 * STEP_MS);
}

static struct post *free_post(struct net *n)
{
    struct post *p = n->post;

    while (p->state != POST_FREE || p->from != NULL) {
        p++;
        CHECK(p < n->post + NET_POSTS);
    }
    return p;
}

static void on_send(void *member, unsigned lane, const char *address, char *body,
                    uint32_t timeout_ms)
{
    struct member *m = member;
    struct net *n = m->net;
    struct post *p = free_post(n);

    *p = (struct post){POST_THERE, m, lane, m->side, "", body, arrival(n), n->ms + timeout_ms};
    (void)snprintf(p->address, sizeof(p->address), "%s", address);
    if (is_unlucky(n)) {
        struct post *again = free_post(n);

        *again = *p;
        again->from = NULL;
        again->body = strdup(body);
        again->due_ms = arrival(n);
    }
}

static void on_answer(void *member, void *request, const struct cas_response *answer)
{
    struct member *m = member;
    struct net *n = m->net;
    struct post *p = request;

    if (p == NULL) {
        n->awaited->status = m->group == NULL ? 0 : answer->status;
        n->awaited->body = json_incref(answer->body);
        n->awaited = NULL;
    } else if (m->group == NULL || is_unlucky(n)) {
        p->state = POST_FREE;
    } else {
        p->state = POST_BACK;
        p->side = m->side;
        p->body = json_dumps(answer->body, 0);
        p->due_ms = arrival(n);
    }
}

static void on_log(void *member, const char *level, const char *text)
{
    const struct member *m = member;

    if (getenv("AVOCADO_TRACE") != NULL) {
        (void)printf("%8llu %s %s: %s\n", (unsigned long long)m->net->ms, m->self.address, level,
                     text);
    }
}

void net_start(struct member *m)
{
    const struct cas_store_options o = {m->path, m->anchor, &m->net->w.key,
                                        access(m->path, F_OK) != 0};
    const struct cas_group_io io = {m, on_send, on_answer, on_log};
    struct explain why;

    if (m->group != NULL) {
        return;
    }
    CHECK(cas_store_open_any_age(&o, o.create && m->has_root ? &m->root : NULL, &m->store, &why) ==
          OK);
    m->cas = o.create ? cas_blank(m->store) : NULL;
    CHECK(o.create || cas_load(m->store, &m->cas, &why) == OK);
    cas_set_self(m->cas, &m->self);
    m->group = cas_group_open(m->cas, &io, prng_u64(&m->net->random), now(m->net));
}

void net_kill(struct member *m)
{
    struct cas_group *g = m->group;

    if (g == NULL) {
        return;
    }
    m->group = NULL;
    cas_group_close(g);
    if (cas_store_version(m->store) == 0) {
        (void)unlink(m->path);
    }
    cas_free(m->cas);
    cas_store_close(m->store);
    for (struct post *p = m->net->post; p < m->net->post + NET_POSTS; p++) {
        p->from = p->from == m ? NULL : p->from;
    }
}

static void tell_sender(struct net *n, struct post *p, const char *body)
{
    struct member *m = p->from;

    p->from = NULL;
    cas_group_hear(m->group, p->lane, (struct bytes){(const uint8_t *)body, strlen(body)}, now(n));
}

/* Of two processes at one address, either may get the message. */
static struct member *receiver(struct net *n, const struct post *p)
{
    uint64_t first = prng_below(&n->random, NET_MEMBERS);

    for (unsigned i = 0; i < NET_MEMBERS; i++) {
        struct member *m = &n->member[(first + i) % NET_MEMBERS];

        if (m->group != NULL && m->side == p->side && strcmp(m->self.address, p->address) == 0) {
            return m;
        }
    }
    return NULL;
}

static void deliver(struct net *n, struct post *p)
{
    char *body = p->body;
    const struct cas_request r = {.method = "POST",
                                  .path = CAS_PEER_PATH,
                                  .query = "",
                                  .body = {(const uint8_t *)body, strlen(body)}};
    bool is_answer = p->state == POST_BACK;
    struct member *to = is_answer || is_unlucky(n) ? NULL : receiver(n, p);

    p->body = NULL;
    p->state = to == NULL ? POST_FREE : POST_TAKEN;
    if (to != NULL) {
        cas_group_request(to->group, &r, p, now(n));
    } else if (is_answer && p->from != NULL && p->from->side == p->side) {
        tell_sender(n, p, body);
    }
    free(body);
}

static bool is_stopped(const struct member *m)
{
    return m != NULL && m->period_ms != 0 &&
           (m->net->ms + m->phase_ms) % m->period_ms >= CAS_TICK_MS;
}

static bool waits_for_stopped(const struct net *n, const struct post *p)
{
    if (p->state == POST_BACK) {
        return is_stopped(p->from);
    }
    for (const struct member *m = n->member; m < n->member + NET_MEMBERS; m++) {
        if (is_stopped(m) && strcmp(m->self.address, p->address) == 0) {
            return true;
        }
    }
    return false;
}

static void step(struct net *n)
{
    struct explain why;

    n->ms += STEP_MS;
    for (struct post *p = n->post; p < n->post + NET_POSTS; p++) {
        if (p->body != NULL && p->due_ms <= n->ms && !waits_for_stopped(n, p)) {
            deliver(n, p);
        } else if (p->from != NULL && p->timeout_ms <= n->ms && !is_stopped(p->from)) {
            n->timeouts++;
            tell_sender(n, p, "");
        }
    }
    for (struct member *m = n->member; n->ms % CAS_TICK_MS == 0 && m < n->member + NET_MEMBERS;
         m++) {
        if (m->group != NULL && !is_stopped(m)) {
            cas_group_tick(m->group, now(n));
        }
        if (m->group != NULL && cas_group_fate(m->group, &why) != OK) {
            m->fate = cas_group_fate(m->group, &why);
            on_log(m, "ends", why.text);
            net_kill(m);
        }
    }
    if (n->meddle != NULL) {
        n->meddle(n);
    }
}

void net_run(struct net *n, uint64_t ms)
{
    for (uint64_t until_ms = n->ms + ms; n->ms < until_ms;) {
        step(n);
    }
}

static void handle(struct cas_world *w, const struct cas_request *r, struct cas_response *ret)
{
    struct net *n = (struct net *)w;
    uint64_t began_ms = n->ms;

    *ret = (struct cas_response){0};
    if (n->member[n->asked].group != NULL) {
        n->awaited = ret;
        cas_group_request(n->member[n->asked].group, r, NULL, now(n));
    }
    while (n->awaited != NULL) {
        step(n);
        CHECK(n->ms < began_ms + 60000); /* every request gets an answer */
    }
}

void net_open(struct net *n, uint64_t seed, uint32_t level)
{
    memset(n, 0, sizeof(*n));
    world_start_at(&n->w, level);
    n->random = (struct prng){seed};
    n->ms = 100000;
    n->owner = (struct process){.key = n->w.owner, .cert = n->w.owner_cert};
    world_ask(&n->w, &n->owner, "POST", "/v1/invite",
              json_pack("{s:b,s:i,s:i}", "cas", true, "uses", 99, "valid_s", 9999));
    (void)snprintf(n->invite, sizeof(n->invite), "%s", field_text(n->w.answer, "secret"));
    cas_free(n->w.cas);
    cas_store_close(n->w.store);
    n->w.cas = NULL;
    n->w.store = NULL;
    n->w.handle = handle;
    for (unsigned i = 0; i < NET_MEMBERS; i++) {
        struct member m = {.net = n, .self.seat = cas_id_new()};

        (void)snprintf(m.path, sizeof(m.path), "%s/%u", n->w.dir, i);
        (void)snprintf(m.anchor, sizeof(m.anchor), "%s/%u.anchor", n->w.dir, i);
        (void)snprintf(m.self.address, sizeof(m.self.address), "m:%u", i);
        memset(m.self.software, 'c', sizeof(m.self.software) - 1);
        n->member[i] = m;
    }
    CHECK(rename(n->w.path, n->member[0].path) == 0);
    net_start(&n->member[0]);
}

void net_close(struct net *n)
{
    for (unsigned i = 0; i < NET_MEMBERS; i++) {
        net_kill(&n->member[i]);
        (void)unlink(n->member[i].path);
        (void)unlink(n->member[i].anchor);
    }
    for (unsigned i = 0; i < NET_POSTS; i++) {
        free(n->post[i].body);
    }
    world_end(&n->w);
}

void net_apply(struct net *n, const struct member *m, uint8_t program)
{
    struct process p = process_new();
    struct software_body body = world_challenged(&n->w, &p, &p);

    memset(body.mrenclave, program, sizeof(body.mrenclave));
    world_ask(&n->w, &p, "POST", "/v1/seat",
              json_pack("{s:s,s:s,s:s,s:[i,i],s:o}", "seat", m->self.seat.hex, "address",
                        m->self.address, "invite", n->invite, "levels", LEVEL_FLOOR, LEVEL_NEWEST,
                        "evidence", world_evidence(&n->w, &body)));
    process_end(&p);
}

void net_grow(struct net *n, unsigned size)
{
    for (unsigned i = 1; i < size; i++) {
        net_start(&n->member[i]);
        net_apply(n, &n->member[i], 0xcc);
        world_expect(&n->w, "OK", "");
    }
    net_run(n, 1000);
}

struct member *net_leader(struct net *n)
{
    for (struct member *m = n->member; m < n->member + NET_MEMBERS; m++) {
        if (m->group != NULL && cas_group_leads(m->group) && cas_group_is_led(m->group)) {
            return m;
        }
    }
    return NULL;
}
