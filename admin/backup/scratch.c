// SPDX-License-Identifier: Apache-2.0
#include "admin/backup/scratch.h"

#include "admin/backup/sealed_file.h"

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
    FILE *file = scratch_open();
    struct sealed_file *s = file == NULL ? NULL : sealed_create_private(file);

    (void)context;
    if (file != NULL && s == NULL) {
        (void)fclose(file);
    }
    return s;
}

static bool spill_write(void *file, const void *p, size_t n)
{
    struct sealed_file *s = file;

    sealed_write(s, p, n);
    return s->err == OK;
}

static bool spill_rewind(void *file)
{
    struct sealed_file *s = file;

    sealed_finish(s);
    sealed_rewind(s);
    return s->err == OK;
}

static bool spill_read(void *file, void *to, size_t n)
{
    struct sealed_file *s = file;

    sealed_read(s, to, n);
    return s->err == OK;
}

static void spill_close(void *file)
{
    struct sealed_file *s = file;

    (void)fclose(s->file);
    sealed_free(s);
}

const struct snapshot_spill scratch_spill = {
    .memory_bytes = 16 << 20,
    .create = spill_create,
    .write = spill_write,
    .rewind = spill_rewind,
    .read = spill_read,
    .close = spill_close,
};
