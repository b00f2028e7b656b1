//! The `console` examples of the manual print what the pages show, and the `sh` examples for one machine work.

use holdfast_tests::{Addresses, Cluster, LoopbackHost, PATIENCE, Setup, eventually};
use test_support::require_program;

use crate::terminal::Terminal;
use crate::{BASE_PORT, Dev, block_of, text};

const DATA_DIR: &str = "/var/lib/holdfast";

#[test]
fn the_examples_for_a_development_cluster_print_what_the_pages_show() {
    for page in [
        "guide/locks",
        "guide/scheduled-jobs",
        "guide/events",
        "guide/elections",
        "reference/cli",
        "reference/http-api",
        "operate/certificates",
    ] {
        let examples = text(&format!("docs/{page}.md"));
        if examples.contains("jq ") && require_program("jq").is_none() {
            continue;
        }
        let dev = Dev::start();
        let address = &dev.addresses[0];
        let mut terminal = Terminal::new(format!("http://{address}"));
        terminal.replace(&format!("localhost:{BASE_PORT}"), address);
        assert_eq!(terminal.play(&examples), Ok(()), "{page}");
    }
}

#[tokio::test]
async fn a_cluster_is_formed_and_changed_as_its_page_shows() {
    let page = text("docs/operate/cluster.md");
    let (form, rest) = page.split_once("## Check the status").unwrap();
    let (status, changes) = rest.split_once("## Add a node").unwrap();
    let cluster = Setup::nodes(3).make();
    let mut terminal = terminal_of(&cluster);
    cluster.node(2).start();
    cluster.node(3).start();
    terminal.replace(DATA_DIR, "node-1");
    terminal.play(form).unwrap();

    eventually(PATIENCE, "the status of a healthy cluster that node 1 leads", async || {
        let result =
            terminal.run("holdfast cluster transfer --to 1", "").and_then(|()| terminal.play(status));
        result.inspect_err(|difference| eprintln!("{difference}")).ok()
    })
    .await;

    replace_addresses(&mut terminal, 4, LoopbackHost::choose().reserve(1)[0]);
    terminal.replace(DATA_DIR, "node-4");
    terminal.play(changes).unwrap();
}

#[tokio::test]
async fn a_cluster_is_backed_up_restored_and_recovered_as_its_page_shows() {
    let page = text("docs/operate/backup.md").replace(DATA_DIR, "DATA_DIR");
    let (restore, recover) = page.split_once("## Recover").unwrap();
    let (backup, restore) = restore.split_once("## Restore").unwrap();
    let cluster = Cluster::start(3).await;
    let mut terminal = terminal_of(&cluster);
    terminal.run("holdfast acquire db --ttl 1h", "").unwrap();
    terminal.play(backup).unwrap();

    cluster.equal_digests(&cluster.ids()).await;
    cluster.kill_all();
    terminal.play(restore).unwrap();
    terminal.replace("DATA_DIR", cluster.node(2).data_dir().to_str().unwrap());
    terminal.play(recover).unwrap();
}

#[tokio::test]
async fn leaked_locks_are_found_and_freed_as_the_page_shows() {
    let Some(_) = require_program("jq") else { return };
    let cluster = Cluster::start(1).await;
    let mut terminal = terminal_of(&cluster);
    let leak = "for n in 1 2 3; do holdfast acquire mail/$n --ttl 1h --owner pod-$n:7; done
        for owner in web-10 pod-1:1 pod-4; do holdfast session open --ttl 1h --owner $owner; done
        holdfast acquire mail/kept --ttl 1h --owner web-10
        holdfast acquire db --ttl 1h --owner pod-1:8";
    terminal.run(leak, "").unwrap();

    let block = |containing| block_of("docs/operate/memory.md", "sh", containing);
    terminal.run("holdfast usage | grep -cE '^(2 +0 +1 +pod-1|4 +0 +2 +pod|4 +0 +mail/)$'", "3\n").unwrap();
    terminal.run(&format!("{}\n{}", block("force-release-all"), block("force-end")), "").unwrap();
    terminal.run("holdfast list --json | jq -e '[.locks[].name] == [\"db\", \"mail/kept\"]'", "").unwrap();
    terminal.run("holdfast session list --json | jq -e '[.sessions[].owner] == [\"web-10\"]'", "").unwrap();
}

#[tokio::test]
async fn a_history_is_recorded_and_checked_as_the_page_shows() {
    let cluster = Cluster::start(1).await;
    let mut terminal = terminal_of(&cluster);
    terminal.replace("URL,URL,URL", cluster.client(1).url());
    terminal.replace("--seconds 600", "--seconds 2");
    terminal.run(&block_of("docs/internals/chaos.md", "sh", "holdfast check"), "").unwrap();
}

#[tokio::test]
async fn the_backup_schedule_of_the_page_writes_a_backup() {
    let node = LoopbackHost::choose().reserve(1)[0];
    let mut terminal = Terminal::new(format!("http://{}", node.client));
    terminal.replace("/backups", "backups");
    terminal.replace("…", &single_node_options(node));
    terminal.run(&block_of("docs/operate/backup.md", "sh", "--backup-every"), "").unwrap();
    eventually(PATIENCE, "a backup", async || terminal.run("ls backups/holdfast-*.hfbackup", "").ok()).await;
}

#[test]
fn clients_connect_with_certificates_as_the_page_shows() {
    let node = LoopbackHost::choose().reserve(1)[0];
    let mut terminal = Terminal::new(format!("https://{}", node.client));
    terminal.replace("n1.example", &node.client.ip().to_string());
    terminal.replace(&format!(":{BASE_PORT}"), &format!(":{}", node.client.port()));
    terminal.replace("curl ", "curl --fail --noproxy '*' ");
    terminal.play(text("docs/operate/certificates.md").split_once("## Clients").unwrap().0).unwrap();
    terminal.run(&format!("holdfast serve --certs n1 {}", single_node_options(node)), "").unwrap();
    terminal.run(&block_of("docs/operate/certificates.md", "sh", "--cacert"), "").unwrap();
}

fn single_node_options(node: Addresses) -> String {
    format!("--node-id 1 --data-dir data --listen {} --peer-listen {}", node.client, node.peer)
}

pub(crate) fn terminal_of(cluster: &Cluster) -> Terminal {
    let mut terminal = Terminal::new(cluster.client(1).url().to_owned());
    for node in cluster.nodes() {
        replace_addresses(&mut terminal, node.id(), node.addresses());
    }
    terminal
}

fn replace_addresses(terminal: &mut Terminal, id: u64, addresses: Addresses) {
    terminal.replace(&format!("10.0.0.{id}:7101"), &addresses.client.to_string());
    terminal.replace(&format!("10.0.0.{id}:7201"), &addresses.peer.to_string());
}
