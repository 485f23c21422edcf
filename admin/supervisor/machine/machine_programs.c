// SPDX-License-Identifier: Apache-2.0
/* A machine's side of `avocado upgrade`, `restart` and `grow` from elsewhere: CAS-69, ADR 100. */
#include "admin/supervisor/machine/machine.h"

#include "admin/supervisor/bundle.h"
#include "admin/supervisor/comeback.h"
#include "admin/supervisor/io_kind.h"
#include "os/clock.h"
#include "os/json_field.h"
#include "os/log.h"
#include "os/log_queue.h"
#include "os/slurp.h"
#include "trusted/config/explain.h"
#include "trusted/crypto/entropy.h"

#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>
#include <unistd.h>

/* LOG-7: a gateway that was turned off must be stopped before the nodes refuse it, which they do
 * after 5 to 6 s (ACL-17). */
enum { WITH_GATEWAY_MS = 3000 };
enum { CALM_MS = 5000, SOON_MS = 900, TROUBLE_MAX = 500, PASS_MAX = 64 };

/* The policy names only the bundle of such a machine, and none of its other programs. */
static bool runs_owners_bundle(const struct machine *m)
{
    return machine_is_listed(m) && machine_text(m, "bundle") != NULL;
}

/* An order is for one run, and the CAS repeats it until the owner has seen its effect. */
static void begin_run(struct machine_programs *p)
{
    uint64_t run;

    entropy_fill(&run, sizeof(run));
    (void)snprintf(p->run, sizeof(p->run), "%016" PRIx64, run);
}

/* At the start, because new programs may later be installed over ours. */
static void begin(struct machine *m)
{
    struct machine_programs *p = &m->programs;
    struct explain unused;

    begin_run(p);
    if (m->is_of_up) { /* No order gives it other programs. */
        return;
    }
    if (!release_own_folder(p->folder) || release_identify(p->folder, p->release, &unused) != OK) {
        p->release[0] = '\0';
    }
    if (machine_is_guest(m)) { /* Its evidence names its programs, which no order can change. */
        (void)snprintf(p->release, sizeof(p->release), "%s", "guest");
    }
    if (runs_owners_bundle(m)) {
        (void)bundle_identify(machine_text(m, "bundle"), field_is(m->settings, "evidence", "sgx"),
                              p->release);
    }
}

/* The owner of a cluster need not be the administrator of this machine. So an order can only
 * choose among programs that the administrator has installed; none runs before that is known. */
static enum err check_order(const struct machine *m, const json_t *order,
                            char ret_folder[static PATH_MAX], struct explain *why)
{
    const char *named = field_text(order, "folder");
    bool is_upgrade = named[0] != '\0';
    char id[RELEASE_ID_MAX];
    struct release target;

    named = is_upgrade ? named : m->programs.folder;
    if (realpath(named, ret_folder) == NULL) {
        explain(why, "%s: %s", named, strerror(errno));
        return ERR_IO;
    }
    if (is_upgrade && machine_text(m, "bundle") != NULL) {
        explain(why, "this machine runs a --bundle, which only its administrator or "
                     "'avocado owner upgrade' can exchange");
        return ERR_POLICY;
    }
    TRY(is_upgrade ? release_check_owners(ret_folder, why) : OK);
    TRY(release_identify(ret_folder, id, why));
    if (strcmp(id, is_upgrade ? field_text(order, "release") : m->programs.release) != 0) {
        explain(why, "%s has other programs than %s", named,
                is_upgrade ? "on the owner's machine" : "those that run; see 'avocado upgrade'");
        return ERR_POLICY;
    }
    TRY(release_inspect(ret_folder, io_is_split(field_text(m->settings, "io")), &target, why));
    if (target.levels.newest < LEVEL_FLOOR) {
        explain(why, "release %s is too old for this cluster; use 0.8 or later", target.version);
        return ERR_POLICY;
    }
    TRY(machine_check_spare(m, why));
    return machine_check_return(m, ret_folder, why);
}

static enum err find_bundle(const struct machine *m, const char *release, char ret[static PATH_MAX],
                            struct explain *why)
{
    const enum err err = machine_find_bundle(m, release, ret, why);

