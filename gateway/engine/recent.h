// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_ENGINE_RECENT_H
#define GATEWAY_ENGINE_RECENT_H

/* Values that this gateway has written lately: the roots of objects (GW-5), and what scripts wrote
 * to keys that they had not declared (LUA-7). They are guesses of what a read would bring. Only the
 * read, or a write on the condition of the version, confirms one. */

#include "gateway/engine/batch.h"

/* The result is valid until the next call. False: there is no guess. */
bool recent_find(const struct copy *k, struct avo_result *ret);
/* The same for a guess that has its version. */
bool recent_find_version(const struct copy *k, struct avo_result *ret);
/* The copy's cell has been stored, and has this version now. NULL: that is not known. */
void recent_keep(const struct copy *k, const struct avo_tag *version);
void recent_forget(const struct copy *k);
/* A guess was wrong. Others write the key, so none is made for a while. */
void recent_distrust(const struct copy *k);
void recent_fini(struct engine *e);

#endif
