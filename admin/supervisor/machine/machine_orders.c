// SPDX-License-Identifier: Apache-2.0
#include "admin/supervisor/machine/machine.h"

#include "admin/durable.h"
#include "admin/stop_rule.h"
#include "admin/supervisor/comeback_data.h"
#include "admin/supervisor/io_kind.h"
#include "os/json_field.h"
#include "os/slurp.h"
#include "trusted/config/explain.h"

#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/pidfd.h>

enum { STOP_MS = 10000, LEAVE_MS = 90000 /* above avocadod's --leave */ };
enum { PROGRESS_MS = 5000, ASK_MS = 300, ADMISSION_MAX = 64 << 10 };

static const char admission_file[] = "run/admission.json";

enum err machine_check_spare(const struct machine *m, struct explain *why)
{
    struct explain reason;
    json_t *health = NULL;
    const json_t *own;
    bool may_stop;

    if (m->is_cas || node_process_peek(m->fd, machine_number(m)).state != NODE_ALIVE) {
        return OK;
    }
    (void)machine_health(m, &health, &reason);
    own = machine_in_health(m, health);
    may_stop = (own != NULL && !field_flag(own, "live") &&
                comeback_waits_to_join(m->fd, machine_number(m))) ||
               stop_rule(health, machine_number(m), STOP_ALL_OBSTACLES, &reason) == STOP_ALLOWED;
    json_decref(health);
    if (may_stop) {
        return OK;
    }
    explain(why,
            "node %u keeps running, because stopping it could lose data: %s; see 'avocado "
            "status', and 'avocado down --help'",
            machine_number(m), reason.text);
    return ERR_POLICY;
}

void machine_save_admission(const struct machine *m, const json_t *health)
{
    json_t *rules = json_pack("{s:O*,s:O*,s:O*}", "software_admitted",
                              json_object_get(health, "software_admitted"), "level",
                              json_object_get(health, "level"), "enclave_memory",
                              json_object_get(health, "enclave_memory"));
    char *text = json_dumps(rules, JSON_SORT_KEYS);
    struct explain unused; /* The next answer of the CAS brings another attempt. */

    if (text != NULL) {
        (void)machine_write(m, admission_file, text, strlen(text), &unused);
    }
    free(text);
    json_decref(rules);
}

static json_t *load_admission(const struct machine *m)
{
    uint8_t *text = NULL;
    json_t *rules = NULL;
    size_t n = 0;

    if (slurp_at(m->fd, admission_file, ADMISSION_MAX, &text, &n) == SLURP_OK) {
        rules = json_loadb((const char *)text, n, 0, NULL);
    }
    free(text);
    return rules;
}

enum err machine_check_return(const struct machine *m, const char *programs, struct explain *why)
{
    char own[PATH_MAX];
    struct comeback c = {
        .dir = m->fd,
        .programs = programs != NULL          ? programs
                    : release_own_folder(own) ? own
                                              : NULL,
        .node = machine_number(m),
        .nodes_n = 1,
        .in_enclave = field_flag(m->settings, "in-enclave") && machine_text(m, "bundle") == NULL,
        .shows_software = machine_text(m, "evidence") == NULL && machine_text(m, "las") == NULL &&
                          machine_text(m, "bundle") == NULL};
    json_t *health = NULL;
    enum err err;

    if (m->is_cas || node_process_peek(m->fd, c.node).state != NODE_ALIVE) {
        return OK;
    }
    if (machine_is_guest(m)) { /* Its programs cannot have changed. */
        c.programs = NULL;
    }
    if (!m->is_of_up && machine_check_replica(m->settings, why) != OK) {
        return comeback_refuse(c.node, why);
    }
    if (machine_health(m, &health, why) != OK) {
        json_decref(health);
        health = load_admission(m);
    }
    if (health == NULL && c.shows_software && !comeback_waits_to_join(m->fd, c.node)) {
        explain(why, "the CAS does not answer, so it is unknown whether the policy admits this "
                     "machine; start the CAS first");
        return comeback_refuse(c.node, why);
    }
    err = comeback_check(&c, health, why);
    json_decref(health);
    return err;
}

static enum err stop(const struct machine *m, bool at_once, struct explain *why)
{
    struct node_process p = node_process_find(m->fd, NODE_SUPERVISOR);

