// SPDX-License-Identifier: Apache-2.0
#include "daemons/replica/disk_guard.h"

#include "os/clock.h"
#include "os/file_identity.h"
#include "os/log.h"

#include <fcntl.h>
#include <stdio.h>

enum { REWRITTEN_MS = 24 * 3600 * 1000, ERROR_HIDDEN = -1 };

static const char *folder_of(const struct disk_guard *g)
{
    return g->files[0].folder;
}

/* A mount over the machine's whole folder also hides its keys. A journal alone would be of no use
 * in the new place, so the present one is continued. */
static bool is_machine_hidden(const struct disk_guard *g)
{
    return folder_of(g)[0] != '/' && working_directory_is_hidden();
}

static bool is_damaged(const struct disk_guard *g)
{
    for (uint32_t i = 0; i < g->shards_n; i++) {
        if (disk_files_are_damaged(&g->files[i])) {
            return true;
        }
    }
    return false;
}

static void note_loss(struct disk_guard *g)
{
    if (!g->is_repairing) {
        g->is_repairing = true;
        g->lost_at_ms = clock_now_ms();
        g->losses++;
        node_log("error",
                 "JOURNAL LOST: files in %s were deleted, replaced or hidden by a mount; keep this "
                 "node running until it has written them again, and find out what did that",
                 folder_of(g));
    }
}

/* This file carries the lock of the folder, so it comes first. False: see errno. */
static bool repair_marks(struct disk_guard *g)
{
    char path[PATH_MAX + 32];
    bool good;
    int fd;

    (void)snprintf(path, sizeof(path), "%s/marks", folder_of(g));
    if (file_is_at(g->marks_fd, path)) {
        return true;
    }
    note_loss(g);
    fd = disk_files_lock(folder_of(g));
    if (fd < 0) {
        return false;
    }
    good = ftruncate(fd, 0) == 0 && dup3(fd, g->marks_fd, O_CLOEXEC) >= 0;
    (void)close(fd);
    disk_marks_set_unsaved(g->marks);
    return good;
}

/* Returns 0, ERROR_HIDDEN or an errno. */
static int repair_files(struct disk_guard *g)
{
    if (is_machine_hidden(g)) {
        note_loss(g);
        return ERROR_HIDDEN;
    }
    if (!repair_marks(g)) {
        return errno;
    }
    for (uint32_t i = 0; i < g->shards_n * JOURNAL_FILES; i++) {
        struct disk_files *f = &g->files[i / JOURNAL_FILES];
        const enum disk_file_state state = disk_files_check(f, i % JOURNAL_FILES, true);

        if (state != DISK_FILE_INTACT) {
            note_loss(g);
            if (!disk_files_renew(f, i % JOURNAL_FILES, state)) {
                return errno;
            }
        }
    }
    return 0;
}

static const char *remedy_of(int error)
{
    switch (error) {
    case ERROR_HIDDEN:
        return "a mount hides the whole folder of this machine; unmount it";
    case EPERM:
        return "this process may create no files, as in split mode or an enclave; restart the "
               "nodes one at a time, with 'avocado restart'";
    case EWOULDBLOCK:
        return "another replica is using that folder";
    default:
        return strerror(error);
    }
}

bool disk_guard_repair(struct disk_guard *g)
{
    const int error = repair_files(g);

    g->cannot_repair = error != 0;
    if (error != 0 && error != g->logged_error) {
        node_log("error", "JOURNAL LOST: cannot write it again in %s: %s", folder_of(g),
                 remedy_of(error));
    }
    g->logged_error = error;
    if (is_damaged(g)) {
        return true;
    }
    if (g->is_repairing && error == 0) {
        g->is_repairing = false;
        node_log("info", "the journal in %s is complete again", folder_of(g));
    }
    return false;
}

enum journal_state disk_guard_state(const struct disk_guard *g)
{
    /* A repair marks a file as damaged before the file looks intact, so that is tested last. */
    for (uint32_t i = 0; i < g->shards_n * JOURNAL_FILES; i++) {
        if (disk_files_check(&g->files[i / JOURNAL_FILES], i % JOURNAL_FILES, false) !=
            DISK_FILE_INTACT) {
            return JOURNAL_LOST;
        }
    }
    if (g->cannot_repair || is_damaged(g)) {
        return JOURNAL_LOST;
    }
    return g->losses != 0 && clock_now_ms() - g->lost_at_ms < REWRITTEN_MS ? JOURNAL_REWRITTEN
                                                                           : JOURNAL_INTACT;
}
