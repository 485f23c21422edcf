// SPDX-License-Identifier: Apache-2.0
/* Both ends of links in shared memory in one thread, with time as an argument. */
#include "common/prng.h"
#include "host/shm/shm_internal.h"

#include <fcntl.h>
#include <poll.h>
#include <setjmp.h>
#include <stdarg.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cmocka.h>

static const struct abi_addr SHARD = {.family = 4, .port = 7000, .ip = {127, 0, 0, 1}};
static const struct abi_addr CLIENT = {.family = 4, .port = 40000, .ip = {127, 0, 0, 1}};
static const struct bytes HELLO = {(const uint8_t *)"hello", 5};

static struct shm *shard, *client;
static uint64_t now_ns;
static uint8_t invitation[SHM_INVITATION_BYTES], buffer[SHM_BURST_BYTES];
static struct abi_packet packets[BURST_MAX];

static bool draws_ones_once;

/* Takes the place of libc's, so that a test can choose the name of a shard. */
ssize_t getrandom(void *to, size_t n, unsigned flags);

ssize_t getrandom(void *to, size_t n, unsigned flags)
{
    if (!draws_ones_once) {
        return syscall(SYS_getrandom, to, n, flags);
    }
    draws_ones_once = false;
    memset(to, 0xff, n);
    return (ssize_t)n;
}

static int open_ends(void **state)
{
    int udp = socket(AF_INET, SOCK_DGRAM, 0);

    (void)state;
    shard = shm_open_beside(udp);
    client = shm_open_beside(udp);
    return shm_listen(shard, 0) ? 0 : -1;
}

static int close_ends(void **state)
{
    (void)state;
    (void)close(shard->udp);
    shm_close(shard);
    shm_close(client);
    return 0;
}

static void serve_after(uint64_t ns)
{
    now_ns += ns;
    for (int i = 0; i < 3; i++) {
        (void)shm_serve(shard, now_ns);
        (void)shm_serve(client, now_ns);
    }
}

static void invite(void)
{
    serve_after(SHM_PATIENCE_NS);
    for (int i = 1; i <= 2 * SHM_INVITE_AFTER; i++) {
        assert_int_equal(shm_invite(shard, now_ns, &CLIENT, invitation), i == SHM_INVITE_AFTER);
    }
    assert_true(shm_is_invitation((struct bytes){invitation, sizeof(invitation)}));
}

static void follow(const struct abi_addr *from)
{
    shm_invited(client, now_ns, from, (struct bytes){invitation, sizeof(invitation)});
    assert_false(shm_send(client, now_ns, from, HELLO));
}

static bool say(struct shm *from)
{
    bool taken = shm_send(from, now_ns, from == client ? &SHARD : &CLIENT, HELLO);

    shm_flush(from);
    return taken;
}

static void hear(struct shm *to)
{
    assert_int_equal(shm_receive(to, buffer, packets), 1);
    assert_int_equal(packets[0].len, HELLO.n);
    assert_memory_equal(buffer + packets[0].off, HELLO.p, HELLO.n);
    assert_true(shm_same_addr(&packets[0].addr, to == client ? &SHARD : &CLIENT));
}

static void link_ends(void)
{
    invite();
    follow(&SHARD);
    serve_after(0);
    assert_false(say(shard)); /* The guest has not shown yet that it took the memory. */
    assert_true(say(client));
    hear(shard);
}

static bool is_woken(const struct shm *s)
{
    return poll(&(struct pollfd){.fd = shm_fd(s), .events = POLLIN}, 1, 0) == 1;
}

/* SHM-6 */
static void only_a_sleeper_is_woken(void **state)
{
    (void)state;
    link_ends();
    assert_true(say(shard));
    assert_false(is_woken(client) || shm_doze(client));
    hear(client);
    assert_true(shm_doze(client) && say(shard) && is_woken(client));
    serve_after(0);
    assert_false(is_woken(client));
    hear(client);
}

/* SHM-8 */
static void a_random_name_is_not_taken_for_that_of_a_shared_port(void **state)
{
    draws_ones_once = true;
    assert_int_equal(open_ends(state), 0);
    link_ends();
}

static void a_full_ring_leaves_the_rest_to_udp(void **state)
{
    static const uint8_t largest[DATAGRAM_MAX];
    uint32_t n = 0;

    (void)state;
    link_ends();
    while (shm_send(client, now_ns, &SHARD, (struct bytes){largest, sizeof(largest)})) {
        n++;
    }
    shm_flush(client);
    assert_int_equal(shm_receive(shard, buffer, packets), n);
    assert_true(n > 0 && say(client));
}

/* SHM-2 */
static void an_invitation_from_a_stranger_is_not_followed(void **state)
{
    struct abi_addr stranger = SHARD;

    (void)state;
    stranger.port += SHM_INVITATIONS;
    invite();
    shm_invited(client, now_ns, &stranger, (struct bytes){invitation, sizeof(invitation)});
    assert_false(say(client) || is_woken(shard));
}

