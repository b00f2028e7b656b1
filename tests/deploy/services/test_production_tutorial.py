"""Follows the production tutorial with the real Debian package, built from the binary under test.

The machines run neither systemd nor an SSH server. The test skips the `systemctl` block and starts the nodes directly,
and `scp` is a local copy. tests/deploy/package covers the systemd unit.
"""

import functools
import re
import shutil
import subprocess
import tempfile

from machine import Machine
from tutorial import HOLDFAST, REPOSITORY, Tutorial

SCP = 'scp() { local host=${!#}; cp --target-directory "/home/${host%:}" "${@:1:$#-1}"; }'
START_NODE = """
install -d -o holdfast -g holdfast -m 700 /var/lib/holdfast
setpriv --reuid holdfast --regid holdfast --clear-groups holdfast serve --config /etc/holdfast/holdfast.toml &
"""
# Evaluates the file as needrestart does, and prints the overrides that match these services. 0 means "do not restart".
NEEDRESTART_OVERRIDES = r"""perl -e 'do "/etc/needrestart/conf.d/holdfast.conf"; die $@ if $@;
  for $unit ("holdfast.service", "ssh.service") { $unit =~ $_ and print "$unit $nrconf{override_rc}{$_}\n" for keys %{$nrconf{override_rc}} }'"""
SYSTEM_RECORDS = r"/var/(cache|log|lib/dpkg)/|/etc/\w+-$|/etc/\.pwd\.lock$"


class ProductionCluster(Tutorial):
    page = "production-cluster.md"

    def test_the_cluster_is_deployed_backed_up_monitored_renewed_and_repaired(self) -> None:
        self.workstation = self.machine("workstation")
        self.nodes = {number: self.machine(f"n{number}.example") for number in (1, 2, 3)}
        self.block("flowchart")
        self.build_package()
        self.workstation.run(SCP)
        self.workstation.run(self.block("certs ca"))
        installation = self.installation()
        for number, node in self.nodes.items():
            install(node, number, installation)
        self.connect()
        self.back_up()
        self.monitor()
        self.renew()
        self.open_console()
        self.replace_node(installation)
        self.assertEqual(self.blocks, [])

    def build_package(self) -> None:
        self.block("scripts/package")
        shutil.copytree(built_package(), self.workstation.home / "target/package")
        shutil.copytree(REPOSITORY / "monitoring", self.workstation.home / "monitoring")
        self.workstation.run(self.block("dpkg-deb"))

    def installation(self) -> str:
        commands = "".join(map(self.block, ["ID=1", "dpkg -i", "holdfast.toml", "ReadWritePaths"]))
        self.block("systemctl enable")
        return commands

    def connect(self) -> None:
        for number in self.nodes:
            self.workstation.wait_until(f"curl -fsS --cacert ca.crt https://n{number}.example:7101/readyz")
        self.assertIn("leader", self.workstation.run(self.block("cluster status")))
        self.workstation.wait_until("holdfast cluster status --ready")
        self.assertIn("leader", self.nodes[1].run("holdfast cluster status --certs /etc/holdfast/certs"))
        self.assertIn("billing holds the lock", self.workstation.run(self.block("certs client billing")))

    def back_up(self) -> None:
        self.workstation.run(self.block("cluster backup"))
        self.workstation.run("test -s locks.hfbackup")
        for node in self.nodes.values():
            node.wait_until("ls /var/backups/holdfast/*.hfbackup")
            self.assertNotIn("a backup has failed", node.log.read_text())

    def monitor(self) -> None:
        self.workstation.run(self.block("certs client holdfast-metrics"))
        (self.workstation.home / "holdfast-admin/prometheus.yml").write_text(self.block("scrape_configs"))
        self.workstation.run("prometheus --config.file prometheus.yml --storage.tsdb.path /tmp/metrics &")
        query = """curl -s localhost:9090/api/v1/query --data-urlencode 'query=sum(up{job="holdfast"}) == 3'"""
        self.workstation.wait_until(f"{query} | grep value")
        self.assertIn("HoldfastCertificateExpiring", self.workstation.run("curl -fsS localhost:9090/api/v1/rules"))
        self.workstation.run("kill $!; wait")

    def renew(self) -> None:
        self.workstation.run("holdfast certs operator admin")
        self.workstation.run(self.block("certs renew"))
        install_certificate = self.block("holdfast-setup-certs")
        for number, node in self.nodes.items():
            self.workstation.run(f"openssl x509 -in n{number}/tls.crt -pubkey -noout > /tmp/new.pem")
            probe = f"curl -sS --cacert ca.crt --pinnedpubkey /tmp/new.pem https://n{number}.example:7101/livez"
            self.assertIn("[status 90]", self.workstation.try_run(probe), "the node still has its old key")
            node.run(install_certificate)
            self.workstation.wait_until(probe)

    def open_console(self) -> None:
        self.workstation.run(self.block("pkcs12").strip() + " -passout pass:secret")
        browser = "curl -fsS --cacert ca.crt --cert-type P12 --cert admin.p12:secret https://n1.example:7101"
        self.assertIn('"caller":"admin"', self.workstation.run(f"{browser}/v1/whoami"))

    def replace_node(self, installation: str) -> None:
        replacement = self.machine("n4.example")
        self.nodes[3].run("kill $!; wait")
        self.workstation.run("holdfast lock survives -- true")
        self.workstation.run(self.block("cluster remove"))
        install(replacement, 4, re.sub("initial_cluster = .*\n", self.block("join"), installation))
        self.workstation.run(self.block("cluster add"))
        self.workstation.wait_until("holdfast cluster status --ready")
        self.assertIn("https://n4.example:7101", self.workstation.run("holdfast cluster status"))

    def test_the_package_is_installed_and_purged_with_a_new_volume_as_its_data_directory(self) -> None:
        node = self.machine("n1.example")
        shutil.copytree(built_package(), node.home, dirs_exist_ok=True)
        node.run("mkdir -p /var/lib/holdfast && mount -t tmpfs tmpfs /var/lib/holdfast")
        node.run("mkdir -m 700 /var/lib/holdfast/lost+found && dpkg -i holdfast_*.deb")
        node.run("test -s /etc/holdfast/certs/tls.crt")
        node.run("mkdir /var/lib/holdfast/node-store && touch /var/lib/holdfast/identity.hf && dpkg --purge holdfast")
        self.assertEqual(node.run("ls -A /var/lib/holdfast"), "lost+found\n")

    def test_the_package_excludes_its_service_from_needrestart_and_leaves_nothing_after_a_purge(self) -> None:
        node = self.machine("n1.example")
        shutil.copytree(built_package(), node.home, dirs_exist_ok=True)
        node.run("dpkg -i holdfast_*.deb")
        self.assertEqual(node.run(NEEDRESTART_OVERRIDES), "holdfast.service 0\n")
        node.run("dpkg --purge holdfast")
        self.assertEqual([path for path in node.new_files() if not re.match(SYSTEM_RECORDS, path)], [])


@functools.cache
def built_package() -> str:
    """Returns the directory with the package. `check` removes it together with the rest of TMPDIR."""
    out = tempfile.mkdtemp()
    options = ["--quick", "--binary", str(HOLDFAST), "--out", out]
    subprocess.run([REPOSITORY / "scripts/package", *options], check=True, stdout=subprocess.DEVNULL)
    return out


def install(node: Machine, number: int, commands: str) -> None:
    node.run(commands.replace("ID=1", f"ID={number}"))
    node.run(START_NODE)