    if (p.state == NODE_ALIVE) {
        struct progress_wait wait = progress_wait_begin(0, LEAVE_MS);

        (void)pidfd_send_signal(p.pidfd, at_once ? SIGINT : SIGTERM, NULL, 0);
        while (poll(&(struct pollfd){p.pidfd, POLLIN, 0}, 1, PROGRESS_MS) == 0 &&
               !progress_wait_is_over(&wait)) {
            (void)machine_sees_progress(m, &wait);
        }
        node_process_close(&p);
    }
    TRY(supervision_await_end(m->fd, m->path, why));
    /* A supervisor that was killed has left its children running. */
    (void)node_process_stop_all(m->fd, STOP_MS);
    return OK;
}

static int done(const struct machine *m, const char *text)
{
    if (m->cli->json) {
        cli_json_print(json_pack("{s:s,s:s}", "status", "OK", "what", text));
    } else {
        cli_print("%s\n", text);
    }
    return CLI_OK;
}

/* The machine's member of the CAS stops after the node, which needed it to leave. */
static int stop_member(const struct machine *m)
{
    char path[PATH_MAX + sizeof(MACHINE_MEMBER_FOLDER)];

    (void)snprintf(path, sizeof(path), "%s/" MACHINE_MEMBER_FOLDER, m->path);
    if (machine_is_folder(path)) {
        return machine_command(m->cli, path, machine_down, &(bool){false});
    }
    return done(m, "this machine's part is stopped; the command that started it brings it back");
}

static bool is_running_cas(const struct machine *m)
{
    return m->is_cas && node_process_peek(m->fd, NODE_CAS).state == NODE_ALIVE;
}

static enum err check_data(const struct machine *m, struct explain *why)
{
    const struct comeback_data c = {.dir = m->fd,
                                    .cas = machine_text(m, "cas"),
                                    .own_cas = m->is_cas ? machine_cas_address(m) : NULL,
                                    .wait_ms = m->cli->timeout_ms};

    return comeback_check_data(&c, why);
}

/* NULL if the CAS does not answer. */
static json_t *ask_for_turn(const struct machine *m)
{
    struct cas_link cas = {0};
    struct explain unused;
    json_t *answer = NULL;

    if (machine_link(m, "machine.key", &cas, &unused) == OK) {
        const struct cas_link_ask ask = {"POST", "/v1/turn", json_object(), MACHINE_ANSWER_MS};

        (void)cas_link_call(&cas, &ask, &answer, &unused);
    }
    cas_link_close(&cas);
    return answer;
}

/* CAS-55. A replica that is told to end waits for the others only for a while, and cannot be called
 * back. So one without a disk is told only after every other voter has been heard once more. */
static enum err take_turn(const struct machine *m, struct explain *why)
{
    enum { HEARD_MS = 8000 };
    const struct progress_wait wait = progress_wait_begin(m->cli->timeout_ms, HEARD_MS);
    uint64_t began_s = 0;

    if (m->is_cas || machine_is_listed(m) || durable_has_disks(m->fd) ||
        node_process_peek(m->fd, machine_number(m)).state != NODE_ALIVE) {
        return OK;
    }
    for (;;) {
        json_t *answer = ask_for_turn(m);
        const int64_t taken_by = field_number(answer, "taken_by");
        const int64_t unheard = field_number(answer, "unheard");
        const uint64_t heard_s = field_unsigned(answer, "heard_s");

        began_s = began_s == 0 ? field_unsigned(answer, "now_s") : began_s;
        json_decref(answer);
        if (taken_by == 0 && (unheard == 0 || heard_s > began_s)) {
            return OK;
        }
        if (taken_by != 0 || progress_wait_is_over(&wait)) {
            explain(why,
                    "node %u keeps running, because stopping it could lose data: node %lld %s; see "
                    "'avocado status', and 'avocado down --help'",
                    machine_number(m), (long long)(taken_by != 0 ? taken_by : unheard),
                    taken_by != 0 ? "is being stopped at the same time" : "has just fallen silent");
            return ERR_POLICY;
        }
        (void)poll(NULL, 0, ASK_MS);
    }
}

/* The checks share their brief requests with the supervisor, and refuse without an answer. */
static void await_cas(const struct machine *m)
{
    const struct progress_wait wait = progress_wait_begin(m->cli->timeout_ms, 0);
    struct explain unused;
    json_t *health = NULL;

    while (!m->is_cas && node_process_peek(m->fd, machine_number(m)).state == NODE_ALIVE &&
           !progress_wait_is_over(&wait) &&
           machine_health(m, &health, &unused) == ERR_UNAVAILABLE) {
        (void)poll(NULL, 0, ASK_MS);
    }
    json_decref(health);
}

