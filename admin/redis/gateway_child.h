// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_REDIS_GATEWAY_CHILD_H
#define ADMIN_REDIS_GATEWAY_CHILD_H

/*
 * An avocado-gateway that runs as a child process, with this command's identity, and a pipeline of
 * commands to it (ADR 290). A reply that is an error fails the outcome.
 */

#include "admin/cli.h"
#include "admin/redis/link.h"
#include "admin/redis/outcome.h"
#include "gateway/objects/long_key.h"

#include <sys/types.h>

enum { CHILD_WINDOW = 1024 }; /* commands in flight */

struct gateway_child {
    struct outcome *outcome;
    void (*meanwhile)(void *arg); /* called while it waits; may be NULL */
    void *arg;
    bool is_waiting; /* `meanwhile` is called for that reason, so it must not use the pipeline. */
    /* The date by which fields expire is so far ahead of this machine's (child_read_clock). */
    int64_t cluster_skew_ms;
    struct avo_client *client; /* for what does not go through the gateway */
    size_t value_max;

    pid_t pid;
    int log;
    struct link link;
    uint64_t database; /* of the last child_select */
    size_t reply_len;  /* of the reply that was handed out last */
    uint64_t sent_n, answered_n;
    size_t bytes_in_flight;
    struct sent_command {
        uint8_t text[80]; /* its first two words */
        size_t text_len, bytes;
    } sent[CHILD_WINDOW];
};

/* False: it has reported, and *ret_exit is the exit code. */
bool child_start(struct gateway_child *g, const struct cli *c, struct outcome *o, int *ret_exit);
void child_stop(struct gateway_child *g);

/* While the window is full, it waits for the oldest replies and drops them. It does nothing after a
 * failure. Small commands can fill the whole window. */
void child_send(struct gateway_child *g, const struct bytes *argv, size_t argc);
void child_select(struct gateway_child *g, uint64_t database);
/* The oldest reply, which is valid until the next call. After a failure the reader has failed. */
struct reader child_reply(struct gateway_child *g);
/* Instead of child_reply, for a bulk string of any size. Returns its length, or -1 for null and
 * after a failure. The caller takes that many bytes and the final CRLF with child_read. */
int64_t child_begin_bulk(struct gateway_child *g);
/* Some bytes, which are valid until the next call; none after a failure. */
struct bytes child_read(struct gateway_child *g, uint64_t most);
/* Runs one command after all others. If the gateway refuses its arguments, this returns the error,
 * which is valid until the next call, and the outcome stays good. */
struct bytes child_try(struct gateway_child *g, const struct bytes *argv, size_t argc);
/* Waits for all replies. Returns whether the outcome is good. */
bool child_drain(struct gateway_child *g);

/* Sets `cluster_skew_ms`, in whole seconds. */
void child_read_clock(struct gateway_child *g);
/* 0 if the cluster evicts nothing, and -1 if this client cannot tell. */
int64_t child_evicted_keys(struct gateway_child *g);

/* The name itself, or the alias under which it is stored and by which scans order it. */
struct bytes stored_name(uint64_t database, struct bytes name, uint8_t room[static ALIAS_LEN]);
/* Calls `visit` with the keys of the selected database that match, each once, a few at a time. */
enum { CHILD_SCAN_KEYS = CHILD_WINDOW / 4 };
void child_scan(struct gateway_child *g, struct bytes pattern,
                void (*visit)(void *arg, const struct bytes *keys, size_t n), void *arg);

#endif
