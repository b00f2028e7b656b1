//! Counts and rankings over all locks.

use holdfast_core::{
    ClusterTime, ClusterVersion, Criteria, EVENTS_KEPT, Fence, Filter, HOUR_MS, LOCKS_COUNTED_MAX, LockName,
    LockReport, LockRow, LockTable, MINUTE_MS, NameRange, Op, Order, Owner, RefusalReport, RenewalState,
    ReportPage, ReportQuery, SnapshotReader, covers_owner, host_of,
};

use crate::action::{ALICE, BOB, CAROL, acquire, campaign, release, renew};
use crate::many_action::acquire_many;
use crate::scenario::Scenario;

const DAY_MS: u64 = 86_400_000;

fn query(prefix: &str, criteria: Criteria) -> ReportQuery {
    ReportQuery {
        filter: Filter::new(vec![NameRange::Prefix(prefix.into())], criteria),
        parent: prefix.into(),
        step_ms: MINUTE_MS,
        page: ReportPage { order: Order::Contention, is_reversed: false, after: None, limit: 3 },
    }
}

fn ask(table: &LockTable, query: &ReportQuery) -> LockReport {
    table.scan(table.now()).lock_report(query)
}

fn lock_report(scenario: &Scenario, prefix: &str) -> LockReport {
    ask(&scenario.table, &query(prefix, Criteria::default()))
}

fn search(scenario: &Scenario, text: &str) -> LockReport {
    ask(&scenario.table, &query("", Criteria { search: Some(text.into()), ..Criteria::default() }))
}

fn names(rows: &[LockRow]) -> Vec<&str> {
    rows.iter().map(|row| row.name.as_str()).collect()
}

fn restored(table: &LockTable) -> LockTable {
    let (mut view, mut reader) = (table.snapshot(), SnapshotReader::default());
    while let Some(piece) = view.next_piece() {
        reader.push(&piece).unwrap();
    }
    reader.finish().unwrap()
}

fn report(id: u64, locks: impl Iterator<Item = String>, unnamed: u64) -> Op {
    let locks = locks.map(|name| (LockName::new(&name).unwrap(), Owner::default(), 1)).collect();
    Op::CountRefusals(RefusalReport { node: 1, id, locks, unnamed })
}

#[test]
fn every_sort_order_is_applied_to_all_matching_locks_before_paging() {
    let mut scenario = Scenario::at_version_3();
    scenario.grants(0, acquire(ALICE, "a"));
    for n in 0..120 {
        scenario.grants(n, acquire(ALICE, &format!("job/{:03}", n * 37 % 120)).ttl_ms(60_000 - 2 * n));
    }
    let page = |order, is_reversed, after: Option<&str>| {
        let page = ReportPage { order, is_reversed, after: after.map(Into::into), limit: 2 };
        let lock_report = ask(&scenario.table, &ReportQuery { page, ..query("job/", Criteria::default()) });
        assert_eq!(lock_report.totals.held, 120);
        (names(&lock_report.locks).join(" "), lock_report.has_more)
    };
    assert_eq!(page(Order::Held, false, None), ("job/000 job/037".into(), true));
    assert_eq!(page(Order::Held, true, None).0, "job/083 job/046");
    assert_eq!(page(Order::Expiry, false, None).0, "job/083 job/046");
    assert_eq!(page(Order::Name, false, Some("job/117")), ("job/118 job/119".into(), false));
    assert_eq!(page(Order::Name, true, Some("job/117")).0, "job/116 job/115");
}

#[test]
fn healthy_elections_do_not_hide_a_lock_with_one_waiter() {
    let mut scenario = Scenario::at_version_3();
    for name in (0..55).map(|n| format!("election/{n}")) {
        scenario.grants(0, acquire(ALICE, &name).metadata("null").ttl_ms(10_000));
        scenario.queues(0, acquire(BOB, &name).wait_ms(60_000));
    }
    scenario.grants(0, acquire(ALICE, "hung").ttl_ms(DAY_MS));
    scenario.queues(1_000, acquire(CAROL, "hung").wait_ms(60_000));
    let calm = lock_report(&scenario, "");
    assert_eq!(names(&calm.contended), ["hung"]);
    assert_eq!((calm.totals.waiting, calm.totals.standby, calm.totals.contended), (56, 55, 1));
    scenario.tick(6_000);
    assert_eq!(lock_report(&scenario, "").totals.contended, 56, "the leaders are silent");
}

