// SPDX-License-Identifier: Apache-2.0
#include "trusted/cas/cas_troubles.h"

#include "common/arithmetic.h"
#include "common/check.h"
#include "common/decimal.h"
#include "os/json_field.h"
#include "trusted/cas/cas_internal.h"
#include "trusted/config/time_left.h"
#include "trusted/membership/keeping.h"

#include <stdcountof.h>
#include <stdio.h>

enum { AGO_MAX_S = 86400, RECENT_S = 120 /* Supervisors pause for up to 32 s. */ };
enum { START_S = 30, CONNECT_S = 5, MACHINE_S = 10, SHORT_PERCENT = 80 };
enum { STALLED_S = 15, ESTIMATE_AFTER_S = 2, LEFT_MAX_S = 30 * 86400 };

static struct cas_trouble *find(struct cas *c, uint32_t node)
{
    for (struct cas_trouble *t = c->troubles; t < c->troubles + CLUSTER_MAX; t++) {
        if (t->node == node) {
            return t;
        }
    }
    return NULL;
}

/* A former member gives way. Returns NULL if the node is no member. */
static struct cas_trouble *find_or_add(struct cas *c, uint32_t node)
{
    struct cas_trouble *t = find(c, node);

    if (cas_find_member(&c->cluster, node) == NULL) {
        return NULL;
    }
    for (uint32_t i = 0; t == NULL && i < CLUSTER_MAX; i++) {
        if (cas_find_member(&c->cluster, c->troubles[i].node) == NULL) {
            t = &c->troubles[i];
            *t = (struct cas_trouble){.node = node};
        }
    }
    return t;
}

/* There is a row for every member. */
static struct cas_trouble *of_member(struct cas *c, uint32_t place)
{
    const struct cluster_member *m = &c->cluster.members[place];
    struct cas_trouble *t = find_or_add(c, m->node);

    CHECK(t != NULL);
    if (t->incarnation != m->incarnation) {
        t->incarnation = m->incarnation;
        t->since_s = c->clock.steady_s;
        t->usage = (struct cas_usage){0};
        t->capacity = (struct capacity_report){0};
        t->progress = (struct cas_progress){0};
    }
    return t;
}

/* ---- progress (MEM-35) ---- */

/* An estimate from the members that hold just the slots that they vote on. Below 0: the member does
 * not copy. */
static double copied_share(struct cas *c, const struct reach *r, uint32_t place)
{
    const struct cas_usage *own = &of_member(c, place)->usage;
    double keys = 0, slots = 0, share;
    uint32_t voting, joining;

    if ((r->live >> place & 1) == 0) {
        return -1;
    }
    if ((c->cluster.returning.sources >> place & 1) != 0 && own->finished_keys < own->keys) {
        return (double)own->finished_keys / (double)own->keys;
    }
    for (uint32_t i = 0; i < c->cluster.members_n; i++) {
        register_slots(&c->reg, i, &voting, &joining);
        if ((r->live >> i & 1) != 0 && joining == 0) {
            keys += (double)of_member(c, i)->usage.keys;
            slots += voting;
        }
    }
    register_slots(&c->reg, place, &voting, &joining);
    if (joining == 0) {
        return -1;
    }
    share = keys > 0 ? ((double)own->finished_keys * slots / keys - voting) / joining : 0;
    return share > 0 ? share : 0;
}

/* Work that is under way never shows as 100 %. */
static int percent_of(double share)
{
    if (share < 0) {
        return -1;
    }
    return share < 1 ? (int)(100 * share) : 99;
}

static void note_progress(struct cas *c, uint32_t place, bool is_loading, uint64_t work,
                          double done)
{
    struct cas_trouble *t = of_member(c, place);
    struct cas_progress *p = &t->progress;

    if (p->first_s == 0 || p->is_loading != is_loading || p->done < 0 || done <= p->done / 2) {
        p->first_s = c->clock.steady_s;
        p->first_done = done;
    }
    if (work != p->work) {
        p->advanced_s = c->clock.steady_s;
        t->advances++;
    }
    p->is_loading = is_loading;
    p->work = work;
    p->done = done;
}

static bool is_advancing(const struct cas *c, const struct cas_progress *p)
{
    return p->advanced_s != 0 && c->clock.steady_s <= p->advanced_s + STALLED_S;
}

