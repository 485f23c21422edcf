// SPDX-License-Identifier: Apache-2.0
/* Draws publishers, subscribers and the pauses of their gateways, and checks what arrives. */
#include "sim/redis/subscribers.h"

#include "gateway/resp/word.h"
#include "sim/grow.h"
#include "sim/pick.h"
#include "sim/redis/load.h"

static const uint64_t MS = UINT64_C(1000000);

enum {
    CHANNELS = 2,
    PUBLISHERS_MAX = 4,
    TEXT_MAX = 60000,
    SOCKET_BYTES = 256 << 10,
    TRICKLE_BYTES = 16,   /* in a step; every second of the stuck subscribers reads so much */
    SLOW_BYTES = 2 << 10, /* in a step; such a subscriber may be closed after long waits */
    SLOW_WAITS_MS = 2000,
    BURST_BYTES = 100000,
    SCRIPT_BYTES = 30000, /* All scripts together have a quarter of the memory. */
    BURST_MESSAGES = 400,
    MEMORY_CONSTANT = 384 << 10,
    PAUSE_MAX_MS = 3000,
    STANDSTILL_MS = 10000, /* without the long pauses */
};

static const char *const channel_names[CHANNELS] = {"a", "b"};
static const char SCRIPT[] = "for i = 0, ARGV[3] - 1 do redis.call('publish', ARGV[1], "
                             "ARGV[2] + i .. ARGV[4]) end return 0";

struct client {
    struct proxy *gateway;
    size_t session;
    struct buffer input;
    uint32_t replies_due;
};

/* Its messages are its next number, a blank, its index, and padding. */
struct publisher {
    struct client client;
    unsigned channel;
    bool uses_script;
    uint32_t text_n, sent_n, total_n;
};

struct subscriber {
    struct client client;
    unsigned channels;  /* as bits */
    size_t step_bytes;  /* It reads so much in a step; 0: it is stuck. */
    size_t socket_free; /* It grows also while the gateway does not run. */
    uint32_t heard_n[PUBLISHERS_MAX];
};

struct subscribers {
    struct run *run;
    struct prng prng;
    struct allocator allocator;
    struct memory memory;
    struct proxy *const *gateways;
    size_t gateways_n, publishers_n, subscribers_n;
    struct publisher publishers[PUBLISHERS_MAX];
    struct subscriber subscribers[REDIS_GATEWAYS_MAX * SUBSCRIBERS_SESSIONS];
    bool has_subscribed, is_sharded, is_throttled;
    uint32_t pause_chance; /* in 1/10,000, at each step */
    uint64_t moved_ns;     /* when a byte was last read, plus the long pauses since */
    uint64_t calm_until_ns;
    uint8_t text[TEXT_MAX];
};

static uint64_t now_ns(const struct subscribers *all)
{
    return all->run->world.now_ns;
}

static void send(struct client *c, const struct bytes *words, size_t n)
{
    proxy_command(c->gateway, words, n);
    c->replies_due++;
}

static size_t receive(struct subscribers *all, struct client *c, size_t most)
{
    const size_t n = proxy_read(c->gateway, c->session, &c->input, most);

    if (n > 0) {
        all->moved_ns = now_ns(all);
    }
    return n;
}

/* ---- publishers ---- */

static void send_burst(struct subscribers *all, struct publisher *p)
{
    const struct bytes channel = word_of(channel_names[p->channel]);
    const uint32_t most = (p->uses_script ? SCRIPT_BYTES : BURST_BYTES) / p->text_n;
    uint32_t n = 1 + (uint32_t)prng_below(&all->prng, BURST_MESSAGES);
    uint8_t digits[2][WORD_INTEGER_MAX];

    n = n < most ? n : most;
    memset(all->text, '.', p->text_n);
    all->text[WORD_INTEGER_MAX] = ' ';
    all->text[WORD_INTEGER_MAX + 1] = (uint8_t)(p - all->publishers);
    if (p->uses_script) {
        const struct bytes rest = {all->text + WORD_INTEGER_MAX, p->text_n - WORD_INTEGER_MAX};

        send(&p->client,
             (struct bytes[]){word_of("eval"), word_of(SCRIPT), word_of("0"), channel,
                              word_from_integer(p->sent_n, digits[0]),
                              word_from_integer(n, digits[1]), rest},
             7);
    }
    for (uint32_t i = 0; !p->uses_script && i < n; i++) {
        const struct bytes number = word_from_integer(p->sent_n + i, digits[0]);
        const size_t start = WORD_INTEGER_MAX - number.n;

        bytes_copy(all->text + start, number);
        send(&p->client,
             (struct bytes[]){word_of(all->is_sharded ? "spublish" : "publish"),
                              channel,
                              {all->text + start, p->text_n - start}},
             3);
    }
    p->sent_n += n;
    proxy_send(p->client.gateway, p->client.session);
}

