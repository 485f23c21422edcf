// SPDX-License-Identifier: Apache-2.0
#ifndef OS_NOTIFY_H
#define OS_NOTIFY_H

/* Tells the service manager how the daemon is, by the protocol of sd_notify(3). Without
 * NOTIFY_SOCKET in the environment these calls do nothing. */

void notify_ready(void);
void notify_stopping(void);
/* The start or stop that is under way may take so much longer, from now. */
void notify_extend_timeout(unsigned seconds);
/* A line for `systemctl status`. */
void notify_status(const char *text);

#endif
