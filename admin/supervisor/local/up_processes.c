// SPDX-License-Identifier: Apache-2.0
#include "admin/supervisor/local/up.h"

#include "admin/node_report.h"
#include "admin/supervisor/enclave.h"
#include "admin/supervisor/node_words.h"
#include "os/clock.h"

#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum { ASK_MS = 1000, PAUSE_MS = 20 };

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

enum err up_start_supervisor(struct up *u, bool founds, struct explain *why)
{
    struct node_words w = {.start = {.dir = u->folder.fd,
                                     .program = u->program,
                                     .node = NODE_SUPERVISOR,
                                     .argv = {"avocado", "supervise"}}};
    struct node_process p;

    if (u->in_enclave) {
        const uint64_t began_ms = clock_now_ms();

        if (!u->cli->json && !enclave_is_chosen(u->folder.fd)) {
            (void)puts("building the enclaves ...");
            (void)fflush(stdout);
        }
        TRY(enclave_choose(u->folder.fd, NULL, false, why));
        u->wait.until_ms += clock_now_ms() - began_ms;
    }
    node_words_add(&w, "--dir", u->folder.path);
    node_words_add(&w, "--restart", u->restart);
    node_words_add(&w, "--io", u->io == NULL && u->in_enclave ? "ring" : u->io);
    node_words_add(&w, "--poll", u->poll);
    up_gateway_remember_poll(u->folder.fd, u->poll);
    node_words_add(&w, "--cpus", up_has_cpus(u) ? u->cpus : NULL);
    node_words_add(&w, "--arena-dir", u->arena_dir);
    node_words_add(&w, "--memory", u->memory);
    if (founds) {
        node_words_flag(&w, "--found");
    }
    /* Copying a folder may leave empty ones out. */
    (void)mkdirat(u->folder.fd, "log", 0700);
    (void)mkdirat(u->folder.fd, "run", 0700);
    TRY(node_process_start(&w.start, &p, why));
    node_process_close(&p);
    u->has_started = true;
    return OK;
}

/* Waits a moment. False when a process has ended or we are to stop; *why says which. */
static bool all_alive(const struct up *u, struct explain *why)
{
    const uint32_t services[] = {NODE_SUPERVISOR, NODE_CAS, NODE_LAS};
    const struct cluster *c = &u->folder.cluster;

    (void)usleep(PAUSE_MS * 1000);
    for (uint32_t i = 0; i < 3 + c->members_n; i++) {
        if (node_process_has_failed(u->folder.fd, i < 3 ? services[i] : c->members[i - 3].node,
                                    why)) {
            return false;
        }
    }
    (void)snprintf(why->text, sizeof(why->text), "interrupted");
    return interrupted == 0;
}

static bool all_vote(struct up *u, struct avo_client *client, struct explain *why)
{
    const struct cluster *c = &u->folder.cluster;
    bool all = true;

    for (size_t i = 0; all && i < c->members_n; i++) {
        struct node_report r;

        node_report_ask(client, i, ASK_MS, &r);
        all = r.is_up && strcmp(r.state, "no_majority") != 0 && r.members_up == c->members_n;
        u->is_swappable = u->is_swappable || node_report_is_swappable(&r);
        if (!all) {
            (void)snprintf(why->text, sizeof(why->text), "node %u %s%s", c->members[i].node,
                           r.is_up ? "does not see all others yet" : "does not answer: ", r.why);
        }
        node_report_free(&r);
    }
    return all;
}

void up_look_once(struct up *u)
{
    struct explain unused;
    struct avo_client *client = NULL;
    char path[PATH_MAX + 32];

    (void)snprintf(path, sizeof(path), "%s/client.yaml", u->folder.path);
    if (avo_open(path, &(struct avo_options){.connect_ms = ASK_MS, .reports_only = 1}, &client,
                 unused.text, sizeof(unused.text)) == AVO_OK) {
        (void)all_vote(u, client, &unused);
    }
    avo_close(client);
}

enum err up_wait_ready(struct up *u, struct explain *why)
{
    struct explain last = {.text = "the CAS has not said anything yet"};
    struct avo_client *client = NULL;
    char path[PATH_MAX + 32];
    bool ready = false;

    (void)snprintf(path, sizeof(path), "%s/client.yaml", u->folder.path);
    while (!ready) {
        if (!all_alive(u, why)) {
            break;
        }
        if (client == NULL && access(path, F_OK) == 0) {
            (void)avo_open(path, &(struct avo_options){.connect_ms = ASK_MS}, &client, last.text,
                           sizeof(last.text));
        }
        ready = client != NULL && all_vote(u, client, &last);
        if (!ready && progress_wait_is_over(&u->wait)) {
            (void)snprintf(why->text, sizeof(why->text), "not ready in time: %.400s", last.text);
            break;
        }
    }
    avo_close(client);
    return ready ? OK : ERR_UNAVAILABLE;
}
