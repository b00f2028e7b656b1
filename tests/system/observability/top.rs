//! `holdfast top` in a terminal, beside a cluster that loses its leader.

use std::process::{Child, Command, ExitStatus, Stdio};

use holdfast_tests::{Attempt, Cluster, PATIENCE, eventually, holdfast};

use crate::observability::terminal::Terminal;

/// A `holdfast top` process, killed on drop.
struct Top(Child);

impl Top {
    fn start(terminal: &Terminal, endpoints: &str) -> Self {
        let mut command = Command::new(holdfast());
        command.args(["top", "--endpoints", endpoints, "--interval", "200ms"]).env("TERM", "xterm-256color");
        Self(terminal.spawn(command))
    }

    fn signal(&self, signal: i32) {
        let pid = libc::pid_t::try_from(self.0.id()).unwrap();
        // SAFETY: the process is ours and was not waited for.
        assert_eq!(unsafe { libc::kill(pid, signal) }, 0);
    }

    fn is_stopped(&self) -> bool {
        std::fs::read_to_string(format!("/proc/{}/status", self.0.id())).unwrap().contains("T (stopped)")
    }

    async fn exited(&mut self) -> ExitStatus {
        eventually(PATIENCE, "it ends", async || self.0.try_wait().unwrap()).await
    }
}

impl Drop for Top {
    fn drop(&mut self) {
        let _ = self.0.kill(); // It may have ended.
        let _ = self.0.wait();
    }
}

fn endpoints(cluster: &Cluster) -> String {
    let urls: Vec<_> = cluster.nodes().iter().map(|node| node.client().url().to_owned()).collect();
    urls.join(",")
}

async fn shows(terminal: &Terminal, what: impl Fn(&str) -> bool, why: &str) {
    let shown = async || what(&terminal.shows()).then_some(());
    let waits = eventually(PATIENCE, why, shown);
    waits.await;
}

const ENTERS_THE_SCREEN: &str = "\x1b[?1049h";
const LEAVES_THE_SCREEN: &str = "\x1b[?1049l";
const SHOWS_THE_CURSOR: &str = "\x1b[?25h";

/// What the program has written since it last left the alternate screen.
fn output_since_leaving(terminal: &Terminal) -> Option<String> {
    terminal.output().rsplit_once(LEAVES_THE_SCREEN).map(|(_, rest)| rest.to_owned())
}

/// Waits for the normal screen with a visible cursor. Another thread reads the output, so it can arrive after the exit.
async fn restores_the_screen(terminal: &Terminal) {
    let is_restored =
        |output: &String| output.contains(SHOWS_THE_CURSOR) && !output.contains(ENTERS_THE_SCREEN);
    eventually(PATIENCE, "the screen is restored", async || {
        output_since_leaving(terminal).filter(is_restored)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn top_follows_a_failover_and_restores_the_terminal() {
    let cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    cluster
        .client(1)
        .acquire(&Attempt::at("jobs/nightly").owner("host-a").ttl_ms(600_000))
        .await
        .unwrap()
        .ok();
    let mut terminal = Terminal::open(80, 24);
    let cooked = terminal.modes();
    let mut top = Top::start(&terminal, &endpoints(&cluster));
    let healthy = format!("health ok  leader {leader}");
    let is_healthy = |screen: &str| screen.contains(&healthy) && screen.contains("jobs/nightly");
    shows(&terminal, is_healthy, "the cluster and its lock are shown").await;
    assert!(terminal.modes().is_raw());
    let has_keys = |screen: &str| screen.lines().last().is_some_and(|last| last.starts_with("q quit"));
    shows(&terminal, has_keys, "the last line names the keys").await;

    // The screen updates live.
    cluster.client(2).acquire(&Attempt::at("brief").owner("host-b").ttl_ms(100)).await.unwrap().ok();
    shows(&terminal, |screen| screen.contains("expired") && screen.contains("brief"), "events are shown")
        .await;

    cluster.node(leader).kill();
    let others = cluster.others(leader);
    let is_degraded = |screen: &str| {
        screen.contains("health degraded")
            && others.iter().any(|id| screen.contains(&format!("leader {id}  term")))
            && screen.contains(&format!("node {leader} does not respond"))
    };
    shows(&terminal, is_degraded, "another node leads, and one is missing").await;

    terminal.resize(100, 30);
    let has_grown = |screen: &str| screen.lines().nth(29).is_some_and(|last| last.starts_with("q quit"));
    shows(&terminal, has_grown, "it fills the larger screen").await;
    terminal.type_in("p");
    shows(&terminal, |screen| screen.contains("PAUSED"), "it pauses").await;
    terminal.type_in("p");
    shows(&terminal, |screen| !screen.contains("PAUSED"), "it goes on").await;

    // Ctrl-Z suspends the program and restores the terminal's modes.
    terminal.type_in("\x1a");
    eventually(PATIENCE, "it stops", async || top.is_stopped().then_some(())).await;
    assert_eq!(terminal.modes(), cooked);
    restores_the_screen(&terminal).await;
    top.signal(libc::SIGCONT);
    eventually(PATIENCE, "it goes on", async || terminal.modes().is_raw().then_some(())).await;
    let redrawn = async || output_since_leaving(&terminal).filter(|output| output.contains("degraded"));
    eventually(PATIENCE, "the screen is redrawn", redrawn).await;

    terminal.type_in("q");
    assert!(top.exited().await.success());
    assert_eq!(terminal.modes(), cooked);
    restores_the_screen(&terminal).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_signal_ends_top_and_restores_the_terminal() {
    let cluster = Cluster::start(1).await;
    for signal in [libc::SIGTERM, libc::SIGHUP, libc::SIGINT] {
        let terminal = Terminal::open(80, 24);
        let cooked = terminal.modes();
        let mut top = Top::start(&terminal, &endpoints(&cluster));
        shows(&terminal, |screen| screen.contains("health ok"), "the cluster is shown").await;
        top.signal(signal);
        assert_eq!(top.exited().await.code(), Some(128 + signal));
        assert_eq!(terminal.modes(), cooked);
        restores_the_screen(&terminal).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn top_without_a_terminal_prints_one_frame_or_an_error() {
    let cluster = Cluster::start(1).await;
    cluster.client(1).acquire(&Attempt::at("db").owner("host-a").ttl_ms(600_000)).await.unwrap().ok();
    let once = |endpoints: &str| {
        let mut command = Command::new(holdfast());
        command.args(["top", "--endpoints", endpoints, "--interval", "100ms", "--timeout", "500ms"]);
        command.stdin(Stdio::null());
        tokio::task::spawn_blocking(move || command.output().unwrap())
    };
    let output = once(&endpoints(&cluster)).await.unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    assert!(output.status.success(), "{text}");
    for part in ["holdfast top  cluster", "health ok  leader 1", "db", "host-a"] {
        assert!(text.contains(part), "{part}:\n{text}");
    }
    assert!(!text.contains('\x1b') && !text.contains("q quit"), "{text}");
    cluster.node(1).kill();
    let output = once(&endpoints(&cluster)).await.unwrap();
    let message = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(69), "{message}");
    assert!(output.stdout.is_empty() && message.contains("Check that the cluster is running"), "{message}");
}
