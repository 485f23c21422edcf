// SPDX-License-Identifier: Apache-2.0
/*
 * What an operation costs apart from the kernel: the client's machine and three replicas,
 * production objects, in one thread, joined by a queue of datagrams, with time and randomness of
 * their own. Two runs do the same. scripts/instructions runs it under callgrind, which counts from
 * when operation_cost_measured() is entered.
 *
 *   operation_cost WORKLOAD DEPTH OPERATIONS
 *
 * In a workload with a request the client is a gateway, and one operation is all of the request.
 * Keys of 16 bytes, values of 64, one coordinator: replica 0. Prints one line of JSON: messages,
 * datagrams and bytes that each end has sent.
 */
#define CLUSTER_CONFIGURE(config, node)                                                            \
    ((config)->clock_ns = ABD_CLOCK_NS, (config)->lazy_ns = REPLICA_LAZY_NS)

#include "client/core/core.h"
#include "tests/replica/cluster.h"
#include "tests/replica/cost_gateway.h"

#include <stdcountof.h>
#include <stdio.h>

enum {
    KEYS = 512,
    KEY_LEN = 16,
    VALUE_LEN = 64,
    HEAP = 48 << 20,
    ARENA = 32 << 20,
    DEPTH_MAX = 1024,
    CLIENT_REGION = 64 << 20,
    COORDINATOR = 0,
    ENDS = CLUSTER_NODES + 1,
};

/* One hop, which is also how long a burst gathers. */
static const uint64_t STEP_NS = 10000;

struct sent {
    uint64_t messages, datagrams, bytes;
};

struct workload {
    const char *name;
    enum client_op op;
    bool has_ttl;
    /* For a gateway. Semicolons separate commands. ### stands for a number below KEYS, and # in a
     * reply for the rest of the line. `fill` is sent once for each number before the request. */
    const char *request, *reply, *fill, *fill_reply;
};

#define SET_REQUEST                                                                                \
    "SET value:0000000### 0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
#define NUMBER ":#\r\n"
#define TEXT "$#\r\n#\r\n"

static const struct workload WORKLOADS[] = {
    {.name = "get", .op = CLIENT_GET},
    {.name = "put", .op = CLIENT_PUT},
    {.name = "incr", .op = CLIENT_RMW},
    {.name = "getex", .op = CLIENT_GET, .has_ttl = true},
    {.name = "putex", .op = CLIENT_PUT, .has_ttl = true},
    {.name = "set", .op = CLIENT_PUT, .request = SET_REQUEST, .reply = "+OK\r\n"},
    {.name = "multi",
     .op = CLIENT_RMW,
     .request = "MULTI;INCR count:0000000###;" SET_REQUEST ";EXEC",
     .reply = "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n:#\r\n+OK\r\n"},
    {.name = "string",
     .request = "GET value:0000000###",
     .reply = TEXT,
     .fill = SET_REQUEST,
     .fill_reply = "+OK\r\n"},
    {.name = "hash",
     .request = "HINCRBY h field### 1;HGET h field###",
     .reply = NUMBER TEXT,
     .fill = "HSET h field### 1",
     .fill_reply = NUMBER},
    {.name = "list",
     .request = "LPUSH l item###;RPOP l;LRANGE l 0 1",
     .reply = NUMBER TEXT "*2\r\n" TEXT TEXT,
     .fill = "RPUSH l item###",
     .fill_reply = NUMBER},
    {.name = "members",
     .request = "SREM s member###;SADD s member###;SISMEMBER s member###",
     .reply = NUMBER NUMBER NUMBER,
     .fill = "SADD s member###",
     .fill_reply = NUMBER},
    {.name = "sorted",
     .request = "ZINCRBY z 7 member###;ZRANK z member###",
     .reply = TEXT NUMBER,
     .fill = "ZADD z 1### member###",
     .fill_reply = NUMBER},
    {.name = "stream",
     .request = "XADD x MAXLEN 512 9999-* event ###;XRANGE x - + COUNT 1",
     .reply = TEXT "*1\r\n*2\r\n" TEXT "*2\r\n" TEXT TEXT,
     .fill = "XADD x 9999-* event ###",
     .fill_reply = TEXT},
    {.name = "geo",
     .request = "GEOSEARCH g FROMLONLAT 13.### 52 BYRADIUS 1 km ASC COUNT 1",
     .reply = "*1\r\n" TEXT,
     .fill = "GEOADD g 13.### 52 place###",
     .fill_reply = NUMBER},
    {.name = "hyperloglog",
     .request = "PFADD p visitor###;PFCOUNT p",
     .reply = NUMBER NUMBER,
     .fill = "PFADD p a### b### c### d### e### f###",
     .fill_reply = NUMBER},
    {.name = "bitmap",
     .request = "SETBIT b 1###00 1;GETBIT b 1###00;SETBIT b 1###00 0",
     .reply = NUMBER NUMBER NUMBER,
     .fill = "SETBIT b 8###00 1",
     .fill_reply = NUMBER},
    {.name = "script",
     .request = "EVAL return(redis.call('INCR',KEYS[1])) 1 count:0000000###",
     .reply = NUMBER,
     .fill = "INCR count:0000000###",
     .fill_reply = NUMBER},
};

