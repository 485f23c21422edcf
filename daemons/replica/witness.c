// SPDX-License-Identifier: Apache-2.0
#include "daemons/replica/witness.h"

#include "os/log.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>

enum { TIMEOUT_MS = 2000 };

void witness_hear(struct witness *w, struct join *j, const json_t *answer)
{
    const char *addresses = json_string_value(json_object_get(answer, "cas_addresses"));
    json_t *capsule = json_object_get(answer, "capsule");
    char next[HTTPS_MEMBERS_MAX];

    if (capsule != NULL) {
        json_decref(w->capsule);
        w->capsule = json_incref(capsule);
    }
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

/* The capsule is sealed, so it may go to a process that cannot prove yet that it is the CAS. */
static void offer(const struct witness *w, const struct join *j, struct cas_ask ask)
{
    json_t *answer = NULL;
    struct explain why;

    ask.cert = NULL;
    ask.body = json_pack("{s:O}", "capsule", w->capsule);
    if (cas_call(&j->cas, &ask, &answer, &why) == OK) {
        json_decref(answer);
    }
}

void witness_testify(const struct witness *w, struct join *j, const struct cluster *cluster)
{
    struct cas_ask ask = {.method = "POST",
                          .path = "/v1/witness",
                          .cert = j->cert,
                          .key = j->key,
                          .timeout_ms = TIMEOUT_MS,
                          .refused = ""};
    char *yaml = cluster_format(cluster);
    struct https_peer cas = j->cas;
    json_t *answer = NULL;
    struct explain why;

    cas.ca_pem = j->ca_pem;
    ask.body =
        json_pack("{s:O*,s:s,s:I,s:s}", "capsule", w->capsule, "cluster", yaml, "state_version",
                  (json_int_t)j->state_version, "state_mark", j->state_mark);
    free(yaml);
    if (cas_call(&cas, &ask, &answer, &why) != OK) {
        offer(w, j, ask);
        return;
    }
    if (json_integer_value(json_object_get(answer, "state_version")) >
        (json_int_t)j->state_version) {
        join_read_state(answer, &j->state_version, j->state_mark);
        node_log("warning", "the CAS is being recovered; no earlier one serves this node any more");
    }
    json_decref(answer);
}