/// The stuck locks, the waiters on standby, and the two gauges that alerts use: no progress, and the longest wait.
fn alarms(scenario: &Scenario, at: u64) -> [u64; 4] {
    let scan = scenario.table.scan(ClusterTime(at));
    let totals = scan.lock_report(&query("", Criteria::default())).totals;
    let listed = scan.lock_report(&query("", Criteria { is_stuck: true, ..Criteria::default() })).locks;
    assert_eq!(listed.len() as u64, totals.stuck);
    let progress = scan.progress(1, |_| 0)[0];
    [totals.stuck, totals.standby, progress.no_progress_ms, progress.longest_wait_ms]
}

#[test]
fn a_once_waiter_is_on_standby_until_the_run_outlasts_its_period() {
    let mut scenario = Scenario::at_version_3();
    scenario.grants(0, acquire(ALICE, "job").once_ms(30_000).ttl_ms(DAY_MS));
    scenario.queues(0, acquire(BOB, "job").once_ms(30_000).wait_ms(60_000));
    assert_eq!(lock_report(&scenario, "").totals.contended, 0);
    assert_eq!(alarms(&scenario, 30_000), [0, 1, 0, 0]);
    assert_eq!(alarms(&scenario, 30_001), [1, 0, 30_001, 30_001]);
}

#[test]
fn a_once_waiter_is_stuck_while_the_holder_is_overdue_even_with_a_maximum_hold() {
    let run = || acquire(ALICE, "job").once_ms(DAY_MS).ttl_ms(30_000);
    for holder in [run(), run().max_hold_ms(HOUR_MS), run().max_hold_ms(31_000)] {
        let mut scenario = Scenario::at_version_3();
        scenario.grants(0, holder);
        scenario.queues(0, acquire(BOB, "job").once_ms(DAY_MS).wait_ms(60_000));
        assert_eq!(alarms(&scenario, 14_000), [0, 1, 0, 0]);
        assert_eq!(alarms(&scenario, 16_000), [1, 0, 16_000, 16_000]);
        scenario.renews(17_000, renew(ALICE, "job"));
        assert_eq!(
            alarms(&scenario, 25_000),
            [0, 1, 0, 0],
            "a lease that the maximum shortens is not overdue"
        );
    }
}

#[test]
fn a_once_waiter_behind_an_ordinary_holder_is_stuck() {
    let mut scenario = Scenario::at_version_3();
    scenario.grants(0, acquire(ALICE, "job").ttl_ms(DAY_MS));
    scenario.queues(0, acquire(BOB, "job").once_ms(DAY_MS).wait_ms(60_000));
    assert_eq!(alarms(&scenario, 10_000), [1, 0, 10_000, 10_000]);
}

#[test]
fn only_the_ordinary_waiters_of_a_mixed_queue_count() {
    let mut scenario = Scenario::at_version_3();
    scenario.grants(0, acquire(ALICE, "job").once_ms(DAY_MS).ttl_ms(DAY_MS));
    scenario.queues(0, acquire(BOB, "job").once_ms(DAY_MS).wait_ms(60_000));
    scenario.queues(20_000, acquire(CAROL, "job").wait_ms(60_000));
    assert_eq!(alarms(&scenario, 21_000), [0, 1, 1_000, 1_000]);
    assert_eq!(alarms(&scenario, 30_000), [1, 1, 10_000, 10_000]);
}

