// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_SERVER_TWINS_H
#define GATEWAY_SERVER_TWINS_H

/*
 * The accounts of an extra engine. Each is the twin of an account of the main engine: it has that
 * one's identity and rights, and a client of its own. It exists only while its user is busy. The
 * main thread calls all of this while the engine is paused.
 */

#include "gateway/server/account.h"

enum twin_state { TWIN_READY, TWIN_CONNECTING, TWIN_UNAVAILABLE };

/* Opens the user's twin at that engine, if it has none. */
enum twin_state twins_provide(struct gateway *extra, struct user *original);
/* At the end of each pause: passes on what has changed at the originals. */
void twins_update(struct gateway *extra, bool is_in_use);
void twins_tick(struct gateway *extra);
void twins_close_unused(struct gateway *extra);

#endif
