// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_COMMANDS_RECENT_H
#define GATEWAY_COMMANDS_RECENT_H

/* GW-5: the roots of objects that this gateway has written lately, with their versions. They are
 * guesses of what a read would bring. Only a write on the condition of that version confirms
 * one. */

#include "gateway/commands/batch.h"

/* The result is valid until the next call. False: there is no guess. */
bool recent_find(const struct copy *k, struct avo_result *ret);
/* The copy's cell has been stored, and has this version now. */
void recent_keep(const struct copy *k, struct avo_tag version);
void recent_forget(const struct copy *k);
/* A guess was wrong. Others write the key, so none is made for a while. */
void recent_distrust(const struct copy *k);
void recent_fini(struct engine *e);

#endif
