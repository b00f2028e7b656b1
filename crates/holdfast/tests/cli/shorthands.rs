//! Aliases and other shorthands on the command line.

use tokio::io::{AsyncBufReadExt, BufReader};

use crate::dev::Dev;
use crate::processes::{Notes, agreeing, holdfast, run, signal, status, stderr};

/// The exit status and both outputs of a command line.
async fn typed(endpoints: &str, line: &str) -> (i32, String) {
    let mut command = holdfast(endpoints);
    command.args(line.split(' ')).env("HOLDFAST_OWNER", "outer").env("HOLDFAST_WAIT", "7s");
    let output = run(command).await;
    (output.status.code().unwrap(), String::from_utf8_lossy(&output.stdout).into_owned() + &stderr(&output))
}

#[tokio::test]
async fn short_forms_and_leading_endpoints_work_on_a_real_cluster() {
    let (dev, notes) = (Dev::start().await, Notes::new());
    for (line, expected) in [
        ("status", "leader"),
        ("members", "follower"),
        (&notes.script("backup @backup"), "last fence"),
        ("whoami", "unauthenticated"),
        ("acquire jobs/a --owner web-1:42", "fence"),
        ("acquire other --owner web-10:42", "fence"),
    ] {
        let (status, text) =
            typed("http://127.0.0.1:1", &format!("--endpoints {} {line}", dev.urls[0])).await;
        assert!(status == 0 && text.contains(expected), "{line}: {text}");
    }
    for (line, expected) in [
        ("list", &["jobs/a", "other"][..]),
        ("list jobs/", &["jobs/a"]),
        ("list --owner web-1", &["jobs/a"]),
        ("list --owner web-10:42", &["other"]),
        ("list --search OBS/", &["jobs/a"]),
        ("list --waiting", &[]),
    ] {
        let (status, text) = typed(&dev.urls[0], line).await;
        let names: Vec<_> = text.lines().skip(1).filter_map(|row| row.split(' ').next()).collect();
        assert_eq!((status, &names[..]), (0, expected), "{line}: {text}");
    }
    assert_eq!(dev.stop(libc::SIGTERM).await, 0);
}

#[tokio::test]
async fn no_wait_overrides_the_variable_and_conflicts_with_the_wait_flag() {
    for command in ["acquire", "acquire-many"] {
        let fake = agreeing(30_000).await;
        assert_eq!(typed(&fake.url(), &format!("{command} db --no-wait")).await.0, 0);
        assert_eq!(typed(&fake.url(), &format!("{command} db")).await.0, 0);
        assert_eq!(typed(&fake.url(), &format!("{command} db --no-wait --wait 1s")).await.0, 64);
        let waits: Vec<_> = fake.seen("acquire").iter().map(|seen| seen.wait_ms() > 0).collect();
        assert_eq!(waits, [false, true]);
    }
}

#[tokio::test]
async fn unlock_points_to_release() {
    let (status, text) = typed("http://127.0.0.1:1", "unlock db").await;
    assert!(status == 64 && text.contains("'release'") && !text.contains("'lock'"), "{text}");
}

#[tokio::test]
async fn dev_names_the_console_and_a_first_command_that_works() {
    let mut dev = holdfast("").args(["dev", "--nodes", "1", "--base-port", "0"]).spawn().unwrap();
    let mut lines = BufReader::new(dev.stderr.take().unwrap()).lines();
    let mut behind = async |start: &str| loop {
        if let Some(rest) = lines.next_line().await.unwrap().expect(start).strip_prefix(start) {
            break rest.to_owned();
        }
    };
    let page = behind("The console is at ").await;
    let page = crate::page_at(&page).await;
    assert!(page.contains("<title>Holdfast"), "{page}");
    let first = behind("Try: holdfast ").await.replace("sleep 30", "true");
    assert_eq!(typed("http://127.0.0.1:1", &first).await.0, 0);
    signal(dev.id().unwrap(), libc::SIGTERM);
    assert_eq!(status(dev).await, 0);
}
