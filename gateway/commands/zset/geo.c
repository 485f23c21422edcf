// SPDX-License-Identifier: Apache-2.0
/* The geo commands: sorted sets whose scores are points (geohash.h). */

#include "gateway/commands/collection/destination.h"
#include "gateway/commands/collection/support.h"
#include "gateway/geo/geohash.h"
#include "gateway/resp/number.h"

#include <math.h>
#include <stdcountof.h>

static bool read_point(struct call *c, const struct bytes *words, struct point *ret)
{
    if (!read_double(c, words[0], NULL, &ret->longitude) ||
        !read_double(c, words[1], NULL, &ret->latitude)) {
        return false;
    }
    if (!point_is_valid(*ret)) {
        reply_error(&c->reply, "ERR invalid longitude,latitude pair %f,%f", ret->longitude,
                    ret->latitude);
        return false;
    }
    return true;
}

static bool read_unit(struct call *c, struct bytes word, double *ret_metres)
{
    *ret_metres = metres_of_unit(word);
    return *ret_metres > 0 || refuse(c, "unsupported unit provided. please use M, KM, FT, MI");
}

static void reply_distance(struct call *c, double distance)
{
    struct buffer text = {.memory = &c->session->memory};

    buffer_format(&text, "%.4f", distance);
    reply_bulk(&c->reply, buffer_bytes(&text));
    buffer_clear(&text);
}

static void reply_point(struct call *c, struct point p)
{
    uint8_t room[NUMBER_TEXT_MAX];

    reply_array(&c->reply, 2);
    reply_double_text(&c->reply, number_from_long_double((long double)p.longitude, room));
    reply_double_text(&c->reply, number_from_long_double((long double)p.latitude, room));
}

/* ---- single members ---- */

static bool read_geoadd(struct call *c, struct zadd_options *o, struct elements *list)
{
    struct point p;
    size_t i = 2;

    for (; i < c->argc; i++) {
        if (word_is(c->argv[i], "nx")) {
            o->nx = true;
        } else if (word_is(c->argv[i], "xx")) {
            o->xx = true;
        } else if (word_is(c->argv[i], "ch")) {
            o->ch = true;
        } else {
            break;
        }
    }
    if (i == c->argc || (c->argc - i) % 3 != 0 || (o->nx && o->xx)) {
        return refuse_syntax(c);
    }
    for (; i < c->argc; i += 3) {
        if (!read_point(c, &c->argv[i], &p) ||
            !elements_add(list,
                          &(struct element){.name = c->argv[i + 2], .score = point_to_score(p)})) {
            return false;
        }
    }
    return true;
}

static void do_geoadd(struct call *c)
{
    struct elements list = no_elements(c);
    struct zadd_options o = {0};

    if (read_geoadd(c, &o, &list)) {
        zadd_elements(c, &o, &list);
    }
    elements_fini(&list);
}

static bool find_point(const struct collection *s, struct bytes member, struct point *ret)
{
    struct element e;

    if (!collection_find(s, member, &e)) {
        return false;
    }
    *ret = point_of_score(e.score);
    return true;
}

static void reply_members(struct call *c, bool as_text)
{
    uint8_t text[GEOHASH_TEXT];
    struct collection s;
    struct point p;

    if (!open_collection(c, 1, AVO_ZSET, &s)) {
        return;
    }
    expect_arguments(c, &s, 1);
    reply_array(&c->reply, c->argc - 2);
    for (size_t i = 2; i < c->argc; i++) {
        if (!find_point(&s, c->argv[i], &p)) {
            (as_text ? reply_null : reply_null_array)(&c->reply);
        } else if (as_text) {
            point_to_text(p, text);
            reply_bulk(&c->reply, (struct bytes){text, sizeof(text)});
        } else {
            reply_point(c, p);
        }
    }
}

static void do_geohash(struct call *c)
{
    reply_members(c, true);
}

