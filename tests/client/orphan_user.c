// SPDX-License-Identifier: Apache-2.0
/* orphan_user CLIENT.YAML KEY...: leaves an intent at each key whose record is gone. A sweep clears
 * the idle record of a client, which then holds the keys under it and dies (TXN-12, TXN-19). */
#include "client/avocado.h"
#include "client/embed.h"
#include "common/check.h"

#include <string.h>
#include <unistd.h>

static struct avo_client *open_client(const char *path)
{
    const struct avo_options options = {.timeout_ms = 30000, .connect_ms = 30000};
    struct avo_client *c = NULL;

    CHECK(avo_open(path, &options, &c, NULL, 0) == AVO_OK);
    return c;
}

/* After a restart a transaction holds the keys that it reads (TXN-14). */
static struct avo_txn *hold(struct avo_client *c, char **keys)
{
    struct avo_txn *t = NULL;

    CHECK(avo_txn_begin(c, 0, &t) == AVO_OK && avo_txn_restart(t) == AVO_OK);
    for (; *keys != NULL; keys++) {
        CHECK(avo_txn_get(t, *keys, strlen(*keys), NULL, NULL) == AVO_OK);
    }
    return t;
}

int main(int argc, char **argv)
{
    struct avo_client *owner, *sweeper;
    struct avo_result swept;

    CHECK(argc > 2);
    owner = open_client(argv[1]);
    sweeper = open_client(argv[1]);
    avo_txn_free(hold(owner, argv + 2));
    /* Its own read ends after the settlements that it has sent, so the record is idle then. */
    for (int i = 2; i < argc; i++) {
        const struct avo_request get = {.op = AVO_GET, .key = argv[i], .key_len = strlen(argv[i])};

        CHECK(avo_run(owner, &get, &swept) == AVO_OK);
    }
    do {
        (void)avo_collect(owner, &swept, 1, 0);
        CHECK(client_start_sweep(sweeper) == AVO_OK);
        CHECK(avo_collect(sweeper, &swept, 1, -1) == 1 && swept.status == AVO_OK);
    } while (client_records_left(sweeper) != 0);
    (void)hold(owner, argv + 2);
    _exit(0);
}
