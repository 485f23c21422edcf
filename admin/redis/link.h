// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_REDIS_LINK_H
#define ADMIN_REDIS_LINK_H

/* A client's connection in RESP2, with or without TLS. Only link_wait blocks. */

#include "common/codec.h"
#include "gateway/resp/buffer.h"
#include "gateway/resp/word.h"

#include <openssl/ssl.h>
#include <stdcountof.h>

struct link {
    int fd;
    SSL *tls;
    struct buffer in, out;
    size_t handed_out;  /* the length of a reply at the start of `in` that is still in use */
    const char *broken; /* why nothing more will arrive, or NULL */
};

/* Takes over a nonblocking socket, and `tls` if that is not NULL. */
void link_open(struct link *l, int fd, SSL *tls, struct memory *m);
/* Drops what was not read. Allowed for a link that is all zero, or closed. */
void link_close(struct link *l);

void link_send(struct link *l, const struct bytes *argv, size_t argc);
/* The words of a command, as arguments for link_send and its like. */
#define WORDS(...) (const struct bytes[]){__VA_ARGS__}, countof((struct bytes[]){__VA_ARGS__})

/* Writes what it can, and reads a little. True: something has arrived. */
bool link_move(struct link *l);
/* Waits until link_move has something to do, a signal comes, or the time is over. */
void link_wait(const struct link *l, int ms);
/* Drops the newlines that Redis sends while it makes a snapshot. */
void link_drop_newlines(struct link *l);

/* A reply without its elements. */
struct token {
    char type;         /* '+', '-', ':', '$' or '*' */
    int64_t number;    /* of ':'; the length of '$' and '*', which is -1 for null */
    struct bytes text; /* of '+', '-' and '$' */
};

/* Fails the reader if the token is incomplete or malformed. */
struct token token_next(struct reader *r);
/* The first reply if all of it has arrived, else none. *ret_error is the first error within it. */
struct bytes link_reply(const struct link *l, struct bytes *ret_error);

#endif
