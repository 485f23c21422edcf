// SPDX-License-Identifier: Apache-2.0
/* How a rolling restart sees and restarts machines through their CAS (CAS-69). What is done already
 * is read from there, so the command may be killed and given again, also on another machine. */
#include "admin/gateways.h"
#include "admin/refusal.h"
#include "admin/supervisor/comeback.h"
#include "admin/supervisor/local/up_view.h"
#include "admin/upgrade/roll.h"
#include "common/arithmetic.h"
#include "os/clock.h"
#include "os/json_field.h"
#include "trusted/config/explain.h"

#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <stdcountof.h>
#include <sys/pidfd.h>

enum { ANSWER_MS = 5000, ANSWER_MAX_MS = 20000 };
enum { UNHEARD_MS = 20000, NAME_SIZE = CAS_ADDRESS_MAX + 32 };

/* Repeats the order, if there is one: it lapses otherwise. */
bool roll_poll(struct roll *r, bool is_first, struct explain *why)
{
    const uint32_t answer_ms = r->answer_ms != 0 ? r->answer_ms : ANSWER_MS;
    const char *folder = r->is_local ? "" : r->target.folder; /* upgrade_local.c */
    const struct cas_link_ask members = {"GET", "/v1/members", NULL, answer_ms};
    const struct cas_link_ask order = {"POST", "/v1/restart",
                                       json_pack("{s:s,s:s,s:s,s:s,s:b}", "check", r->check, "run",
                                                 r->run, "folder", folder, "release", r->target.id,
                                                 "replica_only", r->is_for_replicas),
                                       answer_ms};
    const uint64_t began_ms = clock_now_ms();
    enum err err;

    json_decref(r->heard);
    json_decref(r->status);
    r->heard = r->status = NULL;
    err = cas_link_call(&r->cas, &order, &r->heard, why);
    if (r->is_local) {
        err = up_ask_members(r->folder.path, &r->cas, &members, &r->status, why);
    } else if (err == OK || err == ERR_POLICY) {
        err = cas_link_call(&r->cas, &members, &r->status, why);
    }
    /* A CAS whose every answer is late would otherwise never be heard. */
    r->answer_ms =
        (uint32_t)lesser(greater(ANSWER_MS, 2 * (clock_now_ms() - began_ms)), ANSWER_MAX_MS);
    if (err != OK && err != ERR_UNAVAILABLE) {
        return roll_fail(r, err == ERR_POLICY ? CLI_REFUSED : CLI_UNAVAILABLE, err_name(err), "%s",
                         why->text);
    }
    return !r->is_local || roll_look_local(r, is_first);
}

