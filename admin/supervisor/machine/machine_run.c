// SPDX-License-Identifier: Apache-2.0
#include "admin/supervisor/machine/machine.h"

#include "admin/supervisor/backup_schedule.h"
#include "os/clock.h"
#include "os/json_field.h"
#include "os/log.h"
#include "os/notify.h"
#include "trusted/config/explain.h"

#include <poll.h>
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

enum { LOOK_MS = 100, READY_MS = 60000, PROGRESS_MS = 5000 };
enum { MAJORITY_MS = 10000 }; /* Members that run have elected a leader by then (QRM-15). */
enum { STOP_S = 120 };        /* the longest TimeoutStopSec of our units */

static enum err announce(const struct machine *m, struct explain *why)
{
    if (machine_is_listed(m)) {
        TRY(m->is_cas ? machine_listed_cas_announce(m, why) : machine_listed_node_announce(m, why));
        (void)fflush(stdout);
        return OK;
    }
    TRY(machine_await_zone(m, why));
    TRY(m->is_cas ? machine_cas_announce(m, why) : machine_node_announce(m, why));
    (void)fflush(stdout);
    return OK;
}

/* In the foreground no command waits beside the supervisor, so it tells the user and the service
 * manager itself. */
static enum err report_start(struct supervision *v, void *machine, struct explain *why)
{
    struct machine *m = machine;
    const uint64_t began_ms = clock_now_ms();

    (void)v;
    if (began_ms >= m->report_at_ms) {
        m->is_announced = m->is_announced || announce(m, why) == OK;
        machine_notify(m, why);
        m->report_at_ms = machine_next_poll_ms(began_ms);
    }
    return OK;
}

static enum err end_if_removed(struct supervision *v, void *machine, struct explain *)
{
    v->is_over |= ((const struct machine *)machine)->is_removed;
    return OK;
}

struct stopping {
    const struct machine *machine;
    struct progress_wait work;
    uint64_t asked_ms;
};

/* MEM-14: the replica waits for as long as another one makes progress, and so must systemd. */
static void extend_stop(void *stopping)
{
    struct stopping *s = stopping;

    if (clock_now_ms() - s->asked_ms >= PROGRESS_MS) {
        s->asked_ms = clock_now_ms();
        if (machine_sees_progress(s->machine, &s->work)) {
            notify_extend_timeout(STOP_S);
        }
    }
}

static enum err run(struct machine *m, struct supervision *v, struct explain *why)
{
    struct backup_duty backup = {.asked_ms = clock_now_ms(),
                                 .yields = machine_has(m, MACHINE_JOINED),
                                 .line = machine_is_listed(m) ? &m->line : NULL};
    struct stopping stopping = {.machine = m};
    struct service *unused;
    int heard;

    /* Without its program the machine cannot do its part, and trying again would not help. */
    if (machine_number(m) != 0) {
        TRY(supervision_service(v, machine_number(m), &unused, why));
    }
    supervision_add(v, m->is_cas ? machine_cas_step : machine_node_step, m);
    supervision_add(v, end_if_removed, m);
    if (!m->is_cas) {
        supervision_add(v, machine_gateway_step, m);
    }
    supervision_add(v, machine_programs_step, m);
    if (m->is_cas || !machine_is_listed(m)) { /* This takes a pass or the machine's key. */
        supervision_add(v, machine_zone_step, m);
    }
    if (m->is_cas) {
        supervision_add(v, backup_duty, &backup);
    }
    if (m->is_foreground) {
        (void)node_process_record(m->fd, NODE_SUPERVISOR); /* only `avocado down` misses it */
        TRY(machine_write(m, "run/foreground", "", 0, why));
        supervision_add(v, machine_member_step, m);
        supervision_add(v, report_start, m);
        node_process_choose_log();
    }
    heard = supervision_run(v);
    if (m->programs.is_ordered) {
        machine_gateway_detach(v);
    }
    stopping.asked_ms = clock_now_ms();
    if (supervision_stop(v, heard == SIGTERM || m->programs.is_ordered, extend_stop, &stopping) &&
        m->programs.is_ordered) {
        return machine_programs_switch(m, why);
    }
    machine_member_stop(m); /* The node has needed it to leave. */
    (void)unlinkat(m->fd, "run/supervisor.pid", 0);
    return OK;
}

/* Kubernetes would start a pod that ends again, and it would undo its removal by joining anew. */
static void rest_until_stopped(const struct machine *m)
{
    sigset_t ends;

    node_log("warning",
             "node %u was removed from the cluster, or another machine has its place; scale the "
             "StatefulSet down, or delete this pod to let it join anew",
             machine_number(m));
    (void)sigemptyset(&ends);
    (void)sigaddset(&ends, SIGTERM);
    (void)sigaddset(&ends, SIGINT);
    (void)sigwait(&ends, &(int){0}); /* The supervision has blocked them. */
}

int machine_supervise(struct machine *m, const void *unused)
{
    struct supervision *v = NULL;
    struct explain why = {{0}};
    enum err err = supervision_open(m->fd, &v, &why);

    (void)unused;
    /* After machine_programs_switch we are still the process of a unit or container. */
    m->is_foreground = m->is_foreground || machine_has(m, "run/foreground");
    err = err == OK ? run(m, v, &why) : err;
    if (m->is_removed && m->is_foreground && machine_text(m, "pod") != NULL) {
        rest_until_stopped(m);
        m->is_removed = false;
    }
    supervision_close(v);
    if (m->is_removed) {
        char title[24];

        return cli_fail(m->cli, CLI_REFUSED, "REMOVED",
                        "%s was removed from the cluster, or another machine has its place; "
                        "to come back, join with an invite and another --dir",
                        node_process_title(machine_number(m), title));
    }
    return err == OK ? CLI_OK : cli_fail_err(m->cli, err, why.text);
}