#[test]
fn a_waiter_on_standby_does_not_make_refusals_count_sooner() {
    let mut scenario = Scenario::at_version_3();
    scenario.grants(0, acquire(ALICE, "job").once_ms(DAY_MS).ttl_ms(DAY_MS));
    scenario.queues(0, acquire(BOB, "job").once_ms(DAY_MS).wait_ms(2 * MINUTE_MS));
    for (at, stuck) in [(0, 0), (20_000, 0), (MINUTE_MS, 1)] {
        scenario.refuses(at, acquire(CAROL, "job"));
        assert_eq!(alarms(&scenario, at), [stuck, 1, at, 0]);
    }
}

#[test]
fn a_campaign_is_on_standby_whatever_the_value_and_an_ordinary_waiter_is_not() {
    for value in [r#"{"url":"http://a"}"#, "null"] {
        let mut scenario = Scenario::at_version(ClusterVersion::CAMPAIGNS);
        scenario.grants(0, campaign(ALICE, "e").metadata(value).ttl_ms(60_000));
        scenario.queues(0, campaign(BOB, "e").metadata(value).wait_ms(60_000));
        assert!(lock_report(&scenario, "").locks[0].is_election);
        assert_eq!(alarms(&scenario, 30_000), [0, 1, 0, 0]);
        assert_eq!(alarms(&scenario, 31_000), [1, 0, 31_000, 31_000], "the leader is overdue");
        scenario.queues(10_000, acquire(CAROL, "e").wait_ms(60_000));
        assert_eq!(alarms(&scenario, 20_000), [1, 1, 10_000, 10_000]);
    }
}

#[test]
fn campaigns_that_give_up_do_not_make_a_healthy_election_stuck() {
    let mut scenario = Scenario::at_version(ClusterVersion::CAMPAIGNS);
    scenario.grants(0, campaign(ALICE, "e").metadata("null").ttl_ms(DAY_MS));
    for at in [0, MINUTE_MS] {
        scenario.refuses(at, campaign(BOB, "e"));
    }
    assert_eq!(alarms(&scenario, MINUTE_MS), [0; 4]);
}

#[test]
fn a_short_wait_behind_a_slow_or_manual_run_is_not_on_standby() {
    let holder = || acquire(ALICE, "job").ttl_ms(30_000);
    for holder in [holder().once_ms(5_000), holder()] {
        let mut scenario = Scenario::at_version_3();
        scenario.grants(0, holder);
        scenario.queues(0, acquire(BOB, "job").once_ms(DAY_MS).wait_ms(32_000));
        assert_eq!(alarms(&scenario, 10_000), [1, 0, 10_000, 10_000]);
    }
}

#[test]
fn a_run_that_keeps_refusing_calls_is_stuck_after_a_minute() {
    let mut scenario = Scenario::at_version_3();
    scenario.grants(0, acquire(ALICE, "job").once_ms(45_000).ttl_ms(30_000));
    for at in (0..=MINUTE_MS).step_by(10_000) {
        scenario.renews(at, renew(ALICE, "job"));
        scenario.refuses(at, acquire(BOB, "job").once_ms(45_000));
        assert_eq!(alarms(&scenario, at)[0], u64::from(at == MINUTE_MS), "{at}");
    }
}

#[test]
fn a_hold_with_a_maximum_is_overdue_until_the_maximum_caps_its_lease() {
    let mut scenario = Scenario::at_version_3();
    scenario.grants(0, acquire(ALICE, "x").ttl_ms(120_000).max_hold_ms(180_000));
    let of_alice = query("", Criteria { owner: Owner::new("alice").ok(), ..Criteria::default() });
    let views = |scenario: &Scenario, at| {
        let scan = scenario.table.scan(ClusterTime(at));
        let holds = scan.attempts(&of_alice.filter, Fence::MAX, &[NameRange::ALL], 1).holds;
        (scan.lock_report(&of_alice).totals.overdue, scan.progress(1, |_| 0)[0].overdue, holds[0].renewal)
    };
    assert_eq!(views(&scenario, 65_000), (1, 1, RenewalState::Overdue));
    scenario.renews(65_000, renew(ALICE, "x"));
    for at in [66_000, 179_000] {
        assert_eq!(views(&scenario, at), (0, 0, RenewalState::Unknown));
    }
}

