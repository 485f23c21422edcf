// SPDX-License-Identifier: Apache-2.0
#ifndef DAEMONS_ENROLL_PRIVATE_H
#define DAEMONS_ENROLL_PRIVATE_H

#include <stdbool.h>

/* The memory of a daemon that holds keys, as replicas have theirs: OpenSSL's where no other process
 * can look, the rest never swapped, no dumps. Call first of all. False: OpenSSL has no memory. */
bool private_start(void);
/* Logs what could not be had. Call it once the daemon serves: a failed start prints one line. */
void private_warn(void);

#endif
