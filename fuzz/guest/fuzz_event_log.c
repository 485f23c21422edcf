// SPDX-License-Identifier: Apache-2.0
/* The event log of a guest. Events must lie within the log, and their texts be fit for a terminal.
 * Each register is also compared with the value that the log itself gives it, so that the fuzzer
 * gets past the replay. */
#include "cli/attest/event_diff.h"
#include "cli/image/event_log.h"
#include "common/check.h"
#include "common/hex.h"

#include <openssl/evp.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const char list[] = "ab  c/pcr4\n#   event 00  first\n00  c/rtmr1\n";

static void check_event(const struct logged_event *e, struct bytes log)
{
    char text[EVENT_LOG_TEXT_SIZE];

    CHECK(e->digest.p >= log.p && e->digest.p + e->digest.n <= log.p + log.n);
    CHECK(e->data.n == 0 || (e->data.p >= log.p && e->data.p + e->data.n <= log.p + log.n));
    for (const char *c = event_log_describe(e, text); *c != '\0'; c++) {
        CHECK(*c >= ' ' && *c <= '~');
    }
}

static void check_register(struct bytes bytes, const char *name, const EVP_MD *md)
{
    const size_t len = (size_t)EVP_MD_get_size(md);
    json_t *accepted = json_pack("{s:[s],s:[s]}", "pcr4", "ab", "rtmr1", "00"), *result;
    uint8_t both[2 * EVP_MAX_MD_SIZE] = {0};
    char hex[2 * EVP_MAX_MD_SIZE + 1];
    struct logged_event e;
    struct event_log log;
    const bool is_open = event_log_open(&log, bytes, name);

    while (is_open && event_log_next(&log, &e)) {
        CHECK(e.digest.n == len);
        check_event(&e, bytes);
        memcpy(both + len, e.digest.p, len);
        CHECK(EVP_Digest(both, 2 * len, both, NULL, md, NULL) == 1);
    }
    result = event_diff(
        &(struct event_diff){name, hex_encode(both, len, hex), bytes, list, "c", accepted});
    CHECK(json_is_string(json_object_get(result, "finding")));
    CHECK(json_is_string(json_object_get(result, "logged")) == is_open);
    json_decref(result);
    json_decref(accepted);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    check_register((struct bytes){data, size}, "pcr4", EVP_sha256());
    check_register((struct bytes){data, size}, "rtmr1", EVP_sha384());
    return 0;
}
