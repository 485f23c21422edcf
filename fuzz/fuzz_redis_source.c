// SPDX-License-Identifier: Apache-2.0
/* What an import reads besides RDB: manifests, INFO, CLUSTER NODES, and replicated commands. */
#include "admin/redis/rewrite.h"
#include "admin/redis/sources.h"
#include "common/check.h"

#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* The arguments are separated by spaces. Their array has only the spare slots that are promised,
 * so that ASan sees a write past them. */
static void rewrite(struct bytes line)
{
    struct command_date date;
    size_t given = 1, argc = 0, from = 0;
    struct bytes *argv;

    for (size_t i = 0; i < line.n; i++) {
        given += line.p[i] == ' ';
    }
    argv = calloc(given + REWRITE_SPARE_ARGUMENTS, sizeof(*argv));
    CHECK(argv != NULL);
    for (size_t i = 0; i <= line.n; i++) {
        if (i == line.n || line.p[i] == ' ') {
            argv[argc++] = (struct bytes){line.p + from, i - from};
            from = i + 1;
        }
    }
    (void)rewrite_find_uncertainty(argv, argc);
    if (rewrite_command(argv, &argc, line.n % 2 == 0) && rewrite_to_date(argv, &argc, &date)) {
        CHECK(date.at < argc && date.first_field < argc && date.ms > 0);
    }
    CHECK(argc > 0 && argc <= given + REWRITE_SPARE_ARGUMENTS);
    free(argv);
}

static void read_info(struct bytes text)
{
    struct listed_replica replica;
    struct server_address primary;
    struct server_info info;
    int64_t epoch;

    server_info_parse(text, INT64_C(1) << 41, &info);
    CHECK(info.earliest_ms <= info.latest_ms && strlen(info.history) <= SERVER_ID_LEN);
    if (sentinel_hello_parse(text, &primary, &epoch)) {
        CHECK(strlen(primary.host) < sizeof(primary.host));
    }
    while (server_info_next_replica(&text, &replica)) {
        CHECK(strlen(replica.address.host) < sizeof(replica.address.host));
    }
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
        CHECK(strlen(node.address.host) < sizeof(node.address.host) && node.slots_n <= 16384);
    }
    rewrite(line);
    read_info(line);
    return 0;
}
