// SPDX-License-Identifier: Apache-2.0
#ifndef DAEMONS_CAS_CAS_GUEST_H
#define DAEMONS_CAS_CAS_GUEST_H

/*
 * A CAS on a host that is not trusted, while it has no state. It gets one in whichever of
 * three ways comes first: a seat among its peers, a founding by its owner, or a recovery.
 * QRM-30 to QRM-33
 */

#include "daemons/cas/cas_home.h"

struct cas_guest_options {
    const char *peers; /* HOST:PORT with commas between */
    const char *owner; /* the hash of a TLS key, in hex */
};

/* Forgets all that `home` has but its seal key, and sets home->guest. USAGE, IO */
enum err cas_guest_open(const struct cas_guest_options *o, struct cas_home *home,
                        struct explain *why);
void cas_guest_handle(struct cas_guest *g, const struct cas_request *r, struct cas_response *ret);
/* A thread asks for the seat, so this has to be polled. */
bool cas_guest_has_seat(const struct cas_guest *g);
bool cas_guest_is_done(const struct cas_guest *g);
/* Once it is done: closes home->guest, and leaves a `cas` that can serve. */
enum err cas_guest_finish(struct cas_home *home, struct explain *why);
void cas_guest_close(struct cas_guest *g); /* NULL is allowed */

#endif