/* SHM-3 */
static void wrong_late_and_used_tokens_get_no_memory(void **state)
{
    (void)state;
    invite();
    invitation[SHM_INVITATION_BYTES - 1] ^= 1;
    follow(&SHARD);
    serve_after(0);
    assert_int_equal(shard->links_n + client->links_n, 0);
    invite();
    now_ns += SHM_PATIENCE_NS;
    follow(&SHARD);
    serve_after(0);
    assert_int_equal(shard->links_n + client->links_n, 0);
    link_ends();
    follow(&(struct abi_addr){.family = 4, .port = 1});
    serve_after(0);
    assert_int_equal(shard->links_n + client->links_n, 2);
}

/* Answers in place of the shard. */
static bool takes_memory(off_t bytes, int seals)
{
    union {
        struct cmsghdr head;
        uint8_t bytes[CMSG_SPACE(sizeof(int))];
    } c = {.head = {CMSG_LEN(sizeof(int)), SOL_SOCKET, SCM_RIGHTS}};
    const struct msghdr m = {.msg_iov = &(struct iovec){buffer, 1},
                             .msg_iovlen = 1,
                             .msg_control = c.bytes,
                             .msg_controllen = sizeof(c)};
    int fd = memfd_create("test", MFD_ALLOW_SEALING), guest;

    assert_true(ftruncate(fd, bytes) == 0 && fcntl(fd, F_ADD_SEALS, seals) == 0);
    memcpy(c.bytes + CMSG_LEN(0), &fd, sizeof(fd));
    invite();
    follow(&SHARD);
    guest = accept(shard->listener, NULL, NULL);
    assert_int_equal(sendmsg(guest, &m, 0), 1);
    serve_after(0);
    (void)close(guest);
    (void)close(fd);
    return say(client);
}

/* SHM-4 */
static void memory_that_could_fault_is_refused(void **state)
{
    (void)state;
    assert_false(takes_memory(SHM_MEMORY_BYTES, 0));
    assert_false(takes_memory(SHM_MEMORY_BYTES / 2, F_SEAL_SHRINK));
    assert_true(takes_memory(SHM_MEMORY_BYTES, F_SEAL_SHRINK));
}

/* SHM-5 */
static void garbage_in_a_ring_ends_its_link_and_nothing_else(void **state)
{
    struct prng p = {.state = 1};

    (void)state;
    for (uint64_t round = 0; round < 50; round++) {
        link_ends();
        while (shm_counters(shard)->broken == round) {
            struct ring *r = &client->links[0].out;
            const struct ring_record forged = {.len = (uint32_t)prng_below(&p, 20000),
                                               .addr = SHARD};

            memcpy(r->data + r->own % r->size, &forged, sizeof(forged));
            r->own += prng_below(&p, 400) * RING_LINE;
            ring_publish(r);
            for (uint32_t n = shm_receive(shard, buffer, packets); n-- > 0;) {
                assert_true(packets[n].len <= DATAGRAM_MAX);
                assert_true(shm_same_addr(&packets[n].addr, &CLIENT));
            }
        }
        serve_after(0);
        assert_false(say(shard) || say(client));
    }
}

/* SHM-7 */
static void silent_and_old_links_end(void **state)
{
    (void)state;
    link_ends();
    for (int i = 0; i < 4; i++) {
        assert_true(say(client));
    }
    serve_after(SHM_PATIENCE_NS);
    serve_after(SHM_PATIENCE_NS);
    assert_false(say(client));
    assert_int_equal(shm_receive(shard, buffer, packets), 4); /* What was sent still arrives. */
    link_ends();
    assert_true(say(shard));
    serve_after(SHM_LIFE_NS);
    assert_false(say(client) || say(shard));
    hear(client);
    serve_after(SHM_PATIENCE_NS);
    assert_int_equal(shm_counters(shard)->links + shm_counters(client)->links, 0);
}

static void connections_without_a_token_are_bounded_and_end(void **state)
{
    int mute[SHM_LINKS_MAX + 2];
    struct sockaddr_storage at;
    socklen_t n = sizeof(at);

    (void)state;
    assert_int_equal(getsockname(shard->listener, (struct sockaddr *)&at, &n), 0);
    for (int i = 0; i < SHM_LINKS_MAX + 2; i++) {
        mute[i] = socket(AF_UNIX, SOCK_STREAM, 0);
        assert_int_equal(connect(mute[i], (struct sockaddr *)&at, n), 0);
        serve_after(0);
    }
    assert_false(is_woken(shard));
    link_ends();
    for (int i = 0; i < SHM_LINKS_MAX + 2; i++) {
        (void)close(mute[i]);
    }
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, open_ends, close_ends)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(only_a_sleeper_is_woken),
        cmocka_unit_test_teardown(a_random_name_is_not_taken_for_that_of_a_shared_port, close_ends),
        TEST(a_full_ring_leaves_the_rest_to_udp),
        TEST(an_invitation_from_a_stranger_is_not_followed),
        TEST(wrong_late_and_used_tokens_get_no_memory),
        TEST(memory_that_could_fault_is_refused),
        TEST(garbage_in_a_ring_ends_its_link_and_nothing_else),
        TEST(silent_and_old_links_end),
        TEST(connections_without_a_token_are_bounded_and_end),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
