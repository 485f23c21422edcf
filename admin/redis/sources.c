// SPDX-License-Identifier: Apache-2.0
#include "admin/redis/sources.h"

#include <stdlib.h>

enum { SLOTS = 16384, FIELDS_BEFORE_SLOTS = 5 };

/* ---- CLUSTER NODES ---- */

/* The form is IP:PORT@BUS[,NAME[,...]], and an IPv6 address has no brackets. */
static bool parse_address(struct bytes text, bool prefers_name, struct cluster_node *ret)
{
    struct bytes addresses = cut_part(&text, ',');
    const struct bytes name = cut_part(&text, ','), address = cut_part(&addresses, '@');
    const uint8_t *colon = address.n == 0 ? NULL : memrchr(address.p, ':', address.n);
    struct bytes host = {address.p, colon == NULL ? 0 : (size_t)(colon - address.p)};
    int64_t port;

    if (colon == NULL ||
        !word_to_integer((struct bytes){colon + 1, address.n - host.n - 1}, &port)) {
        return false;
    }
    host = prefers_name && name.n > 0 ? name : host;
    for (size_t i = 0; i < host.n; i++) {
        if (i + 1 == sizeof(ret->address.host) || host.p[i] <= ' ' || host.p[i] > '~') {
            return false;
        }
        ret->address.host[i] = (char)host.p[i];
    }
    ret->address.port = (uint16_t)port;
    return ret->address.port == port;
}

bool cluster_node_parse(struct bytes line, bool prefers_name, struct cluster_node *ret)
{
    memset(ret, 0, sizeof(*ret));
    (void)cut_part(&line, ' ');
    if (!parse_address(cut_part(&line, ' '), prefers_name, ret)) {
        return false;
    }
    ret->is_myself = word_has_prefix(cut_part(&line, ' '), word_of("myself"));
    for (int i = 0; i < FIELDS_BEFORE_SLOTS; i++) {
        (void)cut_part(&line, ' ');
    }
    ret->slots_hash = siphash((const uint8_t[SIPHASH_KEY_LEN]){0}, line);
    while (line.n > 0 && line.p[0] != '[' && ret->slots_n <= SLOTS) {
        struct bytes range = cut_part(&line, ' ');
        const struct bytes from = cut_part(&range, '-');
        int64_t first, last;

        if (!word_to_integer(from, &first) || !word_to_integer(range.n > 0 ? range : from, &last) ||
            last < first || last >= SLOTS) {
            return false;
        }
        ret->slots_n += (uint32_t)(last - first + 1);
    }
    ret->is_moving_slots = line.n > 0;
    return ret->slots_n <= SLOTS;
}

static struct bytes ask_nodes(struct primary *p, struct buffer *room)
{
    return word_of(lineage_ask(p, room, WORDS(word_of("CLUSTER"), word_of("NODES"))));
}

static bool next_node(const struct primary *p, struct bytes *rest, struct cluster_node *ret)
{
    struct bytes line = cut_part(rest, '\n');

    if (line.n == 0) {
        return false;
    }
    if (!cluster_node_parse(cut_part(&line, '\r'), p->tls != NULL, ret)) {
        (void)outcome_fail(p->outcome, AVO_UNAVAILABLE,
                           "%s does not answer CLUSTER NODES as Redis does", p->name);
        return false;
    }
    return true;
}

/* ---- finding the sources ---- */

/* NULL: the outcome has failed. */
static struct source *add_source(struct sources *s)
{
    struct source *all = reallocarray(s->at, s->n + 1, sizeof(*all));

    if (all == NULL) {
        (void)outcome_fail(s->child->outcome, AVO_NO_MEMORY, "there is no memory");
        return NULL;
    }
    s->at = all;
    memset(&all[s->n], 0, sizeof(*all));
    all[s->n].snapshot.fd = -1;
    return &all[s->n++];
}

