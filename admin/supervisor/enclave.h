// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_SUPERVISOR_ENCLAVE_H
#define ADMIN_SUPERVISOR_ENCLAVE_H

/*
 * Replicas, CAS and gateway under Gramine. A folder with the file enclave/runtime runs all three
 * through avocado-enclave(1), whoever starts them. ADR 230
 */

#include "admin/supervisor/node_words.h"

#include <limits.h>

/* The replica that is linked for enclaves. */
#define ENCLAVE_REPLICA "avocadod-enclave"

enum { ENCLAVE_RUNTIME_MAX = 32 };

/* Gramine and our own programs for it are installed. USAGE, UNAVAILABLE */
enum err enclave_check_programs(struct explain *why);
/* Makes or checks the bundle, and marks the folder. `bundle` NULL: one is built from the programs
 * beside this one. With `needs_sgx`, gramine-direct is refused. UNAVAILABLE, IO */
enum err enclave_choose(int dir, const char *bundle, bool needs_sgx, struct explain *why);
/* Makes later starts use this bundle, which the caller has checked. IO */
enum err enclave_link_bundle(int dir, const char *bundle, struct explain *why);
/* Before a replica starts: tells the launcher how large its enclave must be. Does nothing if the
 * folder has no enclaves, or `enclave_memory` is 0. */
void enclave_fit_replica(int dir, uint64_t enclave_memory, uint32_t workers);
/* Takes the mark and the built bundles away. */
void enclave_forget(int dir);
bool enclave_is_chosen(int dir);
/* "gramine-sgx" or "gramine-direct", as of the last start; NULL: the folder has no enclaves. */
const char *enclave_runtime(int dir, char to[static ENCLAVE_RUNTIME_MAX]);
/* One line for the user; nothing if the folder has no enclaves. */
void enclave_print(int dir);

/* Whether this start is of a program that runs in an enclave. */
bool enclave_takes(const struct node_start *s);
/* The same start through the launcher, whose path is kept in `program`. IO */
enum err enclave_wrap(const struct node_start *s, char program[static PATH_MAX],
                      struct node_words *ret, struct explain *why);

#endif
