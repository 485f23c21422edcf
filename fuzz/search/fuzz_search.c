// SPDX-License-Identifier: Apache-2.0
/*
 * Definitions, documents, queries and expressions. The first line of the input defines an index.
 * Each further one begins with S for a search, A for an aggregation, or a digit for a document,
 * which an odd digit writes without telling the index. F makes a later allocation fail. No memory
 * may be left.
 */
#include "fuzz/fakes/search_rig.h"

#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct search_rig rig;

static void run_line(const char *line)
{
    struct rig_words w;

    if (*line == 'S') {
        rig_search(&rig, line + 1);
    } else if (*line == 'A') {
        rig_aggregate(&rig, line + 1);
    } else if (*line == 'F') {
        rig_failing_allocation = (uint8_t)line[1] % 32;
    } else if (*line % 2 == 0) {
        rig_put(&rig, (uint8_t)*line / 2, line + 1);
    } else {
        rig_split(line + 1, &w);
        rig_store(&rig, (uint8_t)*line / 2, w.words, w.n);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *text = strndup((const char *)data, size), *rest = text;

    if (text == nullptr) {
        return 0;
    }
    rig_open(&rig, strsep(&rest, "\n"));
    rig.steps_max = 2000000;
    rig.resp3 = size % 2 == 1;

    for (const char *line; rig.rows != nullptr && (line = strsep(&rest, "\n")) != nullptr;) {
        if (*line != '\0') {
            run_line(line);
        }
    }
    rig_failing_allocation = 0;
    rig_close(&rig);
    free(text);
    return 0;
}
