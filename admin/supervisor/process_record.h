// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_SUPERVISOR_PROCESS_RECORD_H
#define ADMIN_SUPERVISOR_PROCESS_RECORD_H

/*
 * Ties a process to the one folder that it belongs to, by a pid file and by locks (ADR 123).
 *
 * The pid file outlives the process, and so tells a crash from an orderly stop. But files can be
 * copied and deleted. So the process also holds two read locks on the folder itself, whose offsets
 * say which node and which process it is. They stay with the folder when it is renamed, no copy has
 * them, and they end with the process.
 */

#include <stdbool.h>
#include <stdint.h>
#include <sys/stat.h>
#include <sys/types.h>

struct process_record {
    uint32_t node;
    pid_t pid;      /* 0: the file is damaged, or is from before the last boot */
    uint64_t start; /* in clock ticks since boot */
    bool is_launcher, hears_only_term;
    bool has_locks; /* Some file systems have none. */
};

enum { PROC_FILE_MAX = 4096 };
enum proc_stat_field { PROC_PARENT = 4, PROC_START = 22 };

/* Reads a small file of /proc/PID. Returns `to`, which is empty if there is no such file. */
const char *proc_read(pid_t pid, const char *name, char to[static PROC_FILE_MAX]);
/* Returns a field of /proc/PID/stat, or 0 if there is no such process. */
uint64_t proc_stat(pid_t pid, enum proc_stat_field which);
/* Whether the program of a process has this name, even if the file has been replaced since. */
bool proc_runs_daemon(pid_t pid, const char *name);
/* Returns false with errno, which is EACCES if the process keeps others from looking into it. */
bool proc_working_directory(pid_t pid, struct stat *ret);

/* Returns false if there is no such file. */
bool process_record_read(int dir, const char *path, struct process_record *ret);
bool process_record_write(int dir, const char *path, const struct process_record *r);

/* Completes `r` for the calling process, and takes its locks. Returns the descriptor that holds
 * them, which is closed on exec, or -1 if the file system has no locks. */
int process_record_lock(int dir, struct process_record *r);
/* Whether the process of this record holds its locks on this folder. */
bool process_record_is_locked(int dir, const struct process_record *r);
/* Whether any process holds such locks, even one in another PID namespace. */
bool process_record_any_lock(int dir);

struct process_search {
    uint32_t first_node, last_node;
    pid_t except;
};
/* Finds the running process with the lowest of these nodes by its locks alone. */
bool process_record_discover(int dir, const struct process_search *s, struct process_record *ret);

#endif