#[test]
fn a_host_names_its_overdue_lock_and_its_lost_lock_separately() {
    for [lost, overdue] in [["z/a", "z/b"], ["z/b", "z/a"]] {
        let mut scenario = Scenario::at_version_3();
        scenario.grants(0, acquire(ALICE, lost).owner("h:1").ttl_ms(200));
        scenario.grants(0, acquire(ALICE, overdue).owner("h:2").ttl_ms(40_000));
        scenario.tick(21_000);
        let host = lock_report(&scenario, "").hosts.remove(0);
        assert_eq!(
            (host.first_lost_lock, host.first_overdue_lock),
            (Some(lost.into()), Some(overdue.into()))
        );
    }
}

#[test]
fn waiters_of_a_dead_node_are_not_counted() {
    let mut scenario = Scenario::at_version_3();
    scenario.grants(0, acquire(ALICE, "a"));
    scenario.queues(0, acquire(BOB, "a").wait_ms(20_000));
    scenario.kill(2);
    scenario.tick(5_000);
    assert_eq!(lock_report(&scenario, "").totals.waiting, 0);
}

#[test]
fn each_kind_of_refusal_counts_once_and_already_done_does_not_count() {
    let mut scenario = Scenario::at_version_3();
    scenario.grants(0, acquire(ALICE, "db"));
    scenario.refuses(0, acquire(BOB, "db"));
    assert!(scenario.does_many(0, &acquire_many(BOB, &["a", "db"])).is_err());
    scenario.queues(0, acquire(BOB, "db").wait_ms(100));
    scenario.queues(0, acquire(CAROL, "db").wait_ms(9_000));
    scenario.refuses(200, acquire(CAROL, "db"));
    scenario.grants(200, acquire(ALICE, "daily").once_ms(DAY_MS));
    scenario.does(200, &release(ALICE, "daily").done()).unwrap();
    scenario.refuses(200, acquire(BOB, "daily").once_ms(DAY_MS));
    let lock_report = lock_report(&scenario, "");
    assert_eq!((names(&lock_report.contended), lock_report.totals.refused), (vec!["db"], 4));
    assert_eq!(lock_report.contended[0].last_refusal, Some((Owner::new("carol").unwrap(), 0)));
}

#[test]
fn a_refusal_keeps_a_lock_contended_until_the_hold_that_caused_it_ends() {
    let mut scenario = Scenario::at_version_3();
    scenario.grants(0, acquire(ALICE, "nightly").ttl_ms(DAY_MS));
    scenario.refuses(0, acquire(BOB, "nightly"));
    scenario.leap(5 * HOUR_MS);
    let later = lock_report(&scenario, "");
    assert_eq!((later.totals.refused, later.contended[0].stats.refused_during_hold), (0, 1));
    assert_eq!(later.totals.stuck, 0, "one lost race is no trouble");
    scenario.releases(5 * HOUR_MS, release(ALICE, "nightly"));
    scenario.grants(5 * HOUR_MS, acquire(BOB, "nightly"));
    assert_eq!(lock_report(&scenario, "").totals.contended, 0);
}

#[test]
fn one_waiter_of_a_hung_holder_ranks_above_a_long_queue_that_moves() {
    let mut scenario = Scenario::at_version_3();
    scenario.grants(0, acquire(ALICE, "busy").ttl_ms(DAY_MS));
    scenario.grants(0, acquire(ALICE, "hung").ttl_ms(DAY_MS));
    for n in 0..10 {
        scenario.queues(0, acquire(BOB, "busy").token(&n.to_string()).wait_ms(60_000));
    }
    scenario.queues(5_000, acquire(BOB, "hung").wait_ms(60_000));
    scenario.releases(20_000, release(ALICE, "busy"));
    let lock_report = lock_report(&scenario, "");
    assert_eq!((names(&lock_report.contended), lock_report.totals.stuck), (vec!["hung", "busy"], 1));
    let progress = scenario.table.scan(scenario.table.now()).progress(1, |_| 0)[0];
    assert_eq!((progress.no_progress_ms, progress.longest_wait_ms), (15_000, 20_000));
}

