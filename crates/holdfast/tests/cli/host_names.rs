//! Commands whose endpoints have host names, while DNS is slow or down.

use std::net::Ipv4Addr;

use crate::dns::{Dns, Health};
use crate::processes::{agreeing, holdfast, run, stderr};

#[tokio::test]
async fn lock_runs_its_command_with_a_silent_first_name_server() {
    let test = "host_names::lock_runs_its_command_with_a_silent_first_name_server";
    let Some(dns) = Dns::isolate(test, 5) else { return };
    let fake = agreeing(5_000).await;
    let endpoints = ["n1.test", "n2.test", "n3.test"].map(|name| {
        dns.set(name, &[Ipv4Addr::LOCALHOST]);
        fake.url().replace("127.0.0.1", name)
    });
    dns.set_health(Health::Slow);
    let mut command = holdfast(&endpoints.join(","));
    command.args(["lock", "db", "--ttl", "5s", "--", "true"]);
    let output = run(command).await;
    assert_eq!((output.status.code(), stderr(&output).as_str()), (Some(0), ""));
    assert!(!fake.seen("release").is_empty());
}

/// The lookups hang for longer than `run` waits.
#[tokio::test]
async fn a_hanging_lookup_does_not_delay_the_exit() {
    let Some(dns) = Dns::isolate("host_names::a_hanging_lookup_does_not_delay_the_exit", 30) else { return };
    dns.set_health(Health::Silent);
    let fake = agreeing(60_000).await;
    let named = fake.url().replace("127.0.0.1", "n1.test");
    let mut command = holdfast(&format!("{},{named}", fake.url()));
    command.args(["lock", "db", "--", "true"]);
    assert!(run(command).await.status.success());

    for line in ["lock db -- true", "acquire db"] {
        let mut command = holdfast(&named);
        command.args(line.split(' ')).env("HOLDFAST_TIMEOUT", "500ms");
        let output = run(command).await;
        let message = stderr(&output);
        assert_eq!(output.status.code(), Some(69), "{message}");
        assert!(message.contains("the DNS lookup failed") && !message.contains("may have been"), "{message}");
    }
}
