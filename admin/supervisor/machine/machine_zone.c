// SPDX-License-Identifier: Apache-2.0
/* --zone. The command leaves the name in a file, which the supervisor removes once the CAS has
 * stored it. So it works while the machine runs or the CAS is away, and a later order of the owner
 * is not undone. CAS-71 */
#include "admin/supervisor/machine/machine.h"

#include "os/clock.h"
#include "os/json_field.h"
#include "os/slurp.h"
#include "trusted/config/explain.h"
#include "trusted/membership/register.h"

#include <stdlib.h>
#include <unistd.h>

enum { RETRY_MS = 400, REFUSED_MS = 5000, TEXT_MAX = 256 };

/* A CAS that asks for a seat reads it too. */
static const char *file_of(const struct machine *m)
{
    return m->is_cas ? "cas/cas.db.zone" : "zone";
}

static json_t *read_text(const struct machine *m, const char *file)
{
    uint8_t *p = NULL;
    size_t n = 0;
    json_t *text = slurp_at(m->fd, file, TEXT_MAX, &p, &n) == SLURP_OK
                       ? json_stringn((const char *)p, n)
                       : NULL;

    free(p);
    return text;
}

enum err machine_check_zone(const struct machine_zone *zone, struct explain *why)
{
    struct explain inner;

    if (zone->name != NULL && zone->name[0] == '\0' && zone->may_be_empty) {
        (void)fputs("avocado: warning: --zone is empty, so this machine names no zone; see "
                    "docs/operate/deploy.md#zones\n",
                    stderr);
    } else if (zone->name != NULL && register_check_zone(zone->name, &inner) != OK) {
        explain(why, "--zone: %s", inner.text);
        return ERR_USAGE;
    }
    return OK;
}

enum err machine_set_zone(const struct machine *m, const struct machine_zone *zone,
                          struct explain *why)
{
    return zone->name == NULL || zone->name[0] == '\0'
               ? OK
               : machine_write(m, file_of(m), zone->name, strlen(zone->name), why);
}

json_t *machine_new_zone(const struct machine *m)
{
    return read_text(m, file_of(m));
}

static enum err tell(struct machine *m, json_t *zone, struct explain *why)
{
    struct cas_link_ask ask = {"POST", "/v1/zone", NULL, MACHINE_ANSWER_MS};
    json_t *answer = NULL;
    struct cas_link cas;
    enum err err;

    TRY(machine_link_kept(m, &cas, why));
    ask.body = json_pack("{s:O,s:o*}", "zone", zone, "pass", read_text(m, "cas/cas.db.pass"));
    err = cas_link_call(&cas, &ask, &answer, why);
    json_decref(answer);
    cas_link_close(&cas);
    return err;
}

enum err machine_zone_step(struct supervision *v, void *machine, struct explain *why)
{
    struct machine *m = machine;
    struct explain inner;
    json_t *zone, *newest;
    enum err err;

    (void)v;
    if (clock_now_ms() < m->zone_at_ms || m->is_copy ||
        (m->is_cas && !machine_has(m, "cas/cas.db.pass")) || (zone = machine_new_zone(m)) == NULL) {
        return OK;
    }
    err = tell(m, zone, &inner);
    newest = machine_new_zone(m);
    if (err == OK && json_equal(zone, newest)) {
        (void)unlinkat(m->fd, file_of(m), 0);
    }
    json_decref(zone);
    json_decref(newest);
    m->zone_at_ms = clock_now_ms() + (err == OK || err == ERR_UNAVAILABLE ? RETRY_MS : REFUSED_MS);
    if (err == OK || err == ERR_UNAVAILABLE || !machine_has(m, "ca/ca.crt")) {
        return OK; /* other duties say so if the CAS is away */
    }
    explain(why, "--zone has no effect yet: %s", inner.text);
    return err;
}

enum err machine_await_zone(const struct machine *m, struct explain *why)
{
    if (!machine_has(m, file_of(m))) {
        return OK;
    }
    explain(why, "the CAS has not stored the zone yet");
    return ERR_UNAVAILABLE;
}
