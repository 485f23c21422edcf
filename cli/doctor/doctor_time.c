// SPDX-License-Identifier: Apache-2.0
/* Finds running services that may step the clock. Gramine ends an SGX enclave when the host's clock
 * goes back, and a step that reaches several hosts can end a majority of the replicas. */
#include "cli/doctor/doctor.h"
#include "os/slurp.h"

#include <fcntl.h>
#include <glob.h>
#include <limits.h>
#include <regex.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { FILE_MAX = 1 << 20 };

#define CHRONY_FILES "etc/{chrony.conf,chrony/chrony.conf,chrony/conf.d/*.conf,chrony.d/*.conf}"
#define NTP_FILES "etc/{ntp.conf,ntpsec/ntp.conf,ntpsec/ntp.d/*.conf}"

/* A process may step the clock if its files have a line that matches `unsafe`, or none that matches
 * `safe`. Without files it always may. */
static const struct time_service {
    const char *process, *files, *unsafe, *safe, *found, *remedy;
} services[] = {
    {"^chronyd$", CHRONY_FILES, "^\\s*(makestep\\s+\\S+\\s+-?[1-9]|initstepslew)", NULL,
     "chronyd may step the clock, also when it restarts",
     "remove makestep and initstepslew from chrony.conf"},
    {"^chronyd$", CHRONY_FILES, NULL, "^\\s*leapsecmode\\s+(slew|ignore)",
     "chronyd lets the clock step at a leap second", "add 'leapsecmode slew' to chrony.conf"},
    {"^ntpd$", NTP_FILES, NULL, "^\\s*tinker[^#]*\\sstep(back)?\\s+0(\\s|$)",
     "ntpd may step the clock", "add 'tinker step 0' to ntp.conf"},
    {"^systemd-timesyn", NULL, NULL, NULL, "systemd-timesyncd steps the clock when it is far off",
     "replace it with chrony, without makestep"},
    {"^(phc2sys|htpdate|vmtoolsd|VBoxService)$", NULL, NULL, NULL,
     "phc2sys, htpdate or a hypervisor's agent may step the clock",
     "let only chrony set the clock, without makestep"},
};

/* Whether any of the files below `root` has a line that matches the regular expression. */
static bool has_line(const char *expression, int root, const char *files)
{
    char pattern[PATH_MAX];
    glob_t paths = {0};
    bool found = false;
    regex_t regex;

    if (regcomp(&regex, expression, REG_EXTENDED | REG_ICASE | REG_NEWLINE | REG_NOSUB) != 0) {
        return false;
    }
    (void)snprintf(pattern, sizeof(pattern), "/proc/self/fd/%d/%s", root, files);
    (void)glob(pattern, GLOB_BRACE | GLOB_NOSORT, NULL, &paths);
    for (size_t i = 0; !found && i < paths.gl_pathc; i++) {
        uint8_t *text = NULL;
        size_t n = 0;

        if (slurp_at(AT_FDCWD, paths.gl_pathv[i], FILE_MAX, &text, &n) == SLURP_OK) {
            found = regexec(&regex, (const char *)text, 0, NULL, 0) == 0;
            free(text);
        }
    }
    globfree(&paths);
    regfree(&regex);
    return found;
}

static bool may_step(int root, const struct time_service *s)
{
    if (s->unsafe != NULL) {
        return has_line(s->unsafe, root, s->files);
    }
    return s->safe == NULL || !has_line(s->safe, root, s->files);
}

void doctor_examine_time(int root, struct doctor_sheet *to)
{
    struct doctor_check *c = doctor_add(to, "clock-steps", 0);
    char remedy[sizeof(c->remedy)];

    doctor_text(c->found, sizeof(c->found),
                "no time service is visible; in a container, check its machine too");
    for (size_t i = 0; i < countof(services); i++) {
        const struct time_service *s = &services[i];

        if (!has_line(s->process, root, "proc/[0-9]*/comm")) {
            continue;
        }
        if (may_step(root, s)) {
            doctor_text(c->found, sizeof(c->found), "%s", s->found);
            doctor_text(remedy, sizeof(remedy),
                        "for SGX, %s: a step back ends every enclave on this machine", s->remedy);
            doctor_advise(c, DOCTOR_WORSE, remedy);
            return;
        }
        doctor_text(c->found, sizeof(c->found), "the time service only slews the clock");
    }
}