/* ---- in the background ---- */

enum err machine_launch(const struct machine *m, const char *program, struct node_process *ret,
                        struct explain *why)
{
    const uint32_t parts[] = {machine_number(m), NODE_LAS};
    char own[PATH_MAX];
    const struct node_start s = {.dir = m->fd,
                                 .program = program == NULL ? own : program,
                                 .node = NODE_SUPERVISOR,
                                 .argv = {"avocado", "supervise", "--dir", m->path}};

    if (!cli_find_program("avocado", own)) {
        explain(why, "this program does not find itself under the name avocado");
        return ERR_IO;
    }
    for (size_t i = 0; i < 2; i++) { /* records from before a reboot are no failures of now */
        if (node_process_peek(m->fd, parts[i]).state == NODE_DEAD) {
            node_process_stop(m->fd, parts[i], 0);
        }
    }
    (void)unlinkat(m->fd, MACHINE_IS_COPY, 0);
    if (!m->is_foreground) {
        (void)unlinkat(m->fd, "run/foreground", 0);
    }
    return node_process_start(&s, ret, why);
}

/* After a power cut the user starts one machine after the other, so the first cannot wait. */
static bool waits_for_other_members(const struct machine *m, const struct explain *why)
{
    return m->is_cas && !machine_has(m, "cas/cas.db.invite") &&
           strstr(why->text, "the CAS needs a majority of its members") != NULL;
}

static int report_waiting(const struct machine *m)
{
    if (m->cli->json) {
        cli_json_print(json_pack("{s:s,s:s,s:b}", "status", "OK", "cas", machine_cas_address(m),
                                 "waits_for_majority", true));
    } else {
        cli_print("This member of the CAS runs, but does not serve until a majority is back.\n"
                  "Repeat 'avocado join' on the other machines, or if they are lost, see "
                  "'avocado recover'.\n");
    }
    return CLI_OK;
}

static int await(struct machine *m, const struct node_process *supervisor)
{
    struct progress_wait wait = progress_wait_begin(m->cli->timeout_ms, READY_MS);
    const uint64_t began_ms = clock_now_ms();
    uint64_t asked_ms = began_ms;
    struct pollfd ended = {.fd = supervisor->pidfd, .events = POLLIN};
    struct explain why = {{0}};
    enum err err = ERR_UNAVAILABLE;
    int status = 0;

    while (err == ERR_UNAVAILABLE && !progress_wait_is_over(&wait)) {
        if (clock_now_ms() - asked_ms >= PROGRESS_MS) {
            (void)machine_sees_progress(m, &wait);
            asked_ms = clock_now_ms();
        }
        if (poll(&ended, 1, LOOK_MS) == 1) {
            (void)waitpid(supervisor->pid, &status, 0);
            node_process_last_words(m->fd, NODE_SUPERVISOR, why.text, sizeof(why.text));
            return cli_fail(
                m->cli, WEXITSTATUS(status) == CLI_REFUSED ? CLI_REFUSED : CLI_UNAVAILABLE, "ENDED",
                "the supervisor ended: %s",
                why.text[0] == '\0' ? "it could not write its log; is the disk full?" : why.text);
        }
        err = announce(m, &why);
        if (err != OK && !machine_is_listed(m) && clock_now_ms() - began_ms >= MAJORITY_MS &&
            waits_for_other_members(m, &why)) {
            return report_waiting(m);
        }
        if (err != OK && (node_process_has_failed(m->fd, NODE_LAS, &why) ||
                          node_process_has_failed(m->fd, machine_number(m), &why))) {
            break;
        }
    }
    /* A supervisor that was there before us has missed an upgrade, and starts its own programs. */
    if (err != OK && supervisor->pidfd < 0 && !m->is_cas && !machine_has(m, "run/foreground") &&
        strstr(why.text, "refused by rule measurement") != NULL) {
        return machine_restart(m, NULL);
    }
    if (machine_copy_check(m, &why) != OK) {
        return cli_fail(m->cli, CLI_REFUSED, "CLONE", "%s", why.text);
    }
    return err == OK ? CLI_OK
                     : cli_fail(m->cli, CLI_UNAVAILABLE, err_name(err),
                                "%s. The supervisor keeps trying; see %s/log", why.text, m->path);
}

int machine_start(struct machine *m, const char *program)
{
    struct node_process supervisor = {.pidfd = -1};
    struct explain why = {{0}};
    int code;

    if (m->is_foreground) {
        return machine_supervise(m, NULL);
    }
    /* The first request may have timed out, or come before this machine's own member ran. */
    if (machine_is_listed(m) && !m->is_cas && !field_flag(m->settings, "enrolled")) {
        (void)machine_find_place(m, &why);
    }
    if (!machine_is_supervised(m) && machine_launch(m, program, &supervisor, &why) != OK) {
        return cli_fail_err(m->cli, ERR_IO, why.text);
    }
    code = await(m, &supervisor);
    node_process_close(&supervisor);
    return code;
}
