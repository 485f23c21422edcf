// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_CONFIG_EVICTION_TEXT_H
#define TRUSTED_CONFIG_EVICTION_TEXT_H

/* An eviction policy as text: its name and its prefixes, with blanks between. */

#include "common/eviction.h"

enum { EVICTION_TEXT_MAX = 16 + EVICTION_PREFIXES_MAX * (EVICTION_PREFIX_MAX + 1) };

/* Returns NULL, or what is permitted. *ret is touched only on success. */
const char *eviction_parse(const char *text, struct eviction *ret);
/* Returns `to`. */
const char *eviction_format(const struct eviction *e, char to[static EVICTION_TEXT_MAX]);

#endif
