// SPDX-License-Identifier: Apache-2.0
/* `avocado rotate`: orders to the CAS, the wait for their effect, and the CA (CAS-43). */
#include "cli/access/rotate.h"

#include "admin/redis_ca.h"
#include "admin/supervisor/machine/machine.h"
#include "os/clock.h"
#include "os/json_field.h"
#include "trusted/attest/attest.h"
#include "trusted/config/explain.h"

#include <fcntl.h>
#include <stdarg.h>
#include <time.h>
#include <unistd.h>

enum { PAUSE_US = 250000 };

const json_t *rotate_facts(const struct rotate *r)
{
    return json_object_get(r->state, "rotation");
}

void rotate_say(const struct rotate *r, const char *format, ...)
{
    char text[2 * PATH_MAX];
    va_list args;

    va_start(args, format);
    (void)vsnprintf(text, sizeof(text), format, args);
    va_end(args);
    if (!r->cli->json) {
        cli_print("%s\n", text);
        (void)fflush(stdout);
    }
}

enum err rotate_refresh(struct rotate *r, struct explain *why)
{
    json_t *answer = NULL;

    TRY(cas_link_call(&r->cas, &(struct cas_link_ask){"GET", "/v1/keys", NULL, CAS_LINK_TIMEOUT},
                      &answer, why));
    json_decref(r->state);
    r->state = answer;
    return OK;
}

bool rotate_rest(const struct rotate *r)
{
    return clock_now_ms() < r->until_ms && usleep(PAUSE_US) == 0;
}

enum err rotate_order(struct rotate *r, const char *path, json_t *body, struct explain *why)
{
    json_t *answer = NULL;
    enum err err;

    do {
        const struct cas_link_ask ask = {"POST", path, json_incref(body), CAS_LINK_POLL_MS};

        err = cas_link_call(&r->cas, &ask, &answer, why);
    } while (err == ERR_UNAVAILABLE && rotate_rest(r));
    json_decref(body);
    TRY(err);
    (void)json_object_update_new(r->state, answer);
    return OK;
}

enum err rotate_wait(struct rotate *r,
                     bool (*is_done)(const json_t *state, const void *arg, struct explain *ret),
                     const void *arg, struct explain *why)
{
    struct explain waits;
    enum err err = OK;

    while (err != OK || !is_done(r->state, arg, &waits)) {
        if (err == OK && strcmp(waits.text, r->shown.text) != 0) {
            rotate_say(r, "waiting %s", waits.text);
            r->shown = waits;
        }
        if (!rotate_rest(r)) {
            explain(why,
                    "not done yet: waiting %.300s. The CAS goes on by itself, and 'avocado "
                    "status' shows the step%s",
                    err == OK ? waits.text : "for the CAS",
                    r->is_of_all ? ". Then repeat this command for the remaining keys" : "");
            return ERR_UNAVAILABLE;
        }
        err = rotate_refresh(r, why);
        TRY(err == ERR_UNAVAILABLE ? OK : err);
    }
    return OK;
}

bool rotate_is_live(const json_t *state, int64_t node)
{
    const json_t *each;
    size_t i;

    json_array_foreach(json_object_get(state, "nodes"), i, each)
    {
        if (field_number(each, "node") == node && field_flag(each, "live")) {
            return true;
        }
    }
    return false;
}

static bool is_ca_done(const json_t *state, const void *unused, struct explain *ret)
{
    const json_t *facts = json_object_get(state, "rotation");
    const long long node = field_number(facts, "ca_waits_for_node");
    const int step = field_is(facts, "ca_next", "switch")   ? 1
                     : field_is(facts, "ca_next", "retire") ? 2
                                                            : 3;

    (void)unused;
    if (node == 0 && step == 2) {
        explain(ret, "for running clients to renew (step 2 of 3)");
    } else if (node == 0 || rotate_is_live(state, node)) {
        explain(ret, "for the nodes (step %d of 3)", step);
    } else {
        explain(ret,
                "for node %lld, which is silent (step %d of 3); start it, or if it is gone say "
                "'avocado member lost %lld'",
                node, step, node);
    }
    return step == 3 && node == 0;
}

/* Backups from before are signed under it. */
static enum err keep_former(const struct rotate *r, struct explain *why)
{
    char path[PATH_MAX + 8];

    (void)snprintf(path, sizeof(path), "%s/ca", r->folder);
    return access(path, W_OK) == 0 ? rotate_prepend(r, "ca/former.crt", 0644, r->cas.ca_pem, why)
                                   : OK;
}

/* Operators hand this file to Redis clients. The CAS itself rewrites only ca.crt. */
static void update_redis_ca(const struct rotate *r)
{
    char path[PATH_MAX + sizeof("/ca/" REDIS_CA_FILE)];
    struct explain why;

    (void)snprintf(path, sizeof(path), "%s/ca/" REDIS_CA_FILE, r->folder);
    if (access(path, F_OK) != 0) {
        return;
    }
    if (redis_ca_fetch(&r->cas, AT_FDCWD, path, &why) == OK) {
        rotate_say(r, "Give Redis clients the new %s.", path);
    } else {
        cli_error("warning: %s still has the former CA: %s; 'avocado gateway' updates it", path,
                  why.text);
    }
}

static enum err order_ca(struct rotate *r, struct explain *why)
{
    TRY(keep_former(r, why));
    return rotate_order(r, "/v1/ca",
                        json_pack("{s:s}", "rotate", r->is_hurried ? "now" : "gradual"), why);
}

enum err rotate_finish_ca(struct rotate *r, struct explain *why)
{
    if (json_object_get(rotate_facts(r), "ca_next") == NULL) {
        return OK;
    }
    rotate_say(r, "The rotation of the CA that is under way is completed first.");
    TRY(order_ca(r, why));
    return rotate_wait(r, is_ca_done, NULL, why);
}

enum err rotate_ca(struct rotate *r, struct explain *why)
{
    char when[32];

    TRY(order_ca(r, why));
    if (field_is(rotate_facts(r), "ca_pace", "gradual")) {
        rotate_say(r,
                   "The CA is being rotated. The CAS goes on by itself as certificates are "
                   "renewed, and\nrefuses the former CA from about %s on. After a leak, add --now.",
                   attest_time_format((uint64_t)time(NULL) +
                                          field_unsigned(rotate_facts(r), "ca_done_in_s"),
                                      when));
        update_redis_ca(r);
        return OK;
    }
    TRY(rotate_wait(r, is_ca_done, NULL, why));
    rotate_say(r, "The CA is replaced, and the former one is refused. Replace copies of ca.crt "
                  "and redis-ca.crt\nthat were made by hand.");
    update_redis_ca(r);
    if (machine_is_of_guests(r->folder)) { /* No CAS runs there that would write these files. */
        rotate_say(r, "Now run 'avocado renew' and 'avocado owner bootstrap', which put the new CA "
                      "into this folder.");
    }
    return OK;
}
