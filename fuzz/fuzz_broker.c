// SPDX-License-Identifier: Apache-2.0
/* Requests of any clients at one broker, with acknowledgements and pauses between them. Its answers
 * and pushes have to decode. */
#include "common/check.h"
#include "trusted/broker/broker.h"

#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { HEAP_BYTES = 2 << 20, SESSIONS = 4, LIMITED = 1, PUSH_MAX = 1 << 17 };

static const struct access *rules_of(void *arg, uint32_t session)
{
    static const struct access all;

    return session == LIMITED ? arg : &all;
}

static bool push(void *arg, uint32_t listener, uint32_t session, struct bytes messages)
{
    static uint8_t body[PUSH_MAX] = {CHANNEL_PUSH};

    (void)arg;
    (void)session;
    CHECK(listener < BROKER_LISTENERS_MAX && messages.n < sizeof(body));
    bytes_copy(body + 1, messages);
    CHECK(channel_push_decode((struct bytes){body, 1 + messages.n}, &messages) == OK);
    return true;
}

static void cancel(void *arg, uint32_t listener)
{
    (void)arg;
    (void)listener;
}

static void serve(struct broker *b, uint64_t now_ns, uint32_t session, struct bytes body)
{
    static uint8_t room[2 * CHANNEL_ITEMS_BYTES];
    struct channel_request m;
    struct channel_answer answer;
    struct bytes pushed;

    (void)channel_answer_decode(body, &answer);
    (void)channel_push_decode(body, &pushed);
    if (channel_request_decode(body, &m) == OK) {
        const struct mbytes to = {room, broker_answer_max(&m)};
        const size_t n = broker_serve(b, now_ns, session, &m, to);

        CHECK(n <= to.n && channel_answer_decode((struct bytes){room, n}, &answer) == OK);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    void *region = aligned_alloc(4096, HEAP_BYTES);
    struct access limited = {0};
    struct broker_config config = {.budget = 512, .port = {&limited, rules_of, push, cancel}};
    struct reader r = {.rest = {data, size}};
    uint64_t now_ns = 0;
    struct broker *b;

    CHECK(access_add(&limited, "read,write:a") == OK);
    CHECK(heap_init(region, HEAP_BYTES, &config.heap) == OK);
    b = broker_new(&config);
    while (!r.failed && r.rest.n > 0) {
        const uint8_t step = get_u8(&r);

        now_ns += (uint64_t)(step >> 4) * 400000000;
        if ((step & 8) != 0) {
            broker_pushed(b, now_ns, step % SESSIONS, (step & 4) != 0);
        } else {
            serve(b, now_ns, step % SESSIONS, get_bytes(&r, get_u16(&r)));
        }
        broker_send(b);
    }
    broker_free(b);
    heap_fini(config.heap);
    free(region);
    return 0;
}
