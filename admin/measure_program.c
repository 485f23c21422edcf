// SPDX-License-Identifier: Apache-2.0
#include "admin/measure_program.h"

#include "admin/cli.h"
#include "common/hex.h"
#include "trusted/config/explain.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

enum err measure_program_at(const char *path, char to[static 2 * MEASUREMENT_LEN + 1],
                            struct explain *why)
{
    uint8_t hash[MEASUREMENT_LEN];
    int fd;
    enum err err;

    fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        explain(why, "%s: %s", path, strerror(errno));
        return ERR_IO;
    }
    err = measure_fd(fd, hash, why);
    (void)close(fd);
    (void)hex_encode(hash, MEASUREMENT_LEN, to);
    return err;
}

enum err measure_program(const char *program, char to[static 2 * MEASUREMENT_LEN + 1],
                         struct explain *why)
{
    char path[PATH_MAX];

    if (!cli_find_program(program, path)) {
        explain(why, "%s is neither beside this program nor in PATH; install it", program);
        return ERR_IO;
    }
    return measure_program_at(path, to, why);
}
