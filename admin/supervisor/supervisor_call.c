// SPDX-License-Identifier: Apache-2.0
#include "admin/supervisor/supervisor_call.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <sys/un.h>
#include <unistd.h>

enum { ANSWER_MAX = 1 << 16, PATIENCE_S = 10 };

static int dial(int dir)
{
    struct sockaddr_un a = {.sun_family = AF_UNIX};
    const struct timeval patience = {.tv_sec = PATIENCE_S};
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);

    (void)snprintf(a.sun_path, sizeof(a.sun_path), "/proc/self/fd/%d/run/supervisor.sock", dir);
    if (fd >= 0 && connect(fd, (const struct sockaddr *)&a, sizeof(a)) != 0) {
        (void)close(fd);
        return -1;
    }
    (void)setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof(patience));
    return fd;
}

json_t *supervisor_call(int dir, json_t *q)
{
    char *text = json_dumps(q, JSON_COMPACT), *answer = malloc(ANSWER_MAX);
    int fd = dial(dir);
    json_t *a = NULL;
    size_t n = 0;

    if (fd >= 0 && text != NULL && answer != NULL &&
        dprintf(fd, "%s\n", text) == (int)strlen(text) + 1) {
        while (n < ANSWER_MAX) {
            ssize_t got = recv(fd, answer + n, ANSWER_MAX - n, 0);

            if (got <= 0) {
                break;
            }
            n += (size_t)got;
        }
        a = json_loadb(answer, n, JSON_REJECT_DUPLICATES, NULL);
    }
    if (fd >= 0) {
        (void)close(fd);
    }
    free(answer);
    free(text);
    json_decref(q);
    return a;
}