int roll_open_remote(struct roll *r, const struct owner *o)
{
    int code;

    if (r->dir != NULL) { /* it has a copy of the policy */
        r->folder.fd = open(r->dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    }
    code = owner_open(r->cli, o, &r->cas);
    r->cas.retry_ms = roll_timeout_ms(r->cli);
    return code;
}

/* A machine is a node, or with node 0 the CAS at its address. NULL: none has reported. */
static const json_t *supervisor_of(const struct roll *r, const json_t *machine)
{
    int64_t node = field_number(machine, "node");
    const json_t *entry;
    size_t i;

    json_array_foreach(json_object_get(r->heard, "supervisors"), i, entry)
    {
        if (field_number(entry, "node") == node &&
            (node != 0 || field_is(entry, "address", field_text(machine, "address")))) {
            return entry;
        }
    }
    return NULL;
}

static bool has_heard_all(struct roll *r, void *unused, struct explain *why)
{
    (void)unused;
    explain(why, "the CAS has just started, and has not heard every machine yet");
    return field_flag(r->heard, "has_heard_all");
}

bool roll_wait_machines(struct roll *r)
{
    return r->is_local || roll_wait(r, has_heard_all, NULL);
}

static const char *name_of(const json_t *machine, char to[static NAME_SIZE])
{
    const int64_t node = field_number(machine, "node");

    if (node == 0) {
        (void)snprintf(to, NAME_SIZE, "the CAS at %s", field_text(machine, "address"));
    } else {
        (void)snprintf(to, NAME_SIZE, "node %" PRId64 " at %s", node,
                       field_text(machine, "address"));
    }
    return to;
}

static bool wants_bundle(const struct roll *r)
{
    return r->target.id[0] != '\0' && r->target.folder[0] == '\0';
}

static bool has_bundle(struct roll *r, const json_t *machine, bool is_late, struct explain *why)
{
    const json_t *supervisor = supervisor_of(r, machine);
    char name[NAME_SIZE];

    if (supervisor == NULL && is_late) {
        r->is_refused = true;
        return roll_fail(r, CLI_UNAVAILABLE, "UNAVAILABLE",
                         "the supervisor of %s does not report; run 'avocado host' there",
                         name_of(machine, name));
    }
    if (!field_is(supervisor, "check", r->check)) {
        explain(why, "%s has not checked the bundle yet", name_of(machine, name));
        return false;
    }
    if (!field_is(supervisor, "trouble", "")) {
        r->is_refused = true;
        return roll_fail(r, CLI_REFUSED, "NO_BUNDLE",
                         "nothing was changed, because %s cannot start the new bundle: %s",
                         name_of(machine, name), field_text(supervisor, "trouble"));
    }
    return true;
}

static bool have_all_bundles(struct roll *r, void *unheard_at_ms, struct explain *why)
{
    static const char *const lists[] = {"members", "cas_members"};
    const bool is_late =
        clock_now_ms() >= *(uint64_t *)unheard_at_ms && has_heard_all(r, NULL, why);
    const json_t *machine;
    size_t i;

    for (size_t list = 0; list < countof(lists); list++) {
        json_array_foreach(json_object_get(r->status, lists[list]), i, machine)
        {
            if (!has_bundle(r, machine, is_late, why)) {
                return false;
            }
        }
    }
    return true;
}

bool roll_check_bundles(struct roll *r)
{
    uint64_t unheard_at_ms;
    bool good;

    if (!roll_wait_whole(r)) { /* An interrupted upgrade may have left a restart under way. */
        return false;
    }
    (void)snprintf(r->check, sizeof(r->check), "%016" PRIx64, clock_wall_ns());
    unheard_at_ms = clock_now_ms() + UNHEARD_MS;
    good = roll_wait(r, have_all_bundles, &unheard_at_ms);
    r->check[0] = '\0';
    roll_tell(r, "%s", good ? "every machine has the new bundle\n" : "");
    return good;
}

static bool is_known(struct roll *r, void *machine, struct explain *why)
{
    if (wants_bundle(r) && (supervisor_of(r, machine) == NULL ||
                            field_is(supervisor_of(r, machine), "gateway", "starting"))) {
        explain(why, "the supervisor at %s is starting, or does not report",
                field_text(machine, "address"));
        return false;
    }
    return (supervisor_of(r, machine) != NULL || has_heard_all(r, NULL, why)) &&
           roll_is_whole(r, NULL, why);
}

/* Whether the machine's gateway, if it is to have one, serves with the target's program. */
static bool has_target_gateway(const struct roll *r, const json_t *machine)
{
    const json_t *member = roll_member(r, field_number(machine, "node"));
    const json_t *gateway = json_object_get(member, "gateway");
    const json_t *supervisor = supervisor_of(r, machine);

    /* A gateway that was down before does not hold up a mere restart. */
    if (r->target.id[0] == '\0' && gateways_failure(gateways_state(machine)) != NULL) {
        return true;
    }
    if (member == NULL || supervisor == NULL || field_number(r->status, "gateway_port") == 0) {
        return true;
    }
    /* For a machine without a key, the member's entry may describe the former gateway. */
    if (json_object_get(supervisor, "gateway") != NULL &&
        !field_is(supervisor, "gateway", "serving")) {
        return false;
    }
    return field_is(gateway, "state", "serving") &&
           (r->target.folder[0] == '\0' ||
            field_is(gateway, "program", r->target.measured.gateway));
}

static bool runs_target(const struct roll *r, const json_t *machine)
{
    const json_t *supervisor = supervisor_of(r, machine);
    int64_t node = field_number(machine, "node");

    return r->target.id[0] != '\0' && has_target_gateway(r, machine) &&
           (supervisor == NULL || r->is_local ? node != 0
                                              : field_is(supervisor, "release", r->target.id)) &&
           (node == 0 || field_is(roll_member(r, node), "program", r->target.measured.avocadod));
}

static bool is_restarted(struct roll *r, void *former, struct explain *why)
{
    const json_t *supervisor = supervisor_of(r, former);
    const json_t *member = roll_member(r, field_number(former, "node"));
    const json_t *refusal = refusal_of_node(r->status, field_number(former, "node"));
    bool is_new = field_number(former, "node") == 0
                      ? supervisor != NULL && !field_is(supervisor, "run", r->run)
                      : field_flag(member, "joined") && field_number(member, "incarnation") !=
                                                            field_number(former, "incarnation");
    /* If only the gateway differs, the CAS may still describe the replica that was stopped. */
    const bool is_gateway_only = !is_new &&
                                 field_is(former, "program", r->target.measured.avocadod) &&
                                 json_object_get(member, "gateway") != NULL;

    /* An overloaded CAS may not have heard this supervisor when its turn began. */
    if (r->run[0] == '\0' && r->target.id[0] == '\0' && !r->is_local && !is_new &&
        field_flag(member, "ready")) {
        (void)snprintf(r->run, sizeof(r->run), "%s", field_text(supervisor, "run"));
    }
    if (!is_new && strstr(field_text(supervisor, "trouble"), COMEBACK_REFUSAL) != NULL) {
        r->is_refused = true;
        return roll_fail(r, CLI_REFUSED, "POLICY", "%s", field_text(supervisor, "trouble"));
    }
    if (!field_is(supervisor, "trouble", "")) {
        explain(why, "its machine says: %s", field_text(supervisor, "trouble"));
    } else if (is_new && !has_target_gateway(r, former)) {
        const char *failure = gateways_failure(gateways_state(member));

        explain(why, "its new gateway %s", failure != NULL ? failure : "does not serve yet");
        return false;
    } else if (is_new) {
        explain(why, "it has come back with other programs than those in %s",
                wants_bundle(r) ? "the list" : r->target.folder);
    } else if (refusal != NULL) {
        (void)refusal_explain(refusal, why);
    } else {
        explain(why, "no new process has taken its place yet");
    }
    return r->target.id[0] != '\0' ? runs_target(r, former) && !is_gateway_only : is_new;
}

/* The supervisor of `avocado up` in release 0.8 takes no orders. */
static void signal_replica(const struct roll *r, uint32_t node)
{
    struct node_process p = node_process_find(r->folder.fd, node);

    if (p.state == NODE_ALIVE) {
        (void)pidfd_send_signal(p.pidfd, SIGTERM, NULL, 0);
    }
    node_process_close(&p);
}

static bool order_restart(struct roll *r, json_t *machine, void *unused)
{
    int64_t node = field_number(machine, "node");
    char name[NAME_SIZE];
    struct explain why;
    json_t *former;
    bool good;

    (void)unused;
    (void)name_of(machine, name);
    if (!roll_wait(r, is_known, machine)) {
        return false;
    }
    if (runs_target(r, machine)) {
        roll_tell(r, "%s runs these programs already\n", name);
        return true;
    }
    (void)snprintf(r->run, sizeof(r->run), "%s", field_text(supervisor_of(r, machine), "run"));
    if (r->run[0] == '\0' && !r->is_local) {
        roll_tell(r, "%s is not run by Avocado's supervisor: send it SIGTERM now, and start it%s\n",
                  name, r->target.id[0] != '\0' ? " and its LAS with the new programs" : " again");
    } else {
        roll_tell(r, "%s restarts\n", name);
    }
    if (r->run[0] == '\0' && r->is_local) {
        signal_replica(r, (uint32_t)node);
    }
    former = json_deep_copy(roll_member(r, node) == NULL ? machine : roll_member(r, node));
    good = roll_wait(r, is_restarted, former);
    json_decref(former);
    r->run[0] = '\0';
    r->restarted += good && node != 0;
    if (good) {
        return true;
    }
    (void)roll_poll(r, false, &why); /* takes the order back */
    explain(&why, "%s", r->trouble.text);
    return roll_fail(r, r->trouble.code, r->trouble.name, "%s: %s", name, why.text);
}

bool roll_machines(struct roll *r)
{
    json_t *cas_machines = json_array(), *one;
    bool good = roll_wait_machines(r);
    size_t i;

    /* With bundles every member has a supervisor, even if its last report has lapsed. */
    json_array_foreach(wants_bundle(r) ? json_object_get(r->status, "cas_members")
                                       : json_object_get(r->heard, "supervisors"),
                       i, one)
    {
        if (field_number(one, "node") == 0 && !r->is_for_replicas) {
            (void)json_array_append(cas_machines, one);
        }
    }
    if (good && !r->is_for_replicas &&
        (json_array_size(cas_machines) == 0 ||
         json_array_size(cas_machines) <
             json_array_size(json_object_get(r->status, "cas_members")))) {
        roll_tell(r, "a CAS that is not named below is not run by Avocado's supervisor: restart it "
                     "yourself\n");
    }
    good = good && roll_each(r, cas_machines, order_restart, NULL);
    json_decref(cas_machines);
    return good;
}
