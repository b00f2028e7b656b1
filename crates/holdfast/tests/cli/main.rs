//! Tests of the binary's processes, exit statuses and output, mostly against a scripted fake server.

#![allow(clippy::unwrap_used, reason = "a test may")]

mod background_processes;
#[path = "../../../holdfast-client/tests/client/certificate_cases.rs"]
mod certificate_cases;
mod check;
mod commands;
mod completion;
mod connections;
mod credentials;
mod ctrl_c;
mod descendants;
mod dev;
#[path = "../../../holdfast-client/tests/client/dns.rs"]
#[allow(dead_code, reason = "the library's tests use the rest")]
mod dns;
mod elections;
mod environment;
#[path = "../../../holdfast-client/tests/client/fake.rs"]
#[allow(dead_code, reason = "the library's tests use the rest")]
mod fake;
mod groups;
mod hold_options;
mod host_names;
mod huge_pages;
mod job_control;
mod jobs;
mod losses;
mod missing_name;
mod nested;
mod otel;
mod other_processes;
mod outcomes;
mod privileges;
mod process_1;
mod processes;
mod pty;
mod released;
#[path = "../../../holdfast-client/tests/client/rerun.rs"]
mod rerun;
mod schedules;
mod services;
mod sessions;
mod shorthands;
mod signals;
mod slots;
mod statuses;
mod trap_daemons;
mod waiting;
mod zombies;

/// The body of a successful `GET`.
async fn page_at(url: &str) -> String {
    let response = reqwest::Client::builder().no_proxy().build().unwrap().get(url).send().await.unwrap();
    response.error_for_status().unwrap().text().await.unwrap()
}
