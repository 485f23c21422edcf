// SPDX-License-Identifier: Apache-2.0
#include "trusted/cas/store/cas_store_internal.h"

#include "common/codec.h"
#include "os/replace.h"
#include "trusted/config/explain.h"
#include "trusted/config/file.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

enum { ANCHOR_LEN = 8 + CAS_MARK_LEN, PAUSE_MS = 20 };

/* Nobody else may serve from a copy of our state beside the same anchor: each would acknowledge
 * what the other does not know. The lock is on the file that stands there now, and ends with us. */
enum err cas_anchor_lock(struct cas_store *s, struct explain *why)
{
    for (int waited_ms = 0; waited_ms <= CAS_BUSY_MS; waited_ms += PAUSE_MS) {
        int fd = open(s->anchor, O_RDWR | O_CLOEXEC);
        struct stat locked, there;

        if (fd < 0 && errno == ENOENT) {
            return OK;
        }
        if (fd < 0) {
            explain(why, "%s cannot be opened: %s", s->anchor, strerror(errno));
            return ERR_IO;
        }
        if ((flock(fd, LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK ||
             CAS_PLANTED(CAS_PLANT_NO_LOCK)) &&
            fstat(fd, &locked) == 0 && stat(s->anchor, &there) == 0 &&
            locked.st_ino == there.st_ino) {
            s->anchor_fd = fd;
            s->anchor_stamp = there;
            return OK;
        }
        (void)close(fd);
        (void)usleep(PAUSE_MS * 1000);
    }
    explain(why,
            "%s belongs to a CAS that runs: two of them must not serve one cluster; end the other "
            "one first",
            s->anchor);
    return ERR_BUSY;
}

/* The new file is locked before it has the anchor's name, and we keep that lock. */
enum err cas_anchor_write(struct cas_store *s, struct explain *why)
{
    uint8_t anchor[ANCHOR_LEN];
    struct replacement r;

    memcpy(anchor, &s->version, 8);
    cas_history_mark(s, "anchor", anchor + 8);
    if (!replace_begin(&r, AT_FDCWD, s->anchor, 0600) ||
        !write_fully(r.fd, anchor, sizeof(anchor)) || !replace_commit(&r)) {
        explain(why, "%.200s.new cannot be written: %s", s->anchor, strerror(errno));
        replace_end(&r);
        return ERR_IO;
    }
    if (s->anchor_fd >= 0) {
        (void)close(s->anchor_fd);
    }
    s->anchor_fd = r.fd;
    (void)stat(s->anchor, &s->anchor_stamp);
    return OK;
}

enum err cas_anchor_check(const struct cas_store *s, struct explain *why)
{
    enum cas_seen seen = CAS_SEEN_FOREIGN;
    struct reader r = {0};
    uint64_t version = 0;
    char *text = NULL;
    size_t n = 0;

    if (s->anchor_fd < 0) {
        explain(why, "%s cannot be opened: %s", s->anchor, strerror(ENOENT));
        return ERR_IO;
    }
    if (file_read(s->anchor, FILE_PUBLIC, ANCHOR_LEN, &text, &n, why) != OK) {
        return ERR_IO;
    }
    r.rest = (struct bytes){(const uint8_t *)text, n};
    version = get_u64(&r);
    if (n == ANCHOR_LEN) {
        seen = cas_history_find(s, "anchor", version, r.rest.p);
    }
    file_free(text, n);
    switch (seen) {
    case CAS_SEEN_OURS:
        return OK;
    case CAS_SEEN_NEWER:
        explain(why,
                "%s is rolled back: it is of state version %llu, version %llu was acknowledged "
                "before; restore the newest copy",
                s->path, (unsigned long long)s->version, (unsigned long long)version);
        return ERR_REPLAY;
    case CAS_SEEN_ELSEWHERE:
        explain(why,
                "%s has another history than what was acknowledged: it split off before state "
                "version %llu; restore the newest copy that was in use",
                s->path, (unsigned long long)version);
        return ERR_REPLAY;
    case CAS_SEEN_FOREIGN:
        break;
    }
    explain(why, "%s is not the anchor of this state; restore it", s->anchor);
    return ERR_AUTH;
}
