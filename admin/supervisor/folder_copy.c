// SPDX-License-Identifier: Apache-2.0
#include "admin/supervisor/folder_copy.h"

#include "admin/cas_link.h"
#include "admin/supervisor/process_record.h"
#include "admin/supervisor/supervision.h"
#include "os/address.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

enum { ASK_MS = 3000 };

static bool is_in_use(int dir)
{
    return process_record_any_lock(dir) || supervision_runs(dir) ||
           node_process_census(dir).here > 0;
}

/* Whether a process on this machine listens at that address. */
static bool is_taken(const char *text)
{
    char host[HOST_MAX_LEN + 1];
    struct address at;
    uint16_t port;
    bool taken;
    int fd;

    if (!address_split(text, host, sizeof(host), &port) ||
        !address_parse(strcmp(host, "localhost") == 0 ? "127.0.0.1" : host, port, &at)) {
        return false;
    }
    fd = socket(at.any.sa_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return false;
    }
    (void)setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int));
    taken = bind(fd, &at.any, at.len) != 0 && errno == EADDRINUSE;
    (void)close(fd);
    return taken;
}

/* A copy has no pid files if it was made while the cluster was stopped. But this folder has the
 * state of a CAS, and a CAS with the same CA already answers at its address. */
static bool has_cas_elsewhere(int dir)
{
    const struct cas_link_ask ask = {"GET", "/v1/health", NULL, ASK_MS};
    const struct cas_link_files files = {NULL, "ca/ca.crt", NULL};
    char address[CAS_ADDRESS_MAX];
    struct cas_link cas = {0};
    struct explain unused;
    json_t *health = NULL;
    bool answers;

    /* Other folders have a CAS that their user starts by hand. */
    if (faccessat(dir, "cluster.yaml", F_OK, 0) != 0 &&
        faccessat(dir, "cas/founded", F_OK, 0) != 0) {
        return false;
    }
    cas_link_address(dir, address);
    answers = faccessat(dir, "cas/cas.db", F_OK, 0) == 0 && is_taken(address) &&
              cas_link_open_files(dir, &files, &cas, &unused) == OK &&
              cas_link_call(&cas, &ask, &health, &unused) == OK;
    json_decref(health);
    cas_link_close(&cas);
    return answers;
}

static bool is_copy(int dir)
{
    /* The second look is for a cluster that another command has started here meanwhile. */
    return !is_in_use(dir) && (node_process_census(dir).elsewhere > 0 || has_cas_elsewhere(dir)) &&
           !is_in_use(dir);
}

static bool test_folder(const char *path, bool (*test)(int dir))
{
    const int dir = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    bool result;

    if (dir < 0) {
        return false;
    }
    result = test(dir);
    (void)close(dir);
    return result;
}

bool folder_is_in_use(const char *path)
{
    return test_folder(path, is_in_use);
}

bool folder_is_copy(const char *path)
{
    return test_folder(path, is_copy);
}
