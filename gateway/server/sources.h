// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_SERVER_SOURCES_H
#define GATEWAY_SERVER_SOURCES_H

/*
 * Where users and certificates come from. Either source sets the gateway's accounts and TLS context
 * at its start, and again at a tick when they have changed. The stops allow NULL.
 */

#include "gateway/server/gateway.h"

/* Files on this machine; sets g->files. */
enum err files_start(struct gateway *g, struct explain *why);
void files_tick(struct files *f);
void files_stop(struct files *f);

/* The CAS, to which the gateway proves itself (GW-16); sets g->attested. Waits for a CAS that does
 * not answer. POLICY: refused. */
enum err attested_start(struct gateway *g, struct explain *why);
void attested_tick(struct attested *a);
/* False: the users may have changed before `since_ms`, and the CAS is being asked. Allows NULL. */
bool attested_is_fresh(struct attested *a, uint64_t since_ms);
void attested_stop(struct attested *a);

#endif
