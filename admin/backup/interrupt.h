// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_BACKUP_INTERRUPT_H
#define ADMIN_BACKUP_INTERRUPT_H

/* Cleaning up when SIGTERM, SIGINT, SIGHUP or SIGQUIT ends a command. The process still ends by
 * that signal, and a signal that was ignored stays ignored. */

#include <stdbool.h>

/* A signal removes this file first. `path` is borrowed until the next call; NULL: none. */
void interrupt_removes(const char *path);

/* Between these two calls the first signal is only noted, and interrupt_resume acts on it. */
void interrupt_defer(void);
void interrupt_resume(void);
bool interrupt_is_pending(void);

#endif
