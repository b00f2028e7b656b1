//! A holder is paused beyond its lease: another one takes over, and the first one's late write is refused.

use std::time::Instant;

use demo_harness::{DemoError, Harness, TIMEOUT, Worker};

use super::Demo;
use super::table::{customers, lock_of, print};
use crate::job::EXIT_LOST;
use crate::report::{HOLDS, PAUSES, RAN, REFUSED};
use crate::store::Invoice;

const MONTH: &str = "2026-12";
/// The customer whose invoice the paused instance is about to write.
const GONE: i64 = 3;

pub(super) async fn one_is_paused_beyond_its_lease(
    harness: &mut Harness,
    demo: &Demo,
) -> Result<(), DemoError> {
    harness
        .transcript
        .chapter("A month later, the instance that runs is paused for longer than its lease of 2 s.");
    demo.must_be_untouched(MONTH).await?;
    let flags = ["--ttl", "2s", "--customers", "8", "--pause-at-customer", "3"];
    let mut first = demo.instance(harness, "instance-1", MONTH, &flags)?;
    let old = harness.line(&first, HOLDS).await?.number("fence")?;
    harness.line(&first, PAUSES).await?;
    first.stopped(TIMEOUT).await?;
    harness.transcript.print("instance-1 is stopped (SIGSTOP): it renews nothing, and sees no time pass");

    let new = another_takes_over(harness, demo).await?;
    let before = demo.invoices(MONTH)?;

    harness.transcript.print("instance-1 goes on (SIGCONT), as sure of its lock as before");
    first.resume()?;
    let refused = harness.line(&first, REFUSED).await?;
    let status = harness.end(&mut first).await?;
    let after = demo.invoices(MONTH)?;
    print(harness, &after);

    let transcript = &mut harness.transcript;
    transcript.check(format!("the fence of instance-2 is the higher one: {new} after {old}"), new > old);
    transcript.check(format!("the store refused the late write, for fence {old} is older than {new}"), {
        refused.number("customer")? == GONE.unsigned_abs()
            && refused.number("fence")? == old
            && refused.number("has seen")? == new
    });
    transcript.check(format!("instance-1 exited with {EXIT_LOST}, as one that has lost its lock"), {
        status.code() == Some(i32::from(EXIT_LOST))
    });
    transcript.check("the late write changed nothing", before == after);
    transcript.check("the customer who had left got no invoice; the others have theirs, once", {
        customers(&after) == [1, 2, 4, 5, 6, 7, 8]
    });
    transcript.check(
        format!("customers 1 and 2 have theirs of fence {old}, the later ones of fence {new}"),
        {
            after
                .iter()
                .all(|Invoice { customer, fence, .. }| *fence == if *customer < GONE { old } else { new })
        },
    );
    Ok(())
}

/// The lease ends, a customer leaves, and the second instance runs to the end. Returns its fence.
async fn another_takes_over(harness: &mut Harness, demo: &Demo) -> Result<u64, DemoError> {
    let stopped = Instant::now();
    demo.until_free(MONTH).await?;
    let after = stopped.elapsed().as_secs_f64();
    harness
        .transcript
        .print(format!("the lease is over: {after:.2} s later the cluster says that the lock is free"));
    // Its invoice is missing for good now. No constraint on the table could tell that a late one is wrong.
    demo.store(|store| store.remove_customer(GONE))?;
    harness.transcript.print(format!("customer {GONE} leaves"));

    let mut second: Worker =
        demo.instance(harness, "instance-2", MONTH, &["--ttl", "60s", "--customers", "0"])?;
    let fence = harness.line(&second, HOLDS).await?.number("fence")?;
    harness.line(&second, RAN).await?;
    let status = harness.end(&mut second).await?;
    let newest = demo.store(|store| store.newest_fence(&lock_of(MONTH)))?;
    harness.transcript.check("instance-2 took over and ran to the end", status.success());
    harness.transcript.check(format!("the newest fence in the store is now that of instance-2, {fence}"), {
        newest == Some(fence)
    });
    Ok(fence)
}
