// SPDX-License-Identifier: Apache-2.0
/* Options of `avocado up` that a running cluster would ignore: refused, with the way to do it. */
#include "admin/supervisor/enclave.h"
#include "admin/supervisor/local/up.h"
#include "admin/supervisor/local/up_view.h"
#include "admin/supervisor/room.h"
#include "trusted/config/eviction_text.h"

#include <inttypes.h>
#include <stdcountof.h>
#include <stdio.h>
#include <string.h>

static const char by_members[] = "'avocado member add', 'remove' and 'factor' change that while it "
                                 "serves";
static const char by_growing[] = "'avocado grow' raises that while it serves";
static const char by_founding[] = "that is fixed while the cluster runs; 'avocado down' first, and "
                                  "all that is stored ends with it";

static const char by_restoring[] = "a durable cluster keeps that; restore a backup into a new one";

static int check_eviction(const struct up *u)
{
    struct eviction wanted = u->folder.cluster.eviction;
    struct explain why = {{0}};
    char now[EVICTION_TEXT_MAX];

    if (found_eviction(&u->wishes, &wanted, &why) != OK) {
        return cli_fail(u->cli, CLI_USAGE, "USAGE", "%s", why.text);
    }
    return eviction_equal(&wanted, &u->folder.cluster.eviction)
               ? CLI_OK
               : cli_fail(u->cli, CLI_USAGE, "USAGE",
                          "--eviction: the cluster in %s runs with '%s'; 'avocado eviction' "
                          "changes that while it serves",
                          u->folder.path, eviction_format(&u->folder.cluster.eviction, now));
}

/* What the cluster was founded with. */
static int check_configuration(const struct up *u)
{
    const struct found_wishes *w = &u->wishes;
    const struct cluster *c = &u->folder.cluster;
    const struct {
        const char *option, *how;
        uint64_t wish, now;
        bool is_size;
    } settings[] = {
        {"--nodes", by_members, w->nodes, c->members_n, false},
        {"--rf", by_members, w->factor, c->replication_factor, false},
        {"--groups", by_growing, w->groups, c->groups_n, false},
        {"--workers", by_growing, w->workers, c->shards, false},
        {"--base-port", by_founding, w->base_port, c->members[0].data_port, false},
        {"--value-max", by_growing, w->value_max, c->value_max, false},
        {"--enclave-memory", by_growing, w->enclave_memory, c->enclave_memory, true},
        {"--host-memory", by_growing, w->host_memory, c->host_memory, true},
    };

    for (size_t i = 0; i < countof(settings); i++) {
        char now[ROOM_SIZE];

        if (settings[i].wish == 0 || settings[i].wish == settings[i].now) {
            continue;
        }
        if (settings[i].is_size) {
            (void)room_size(settings[i].now, now);
        } else {
            (void)snprintf(now, sizeof(now), "%" PRIu64, settings[i].now);
        }
        return cli_fail(u->cli, CLI_USAGE, "USAGE", "%s: the cluster in %s runs with %s; %s",
                        settings[i].option, u->folder.path, now,
                        settings[i].how == by_founding && durable_has_disks(u->folder.fd)
                            ? by_restoring
                            : settings[i].how);
    }
    if (w->hash_tags && !c->uses_hash_tags) {
        return cli_fail(u->cli, CLI_USAGE, "USAGE",
                        "--hash-tags: the cluster in %s runs without them; %s", u->folder.path,
                        cluster_is_divided(c)
                            ? "restore a backup into a new one"
                            : "'avocado grow --groups G --hash-tags' turns them on");
    }
    return check_eviction(u);
}

/* What the supervisor starts members with; it was told when it started itself. */
static int check_supervisor(const struct up *u)
{
    json_t *running = up_supervisor_options(u->folder.fd), *given = up_given_options(u);
    int code = CLI_OK;

    if (u->io == NULL) { /* Enclaves have another default. */
        (void)json_object_del(given, "io");
    }
    for (size_t i = 0; running != NULL && code == CLI_OK && i < UP_OPTIONS; i++) {
        const char *name = up_options[i].word + strlen("--"), *wish = field_text(given, name);
        const char *now =
            field_is(running, name, "") ? up_options[i].otherwise : field_text(running, name);

        /* "any" is another name for "auto". */
        if (wish[0] != '\0' && strcmp(strcmp(wish, "any") == 0 ? "auto" : wish, now) != 0) {
            code = cli_fail(u->cli, CLI_USAGE, "USAGE", "%s %s: the cluster in %s runs with %s; %s",
                            up_options[i].word, wish, u->folder.path, now, by_founding);
        }
    }
    json_decref(running);
    json_decref(given);
    return code;
}

int up_check_running(const struct up *u)
{
    const bool has_nodes = node_process_count(u->folder.fd, &u->folder.cluster, NODE_ALIVE) > 0;
    int code;

    if (has_nodes && u->folder.cluster.level < LEVEL_FLOOR) {
        return cli_fail(u->cli, CLI_REFUSED, "LEVEL", LEVEL_FLOOR_REFUSAL);
    }
    code = check_configuration(u);
    if (code == CLI_OK && u->in_enclave && !enclave_is_chosen(u->folder.fd) && has_nodes) {
        return cli_fail(u->cli, CLI_USAGE, "USAGE",
                        "--enclave: the cluster in %s runs without enclaves; 'avocado down' first",
                        u->folder.path);
    }
    return code == CLI_OK ? check_supervisor(u) : code;
}