void sources_open_file(struct sources *s, const char *path)
{
    struct source *file = add_source(s);

    if (file != NULL) {
        snapshot_open(&file->snapshot, s->child, path);
        (void)snprintf(file->server.name, sizeof(file->server.name), "%s", file->snapshot.name);
    }
}

static void add_server(struct sources *s, const struct primary *seed,
                       const struct cluster_node *node)
{
    struct source *one = add_source(s);

    if (one != NULL) {
        primary_init_like(&one->server, seed,
                          node->address.host[0] != '\0' ? &node->address : &seed->address);
        one->slots_hash = node->slots_hash;
    }
}

static void add_primaries(struct sources *s, struct primary *seed)
{
    struct buffer room = {.memory = &seed->outcome->memory};
    struct bytes rest = ask_nodes(seed, &room);
    struct cluster_node node;
    uint32_t slots_n = 0;

    while (slots_n <= SLOTS && next_node(seed, &rest, &node)) {
        slots_n += node.slots_n;
        if (node.slots_n > 0) {
            add_server(s, seed, &node);
        }
    }
    if (slots_n != SLOTS) {
        (void)outcome_fail(seed->outcome, AVO_UNAVAILABLE,
                           "the Redis Cluster of %s has primaries for %u of %d slots; run "
                           "'redis-cli --cluster fix'",
                           seed->name, slots_n, SLOTS);
    }
    buffer_clear(&room);
}

/* The line of the server that takes the writes, which after a failover is not `p` itself. */
static struct cluster_node read_own_node(struct primary *p)
{
    struct buffer room = {.memory = &p->outcome->memory};
    struct bytes rest = ask_nodes(p, &room);
    struct cluster_node node = {};

    while (!node.is_myself && next_node(p, &rest, &node)) {
    }
    buffer_clear(&room);
    return node;
}

void sources_open_servers(struct sources *s, struct primary *seed, bool wants_one_primary)
{
    (void)primary_read_info(seed, seed->outcome);
    s->is_cluster = seed->info.is_cluster;
    s->is_one_primary = s->is_cluster && wants_one_primary;
    if (seed->info.is_sentinel) {
        (void)outcome_fail(seed->outcome, AVO_USAGE, "%s is a Sentinel; name its primary",
                           seed->name);
    } else if (s->is_cluster && !wants_one_primary) {
        add_primaries(s, seed);
    } else if (s->is_cluster && lineage_read(seed, seed->outcome)) {
        add_server(s, seed, &(struct cluster_node){.slots_hash = read_own_node(seed).slots_hash});
    } else {
        add_server(s, seed, &(struct cluster_node){});
    }
    primary_close(seed);
}

/* ---- snapshots ---- */

/* The snapshots are not of one instant, so a key that moves could be in none of them. */
static void check_slots(struct source *one)
{
    struct primary *p = &one->server;
    struct outcome why = {};

    if (!lineage_await_primary(p, &why)) {
        (void)outcome_fail(p->outcome, why.status, "%s", why.why);
        return;
    }
    const struct cluster_node node = read_own_node(p);

    if (!node.is_myself || node.is_moving_slots || node.slots_hash != one->slots_hash) {
        (void)outcome_fail(p->outcome, AVO_UNAVAILABLE,
                           "the slots of %s have changed or are moving; try again when the "
                           "resharding or failover is over",
                           p->name);
    }
}

/* A replica must have all that its primary had when the command began. */
static bool is_current(struct primary *p)
{
    struct outcome why = {};

    return (primary_sample(p, &why) && (!p->info.is_replica || lineage_await_primary(p, &why))) ||
           outcome_fail(p->outcome, why.status, "%s", why.why);
}

static bool stop_at_binary_json(void *is_found, const struct rdb_item *item)
{
    *(bool *)is_found = item->what == RDB_FOREIGN && item->is_binary_json;
    return !*(bool *)is_found;
}