/* At the average speed so far. 0: there is no estimate. */
static uint64_t seconds_left(const struct cas *c, const struct cas_progress *p)
{
    double left_s;

    if (!is_advancing(c, p) || p->advanced_s < p->first_s + ESTIMATE_AFTER_S ||
        p->done <= p->first_done || p->done >= 1) {
        return 0;
    }
    left_s = (1 - p->done) * (double)(p->advanced_s - p->first_s) / (p->done - p->first_done);
    return left_s < (double)LEFT_MAX_S ? (uint64_t)left_s + 1 : LEFT_MAX_S;
}

void cas_troubles_hear_load(struct cas *c, uint32_t incarnation, const char *query)
{
    const uint64_t read = decimal_after(query, "loaded="), total = decimal_after(query, "journal=");
    const int place = keeping_place(&c->cluster, incarnation);

    if (place >= 0 && total != 0) {
        note_progress(c, (uint32_t)place, true, read, (double)read / (double)total);
    }
}

static void hear_copy(struct cas *c, uint32_t place, const json_t *store)
{
    const struct reach r = cas_reach(c);

    of_member(c, place)->usage.finished_keys = field_unsigned(store, "finished_keys");
    note_progress(c, place, false, field_unsigned(store, "compared_keys"),
                  copied_share(c, &r, place));
}

/* ---- reports and advice ---- */

static const char *one_of(const json_t *report, const char *name, const char *const *words)
{
    while (*words != NULL && !field_is(report, name, *words)) {
        words++;
    }
    return *words;
}

/* Returns the groups whose size is in the list. */
static uint64_t read_group_bytes(const struct cas *c, const json_t *parent,
                                 uint64_t ret[static GROUPS_MAX])
{
    const json_t *sizes = json_object_get(parent, "group_bytes");
    uint64_t sized = 0;

    /* The groups of a report from before a split have other numbers. */
    for (uint32_t g = 0; json_array_size(sizes) == c->cluster.groups_n && g < c->cluster.groups_n;
         g++) {
        const json_t *size = json_array_get(sizes, g);

        if (json_is_integer(size) && json_integer_value(size) >= 0) {
            ret[g] = (uint64_t)json_integer_value(size);
            sized |= UINT64_C(1) << g;
        }
    }
    return sized;
}

static void hear_capacity(struct cas *c, struct cas_trouble *t, const json_t *report)
{
    const json_t *store = json_object_get(report, "store");
    const json_t *pinned = json_object_get(store, "pinned");
    const uint64_t disk = field_unsigned(report, "disk_needed");
    const struct cas_usage *u = &t->usage;
    struct capacity_report *r = &t->capacity;

    t->reported_s = c->clock.steady_s;
    *r = (struct capacity_report){
        .all.used = {u->host_used, u->enclave_used, disk},
        .limit = {u->host_limit, u->enclave_limit, field_unsigned(report, "disk_limit")},
        .disk_garbage = lesser(field_unsigned(pinned, "disk_garbage"), disk)};
    r->all.groups_sized = read_group_bytes(c, store, r->all.group_bytes);
    r->pinned.used.host = field_unsigned(pinned, "host");
    r->pinned.used.enclave = field_unsigned(pinned, "enclave");
    r->pinned.groups_sized = read_group_bytes(c, pinned, r->pinned.group_bytes);
}

uint64_t cas_troubles_capacity(struct cas *c, uint32_t place, struct capacity_report *ret)
{
    *ret = of_member(c, place)->capacity;
    return of_member(c, place)->reported_s;
}

void cas_troubles_hear_machine(struct cas *c, uint32_t node)
{
    struct cas_trouble *t = find_or_add(c, node);

    if (t != NULL) {
        t->machine_s = c->clock.steady_s + 1;
        t->is_gone = false;
    }
}

void cas_troubles_declare_gone(struct cas *c, uint32_t node)
{
    struct cas_trouble *t = find_or_add(c, node);

    if (t != NULL) {
        t->is_gone = true;
    }
}

enum cas_machine_state cas_troubles_machine(struct cas *c, uint32_t node)
{
    const struct cas_trouble *t = find(c, node);

    if (t != NULL && t->machine_s != 0 && c->clock.steady_s < t->machine_s + MACHINE_S) {
        return CAS_MACHINE_HEARD;
    }
    return t != NULL && t->is_gone ? CAS_MACHINE_GONE : CAS_MACHINE_SILENT;
}