static void do_geopos(struct call *c)
{
    reply_members(c, false);
}

static void do_geodist(struct call *c)
{
    struct collection s;
    struct point a, b;
    double unit = 1;

    if (c->argc > 5) {
        call_fail_syntax(c);
        return;
    }
    if ((c->argc == 5 && !read_unit(c, c->argv[4], &unit)) ||
        !open_collection(c, 1, AVO_ZSET, &s)) {
        return;
    }
    if (find_point(&s, c->argv[2], &a) && find_point(&s, c->argv[3], &b)) {
        reply_distance(c, point_distance(a, b) / unit);
    } else {
        reply_null(&c->reply);
    }
}

/* ---- the arguments of searches ---- */

enum form { FORM_RADIUS, FORM_RADIUS_READ_ONLY, FORM_SEARCH, FORM_SEARCH_STORE };
enum centre { CENTRE_UNSAID, CENTRE_MEMBER, CENTRE_POINT, CENTRE_POLYGON };

struct search {
    struct call *call;
    struct destination *destination; /* takes each hit at once if all are stored; or NULL */
    enum form form;
    struct collection members;
    struct area area;
    struct buffer vertices;
    double unit; /* in metres; 0: no extent was given */
    enum centre centre;
    bool with_distance, with_hash, with_point, takes_any, stores_distance;
    int order;      /* 1: nearest first; -1: farthest first */
    uint64_t count; /* 0: all */
    size_t store_key;
};

static bool read_member(struct search *s, struct bytes word)
{
    s->centre = CENTRE_MEMBER;
    return s->members.object == NULL || find_point(&s->members, word, &s->area.centre) ||
           refuse(s->call, "could not decode requested zset member");
}

static bool read_centre(struct search *s, const struct bytes *words)
{
    s->centre = CENTRE_POINT;
    return read_point(s->call, words, &s->area.centre);
}

static bool read_radius(struct search *s, const struct bytes *words)
{
    if (!read_double(s->call, words[0], "need numeric radius", &s->area.radius)) {
        return false;
    }
    return s->area.radius < 0 ? refuse(s->call, "radius cannot be negative")
                              : read_unit(s->call, words[1], &s->unit);
}

static bool read_box(struct search *s, const struct bytes *words)
{
    s->area.is_box = true;
    if (!read_double(s->call, words[0], "need numeric width", &s->area.width) ||
        !read_double(s->call, words[1], "need numeric height", &s->area.height)) {
        return false;
    }
    return s->area.width < 0 || s->area.height < 0
               ? refuse(s->call, "height or width cannot be negative")
               : read_unit(s->call, words[2], &s->unit);
}

/* Returns how many words the option has, or 0 after an error. */
static size_t read_polygon(struct search *s, const struct bytes *words, size_t left)
{
    int64_t n;

    if (!word_to_integer(words[1], &n)) {
        return refuse(s->call, "invalid number of vertices");
    }
    if (n < 3 || (uint64_t)n > (left - 1) / 2) {
        return refuse(s->call, "GEOSEARCH BYPOLYGON must have at least 3 vertices");
    }
    s->vertices.memory = &s->call->session->memory;
    void *room = buffer_extend(&s->vertices, (size_t)n * sizeof(struct point));
    struct point *vertices = room;

    for (size_t i = 0; i < (size_t)n; i++) {
        if (vertices == nullptr || !read_point(s->call, words + 2 + 2 * i, &vertices[i])) {
            return 0;
        }
    }
    s->area = area_of_polygon(vertices, (size_t)n);
    s->centre = CENTRE_POLYGON;
    s->unit = 1;
    return 2 + 2 * (size_t)n;
}

