// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_CONTROL_DIALER_H
#define TRUSTED_CONTROL_DIALER_H

/*
 * The client's end of one control connection as a machine: TLS, HELLO, WELCOME, one data session
 * per shard, and status reports. Bytes and nothing else; the caller owns socket and deadline. Used
 * by libavocado and, for the dialing half, by control.c.
 */

#include "trusted/control/tls.h"
#include "trusted/rpc/rpc.h"

struct dialer;

struct dialer_config {
    const struct identity *self; /* borrowed */
    uint8_t cluster[CLUSTER_ID_LEN];
    uint32_t node;                   /* who must answer: the certificate must name this node */
    uint64_t epoch;                  /* what we know; 0: learn it (clients) */
    struct bytes config, config_sig; /* ours, told before HELLO; borrowed; empty: say nothing */
    uint32_t incarnation;            /* ours; 0 for clients */
    uint32_t peer_incarnation; /* what the answerer's certificate must say; 0: any (clients) */
    uint8_t boot[BOOT_ID_LEN];
    enum control_role role;
    uint32_t index[SHARDS_MAX]; /* our receive index per shard */
    uint32_t shards_n;          /* how many are filled; clients may fill SHARDS_MAX */
    uint64_t now_s;             /* Unix time that judges certificates; 0: when `self` was loaded */
    /* ACL-16: these are sent before HELLO, unless they are zero. */
    struct acl_floor floor;   /* of a member */
    uint64_t gateway_list;    /* the version that a gateway enforces */
    const char *gateway_name; /* borrowed */
};

enum err dialer_open(const struct dialer_config *c, struct dialer **ret);
void dialer_close(struct dialer *d); /* NULL is allowed */

/* Network bytes in and out. AUTH, POLICY, EPOCH, MALFORMED, CLOSED...: the connection is over, *why
 * (may be NULL) is one line; send what dialer_output still has, then close. */
enum err dialer_input(struct dialer *d, struct bytes in, struct explain *why);
size_t dialer_output(struct dialer *d, struct mbytes to);

/* Tells the node why we leave (at most CONTROL_BYE_TEXT_MAX bytes count); the connection is over:
 * send what dialer_output still has, then close. */
void dialer_bye(struct dialer *d, enum err err, const char *text);

/* WELCOME has come: sessions can be opened. */
bool dialer_ready(const struct dialer *d);
/* The node's WELCOME; valid while ready. */
const struct control_message *dialer_welcome(const struct dialer *d);
/* The newest level that both ends know (LVL-7); valid while ready. */
uint32_t dialer_level(const struct dialer *d);
/* Whether the key exchange was post-quantum; valid when ready. */
bool dialer_is_hybrid(const struct dialer *d);
/* Parameters of the session to shard s (s < welcome.shards_n): indices and secrets filled, addr
 * from `host` and the welcomed port. The caller wipes the secrets. */
enum err dialer_session(struct dialer *d, uint32_t shard, struct abi_addr host,
                        struct rpc_session_params *ret);

/* The connection has failed because another node of our cluster is at that address. */
bool dialer_met_other_node(const struct dialer *d);

/* The configuration that the node has sent, once (CTL-13); false: none came. Not yet checked: the
 * caller verifies the signature. The bytes are valid until the next dialer call. */
bool dialer_take_config(struct dialer *d, struct bytes *ret_text, struct bytes *ret_sig);

/* Between members (DUR-6): the last mark that the node has sent, or 0; and sending ours. CLOSED */
uint64_t dialer_mark(const struct dialer *d);
enum err dialer_send_mark(struct dialer *d, uint64_t mark);

/* ACL-16: the last floor that the node has sent, also after a failure; and sending a member's. */
struct acl_floor dialer_floor(const struct dialer *d);
enum err dialer_send_floor(struct dialer *d, struct acl_floor floor);
/* Changes `gateway_list`, and tells the node now or before HELLO. */
void dialer_set_gateway_list(struct dialer *d, uint64_t version);

/* CTL-19. False: nothing was sent, because an answer is due or the node is too old. */
bool dialer_ask_date(struct dialer *d, uint64_t clock_error_ms);
/* Returns true once for each answer. */
bool dialer_take_date(struct dialer *d, uint64_t *ret_ms);

/* Asks for the node's state; later dialer_report gives the JSON text once (NULL until it came;
 * valid until the next dialer call). `with_keys`: ACL-6. */
enum err dialer_ask_report(struct dialer *d, bool with_keys);
const char *dialer_report(struct dialer *d, size_t *ret_n);

#endif
