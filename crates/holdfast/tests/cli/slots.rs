//! Numbered permits on the command line and in the Rust client, against a real cluster.

use holdfast_client::Share;

use crate::dev::Dev;
use crate::processes::{holdfast, run, stderr};

/// Runs `holdfast` as if inside an outer lock that holds slot 7, and returns its standard output.
async fn stdout(url: &str, arguments: &str, script: Option<&str>) -> String {
    let mut command = holdfast(url);
    command.env("HOLDFAST_SLOT", "7").args(arguments.split(' '));
    command.args(script.into_iter().flat_map(|script| ["--", "sh", "-c", script]));
    let output = run(command).await;
    assert!(output.status.success(), "{arguments}: {}", stderr(&output));
    String::from_utf8(output.stdout).unwrap()
}

#[tokio::test]
async fn a_command_gets_its_own_holdfast_slot_and_the_output_shows_slots() {
    let dev = Dev::start().await;
    let client = dev.client();
    let mut first = client.lock("gpus").permits(1, 4).acquire().await.unwrap();
    let mut second = client.lock("gpus").permits(1, 4).acquire().await.unwrap();
    assert_eq!((first.slots(), second.slots()), (&[0][..], &[1][..]));
    first.release().await.unwrap();

    let echo = Some("echo ${HOLDFAST_SLOT-unset}");
    for url in &dev.urls {
        assert_eq!(stdout(url, "lock gpus --limit 4 --permits 3", echo).await, "0,2,3\n");
    }
    let url = &dev.urls[0];
    assert_eq!(stdout(url, "lock gpus --limit 4", echo).await, "0\n");
    assert_eq!(stdout(url, "lock db", echo).await, "unset\n");

    assert!(stdout(url, "get gpus", None).await.contains("1 permit, slot 1, held for"));
    assert!(stdout(url, "history gpus", None).await.contains("slots 0,2-3"));
    let granted = stdout(url, "acquire ports --limit 9 --permits 3", None).await;
    assert!(granted.lines().any(|line| line.split_whitespace().eq(["slots", "0-2"])), "{granted}");

    let port = Share::Permits { limit: 9, permits: 1 };
    let mut many = client.lock("db").also("ports", port).acquire().await.unwrap();
    assert_eq!((many.slots(), many.slots_of("ports")), (&[][..], &[3][..]));
    many.release().await.unwrap();
    second.release().await.unwrap();
    assert_eq!(dev.stop(libc::SIGTERM).await, 0);
}
