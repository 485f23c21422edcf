// SPDX-License-Identifier: Apache-2.0
#include "admin/redis/sources.h"

#include <stdlib.h>

enum { SLOTS = 16384, FIELDS_BEFORE_SLOTS = 5 };

/* ---- CLUSTER NODES ---- */

static struct bytes cut(struct bytes *rest, char separator)
{
    const uint8_t *at = rest->n == 0 ? NULL : memchr(rest->p, separator, rest->n);
    const struct bytes part = {rest->p, at == NULL ? rest->n : (size_t)(at - rest->p)};

    *rest = at == NULL ? word_of("") : (struct bytes){at + 1, rest->n - part.n - 1};
    return part;
}

/* The form is IP:PORT@BUS[,NAME[,...]], and an IPv6 address has no brackets. */
static bool parse_address(struct bytes text, bool prefers_name, struct cluster_node *ret)
{
    struct bytes addresses = cut(&text, ',');
    const struct bytes name = cut(&text, ','), address = cut(&addresses, '@');
    const uint8_t *colon = address.n == 0 ? NULL : memrchr(address.p, ':', address.n);
    struct bytes host = {address.p, colon == NULL ? 0 : (size_t)(colon - address.p)};
    int64_t port;

    if (colon == NULL ||
        !word_to_integer((struct bytes){colon + 1, address.n - host.n - 1}, &port)) {
        return false;
    }
    host = prefers_name && name.n > 0 ? name : host;
    for (size_t i = 0; i < host.n; i++) {
        if (i + 1 == sizeof(ret->host) || host.p[i] <= ' ' || host.p[i] > '~') {
            return false;
        }
        ret->host[i] = (char)host.p[i];
    }
    ret->port = (uint16_t)port;
    return ret->port == port;
}

bool cluster_node_parse(struct bytes line, bool prefers_name, struct cluster_node *ret)
{
    memset(ret, 0, sizeof(*ret));
    (void)cut(&line, ' ');
    if (!parse_address(cut(&line, ' '), prefers_name, ret)) {
        return false;
    }
    ret->is_myself = word_has_prefix(cut(&line, ' '), word_of("myself"));
    for (int i = 0; i < FIELDS_BEFORE_SLOTS; i++) {
        (void)cut(&line, ' ');
    }
    ret->slots_hash = siphash((const uint8_t[SIPHASH_KEY_LEN]){0}, line);
    while (line.n > 0 && line.p[0] != '[' && ret->slots_n <= SLOTS) {
        struct bytes range = cut(&line, ' ');
        const struct bytes from = cut(&range, '-');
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
    return word_of(primary_ask(p, room, WORDS(word_of("CLUSTER"), word_of("NODES"))));
}

static bool next_node(const struct primary *p, struct bytes *rest, struct cluster_node *ret)
{
    struct bytes line = cut(rest, '\n');

    if (line.n == 0) {
        return false;
    }
    if (!cluster_node_parse(cut(&line, '\r'), p->tls != NULL, ret)) {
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
        primary_init_like(&one->server, seed, node->host[0] != '\0' ? node->host : seed->host,
                          node->host[0] != '\0' ? node->port : seed->port);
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

void sources_open_servers(struct sources *s, struct primary *seed, bool wants_one_primary)
{
    struct buffer room = {.memory = &seed->outcome->memory};
    const char *info = primary_ask(seed, &room, WORDS(word_of("INFO")));

    s->is_cluster = strstr(info, "\ncluster_enabled:1") != NULL;
    s->is_one_primary = s->is_cluster && wants_one_primary;
    if (strstr(info, "_mode:sentinel") != NULL) {
        (void)outcome_fail(seed->outcome, AVO_USAGE, "%s is a Sentinel; name its primary",
                           seed->name);
    } else if (s->is_cluster && !wants_one_primary) {
        add_primaries(s, seed);
    } else if (strstr(info, "\nmaster_link_status:down") != NULL) {
        (void)outcome_fail(
            seed->outcome, AVO_UNAVAILABLE,
            "%s is a replica that has lost its primary, so its data may be stale; name the primary",
            seed->name);
    } else {
        add_server(s, seed, &(struct cluster_node){0});
    }
    buffer_clear(&room);
    primary_close(seed);
}

/* ---- snapshots ---- */

/* The snapshots are not of one instant, so a key that moves could be in none of them. */
static void check_slots(struct source *one)
{
    struct primary *p = &one->server;
    struct buffer room = {.memory = &p->outcome->memory};
    struct bytes rest = ask_nodes(p, &room);
    struct cluster_node node = {0};

    while (!node.is_myself && next_node(p, &rest, &node)) {
    }
    if (!node.is_myself || node.is_moving_slots || node.slots_hash != one->slots_hash) {
        (void)outcome_fail(p->outcome, AVO_UNAVAILABLE,
                           "the slots of %s have changed or are moving; try again when the "
                           "resharding or failover is over",
                           p->name);
    }
    buffer_clear(&room);
}

static void fetch(struct source *one, bool follows)
{
    struct primary *p = &one->server;
    struct outcome refusal = {0};

    snapshot_discard(&one->snapshot);
    one->snapshot.name = p->name;
    if (!p->options->scans && !p->is_scanned && primary_request_snapshot(p, &refusal)) {
        (void)primary_receive_snapshot(p, &one->snapshot.spool);
    } else if (follows) {
        (void)outcome_fail(p->outcome, refusal.status,
                           "%s; if it permits no replicas, stop its writers and give --once, which "
                           "then uses SCAN and DUMP",
                           refusal.why);
    } else {
        primary_scan(p, &one->snapshot.spool);
    }
    if (!follows) {
        primary_stop_stream(p);
    }
}

void sources_fetch(struct sources *s, bool follows)
{
    struct outcome *o = s->child->outcome;

    for (size_t i = 0; i < s->n; i++) {
        primary_stop_stream(&s->at[i].server);
    }
    for (size_t i = 0; i < s->n && outcome_is_good(o); i++) {
        fetch(&s->at[i], follows);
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
    primary_init_like(&second, &one->server, one->server.host, one->server.port);
    second.outcome = &attempt;
    snapshot_discard(&one->snapshot);
    is_fetched = primary_request_snapshot(&second, &attempt) &&
                 primary_receive_snapshot(&second, &one->snapshot.spool) &&
                 strcmp(second.history, one->server.history) == 0 &&
                 second.received >= one->server.applied;
    one->follow.goal = second.received;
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

    for (size_t i = 0; i < s->n && s->is_cluster && !s->is_one_primary && outcome_is_good(o); i++) {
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
