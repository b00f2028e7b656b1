//! Empty environment variables, as build systems and Compose pass them.

use std::collections::BTreeSet;

use crate::fake::Fake;
use crate::processes::{Notes, agreeing, holdfast, run, stderr};

/// Every variable that the help texts name.
async fn variables() -> BTreeSet<String> {
    let commands = [
        &["serve"][..],
        &["dev"],
        &["lock"],
        &["elect"],
        &["acquire"],
        &["acquire-many"],
        &["get"],
        &["list"],
        &["watch"],
        &["history"],
        &["restore"],
        &["recover"],
        &["top"],
        &["bench"],
        &["chaos"],
        &["session", "open"],
        &["cluster", "add"],
        &["cluster", "status"],
        &["force-release"],
    ];
    let mut found = BTreeSet::new();
    for command in commands {
        let mut help = holdfast("http://127.0.0.1:1");
        help.args(command).arg("--help");
        let text = String::from_utf8(run(help).await.stdout).unwrap();
        let named = text.split("[env: ").skip(1).filter_map(|rest| rest.split(['=', ']']).next());
        found.extend(named.map(str::to_owned));
    }
    assert!(found.len() > 40, "{found:?}");
    found
}

async fn with_all_empty(fake: &Fake, arguments: &[&str]) -> (Option<i32>, String) {
    let mut command = holdfast(&fake.url());
    let others = variables().await.into_iter().filter(|name| name != "HOLDFAST_ENDPOINTS");
    command.envs(others.map(|name| (name, ""))).args(arguments);
    let output = run(command).await;
    (output.status.code(), stderr(&output))
}

#[tokio::test]
async fn an_empty_variable_counts_as_not_set_for_every_option() {
    let fake = agreeing(60_000).await;
    for arguments in [
        &["lock", "db", "--", "true"][..],
        &["elect", "db", "--", "true"],
        &["acquire", "db"],
        &["acquire-many", "db", "other"],
        &["release", "db", "--token", "0123456789abcdef"],
    ] {
        assert_eq!(with_all_empty(&fake, arguments).await, (Some(0), String::new()), "{arguments:?}");
    }
    let asked = &fake.seen("acquire")[0];
    assert_eq!((asked.wait_ms(), &asked.body["ttl_ms"]), (35_000, &60_000.into()));
}

#[tokio::test]
async fn an_empty_variable_falls_back_to_the_configuration_file_or_the_default() {
    let (fake, notes) = (agreeing(60_000).await, Notes::new());
    let (status, told) = with_all_empty(&fake, &["serve"]).await;
    assert_eq!(status, Some(64));
    assert!(told.contains("node_id") || told.contains("node-id"), "{told}");
    assert!(!told.contains("invalid value"), "{told}");
    // The node id is read from the file, so the error reports the next missing option.
    std::fs::write(notes.path("node.toml"), "node_id = 1\n").unwrap();
    let (status, told) =
        with_all_empty(&fake, &["serve", "--config", notes.path("node.toml").to_str().unwrap()]).await;
    assert!(status == Some(64) && (told.contains("data_dir") || told.contains("data-dir")), "{told}");
}