/* PUB-17 */
static bool may_be_closed(const struct subscriber *s)
{
    return s->step_bytes <= SLOW_BYTES &&
           proxy_counters(s->client.gateway)->subscriber_wait_ms >= SLOW_WAITS_MS;
}

/* A gateway may begin a new term after a long pause. The new broker delivers to the other gateways
 * before it can count their subscribers (PUB-12), as the manual says of PUBLISH. */
static int64_t count_readers(const struct subscribers *all, const struct publisher *p)
{
    const bool may_omit_others = now_ns(all) < all->calm_until_ns;
    int64_t n = 0;

    for (const struct subscriber *s = all->subscribers; s < all->subscribers + all->subscribers_n;
         s++) {
        n += s->step_bytes > 0 && !may_be_closed(s) && (s->channels >> p->channel & 1) != 0 &&
             (!may_omit_others || s->client.gateway == p->client.gateway);
    }
    return n;
}

static bool step_publisher(struct subscribers *all, struct publisher *p)
{
    struct client *c = &p->client;
    struct proxy_reply reply;
    int64_t counted;

    (void)receive(all, c, SIZE_MAX);
    while (buffer_length(&c->input) > 0 && proxy_parse(buffer_bytes(&c->input), &reply)) {
        const struct bytes text = {buffer_bytes(&c->input).p + 1, reply.length - 3};

        if (!word_to_integer(text, &counted) ||
            (!p->uses_script && counted < count_readers(all, p))) {
            run_fault(all->run, VERDICT_WRONG, "a publisher is told: %.*s", (int)text.n, text.p);
        }
        buffer_drop(&c->input, reply.length);
        c->replies_due--;
    }
    if (c->replies_due == 0 && p->sent_n < p->total_n) {
        send_burst(all, p);
    }
    return c->replies_due > 0;
}

/* ---- subscribers ---- */

static void subscribe(struct subscribers *all, struct subscriber *s)
{
    const char *verb = prng_chance(&all->prng, 1, 3) ? "psubscribe" : "subscribe";

    if (prng_chance(&all->prng, 1, 2)) {
        send(&s->client, (struct bytes[]){word_of("hello"), word_of("3")}, 2);
    }
    for (unsigned i = 0; i < CHANNELS; i++) {
        if ((s->channels >> i & 1) != 0) {
            send(&s->client,
                 (struct bytes[]){word_of(all->is_sharded ? "ssubscribe" : verb),
                                  word_of(channel_names[i])},
                 2);
        }
    }
    proxy_send(s->client.gateway, s->client.session);
}

static void hear(struct subscribers *all, struct subscriber *s, struct bytes text)
{
    const uint8_t *blank = text.n == 0 ? NULL : memchr(text.p, ' ', text.n);
    int64_t number;

    if (blank == NULL || blank[1] >= all->publishers_n ||
        !word_to_integer((struct bytes){text.p, (size_t)(blank - text.p)}, &number) ||
        number != s->heard_n[blank[1]]++ || text.p[text.n - 1] != '.') {
        run_fault(all->run, VERDICT_WRONG, "subscriber %td gets a message out of order",
                  s - all->subscribers);
    }
}

static bool step_subscriber(struct subscribers *all, struct subscriber *s)
{
    struct client *c = &s->client;
    struct proxy_reply reply;
    bool lacks = false;

    if (s->step_bytes == 0 && c->replies_due == 0) {
        (void)proxy_read(c->gateway, c->session, &c->input, c->session % 2 * TRICKLE_BYTES);
        return false;
    }
    s->socket_free += c->replies_due > 0 ? SOCKET_BYTES : s->step_bytes;
    s->socket_free = s->socket_free < SOCKET_BYTES ? s->socket_free : SOCKET_BYTES;
    s->socket_free -= receive(all, c, s->socket_free);
    while (buffer_length(&c->input) > 0 && proxy_parse(buffer_bytes(&c->input), &reply)) {
        if (c->replies_due > 0) {
            c->replies_due--;
        } else {
            hear(all, s, reply.leaves[reply.leaves_n - 1]);
        }
        buffer_drop(&c->input, reply.length);
    }
    if (proxy_has_closed(c->gateway, c->session) && may_be_closed(s)) {
        s->step_bytes = 0;
    } else if (proxy_has_closed(c->gateway, c->session)) {
        run_fault(all->run, VERDICT_WRONG, "subscriber %td is closed, although it reads",
                  s - all->subscribers);
    }
    for (size_t i = 0; i < all->publishers_n; i++) {
        const struct publisher *p = &all->publishers[i];

        lacks |= (s->channels >> p->channel & 1) != 0 && s->heard_n[i] < p->sent_n;
    }
    return lacks || c->replies_due > 0;
}