struct world {
    const struct workload *redis; /* NULL unless the client is a gateway */
    uint8_t requests[KEYS][256];
    size_t request_len;
    const char *reply;
    struct test_cluster c;
    struct core *core;
    enum client_op op;
    uint64_t depth, submitted, done, total;
    uint64_t ttl_ms; /* of every put: getex and putex */
};

static void submit(struct world *w)
{
    uint32_t n = (uint32_t)(w->submitted * 2654435761U % KEYS);
    uint8_t key[KEY_LEN] = {0};
    uint8_t value[VALUE_LEN];
    struct core_request q = {
        .op = w->op, .timeout_ms = 5000, .user = w->submitted, .key = {key, sizeof(key)}};

    memcpy(key, &n, sizeof(n));
    memset(value, 'a' + (int)(w->submitted % 26), sizeof(value));
    if (w->op == CLIENT_PUT) {
        q.value = (struct bytes){value, sizeof(value)};
        q.terms.ttl_ms = w->ttl_ms;
    } else if (w->op == CLIENT_RMW) {
        key[KEY_LEN - 1] = 1; /* numbers beside the values */
        q.rmw = CLIENT_RMW_INCR;
        q.delta = 1;
    }
    CHECK(core_submit(w->core, w->c.now_ns, &q) == OK);
    w->submitted++;
}

/* Appends the word that begins at `text`, and returns its length. */
static size_t put_word(struct writer *to, const char *text, unsigned number)
{
    size_t n = 0;

    while (text[n] != '\0' && text[n] != ' ' && text[n] != ';') {
        n++;
    }
    put_u8(to, '$');
    if (n >= 10) {
        put_u8(to, (uint8_t)('0' + n / 10));
    }
    put_u8(to, (uint8_t)('0' + n % 10));
    put_u8(to, '\r');
    put_u8(to, '\n');
    for (size_t i = 0, unit = 100; i < n; i++) {
        put_u8(to, (uint8_t)(text[i] == '#' ? '0' + number / unit % 10 : (size_t)text[i]));
        unit /= text[i] == '#' ? 10 : 1;
    }
    put_u8(to, '\r');
    put_u8(to, '\n');
    return n;
}

/* Encodes the request for each number beforehand, so that this is not counted. */
static void set_request(struct world *w, const char *request, const char *reply)
{
    w->reply = reply;
    for (unsigned number = 0; number < KEYS; number++) {
        struct writer to = {.to = {w->requests[number], sizeof(w->requests[number])}};

        for (const char *p = request; *p != '\0';) {
            const char *end = p + strcspn(p, ";");
            unsigned words_n = 1;
            char head[16];

            for (const char *q = p; q < end; q++) {
                words_n += *q == ' ';
            }
            put_bytes(&to,
                      (struct bytes){(const uint8_t *)head,
                                     (size_t)snprintf(head, sizeof(head), "*%u\r\n", words_n)});
            while (words_n-- > 0) {
                p += put_word(&to, p, number);
                p += *p != '\0';
            }
        }
        CHECK(!to.failed);
        w->request_len = to.len;
    }
}

static void send_command(struct world *w)
{
    cost_gateway_send(
        (struct bytes){w->requests[w->submitted++ * 2654435761U % KEYS], w->request_len});
}

/* The Redis client sends its next pipeline when it has all replies. */
static void serve_gateway(struct world *w)
{
    if (w->done == w->submitted) {
        while (w->submitted < w->total && w->submitted - w->done < w->depth) {
            send_command(w);
        }
    }
    w->done += cost_gateway_turn(w->c.now_ns, w->reply);
}

static void serve_application(struct world *w)
{
    struct core_completion done;

    while (core_take(w->core, &done)) {
        CHECK(done.status == OK);
        CHECK(w->op != CLIENT_GET || done.value.n == VALUE_LEN);
        w->done++;
    }
    core_release(w->core);
    while (w->submitted < w->total && w->submitted - w->done < w->depth) {
        submit(w);
    }
}

static struct cluster_packet *room(struct world *w)
{
    CHECK(w->c.tail - w->c.head < CLUSTER_QUEUE);
    return &w->c.queue[w->c.tail % CLUSTER_QUEUE];
}