    if (err == ERR_POLICY) {
        const struct explain reason = *why;

        explain(why, "it keeps running, because " COMEBACK_REFUSAL ": %.400s", reason.text);
    }
    return err;
}

/* An order without a release restarts the present bundle, which must still be intact. */
static enum err take_bundle_order(struct machine *m, const char *release, struct explain *why)
{
    char bundle[PATH_MAX];

    TRY(machine_check_spare(m, why));
    TRY(machine_check_return(m, NULL, why));
    TRY(find_bundle(m, release[0] != '\0' ? release : m->programs.release, bundle, why));
    if (!field_is(m->settings, "bundle", bundle)) {
        TRY(machine_switch_bundle(m, bundle, why));
    }
    node_log("info", "the owner orders a restart with the bundle %s", bundle);
    return OK;
}

static enum err take_guest_order(const struct machine *m, const json_t *order, struct explain *why)
{
    if (!field_is(order, "folder", "") || !field_is(order, "release", "")) {
        explain(why,
                "a guest gets other programs only with a new image; see 'avocado owner upgrade'");
        return ERR_POLICY;
    }
    TRY(machine_check_spare(m, why));
    TRY(machine_check_return(m, NULL, why));
    node_log("info", "the owner orders a restart");
    return OK;
}

/* After OK the supervisor must restart. */
static enum err take_order(struct machine *m, const json_t *order, struct explain *why)
{
    char folder[PATH_MAX];

    if (machine_is_guest(m)) {
        return take_guest_order(m, order, why);
    }
    if (runs_owners_bundle(m) && field_is(order, "folder", "")) {
        return take_bundle_order(m, field_text(order, "release"), why);
    }
    TRY(check_order(m, order, folder, why));
    node_log("info", "the owner orders a restart with the programs in %s", folder);
    memcpy(m->programs.folder, folder, sizeof(folder));
    return OK;
}

/* Whether the replica may end, and the programs of this supervisor can bring it back. */
static enum err check_replica_order(const struct machine *m, const json_t *order,
                                    struct explain *why)
{
    char programs[PATH_MAX];

    if (m->is_of_up && !field_is(order, "folder", "")) {
        explain(why, "it keeps running, because " COMEBACK_REFUSAL " with other programs; run "
                     "'avocado upgrade' in the folder of 'avocado up'");
        return ERR_POLICY;
    }
    if (!machine_is_guest(m) && !runs_owners_bundle(m) && !m->is_of_up) {
        return check_order(m, order, programs, why);
    }
    TRY(machine_check_spare(m, why));
    TRY(machine_check_return(m, NULL, why));
    if (!runs_owners_bundle(m)) {
        return OK;
    }
    TRY(find_bundle(m, m->programs.release, programs, why));
    explain(why,
            "it keeps running, because " COMEBACK_REFUSAL ": its bundle has changed or moved; run "
            "'avocado restart' first");
    return field_is(m->settings, "bundle", programs) ? OK : ERR_POLICY;
}

/* machine_node_step starts it again, with what the CAS says by then. */
static enum err restart_replica(struct supervision *v, struct machine *m, const json_t *order,
                                struct explain *why)
{
    struct service *replica;

    TRY(check_replica_order(m, order, why));
    TRY(supervision_service(v, machine_number(m), &replica, why));
    node_log("info", "the owner orders a restart of the replica");
    begin_run(&m->programs);
    if (!replica->is_leaving) {
        replica->is_leaving = true;
        service_signal(replica, SIGTERM);
    }
    return OK;
}

static enum err obey(struct supervision *v, struct machine *m, const json_t *order,
                     struct explain *why)
{
    if ((field_flag(order, "replica_only") || m->is_of_up) && !m->is_cas) {
        return restart_replica(v, m, order, why);
    }
    TRY(take_order(m, order, why));
    m->programs.is_ordered = v->is_over = true;
    return OK;
}

/* Before an upgrade changes anything, the owner asks every machine whether it has the bundle. */
static void answer_check(struct machine *m, const json_t *request)
{
    struct machine_programs *p = &m->programs;
    char bundle[PATH_MAX];

    if (!field_is(request, "id", p->check)) {
        const enum err err =
            machine_find_bundle(m, field_text(request, "release"), bundle, &p->finding);

        if (err == ERR_UNAVAILABLE) {
            return;
        }
        if (err == OK) {
            p->finding.text[0] = '\0';
        }
        (void)snprintf(p->check, sizeof(p->check), "%s", field_text(request, "id"));
    }
    p->trouble = p->finding;
}

