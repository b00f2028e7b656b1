"""The cases. Leases are long and the client's clock jumps, so that a busy machine cannot cost a lock."""

from __future__ import annotations

import time
from collections.abc import Callable

from network import NAMES, PATIENCE_S, Client, Network, Relay, eventually

Case = Callable[[Network], None]

HOUR_MS = 3_600_000
# Longer than the clients wait before they use a remembered address for a renewal.
SLOW_S = 0.6


def an_acquire_succeeds_with_a_silent_first_name_server(network: Network) -> None:
    network.silence_first_name_server()
    acquire(network.start_client())


def an_acquire_skips_a_silent_node_with_a_silent_first_name_server(network: Network) -> None:
    network.silence_first_name_server()
    network.relays[0].close()
    network.silence_address(network.relays[0].address)
    acquire(network.start_client(), wait_ms=HOUR_MS)


def a_second_lookup_overtakes_a_hanging_one_whose_result_is_then_ignored(network: Network) -> None:
    network.use_one_endpoint()
    network.dns.withholds_next_address = True
    network.dns.records[NAMES[0]] = ["127.0.2.1"]
    client = network.start_client()
    client.send("acquire", name="db", ttl_ms=HOUR_MS)
    eventually(lambda: network.dns.withheld, "the first lookup")
    network.dns.records[NAMES[0]] = [network.relays[0].address]
    client.expect("acquired")
    network.dns.state = "failing"
    network.dns.withheld[0].start()
    network.dns.withheld[0].join()
    network.relays[0].drop_connections()
    renew_and_release(client)


def a_holder_fails_over_while_dns_is_silent(network: Network) -> None:
    client = start_holder(network)
    network.dns.state = "silent"
    network.relays[0].close()
    renew_and_release(client)


def a_holder_fails_over_while_dns_fails(network: Network) -> None:
    client = start_holder(network)
    network.dns.state = "failing"
    network.relays[0].close()
    renew_and_release(client)


def a_holder_without_dns_skips_silent_first_addresses(network: Network) -> None:
    network.silence_address("127.0.0.2")
    for name in NAMES[1:]:
        network.dns.records[name].insert(0, "127.0.0.2")
    client = start_holder(network)
    network.dns.state = "silent"
    network.relays[0].close()
    renew_and_release(client)


def a_holder_checks_certificates_against_the_name_at_a_remembered_address(network: Network) -> None:
    network.enable_tls(valid_for=[NAMES[0], NAMES[2]])
    client = start_holder(network)
    network.dns.state = "silent"
    network.relays[0].close()
    renew_and_release(client)
    assert NAMES[2].encode() in network.relays[2].traffic, "no TLS handshake with the third name"


def a_holder_follows_names_that_move_while_dns_is_slow(network: Network) -> None:
    client = start_holder(network)
    network.dns.delay_s = 2 * SLOW_S
    move_all_names(network)
    renew_and_release(client)


def a_waiter_keeps_waiting_while_dns_is_silent(network: Network) -> None:
    token = network.cluster.request("/v1/locks/db/acquire", ttl_ms=HOUR_MS)["token"]
    client = network.start_client()
    client.send("acquire", name="db", ttl_ms=HOUR_MS, wait_ms=HOUR_MS)
    eventually(lambda: network.cluster.request("/v1/locks/db")["queue_length"], "the waiter")
    eventually(lambda: all(network.dns.queries[name] for name in NAMES), "a lookup of each endpoint")
    network.dns.state = "silent"
    eventually(lambda: any(b"/readyz" in it.traffic for it in network.relays), "a readiness check")
    network.dns.state = "up"  # If the check was too slow on a busy machine, the waiter must reconnect.
    network.cluster.request("/v1/locks/db/release", token=token)
    client.expect("acquired")


def an_acquire_waits_for_a_slow_lookup_instead_of_using_a_remembered_address(network: Network) -> None:
    client = start_holder(network)
    release(client)
    other = network.start_cluster("127.0.9.2")
    network.dns.delay_s = SLOW_S
    for address in move_all_names(network):
        Relay(address, other)
    acquire(client)
    assert network.cluster.is_locked() and not other.is_locked()


def an_acquire_does_not_use_the_address_of_a_deleted_name(network: Network) -> None:
    client = start_holder(network)
    release(client)
    other = network.start_cluster("127.0.9.2")
    del network.dns.records[NAMES[0]]
    network.relays[0].close()
    Relay(network.relays[0].address, other)
    acquire(client)
    assert network.cluster.is_locked() and not other.is_locked()


def a_holder_keeps_its_lock_when_another_cluster_has_the_old_addresses_and_dns_is_slow(network: Network) -> None:
    client = start_holder(network)
    other = network.start_cluster("127.0.9.2")
    network.dns.delay_s = SLOW_S
    for address in move_all_names(network):
        Relay(address, other)
    renew_and_release(client)
    assert not network.cluster.is_locked()


def a_release_skips_another_cluster_while_dns_is_silent(network: Network) -> None:
    client = start_holder(network)
    other = network.start_cluster("127.0.9.2")
    network.dns.state = "silent"
    for relay in network.relays[:2]:
        relay.close()
        Relay(relay.address, other)
    release(client)
    assert not network.cluster.is_locked()