static bool read_flag(struct search *s, struct bytes word)
{
    if (word_is(word, "withdist")) {
        s->with_distance = true;
    } else if (word_is(word, "withhash")) {
        s->with_hash = true;
    } else if (word_is(word, "withcoord")) {
        s->with_point = true;
    } else if (word_is(word, "any")) {
        s->takes_any = true;
    } else if (word_is(word, "asc") || word_is(word, "desc")) {
        s->order = word_is(word, "asc") ? 1 : -1;
    } else if (s->form == FORM_SEARCH_STORE && word_is(word, "storedist")) {
        s->stores_distance = true;
    } else {
        return false;
    }
    return true;
}

static bool read_search_count(struct search *s, struct bytes word)
{
    int64_t count;

    if (!call_integer(s->call, word, &count)) {
        return false;
    }
    s->count = (uint64_t)count;
    return count > 0 || refuse(s->call, "COUNT must be > 0");
}

/* Returns how many words the option at argv[i] has, or 0 after an error. */
static size_t read_option(struct search *s, size_t i)
{
    const struct bytes *w = &s->call->argv[i];
    size_t left = s->call->argc - i - 1;
    bool is_new = s->form >= FORM_SEARCH && s->centre != CENTRE_POLYGON;

    if (read_flag(s, *w)) {
        return 1;
    }
    if (left >= 1 && word_is(*w, "count")) {
        return read_search_count(s, w[1]) ? 2 : 0;
    }
    if (left >= 1 && s->form == FORM_RADIUS && (word_is(*w, "store") || word_is(*w, "storedist"))) {
        s->store_key = i + 1;
        s->stores_distance = word_is(*w, "storedist");
        return 2;
    }
    if (is_new && left >= 1 && s->centre != CENTRE_POINT && word_is(*w, "frommember")) {
        return read_member(s, w[1]) ? 2 : 0;
    }
    if (is_new && left >= 2 && s->centre != CENTRE_MEMBER && word_is(*w, "fromlonlat")) {
        return read_centre(s, w + 1) ? 3 : 0;
    }
    if (is_new && left >= 2 && !s->area.is_box && word_is(*w, "byradius")) {
        return read_radius(s, w + 1) ? 3 : 0;
    }
    if (is_new && left >= 3 && (s->area.is_box || s->unit == 0) && word_is(*w, "bybox")) {
        return read_box(s, w + 1) ? 4 : 0;
    }
    if (is_new && left >= 2 && s->centre == CENTRE_UNSAID && s->unit == 0 &&
        word_is(*w, "bypolygon")) {
        return read_polygon(s, w, left);
    }
    call_fail_syntax(s->call);
    return 0;
}

static bool read_options(struct search *s, size_t i)
{
    struct call *c = s->call;

    for (size_t n; i < c->argc; i += n) {
        n = read_option(s, i);
        if (n == 0) {
            return false;
        }
    }
    if (s->store_key != 0 && (s->with_distance || s->with_hash || s->with_point)) {
        reply_error(&c->reply,
                    "ERR %s is not compatible with WITHDIST, WITHHASH and WITHCOORD options",
                    s->form == FORM_RADIUS ? "STORE option in GEORADIUS" : "GEOSEARCHSTORE");
        return false;
    }
    if (s->form >= FORM_SEARCH && (s->centre == CENTRE_UNSAID || s->unit == 0)) {
        reply_error(&c->reply, "ERR exactly one of %s can be specified for %.*s",
                    s->centre == CENTRE_UNSAID ? "FROMMEMBER or FROMLONLAT" : "BYRADIUS and BYBOX",
                    WORD_QUOTE(c->argv[0]));
        return false;
    }
    return !s->takes_any || s->count > 0 || refuse(c, "the ANY argument requires COUNT argument");
}

/* ---- searching ---- */

/* A hit has its distance as the score, and the bits of its score as the arrival. False: the search
 * has ended. */
static bool try_member(const struct search *s, struct element *e, struct elements *hits)
{
    double distance;

    if (!area_contains(&s->area, point_of_score(e->score), &distance)) {
        return true;
    }
    if (s->destination != NULL) {
        e->score = s->stores_distance ? distance / s->unit : e->score;
        return destination_add(s->destination, e);
    }
    memcpy(&e->arrival, &e->score, sizeof(e->score));
    e->score = distance / s->unit;
    return elements_add(hits, e) && !(s->takes_any && hits->n == s->count);
}

