// SPDX-License-Identifier: Apache-2.0
/* Draws the options of a run's Redis clients, and their requests. */
#include "sim/pick.h"
#include "sim/redis/internal.h"
#include "sim/redis/probes.h"

static const uint64_t MS = UINT64_C(1000000), SECOND_US = UINT64_C(1000000);

enum { COUNT_MAX = 12, FAVOR = 8 };

void redis_load_draw(struct swarm *s, struct prng *p)
{
    struct redis_swarm *d = &s->redis;

    d->gateways_n = (uint32_t)PICK(p, 1, 2, 2, 3);
    d->connections_n = (uint32_t)PICK(p, 3, 4, 6, REDIS_CONNECTIONS_MAX);
    d->pipelines_n = (s->ops_n + 1) / 2;
    d->keys_n = (uint32_t)PICK(p, 2, 2, 4, MODEL_KEYS);
    for (size_t i = 0; i < MODEL_KEYS / 2; i++) {
        d->types[i] = (enum model_type)PICK(p, TYPE_STRING, TYPE_LIST, TYPE_LIST, TYPE_SET,
                                            TYPE_HASH, TYPE_ZSET, TYPE_STREAM);
    }
    d->shares_database = prng_chance(p, 1, 3);
    d->page_bytes = (uint32_t)PICK(p, 64, 64, 160, 400, 0);
    d->computing_us = (uint32_t)PICK(p, 100, 500, 2000);
    d->sweep_ms = (uint32_t)PICK(p, 20, 100, 1000);
    d->think_ns = s->think_ns * PICK(p, 1, 2);
    d->multi_chance = (uint32_t)PICK(p, 0, 200, 400);
    d->script_chance = (uint32_t)PICK(p, 0, 200, 400);
    d->probe_chance = d->shares_database ? 0 : (uint32_t)PICK(p, 0, 200);
    d->second_database_chance = (uint32_t)PICK(p, 0, 100, 400);
    d->favored = (unsigned)PICK(p, 0, 0, FORM_BLOCKS, FORM_SLOW);
    d->tracking_chance = (uint32_t)PICK(p, 0, 400);
    d->death_chance = (uint32_t)PICK(p, 0, 10, 50);
    d->hang_up_chance = (uint32_t)PICK(p, 0, 50);
    d->pause_chance = (uint32_t)PICK(p, 0, 2, 10);
    d->pause_ns = PICK(p, 20 * MS, 400 * MS, 3000 * MS);
    d->skew_us = PICK(p, 0, SECOND_US, 7200 * SECOND_US);
}

/* ---- commands ---- */

/* A command that moves an element uses up numbers too, because it can make a list longer. */
static bool uses_fresh(const struct form *f)
{
    return form_has(f, 'E') || form_has(f, 'F') || form_has(f, 'Z') || f->verb == VERB_MOVE_FIRST;
}

void draw_command(struct redis_load *l, struct request *q, const struct form *form, uint8_t key)
{
    struct prng *p = &l->prng;
    struct model_command *c = &q->commands[q->n];
    const size_t recent_n = sizeof(l->last_added[key]);

    q->forms[q->n++] = form;
    *c = (struct model_command){
        .verb = form->verb, .type = l->swarm->types[key / 2], .database = q->database, .key = key};
    c->count = (form->flags & FORM_SINGLE) != 0 ? 1 : (uint8_t)PICK(p, 1, 1, 1, 2, 3, 5);
    if (l->stage == REDIS_DONE || (l->swarm->writes_often && prng_chance(p, 7, 8))) {
        c->count = 1;
    }
    c->element = l->last_added[key][prng_below(p, recent_n)];
    if (!uses_fresh(form)) {
        return;
    }
    if (c->count > 1 && l->stage == REDIS_AUDIT && prng_chance(p, 1, 4)) {
        c->count = COUNT_MAX;
    }
    c->fresh = l->elements_n + 1;
    for (size_t i = 0; i < c->count; i++) {
        l->history.added_ns[++l->elements_n] = l->run->world.now_ns;
        l->last_added[key][prng_below(p, recent_n)] = l->elements_n;
    }
}

static bool fits(const struct redis_load *l, const struct request *q, const struct form *f,
                 uint8_t key)
{
    const struct redis_swarm *d = l->swarm;
    const bool is_lone = q->style == STYLE_LONE, is_script = request_is_script(q);
    const bool names_guarded_key = key / 2 == GUARDED_KEY / 2;

    if ((f->types >> d->types[key / 2] & 1) == 0 || (f->flags & d->avoided) != 0 ||
        (is_script ? (f->flags & FORM_NO_SCRIPT) != 0 : form_is_routine(f)) ||
        (is_lone && (f->flags & FORM_TOO_BIG) != 0) ||
        (uses_fresh(f) && l->elements_n + COUNT_MAX + ELEMENTS_RESERVED > MODEL_ELEMENTS_MAX)) {
        return false;
    }
    /* A list that is too long passes no limit if its transaction deletes it again. */
    if ((request_flags(q) & FORM_TOO_BIG) != 0 &&
        (f->verb == VERB_FLUSH || f->verb == VERB_FLUSH_ALL)) {
        return false;
    }
    /* With all rights FLUSHALL would delete the keys of other clients. */
    if (f->verb == VERB_FLUSH_ALL && !d->shares_database) {
        return false;
    }
    /* With an unknown outcome, nobody could say which of its writes the rights have permitted. */
    return d->rights_chance == 0 || ((f->flags & FORM_OPENS) == 0 &&
                                     !(is_script && names_guarded_key && model_writes(f->verb)));
}

