// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_COMMANDS_CONNECTION_LOGIN_H
#define GATEWAY_COMMANDS_CONNECTION_LOGIN_H

/* How the driver answers the logins that wait in engine.logins. */

#include "gateway/engine/engine.h"

/* For a login that was taken from its queue. NULL: name and password do not belong together. */
void login_finish(struct login *l, struct user *user);
/* The same for one that cannot be served now. `why` is the text of its error. */
void login_give_up(struct login *l, const char *why);
/* The same for one that the gateway has no room for. */
void login_lack_memory(struct login *l);
/* The same for one whose user the gateway may yet learn of. */
void login_ask_to_retry(struct login *l);

#endif
