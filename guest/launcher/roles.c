// SPDX-License-Identifier: Apache-2.0
#include "guest/launcher/roles.h"

#include <fnmatch.h>
#include <stdcountof.h>
#include <string.h>

#define NODE "/run/host"
#define MEMBER NODE "/cas-member"
#define DISK "/data/host"
#define AGENTS "/run/evidence"

/* The supervisor is not trusted. So a free value may say no more than a setting of the host could,
 * and every path is fixed. */
#define ANY "[!-]*"
#define JOINS_AS(role)                                                                             \
    {"--cas", ANY, true}, {"--cas-ca", "ca/ca.crt", true},                                         \
    {                                                                                              \
        "--evidence", "agent:" AGENTS "/" role, true                                               \
    }

static const struct role roles[] = {
    {.program = "avocadod",
     .uid = 101,
     .working_dir = NODE,
     .options = {JOINS_AS("replica"),
                 {"--node", ANY, true},
                 {"--listen", ANY, false},
                 {"--listen-port", ANY, false}},
     .shares = {{AGENTS, AGENTS "/replica"}, {NODE "/ca", NULL}, {NODE "/disk", DISK "/journals"}}},
    {.program = "avocado-cas",
     .uid = 102,
     .nice = -5, /* It needs little time, but loses its majority if busy roles keep it waiting. */
     .working_dir = MEMBER,
     .options = {{"--guest", NULL, true},
                 {"--evidence", "agent:" AGENTS "/cas", true},
                 {"--state", "cas/cas.db", true},
                 {"--ca-out", "ca/ca.crt", false},
                 {"--operator-out", "operator.key", false},
                 {"--collateral", MEMBER "/collateral", false},
                 {"--listen", ANY, false},
                 {"--address", ANY, false},
                 {"--name", ANY, false},
                 {"--owner", ANY, false},
                 {"--peers", ANY, false},
                 {"--kds", "https://*", false},
                 {"--pcs", "https://*", false},
                 {"--pcs-root-crl", "https://*", false}},
     .shares = {{AGENTS, AGENTS "/cas"},
                {MEMBER "/ca", NULL},
                {MEMBER "/cas", NULL},
                {MEMBER "/collateral", NULL},
                {"/run/event-logs", NULL}}}, /* Root owns these, so the CAS can only read them. */
    {.program = "avocado-gateway",
     .uid = 103,
     .working_dir = NODE,
     .options = {JOINS_AS("gateway"),
                 {"--listen", "tls:*", true},
                 {"--host", ANY, false},
                 {"--announce", ANY, false},
                 {"--health-listen", ANY, false},
                 {"--close-when-cut-off", NULL, false},
                 {"--threads", ANY, false},
                 {"--address-file", "run/gateway.address", false},
                 {"--redis-cluster", NULL, false},
                 {"--reuse-port", NULL, false}},
     .shares = {{AGENTS, AGENTS "/gateway"}, {NODE "/ca", NULL}, {NODE "/run", NULL}}},
    {.program = "avocado-backup",
     .uid = 104,
     .working_dir = MEMBER,
     .options = {JOINS_AS("backup"),
                 {"--out", "run/backup/sealed", true},
                 {"--report", "run/backup/report.json", false},
                 {"--rate", ANY, false}},
     .shares = {{AGENTS, AGENTS "/backup"},
                {MEMBER "/ca", NULL},
                {MEMBER "/run/backup", DISK "/backup"}}},
};

const struct role *role_find(const char *program)
{
    for (size_t i = 0; i < countof(roles); i++) {
        if (strcmp(roles[i].program, program) == 0) {
            return &roles[i];
        }
    }
    return NULL;
}

const char *role_check_arguments(const struct role *role, char *const *arguments)
{
    bool is_given[ROLE_OPTIONS_MAX] = {false};

    while (*arguments != NULL) {
        const char *name = *arguments++;
        const struct role_option *option = role->options;

        while (option->name != NULL && strcmp(option->name, name) != 0) {
            option++;
        }
        if (option->name == NULL) {
            return name;
        }
        if (option->pattern != NULL) {
            if (*arguments == NULL || fnmatch(option->pattern, *arguments, 0) != 0) {
                return name;
            }
            arguments++;
        }
        is_given[option - role->options] = true;
    }
    for (size_t i = 0; role->options[i].name != NULL; i++) {
        if (role->options[i].is_required && !is_given[i]) {
            return role->options[i].name;
        }
    }
    return NULL;
}
