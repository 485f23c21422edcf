// SPDX-License-Identifier: Apache-2.0
#include "admin/backup/scratch.h"

#include "admin/objects/spill_file.h"

#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>
#include <unistd.h>

const char *scratch_folder(void)
{
    const char *folder = getenv("TMPDIR");

    return folder == NULL || folder[0] == '\0' ? "/var/tmp" : folder;
}

FILE *scratch_open(void)
{
    char path[PATH_MAX];
    FILE *file;
    int fd;

    (void)snprintf(path, sizeof(path), "%s/avocado-XXXXXX", scratch_folder());
    fd = mkostemp(path, O_CLOEXEC);
    file = fd < 0 || unlink(path) != 0 ? NULL : fdopen(fd, "w+");
    if (file == NULL && fd >= 0) {
        (void)close(fd);
    }
    return file;
}

static void *spill_create(void *context)
{
    (void)context;
    return spill_file_on_disk(scratch_open());
}

static bool spill_write(void *file, const void *p, size_t n)
{
    return spill_file_append(file, (struct bytes){p, n});
}

static bool spill_read(void *file, void *to, size_t n)
{
    return spill_file_read_next(file, (struct mbytes){to, n});
}

static void spill_close(void *file)
{
    spill_file_free(file);
}

const struct snapshot_spill scratch_spill = {
    .memory_bytes = 16 << 20,
    .create = spill_create,
    .write = spill_write,
    .read = spill_read,
    .close = spill_close,
};
