// SPDX-License-Identifier: Apache-2.0
#ifndef BENCH_PEERS_GRPC_H
#define BENCH_PEERS_GRPC_H

/* Unary gRPC calls over one connection, by nghttp2. The handle is that of a struct bench_target. */

#include "bench/peers/peer.h"

enum avo_status grpc_open(const struct bench *b, uint64_t number, uint32_t in_flight, void **ret,
                          char *why, size_t why_size);
void grpc_close(void *handle);

/* Where the message of the next call is to be appended. NULL: no call can be made now. */
struct peer_buffer *grpc_message(void *handle);
/* Sends that message. A failed AVO_GET ends AVO_UNAVAILABLE, any other AVO_INDETERMINATE. */
enum avo_status grpc_call(void *handle, const char *path, enum avo_op op, uint64_t user);
/* The value of a completion is the message that came back. */
size_t grpc_poll(void *handle, struct avo_completion *got, size_t n);

int grpc_fd(void *handle);
int grpc_next_ms(void *handle);
const char *grpc_last_error(void *handle);

#endif