void cas_troubles_hear_report(struct cas *c, uint32_t incarnation, const json_t *report)
{
    static const char *const disks[] = {"ok", "slow", "nearly_full", "full", NULL};
    static const char *const journals[] = {"ok", "lost", "rewritten", NULL};
    static const char *const obstacles[] = {"ENCLAVE_MEMORY", "HOST_MEMORY", "INTEGRITY", NULL};
    const json_t *store = json_object_get(report, "store");
    int place = keeping_place(&c->cluster, incarnation);

    if (place >= 0) {
        of_member(c, (uint32_t)place)->usage =
            (struct cas_usage){.disk = one_of(report, "disk_state", disks),
                               .journal = one_of(report, "journal", journals),
                               .waits_for = one_of(store, "copy_waits_for", obstacles),
                               .keys = field_unsigned(store, "keys"),
                               .internal_keys = field_unsigned(store, "internal_keys"),
                               .host_used = field_unsigned(store, "host_used"),
                               .host_limit = field_unsigned(store, "host_limit"),
                               .enclave_used = field_unsigned(store, "enclave_used"),
                               .enclave_limit = field_unsigned(store, "enclave_limit"),
                               .groups_lacking = (uint64_t)field_number(store, "groups_lacking"),
                               .is_eviction_blocked = field_flag(store, "eviction_blocked")};
        of_member(c, (uint32_t)place)->has_run = true;
        hear_capacity(c, of_member(c, (uint32_t)place), report);
        hear_copy(c, (uint32_t)place, store);
    }
}

static uint64_t restarts_of(const struct cas *c, const struct cas_trouble *t)
{
    return c->clock.steady_s > t->restarted_s + CAS_RESTARTS_KEPT_S ? 0 : t->restarts;
}

void cas_troubles_hear_start(struct cas *c, uint32_t node)
{
    struct cas_trouble *t = find_or_add(c, node);

    if (t != NULL) {
        t->restarts = restarts_of(c, t) + t->has_run;
        t->restarted_s = c->clock.steady_s;
        t->has_run = true;
    }
}

void cas_troubles_hear_end(struct cas *c, uint32_t node, const json_t *request)
{
    const json_t *end = json_object_get(request, "ended");
    const char *why = field_text(end, "why");
    uint64_t ago_s = field_unsigned(end, "ago_s");
    struct cas_trouble *t = why[0] == '\0' || ago_s > AGO_MAX_S ? NULL : find_or_add(c, node);
    size_t n = 0;

    if (t == NULL) {
        return;
    }
    for (; why[n] != '\0' && n < sizeof(t->why) - 1; n++) { /* It will be shown on terminals. */
        t->why[n] = (char)(why[n] >= ' ' && why[n] <= '~' ? why[n] : '?');
    }
    t->why[n] = '\0';
    t->ended_s = c->clock.steady_s + AGO_MAX_S - ago_s;
    t->ended_of_disk = field_flag(end, "disk");
}

struct cas_claimants *cas_troubles_claimants(struct cas *c, uint32_t node)
{
    struct cas_trouble *t = find_or_add(c, node);

    return t == NULL ? NULL : &t->claimants;
}

uint64_t cas_troubles_lacking(struct cas *c, uint32_t place)
{
    return of_member(c, place)->usage.groups_lacking;
}

bool cas_troubles_is_starting(struct cas *c, uint32_t place)
{
    uint32_t incarnation = c->cluster.members[place].incarnation;
    const struct cas_claim *claim = cas_find_claim(c, incarnation);

    if (register_is_lost(&c->reg, incarnation)) {
        return false;
    }
    return claim == NULL ? c->clock.steady_s <= of_member(c, place)->since_s + START_S
                         : claim->installed == 0 && !cas_is_quiet(c, claim);
}

uint32_t cas_troubles_misses(struct cas *c, const struct reach *r, uint32_t place)
{
    uint32_t settled = 0;

    for (uint32_t i = 0; i < c->cluster.members_n; i++) {
        const struct cas_claim *claim = cas_find_claim(c, c->cluster.members[i].incarnation);

        settled |= (uint32_t)(claim != NULL && claim->at_s + CONNECT_S < c->clock.time_s) << i;
    }
    return (settled >> place & 1) != 0 ? r->misses[place] & r->live & settled : 0;
}

