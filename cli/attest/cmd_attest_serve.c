// SPDX-License-Identifier: Apache-2.0
/* avocado attest serve: the agent that makes evidence for one role of a guest (EVD-10). */
#include "cli/attest/cmd_attest.h"

#include "os/address.h"
#include "os/begin.h"
#include "os/replace.h"
#include "trusted/cas/policy/cas_policy.h"
#include "trusted/evidence/evidence.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

enum { BACKLOG = 16, CLIENT_S = 10 };

static json_t *make_answer(const struct evidence_source *source, const char *role,
                           const struct evidence_binding *request)
{
    const struct evidence_binding bound = evidence_bind_role(request, role);
    uint8_t data[EVIDENCE_REPORT_DATA_LEN];
    struct explain why = {{0}};
    struct evidence e = {0};
    json_t *answer;
    enum err err;

    evidence_report_data(&bound, data);
    err = evidence_make(source, data, &e, &why);
    if (err != OK) {
        return json_pack("{s:s,s:b}", "error", why.text, "retry",
                         err == ERR_UNAVAILABLE || err == ERR_BUSY);
    }
    answer = evidence_to_json(&e);
    evidence_free(&e);
    return answer;
}

static void serve_client(int fd, const struct evidence_source *source, const char *role)
{
    const struct timeval limit = {.tv_sec = CLIENT_S};
    struct evidence_binding request;
    json_t *answer;
    char *text;

    _Static_assert(sizeof(request) == EVIDENCE_REPORT_DATA_LEN, "a request is the report data");
    if (setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof(limit)) != 0 ||
        setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof(limit)) != 0 ||
        recv(fd, &request, sizeof(request), MSG_WAITALL) != (ssize_t)sizeof(request)) {
        return;
    }
    answer = make_answer(source, role, &request);
    text = json_dumps(answer, JSON_COMPACT);
    if (text != NULL) {
        (void)write_fully(fd, text, strlen(text));
    }
    free(text);
    json_decref(answer);
}

/* Replaces the socket of an earlier agent, but no other file. */
static bool listen_at(int fd, const char *path)
{
    struct address address;
    struct stat old;

    if (!address_of_path(path, &address)) {
        errno = ENAMETOOLONG;
        return false;
    }
    if (lstat(path, &old) == 0 && S_ISSOCK(old.st_mode)) {
        (void)unlink(path);
    }
    return bind(fd, &address.any, address.len) == 0 && listen(fd, BACKLOG) == 0;
}

int attest_serve(const struct cli *c, const struct attest_agent *agent)
{
    struct evidence_source source;
    struct explain why = {{0}};
    enum cas_role_kind role;
    int listener, code;

    if (agent->socket == NULL || agent->role == NULL || !cas_role_parse(agent->role, &role) ||
        role == CAS_ROLE_LAS) {
        return cli_fail(c, CLI_USAGE, "USAGE",
                        "attest serve needs --socket, and --role replica, cas, gateway or backup");
    }
    if (evidence_source_parse(agent->source, &source, &why) != OK) {
        return cli_fail_err(c, ERR_USAGE, why.text);
    }
    daemon_begin();
    listener = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (listener >= 0 && listen_at(listener, agent->socket)) {
        int fd;

        while ((fd = (int)TEMP_FAILURE_RETRY(accept4(listener, NULL, NULL, SOCK_CLOEXEC))) >= 0) {
            serve_client(fd, &source, cas_role_name(role));
            (void)close(fd);
        }
    }
    code = cli_fail(c, CLI_USAGE, "IO", "cannot listen at %s: %s", agent->socket, strerror(errno));
    if (listener >= 0) {
        (void)close(listener);
    }
    return code;
}
