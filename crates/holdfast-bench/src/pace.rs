//! When a client begins its next operation.

use std::time::Duration;

use tokio::time::Instant;

use crate::plan::Plan;

/// An operation that starts within this time of its schedule counts as punctual.
const TIMER_LATENESS: Duration = Duration::from_millis(2);

/// The schedule of one client.
#[derive(Debug)]
pub(crate) enum Pace {
    /// The next operation begins when the last one is done.
    Closed,
    /// Operations begin at moments that do not depend on how long the earlier ones take.
    Fixed {
        next: Instant,
        interval: Duration,
        /// No operation starts after this time.
        end: Instant,
    },
}

impl Pace {
    /// Spreads the plan's rate evenly over its clients.
    pub(crate) fn new(plan: &Plan, number: usize, start: Instant) -> Self {
        let Some(rate) = plan.rate else { return Self::Closed };
        let clients = u32::try_from(plan.clients).expect("the client count fits in a u32");
        let number = u32::try_from(number).expect("the client number fits in a u32");
        let interval = Duration::from_secs(1) * clients / rate;
        let next = start + interval * number / clients;
        Self::Fixed { next, interval, end: start + plan.warm_up + plan.measured }
    }

    /// Waits for the next operation, or returns `None` at the end of the plan. The latency of a late operation counts
    /// from its scheduled start, which avoids coordinated omission.
    pub(crate) async fn turn(&mut self) -> Option<Instant> {
        let Self::Fixed { next, interval, end } = self else { return Some(Instant::now()) };
        let intended = *next;
        if intended >= *end {
            return None;
        }
        *next += *interval;
        tokio::time::sleep_until(intended).await;
        let now = Instant::now();
        Some(if now.duration_since(intended) > TIMER_LATENESS { intended } else { now })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::Workload;

    fn plan(clients: usize, rate: u32) -> Plan {
        let (warm_up, measured) = (Duration::ZERO, Duration::from_secs(1));
        Plan { workload: Workload::Pairs, clients, rate: Some(rate), warm_up, measured }
    }

    #[tokio::test(start_paused = true)]
    async fn paced_clients_are_staggered_and_together_reach_the_planned_rate() {
        let start = Instant::now();
        let mut moments = Vec::new();
        for number in 0..4 {
            let mut pace = Pace::new(&plan(4, 20), number, start);
            while let Some(moment) = pace.turn().await {
                moments.push((moment - start).as_millis());
            }
            // Keep only the operations scheduled in the first second.
            moments.retain(|&moment| moment < 1_000);
        }
        assert_eq!(moments.len(), 20);
        assert_eq!(moments[..3], [0, 200, 400]);
    }

    #[tokio::test(start_paused = true)]
    async fn latency_after_a_stall_counts_from_the_planned_start() {
        let start = Instant::now();
        let mut pace = Pace::new(&plan(1, 10), 0, start);
        pace.turn().await;
        tokio::time::advance(Duration::from_millis(350)).await;
        let late = [pace.turn().await, pace.turn().await, pace.turn().await, pace.turn().await];
        assert_eq!(late.map(|moment| (moment.unwrap() - start).as_millis()), [100, 200, 300, 400]);
    }
}
