// SPDX-License-Identifier: Apache-2.0
/*
 * `avocado host --guest DIR`, as the guest image runs it. The machine's folder is in memory, and is
 * new at each boot. DIR is on the data disk, and holds what must last or is too large for memory.
 */
#include "admin/supervisor/machine/machine.h"

#include "admin/supervisor/backup_attested.h"
#include "admin/supervisor/backup_outbox.h"
#include "admin/supervisor/machine/machine_place.h"
#include "os/json_field.h"
#include "os/log.h"
#include "os/replace.h"
#include "os/slurp.h"

#include <errno.h>
#include <stdcountof.h>
#include <stdlib.h>
#include <unistd.h>

enum { PLACE_MAX = 64 << 10 };

/* The settings that a machine learns from the CAS. With the CA they are its "place". */
static const char *const learned[] = {"node", "port", "shards", "listed-address", "enrolled"};
enum { LEARNED_N = countof(learned) };

bool machine_is_guest(const struct machine *m)
{
    return machine_text(m, "guest") != NULL;
}

static const char *on_disk(const struct machine *m, const char *name, char to[static PATH_MAX])
{
    (void)snprintf(to, PATH_MAX, "%s/%s", field_text(m->settings, "guest"), name);
    return to;
}

enum err machine_guest_prepare(const struct machine *m, struct explain *why)
{
    const struct {
        const char *link, *folder;
    } links[] = {{m->is_cas ? BACKUP_WORK : "disk", m->is_cas ? "backup" : "journals"},
                 {BACKUP_OUTBOX, "outbox"},
                 {"backups", "backups"}};
    const size_t n = m->is_cas ? countof(links) : 1;
    char path[PATH_MAX];

    for (size_t i = 0; i < n; i++) {
        (void)on_disk(m, links[i].folder, path);
        if ((!mkdir_flushed(AT_FDCWD, path, 0700) && errno != EEXIST) ||
            (symlinkat(path, m->fd, links[i].link) != 0 && errno != EEXIST)) {
            explain(why, "cannot use %s: %s; --guest needs a writable folder", path,
                    strerror(errno));
            return ERR_IO;
        }
    }
    return OK;
}

void machine_guest_clear_cas(const struct machine *m)
{
    char path[PATH_MAX + sizeof("/cas")];

    (void)snprintf(path, sizeof(path), "%s/cas", m->path);
    backup_remove_files(path, "cas.db*", "cas.db.zone");
}

/* Returns NULL if the folder has no CA. */
static json_t *present_place(const struct machine *m)
{
    json_t *place = NULL;
    uint8_t *ca = NULL;
    size_t n = 0;

    if (slurp_at(m->fd, "ca/ca.crt", PLACE_MAX, &ca, &n) == SLURP_OK) {
        place = json_pack("{s:s%}", "ca", (const char *)ca, n);
    }
    for (size_t i = 0; i < LEARNED_N; i++) {
        (void)json_object_set(place, learned[i], json_object_get(m->settings, learned[i]));
    }
    free(ca);
    return place;
}

void machine_guest_save_place(struct machine *m)
{
    json_t *place = present_place(m);
    char path[PATH_MAX], *text = NULL;

    m->is_place_unconfirmed = false;
    if (place != NULL && !json_equal(place, m->saved_place)) {
        text = json_dumps(place, JSON_COMPACT);
    }
    if (text != NULL &&
        replace_file(AT_FDCWD, on_disk(m, "place.json", path), 0600, text, strlen(text))) {
        json_decref(m->saved_place);
        m->saved_place = json_incref(place);
    } else if (text != NULL) {
        node_log("warning", "cannot write %s, which a recovery needs: %s", path, strerror(errno));
    }
    free(text);
    json_decref(place);
}

/* The host can write this file. It could name the same values through a CAS of its own. */
bool machine_guest_restore_place(struct machine *m)
{
    struct explain unused;
    char path[PATH_MAX];
    json_t *place = NULL;
    uint8_t *text = NULL;
    const char *ca;
    size_t n = 0;

    if (slurp_at(AT_FDCWD, on_disk(m, "place.json", path), PLACE_MAX, &text, &n) == SLURP_OK) {
        place = machine_place_parse((struct bytes){text, n});
    }
    free(text);
    ca = field_text(place, "ca");
    if (place == NULL || machine_write(m, "ca/ca.crt", ca, strlen(ca), &unused) != OK) {
        json_decref(place);
        return false;
    }
    for (size_t i = 0; i < LEARNED_N; i++) {
        (void)json_object_set(m->settings, learned[i], json_object_get(place, learned[i]));
    }
    json_decref(m->saved_place);
    m->saved_place = place;
    m->is_place_unconfirmed = true;
    node_log("warning",
             "this guest was node %u, but no member of the CAS has the cluster's state; if that "
             "lasts, run 'avocado recover'",
             machine_number(m));
    return machine_save(m, &unused) == OK;
}

void machine_guest_confirm_place(struct machine *m)
{
    json_t *place = present_place(m);

    if (!json_equal(place, m->saved_place)) {
        node_log("warning", "stopping node %u: the CAS has another CA than this guest's disk",
                 machine_number(m));
        node_process_stop(m->fd, machine_number(m), 0);
        for (size_t i = 0; i < LEARNED_N; i++) {
            (void)json_object_del(m->settings, learned[i]);
        }
    }
    m->is_place_unconfirmed = false;
    json_decref(place);
}
