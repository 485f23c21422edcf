// SPDX-License-Identifier: Apache-2.0
#include "os/begin.h"

#include "os/log.h"
#include "os/log_queue.h"

#include <signal.h>
#include <sys/resource.h>
#include <unistd.h>

/* Nobody counts on us yet. */
static void on_end(int number)
{
    node_log_signal("info", number == SIGTERM ? "stopped on SIGTERM" : "stopped on SIGINT");
    log_queue_flush();
    _exit(0);
}

void daemon_begin(void)
{
    const struct sigaction end = {.sa_handler = on_end};
    struct rlimit files;

    (void)signal(SIGPIPE, SIG_IGN);
    /* A limit on the size of files, which holds for shared memory too, is an error like others. */
    (void)signal(SIGXFSZ, SIG_IGN);
    /* We wait for no child. As process 1 of a container we get those of others, such as what a
     * health check left behind, and the kernel buries them. */
    (void)signal(SIGCHLD, SIG_IGN);
    (void)sigaction(SIGTERM, &end, NULL);
    (void)sigaction(SIGINT, &end, NULL);
    node_log_reopens();
    if (getrlimit(RLIMIT_NOFILE, &files) == 0 && files.rlim_cur < files.rlim_max) {
        files.rlim_cur = files.rlim_max;
        (void)setrlimit(RLIMIT_NOFILE, &files);
    }
}