#[test]
fn a_lock_that_keeps_refusing_acquires_is_stuck_until_the_attempts_stop() {
    let mut scenario = Scenario::at_version_3();
    scenario.grants(0, acquire(ALICE, "cron").ttl_ms(DAY_MS));
    for (at, stuck) in [(0, 0), (20_000, 0), (MINUTE_MS, 1)] {
        scenario.refuses(at, acquire(BOB, "cron"));
        assert_eq!(lock_report(&scenario, "").totals.stuck, stuck, "{at}");
    }
    scenario.leap(HOUR_MS);
    assert_eq!(lock_report(&scenario, "").totals.stuck, 0);
}

#[test]
fn a_dead_host_is_one_row_before_and_after_its_holds_expire() {
    let mut scenario = Scenario::at_version_3();
    for n in 0..100 {
        scenario.grants(
            0,
            acquire(ALICE, &format!("job/{n}")).owner(["web-1:7", "web-1:8"][n % 2]).ttl_ms(10_000),
        );
    }
    for (at, overdue, lost) in [(6_000, 100, 0), (11_000, 0, 100)] {
        scenario.tick(at);
        let lock_report = lock_report(&scenario, "");
        let rows: Vec<_> = lock_report.hosts.iter().map(|row| (&*row.host, row.overdue, row.lost)).collect();
        assert_eq!((rows, lock_report.totals.overdue), (vec![("web-1", overdue, lost)], overdue));
    }
}

#[test]
fn the_colons_of_an_ipv6_address_do_not_end_a_host() {
    for (label, host) in [
        ("web-1:42:7", "web-1"),
        ("redis@10.0.0.1", "redis@10.0.0.1"),
        ("redis@2001:db8::5", "redis@2001:db8::5"),
        ("redis@::1", "redis@::1"),
        ("2001:db8::5:54321", "2001:db8::5"),
        ("[2001:db8::5]:42", "[2001:db8::5]"),
    ] {
        assert_eq!((host_of(label), covers_owner(host, label)), (host, true));
    }
    for part in ["redis@2001", "redis@2001:db8", "redis@2001:db8::5"] {
        assert!(!covers_owner(part, "redis@2001:db8::5:1"), "{part}");
    }
}

#[test]
fn a_search_finds_parts_of_names_and_of_owners_in_any_case() {
    let mut scenario = Scenario::at_version_3();
    scenario.grants(0, acquire(ALICE, "nightly-Invoices").owner("web-1:42"));
    scenario.queues(0, acquire(BOB, "nightly-Invoices").wait_ms(9_000));
    scenario.grants(0, acquire(ALICE, "Ärger").owner("web-10:42"));
    for text in ["invoices", "B-1:", "bob"] {
        assert_eq!(names(&search(&scenario, text).contended), ["nightly-Invoices"], "{text}");
    }
    assert_eq!(names(&search(&scenario, "ärg").locks), ["Ärger"]);
    let of_host = query("", Criteria { owner: Owner::new("web-1").ok(), ..Criteria::default() });
    assert_eq!(names(&ask(&scenario.table, &of_host).locks), ["nightly-Invoices"]);
}

#[test]
fn a_search_counts_every_loss_that_it_lists() {
    let mut scenario = Scenario::at_version_3();
    for name in ["job", "unrelated"] {
        scenario.grants(0, acquire(ALICE, name).ttl_ms(100));
    }
    scenario.grants(200, acquire(BOB, "job"));
    let found = search(&scenario, "bob");
    assert_eq!((found.locks[0].stats.lost, &*found.hosts[0].host, found.hosts[0].lost), (1, "alice", 1));
    assert_eq!((found.totals.lost, found.losses_total), (1, 1));
}

