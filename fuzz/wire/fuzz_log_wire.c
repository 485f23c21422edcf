// SPDX-License-Identifier: Apache-2.0
/* Blocks of the access log. One that is accepted encodes to the same bytes again, and is cut only
 * between its events. LOG-1 */
#include "common/check.h"
#include "gateway/objects/log_block.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    uint8_t again[4 * LOG_TEXT_MAX + LOG_EVENT_KEY_MAX];
    struct log_block b;
    struct log_event v;
    struct bytes half;

    if (!log_block_decode((struct bytes){data, size}, &b)) {
        return 0;
    }
    CHECK(log_block_encode_head(&b, again) == size - b.events.n);
    CHECK(memcmp(again, data, size - b.events.n) == 0);
    half = log_events_within(b.events, b.events.n / 2);
    CHECK(half.n <= b.events.n / 2);
    while (log_event_next(&half, &v)) {
    }
    CHECK(half.n == 0);
    for (const uint8_t *at = b.events.p; log_event_next(&b.events, &v); at = b.events.p) {
        log_event_encode(&v, again);
        CHECK(memcmp(again, at, log_event_len(&v)) == 0);
    }
    return 0;
}
