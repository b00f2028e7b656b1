//! Each planted bug is found within a bounded number of seeds. With `--nocapture` each test prints how.

use holdfast_core::planted::{Bug, plant};
use holdfast_simulation::{Plan, Profile, simulate};

/// The maximum number of seeds to try. About one seed in a hundred finds a rare bug, and any timing change alters which
/// ones do.
const SEEDS_MAX: u64 = 1_000;

macro_rules! found {
    ($($test:ident: $bug:ident in $profile:ident;)*) => {
        $(
            #[test]
            fn $test() {
                find(Bug::$bug, Profile::$profile);
            }
        )*

        #[test]
        fn every_bug_has_its_test() {
            let tested = [$(Bug::$bug),*];
            let forgotten: Vec<_> = Bug::ALL.into_iter().filter(|bug| !tested.contains(bug)).collect();
            assert_eq!(forgotten, []);
        }
    };
}

found! {
    a_fence_counter_reset_by_a_snapshot_is_found: FenceResetBySnapshot in Storage;
    a_fence_counter_kept_only_in_memory_is_found: FenceKeptInMemory in Storage;
    a_waiter_lost_in_a_snapshot_is_found: WaiterLostInSnapshot in Storage;
    an_unsynced_vote_is_found: VoteNotSynced in Storage;
    a_log_write_acknowledged_before_its_sync_is_found: LogAcknowledgedBeforeSync in Storage;
    a_purge_beyond_the_snapshot_is_found: PurgeBeyondSnapshot in Storage;
    a_snapshot_installed_during_an_apply_is_found: SnapshotInstalledAmidApply in Storage;
    a_lease_measured_by_the_wall_clock_is_found: LeaseJudgedByWallClock in Mixed;
    a_deposed_leader_that_expires_leases_is_found: DeposedLeaderExpires in Network;
    a_stale_read_at_an_old_leader_is_found: OldLeaderReadsStale in Network;
    a_claim_that_no_leader_confirms_is_found: ClaimNotConfirmed in Network;
    a_leader_whose_clock_starts_at_zero_is_found: LeaderClockFromZero in Mixed;
    an_unclaimed_grant_that_is_never_taken_back_is_found: UnclaimedNeverTakenBack in Network;
    a_renewal_acknowledged_before_its_commit_is_found: RenewalAnsweredBeforeCommit in Network;
    an_unknown_outcome_reported_as_no_effect_is_found: UnknownTakenForNoEffect in Mixed;
    a_batch_that_gives_all_commands_the_last_deadline_is_found: LastDeadlineForAll in Mixed;
    permits_lost_in_a_snapshot_are_found: PermitsLostInSnapshot in Storage;
    a_limit_lost_in_a_snapshot_is_found: LimitLostInSnapshot in Storage;
    a_missed_deadlock_through_a_multi_lock_attempt_is_found: CyclesThroughManyUnseen in Mixed;
    a_hand_over_that_keeps_the_old_leader_is_found: HandOverKeepsOldLeader in Mixed;
    an_event_lost_in_a_snapshot_is_found: EventLostInSnapshot in Storage;
    an_event_repeated_after_a_snapshot_is_found: EventRepeatedAfterSnapshot in Storage;
    skipped_events_at_the_end_of_an_entry_are_found: RestOfEntrySkipped in Mixed;
    a_force_release_that_ignores_the_fence_is_found: ForceIgnoresFence in Mixed;
    a_lock_delay_lost_in_a_snapshot_is_found: DelayLostInSnapshot in Storage;
    a_completed_run_lost_in_a_snapshot_is_found: DoneLostInSnapshot in Storage;
    a_bootstrap_without_all_members_is_found: FoundedWithoutAll in Operator;
    admitting_an_older_copy_of_a_data_directory_is_found: OlderCopyLetIn in Operator;
    a_refusal_forgotten_after_a_restart_is_found: RefusalForgotten in Operator;
    fences_that_start_at_one_in_every_cluster_are_found: FencesBeginAtOne in Operator;
    admitting_a_node_of_another_cluster_is_found: OtherClusterLetIn in Recovery;
    an_unreported_second_cluster_is_found: OtherClusterUnreported in Recovery;
    a_recovery_that_ignores_live_voters_is_found: RecoveryIgnoresLiveVoters in Recovery;
    a_restored_cluster_whose_fences_ignore_the_clock_is_found: RestoredClusterSkipsClock in Recovery;
    slots_lost_in_a_snapshot_are_found: SlotsLostInSnapshot in Storage;
    holds_left_without_slots_by_an_upgrade_are_found: ExistingHoldsGetNoSlots in Mixed;
    a_redis_lock_granted_during_a_native_hold_is_found: KeyIgnoresLock in Keys;
    a_removed_key_that_grants_no_waiter_is_found: KeyLeavesWaiters in Keys;
    a_key_read_without_a_read_index_is_found: KeyReadNotConfirmed in Keys;
    a_key_ttl_lost_in_a_snapshot_is_found: KeyTtlLostInSnapshot in Keys;
    a_late_upstream_reply_that_is_passed_on_is_found: ForwardedAnswerNotConfirmed in Upstream;
}

fn find(bug: Bug, profile: Profile) {
    for seed in 1..=SEEDS_MAX {
        plant(Some(bug));
        let report = simulate(&Plan::of(seed, profile));
        plant(None);
        if let Some(violation) = report.violations.first() {
            println!("| `{bug:?}` | {} | {seed} | {profile} | {:.300}", violation.invariant, violation.what);
            return;
        }
    }
    panic!("{bug:?} was not found within {SEEDS_MAX} seeds of the profile {profile}");
}
