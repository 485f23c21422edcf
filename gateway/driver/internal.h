// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_DRIVER_INTERNAL_H
#define GATEWAY_DRIVER_INTERNAL_H

/* What the files of the driver call in each other. */

#include "client/embed.h"
#include "client/profile.h"
#include "gateway/driver/driver.h"

/* Takes what has arrived, and hands the client what is to leave with its next avo_collect. */
void driver_serve_channels(struct driver_user *d);
enum backlog driver_channels_backlog(const struct driver_user *d);
/* Hands the engine the events of watches that the client has. */
void driver_take_events(struct driver_user *d);

#endif
