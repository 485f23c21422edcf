// SPDX-License-Identifier: Apache-2.0
#ifndef CLIENT_PROFILE_H
#define CLIENT_PROFILE_H

/*
 * client.yaml: whom to connect with, and as whom. A fixed schema; unknown keys are errors. CLI-13.
 *
 *   cluster: 32 hex digits        name: demo
 *   ca_file: ca.pem               cert_file: client.pem          key_file: client.key
 *   members:
 *     - {node: 1, address: 127.0.0.1, control_port: 7001}
 *
 * The key `cas`, a comment "#@1 cas: HOST:PORT" or the file CERT_FILE.cas names the CAS (CLI-21).
 * Paths are relative to the folder of the file itself.
 */

#include "boundary/abi.h"
#include "trusted/config/cluster.h"

enum { PROFILE_PATH_MAX = 4096, PROFILE_CAS_MAX = 264 };

struct profile_member {
    uint32_t node;
    char address[HOST_MAX_LEN + 1];
    struct abi_addr host; /* the same address; port 0 */
    uint16_t control_port;
};

struct profile {
    uint8_t cluster[CLUSTER_ID_LEN];
    char name[NAME_MAX_LEN + 1];
    char ca_file[PROFILE_PATH_MAX];
    char cert_file[PROFILE_PATH_MAX];
    char key_file[PROFILE_PATH_MAX];
    char cas[PROFILE_CAS_MAX]; /* HOST:PORT; "": not named */
    bool has_cas_key;
    uint32_t members_n;
    struct profile_member members[CLUSTER_MAX]; /* ascending by node: the place is the cluster's */
    /* An open client takes these from the cluster's configuration. */
    uint64_t host_memory;
    struct eviction eviction;
    bool requires_post_quantum;
};

/* IO, TOO_BIG, MALFORMED; *why is one line for a person that names `path`. */
enum err profile_load(const char *path, struct profile *ret, struct explain *why);
/* The file as UTF-8 without a byte-order mark; file_free gives it back. */
enum err profile_read_text(const char *path, char **ret, size_t *ret_n, struct explain *why);
/* Where the address stands in that text's comment; NULL: it has none. */
const char *profile_cas_comment(const char *text);
/* Writes CERT_FILE.cas, which still names the CAS when a YAML tool has dropped the comment. IO */
enum err profile_keep_cas(const char *cert_file, const char *cas, struct explain *why);
/* Makes its paths absolute, for a process may change its working directory before it renews. */
void profile_anchor(struct profile *p);

struct avo_client;
/* The number of the node that an open client has at `place` (below avo_nodes), following changes
 * of membership; 0 if that node has left. For the programs of this tree. */
uint32_t client_node_at(const struct avo_client *c, size_t place);

/* The same with its address. */
const struct profile_member *client_member_at(const struct avo_client *c, size_t place);
/* Whether avo_node_report asks that node for its hot keys (ACL-6). */
void client_want_hot_keys(struct avo_client *c, size_t place, bool wants);

/* The eviction policy, valid as long as the client, and a node's memory for values. */
const struct eviction *client_eviction(const struct avo_client *c, uint64_t *ret_host_memory);
/* CTL-20; false until the client has a configuration. */
bool client_requires_post_quantum(const struct avo_client *c);

struct avo_txn;
/* TXN-25: marks a transaction that has just begun as a gateway's. Its gets of absent keys have
 * the proof of absence as their version. */
void client_txn_serve_proxy(struct avo_txn *t);
/* OBJ-7, before the commit: its puts only remove elements, so a full store admits them. */
void client_txn_only_remove(struct avo_txn *t);

struct avo_scan;
/* For an upward scan that waits after pages without keys: it has handed out every key below the
 * result, which is valid until the scan's next call. Empty: it waits for another reason. */
struct bytes client_scan_position(const struct avo_scan *s);

#endif
