// SPDX-License-Identifier: Apache-2.0
#include "os/detach.h"

#include <errno.h>
#include <fcntl.h>
#include <stdbool.h>
#include <stdcountof.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

char **detach_environment(char *to[static DETACH_ENVIRONMENT_MAX + 1])
{
    return detach_environment_with(to, NULL);
}

char **detach_environment_with(char *to[static DETACH_ENVIRONMENT_MAX + 1], const char *also)
{
    static const char *const names[] = {"PATH=",
                                        "LANG=",
                                        "LANGUAGE=",
                                        "LC_",
                                        "TZ=",
                                        "TMPDIR=",
                                        "https_proxy=", /* the CAS fetches collateral */
                                        "HTTPS_PROXY=",
                                        "http_proxy=",
                                        "all_proxy=",
                                        "ALL_PROXY=",
                                        "no_proxy=",
                                        "NO_PROXY=",
                                        "AVOCADO_",
                                        "SQLITE_TMPDIR=",
                                        "OPENSSL_",
                                        "LD_LIBRARY_PATH=",
                                        "ASAN_OPTIONS=",
                                        "LSAN_OPTIONS=",
                                        "TSAN_OPTIONS=",
                                        "UBSAN_OPTIONS=",
                                        "JOURNAL_STREAM="};
    size_t n = 0;

    for (char **e = environ; *e != NULL && n < DETACH_ENVIRONMENT_MAX; e++) {
        for (size_t i = 0; i < countof(names); i++) {
            if (strncmp(*e, names[i], strlen(names[i])) == 0 ||
                (also != NULL && strncmp(*e, also, strlen(also)) == 0)) {
                to[n++] = *e;
                break;
            }
        }
    }
    to[n] = NULL;
    return to;
}

void detach_from_terminal(void)
{
    int tty = open("/dev/tty", O_RDWR | O_NOCTTY | O_NONBLOCK | O_CLOEXEC);
    bool has_left = tty < 0 ? errno == ENXIO : ioctl(tty, TIOCNOTTY) == 0;

    if (tty >= 0) {
        (void)close(tty);
    }
    if (!has_left || setpgid(0, 0) != 0) {
        (void)setsid();
    }
}
