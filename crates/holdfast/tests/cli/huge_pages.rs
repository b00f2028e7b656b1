//! Transparent huge pages are off for the program, and unchanged for the commands that it runs.

use std::ffi::c_ulong;

use crate::dev::Dev;
use crate::processes::{agreeing, lock, run};

#[tokio::test]
async fn a_node_has_huge_pages_turned_off() {
    let dev = Dev::start().await;
    let status = std::fs::read_to_string(format!("/proc/{}/status", dev.pid())).unwrap();
    assert!(status.contains("THP_enabled:\t0"), "{status}");
    assert_eq!(dev.stop(libc::SIGTERM).await, 0);
}

#[tokio::test]
async fn a_command_under_a_lock_inherits_the_callers_setting_for_huge_pages() {
    let fake = agreeing(60_000).await;
    let script = "grep --no-filename THP_enabled /proc/$PPID/status /proc/self/status";
    for disabled in [0, 1] {
        let with_setting = |mut command: tokio::process::Command| {
            let (value, unused): (c_ulong, c_ulong) = (disabled, 0);
            // SAFETY: prctl with this option takes only numbers, and is async-signal-safe.
            unsafe {
                command.pre_exec(move || {
                    libc::prctl(libc::PR_SET_THP_DISABLE, value, unused, unused, unused);
                    Ok(())
                })
            };
            command
        };
        let mut direct = tokio::process::Command::new("grep");
        direct.args(["THP_enabled", "/proc/self/status"]);
        let inherited = String::from_utf8(run(with_setting(direct)).await.stdout).unwrap();
        let output = run(with_setting(lock(&fake, &[], script))).await;
        assert_eq!(String::from_utf8(output.stdout).unwrap(), format!("THP_enabled:\t0\n{inherited}"));
    }
}