def a_holder_believes_a_forced_release_while_dns_is_silent(network: Network) -> None:
    client = start_holder(network)
    network.dns.state = "silent"
    network.relays[0].close()
    fence = network.cluster.request("/v1/locks/db")["holders"][0]["fence"]
    network.cluster.request("/v1/locks/db/force-release", fence=fence, reason="test")
    client.advance(HOUR_MS // 2)
    client.expect("lost")


def a_connection_that_a_renewal_opened_to_another_cluster_is_not_reused(network: Network) -> None:
    client = start_holder(network)
    other = network.start_cluster("127.0.9.2")
    network.dns.state = "failing"
    relays = [Relay(address, other) for address in move_all_names(network)]
    client.advance(HOUR_MS // 2)
    eventually(lambda: any(b"not_holder" in it.traffic for it in relays), "a renewal at the other cluster")
    client.advance(HOUR_MS)
    client.expect("lost")
    network.dns.state = "up"
    acquire(client, "next")
    assert network.cluster.is_locked("next") and not other.is_locked("next")
    renew_and_release(client)


def hanging_lookups_do_not_pile_up(network: Network) -> None:
    network.dns.state = "silent"
    client = network.start_client()
    client.send("crowd", count=20, locks=20, ttl_ms=HOUR_MS, wait_ms=HOUR_MS)
    eventually(lambda: network.dns.queries[NAMES[0]], "the first lookup")
    time.sleep(3)  # Each waiter tries several times meanwhile.
    assert max(network.dns.queries[name] for name in NAMES) <= 2, network.dns.queries


def a_holder_exits_while_dns_is_silent(network: Network) -> None:
    client = start_holder(network)
    network.dns.state = "silent"
    release(client)
    assert client.process.stdin
    client.process.stdin.close()
    client.process.wait(PATIENCE_S)


def an_acquire_fails_while_dns_fails(network: Network) -> None:
    client = start_holder(network)
    release(client)
    network.dns.state = "failing"
    network.dns.queries.clear()
    for relay in network.relays:
        relay.drop_connections()
    client.send("acquire", name="db", ttl_ms=HOUR_MS)
    eventually(lambda: network.dns.queries[NAMES[2]], "a try of each endpoint")
    client.advance(60_000)
    assert client.expect("failed")["error"] == "unreachable"
    assert not network.cluster.is_locked()


def an_acquire_falls_back_while_dns_is_down(network: Network) -> None:
    client = start_holder(network)
    for state in ("failing", "silent"):
        release(client)
        network.dns.state = state
        for relay in network.relays:
            relay.drop_connections()
        acquire(client)


def start_holder(network: Network) -> Client:
    client = network.start_client()
    acquire(client)
    eventually(lambda: all(network.dns.queries[name] for name in NAMES), "a lookup of each endpoint")
    return client


def acquire(client: Client, name: str = "db", wait_ms: int = 0) -> None:
    client.send("acquire", name=name, ttl_ms=HOUR_MS, wait_ms=wait_ms)
    client.expect("acquired")


def renew_and_release(client: Client) -> None:
    def is_renewed() -> bool:
        client.send("status")
        return bool(client.expect("status")["time_left_ms"] > HOUR_MS // 2)

    client.advance(HOUR_MS // 2)
    eventually(is_renewed, "a renewal")
    release(client)


def release(client: Client) -> None:
    client.send("release")
    client.expect("released")


def move_all_names(network: Network) -> list[str]:
    """Returns the old addresses, which are now free."""
    for number, (name, relay) in enumerate(zip(NAMES, network.relays, strict=True), 1):
        network.dns.records[name] = [Relay(f"127.0.2.{number}", network.cluster).address]
        relay.close()
    return [relay.address for relay in network.relays]


# The slowest cases come first.
COMMON: list[Case] = [
    an_acquire_skips_a_silent_node_with_a_silent_first_name_server,
    an_acquire_succeeds_with_a_silent_first_name_server,
    a_holder_without_dns_skips_silent_first_addresses,
    hanging_lookups_do_not_pile_up,
    a_waiter_keeps_waiting_while_dns_is_silent,
    a_holder_follows_names_that_move_while_dns_is_slow,
    a_holder_fails_over_while_dns_is_silent,
    a_holder_fails_over_while_dns_fails,
    a_holder_checks_certificates_against_the_name_at_a_remembered_address,
    a_holder_exits_while_dns_is_silent,
    an_acquire_waits_for_a_slow_lookup_instead_of_using_a_remembered_address,
    an_acquire_does_not_use_the_address_of_a_deleted_name,
    a_holder_keeps_its_lock_when_another_cluster_has_the_old_addresses_and_dns_is_slow,
    a_release_skips_another_cluster_while_dns_is_silent,
    a_holder_believes_a_forced_release_while_dns_is_silent,
    a_connection_that_a_renewal_opened_to_another_cluster_is_not_reused,
]
WITH_FALLBACK: list[Case] = [an_acquire_falls_back_while_dns_is_down, *COMMON]
WITHOUT_FALLBACK: list[Case] = [*COMMON, an_acquire_fails_while_dns_fails]
WITH_SECOND_LOOKUP: list[Case] = [a_second_lookup_overtakes_a_hanging_one_whose_result_is_then_ignored]
