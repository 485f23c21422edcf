// SPDX-License-Identifier: Apache-2.0
#include "admin/upgrade/roll.h"

#include "admin/progress_wait.h"
#include "admin/status_health.h"
#include "admin/stop_rule.h"
#include "admin/supervisor/local/up_view.h"
#include "admin/supervisor/supervision.h"
#include "common/arithmetic.h"
#include "os/clock.h"
#include "os/json_field.h"
#include "trusted/config/explain.h"

#include <inttypes.h>
#include <stdarg.h>
#include <unistd.h>

enum { STILL_MS = 300000, MENTION_MS = 4000, LOCAL_MS = 50, REMOTE_MS = 400 };
enum { REMOTE_MAX_MS = 3000, FIRST_ANSWER_MS = 20000 };

uint64_t roll_timeout_ms(const struct cli *c)
{
    return c->timeout_ms == 0 ? STILL_MS : c->timeout_ms;
}

void roll_close(struct roll *r)
{
    json_decref(r->status);
    json_decref(r->heard);
    cas_link_close(&r->cas);
    cluster_dir_close(&r->folder);
}

void roll_tell(const struct roll *r, const char *format, ...)
{
    va_list args;

    if (!r->cli->json) {
        va_start(args, format);
        (void)vprintf(format, args);
        va_end(args);
        (void)fflush(stdout);
    }
}

bool roll_fail(struct roll *r, int code, const char *name, const char *format, ...)
{
    va_list args;

    r->trouble.code = code;
    r->trouble.name = name;
    va_start(args, format);
    (void)vsnprintf(r->trouble.text, sizeof(r->trouble.text), format, args);
    va_end(args);
    return false;
}

int roll_report(const struct roll *r)
{
    return cli_fail(r->cli, r->trouble.code, r->trouble.name, "%s", r->trouble.text);
}

json_t *roll_member(const struct roll *r, int64_t node)
{
    return status_health_member(r->status, node);
}

/* A node's own answer is the freshest, but another machine may reach only the CAS. */
static bool ask_nodes(struct roll *r, struct explain *why)
{
    if (r->is_local) {
        *why = up_ask_nodes(r->folder.path, r->status).trouble;
    }
    return !r->is_local || why->text[0] == '\0';
}

/* ---- the rules ---- */

/* Fails the roll if one of these obstacles applies, which no waiting would remove. */
static bool check_lasting(struct roll *r, unsigned obstacles)
{
    struct explain why;

    return stop_rule(r->status, STOP_ANY_NODE, obstacles, &why) == STOP_ALLOWED ||
           roll_fail(r, CLI_REFUSED, "DATA_AT_RISK", "%s", why.text);
}

static bool check_no_loss(struct roll *r)
{
    if (field_is(r->status, "health", "majority_lost")) {
        return roll_fail(r, CLI_REFUSED, "DATA_AT_RISK", "%s", field_text(r->status, "what"));
    }
    return check_lasting(r, STOP_LOST_KEYS);
}

static bool check_settings(struct roll *r)
{
    if (json_is_false(json_object_get(r->status, "restarts"))) {
        return roll_fail(r, CLI_REFUSED, "POLICY",
                         "this cluster was started with --restart no: a node that ends does not "
                         "come back");
    }
    return check_lasting(r, STOP_FEW_REPLICAS | STOP_FIRMWARE);
}

/* A remote CAS may be slow or electing a leader. It may also be down, or the address wrong, so the
 * wait for its first answer is short by default. */
static bool poll_first(struct roll *r, struct explain *why)
{
    const uint64_t until_ms =
        clock_now_ms() + (r->cli->timeout_ms == 0 ? FIRST_ANSWER_MS : r->cli->timeout_ms);

    while (roll_poll(r, true, why)) {
        if (r->status != NULL || r->is_local || clock_now_ms() >= until_ms) {
            return true;
        }
        (void)usleep(REMOTE_MS * 1000);
    }
    return false;
}