/* False: the search has ended. */
static bool search_span(const struct search *s, struct score_span span, struct elements *hits)
{
    const uint64_t first = zset_rank_of_score(&s->members, span.from, false);
    const uint64_t end = zset_rank_of_score(&s->members, span.below, false);
    struct element block[TREE_WALK_BLOCK];
    struct collection_walk w;

    collection_walk_begin(&w, &s->members, first, end > first ? end - first : 0,
                          s->takes_any ? WALK_MAY_END_EARLY : 0);
    for (size_t n; (n = collection_walk_next(&w, block)) > 0;) {
        for (size_t i = 0; i < n; i++) {
            if (!try_member(s, &block[i], hits)) {
                return false;
            }
        }
        if (s->destination != NULL) {
            call_release_pages(s->call);
        }
    }
    return true;
}

static double score_of_hit(const struct element *hit)
{
    double score;

    memcpy(&score, &hit->arrival, sizeof(score));
    return score;
}

static int by_distance(const struct element *a, const struct element *b)
{
    return (a->score > b->score) - (a->score < b->score);
}

static void find_hits(struct search *s, struct elements *hits)
{
    struct score_span spans[GEO_RANGES_MAX];

    s->area.radius *= s->unit;
    s->area.width *= s->unit;
    s->area.height *= s->unit;
    for (size_t i = 0, n = area_spans(&s->area, spans); i < n && search_span(s, spans[i], hits);
         i++) {
    }
    if (s->order != 0 || (s->count > 0 && !s->takes_any)) {
        elements_sort(hits, by_distance, s->order < 0);
    }
    if (s->count > 0 && hits->n > s->count) {
        hits->n = s->count;
    }
}

static void reply_hit(const struct search *s, const struct element *hit)
{
    struct call *c = s->call;
    size_t extras = (size_t)s->with_distance + s->with_hash + s->with_point;

    if (extras > 0) {
        reply_array(&c->reply, 1 + extras);
    }
    reply_bulk(&c->reply, hit->name);
    if (s->with_distance) {
        reply_distance(c, hit->score);
    }
    if (s->with_hash) {
        /* The score lies in a span, and so within 54 bits. */
        reply_integer(&c->reply, (int64_t)score_of_hit(hit));
    }
    if (s->with_point) {
        reply_point(c, point_of_score(score_of_hit(hit)));
    }
}

static void store_all_hits(struct search *s, const char *event)
{
    struct cell *cell = key_cell(s->call, s->store_key, ACCESS_WRITE);
    struct elements none = no_elements(s->call);
    struct destination d;

    if (cell != NULL) {
        destination_init(&d, s->call, cell, AVO_ZSET, BULK_UNORDERED);
        s->destination = &d;
        find_hits(s, &none);
        s->destination = NULL;
        destination_store(&d, s->call->argv[s->store_key], event);
    }
}

static void answer_search(struct search *s)
{
    struct call *c = s->call;
    const char *event = s->form == FORM_RADIUS ? "georadiusstore" : "geosearchstore";
    struct elements hits = no_elements(c);

    if (s->members.object != NULL && s->store_key != 0 && s->count == 0) {
        store_all_hits(s, event);
        return;
    }
    if (s->members.object != NULL) {
        find_hits(s, &hits);
    }
    if (s->store_key == 0) {
        reply_array(&c->reply, hits.n);
        for (size_t i = 0; i < hits.n && !call_has_failed(c); i++) {
            reply_hit(s, &hits.at[i]);
        }
    } else {
        for (size_t i = 0; i < hits.n && !s->stores_distance; i++) {
            hits.at[i].score = score_of_hit(&hits.at[i]);
        }
        store_elements(c, s->store_key, AVO_ZSET, &hits, event);
    }
    elements_fini(&hits);
}

