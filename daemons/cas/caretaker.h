// SPDX-License-Identifier: Apache-2.0
#ifndef DAEMONS_CAS_CARETAKER_H
#define DAEMONS_CAS_CARETAKER_H

/* TXN-18: a client inside the CAS that tidies up after clients that died in a transaction. It runs
 * in the CAS's loop, and is connected only during a visit. */

#include "trusted/cas/cas.h"

struct caretaker;
struct event_base;

/* NULL: out of memory. */
struct caretaker *caretaker_open(struct event_base *base);
/* Takes what members have reported since the last call, and begins a visit if one is due. */
void caretaker_hear(struct caretaker *k, struct cas *cas);
/* NULL is allowed. */
void caretaker_close(struct caretaker *k);

#endif
