// SPDX-License-Identifier: Apache-2.0
/* What an import reads besides RDB: manifests, CLUSTER NODES, and replicated commands. */
#include "admin/redis/hold.h"
#include "admin/redis/rewrite.h"
#include "admin/redis/sources.h"
#include "common/check.h"

#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* The arguments are separated by spaces. Their array has no spare slot, so that ASan sees a read
 * past its end. */
static void rewrite(struct bytes line)
{
    uint8_t room[WORD_INTEGER_MAX];
    size_t given = 1, argc = 0, from = 0;
    struct bytes *argv;

    for (size_t i = 0; i < line.n; i++) {
        given += line.p[i] == ' ';
    }
    argv = calloc(given, sizeof(*argv));
    CHECK(argv != NULL);
    for (size_t i = 0; i <= line.n; i++) {
        if (i == line.n || line.p[i] == ' ') {
            argv[argc++] = (struct bytes){line.p + from, i - from};
            from = i + 1;
        }
    }
    rewrite_command(argv, &argc);
    (void)hold_command(argv, &argc, INT32_MAX, room);
    CHECK(argc > 0 && argc <= given);
    free(argv);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct bytes line = {data, size};
    struct manifest_entry entry;
    struct cluster_node node;

    if (size == 0) {
        return 0;
    }
    if (manifest_parse_line(line, &entry)) {
        CHECK(strlen(entry.name) < sizeof(entry.name) && strchr(entry.name, '/') == NULL);
    }
    if (cluster_node_parse(line, size % 2 == 0, &node)) {
        CHECK(strlen(node.host) < sizeof(node.host) && node.slots_n <= 16384);
    }
    rewrite(line);
    return 0;
}
