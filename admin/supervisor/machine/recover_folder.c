// SPDX-License-Identifier: Apache-2.0
#include "admin/supervisor/machine/recover.h"

#include "admin/cluster_dir.h"
#include "admin/status_health.h"
#include "admin/supervisor/backup_schedule.h"
#include "os/json_field.h"
#include "os/replace.h"
#include "os/slurp.h"
#include "trusted/config/explain.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/pidfd.h>
#include <sys/stat.h>
#include <unistd.h>

enum { STOP_MS = 10000, HURRY_MS = 2000, STATE_MAX = 1 << 30 };

/* A folder of `avocado up` has no settings. */
static enum err open_local(struct machine *m, const struct recover_place *p, struct explain *why)
{
    m->fd = open(p->dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (m->fd < 0 || realpath(p->dir, m->path) == NULL ||
        (mkdirat(m->fd, "cas", 0700) != 0 && errno != EEXIST)) {
        explain(why, "cannot use %s: %s", p->dir, strerror(errno));
        return ERR_IO;
    }
    explain(why, "--address and --evidence are not for a folder of 'avocado up'");
    return p->address == NULL && p->evidence == NULL ? OK : ERR_USAGE;
}

static enum err take_copy(const struct machine *m, const char *path, struct explain *why)
{
    static const char magic[] = "SQLite format 3";
    uint8_t *p = NULL;
    size_t n = 0;
    enum err err = ERR_USAGE;

    if (machine_has(m, "cas/cas.db")) {
        explain(
            why,
            "%s has a state, which is not overwritten; leave --from out, or choose another --dir",
            m->path);
        return machine_has(m, RECOVER_FILE) ? OK : ERR_USAGE; /* the same command, given again */
    }
    explain(why, "--from %s: this is no copy of cas/cas.db", path);
    if (slurp_at(AT_FDCWD, path, STATE_MAX, &p, &n) != SLURP_OK) {
        explain(why, "--from %s: cannot be read: %s", path, strerror(errno));
    } else if (strcmp((const char *)p, magic) == 0) {
        err = machine_write(m, "cas/cas.db", p, n, why);
        (void)unlinkat(m->fd, RECOVER_FILE, 0); /* a recovery under way has not seen it */
    }
    free(p);
    return err;
}

static bool hears_a_node(const json_t *health)
{
    const json_t *node;
    size_t i;

    json_array_foreach(json_object_get(health, "nodes"), i, node)
    {
        if (field_flag(node, "live")) {
            return true;
        }
    }
    return false;
}

/* A single CAS on an old state answers too, until the first node asks it. One that a node reports
 * to is sound, even if the nodes have no majority. */
static enum err check_needed(const struct machine *m, struct explain *why)
{
    json_t *health = NULL;
    bool serves = !machine_has(m, RECOVER_FILE) && machine_health(m, &health, why) == OK &&
                  (status_health_serves(health) || hears_a_node(health) ||
                   field_number(health, "cas_voters") > 1);

    json_decref(health);
    explain(why,
            "the CAS serves and needs no recovery; 'avocado join --cas' replaces a lost member");
    return serves ? ERR_POLICY : OK;
}

enum err recover_folder_open(struct machine *m, const struct recover_place *p, struct explain *why)
{
    static const char *const fixed[] = {NULL};
    bool is_machine = machine_is_folder(p->dir);
    const char *listen = p->listen;