/* ---- the whole ---- */

/* A throttled gateway runs for 10 ms in every 100. */
static void draw_pauses(struct subscribers *all)
{
    struct proxy *any = all->gateways[prng_below(&all->prng, all->gateways_n)];
    const uint64_t now = now_ns(all);

    if (now > all->calm_until_ns && prng_chance(&all->prng, all->pause_chance, 10000)) {
        proxy_pause(any, now + PICK(&all->prng, 1100, 2000, PAUSE_MAX_MS) * MS);
        all->moved_ns += proxy_paused_until(any) - now;
        all->calm_until_ns = proxy_paused_until(any) + 1000 * MS;
    } else if (all->is_throttled && now > proxy_paused_until(all->gateways[0]) + 10 * MS) {
        proxy_pause(all->gateways[0], now + 90 * MS);
    }
}

bool subscribers_step(struct subscribers *all)
{
    bool is_busy = false;

    for (size_t i = 0; i < all->subscribers_n; i++) {
        is_busy |= step_subscriber(all, &all->subscribers[i]);
    }
    all->has_subscribed |= !is_busy;
    for (size_t i = 0; all->has_subscribed && i < all->publishers_n; i++) {
        is_busy |= step_publisher(all, &all->publishers[i]);
    }
    if (now_ns(all) > all->moved_ns + STANDSTILL_MS * MS) {
        run_fault(all->run, VERDICT_NOT_LIVE, "messages stand still in a healthy cluster");
    }
    if (is_busy && all->has_subscribed) {
        draw_pauses(all);
    }
    return is_busy;
}

void subscribers_check_memory(struct run *r, const struct proxy *gateway)
{
    if (proxy_memory_used(gateway) > SUBSCRIBERS_MEMORY / 4 * 5 + MEMORY_CONSTANT) {
        run_fault(r, VERDICT_WRONG, "a gateway with a --memory of %d KiB uses %zu",
                  SUBSCRIBERS_MEMORY >> 10, proxy_memory_used(gateway) >> 10);
    }
}

static void draw_subscribers(struct subscribers *all, struct proxy *gateway, size_t first_session)
{
    struct prng *p = &all->prng;
    const size_t n = PICK(p, 1, 4, SUBSCRIBERS_SESSIONS - PUBLISHERS_MAX);
    const size_t stuck_n = PICK(p, 0, 0, 1, 3);

    for (size_t i = 0; i < n; i++) {
        struct subscriber *s = &all->subscribers[all->subscribers_n++];

        s->client = (struct client){gateway, first_session + i, .input.memory = &all->memory};
        s->channels = (unsigned)PICK(p, 1, 1, 2, 3);
        s->step_bytes = i < stuck_n ? 0 : PICK(p, SLOW_BYTES, 16 << 10, 1 << 20);
        subscribe(all, s);
    }
}

struct subscribers *subscribers_open(struct run *r, struct proxy *const *gateways, size_t n,
                                     size_t first_session)
{
    struct subscribers *all = zeroed(1, sizeof(*all));
    struct prng *p = &all->prng;

    all->run = r;
    all->prng.state = r->seed ^ 0x73756273;
    all->allocator = (struct allocator){.take = malloc, .give = free, .limit = SIZE_MAX};
    all->memory = (struct memory){.allocator = &all->allocator, .limit = SIZE_MAX};
    all->gateways = gateways;
    all->gateways_n = n;
    all->is_sharded = prng_chance(p, 1, 5);
    all->is_throttled = prng_chance(p, 1, 4);
    all->pause_chance = (uint32_t)PICK(p, 0, 10, 100);
    all->publishers_n = 1 + prng_below(p, PUBLISHERS_MAX);
    for (size_t i = 0; i < all->publishers_n; i++) {
        struct publisher *one = &all->publishers[i];

        one->client = (struct client){gateways[prng_below(p, n)], first_session + i,
                                      .input.memory = &all->memory};
        one->channel = (unsigned)prng_below(p, CHANNELS);
        one->uses_script = !all->is_sharded && prng_chance(p, 1, 3);
        one->text_n = (uint32_t)PICK(p, 32, 500, 3000, one->uses_script ? 32 : TEXT_MAX);
        one->total_n = 2 * SUBSCRIBERS_MEMORY / (one->text_n + 300);
    }
    for (size_t i = 0; i < n; i++) {
        draw_subscribers(all, gateways[i], first_session + PUBLISHERS_MAX);
    }
    return all;
}

void subscribers_close(struct subscribers *all)
{
    for (size_t i = 0; all != NULL && i < all->publishers_n; i++) {
        buffer_clear(&all->publishers[i].client.input);
    }
    for (size_t i = 0; all != NULL && i < all->subscribers_n; i++) {
        buffer_clear(&all->subscribers[i].client.input);
    }
    free(all);
}
