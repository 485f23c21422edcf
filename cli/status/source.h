// SPDX-License-Identifier: Apache-2.0
#ifndef CLI_STATUS_SOURCE_H
#define CLI_STATUS_SOURCE_H

/* Finds whom a command can ask about a cluster with the folders and credentials at hand, and asks
 * them all. */

#include "admin/owner.h"
#include "cli/status/survey.h"
#include "client/profile.h"

struct source {
    char yaml[PATH_MAX + 16]; /* "": there is no client */
    bool is_client_optional;  /* It was only found beside the folder or key that was given. */
    struct profile profile;
    struct avo_client *client; /* NULL while no node has answered */

    char cas[CAS_ADDRESS_MAX], ca[PROFILE_PATH_MAX + 16];
    char cas_published[CAS_ADDRESS_MAX]; /* "": the same as `cas` */
    char owner_key[PATH_MAX + 16];       /* "": there is none */

    char folder[PATH_MAX]; /* "": there is none */
    bool is_local;
};

struct source_options {
    const struct survey *before; /* may be NULL */
    uint32_t timeout_ms;         /* of all questions to nodes */
    /* Nodes that answer, or that the CAS hears, may take longer: they can be many and far away. */
    bool extends_timeout;
    bool with_hot_keys, with_udp;
};

/* Returns an exit code, after cli_fail unless it is CLI_OK. Root goes on as the folder's owner. */
int source_find(const struct cli *c, const struct owner *o, struct source *ret);
/* Whoever does not answer is noted in the survey. survey_free. */
void source_survey(struct source *s, const struct source_options *o, struct survey *ret);
/* What the CAS tells anybody, so any folder or client will do. Returns an exit code, as above. */
int source_health(const struct cli *c, const struct owner *o, json_t **ret);
/* Fails a command that needs the nodes' own reports and has no client. Returns the exit code. */
int source_needs_client(const struct cli *c, const struct source *s, const char *option);
/* The path of the owner's key; NULL if there is none, or using it would need a prompt. */
const char *source_owner_key(const struct source *s);
void source_close(struct source *s);

#endif
