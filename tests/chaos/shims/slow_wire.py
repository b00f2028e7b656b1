#!/usr/bin/env python3
"""Delays packets between hosts, for kernels without netem. Each host has a TUN device, and this process forwards the packets.

usage: tests/chaos/shims/slow_wire.py --control FILE HOST...

HOST is the last number of its address 10.77.0.HOST; its device is wireHOST. Prints "ready" when the devices are there; they
may then be moved to other network namespaces. FILE, if it is there, begins with a line of DELAY and JITTER in milliseconds;
packets overtake each other within the jitter. Each further line, HOST HOST DELAY MBIT, gives the link between two hosts a
delay of its own, each way, and a speed in Mbit/s. SIGTERM ends it.
"""

import argparse
import fcntl
import heapq
import os
import random
import select
import struct
import sys
import time

TUNSETIFF = 0x400454CA
IFF_TUN, IFF_NO_PI = 0x0001, 0x1000
PACKET_MAX = 65536
CONTROL_EVERY_S = 0.1
# The maximum number of packets read from one host before serving the others.
BURST = 64


def open_wire(host):
    wire = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
    fcntl.ioctl(wire, TUNSETIFF, struct.pack("16sH22x", f"wire{host}".encode(), IFF_TUN | IFF_NO_PI))
    return wire


def read_control(path):
    """Returns the default delay and jitter in seconds, and per-link overrides of delay and bytes per second."""
    try:
        with open(path, encoding="ascii") as control:
            (delay, jitter), *link_lines = ([int(word) for word in line.split()] for line in control)
    except (OSError, ValueError):
        return None
    links = {}
    for one, other, link_delay, mbit in link_lines:
        links[one, other] = links[other, one] = (link_delay / 1000, mbit * 125_000)
    return delay / 1000, jitter / 1000, links


def read_packets(wire):
    for _ in range(BURST):
        try:
            yield os.read(wire, PACKET_MAX)
        except BlockingIOError:
            return


def deliver(wire, packet):
    try:
        os.write(wire, packet)
    except OSError:
        pass  # The device is down or its queue is full: lost, as on any wire.


def run(wires, control_path):
    poll = select.poll()
    for wire in wires.values():
        poll.register(wire, select.POLLIN)
    hosts = {wire: host for host, wire in wires.items()}
    delay, jitter, links, next_reload = 0.0, 0.0, {}, 0.0
    queue, number, free_at = [], 0, {}
    while True:
        now = time.monotonic()
        if now >= next_reload:
            delay, jitter, links = read_control(control_path) or (delay, jitter, links)
            next_reload = now + CONTROL_EVERY_S
        while queue and queue[0][0] <= now:
            _, _, to, packet = heapq.heappop(queue)
            deliver(wires[to], packet)
        wait = min(next_reload, queue[0][0] if queue else next_reload) - now
        for wire, _ in poll.poll(max(0, wait * 1000)):
            for packet in read_packets(wire):
                to = packet[19] if packet[0] >> 4 == 4 else None
                if to not in wires:
                    continue
                number += 1
                at = time.monotonic() + max(0.0, delay + random.uniform(-jitter, jitter))
                link = (hosts[wire], to)
                if link in links:
                    link_delay, speed = links[link]
                    free_at[link] = max(at, free_at.get(link, 0.0)) + len(packet) / speed
                    at = free_at[link] + link_delay
                heapq.heappush(queue, (at, number, to, packet))


def main():
    parser = argparse.ArgumentParser(description="delays packets between hosts")
    parser.add_argument("--control", required=True)
    parser.add_argument("hosts", type=int, nargs="+")
    options = parser.parse_args()
    wires = {host: open_wire(host) for host in options.hosts}
    print("ready", flush=True)
    run(wires, options.control)


if __name__ == "__main__":
    sys.exit(main())
