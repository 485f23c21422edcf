// SPDX-License-Identifier: Apache-2.0
/* What a replica accepts from its host at start, and what the host leaves behind. RING-5. */
#include "host/net/bell.h"
#include "host/net/offer.h"

#include <dirent.h>
#include <fcntl.h>
#include <poll.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>

#include <cmocka.h>

enum { SHARDS = 2, TIMEOUT_MS = 60000 };

static char dir[PATH_MAX];
static struct offer host;
static struct handover replica;
static char why[HANDOVER_WHY];

static int setup(void **state)
{
    (void)state;
    (void)snprintf(dir, sizeof(dir), "/tmp/avocado-handover-XXXXXX");
    replica = handover_none();
    return mkdtemp(dir) == NULL;
}

/* Fails if a file is left. */
static int teardown(void **state)
{
    (void)state;
    offer_withdraw(&host);
    handover_close(&host.h);
    handover_close(&replica);
    return rmdir(dir);
}

static void make(const char *where, struct offer *ret)
{
    assert_int_equal(offer_begin(where, ret), OK);
    assert_int_equal(offer_make(ret, SHARDS), OK);
}

static struct ring_offer *offer_in_memory(void)
{
    return &((struct ring_page *)(void *)host.h.memory)->offer;
}

static int files(void)
{
    DIR *d = opendir(dir);
    int n = 0;

    assert_non_null(d);
    for (const struct dirent *e; (e = readdir(d)) != NULL;) {
        n += e->d_name[0] != '.';
    }
    (void)closedir(d);
    return n;
}

static bool is_rung(int bell, int timeout_ms)
{
    return poll(&(struct pollfd){bell, POLLIN, 0}, 1, timeout_ms) == 1;
}

static void check_connected(void)
{
    assert_int_equal(offer_accept(&host, -1), OK);
    assert_int_equal(replica.shards, SHARDS);
    host.h.memory[RING_PAGE + 17] = 42;
    assert_int_equal(replica.memory[RING_PAGE + 17], 42);
    bell_ring(replica.bell_shard[1]);
    assert_true(is_rung(host.h.bell_shard[1], TIMEOUT_MS) && bell_clear(host.h.bell_shard[1]));
    assert_false(is_rung(host.h.bell_shard[0], 0) || is_rung(host.h.bell_shard[1], 0));
    bell_ring(host.h.bell_streams);
    assert_true(is_rung(replica.bell_streams, TIMEOUT_MS));
    assert_false(handover_is_host_gone(&replica));
    assert_true(bell_clear(replica.bell_streams));

    handover_close(&host.h);
    assert_true(is_rung(replica.bell_streams, TIMEOUT_MS) && handover_is_host_gone(&replica));
    assert_false(bell_clear(replica.bell_streams));
}

static void a_process_inherits_the_rings(void **state)
{
    (void)state;
    make(NULL, &host);
    assert_int_equal(handover_take(dup(host.fd), &replica, why), OK);
    check_connected();
}

static void an_enclave_opens_them_and_no_name_stays(void **state)
{
    (void)state;
    make(dir, &host);
    assert_int_equal(handover_take_file(dir, host.name, &replica, why), OK);
    assert_int_equal(ftruncate(replica.arena[1], 7), 0);
    assert_int_equal(lseek(host.h.arena[1], 0, SEEK_END), 7);
    check_connected();
    assert_int_equal(files(), 0);
}

static void a_connection_without_the_secret_is_no_doorbell(void **state)
{
    const struct handover_hello guess = {.bell = 1};
    struct sockaddr_storage to = {0};
    int fd = socket(AF_INET, SOCK_STREAM, 0);

    (void)state;
    make(dir, &host);
    memcpy(&to, host.said.address, host.said.address_len);
    assert_int_equal(connect(fd, (struct sockaddr *)&to, host.said.address_len), 0);
    assert_int_equal(write(fd, &guess, sizeof(guess)), sizeof(guess));
    assert_int_equal(handover_take_file(dir, host.name, &replica, why), OK);
    check_connected();
    (void)close(fd);
}

static void files_of_a_killed_host_are_removed_and_those_of_a_living_one_stay(void **state)
{
    struct offer killed, living;

    (void)state;
    make(dir, &killed);
    make(dir, &living);
    (void)close(killed.fd);
    (void)close(killed.listener);
    handover_close(&killed.h);
    assert_int_equal(files(), 2 * (1 + SHARDS));
    make(dir, &host);
    assert_int_equal(files(), 2 * (1 + SHARDS));
    assert_int_equal(handover_take_file(dir, killed.name, &replica, why), ERR_IO);
    assert_non_null(strstr(why, "the same folder"));
    assert_int_equal(handover_take_file(dir, living.name, &replica, why), OK);
    offer_withdraw(&living);
    handover_close(&living.h);
}

static void the_host_stops_waiting_for_a_replica_that_has_ended(void **state)
{
    int ends[2];

    (void)state;
    make(dir, &host);
    assert_int_equal(pipe(ends), 0);
    (void)close(ends[1]);
    assert_int_equal(offer_accept(&host, ends[0]), ERR_IO);
    assert_int_equal(errno, ECANCELED);
    (void)close(ends[0]);
}

static void refused(const char *words)
{
    assert_int_equal(handover_take_file(dir, host.name, &replica, why), ERR_BOUNDARY);
    assert_non_null(strstr(why, words));
    *offer_in_memory() = host.said;
}

static void an_invalid_offer_is_refused(void **state)
{
    const uint32_t shards[] = {0, SHARDS + 1, SHARDS_MAX + 1, UINT32_MAX};

    (void)state;
    make(dir, &host);
    offer_in_memory()->version--;
    refused("another version");
    offer_in_memory()->address_len = sizeof(host.said.address) + 1;
    refused("invalid");
    for (size_t i = 0; i < countof(shards); i++) {
        offer_in_memory()->shards = shards[i];
        refused("invalid");
    }
    assert_int_equal(ftruncate(host.fd, RING_PAGE - 1), 0);
    refused("too short");
}

/* Shared memory that the host can cut short would fault under our hands. */
static void inherited_memory_must_be_sealed(void **state)
{
    (void)state;
    make(dir, &host);
    assert_int_equal(handover_take(dup(host.fd), &replica, why), ERR_BOUNDARY);
    assert_non_null(strstr(why, "taken away"));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_process_inherits_the_rings),
        TEST(an_enclave_opens_them_and_no_name_stays),
        TEST(a_connection_without_the_secret_is_no_doorbell),
        TEST(files_of_a_killed_host_are_removed_and_those_of_a_living_one_stay),
        TEST(the_host_stops_waiting_for_a_replica_that_has_ended),
        TEST(an_invalid_offer_is_refused),
        TEST(inherited_memory_must_be_sealed),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
