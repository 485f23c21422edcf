// SPDX-License-Identifier: Apache-2.0
#ifndef OS_LOG_QUEUE_H
#define OS_LOG_QUEUE_H

/*
 * Keeps a program running while nobody reads its output. Lines for a pipe, a socket or a terminal
 * wait in memory for a thread that writes them, and are dropped when that memory is full. Files are
 * written directly. Commands that end by themselves do not start the queue, and so lose nothing.
 */

#include <stddef.h>
#include <stdint.h>

/* From now on the log and the stream stderr use the queue. Call it before other threads log, and
 * before a seccomp filter. Further calls do nothing. A forked child writes directly. */
void log_queue_start(void);
/* The same, and also for the stream stdout. */
void log_queue_start_with_stdout(void);
/* Writes a line of at most PIPE_BUF bytes to standard error. Signal handlers may call it. */
void log_queue_write(const char *line, size_t n);
/* Waits up to 2 s for the queue to empty. exit() does that; call it before _exit() and exec(). */
void log_queue_flush(void);
/* Lines that were dropped since the program started. */
uint64_t log_queue_dropped(void);
/* Those since the last call; 0 while the queue has no room to report them. */
uint64_t log_queue_take_unreported(void);

#endif
