// SPDX-License-Identifier: Apache-2.0
/* blocked_reader CLIENT.YAML KEY: acts for half a second like a reader that has got no proof for
 * the intent at KEY. It may not write, so the replicas refuse it, and call for the resolver
 * (TXN-18). */
#include "client/client.h"
#include "common/check.h"
#include "os/clock.h"
#include "trusted/wire/txn_wire.h"

#include <string.h>

int main(int argc, char **argv)
{
    enum { TIMEOUT_MS = 30000, DURATION_MS = 500 };
    const struct avo_options options = {.timeout_ms = TIMEOUT_MS, .connect_ms = TIMEOUT_MS};
    const struct txn_step settle = {.kind = TXN_SETTLE, .flags = TXN_FORCED, .notice.ticket = 1};
    uint8_t room[TXN_PLACE_LEN];
    struct avo_client *c = nullptr;

    CHECK(argc == 3 && avo_open(argv[1], &options, &c, nullptr, 0) == AVO_OK);
    CHECK(avo_ready(c, TIMEOUT_MS) == AVO_OK);
    for (const uint64_t end_ms = clock_now_ms() + DURATION_MS; clock_now_ms() < end_ms;) {
        struct core_request q = {.op = CLIENT_RMW,
                                 .rmw = CLIENT_RMW_TXN,
                                 .timeout_ms = TIMEOUT_MS,
                                 .key = {(const uint8_t *)argv[2], strlen(argv[2])},
                                 .value = txn_step_encode(&settle, room)};
        struct avo_result result;

        CHECK(client_submit_expecting(c, &q, (struct bytes){}) == AVO_OK);
        CHECK(avo_collect(c, &result, 1, -1) == 1 && result.status == AVO_REFUSED);
    }
    avo_close(c);
    return 0;
}
