// SPDX-License-Identifier: Apache-2.0
/* Requests and replies of the other stores: a comparison with a client that miscounts means
 * nothing. */
#include "bench/peers/protobuf.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

static const struct avo_rmw get = {.op = AVO_GET, .key = "k1", .key_len = 2},
                            put = {.op = AVO_PUT,
                                   .key = "k1",
                                   .key_len = 2,
                                   .value = "a\r\nb",
                                   .value_len = 4};

static void assert_request(const struct peer_protocol *p, const struct avo_rmw *op,
                           const char *want)
{
    struct peer_buffer out = {0};

    assert_true(p->request(&out, op));
    assert_int_equal(out.n, strlen(want));
    assert_memory_equal(out.p, want, out.n);
    peer_buffer_free(&out);
}

static bool request_as_hset(struct peer_buffer *out, const struct avo_rmw *op)
{
    return peer_redis_request_as(out, "HSET,KEY,KEYS,VALUE", op);
}

/* The reply is taken when it is whole, and not a byte before; what follows is left alone. */
static struct peer_reply assert_reply(const struct peer_protocol *p, const char *text)
{
    struct peer_reply r;
    size_t n = strlen(text);
    char *joined = NULL;
    const uint8_t *copy;

    assert_int_equal(asprintf(&joined, "%s+next", text), n + 5);
    copy = (const uint8_t *)joined;
    for (size_t i = 0; i < n; i++) {
        assert_int_equal(p->reply(copy, i, &r), 0);
    }
    assert_int_equal(p->reply(copy, n + 5, &r), 1);
    assert_int_equal(r.used, n);
    if (r.value != NULL) {
        r.value = (const uint8_t *)text + (r.value - copy);
    }
    free(joined);
    return r;
}

static void test_redis(void **state)
{
    struct peer_reply r;

    (void)state;
    assert_request(&peer_redis, &get, "*2\r\n$3\r\nGET\r\n$2\r\nk1\r\n");
    assert_request(&peer_redis, &put, "*3\r\n$3\r\nSET\r\n$2\r\nk1\r\n$4\r\na\r\nb\r\n");
    assert_request(&(struct peer_protocol){.request = request_as_hset}, &put,
                   "*4\r\n$4\r\nHSET\r\n$2\r\nk1\r\n$4\r\nKEYS\r\n$4\r\na\r\nb\r\n");
    assert_int_equal(assert_reply(&peer_redis, "+OK\r\n").status, AVO_OK);
    assert_int_equal(assert_reply(&peer_redis, "-ERR no\r\n").status, AVO_REFUSED);
    assert_int_equal(assert_reply(&peer_redis, "-OVERLOADED wait\r\n").status, AVO_BUSY);
    assert_int_equal(assert_reply(&peer_redis, "-CLUSTERDOWN no\r\n").status, AVO_UNAVAILABLE);
    assert_int_equal(assert_reply(&peer_redis, "$-1\r\n").status, AVO_NOT_FOUND);
    assert_int_equal(assert_reply(&peer_redis, ":2\r\n").number, 2);
    assert_int_equal(assert_reply(&peer_redis, "*2\r\n:1\r\n:12\r\n").number, 12);
    assert_int_equal(peer_redis.reply((const uint8_t *)"*2\r\n:0\r\n:1\r\n", 12, &r), -1);
    r = assert_reply(&peer_redis, "$4\r\na\r\nb\r\n");
    assert_int_equal(r.value_len, 4);
    assert_memory_equal(r.value, "a\r\nb", 4);
    assert_int_equal(peer_redis.reply((const uint8_t *)"?what\r\n", 7, &r), -1);
}

static void test_memcached(void **state)
{
    struct peer_reply r;

    (void)state;
    assert_request(&peer_memcached, &get, "get k1\r\n");
    assert_request(&peer_memcached, &put, "set k1 0 0 4\r\na\r\nb\r\n");
    assert_int_equal(assert_reply(&peer_memcached, "STORED\r\n").status, AVO_OK);
    assert_int_equal(assert_reply(&peer_memcached, "END\r\n").status, AVO_NOT_FOUND);
    assert_int_equal(assert_reply(&peer_memcached, "SERVER_ERROR out of memory\r\n").status,
                     AVO_REFUSED);
    r = assert_reply(&peer_memcached, "VALUE k1 0 4\r\na\r\nb\r\nEND\r\n");
    assert_int_equal(r.value_len, 4);
    assert_memory_equal(r.value, "a\r\nb", 4);
}

static void test_protobuf(void **state)
{
    static const uint8_t wanted[] = {0x12, 2, 'h', 'i', 0x1a, 3, 0x08, 0x96, 0x01};
    struct peer_buffer m = {0};

    (void)state;
    assert_true(protobuf_add_bytes(&m, 2, "hi", 2) && protobuf_add_number(&m, 1, 150) &&
                protobuf_wrap(&m, 3, 4));
    assert_int_equal(m.n, sizeof(wanted));
    assert_memory_equal(m.p, wanted, m.n);
    for (size_t n = 0; n <= m.n; n++) {
        struct bytes inner = protobuf_find((struct bytes){m.p, n}, 3).bytes;

        assert_int_equal(protobuf_find(inner, 1).number, n == m.n ? 150 : 0);
    }
    peer_buffer_free(&m);
}

static void test_url(void **state)
{
    struct peer_url u;
    char why[256];

    (void)state;
    assert_true(peer_url_parse("redis://a:1,b:2?ca=/c.pem&wait=1&every=16", &u, why, sizeof(why)));
    assert_int_equal(u.servers_n, 2);
    assert_string_equal(u.hosts[1], "b");
    assert_string_equal(u.ports[1], "2");
    assert_string_equal(u.ca, "/c.pem");
    assert_int_equal(u.wait, 1);
    assert_int_equal(u.every, 16);
    assert_false(peer_url_parse("redis://", &u, why, sizeof(why)));
    assert_false(peer_url_parse("redis://a", &u, why, sizeof(why)));
    assert_false(peer_url_parse("redis://a:1?every=0", &u, why, sizeof(why)));
    assert_false(peer_url_parse("redis://a:1?what=1", &u, why, sizeof(why)));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_redis),
        cmocka_unit_test(test_memcached),
        cmocka_unit_test(test_protobuf),
        cmocka_unit_test(test_url),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
