//! The `console` examples of the manual print what the pages show.

use holdfast_tests::{Addresses, Cluster, LoopbackHost, PATIENCE, Setup, eventually};

use crate::terminal::Terminal;
use crate::{BASE_PORT, Dev, text};

const DATA_DIR: &str = "/var/lib/holdfast";

#[test]
fn the_examples_for_a_development_cluster_print_what_the_pages_show() {
    for page in ["locks", "watching", "elections", "cli", "http-api", "certificates"] {
        let dev = Dev::start();
        let address = format!("127.0.0.1:{}", dev.base_port);
        let mut terminal = Terminal::new(format!("http://{address}"));
        terminal.replace(&format!("localhost:{BASE_PORT}"), &address);
        assert_eq!(terminal.play(&text(&format!("docs/{page}.md"))), Ok(()), "{page}");
    }
}

#[tokio::test]
async fn a_cluster_is_formed_and_changed_as_its_page_shows() {
    let page = text("docs/cluster.md");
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
    let page = text("docs/backup.md").replace(DATA_DIR, "DATA_DIR");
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

fn terminal_of(cluster: &Cluster) -> Terminal {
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
