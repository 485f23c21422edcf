# SPDX-License-Identifier: Apache-2.0
"""Runs on the jump host, and turns streams that SSH has forwarded into datagrams to the cluster's nodes, and back.

usage: udp_relay.py LISTEN_ADDRESS:PORT FIRST_PORT-LAST_PORT ADDRESS...

In both directions a stream carries frames of a header and a datagram. The header names a channel, and the address and port of
the node. Each channel has a UDP socket of its own. The datagrams are encrypted, so the relay cannot read them."""

import asyncio
import contextlib
import functools
import socket
import struct
import sys
from dataclasses import dataclass

HEADER = struct.Struct("!I4sHH")  # channel, address, port, length
CHANNELS_MAX = 256
BACKLOG_BYTES = 1 << 20  # Answers are dropped while the stream is this far behind.
# The nodes' sessions find the path's MTU themselves, and fragments would mislead them. Python lacks these names of Linux.
IP_MTU_DISCOVER, IP_PMTUDISC_PROBE = 10, 3


@dataclass
class Nodes:
    addresses: list[str]
    ports: range

    def include(self, address: str, port: int) -> bool:
        return address in self.addresses and port in self.ports


def pass_answer(nodes: Nodes, channel: int, udp: socket.socket, writer: asyncio.StreamWriter) -> None:
    with contextlib.suppress(OSError):
        datagram, (address, port) = udp.recvfrom(65535)
        if nodes.include(address, port) and writer.transport.get_write_buffer_size() < BACKLOG_BYTES:
            writer.write(HEADER.pack(channel, socket.inet_aton(address), port, len(datagram)) + datagram)


def open_socket() -> socket.socket:
    udp = socket.socket(socket.AF_INET, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
    udp.setsockopt(socket.IPPROTO_IP, IP_MTU_DISCOVER, IP_PMTUDISC_PROBE)
    udp.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, BACKLOG_BYTES)
    return udp


async def serve(nodes: Nodes, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    loop = asyncio.get_running_loop()
    sockets: dict[int, socket.socket] = {}
    with contextlib.suppress(OSError, asyncio.IncompleteReadError):
        while len(sockets) < CHANNELS_MAX:
            channel, packed, port, length = HEADER.unpack(await reader.readexactly(HEADER.size))
            datagram, address = await reader.readexactly(length), socket.inet_ntoa(packed)
            if channel not in sockets:
                sockets[channel] = open_socket()
                loop.add_reader(sockets[channel], pass_answer, nodes, channel, sockets[channel], writer)
            if nodes.include(address, port):
                with contextlib.suppress(OSError):  # A datagram may be lost.
                    sockets[channel].sendto(datagram, (address, port))
    for udp in sockets.values():
        loop.remove_reader(udp)
        udp.close()
    writer.close()


async def main(listen: str, ports: str, *addresses: str) -> None:
    host, port = listen.split(":")
    first, last = map(int, ports.split("-"))
    nodes = Nodes(list(addresses), range(first, last + 1))
    server = await asyncio.start_server(functools.partial(serve, nodes), host, int(port))
    await server.serve_forever()


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
