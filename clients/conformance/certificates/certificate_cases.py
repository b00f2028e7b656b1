"""Certificate directories, each of which all clients must either accept or reject."""

from __future__ import annotations

import codecs
from collections.abc import Iterator
from dataclasses import dataclass

from pki import EXPIRED, FUTURE, Certificate, Pki

UNTRUSTED = r"trusted|ca\.crt"
REVOKED = "(is|was|been) revoked|certificate.revoked"


@dataclass(frozen=True)
class Case:
    """A client's directory and the node that it calls."""

    name: str
    files: dict[str, bytes]
    # The certificate chain that the node presents, leaf first.
    node: tuple[Certificate, ...]
    # The CAs and the revocation lists by which the node checks the client.
    node_trusts: bytes
    # A regular expression for the client's message, or None if the call must succeed.
    refusal: str | None


class Cases:
    """The certificates that the cases share, and the cases."""

    def __init__(self, pki: Pki) -> None:
        self.pki = pki
        self.ca = pki.issue("Old CA", "authority", None, key_type="p384")
        self.new_ca = pki.issue("New CA", "authority", None)
        self.issuing_ca = pki.issue("Issuing CA", "authority", self.ca)
        self.node = pki.issue("n1", "node", self.ca, key_type="p384")
        self.new_node = pki.issue("n1", "node", self.new_ca)
        self.chained_node = (pki.issue("n1", "node", self.issuing_ca), self.issuing_ca)
        self.client = pki.issue("billing", "client", self.ca, key_type="p384")
        self.chained_client = pki.issue("billing", "client", self.issuing_ca)
        self.empty_list = pki.revocation_list(self.ca)
        self.node_list = pki.revocation_list(self.ca, self.node)

    def __iter__(self) -> Iterator[Case]:
        for group in (self.keys, self.saved_files, self.broken_files, self.chains, self.dates, self.revocation):
            yield from group()

    def case(
        self,
        name: str,
        refusal: str | None = None,
        *,
        client: Certificate | None = None,
        node: tuple[Certificate, ...] = (),
        node_trusts: bytes = b"",
        **changed: bytes | None,
    ) -> Case:
        """Builds a variant of the default case. `ca_crt=…` replaces ca.crt, and None omits a file."""
        client = client or self.client
        files = {"ca_crt": self.ca.crt, "tls_crt": client.crt, "tls_key": client.key, **changed}
        present = {file.replace("_", "."): content for file, content in files.items() if content is not None}
        return Case(name, present, node or (self.node,), node_trusts or self.ca.crt, refusal)

    def keys(self) -> Iterator[Case]:
        case, pki = self.case, self.pki
        yield case("plain")
        yield case("ca_only", tls_crt=None, tls_key=None)
        yield case("ed25519_key", client=pki.issue("billing", "client", self.ca, key_type="ed25519"))
        rsa = pki.issue("billing", "client", self.ca, key_type="rsa")
        yield case("rsa_key_as_pkcs1", client=rsa, tls_key=pki.openssl("pkey", "-traditional", stdin=rsa.key))
        sec1 = pki.openssl("ecparam", "-name", "secp384r1") + pki.openssl("pkey", "-traditional", stdin=self.client.key)
        yield case("ec_key_as_sec1_with_parameters", tls_key=sec1)
        encrypted = pki.openssl("pkey", "-aes128", "-passout", "pass:secret", stdin=self.client.key)
        yield case("encrypted_key", r"tls\.key.*encrypted", tls_key=encrypted)
        yield case("key_of_another_certificate", r"tls\.key.*match", tls_key=self.node.key)

    def saved_files(self) -> Iterator[Case]:
        case, ca, client = self.case, self.ca.crt, self.client
        yield case(
            "crlf_and_byte_order_mark", ca_crt=windows(ca), tls_crt=windows(client.crt), tls_key=windows(client.key)
        )
        yield case("no_last_newline", ca_crt=ca.strip(), tls_crt=client.crt.strip(), tls_key=client.key.strip())
        yield case("indented", ca_crt=b"".join(b"    " + line for line in ca.splitlines(keepends=True)))
        yield case("text_around_blocks", ca_crt="# Büro\n".encode() + self.new_ca.crt + b"subject=Old CA\n" + ca)
        yield case("key_and_certificate_in_one_file", tls_crt=client.key + client.crt, tls_key=client.crt + client.key)
        yield case("ca_twice", ca_crt=ca + ca)
        joined = self.new_ca.crt.strip() + ca
        yield case("cas_joined_without_newline_first", ca_crt=joined, node=(self.new_node,))
        yield case("cas_joined_without_newline_second", ca_crt=joined)
        yield case("cas_joined_with_byte_order_marks", ca_crt=windows(self.new_ca.crt) + windows(ca))
        chain = self.chained_client.crt.strip() + self.issuing_ca.crt
        yield case("chain_joined_without_newline", client=self.chained_client, tls_crt=chain)

    def broken_files(self) -> Iterator[Case]:
        case, ca = self.case, self.ca.crt
        yield case("ca_missing", r"ca\.crt", ca_crt=None)
        yield case("key_missing", r"tls\.key", tls_key=None)
        yield case("certificate_missing", r"tls\.crt", tls_crt=None)
        yield case("ca_empty", r"ca\.crt", ca_crt=b"")
        yield case("ca_as_utf16", r"ca\.crt.*UTF-16", ca_crt=ca.decode().encode("utf-16"))
        yield case("ca_as_der", r"ca\.crt.*PEM", ca_crt=self.pki.openssl("x509", "-outform", "DER", stdin=ca))
        yield case("first_ca_cut_off", r"ca\.crt", ca_crt=self.new_ca.crt[:200] + b"\n" + ca)
        yield case("last_ca_cut_off", r"ca\.crt", ca_crt=ca + self.new_ca.crt[:200])
        yield case("list_empty_file", r"revoked\.crl", revoked_crl=b"")
        yield case("last_list_cut_off", r"revoked\.crl", revoked_crl=self.empty_list + self.node_list[:100])

    def chains(self) -> Iterator[Case]:
        case, pki, client, issuing = self.case, self.pki, self.chained_client, self.issuing_ca.crt
        yield case("intermediate_ca", client=client, tls_crt=client.crt + issuing, node=self.chained_node)
        yield case("chain_with_its_root", client=client, tls_crt=client.crt + issuing + self.ca.crt)
        yield case("only_the_issuing_ca_is_trusted", ca_crt=issuing, node=self.chained_node)
        yield case("node_without_its_intermediate", ca_crt=self.ca.crt + issuing, node=self.chained_node[:1])
        yield case("client_of_another_ca_than_the_node", ca_crt=self.new_ca.crt, node=(self.new_node,))
        yield case("reversed_chain", r"tls\.crt.*order", client=client, tls_crt=issuing + client.crt)
        yield case("node_of_an_untrusted_ca", UNTRUSTED, node=(self.new_node,))
        yield case("node_of_the_issuing_cas_parent", UNTRUSTED, ca_crt=issuing)
        yield case("node_for_another_host", r"host|127\.0\.0\.1", node=(pki.issue("n1", "elsewhere", self.ca),))
        yield case("node_does_not_trust_the_client", r"tls\.crt", node_trusts=self.new_ca.crt)

    def dates(self) -> Iterator[Case]:
        case, issue = self.case, self.pki.issue
        yield case("client_expired", "expired", client=issue("billing", "client", self.ca, days=EXPIRED))
        yield case("node_expired", "expired", node=(issue("n1", "node", self.ca, days=EXPIRED),))
        yield case("node_not_valid_yet", "not.*valid", node=(issue("n1", "node", self.ca, days=FUTURE),))
        intermediate = issue("Expired issuing CA", "authority", self.ca, days=EXPIRED)
        yield case("intermediate_expired", "expired", node=(issue("n1", "node", intermediate), intermediate))
        root = issue("Expired CA", "authority", None, days=EXPIRED)
        yield case("ca_expired", "expired", ca_crt=root.crt, node=(issue("n1", "node", root),))
        yield case("unused_ca_expired", ca_crt=root.crt + self.ca.crt)

    def revocation(self) -> Iterator[Case]:
        case, pki, listing = self.case, self.pki, self.pki.revocation_list
        empty, revoking, others = self.empty_list, self.node_list, listing(self.ca, self.client)
        yield case("list_without_entries", revoked_crl=empty)
        yield case("list_revokes_the_node", REVOKED, revoked_crl=revoking)
        yield case("node_has_revoked_the_client", REVOKED, node_trusts=self.ca.crt + others)
        yield case("newer_list_appended", REVOKED, revoked_crl=empty + revoking)
        yield case("older_list_appended", REVOKED, revoked_crl=revoking + empty)
        yield case("lists_joined_without_newline", REVOKED, revoked_crl=empty.strip() + windows(revoking))
        yield case("list_as_der", REVOKED, revoked_crl=pki.openssl("crl", "-outform", "DER", stdin=revoking))
        yield case("overdue_list", revoked_crl=listing(self.ca, days=EXPIRED))
        yield case("overdue_list_revokes_the_node", REVOKED, revoked_crl=listing(self.ca, self.node, days=EXPIRED))
        yield case("intermediate_without_a_list", revoked_crl=revoking, node=self.chained_node)
        yield case(
            "intermediate_revoked", REVOKED, revoked_crl=listing(self.ca, self.issuing_ca), node=self.chained_node
        )

        both, new_list = self.new_ca.crt + self.ca.crt, listing(self.new_ca)
        yield case("one_list_for_each_ca", ca_crt=both, revoked_crl=new_list + revoking, node=(self.new_node,))
        yield case("second_list_revokes_the_node", REVOKED, ca_crt=both, revoked_crl=new_list + revoking)
        yield case("new_ca_without_a_list", ca_crt=both, revoked_crl=revoking, node=(self.new_node,))
        yield case("list_of_a_removed_ca", ca_crt=self.new_ca.crt, revoked_crl=revoking, node=(self.new_node,))
        yield case("long_serial_in_another_cas_list", REVOKED, ca_crt=both, revoked_crl=listing(self.new_ca, self.node))
        short = pki.issue("n1", "node", self.ca, serial="81")
        yield case(
            "short_serial_in_another_cas_list", ca_crt=both, revoked_crl=listing(self.new_ca, short), node=(short,)
        )
        yield case("short_serial_in_its_cas_list", REVOKED, revoked_crl=listing(self.ca, short), node=(short,))


def windows(text: bytes) -> bytes:
    """The text as Notepad saves it."""
    return codecs.BOM_UTF8 + text.replace(b"\n", b"\r\n")
