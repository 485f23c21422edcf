// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_SERVER_CHANNELS_H
#define GATEWAY_SERVER_CHANNELS_H

/* Carries a user's outbox to the broker of channels, and the broker's messages back. */

#include "gateway/server/account.h"

/* Takes what has arrived, and hands the client what is to leave with its next avo_collect. */
void account_serve_channels(struct account *a);
enum backlog account_channels_backlog(const struct account *a);
/* Lets the user follow what concerns the whole gateway: a setting, and the other gateways. */
void account_tick_channels(struct account *a);
void account_close_channels(struct account *a);

#endif
