//! Commands as process 1 of a container, which the kernel protects from signals that it does not handle.

use futures_util::future::join_all;
use tokio::process::Command;

use crate::fake::{Fake, Reply};
use crate::jobs::require_root;
use crate::processes::{signal, status, until};

#[tokio::test]
async fn a_command_that_waits_for_a_node_exits_with_128_and_the_signal() {
    if !require_root() {
        return;
    }
    let case = async |arguments: &str, number: i32| {
        let fake = Fake::start(|_| Reply::Hang).await;
        let mut command = Command::new("unshare");
        command.args(["--pid", "--fork", "--kill-child", env!("CARGO_BIN_EXE_holdfast")]);
        command.args(arguments.split(' ')).env("HOLDFAST_ENDPOINTS", fake.url()).kill_on_drop(true);
        let unshare = command.spawn().unwrap();
        until("a request", || (!fake.all().is_empty()).then_some(())).await;
        let children = format!("/proc/{0}/task/{0}/children", unshare.id().unwrap());
        signal(std::fs::read_to_string(children).unwrap().trim().parse().unwrap(), number);
        assert_eq!(status(unshare).await, 128 + number, "{arguments}");
    };
    let commands = ["acquire db --ttl 1h --wait 1h", "watch db", "bench", "top --once", "lock db -- true"];
    for number in [libc::SIGTERM, libc::SIGINT] {
        join_all(commands.map(|arguments| case(arguments, number))).await;
    }
}
