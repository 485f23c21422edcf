// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_SERVER_LISTENER_H
#define GATEWAY_SERVER_LISTENER_H

/* The sockets at which clients connect: ADDRESS:PORT, tls:ADDRESS:PORT, unix:PATH or fd:N. */

#include "gateway/server/gateway.h"

bool listener_is_tls(const char *text);
/* USAGE: no such address, or one that needs TLS (GW-15). UNAVAILABLE: it is in use. */
enum err listener_open(struct gateway *g, const char *text, struct explain *why);
/* Begins to accept, and says where in the log and in --address-file. IO */
enum err listeners_announce(struct gateway *g, struct explain *why);
/* Accepts again after descriptors had run out. */
void listeners_resume(struct gateway *g);
void listeners_close(struct gateway *g);
/* The port of the first TCP listener; 0: there is none. */
uint16_t listeners_first_port(const struct gateway *g);
/* Tells the engine the address that clients of Redis Cluster and Sentinel get. */
enum err listeners_name_gateway(struct gateway *g, struct explain *why);

#endif
