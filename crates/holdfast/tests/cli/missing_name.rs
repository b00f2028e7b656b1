//! An unset variable in `holdfast lock $NAME -- CMD` never runs a command under another name.

use crate::dev::Dev;
use crate::processes::{agreeing, holdfast, run, stderr};

#[tokio::test]
async fn a_missing_name_is_refused_before_anything_is_acquired() {
    let fake = agreeing(60_000).await;
    for command in ["lock", "elect"] {
        for words in ["-- nice echo ran", "--ttl 5s -- nice -n 1 echo ran", "-- nice echo -- ran", "-- echo"]
        {
            let mut line = holdfast(&fake.url());
            line.arg(command).args(words.split(' '));
            let output = run(line).await;
            assert_eq!((output.status.code(), &output.stdout[..]), (Some(64), &b""[..]), "{command} {words}");
            assert!(stderr(&output).contains("the name is missing before `--`"), "{}", stderr(&output));
        }
    }
    assert!(fake.seen("acquire").is_empty() && fake.seen("campaign").is_empty());
}

#[tokio::test]
async fn a_name_may_follow_the_separator_with_a_dash_or_a_second_separator() {
    let dev = Dev::start().await;
    for command in ["lock", "elect"] {
        for (words, status, printed) in [
            ("-- -db printenv HOLDFAST_LOCK", 0, "-db\n"),
            ("-- -db -- printenv HOLDFAST_LOCK", 0, "-db\n"),
            ("-- db -- printenv HOLDFAST_LOCK", 0, "db\n"),
            ("db printenv HOLDFAST_LOCK", 0, "db\n"),
            ("db -- echo -- x", 0, "-- x\n"),
            ("db echo -- x y", 0, "-- x y\n"),
            ("-- db --", 64, ""),
        ] {
            let mut line = holdfast(&dev.urls[0]);
            line.arg(command).args(words.split(' '));
            let output = run(line).await;
            let outcome = (output.status.code(), String::from_utf8_lossy(&output.stdout));
            assert_eq!(outcome, (Some(status), printed.into()), "{command} {words}: {}", stderr(&output));
        }
    }
    assert_eq!(dev.stop(libc::SIGTERM).await, 0);
}