static void post(struct world *w, uint8_t from, struct abi_addr to, size_t len)
{
    struct cluster_packet *p = room(w);

    p->from = from;
    p->to = (uint8_t)(to.port - 1);
    p->len = (uint16_t)len;
    w->c.tail++;
}

/* The three below are what an end does in a turn: takes what has come, works, sends. They are
 * functions of their own so that callgrind tells the ends apart. */

static __attribute__((noinline)) void client_turn(struct world *w, uint64_t end)
{
    struct test_cluster *c = &w->c;
    struct abi_addr to;
    size_t len;

    for (uint64_t i = c->head; i < end; i++) {
        const struct cluster_packet *p = &c->queue[i % CLUSTER_QUEUE];

        if (p->to == CLUSTER_CLIENT) {
            core_receive(w->core, c->now_ns, (struct bytes){p->bytes, p->len},
                         cluster_addr(p->from));
        }
    }
    if (core_deadline(w->core) <= c->now_ns) {
        core_tick(w->core, c->now_ns);
    }
    if (w->redis != NULL) {
        serve_gateway(w);
    } else {
        serve_application(w);
    }
    while (core_transmit(w->core, c->now_ns, (struct mbytes){room(w)->bytes, DATAGRAM_MAX}, &to,
                         &len)) {
        post(w, CLUSTER_CLIENT, to, len);
    }
}

static inline void replica_turn(struct world *w, uint8_t self, uint64_t end)
{
    struct test_cluster *c = &w->c;
    struct replica *r = c->nodes[self].replica;
    struct abi_addr to;
    size_t len;

    for (uint64_t i = c->head; i < end; i++) {
        const struct cluster_packet *p = &c->queue[i % CLUSTER_QUEUE];

        if (p->to == self) {
            replica_receive(r, c->now_ns, (struct bytes){p->bytes, p->len}, cluster_addr(p->from));
        }
    }
    if (replica_deadline(r) <= c->now_ns) {
        replica_tick(r, c->now_ns);
    }
    while (
        replica_transmit(r, c->now_ns, (struct mbytes){room(w)->bytes, DATAGRAM_MAX}, &to, &len)) {
        post(w, self, to, len);
    }
}

static __attribute__((noinline)) void coordinator_turn(struct world *w, uint64_t end)
{
    replica_turn(w, COORDINATOR, end);
}

static __attribute__((noinline)) void member_turn(struct world *w, uint8_t self, uint64_t end)
{
    replica_turn(w, self, end);
}

static void step(struct world *w)
{
    uint64_t end = w->c.tail;

    client_turn(w, end);
    coordinator_turn(w, end);
    for (uint8_t i = 1; i < (uint8_t)CLUSTER_NODES; i++) {
        member_turn(w, i, end);
    }
    w->c.head = end;
    w->c.now_ns += STEP_NS;
}

static void run(struct world *w, enum client_op op, uint64_t depth, uint64_t total)
{
    w->op = op;
    w->depth = depth;
    w->submitted = w->done = 0;
    w->total = total;
    while (w->done < total) {
        step(w);
    }
    /* The copies for the third replica belong to these operations, not to the next ones. */
    w->c.now_ns += REPLICA_LAZY_NS;
    for (int i = 0; i < 3; i++) {
        step(w);
    }
}

/* callgrind is told this name. */
void operation_cost_measured(struct world *w, enum client_op op, uint64_t depth, uint64_t total);
__attribute__((noinline)) void operation_cost_measured(struct world *w, enum client_op op,
                                                       uint64_t depth, uint64_t total)
{
    run(w, op, depth, total);
}

static void sent(const struct world *w, struct sent to[static ENDS])
{
    for (uint8_t i = 0; i < (uint8_t)ENDS; i++) {
        static struct replica_report report; /* large */
        const struct rpc_counters *k = core_rpc_counters(w->core);

        if (i != CLUSTER_CLIENT) {
            replica_report(w->c.nodes[i].replica, &report);
            k = &report.rpc;
        }
        to[i] = (struct sent){k->requests_out + k->responses_out, k->tx_packets, k->tx_bytes};
    }
}