/* Only JSON.GET gives the text of such documents. The snapshots of older servers have none. */
static bool has_binary_json(struct source *one, struct gateway_child *child)
{
    enum { FIRST_MAJOR_VERSION = 8 };
    bool is_found = false;

    if (one->server.info.major_version >= FIRST_MAJOR_VERSION) {
        (void)snapshot_read(&one->snapshot, child, stop_at_binary_json, &is_found);
    }
    return is_found;
}

static void fetch(struct source *one, bool follows, struct gateway_child *child)
{
    struct primary *p = &one->server;
    struct outcome refusal = {0};

    snapshot_discard(&one->snapshot);
    one->snapshot.name = p->name;
    p->is_followed = follows;
    if (!is_current(p)) {
        return;
    }
    if (!p->options->scans && !p->is_scanned && primary_request_snapshot(p, &refusal)) {
        if (primary_receive_snapshot(p, &one->snapshot.spool) && !follows &&
            has_binary_json(one, child)) {
            primary_stop_stream(p);
            snapshot_discard(&one->snapshot);
            primary_scan(p, &one->snapshot.spool);
        }
    } else if (follows) {
        (void)outcome_fail(p->outcome, refusal.status,
                           "%s; if it permits no replicas, stop its writers and give --once, which "
                           "then uses SCAN and DUMP",
                           refusal.why);
    } else {
        primary_scan(p, &one->snapshot.spool);
    }
    one->snapshot.skew_ms = p->skew_ms;
    one->snapshot.field_skew_ms = p->skew_ms + child->cluster_skew_ms;
    if (!follows) {
        primary_stop_stream(p);
    }
}

void sources_fetch(struct sources *s, bool follows)
{
    struct outcome *o = s->child->outcome;

    child_read_clock(s->child);
    for (size_t i = 0; i < s->n && outcome_is_good(o); i++) {
        fetch(&s->at[i], follows, s->child);
    }
    sources_check_slots(s);
}

/* A FLUSHALL or a lost connection ends a snapshot, which is no reason to end the import. */
static bool fetch_again(struct source *one)
{
    struct primary second;
    struct outcome attempt;
    bool is_fetched;

    outcome_init(&attempt);
    primary_init_like(&second, &one->server, &one->server.address);
    second.outcome = &attempt;
    snapshot_discard(&one->snapshot);
    is_fetched = primary_request_snapshot(&second, &attempt) &&
                 primary_receive_snapshot(&second, &one->snapshot.spool) &&
                 strcmp(second.history, one->server.history) == 0 &&
                 second.received >= one->server.applied;
    one->follow.goal = second.received;
    one->server.needed = is_fetched ? second.received : one->server.needed;
    primary_close(&second);
    return is_fetched;
}

bool sources_fetch_again(struct sources *s)
{
    enum { ATTEMPTS = 3 };
    size_t fetched_n = 0;

    for (int failures = 0;
         fetched_n < s->n && failures < ATTEMPTS && outcome_is_good(s->child->outcome);) {
        if (fetch_again(&s->at[fetched_n])) {
            fetched_n++;
        } else {
            failures++;
        }
    }
    for (size_t i = 0; fetched_n < s->n && i < s->n; i++) {
        snapshot_discard(&s->at[i].snapshot);
        s->at[i].follow.goal = INT64_MAX;
    }
    sources_check_slots(s);
    return fetched_n == s->n;
}

void sources_check_slots(struct sources *s)
{
    struct outcome *o = s->child->outcome;

    for (size_t i = 0; i < s->n && s->is_cluster && outcome_is_good(o); i++) {
        check_slots(&s->at[i]);
    }
}

void sources_close(struct sources *s)
{
    for (size_t i = 0; i < s->n; i++) {
        snapshot_discard(&s->at[i].snapshot);
        buffer_clear(&s->at[i].follow.input);
        primary_close(&s->at[i].server);
    }
    free(s->at);
}
