// SPDX-License-Identifier: Apache-2.0
#include "cli/image/extent.h"

#include <errno.h>
#include <unistd.h>

enum err extent_read(const struct extent *e, uint64_t at, struct mbytes to, struct explain *why)
{
    if (at > e->len || to.n > e->len - at) {
        return IMAGE_REFUSE(why, "it is cut off, or points past its own end");
    }
    for (size_t done = 0; done < to.n;) {
        ssize_t n = pread(e->fd, to.p + done, to.n - done, (off_t)(e->start + at + done));

        if (n <= 0) {
            explain(why, "%s", n < 0 ? strerror(errno) : "it became shorter while it was read");
            return ERR_IO;
        }
        done += (size_t)n;
    }
    return OK;
}
