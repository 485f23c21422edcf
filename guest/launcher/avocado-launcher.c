// SPDX-License-Identifier: Apache-2.0
/*
 * avocado-launcher starts the roles of a shared guest for its unprivileged supervisor (ADR 293).
 * It exists only in the guest image. There it is set-user-ID root, and the supervisor finds it
 * under the name of each role's program. It checks the arguments, enters the sandbox, and executes
 * the real program.
 */
#include "guest/launcher/sandbox.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

enum { EXIT_USAGE = 2, EXIT_UNAVAILABLE = 3 };

int main(int argc, char **argv)
{
    const struct role *role = argc > 0 ? role_find(program_invocation_short_name) : NULL;
    char *const no_environment[] = {NULL};
    const char *wrong;
    char path[64];

    if (role == NULL || getuid() != SUPERVISOR_UID) {
        (void)fputs("avocado-launcher is only for the supervisor of the guest image\n", stderr);
        return EXIT_USAGE;
    }
    wrong = role_check_arguments(role, argv + 1);
    if (wrong != NULL) {
        (void)fprintf(stderr, "%s: %.40s is missing, or not permitted like this in a guest\n",
                      role->program, wrong);
        return EXIT_USAGE;
    }
    sandbox_enter(role);
    (void)snprintf(path, sizeof(path), "/bin/%s", role->program);
    (void)execve(path, argv, no_environment);
    (void)fprintf(stderr, "cannot execute %s: %s\n", path, strerror(errno));
    return EXIT_UNAVAILABLE;
}
