// SPDX-License-Identifier: Apache-2.0
#include "daemons/replica/witness.h"

#include "daemons/replica/disk_files.h"
#include "os/json_field.h"
#include "os/log.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>

static void warn(const struct join *j)
{
    node_log("warning",
             "cannot keep the state of the CAS in %s: %s; 'avocado recover' would need the disks "
             "of the other nodes",
             disk_folder(j->disk), strerror(errno));
}

void witness_open(struct witness *w, const struct join *j)
{
    const char *folder = disk_folder(j->disk);

    w->files = (struct capsule_files){.fd = {-1, -1}};
    if (!disk_is_in_use(j->disk)) {
        capsule_files_remove(AT_FDCWD, folder);
        return;
    }
    w->has_files = disk_files_make(folder) && capsule_files_create(AT_FDCWD, folder, &w->files);
    if (!w->has_files) {
        warn(j);
    }
}

void witness_close(struct witness *w)
{
    capsule_files_close(&w->files);
    json_decref(w->capsule);
    json_decref(w->token);
}

/* DUR-35. In split mode no file can be opened any more, so the present ones stay in use. */
static bool reopen_if_lost(struct witness *w, const struct join *j)
{
    if (j->cas.via != NULL || capsule_files_are_in(&w->files, disk_folder(j->disk))) {
        return true;
    }
    capsule_files_close(&w->files);
    return disk_files_make(disk_folder(j->disk)) &&
           capsule_files_create(AT_FDCWD, disk_folder(j->disk), &w->files);
}

/* A failure is tried again with the next answer, and does not stop the reports. */
static void store(struct witness *w, const struct join *j)
{
    bool good = !w->has_files || w->token == NULL ||
                (reopen_if_lost(w, j) &&
                 capsule_files_update(
                     &w->files, json_pack("{s:O,s:O,s:I,s:s}", "capsule", w->capsule, "disk_token",
                                          w->token, "state_version", (json_int_t)j->state_version,
                                          "state_mark", j->state_mark)));

    if (!good && !w->has_failed) {
        warn(j);
    }
    w->has_failed = !good;
}

void witness_hear(struct witness *w, struct join *j, const json_t *answer)
{
    const char *addresses = json_string_value(json_object_get(answer, "cas_addresses"));
    json_t *capsule = json_object_get(answer, "capsule");
    char next[HTTPS_MEMBERS_MAX];

    if (capsule != NULL) {
        json_decref(w->capsule);
        json_decref(w->token);
        w->capsule = json_incref(capsule);
        w->token = json_incref(json_object_get(answer, "disk_token"));
    }
    store(w, j);
    w->epoch = field_unsigned(answer, "epoch");
    if (addresses == NULL || snprintf(next, sizeof(next), "%s,%s", addresses, w->resolved) < 0 ||
        strcmp(next, j->cas.members) == 0) {
        return;
    }
    memcpy(j->cas.members, next, sizeof(next));
    if (j->cas.via == NULL) { /* in split mode no file can be opened any more */
        https_members_write(addresses, AT_FDCWD, j->ca_file);
    }
}

uint64_t witness_version(const struct witness *w)
{
    return (uint64_t)json_integer_value(json_object_get(w->capsule, "version"));
}

bool witness_has_stored(const struct witness *w, const struct join *j)
{
    return w->has_files && !w->has_failed && w->token != NULL &&
           witness_version(w) >= j->state_version;
}

bool witness_is_behind(const struct witness *w, uint64_t epoch)
{
    return w->has_files && w->epoch < epoch;
}

void witness_testify(struct witness *w, struct join *j, const struct cluster *cluster)
{
    char *yaml = cluster_format(cluster);
    struct https_peer cas = j->cas;
    json_t *answer;

    cas.ca_pem = j->ca_pem;
    answer = capsule_post(&cas, j->cert, j->key,
                          json_pack("{s:O*,s:s,s:I,s:s}", "capsule", w->capsule, "cluster", yaml,
                                    "state_version", (json_int_t)j->state_version, "state_mark",
                                    j->state_mark));
    free(yaml);
    if (field_unsigned(answer, "state_version") > j->state_version) {
        join_read_state(answer, &j->state_version, j->state_mark);
        store(w, j);
        node_log("warning", "the CAS is being recovered; no earlier one serves this node any more");
    }
    json_decref(answer);
}
