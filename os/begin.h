// SPDX-License-Identifier: Apache-2.0
#ifndef OS_BEGIN_H
#define OS_BEGIN_H

/* What every daemon does first, before it has threads: a broken connection is no signal, SIGHUP
 * opens the log again, SIGTERM and SIGINT end the process at once until its event loop takes them
 * over (as process 1 of a container it would never get them otherwise), and it may have as many
 * descriptors as the hard limit permits. */
void daemon_begin(void);

#endif