/* Below 0: the member does not load. */
static int loaded_percent(struct cas *c, uint32_t place)
{
    const struct cas_progress *p = &of_member(c, place)->progress;

    return p->is_loading && cas_troubles_is_starting(c, place) ? percent_of(p->done) : -1;
}

static bool waits_for_space(const struct cas_usage *u)
{
    return u->waits_for != NULL && strcmp(u->waits_for, "INTEGRITY") != 0;
}

void cas_troubles_estimate(struct cas *c, uint32_t place, struct ledger_member *to)
{
    const struct cas_progress *p = &of_member(c, place)->progress;

    to->lacks_space = waits_for_space(&of_member(c, place)->usage);
    to->is_advancing = is_advancing(c, p);
    to->left_ms = 1000 * seconds_left(c, p);
}

static void describe_progress(const struct cas *c, json_t *to)
{
    uint64_t sum = 0;

    for (uint32_t i = 0; i < CLUSTER_MAX; i++) {
        sum += c->troubles[i].advances;
    }
    field_set_unsigned(to, "progress", sum);
}

void cas_troubles_answer(struct cas *c, json_t *to)
{
    uint32_t starting = 0;

    for (uint32_t i = 0; i < c->cluster.members_n; i++) {
        if (cas_find_claim(c, c->cluster.members[i].incarnation) != NULL) {
            starting |= (uint32_t)cas_troubles_is_starting(c, i) << i;
        }
    }
    field_set_unsigned(to, "starting", starting);
    describe_progress(c, to);
}

/* A full disk refuses a write with the same error as full host memory (SPC-5). */
static const char *copy_obstacle(const struct cas_usage *u)
{
    if (u->waits_for == NULL) {
        return "";
    }
    if (!waits_for_space(u)) {
        return " and waits for a damaged value";
    }
    if (u->disk != NULL && strcmp(u->disk, "full") == 0) {
        return " and waits for disk space";
    }
    return " and waits for memory";
}

/* Returns false if the member neither loads nor copies. */
static bool explain_work(struct cas *c, const struct reach *r, uint32_t place, struct explain *ret)
{
    const int loaded = loaded_percent(c, place), copied = percent_of(copied_share(c, r, place));
    uint32_t voting, joining;

    register_slots(&c->reg, place, &voting, &joining);
    if (loaded >= 0) {
        explain(ret, "has loaded %d %% of its disk", loaded);
    } else if (joining == 0) {
        explain(ret, "has compared %d %% of its keys", copied);
    } else {
        explain(ret, "has copied %d %% of %u slots%s", copied, joining,
                copy_obstacle(&of_member(c, place)->usage));
    }
    return loaded >= 0 || copied >= 0;
}

bool cas_troubles_progress(struct cas *c, const struct reach *r, struct explain *ret)
{
    size_t at = 0;

    for (uint32_t i = 0; i < c->cluster.members_n && at < sizeof(ret->text); i++) {
        char left[TIME_LEFT_TEXT];
        struct explain work;

        if (explain_work(c, r, i, &work)) {
            at +=
                (size_t)snprintf(ret->text + at, sizeof(ret->text) - at, "%snode %u %s%s",
                                 at == 0 ? "" : ", ", c->cluster.members[i].node, work.text,
                                 time_left_text(seconds_left(c, &of_member(c, i)->progress), left));
        }
    }
    return at > 0;
}

static json_t *nodes_json(const struct cas *c, uint32_t places)
{
    json_t *list = json_array();

    for (uint32_t i = 0; i < c->cluster.members_n; i++) {
        if ((places >> i & 1) != 0) {
            (void)json_array_append_new(list, json_integer(c->cluster.members[i].node));
        }
    }
    return list;
}

static void describe_restarts(const struct cas *c, const struct cas_trouble *t, json_t *to)
{
    field_set_unsigned(to, "restarts", restarts_of(c, t));
    if (restarts_of(c, t) > 0) {
        field_set_unsigned(to, "restarted_ago_s", c->clock.steady_s - t->restarted_s);
    }
}