/* A durable node flushes before it ends, so it may stop even if the cluster stops with it. */
int machine_down(struct machine *m, const void *at_once)
{
    struct explain why = {{0}};
    bool is_durable = durable_has_disks(m->fd);
    bool is_needed;
    enum err err;

    if (!*(const bool *)at_once && !is_durable) {
        await_cas(m);
    }
    err = *(const bool *)at_once ? OK : machine_check_spare(m, &why);
    is_needed = err != OK;
    if (!*(const bool *)at_once && (!is_needed || is_durable) &&
        (((is_needed || is_running_cas(m)) && check_data(m, &why) != OK) ||
         machine_check_return(m, NULL, &why) != OK)) {
        return cli_fail(m->cli, CLI_REFUSED, "POLICY", "%s. --accept-data-loss stops it anyway",
                        why.text);
    }
    if (!*(const bool *)at_once && !is_needed && take_turn(m, &why) != OK) {
        return cli_fail_err(m->cli, ERR_POLICY, why.text);
    }
    err = is_needed && !is_durable ? err : stop(m, *(const bool *)at_once, &why);
    if (err != OK) {
        return cli_fail_err(m->cli, err, why.text);
    }
    if (machine_is_listed(m) || machine_has_member(m)) {
        return stop_member(m);
    }
    if (is_needed) {
        return done(m, "this node is stopped, and its data is on its disk; the cluster may not "
                       "serve until 'avocado join' brings it back");
    }
    return done(m,
                m->is_cas
                    ? "the CAS is stopped on this machine; the command that started it brings it "
                      "back. Without a majority of the CAS, nodes keep serving, but none can start"
                    : "this node is stopped; 'avocado join' brings it back, unless it was removed");
}

static bool is_managed(const struct machine *m)
{
    return machine_has(m, "run/foreground") && machine_is_supervised(m);
}

/* `programs`: their folder; NULL: that of this program. */
static int restart_with(struct machine *m, const char *programs)
{
    char program[PATH_MAX + 16];
    struct explain why = {"this machine runs with --foreground: restart its unit or container, "
                          "while 'avocado status' says whole. To restart all nodes in turn, give "
                          "--owner-key with the owner.key of 'avocado init' in place of --dir"};
    enum err err = ERR_USAGE;

    if (!is_managed(m)) {
        await_cas(m);
        err = machine_check_spare(m, &why);
    }
    err = err == OK && is_running_cas(m) ? check_data(m, &why) : err;
    err = err == OK ? machine_check_return(m, programs, &why) : err;
    err = err == OK ? take_turn(m, &why) : err;
    err = err == OK ? stop(m, false, &why) : err;
    if (err != OK) {
        return cli_fail_err(m->cli, err, why.text);
    }
    (void)snprintf(program, sizeof(program), "%s/avocado", programs == NULL ? "" : programs);
    return machine_start(m, programs == NULL ? NULL : program);
}

int machine_restart(struct machine *m, const void *unused)
{
    char quoted[CLI_QUOTED_MAX];
    int code = restart_with(m, NULL);

    (void)unused;
    if (code == CLI_OK && m->is_cas && !machine_is_listed(m) && !m->cli->json) {
        cli_print("Only this CAS was restarted. To restart all nodes, add --owner-key %s/owner.key "
                  "in place of --dir.\n",
                  cli_quote(m->path, quoted));
    }
    return code;
}

/* ---- upgrades ---- */

/* The owner's step holds the level. Without that step the new programs would be refused. */
static enum err check_target(const struct machine *m, const struct release *target,
                             struct explain *why)
{
    json_t *health = NULL;
    enum err err = ERR_POLICY;

    await_cas(m);
    TRY(machine_health(m, &health, why));
    if (field_number(health, "level") < LEVEL_FLOOR) {
        explain(why, LEVEL_FLOOR_REFUSAL);
    } else if (!levels_include(target->levels, (uint32_t)field_number(health, "level"))) {
        explain(why, "release %s does not know the level of this cluster", target->version);
    } else if (!field_flag(health, "level_held")) {
        explain(why,
                "no upgrade is under way; run this command in the folder of 'avocado init' first");
    } else {
        err = OK;
    }
    json_decref(health);
    return err;
}

int machine_upgrade(struct machine *m, const void *folder)
{
    struct explain why = {{0}};
    struct release target;
    enum err err =
        release_inspect(folder, io_is_split(field_text(m->settings, "io")), &target, &why);

    err = err == OK ? check_target(m, &target, &why) : err;
    if (err != OK) {
        return cli_fail_err(m->cli, err, why.text);
    }
    return restart_with(m, target.folder);
}
