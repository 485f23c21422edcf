// SPDX-License-Identifier: Apache-2.0
/*
 * The input is the stream from the relay of a jump host, which is not trusted.
 *
 * The caller's socket must receive exactly the complete frames that name it, each with the source
 * that its header claims. A frame that names another kind of socket must deliver nothing there.
 * This file takes the place of tunnel.c, so all datagrams stay on loopback.
 */
#include "cli/cloud/tunnel.h"
#include "common/check.h"
#include "common/limits.h"

#include <string.h>
#include <unistd.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* The corpus names these descriptors as channels. */
enum { CALLER = 100, OTHER_UDP = 101, OTHER_STREAM = 102 };
/* The offsets in a frame's header, and its size. */
enum { AT_ADDRESS = 4, AT_PORT = 8, AT_LENGTH = 10, HEADER_BYTES = 12 };
/* So many of the longest frames fit into the default buffer of a socket. */
enum { FRAMES_MAX = 8 };

static int relay = -1, other_stream_peer = -1;

bool tunnel_is_chosen(void)
{
    return true;
}

bool tunnel_leads_to(struct in_addr ip)
{
    (void)ip;
    return true;
}

int tunnel_connect_to_relay(void)
{
    int ends[2];

    CHECK(socketpair(AF_UNIX, SOCK_STREAM, 0, ends) == 0);
    relay = ends[1];
    return ends[0];
}

void cli_error(const char *format, ...)
{
    (void)format;
}

static struct sockaddr_in loopback(void)
{
    return (struct sockaddr_in){.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
}

static void renumber(int fd, int number)
{
    CHECK(dup2(fd, number) == number && close(fd) == 0);
}

static void open_sockets(void)
{
    const struct sockaddr_in address = loopback();
    const struct timeval hang = {.tv_sec = 30};
    int ends[2];

    renumber(socket(AF_INET, SOCK_DGRAM, 0), CALLER);
    CHECK(setsockopt(CALLER, SOL_SOCKET, SO_RCVTIMEO, &hang, sizeof(hang)) == 0);
    renumber(socket(AF_INET, SOCK_DGRAM, 0), OTHER_UDP);
    CHECK(bind(OTHER_UDP, (const struct sockaddr *)&address, sizeof(address)) == 0);
    CHECK(socketpair(AF_UNIX, SOCK_STREAM, 0, ends) == 0);
    renumber(ends[0], OTHER_STREAM);
    other_stream_peer = ends[1];
}

/* Sends a request, which opens a new stream, and answers it. Returns once the tunnel has closed
 * that stream. */
static void answer_with(const uint8_t *data, size_t size)
{
    struct sockaddr_in to = loopback();
    struct iovec empty = {0};
    struct mmsghdr request = {
        .msg_hdr = {
            .msg_name = &to, .msg_namelen = sizeof(to), .msg_iov = &empty, .msg_iovlen = 1}};
    uint8_t unused[HEADER_BYTES];

    CHECK(sendmmsg(CALLER, &request, 1, 0) == 1);
    (void)send(relay, data, size, MSG_NOSIGNAL);
    (void)shutdown(relay, SHUT_WR);
    while (recv(relay, unused, sizeof(unused), 0) > 0) {
    }
    CHECK(close(relay) == 0);
}

static size_t length_of(const uint8_t *frame)
{
    return (size_t)frame[AT_LENGTH] << 8 | frame[AT_LENGTH + 1];
}

static void expect_datagram(const uint8_t *frame)
{
    uint8_t buffer[2 * DATAGRAM_MAX];
    struct sockaddr_in from = {0};
    struct iovec room = {buffer, sizeof(buffer)};
    struct mmsghdr m = {
        .msg_hdr = {
            .msg_name = &from, .msg_namelen = sizeof(from), .msg_iov = &room, .msg_iovlen = 1}};

    CHECK(recvmmsg(CALLER, &m, 1, 0, NULL) == 1);
    CHECK(m.msg_len == length_of(frame) && memcmp(buffer, frame + HEADER_BYTES, m.msg_len) == 0);
    CHECK(memcmp(&from.sin_addr, frame + AT_ADDRESS, sizeof(from.sin_addr)) == 0);
    CHECK(memcmp(&from.sin_port, frame + AT_PORT, sizeof(from.sin_port)) == 0);
}

static bool is_empty(int fd)
{
    uint8_t byte;

    return recv(fd, &byte, 1, MSG_DONTWAIT) < 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const uint8_t caller_channel[] = {0, 0, 0, CALLER};
    const uint8_t *frames[FRAMES_MAX];
    size_t n = 0, end = 0;

    if (other_stream_peer < 0) {
        open_sockets();
    }
    while (n < FRAMES_MAX && size - end >= HEADER_BYTES && length_of(data + end) <= DATAGRAM_MAX &&
           length_of(data + end) <= size - end - HEADER_BYTES) {
        frames[n++] = data + end;
        end += HEADER_BYTES + length_of(data + end);
    }
    answer_with(data, n == FRAMES_MAX ? end : size);
    for (size_t i = 0; i < n; i++) {
        if (memcmp(frames[i], caller_channel, sizeof(caller_channel)) == 0) {
            expect_datagram(frames[i]);
        }
    }
    CHECK(is_empty(CALLER) && is_empty(OTHER_UDP));
    CHECK(is_empty(OTHER_STREAM) && is_empty(other_stream_peer));
    return 0;
}