#[test]
fn a_lock_shows_and_sorts_by_the_expiry_of_its_overdue_reader() {
    let mut scenario = Scenario::at_version_3();
    scenario.grants(0, acquire(ALICE, "readers").shared().ttl_ms(10_000));
    scenario.grants(0, acquire(BOB, "readers").shared().ttl_ms(30_000));
    scenario.grants(0, acquire(CAROL, "single").ttl_ms(28_000));
    let page = ReportPage { order: Order::Expiry, is_reversed: false, after: None, limit: 2 };
    let by_expiry = ReportQuery { page, ..query("", Criteria::default()) };
    for (at, expected) in [
        (8_000, [("readers", Some(10_000)), ("single", Some(20_000))]),
        (16_000, [("single", Some(12_000)), ("readers", Some(14_000))]),
    ] {
        scenario.renews(at, renew(ALICE, "readers"));
        let rows = ask(&scenario.table, &by_expiry).locks;
        assert_eq!(rows.iter().map(|row| (&*row.name, row.expires_in_ms)).collect::<Vec<_>>(), expected);
    }
}

#[test]
fn prefixes_are_counted_one_segment_at_a_time_and_overlapping_ranges_once() {
    let mut scenario = Scenario::at_version_3();
    for name in ["a", "a/1", "a/b/1", "a/b/2", "a:1", "z/1"] {
        scenario.grants(0, acquire(ALICE, name));
    }
    scenario.refuses(0, acquire(BOB, "z/1"));
    let children = |prefix| {
        let prefixes = lock_report(&scenario, prefix).prefixes.into_iter();
        prefixes.map(|(child, totals)| format!("{child} {}", totals.held)).collect::<Vec<_>>()
    };
    assert_eq!(children(""), ["z/ 1", "a/ 3", "a: 1"]);
    assert_eq!(children("a/"), ["a/b/ 2"]);
    let ranges =
        vec![NameRange::Name("a/1".into()), NameRange::Prefix("a/".into()), NameRange::Name("a".into())];
    let filter = Filter::new(ranges, Criteria::default());
    assert_eq!(
        ask(&scenario.table, &ReportQuery { filter, ..query("", Criteria::default()) }).totals.held,
        4
    );
}

#[test]
fn counts_and_losses_survive_event_eviction_and_a_snapshot_for_an_hour() {
    let mut scenario = Scenario::at_version_3();
    scenario.grants(0, acquire(ALICE, "jobs/lost").ttl_ms(1_000));
    scenario.queues(500, acquire(BOB, "jobs/lost").ttl_ms(DAY_MS).wait_ms(9_000));
    let flood: Vec<_> =
        (0..EVENTS_KEPT).map(|n| acquire(CAROL, &format!("jobs/x/{n}")).ttl_ms(DAY_MS)).collect();
    scenario.do_together(70_000, &flood);
    let table = restored(&scenario.table);
    for prefix in ["", "jobs/"] {
        let lock_report = ask(&table, &query(prefix, Criteria::default()));
        let [.., first, second] = lock_report.timeline.steps;
        assert_eq!((first.grants, first.losses, second.grants), (2, 1, EVENTS_KEPT as u64));
        assert_eq!((first.waited.longest_ms, first.held.longest_ms), (500, 1_000));
        assert_eq!((lock_report.covers_ms, lock_report.timeline.covers_ms), (HOUR_MS, HOUR_MS));
    }
    let found = search(&scenario, "lost");
    assert_eq!(
        (found.totals.lost, found.losses[0].owner.as_str(), found.losses[0].is_held),
        (1, "alice", true)
    );
    assert_eq!((found.covers_ms, found.timeline.covers_ms), (HOUR_MS, 0), "its grants come from the events");
    let later = table.scan(ClusterTime(HOUR_MS + 1_000)).lock_report(&query("", Criteria::default()));
    assert_eq!((later.totals.lost, later.losses_total), (0, 0));
}

