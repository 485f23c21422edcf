// SPDX-License-Identifier: Apache-2.0
#ifndef GUEST_LAUNCHER_SANDBOX_H
#define GUEST_LAUNCHER_SANDBOX_H

#include "guest/launcher/roles.h"

/* Turns this process, whose effective user is root, into one of the role. Exits on any failure. */
void sandbox_enter(const struct role *role);

#endif
