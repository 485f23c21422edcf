// SPDX-License-Identifier: Apache-2.0
/* `avocado up --foreground`: the cluster runs as long as this process does, also as process 1. */
#include "admin/supervisor/local/up.h"

#include "os/log.h"
#include "os/log_queue.h"
#include "os/notify.h"
#include "trusted/config/explain.h"

#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/wait.h>
#include <unistd.h>

/* Container engines kill what has not ended after 10 s. */
enum { TICK_US = 500000, STOP_MS = 3000 };

enum err up_foreground_begin(struct up *u, struct explain *why)
{
    bool runs = false;
    int dir;

    if (!u->is_foreground) {
        (void)unsetenv("AVOCADO_LOG_TO"); /* The supervisor would follow it. */
        return OK;
    }
    log_queue_start_with_stdout();
    dir = open(u->dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (dir >= 0) {
        runs = supervision_runs(dir);
        (void)close(dir);
    }
    u->gateway.is_required = true;
    node_process_choose_log();
    explain(why,
            "--foreground: the cluster in %s runs already; stop it with 'avocado down', or stop "
            "the container that uses this volume",
            u->dir);
    return runs ? ERR_USAGE : OK;
}

/* False: `avocado down` has stopped the cluster. That and an upgrade hold the folder's lock. */
static bool keep_supervisor(struct up *u)
{
    struct explain why = {{0}};
    enum node_state state = node_process_peek(u->folder.fd, NODE_SUPERVISOR).state;

    if (state == NODE_ALIVE || flock(u->folder.fd, LOCK_EX | LOCK_NB) != 0) {
        return true;
    }
    state = node_process_peek(u->folder.fd, NODE_SUPERVISOR).state;
    if (state == NODE_DEAD) {
        node_log("warning", "the supervisor has ended; %s",
                 up_start_supervisor(u, &why) == OK ? "it is started again" : why.text);
    }
    (void)flock(u->folder.fd, LOCK_UN);
    return state != NODE_NONE || node_process_peek(u->folder.fd, NODE_CAS).state != NODE_NONE;
}

int up_foreground_run(struct up *u, int code)
{
    if (!u->has_started) {
        return code;
    }
    (void)fflush(stdout);
    if (code == CLI_OK) {
        (void)flock(u->folder.fd, LOCK_UN);
        notify_ready();
    }
    while (code == CLI_OK && !up_is_interrupted() && keep_supervisor(u)) {
        (void)usleep(TICK_US); /* A signal ends it early. */
        while (waitpid(-1, NULL, WNOHANG) > 0) {
        }
    }
    notify_stopping();
    node_process_stop(u->folder.fd, NODE_SUPERVISOR, STOP_MS);
    if (node_process_stop_all(u->folder.fd, u->gateway.timeout_ms).killed > 0) {
        return cli_fail(u->cli, CLI_UNAVAILABLE, "KILLED",
                        "a replica did not stop in time, and was killed");
    }
    return up_is_interrupted() ? CLI_OK : code;
}
