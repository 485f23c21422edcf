// SPDX-License-Identifier: Apache-2.0
#include "admin/supervisor/local/up.h"

#include "admin/supervisor/enclave.h"
#include "admin/supervisor/local/up_view.h"
#include "os/clock.h"

#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum { ASK_MS = 2000, PAUSE_PER_NODE_US = 3000 };

static volatile sig_atomic_t interrupted;

static void on_signal(int number)
{
    interrupted = number;
}

void up_catch_signals(const struct up *u)
{
    struct sigaction on = {.sa_handler = on_signal};

    (void)sigaction(SIGINT, &on, NULL);
    (void)sigaction(SIGTERM, &on, NULL);
    if (u->is_foreground && signal(SIGHUP, SIG_IGN) != SIG_IGN) { /* unless under nohup */
        (void)sigaction(SIGHUP, &on, NULL);
    }
}

bool up_is_interrupted(void)
{
    return interrupted != 0;
}

bool up_has_cpus(const struct up *u)
{
    return u->cpus != NULL && strcmp(u->cpus, "auto") != 0 && strcmp(u->cpus, "any") != 0;
}

json_t *up_given_options(const struct up *u)
{
    const char *io = u->io == NULL && u->in_enclave ? "ring" : u->io;

    return json_pack("{s:o*,s:o*,s:o*,s:o*,s:o*,s:o*}", "restart", json_string(u->restart), "io",
                     json_string(io), "poll", json_string(u->poll), "cpus", json_string(u->cpus),
                     "arena-dir", json_string_nocheck(u->arena_dir), "memory",
                     json_string(u->memory));
}

enum err up_start_supervisor(struct up *u, struct explain *why)
{
    struct node_process p = {.pidfd = -1};
    json_t *options;
    enum err err;

    if (u->in_enclave) {
        const uint64_t began_ms = clock_now_ms();

        if (!u->cli->json && !enclave_is_chosen(u->folder.fd)) {
            (void)puts("building the enclaves ...");
            (void)fflush(stdout);
        }
        TRY(enclave_choose(u->folder.fd, NULL, false, why));
        u->wait.until_ms += clock_now_ms() - began_ms;
    }
    up_gateway_remember_poll(u->folder.fd, u->poll);
    /* Copying a folder may leave empty ones out. */
    (void)mkdirat(u->folder.fd, "log", 0700);
    (void)mkdirat(u->folder.fd, "run", 0700);
    options = up_given_options(u);
    if (!up_has_cpus(u)) {
        (void)json_object_del(options, "cpus");
    }
    err = up_launch_supervisor(u->folder.fd, u->folder.path, u->program, options, &p, why);
    json_decref(options);
    node_process_close(&p);
    u->has_started |= err == OK;
    return err;
}

/* A look at the folder costs more than the question. */
static enum err ask_cas(struct up *u, bool with_folder, json_t **ret, struct explain *why)
{
    static const struct cas_link_files files = {NULL, "ca/ca.crt", "owner.key"};
    const struct cas_link_ask ask = {"GET", "/v1/members", NULL, ASK_MS};
    struct cas_link cas;
    enum err err;

    TRY(cas_link_open_kept(u->folder.fd, &files, &u->line, &cas, why));
    err = with_folder ? up_ask_members(u->folder.path, &cas, &ask, ret, why)
                      : cas_link_call(&cas, &ask, ret, why);
    cas_link_close(&cas);
    return err;
}

enum err up_ask_standing(struct up *u, json_t **ret, struct explain *why)
{
    return ask_cas(u, true, ret, why);
}

/* Waits a moment. False when a process has ended or we are to stop; *why says which. */
static bool all_alive(const struct up *u, struct explain *why)
{
    const uint32_t services[] = {NODE_SUPERVISOR, NODE_CAS, NODE_LAS};
    const struct cluster *c = &u->folder.cluster;

    (void)usleep(c->members_n * PAUSE_PER_NODE_US); /* Each look costs that much more. */
    for (uint32_t i = 0; i < 3 + c->members_n; i++) {
        if (node_process_has_failed(u->folder.fd, i < 3 ? services[i] : c->members[i - 3].node,
                                    why)) {
            return false;
        }
    }
    (void)snprintf(why->text, sizeof(why->text), "interrupted");
    return interrupted == 0;
}

/* The supervisor writes client.yaml once the CAS has the new members. */
bool up_have_all_joined(struct up *u, struct explain *why)
{
    json_t *standing = NULL, *member;
    bool have_all = faccessat(u->folder.fd, "client.yaml", F_OK, 0) == 0 &&
                    ask_cas(u, false, &standing, why) == OK;
    size_t i;

    json_array_foreach(json_object_get(standing, "members"), i, member)
    {
        if (!field_flag(member, "joined")) {
            explain(why, "node %lld has not joined yet", (long long)field_number(member, "node"));
            have_all = false;
        }
    }
    json_decref(standing);
    return have_all;
}

/* The nodes come first, because our question also makes them report to the CAS. */
bool up_is_ready(struct up *u, struct explain *why)
{
    const struct up_reports reports = up_ask_nodes_again(u->folder.path, &u->client, NULL);
    json_t *standing = NULL;
    bool is_whole = false;

    u->is_swappable = reports.is_swappable;
    *why = reports.trouble;
    if (why->text[0] == '\0' && ask_cas(u, false, &standing, why) == OK) {
        explain(why, "%s", field_text(standing, "advice"));
        is_whole = field_is(standing, "state", "whole");
    }
    json_decref(standing);
    return is_whole;
}

enum err up_wait(struct up *u, bool (*goal)(struct up *u, struct explain *why), struct explain *why)
{
    struct explain last = {.text = "the CAS has not said anything yet"};

    while (!goal(u, &last)) {
        if (!all_alive(u, why)) {
            return ERR_UNAVAILABLE;
        }
        if (progress_wait_is_over(&u->wait)) {
            explain(why, "not ready in time: %.400s", last.text);
            return ERR_UNAVAILABLE;
        }
    }
    return OK;
}
