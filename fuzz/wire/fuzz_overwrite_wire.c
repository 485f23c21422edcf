// SPDX-License-Identifier: Apache-2.0
/* Notes and questions at one replica. A client with rules gets no verdict on a key of others. */
#include "common/check.h"
#include "trusted/replica/overwrites/overwrite_table.h"

#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { HEAP_BYTES = 1 << 20 };

static void check_answer(struct bytes body, size_t verdicts_n)
{
    struct reader questions = {.rest = body};

    if (get_u8(&questions) == OVERWRITE_NOTE) {
        CHECK(verdicts_n == 0);
        return;
    }
    for (size_t i = 0; i < verdicts_n; i++) {
        const struct bytes key = overwrite_question_get(&questions).key;

        CHECK(key.n == 0 || key.p[0] == 'a');
    }
    CHECK(reader_done(&questions));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    void *region = aligned_alloc(64, HEAP_BYTES);
    struct reader requests = {.rest = {data, size}};
    struct overwrite_table table = {};
    struct access rules = {};
    struct heap *heap;

    CHECK(access_add(&rules, "write:a") == OK && heap_init(region, HEAP_BYTES, &heap) == OK);
    while (!requests.failed && requests.rest.n > 0) {
        const struct overwrite_request request = {get_bytes(&requests, get_u16(&requests)), &rules,
                                                  UINT64_MAX};
        uint8_t verdicts[OVERWRITE_ITEMS_MAX / OVERWRITE_QUESTION_HEAD_LEN];
        struct writer answer = {.to = {verdicts, sizeof(verdicts)}};

        if (overwrite_table_serve(&table, heap, &request, &answer) == OK) {
            check_answer(request.body, answer.len);
        }
    }
    overwrite_table_fini(&table, heap);
    heap_fini(heap);
    free(region);
    return 0;
}