    TRY(listen == NULL ? OK : machine_check_cas_address(listen, p->address, why));
    TRY(listen == NULL ? OK : machine_check_listen(listen, p->dir, why));
    if (!is_machine && cluster_dir_probe(p->dir) == CLUSTER_DIR_PRESENT) {
        TRY(open_local(m, p, why));
    } else if (is_machine || listen != NULL) {
        TRY(machine_prepare(m, p->dir,
                            json_pack("{s:s*,s:s*,s:s*}", "listen", listen, "address", p->address,
                                      "evidence", p->evidence),
                            fixed, why));
        listen = machine_text(m, "listen");
    }
    if (listen == NULL && (m->fd < 0 || !machine_has(m, "cas/address"))) {
        explain(why,
                "%s does not say where the CAS was; give its --dir, or --listen HOST:PORT "
                "as the nodes' logs name it",
                p->dir);
        return ERR_USAGE;
    }
    TRY(check_needed(m, why));
    TRY(listen == NULL ? OK : machine_write(m, "cas/address", listen, strlen(listen), why));
    return p->from == NULL ? OK : take_copy(m, p->from, why);
}

/* The next `avocado up` adopts it. */
static enum err start_unsupervised(const struct machine *m, struct explain *why)
{
    struct node_words w = {.start = {.dir = m->fd}};
    char address[CAS_ADDRESS_MAX];
    struct service cas = {0};
    enum err err = OK;

    TRY(service_open(&cas, m->fd, NODE_CAS, why));
    if (!service_runs(&cas)) {
        cas_link_address(m->fd, address);
        node_words_cas(cas.program, address, false, &w);
        err = node_process_start(&w.start, &cas.process, why);
    }
    service_close(&cas);
    return err;
}

enum err recover_folder_start(struct machine *m, bool cancels, struct explain *why)
{
    struct node_process p = {.pidfd = -1};
    enum err err;

    if (cancels == machine_has(m, RECOVER_FILE)) {
        (void)unlinkat(m->fd, RECOVER_FILE, 0);
        TRY(cancels ? OK : machine_write(m, RECOVER_FILE, "", 0, why));
        p = node_process_find(m->fd, NODE_CAS);
        if (!machine_is_supervised(m)) {
            node_process_end(m->fd, NODE_CAS, &p, STOP_MS);
        } else if (p.state == NODE_ALIVE) {
            (void)pidfd_send_signal(p.pidfd, SIGTERM, NULL, 0);
            node_process_close(&p);
        }
    }
    if (m->settings != NULL) {
        TRY(machine_write(m, "cas/founded", "", 0, why));
    }
    if (cancels || machine_is_supervised(m)) {
        return OK;
    }
    if (m->settings == NULL) {
        return start_unsupervised(m, why);
    }
    err = machine_launch(m, NULL, &p, why);
    if (err == OK) {
        node_process_close(&p);
    }
    return err;
}

void recover_hurry(struct service *cas)
{
    if (!service_runs(cas) && cas->start_at_ms > cas->started_at_ms + HURRY_MS &&
        faccessat(cas->dir, RECOVER_FILE, F_OK, 0) == 0) {
        cas->start_at_ms = cas->started_at_ms + HURRY_MS;
    }
}

enum err recover_inherit(struct machine *m, struct explain *why)
{
    enum err err;

    if (machine_has(m, RECOVER_FILE)) {
        m->is_heir_refused = false;
        return OK;
    }
    if (m->is_heir_refused || !machine_has(m, RECOVER_HEIR)) {
        return OK;
    }
    err = machine_fetch_cas_files(m, RECOVER_HEIR, NULL, json_object(), why);
    m->is_heir_refused = err == ERR_POLICY;
    if (err == OK && !rename_flushed(m->fd, RECOVER_HEIR, "owner.key")) {
        explain(why, "cannot rename %s to owner.key: %s", RECOVER_HEIR, strerror(errno));
        return ERR_IO;
    }
    return err;
}

enum err recover_folder_finish(struct machine *m, const char *owner_key, struct explain *why)
{
    json_t *health = NULL;

    TRY(machine_health(m, &health, why));
    json_decref(health);
    if (owner_key == NULL) {
        explain(why, "the CAS serves, but has not taken %s for the owner's key", RECOVER_HEIR);
        return machine_has(m, "owner.key") ? OK : ERR_UNAVAILABLE;
    }
    return m->settings == NULL ? OK
                               : machine_fetch_cas_files(m, owner_key, NULL, json_object(), why);
}

json_t *recover_folder_lacks_for_backups(const struct machine *m)
{
    json_t *health = nullptr, *missing;
    struct explain unused;

    (void)machine_health(m, &health, &unused);
    missing = backup_missing_files(m->fd, health);
    json_decref(health);
    return missing;
}
