// SPDX-License-Identifier: Apache-2.0
/*
 * avocado-confine runs a command under one of the guest's seccomp filters. The image's scripts
 * start each program that parses the host's bytes through it (ADR 293). It has no privilege itself.
 */
#include "guest/launcher/filter.h"

#include <errno.h>
#include <stdcountof.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

enum { EXIT_USAGE = 2, EXIT_NOT_STARTED = 126 };

static const char *const filter_names[] = {[FILTER_ROLE] = "role",
                                           [FILTER_SUPERVISOR] = "supervisor",
                                           [FILTER_FILES] = "files",
                                           [FILTER_NETWORK] = "network",
                                           [FILTER_DHCP] = "dhcp"};

static int run(enum filter filter, char **command)
{
    const int error = filter_load(filter);

    if (error != 0) {
        (void)fprintf(stderr, "avocado-confine: cannot load the filter: %s\n", strerror(error));
        return EXIT_NOT_STARTED;
    }
    (void)execv(command[0], command);
    (void)fprintf(stderr, "avocado-confine: cannot execute %s: %s\n", command[0], strerror(errno));
    return EXIT_NOT_STARTED;
}

int main(int argc, char **argv)
{
    for (size_t i = 0; argc > 2 && i < countof(filter_names); i++) {
        if (strcmp(argv[1], filter_names[i]) == 0) {
            return run((enum filter)i, argv + 2);
        }
    }
    (void)fputs("usage: avocado-confine role|supervisor|files|network|dhcp PATH [ARGUMENT...]\n",
                stderr);
    return EXIT_USAGE;
}