static enum err report(struct machine *m, json_t **ret, struct explain *why)
{
    const struct machine_programs *p = &m->programs;
    struct cas_link_ask ask = {"POST", "/v1/programs", NULL, MACHINE_ANSWER_MS};
    struct cas_link cas;
    char *pass = NULL;
    size_t n;
    enum err err;

    TRY(machine_link_kept(m, &cas, why));
    if (m->is_cas) {
        (void)slurp_at(m->fd, "cas/cas.db.pass", PASS_MAX, (uint8_t **)&pass, &n);
        /* Only through our own CAS, so that a report also shows that it is back in the group. */
        cas.at.members[0] = '\0';
    }
    ask.body =
        json_pack("{s:s*,s:s,s:s,s:o*}", "pass", pass, "run", p->run, "release", p->release,
                  "trouble", json_stringn(p->trouble.text, strnlen(p->trouble.text, TROUBLE_MAX)));
    free(pass);
    (void)json_object_set_new(ask.body, "check", json_string(p->check));
    if (!m->is_cas && machine_is_listed(m)) {
        field_set_unsigned(ask.body, "node", machine_number(m));
    }
    if (m->gateway.state != NULL) {
        (void)json_object_update_new(
            ask.body, json_pack("{s:s,s:i,s:s}", "gateway", m->gateway.state, "gateway_port",
                                (int)m->gateway.port, "gateway_program", m->gateway.program));
    }
    err = cas_link_call(&cas, &ask, ret, why);
    cas_link_close(&cas);
    return err;
}

enum err machine_programs_step(struct supervision *v, void *machine, struct explain *why)
{
    struct machine *m = machine;
    struct machine_programs *p = &m->programs;
    json_t *answer = NULL;
    uint64_t began_ms;
    enum err err;

    if (p->run[0] == '\0') {
        begin(m);
    }
    if (clock_now_ms() < p->ask_at_ms || machine_number(m) == 0 || m->is_copy) {
        return OK;
    }
    began_ms = clock_now_ms();
    err = report(m, &answer, why); /* other duties say so if the CAS is away */
    if (err == OK) {
        m->gateway.is_known = true;
        m->gateway.cluster_port = (uint16_t)field_number(answer, "gateway_port");
    }
    if (err == OK || (err == ERR_POLICY && !m->is_cas)) {
        p->is_awaited = field_flag(answer, "ask_soon");
    } else if (p->ask_at_ms == 0) {
        p->is_awaited = true;
    }
    p->ask_at_ms = clock_now_ms() + (p->is_awaited || !m->gateway.is_known ? SOON_MS
                                     : m->gateway.cluster_port != 0        ? WITH_GATEWAY_MS
                                                                           : CALM_MS);
    if (err != OK && clock_now_ms() - began_ms > SOON_MS) { /* The CAS may be overloaded. */
        p->ask_at_ms = clock_now_ms() + CALM_MS;
    }
    p->trouble.text[0] = '\0';
    if (json_object_get(answer, "check") != NULL) {
        answer_check(m, json_object_get(answer, "check"));
    } else {
        p->check[0] = '\0';
    }
    err = OK;
    if (json_object_get(answer, "order") != NULL) {
        err = obey(v, m, json_object_get(answer, "order"), &p->trouble);
        explain(why, "the owner's order to restart waits: %s", p->trouble.text);
        if (err == OK) {
            p->trouble.text[0] = '\0';
        }
    }
    json_decref(answer);
    return err;
}

/* The process stays the same, so a unit or container sees no end. */
enum err machine_programs_switch(const struct machine *m, struct explain *why)
{
    char program[PATH_MAX + 16];

    (void)snprintf(program, sizeof(program), "%s/avocado", m->programs.folder);
    (void)fflush(stdout);
    log_queue_flush();
    (void)execl(program, "avocado", "supervise", "--dir", m->path, (char *)NULL);
    explain(why, "cannot execute %s: %s", program, strerror(errno));
    return ERR_IO;
}