static const struct form *draw_form(struct redis_load *l, const struct request *q, uint8_t key)
{
    const struct form *chosen = NULL;
    uint64_t total = 0;

    for (const struct form *f = forms; f < forms + forms_n; f++) {
        const uint64_t weight = (uint64_t)f->weight * ((f->flags & l->swarm->favored) ? FAVOR : 1) *
                                (l->swarm->writes_often && model_writes(f->verb) ? 3 : 1);

        if (fits(l, q, f, key)) {
            total += weight;
            chosen = prng_below(&l->prng, total) < weight ? f : chosen;
        }
    }
    return chosen;
}

/* ---- requests ---- */

static enum request_style draw_style(struct redis_load *l, const struct redis_connection *c)
{
    const struct redis_swarm *d = l->swarm;
    struct prng *p = &l->prng;
    const uint64_t lot = prng_below(p, 1000);

    if (!c->is_tracking && prng_chance(p, d->probe_chance, 1000)) {
        return STYLE_PROBE;
    }
    if (lot < d->script_chance) { /* Only a user with all rights may load functions. */
        return (enum request_style)PICK(p, STYLE_EVAL, STYLE_EVAL, STYLE_EVALSHA,
                                        d->shares_database ? STYLE_EVAL : STYLE_FCALL);
    }
    return lot < d->script_chance + d->multi_chance ? STYLE_MULTI : STYLE_LONE;
}

void draw_for_all_keys(struct redis_load *l, enum model_verb verb, uint8_t database)
{
    struct request q = {.style = STYLE_MULTI, .database = database};

    for (uint32_t key = 0; key < l->swarm->keys_n; key++) {
        draw_command(l, &q, form_for(verb, l->swarm->types[key / 2]), (uint8_t)key);
    }
    (void)redis_history_add(&l->history, &q);
}

static void add_watched_read(struct redis_load *l, uint8_t database, uint8_t key)
{
    struct request read = {.style = STYLE_LONE, .database = database, .is_watched = true};

    draw_command(l, &read, form_for(VERB_READ, l->swarm->types[key / 2]), key);
    (void)redis_history_add(&l->history, &read);
}

static struct request *add_request(struct redis_load *l, const struct redis_connection *c,
                                   uint8_t database)
{
    struct prng *p = &l->prng;
    struct request q = {.style = draw_style(l, c), .database = database};
    const size_t n = q.style == STYLE_PROBE  ? 0
                     : q.style == STYLE_LONE ? 1
                                             : PICK(p, 1, 2, 2, 3, 4);

    q.probe = q.style == STYLE_PROBE ? probe_draw(p) : NULL;
    q.timeout_ms = (uint32_t)PICK(p, 1, 10, 50, 300);
    q.declares_keys = prng_chance(p, 1, 2);
    q.raises = request_is_script(&q) && prng_chance(p, 1, 12);
    if (q.style == STYLE_MULTI && prng_chance(p, 1, 3)) {
        add_watched_read(l, database, (uint8_t)prng_below(p, l->swarm->keys_n));
    }
    while (q.n < n) {
        const uint8_t key = (uint8_t)prng_below(p, l->swarm->keys_n);

        draw_command(l, &q, draw_form(l, &q, key), key);
    }
    return redis_history_add(&l->history, &q);
}

/* Most connections must go on, or nobody would be left to end the waits. */
static bool may_wait_for_ever(const struct redis_load *l, const struct request *q)
{
    uint32_t waiting_n = 1;

    for (size_t i = 0; i < l->swarm->connections_n; i++) {
        waiting_n += l->connections[i].waits_for_ever;
    }
    return q->style == STYLE_LONE && (request_flags(q) & FORM_BLOCKS) != 0 &&
           q->commands[0].verb != VERB_READ_GROUP && 2 * waiting_n <= l->swarm->connections_n;
}

void draw_pipeline(struct redis_load *l, struct redis_connection *c)
{
    const uint8_t database = prng_chance(&l->prng, l->swarm->second_database_chance, 1000);
    struct request *last;

    /* Such reads also show the search for an order soon when it has taken a wrong turn. */
    if (prng_chance(&l->prng, 1, 6)) {
        draw_for_all_keys(l, VERB_READ, (uint8_t)prng_below(&l->prng, MODEL_DATABASES));
    }
    last = add_request(l, c, database);
    for (uint64_t more = PICK(&l->prng, 0, 0, 0, 0, 1, 1, 3, 5); more > 0; more--) {
        last = add_request(l, c, database);
    }
    if (may_wait_for_ever(l, last) && prng_chance(&l->prng, 1, 2)) {
        last->timeout_ms = 0;
        c->waits_for_ever = true;
    }
}