static void open_client(struct world *w)
{
    struct test_cluster *c = &w->c;
    struct core_config k = {.nodes_n = CLUSTER_NODES,
                            .shards_n = 1,
                            .datagram_bytes = DATAGRAM_LOOPBACK,
                            .value_max = VALUE_MAX_DEFAULT,
                            .in_flight_max = DEPTH_MAX,
                            .inner_max = w->redis != NULL ? DEPTH_MAX : 0,
                            .looks = true,
                            .prefer = COORDINATOR + 1};

    c->client_memory = cluster_map(CLIENT_REGION);
    CHECK(heap_init(c->client_memory, CLIENT_REGION, &c->client_heap) == OK);
    c->client_aead = aead_open_impl(aead_best());
    k.heap = c->client_heap;
    k.aead = c->client_aead;
    CHECK(core_init(&k, &w->core) == OK);
    core_set_map(w->core, c->now_ns,
                 &(struct core_map){.groups_n = 1, .at = {(1U << CLUSTER_NODES) - 1}});
    for (uint8_t i = 0; i < (uint8_t)CLUSTER_NODES; i++) {
        struct rpc_session_params p =
            cluster_params(CLUSTER_CLIENT, i, RPC_SLOTS_CLIENT, REPLAY_BITS_CLIENT);
        struct rpc_session_params q =
            cluster_params(i, CLUSTER_CLIENT, RPC_SLOTS_CLIENT, REPLAY_BITS_CLIENT);
        const struct replica_peer guest = {REPLICA_PEER_CLIENT, 0, NULL, 0, 0};

        p.index = q.peer_index = core_index(i, 0, 1);
        q.addr = (struct abi_addr){0};
        CHECK(replica_session_open(c->nodes[i].replica, c->now_ns, &guest, &q) == OK);
        CHECK(core_session_up(w->core, c->now_ns, i, 0, &p) == OK);
    }
}

static void close_client(struct world *w)
{
    core_fini(w->core);
    aead_close_impl(w->c.client_aead);
    heap_fini(w->c.client_heap);
    (void)munmap(w->c.client_memory, CLIENT_REGION);
}

static void print_end(const char *name, const struct sent *before, const struct sent *after)
{
    (void)printf(", \"%s\": {\"messages\": %llu, \"datagrams\": %llu, \"bytes\": %llu}", name,
                 (unsigned long long)(after->messages - before->messages),
                 (unsigned long long)(after->datagrams - before->datagrams),
                 (unsigned long long)(after->bytes - before->bytes));
}

static uint64_t commits_staged(const struct world *w)
{
    static struct replica_report report; /* large */

    replica_report(w->c.nodes[COORDINATOR].replica, &report);
    return report.abd.commits_staged;
}

static const struct workload *find_workload(const char *name)
{
    for (size_t i = 0; i < countof(WORKLOADS); i++) {
        if (strcmp(name, WORKLOADS[i].name) == 0) {
            return &WORKLOADS[i];
        }
    }
    return NULL;
}

int main(int argc, char **argv)
{
    static const char *const ENDS_ARE[] = {"coordinator", "member 1", "member 2", "client"};
    static struct world w;
    struct sent before[ENDS];
    struct sent after[ENDS];
    const struct workload *load = argc == 4 ? find_workload(argv[1]) : NULL;
    uint64_t staged;
    uint64_t depth = argc == 4 ? strtoull(argv[2], NULL, 10) : 0;
    uint64_t total = argc == 4 ? strtoull(argv[3], NULL, 10) : 0;

    if (load == NULL || depth < 1 || depth > DEPTH_MAX || total < 1) {
        (void)fprintf(stderr, "usage: operation_cost WORKLOAD DEPTH OPERATIONS\n");
        return 2;
    }
    w.ttl_ms = load->has_ttl ? 3600000 : 0;
    w.redis = load->request != NULL ? load : NULL;
    cluster_open_replicas(&w.c, DATAGRAM_LOOPBACK, HEAP, ARENA);
    open_client(&w);
    if (w.redis != NULL) {
        cost_gateway_open(w.core, w.c.client_heap, w.c.now_ns);
    }
    if (load->fill != NULL) {
        set_request(&w, load->fill, load->fill_reply);
    } else if (load->request != NULL) {
        set_request(&w, load->request, load->reply);
    }
    run(&w, CLIENT_PUT, 64, KEYS);
    if (load->fill != NULL) {
        set_request(&w, load->request, load->reply);
    }
    /* What is done only once: first touches, and that numbers come into being. */
    run(&w, load->op, depth, load->op == CLIENT_RMW ? (uint64_t)KEYS : depth);
    sent(&w, before);
    staged = commits_staged(&w);
    operation_cost_measured(&w, load->op, depth, total);
    if (w.redis != NULL && load->op == CLIENT_RMW) {
        CHECK(commits_staged(&w) - staged >= total / depth);
    }
    sent(&w, after);
    (void)printf("{\"op\": \"%s\", \"depth\": %llu, \"operations\": %llu, \"aead\": \"%s\"",
                 argv[1], (unsigned long long)depth, (unsigned long long)total,
                 aead_name(w.c.client_aead));
    for (unsigned i = 0; i < ENDS; i++) {
        print_end(ENDS_ARE[i], &before[i], &after[i]);
    }
    (void)printf("}\n");
    if (w.redis != NULL) {
        cost_gateway_close();
    }
    close_client(&w);
    cluster_close_replicas(&w.c);
    return 0;
}
