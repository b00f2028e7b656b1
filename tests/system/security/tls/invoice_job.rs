//! The invoice job runs while an operator follows `docs/operate/certificates.md`.

use std::process::Stdio;
use std::time::Duration;

use holdfast_tests::{PATIENCE, binaries, eventually, let_pass};
use tokio::process::{Child, Command};
use tokio::time::timeout;

use super::machines::{ALL_FILES, Machines, copy};
use super::{https, stdout_of};

const LOCK: &str = "nightly-invoices";
const TTL: Duration = Duration::from_secs(6);
/// Enough output to fill a pipe, so the job cannot finish before the test reads it.
const CUSTOMERS: u32 = 1_500;

struct Run {
    machines: Machines,
    job: Child,
    fence: u64,
}

impl Run {
    async fn start() -> Self {
        let machines = Machines::start().await;
        let job = Command::new(binaries().join("invoices"))
            .args(["run-once", "--lock", LOCK, "--certs=billing", "--db=invoices.db", "--work=10ms"])
            .args([format!("--ttl={TTL:?}"), format!("--customers={CUSTOMERS}")])
            .args(["--endpoints", &machines.nodes().iter().map(https).collect::<Vec<_>>().join(",")])
            .current_dir(machines.cluster.directory())
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .expect("`cargo build -p test-features -p holdfast -p invoices` has built the job");
        let client = machines.client(machines.cluster.node(1));
        let held = async || client.lock(LOCK).await.ok()?.held_fence();
        let fence = eventually(PATIENCE, "the job has its lock", held).await;
        Self { machines, job, fence }
    }

    /// The fence of the lock's holder.
    async fn holder(&self) -> Option<u64> {
        let client = self.machines.client(self.machines.cluster.node(1));
        let response = async || client.lock(LOCK).await.ok().filter(|response| !response.has_no_outcome());
        eventually(PATIENCE, "the cluster answers", response).await.ok().held_fence()
    }

    /// Checks after a step that the job still renews its lock, and that each node reports `count` revoked certificates and
    /// rejects those in `revoked`.
    async fn check(&self, step: &str, count: usize, revoked: &[&str]) {
        let_pass(TTL / 3).await;
        self.machines.all_show(&format!("holdfast_certificates_revoked {count}")).await;
        for directory in revoked {
            self.machines.all_refuse(directory, "revoked");
        }
        assert_eq!(self.holder().await, Some(self.fence), "{step}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_invoice_job_keeps_its_lock_through_revocations_and_a_new_ca() {
    let run = Run::start().await;
    let (machines, certs) = (&run.machines, &run.machines.certs);
    let shell = |lines: &[&str]| {
        for line in lines {
            let mut shell = std::process::Command::new("sh");
            stdout_of(shell.args(["-c", line]).current_dir(certs.path(".")).output().unwrap());
        }
    };
    for name in ["left", "second", "other"] {
        certs.ok(&format!("certs client {name}"));
    }
    machines.save_directories("older");

    certs.ok("certs revoke left");
    machines.copy_files(".", &["revoked.crl"]);
    run.check("a revocation", 1, &["left"]).await;

    // A revocation includes the certificate that a renewal has replaced.
    certs.ok("certs renew . --all");
    certs.ok("certs revoke second");
    machines.copy_files(".", &["revoked.crl"]);
    machines.all_show("holdfast_certificates_revoked 3").await;
    certs.ok("certs renew .");
    machines.copy_directories(".");
    run.check("renewed folders", 3, &["left", "second"]).await;
    machines.all_show("holdfast_certificate_reload_failed 0").await;

    machines.copy_directories("older");
    machines.all_show("holdfast_certificate_reload_failed 1").await;
    run.check("older folders", 3, &["left", "second"]).await;
    machines.copy_directories(".");

    certs.ok("certs ca --ca new");
    shell(&["cp new/ca.crt new.crt && cat ca.crt >> new/ca.crt", "cat revoked.crl >> new/revoked.crl"]);
    machines.copy_files("new", &["ca.crt", "revoked.crl"]);
    run.check("step 1 of the CA change", 3, &["left", "second"]).await;

    copy(&certs.path("other"), &ALL_FILES, &certs.path("older/other"));
    certs.ok("certs renew . --all --ca new");
    machines.copy_directories(".");
    run.check("step 2 of the CA change", 3, &["left", "second"]).await;

    certs.ok("certs revoke other --ca new");
    machines.copy_files("new", &["revoked.crl"]);
    run.check("a revocation under the new CA", 6, &["left", "second", "other", "older/other"]).await;
    machines.all_show("holdfast_certificate_reload_failed 0").await;

    shell(&["mv new.crt new/ca.crt"]);
    machines.copy_files("new", &["ca.crt"]);
    // The lease ends in this time, unless the job renews it under the new CA alone.
    let_pass(TTL).await;
    run.check("step 3 of the CA change", 6, &["other"]).await;
    machines.all_refuse("left", "alert");
    machines.all_refuse("older/billing", "unknown ca");

    let Run { machines, job, fence } = run;
    let output = stdout_of(timeout(PATIENCE, job.wait_with_output()).await.expect("the job ends").unwrap());
    assert_eq!(output.matches(&format!(" with fence {fence}\n")).count(), CUSTOMERS as usize);
    let last = format!("finished invoicing: {CUSTOMERS} written, 0 already existed");
    assert_eq!(output.lines().last(), Some(&last[..]));
    assert_eq!(machines.client(machines.cluster.node(1)).lock(LOCK).await.unwrap().ok().held_fence(), None);
}