static void run_search(struct search *s, size_t first_option)
{
    if (read_options(s, first_option)) {
        answer_search(s);
    }
    buffer_clear(&s->vertices);
}

static enum form radius_form(const struct call *c)
{
    return (c->command->flags & COMMAND_WRITE) != 0 ? FORM_RADIUS : FORM_RADIUS_READ_ONLY;
}

static void do_georadius(struct call *c)
{
    struct search s = {.call = c, .form = radius_form(c)};

    if (open_collection(c, 1, AVO_ZSET, &s.members) && read_centre(&s, &c->argv[2]) &&
        read_radius(&s, &c->argv[4])) {
        run_search(&s, 6);
    }
}

static void do_georadiusbymember(struct call *c)
{
    struct search s = {.call = c, .form = radius_form(c)};

    if (open_collection(c, 1, AVO_ZSET, &s.members) && read_member(&s, c->argv[2]) &&
        (s.members.object == NULL || read_radius(&s, &c->argv[3]))) {
        run_search(&s, 5);
    }
}

static void do_geosearch(struct call *c)
{
    struct search s = {.call = c, .form = FORM_SEARCH};

    if (open_collection(c, 1, AVO_ZSET, &s.members)) {
        run_search(&s, 2);
    }
}

static void do_geosearchstore(struct call *c)
{
    struct search s = {.call = c, .form = FORM_SEARCH_STORE, .store_key = 1};

    if (open_collection(c, 2, AVO_ZSET, &s.members)) {
        run_search(&s, 3);
    }
}

static const struct command geo_rows[] = {
    {"geoadd", -5, KEYS_FIRST, CHANGES, CAT_GEO, do_geoadd,
     "key [NX|XX] [CH] longitude latitude member ...", "Adds members at points."},
    {"geodist", -4, KEYS_FIRST, COMMAND_READ, CAT_GEO, do_geodist, "key member member [M|KM|FT|MI]",
     "The distance between two members."},
    {"geohash", -2, KEYS_FIRST, COMMAND_READ, CAT_GEO, do_geohash, "key [member ...]",
     "The geohashes of members."},
    {"geopos", -2, KEYS_FIRST, COMMAND_READ, CAT_GEO, do_geopos, "key [member ...]",
     "The points of members."},
    {"georadius", -6, KEYS_FIRST, MAY_STORE, CAT_GEO, do_georadius,
     "key longitude latitude radius unit [option ...] [STORE|STOREDIST key]",
     "The members around a point."},
    {"georadius_ro", -6, KEYS_FIRST, COMMAND_READ, CAT_GEO, do_georadius,
     "key longitude latitude radius unit [option ...]", "GEORADIUS without storing."},
    {"georadiusbymember", -5, KEYS_FIRST, MAY_STORE, CAT_GEO, do_georadiusbymember,
     "key member radius unit [option ...] [STORE|STOREDIST key]", "The members around a member."},
    {"georadiusbymember_ro", -5, KEYS_FIRST, COMMAND_READ, CAT_GEO, do_georadiusbymember,
     "key member radius unit [option ...]", "GEORADIUSBYMEMBER without storing."},
    {"geosearch", -7, KEYS_FIRST, COMMAND_READ, CAT_GEO, do_geosearch,
     "key FROMMEMBER|FROMLONLAT ... BYRADIUS|BYBOX|BYPOLYGON ... [option ...]",
     "The members in a circle, a box or a polygon."},
    {"geosearchstore", -8, KEYS_TWO, STORES, CAT_GEO, do_geosearchstore,
     "destination source FROMMEMBER|FROMLONLAT ... BYRADIUS|BYBOX|BYPOLYGON ... [option ...]",
     "Stores the result of GEOSEARCH."},
};

const struct family geo_family = {"geo", FAMILY_COMMANDS(geo_rows)};
