//! Two instances start at the same moment: one runs, one skips.

use demo_harness::{DemoError, Harness};

use super::Demo;
use super::table::{customers, lock_of, print};
use crate::report::{HOLDS, PAUSES, RAN, SKIPS};

const MONTH: &str = "2026-11";

pub(super) async fn two_start_at_once(harness: &mut Harness, demo: &Demo) -> Result<(), DemoError> {
    harness.transcript.chapter("Two instances of the nightly job start at the same moment.");
    demo.must_be_untouched(MONTH).await?;
    // Whichever gets the lock stops in the middle of its work until the other one has asked for it.
    let flags = ["--ttl", "60s", "--customers", "8", "--pause-at-customer", "4"];
    let mut one = demo.instance(harness, "instance-1", MONTH, &flags)?;
    let mut two = demo.instance(harness, "instance-2", MONTH, &flags)?;

    let holds = harness.first_of(&[&one, &two], HOLDS).await?;
    let (winner, other) = if holds.is_by(&one) { (&mut one, &mut two) } else { (&mut two, &mut one) };
    let fence = holds.number("fence")?;
    harness.line(winner, PAUSES).await?;
    winner.stopped(demo_harness::TIMEOUT).await?;
    let skips = harness.line(other, SKIPS).await?;
    let skipped = harness.end(other).await?;
    harness.transcript.print(format!("{} goes on", winner.name()));
    winner.resume()?;
    harness.line(winner, RAN).await?;
    let ran = harness.end(winner).await?;
    let winner = winner.name().to_owned();

    let invoices = demo.invoices(MONTH)?;
    let newest = demo.store(|store| store.newest_fence(&lock_of(MONTH)))?;
    let is_free = demo.is_free(MONTH).await?;
    let (holds, skips_said) =
        (harness.output().filter(|output| output.text.starts_with(HOLDS)).count(), &skips.text);
    print(harness, &invoices);

    let transcript = &mut harness.transcript;
    transcript.check("one instance ran, the other skipped the run, and both exited with 0", {
        holds == 1 && ran.success() && skipped.success()
    });
    transcript.check(format!("the one that skipped knew who runs: {winner} with fence {fence}"), {
        skips_said.contains(&format!("held by {winner} with")) && skips.number("fence")? == fence
    });
    transcript.check("each of the 8 customers has its invoice, once", {
        customers(&invoices) == (1..=8).collect::<Vec<_>>()
    });
    transcript.check(format!("all of them were written by {winner} under fence {fence}"), {
        invoices.iter().all(|invoice| invoice.written_by == winner && invoice.fence == fence)
    });
    transcript.check(format!("the store has noted fence {fence}, and the lock is free again"), {
        newest == Some(fence) && is_free
    });
    Ok(())
}
