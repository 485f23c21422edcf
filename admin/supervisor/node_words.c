// SPDX-License-Identifier: Apache-2.0
#include "admin/supervisor/node_words.h"

#include "common/check.h"
#include "trusted/config/explain.h"

#include <stdio.h>
#include <string.h>

void node_words_flag(struct node_words *w, const char *option)
{
    size_t n = 0;

    while (w->start.argv[n] != NULL) {
        n++;
    }
    CHECK(n < NODE_WORDS_MAX);
    w->start.argv[n] = option;
}

void node_words_add(struct node_words *w, const char *option, const char *value)
{
    if (value != NULL) {
        node_words_flag(w, option);
        node_words_flag(w, value);
    }
}

void node_words_replace(struct node_words *w, const char *option, const char *value)
{
    for (size_t i = 1; value != NULL && w->start.argv[i] != NULL; i++) {
        if (strcmp(w->start.argv[i - 1], option) == 0) {
            w->start.argv[i] = value;
        }
    }
}

void node_words_remove(struct node_words *w, const char *option)
{
    const char **to = w->start.argv;

    for (const char **from = to; *from != NULL; from++) {
        if (strcmp(*from, option) == 0 && from[1] != NULL) {
            from++;
        } else {
            *to++ = *from;
        }
    }
    while (*to != NULL) {
        *to++ = NULL;
    }
}

const char *node_words_evidence(struct node_words *w, const char *source, const char *role)
{
    if (source == NULL || strncmp(source, "agent:", strlen("agent:")) != 0) {
        return source;
    }
    (void)snprintf(w->evidence, sizeof(w->evidence), "%s/%s", source, role);
    return w->evidence;
}

/* What makes avocado-hostd become the rest. */
static void add_host(const struct node_wishes *n, const struct cluster_member *m,
                     struct node_words *w)
{
    (void)snprintf(w->data_port, sizeof(w->data_port), "%u", (unsigned)m->data_port);
    (void)snprintf(w->control_port, sizeof(w->control_port), "%u", (unsigned)m->control_port);
    (void)snprintf(w->shards, sizeof(w->shards), "%u", n->shards);
    w->start.program = n->hostd;
    node_words_flag(w, "avocado-hostd");
    node_words_add(w, "--address", m->address);
    node_words_add(w, "--data-port", w->data_port);
    node_words_add(w, "--control-port", w->control_port);
    node_words_add(w, "--shards", w->shards);
    if (n->shards > 1) {
        node_words_flag(w, "--shared-port");
    }
    node_words_add(w, "--poll", n->poll == NULL ? "adaptive" : n->poll);
    node_words_add(w, "--io", n->is_shm ? "shm" : NULL);
    node_words_flag(w, "--");
    node_words_flag(w, n->program);
}

void node_words_member(const struct node_wishes *n, const struct cluster_member *m,
                       struct node_words *w)
{
    w->start.program = n->program;
    w->start.node = m->node;
    if (n->hostd != NULL) {
        add_host(n, m, w);
    } else if (n->enclave != NULL) {
        w->start.is_launcher = w->start.hears_only_term = true;
        node_words_add(w, "gramine-sgx", n->enclave);
    } else {
        node_words_flag(w, "avocadod");
    }
    (void)snprintf(w->node, sizeof(w->node), "%u", m->node);
    node_words_add(w, "--node", w->node);
    node_words_add(w, "--cas", n->cas);
    node_words_add(w, "--cas-ca", "ca/ca.crt");
    node_words_add(w, "--las", n->evidence == NULL ? "run/las.sock" : NULL);
    node_words_add(w, "--evidence", node_words_evidence(w, n->evidence, "replica"));
    node_words_add(w, "--io", n->is_shm && n->hostd == NULL ? "shm" : NULL);
    node_words_add(w, "--poll", n->poll);
    node_words_add(w, "--cpus", n->cpus);
    node_words_add(w, "--arena-dir", n->arena_dir);
    node_words_add(w, "--memory", n->memory);
}

void node_words_cas(const char *program, const char *address, bool founds, struct node_words *w)
{
    w->start.program = program;
    w->start.node = NODE_CAS;
    node_words_flag(w, "avocado-cas");
    node_words_add(w, "--listen", address);
    node_words_add(w, "--state", "cas/cas.db");
    node_words_add(w, "--seal-key", "cas/seal.key");
    node_words_add(w, "--evidence", "software:sw/platform");
    node_words_add(w, "--ca-out", "ca/ca.crt");
    if (founds) {
        node_words_flag(w, "--found");
        node_words_add(w, "--policy", "policy.yaml");
        node_words_add(w, "--owner-key", "owner.pub");
        node_words_add(w, "--recovery-keys", "recovery.pub");
    }
}

void node_words_las(const char *program, const char *address, const char *name,
                    struct node_words *w)
{
    w->start.program = program;
    w->start.node = NODE_LAS;
    node_words_flag(w, "avocado-las");
    node_words_add(w, "--socket", "run/las.sock");
    node_words_add(w, "--cas", address);
    node_words_add(w, "--cas-ca", "ca/ca.crt");
    node_words_add(w, "--evidence", "software:sw/platform");
    node_words_add(w, "--name", name);
}

enum err node_words_check_options(const char *options, struct explain *why)
{
    size_t n = 0;

    for (const char *at = options; *at != '\0'; at++) {
        n += *at != ' ' && (at[1] == ' ' || at[1] == '\0');
    }
    explain(why, "--gateway-options: at most %d words and %d bytes", NODE_OPTIONS_MAX,
            NODE_OPTIONS_TEXT - 1);
    return n <= NODE_OPTIONS_MAX && strlen(options) < NODE_OPTIONS_TEXT ? OK : ERR_USAGE;
}

void node_words_add_options(struct node_words *w, char *options)
{
    const char *word;

    for (size_t n = 0; n < NODE_OPTIONS_MAX && (word = strtok_r(options, " ", &options)) != NULL;
         n++) {
        node_words_flag(w, word);
    }
}
