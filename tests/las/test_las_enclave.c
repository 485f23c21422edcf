// SPDX-License-Identifier: Apache-2.0
/* A process and its LAS over real TLS, with a known key in the place of the processor. LAS-5 */
#include "common/check.h"
#include "daemons/enroll/las_ask.h"
#include "daemons/las/las_serve.h"
#include "trusted/las/las_report.h"
#include "trusted/las/las_token.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>
#include <event2/event.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <unistd.h>

enum { MRENCLAVE_AT = 64, DATA_AT = 320, BODY_LEN = 384, MAC_AT = 416 };

static const uint8_t report_key[LAS_REPORT_KEY_LEN] = {7};
static bool replays;
static atomic_bool is_over;

/* NOLINTBEGIN(bugprone-reserved-identifier) */
__typeof__(las_in_gramine) __wrap_las_in_gramine;
__typeof__(las_egetkey) __wrap_las_egetkey;
__typeof__(las_local_report) __wrap_las_local_report;

bool __wrap_las_in_gramine(void)
{
    return true;
}

bool __wrap_las_egetkey(void *ctx, const uint8_t key_id[LAS_KEY_ID_LEN],
                        uint8_t ret[LAS_REPORT_KEY_LEN])
{
    (void)ctx;
    (void)key_id;
    memcpy(ret, report_key, sizeof(report_key));
    return true;
}

enum err __wrap_las_local_report(const uint8_t target[LAS_TARGET_LEN],
                                 const uint8_t data[EVIDENCE_REPORT_DATA_LEN],
                                 uint8_t ret[LAS_REPORT_LEN], struct explain *why)
{
    static uint8_t report[LAS_REPORT_LEN] = {[MRENCLAVE_AT] = 0xa5};

    (void)target;
    (void)why;
    if (!replays) {
        memcpy(report + DATA_AT, data, EVIDENCE_REPORT_DATA_LEN);
        CHECK(EVP_Q_mac(NULL, "CMAC", NULL, "AES-128-CBC", NULL, report_key, sizeof(report_key),
                        report, BODY_LEN, report + MAC_AT, 16, NULL) != NULL);
    }
    memcpy(ret, report, sizeof(report));
    return OK;
}
/* NOLINTEND(bugprone-reserved-identifier) */

/* The last turn sees the end of the last connection. */
static void *serve(void *base)
{
    for (bool is_last = false; !is_last;) {
        is_last = atomic_load(&is_over);
        (void)event_base_loopexit(base, &(struct timeval){.tv_usec = 20000});
        (void)event_base_dispatch(base);
    }
    return NULL;
}

static struct las_serve *start(struct event_base *base, EVP_PKEY *key, char address[static 32])
{
    char dir[] = "/tmp/avocado-las-XXXXXX", target[64];
    const struct las_serve_options o = {
        .socket = address, .name = "las.m1", .kind = ATTEST_SGX, .key = key, .gramine = dir};
    struct las_serve *las = NULL;

    assert_non_null(mkdtemp(dir));
    (void)snprintf(target, sizeof(target), "%s/my_target_info", dir);
    assert_int_equal(symlink("/dev/zero", target), 0);
    for (int port = 9000; las == NULL && port < 10000; port++) {
        (void)snprintf(address, 32, "127.0.0.1:%d", port);
        (void)las_serve_start(&o, base, &las, NULL);
    }
    (void)unlink(target);
    (void)rmdir(dir);
    assert_non_null(las);
    las_serve_set_attested(las, true);
    return las;
}

static void test_a_report_is_good_on_its_own_connection_only(void **state)
{
    const struct evidence_binding binding = {{1}, {2}};
    struct event_base *base = event_base_new();
    EVP_PKEY *key = EVP_EC_gen("P-256");
    char address[32];
    struct las_serve *las = start(base, key, address);
    uint8_t token[LAS_TOKEN_MAX];
    struct las_claim claim;
    struct explain why;
    pthread_t thread;
    size_t n = 0;

    (void)state;
    assert_int_equal(pthread_create(&thread, NULL, serve, base), 0);
    assert_int_equal(las_ask(address, &binding, token, &n, &why), OK);
    assert_int_equal(las_token_verify((struct bytes){token, n}, key, &claim, &why), OK);
    assert_int_equal(claim.measurement[0], 0xa5);
    assert_memory_equal(&claim.binding, &binding, sizeof(binding));
    replays = true;
    assert_int_equal(las_ask(address, &binding, token, &n, &why), ERR_POLICY);
    assert_non_null(strstr(why.text, "another connection"));
    atomic_store(&is_over, true);
    (void)pthread_join(thread, NULL);
    las_serve_stop(las);
    event_base_free(base);
    EVP_PKEY_free(key);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_report_is_good_on_its_own_connection_only),
    };

    (void)signal(SIGPIPE, SIG_IGN);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
