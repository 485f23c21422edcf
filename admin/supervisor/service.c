// SPDX-License-Identifier: Apache-2.0
#include "admin/supervisor/service.h"

#include "admin/cli.h"
#include "admin/folder_space.h"
#include "common/decimal.h"
#include "os/clock.h"
#include "os/json_field.h"
#include "os/log.h"
#include "trusted/config/explain.h"

#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/pidfd.h>

enum { AT_ONCE_MS = 5000, PAUSE_MS = 250, PAUSE_DOUBLINGS = 7, RETIRE_MS = 5000 };

enum err service_open(struct service *v, int dir, uint32_t number, struct explain *why)
{
    const char *program = node_process_program(number);

    if (!cli_find_program(program, v->program)) {
        explain(why, "%s is not beside this program", program);
        return ERR_IO;
    }
    v->dir = dir;
    v->number = number;
    v->process = node_process_find(dir, number);
    return OK;
}

void service_close(struct service *v)
{
    if (v->number != 0) {
        node_process_close(&v->process);
        *v = (struct service){0};
    }
}

static void pause_after_end(struct service *v)
{
    v->start_at_ms = clock_now_ms();
    if (v->is_leaving || v->start_at_ms - v->started_at_ms >= AT_ONCE_MS) {
        v->ended_at_once = 0;
        return;
    }
    v->start_at_ms += (uint64_t)PAUSE_MS << v->ended_at_once;
    v->ended_at_once += v->ended_at_once < PAUSE_DOUBLINGS;
}

/* A process on a failing disk may not have been able to log that, so the disk itself is tried. */
static void note_end(struct service *v, const char *why)
{
    bool was_killed = strncmp(why, "killed", strlen("killed")) == 0;
    int failure = was_killed ? 0 : folder_space_probe(v->dir, v->number);

    v->ended_at_ms = clock_now_ms();
    v->blames_las =
        strstr(why, "the key of LAS '") != NULL || strstr(why, "' is not attested here") != NULL;
    v->ended_of_disk = failure != 0 || strstr(why, "a durable replica ends") != NULL;
    if (v->ended_of_disk) {
        (void)snprintf(v->end, sizeof(v->end), "it cannot use its disk (%s)",
                       failure != 0 ? strerror(failure) : "its log says why");
    } else if (was_killed) {
        (void)snprintf(v->end, sizeof(v->end), "it was %.200s", why);
    } else if (strncmp(why, "exit code", strlen("exit code")) == 0) {
        (void)snprintf(v->end, sizeof(v->end), "%.*s; its log says why", (int)strcspn(why, ":"),
                       why);
    } else {
        (void)snprintf(v->end, sizeof(v->end),
                       "if no restart or upgrade stopped it, its log says why");
    }
}

json_t *service_end_json(const struct service *v)
{
    return v->end[0] == '\0' ? NULL
                             : json_pack("{s:I,s:s,s:b,s:I}", "node", (json_int_t)v->number, "why",
                                         v->end, "disk", v->ended_of_disk, "ago_s",
                                         (json_int_t)((clock_now_ms() - v->ended_at_ms) / 1000));
}

void service_reap(struct service *v)
{
    struct pollfd p = {.fd = v->process.pidfd, .events = POLLIN};
    char why[NODE_END_TEXT], title[24];

    if (!service_runs(v) || poll(&p, 1, 0) != 1) {
        return;
    }
    node_process_reaped(v->dir, v->number, &v->process, why);
    v->exit_code = (int)decimal_after(why, "exit code ");
    node_log(v->is_leaving ? "info" : "warning", "%s ended%s%s%s",
             node_process_title(v->number, title),
             node_process_is_replica(v->number) && !v->is_leaving ? ", its memory is lost" : "",
             why[0] == '\0' ? "" : ": ", why);
    if (node_process_is_replica(v->number) && !v->is_leaving) {
        note_end(v, why);
    }
    pause_after_end(v);
}

bool service_runs(const struct service *v)
{
    return v->process.state == NODE_ALIVE;
}

bool service_is_due(const struct service *v)
{
    return !service_runs(v) && clock_now_ms() >= v->start_at_ms;
}

bool service_is_backing_off(const struct service *v)
{
    return service_runs(v) && v->ended_at_once != 0 &&
           clock_now_ms() - v->started_at_ms < AT_ONCE_MS;
}

void service_note_health(struct service *v, const json_t *member)
{
    if (service_runs(v) && field_flag(member, "ready")) {
        v->ended_at_once = 0;
    }
}

void service_start(struct service *v, const struct node_words *w)
{
    struct explain why = {{0}};
    char title[24];

    v->started_at_ms = clock_now_ms();
    v->is_leaving = false;
    v->kill_at_ms = 0;
    folder_space_release(v->dir);
    if (node_process_start(&w->start, &v->process, &why) != OK) {
        node_log("error", "%s", why.text);
        note_end(v, why.text);
        pause_after_end(v);
        return;
    }
    node_log("info", "%s started", node_process_title(v->number, title));
}

void service_signal(const struct service *v, int number)
{
    if (service_runs(v)) {
        (void)pidfd_send_signal(v->process.pidfd, number, NULL, 0);
    }
}

void service_kill(const struct service *v, const char *reason)
{
    char title[24];

    if (service_runs(v)) {
        node_log("warning", "killing %s: %s", node_process_title(v->number, title), reason);
        service_signal(v, SIGKILL);
    }
}

void service_retire(struct service *v, const json_t *member)
{
    if (!service_runs(v) || (member != NULL && !field_flag(member, "replace"))) {
        return;
    }
    if (v->kill_at_ms != 0) {
        if (clock_now_ms() >= v->kill_at_ms) {
            service_kill(v, member == NULL
                                ? "it is no longer a member, and has not ended by itself"
                                : "the CAS asks for its replacement, and it ignored SIGTERM");
        }
        return;
    }
    v->kill_at_ms = clock_now_ms() + RETIRE_MS;
    v->is_leaving = true;
    if (member != NULL) { /* A former member hears that from the CAS, and ends by itself. */
        node_log("warning", "node %u %s: it is ended, and comes back as a new member", v->number,
                 field_number(member, "keys_lost") > 0
                     ? "has lost keys to its host (check the integrity of this machine)"
                     : "is silent, and the others are nearly full of deleted keys kept for it");
        service_signal(v, SIGTERM);
    }
}
