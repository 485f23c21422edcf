// SPDX-License-Identifier: Apache-2.0
#include "admin/supervisor/supervisor_call.h"

#include "admin/cas_link.h"
#include "admin/supervisor/supervision.h"
#include "os/address.h"
#include "os/slurp.h"
#include "trusted/config/explain.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/time.h>
#include <unistd.h>

enum { ANSWER_MAX = 1 << 16 };

/* The folder's path may be longer than an address can be, so it is named by its descriptor. */
static int open_socket(int dir, bool listens)
{
    const uint32_t ms = cas_link_wait_ms(CAS_LINK_TIMEOUT);
    const struct timeval patience = {.tv_sec = ms / 1000,
                                     .tv_usec = (suseconds_t)(ms % 1000) * 1000};
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    struct address a;
    char path[64];

    (void)snprintf(path, sizeof(path), "/proc/self/fd/%d/run/supervisor.sock", dir);
    if (fd >= 0 && address_of_path(path, &a) &&
        (listens ? bind(fd, &a.any, a.len) == 0 && listen(fd, 16) == 0
                 : connect(fd, &a.any, a.len) == 0)) {
        (void)setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof(patience));
        return fd;
    }
    if (fd >= 0) {
        (void)close(fd);
    }
    return -1;
}

int supervisor_listen(int dir)
{
    (void)unlinkat(dir, "run/supervisor.sock", 0);
    return open_socket(dir, true);
}

void supervisor_explain_silence(int dir, const char *path, struct explain *why)
{
    if (supervision_runs(dir)) {
        explain(why,
                "the supervisor of the cluster in %s does not answer; see its log, or raise "
                "--timeout",
                path);
    } else {
        explain(why, "the cluster in %s has no supervisor; 'avocado up --dir %s' starts one", path,
                path);
    }
}

json_t *supervisor_call(int dir, json_t *q)
{
    char *text = json_dumps(q, JSON_COMPACT);
    /* In a copy that was made of hard links, the socket leads to the original. */
    int fd = supervision_runs(dir) ? open_socket(dir, false) : -1;
    uint8_t *answer = NULL;
    json_t *a = NULL;
    size_t n = 0;

    if (fd >= 0 && text != NULL && dprintf(fd, "%s\n", text) == (int)strlen(text) + 1 &&
        slurp(fd, ANSWER_MAX, &answer, &n) == SLURP_OK) {
        a = json_loadb((const char *)answer, n, JSON_REJECT_DUPLICATES, NULL);
    }
    if (fd >= 0) {
        (void)close(fd);
    }
    free(answer);
    free(text);
    json_decref(q);
    return a;
}