void cas_troubles_describe_member(struct cas *c, const struct reach *r, uint32_t place, json_t *to)
{
    const struct cas_usage *u = &of_member(c, place)->usage;
    double full = u->host_limit == 0 ? 0 : 100 * (double)u->host_used / (double)u->host_limit;
    const uint64_t left_s = seconds_left(c, &of_member(c, place)->progress);
    const int percent = percent_of(copied_share(c, r, place)), loaded = loaded_percent(c, place);
    uint64_t lacking = 0;

    (void)json_object_set_new(to, "starting", json_boolean(cas_troubles_is_starting(c, place)));
    if (loaded >= 0) {
        field_set_unsigned(to, "loaded_percent", (uint64_t)loaded);
    }
    if (left_s != 0 && (loaded >= 0 || percent >= 0)) {
        field_set_unsigned(to, "time_left_s", left_s);
    }
    if ((r->live >> place & 1) == 0) {
        return;
    }
    for (uint32_t g = 0; g < c->cluster.groups_n; g++) {
        lacking |= (uint64_t)(r->lacks[g] >> place & 1) << g;
    }
    (void)json_object_update_new(
        to, json_pack("{s:s*,s:s*,s:s*,s:o,s:i}", "disk", u->disk, "journal", u->journal,
                      "copy_waits_for", u->waits_for, "misses",
                      nodes_json(c, cas_troubles_misses(c, r, place)), "slots_lacking",
                      (int)condition_slots_of(&c->cluster, lacking)));
    field_set_unsigned(to, "groups_lacking", lacking);
    if (percent >= 0) {
        (void)json_object_set_new(to, "copied_percent", json_integer(percent));
    }
    /* A cache is meant to be full, unless it finds nothing to evict. */
    if (full >= (double)SHORT_PERCENT &&
        (c->cluster.eviction.mode == EVICTION_NONE || u->is_eviction_blocked)) {
        field_set_unsigned(to, "memory_short_percent", full > 100 ? 100 : (uint64_t)full);
    }
    describe_restarts(c, of_member(c, place), to);
}

void cas_troubles_describe_usage(struct cas *c, uint32_t place, json_t *to)
{
    const struct cas_usage *u = &of_member(c, place)->usage;

    if (field_flag(to, "live") && u->host_limit != 0) {
        field_set_unsigned(to, "keys", u->keys - u->internal_keys);
        field_set_unsigned(to, "host_used", u->host_used);
        field_set_unsigned(to, "host_limit", u->host_limit);
        field_set_unsigned(to, "enclave_used", u->enclave_used);
        field_set_unsigned(to, "enclave_limit", u->enclave_limit);
    }
}

static void set_advice(json_t *to, const char *text)
{
    static const char *const keys[] = {"advice", "what"};

    for (size_t i = 0; i < countof(keys); i++) {
        if (json_object_get(to, keys[i]) != NULL) {
            (void)json_object_set_new(to, keys[i], json_string(text));
        }
    }
}

static void advise(const struct cas_trouble *t, json_t *to)
{
    struct explain advice;

    explain(&advice,
            "node %u has ended because %s; make space or repair the disk, and it returns by "
            "itself; leave the other nodes alone",
            t->node, t->why);
    set_advice(to, advice.text);
}

void cas_troubles_describe(struct cas *c, const struct reach *r, json_t *to)
{
    json_t *ends = json_array();

    /* A node whose disk hangs is as silent as one that is cut off. */
    if (c->policy->is_durable && field_is(to, "advice", condition_advice(CONDITION_NO_MAJORITY))) {
        set_advice(to, "keys without a majority are not served; the silent nodes are off, cut off, "
                       "or wait for their disks: read their logs, and restart no node that runs");
    }
    for (uint32_t i = 0; i < c->cluster.members_n; i++) {
        const struct cas_trouble *t = find(c, c->cluster.members[i].node);
        uint64_t ago_s = t == NULL ? 0 : c->clock.steady_s + AGO_MAX_S - t->ended_s;

        if (t == NULL || t->why[0] == '\0') {
            continue;
        }
        (void)json_array_append_new(ends, json_pack("{s:I,s:s,s:b,s:I}", "node",
                                                    (json_int_t)t->node, "why", t->why, "disk",
                                                    t->ended_of_disk, "ago_s", (json_int_t)ago_s));
        if (t->ended_of_disk && ago_s < RECENT_S && (r->live >> i & 1) == 0) {
            advise(t, to);
        }
    }
    (void)json_object_set_new(to, "ends", ends);
    describe_progress(c, to);
    cas_claimants_describe(c, to);
    cas_refusals_describe(c, r->live, to);
}