#[test]
fn a_flood_of_refused_names_keeps_the_total_and_the_hung_lock_and_reports_no_coverage() {
    let mut scenario = Scenario::at_version_3();
    scenario.grants(0, acquire(ALICE, "hung"));
    scenario.refuses(0, acquire(BOB, "hung"));
    let flood = report(1, (0..3 * LOCKS_COUNTED_MAX).map(|n| format!("{n}/x")), 7);
    for _repeat in 0..2 {
        scenario.leader_does(1_000, flood.clone()).unwrap();
    }
    let lock_report = lock_report(&scenario, "");
    assert_eq!((lock_report.totals.refused, lock_report.covers_ms), (3 * LOCKS_COUNTED_MAX as u64 + 8, 0));
    assert_eq!(lock_report.contended[0].name, "hung");
    assert!(lock_report.totals.locks <= LOCKS_COUNTED_MAX as u64);
}

#[test]
fn replicas_with_different_counts_report_the_gap_and_agree_from_version_3_on() {
    let mut scenario = Scenario::at_version_2();
    scenario.grants(0, acquire(ALICE, "db"));
    scenario.refuses(0, acquire(BOB, "db"));
    let mut restarted = Scenario::at_version_2();
    restarted.table = restored(&scenario.table);
    assert_eq!((lock_report(&scenario, "").totals.refused, lock_report(&restarted, "").covers_ms), (1, 0));
    for scenario in [&mut scenario, &mut restarted] {
        scenario.leader_does(1_000, Op::RaiseVersion { to: ClusterVersion::THIRD }).unwrap();
    }
    assert_eq!(scenario.table.digest(), restarted.table.digest());
}

#[test]
fn listing_an_owners_attempts_skips_newer_holds_and_forbidden_locks() {
    let mut scenario = Scenario::at_version_3();
    let fences = ["a/1", "b/1", "a/2", "a/3"]
        .map(|name| scenario.grants(0, acquire(ALICE, name).owner("host:1")).fence);
    scenario.queues(0, acquire(BOB, "a/1").owner("host:2").wait_ms(9_000));
    let of_host = query("", Criteria { owner: Owner::new("host").ok(), ..Criteria::default() }).filter;
    let scan = scenario.table.scan(ClusterTime(0));
    let found = scan.attempts(&of_host, fences[2], &[NameRange::Prefix("a/".into())], 1);
    assert_eq!((found.holds.len(), found.holds_total, found.waits_total, found.skipped), (1, 2, 1, 1));
    assert_eq!(scan.attempts(&of_host, Fence::MAX, &[NameRange::ALL], 1).highest_fence, Some(fences[3]));
}

#[test]
fn the_holds_of_a_host_show_which_of_its_processes_still_renew() {
    let mut scenario = Scenario::at_version_3();
    let hold = |name| acquire(ALICE, name).owner(&format!("host:{name}")).ttl_ms(9_000);
    for action in [hold("1"), hold("2"), hold("3").max_hold_ms(60_000), hold("4").max_hold_ms(9_000)] {
        scenario.grants(0, action);
    }
    for name in ["2", "3", "4"] {
        scenario.renews(4_000, renew(ALICE, name));
    }
    scenario.grants(4_000, hold("5"));
    let of_host = query("", Criteria { owner: Owner::new("host").ok(), ..Criteria::default() }).filter;
    let found = |limit| {
        scenario.table.scan(ClusterTime(5_000)).attempts(&of_host, Fence::MAX, &[NameRange::ALL], limit)
    };
    let states: Vec<_> = found(9).holds.iter().map(|hold| hold.renewal).collect();
    let renewed = RenewalState::Renewed { ago_ms: 1_000 };
    assert_eq!(
        states,
        [RenewalState::Overdue, renewed, renewed, RenewalState::Unknown, RenewalState::NotDue]
    );
    assert_eq!((found(1).renewed_total, found(1).overdue_total), (2, 1));
}
