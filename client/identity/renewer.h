// SPDX-License-Identifier: Apache-2.0
#ifndef CLIENT_IDENTITY_RENEWER_H
#define CLIENT_IDENTITY_RENEWER_H

/*
 * CLI-21: a thread that renews a client's files at half of the certificate's life, also while the
 * application makes no call. It shares nothing with the client, which finds the files (CLI-17).
 */

#include "client/profile.h"

struct renewer;

/* NULL: no memory, or no thread. */
struct renewer *renewer_start(const struct profile *p, size_t stack_bytes);
/* Waits for a request under way. In a forked child there is no thread to wait for. NULL is
 * allowed. */
void renewer_stop(struct renewer *r, bool is_forked);

/* Has it ask the CAS which CA issues, and renew if that is another than ours. NULL is allowed. */
void renewer_check_ca(struct renewer *r);
/* The answer to that is still to come. */
bool renewer_is_checking(const struct renewer *r);
/* Renews a certificate that has expired, in the caller's thread. The CAS allows that if it was away
 * meanwhile (CAS-28). Does nothing if the certificate is valid, or the profile names no CAS. */
void renewer_catch_up(const struct profile *p);

#endif