bool roll_check(struct roll *r)
{
    struct explain why = {{0}};

    if (!poll_first(r, &why)) {
        return false;
    }
    if (r->status == NULL) {
        return roll_fail(r, CLI_UNAVAILABLE,
                         r->is_local && !supervision_runs(r->folder.fd) ? "NO_SUPERVISOR"
                                                                        : "UNAVAILABLE",
                         "%s", why.text);
    }
    (void)ask_nodes(r, &why); /* A node that is down may yet come back. */
    return check_settings(r) && check_no_loss(r);
}

bool roll_is_whole(struct roll *r, void *unused, struct explain *why)
{
    (void)unused;
    return stop_rule(r->status, STOP_ANY_NODE, STOP_UNHEALTHY | STOP_CAS_DEGRADED, why) ==
               STOP_ALLOWED &&
           ask_nodes(r, why);
}

/* ---- waiting ---- */

enum { FURTHER_VOTERS = NODES_MAX / 2 };

static int64_t keys_copied(const struct roll *r)
{
    const json_t *m;
    int64_t sum = 0;
    size_t i;

    json_array_foreach(json_object_get(r->status, "members"), i, m)
    {
        sum += field_number(m, "slots_joining") == 0 ? 0 : field_number(m, "copied_keys");
    }
    return sum;
}

/* Each poll costs the CAS two handshakes, so one that answers slowly is asked less often. */
static void pause_after_poll(const struct roll *r, uint64_t took_ms)
{
    const uint64_t least_ms = r->is_local ? LOCAL_MS : REMOTE_MS;

    (void)usleep((useconds_t)lesser(greater(least_ms, 4 * took_ms), REMOTE_MAX_MS) * 1000);
}

bool roll_wait(struct roll *r, roll_goal goal, void *ctx)
{
    const uint64_t patience_ms = roll_timeout_ms(r->cli);
    uint64_t moved_ms = clock_now_ms(), told_ms = moved_ms, asked_ms = moved_ms, copying_ms = 0;
    struct explain why = {{0}}, told = {{0}};
    int64_t copied = 0;
    struct progress_wait work = {0};

    for (bool is_first = true; roll_poll(r, is_first, &why); is_first = false) {
        bool is_reached = r->status != NULL && goal(r, ctx, &why);

        if (r->is_refused || !check_no_loss(r)) {
            r->is_refused = false;
            return false;
        }
        if (is_reached) {
            return true;
        }
        if (progress_wait_note(&work, r->status)) {
            moved_ms = clock_now_ms();
        }
        if (keys_copied(r) != copied) {
            /* Afterwards the keys are compared with each further voter, and no count rises
             * (MEM-33). That takes less than copying them did. */
            copying_ms = copied == 0 ? 0 : copying_ms + (clock_now_ms() - moved_ms);
            copied = keys_copied(r);
            moved_ms = clock_now_ms();
            explain(&why, "%" PRId64 " keys are copied", copied);
        }
        if (clock_now_ms() - moved_ms > patience_ms + FURTHER_VOTERS * copying_ms) {
            return roll_fail(r, CLI_UNAVAILABLE, "TIMEOUT",
                             "the cluster was not whole in time (%s)", why.text);
        }
        if (clock_now_ms() - told_ms >= MENTION_MS && strcmp(told.text, why.text) != 0 &&
            !r->cli->json) {
            cli_print("  waiting: %s\n", why.text);
            (void)fflush(stdout);
            told_ms = clock_now_ms();
            told = why;
        }
        pause_after_poll(r, clock_now_ms() - asked_ms);
        asked_ms = clock_now_ms();
    }
    return false;
}

bool roll_wait_whole(struct roll *r)
{
    return roll_wait(r, roll_is_whole, NULL);
}

bool roll_each(struct roll *r, const json_t *first, roll_restart restart, void *ctx)
{
    bool good = roll_wait_whole(r);
    json_t *machines = first == NULL ? json_array() : json_deep_copy(first);

    (void)json_array_extend(machines, json_object_get(r->status, "members"));
    for (size_t i = 0; good && i < json_array_size(machines); i++) {
        json_t *machine = json_array_get(machines, i);

        if (r->is_due == NULL || r->is_due(r, roll_member(r, field_number(machine, "node")))) {
            /* The owner may have lowered the replication factor meanwhile. */
            good = check_settings(r) && restart(r, machine, ctx) && roll_wait_whole(r);
        }
    }
    json_decref(machines);
    return good;
}
