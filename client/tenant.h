// SPDX-License-Identifier: Apache-2.0
#ifndef CLIENT_TENANT_H
#define CLIENT_TENANT_H

/*
 * A client as one of many in a program's event loop, such as a user of the gateway. It takes memory
 * only while it is busy, and can leave its waiting and its datagrams to that loop.
 */

#include "boundary/abi.h"
#include "client/embed.h"
#include "os/net/udp_batch.h"

enum {
    TENANT_RECEIVE_BYTES = UDP_BATCH * (UDP_BUFFER + ABI_PACKET_STRIDE),
    TENANT_SOCKETS = CLUSTER_MAX + 1, /* one for each node, and one for datagrams */
};

/* It must outlive its client. */
struct tenant {
    uint8_t *receive_buffer; /* TENANT_RECEIVE_BYTES, which the tenants of one thread share */
    size_t *cached_bytes;    /* of the roots that all those tenants have cached */
    size_t cached_max;       /* bytes of roots that all those tenants may cache together (PCH-4) */
    bool borrows_files;      /* Another client renews its certificate. */

    uint64_t twin_serial; /* of the identity that a twin has taken from its original */

    /* ACL-16: the version of the access list that the gateway enforces, or 0, and its name. The
     * client sets `acl_needed` when a node refuses that version. */
    uint64_t acl_version, acl_needed;
    char name[ACL_GATEWAY_NAME_LEN + 1];

    /* NULL: the loop uses avo_fd. Otherwise it waits for each of these sockets until `fd` is -1,
     * calls client_note_ready, and serves the client at `due_ns`. */
    void (*watch)(struct tenant *t, uint32_t socket, int fd, bool wants_write);
    uint64_t due_ns;

    /* NULL: datagrams go through the client's socket. Otherwise the loop sends them, and gives
     * answers to client_deliver. While a call blocks, `exchange` has to do that. */
    void (*send)(struct tenant *t, const struct abi_addr *to, struct bytes datagram);
    void (*exchange)(struct tenant *t);
};

/* As avo_open if there is a path, and else as client_open_with. */
enum avo_status client_open_tenant(struct tenant *t, const char *path,
                                   const struct client_papers *papers,
                                   const struct avo_options *options, struct avo_client **ret,
                                   struct explain *why);
/* Opens a further client with the identity and the nodes of `original`, for another thread. Neither
 * thread may use its client during this call or the next. The tenant has to borrow its files. */
enum avo_status client_open_twin(struct tenant *t, const struct avo_client *original,
                                 struct avo_client **ret, struct explain *why);
/* Takes the original's identity if that has been renewed. False: out of memory. */
bool client_update_twin(struct avo_client *twin, const struct avo_client *original);
/* After each of these two, the loop must serve the client. */
void client_note_ready(struct avo_client *c, uint32_t socket);
void client_deliver(struct avo_client *c, const struct abi_addr *from, struct bytes datagram);
/* Tells the nodes the tenant's new acl_version. The loop must then serve the client. */
void client_tell_acl_version(struct avo_client *c);
/* Frees spare memory if the client has done little since the last call. */
void client_trim(struct avo_client *c);

#endif
