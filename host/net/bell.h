// SPDX-License-Identifier: Apache-2.0
#ifndef HOST_NET_BELL_H
#define HOST_NET_BELL_H

/* A doorbell of split mode: a connected stream socket that never blocks. A byte wakes the other
 * end, and means nothing else. */

#include <errno.h>
#include <stdbool.h>
#include <unistd.h>

static inline void bell_ring(int fd)
{
    (void)!write(fd, "", 1);
}

/* Call when it is readable. False: the other process has ended. */
static inline bool bell_clear(int fd)
{
    char rings[64];
    ssize_t n = read(fd, rings, sizeof(rings));

    return n > 0 || (n < 0 && (errno == EAGAIN || errno == EINTR));
}

#endif
