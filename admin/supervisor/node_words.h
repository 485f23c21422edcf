// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_SUPERVISOR_NODE_WORDS_H
#define ADMIN_SUPERVISOR_NODE_WORDS_H

/*
 * What the processes of a cluster on this machine are started with. They start in its folder, so
 * that paths are short: a socket's must be.
 */

#include "admin/supervisor/node_process.h"

struct node_words {
    struct node_start start; /* its argv points into the rest */
    char evidence[320];
    char node[16], data_port[16], control_port[16], shards[16];
};

struct node_wishes {
    const char *cas; /* address */
    /* options of avocadod; NULL: its defaults */
    const char *poll, *cpus, *arena_dir, *memory;
    const char *program; /* absolute path of avocadod */
    const char *hostd;   /* absolute path of avocado-hostd: split mode; NULL: avocadod alone */
    bool is_shm;         /* whoever has the sockets gets --io shm */
    uint32_t shards;
    const char *evidence; /* of its own; NULL: the LAS vouches for it */
    const char *enclave;  /* a signed manifest, and `program` is gramine-sgx; or NULL */
};

/* A member. All of *w and the texts of the other arguments must stay until it is started. */
void node_words_member(const struct node_wishes *n, const struct cluster_member *m,
                       struct node_words *w);
/* `founds`: the state is not there yet. */
void node_words_cas(const char *program, const char *address, bool founds, struct node_words *w);
void node_words_las(const char *program, const char *address, const char *name,
                    struct node_words *w);

/* Gives an option that is there already another value, unless that is NULL. */
void node_words_replace(struct node_words *w, const char *option, const char *value);
/* Removes an option and its value. */
void node_words_remove(struct node_words *w, const char *option);
/* Returns a machine's --evidence for one of its roles: agent:DIR becomes agent:DIR/ROLE. */
const char *node_words_evidence(struct node_words *w, const char *source, const char *role);
/* One option with its value, if it has one. */
void node_words_add(struct node_words *w, const char *option, const char *value);
void node_words_flag(struct node_words *w, const char *option);

/* The text of --gateway-options. */
enum { NODE_OPTIONS_MAX = 24, NODE_OPTIONS_TEXT = 1024 };
enum err node_words_check_options(const char *options, struct explain *why); /* USAGE */
/* Cuts `options` into words, which stay there. */
void node_words_add_options(struct node_words *w, char *options);

#endif
