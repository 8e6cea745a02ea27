use base::config::Sources;
use protocol::TopicId;
use storage::trash::{Certainty, TrashReason};

use super::*;
use crate::log_dirs::fate::tests::{Cluster, DELETED_AT, LOCAL, NEW, OLD, log};

const DAY_MS: i64 = 86_400_000;
const MIB: u64 = 1 << 20;
const NOW: Timestamp = Timestamp(2000);

/// An entry of 10 MiB. Its number is its id and its time.
fn entry(number: u8, topic_id: TopicId, reason: TrashReason) -> TrashEntry {
    TrashEntry {
        id: Uuid([number; 16]),
        path: "entry".into(),
        partition: log("t"),
        topic_id,
        reason,
        time: Some(Timestamp(number.into())),
        opened_at: None,
        bytes: 10 * MIB,
        extent: None,
        open_transactions: Vec::new(),
        certainty: Certainty::Unverified,
    }
}

fn list(cluster: &Cluster, is_open: bool, entries: Vec<TrashEntry>) -> Vec<ListedEntry> {
    let sets = vec![format!("node.id={LOCAL}")];
    let sources = Sources { sets, hostname: "localhost".to_owned(), ..Sources::default() };
    let config = Arc::new(BrokerConfig::load(&sources).unwrap().config);
    let policy = Policy::new(cluster.image(), config, Box::new(move |_| is_open));

    let judge = |entry: TrashEntry| ListedEntry { standing: policy.standing(&entry), entry };
    entries.into_iter().map(judge).collect()
}

/// A volume of 1,000 MiB with a reserve of 100 MiB.
fn volume(free_mib: u64) -> Volume {
    Volume {
        space: Space { total: 1000 * MIB, free: free_mib * MIB, used: (1000 - free_mib) * MIB },
        percent_max: 67,
        thresholds: Thresholds { produce: 100 * MIB, replication: 25 * MIB },
        inodes: InodeLevel::AMPLE,
        failed_writes: FailedWrites::None,
        has_pending_removals: false,
    }
}

/// The numbers of the entries that leave, with their causes.
fn leaving(listed: &[ListedEntry], now: Timestamp, volume: &Volume) -> Vec<(u8, EraseCause)> {
    let decided = decide(listed, now, volume).into_iter();
    decided.map(|(one, cause)| (one.entry.id.0[0], cause)).collect()
}

fn last_copies() -> Vec<ListedEntry> {
    let entries = (1..=3).map(|number| entry(number, OLD, TrashReason::LossyTruncation));
    list(&Cluster::new(), false, entries.collect())
}

#[test]
fn only_the_controller_expires_a_topic_that_can_be_undeleted() {
    let entries = || vec![entry(1, OLD, TrashReason::TopicDeleted)];
    let deleted = Cluster::new().create("t", OLD, &[1]).delete(OLD);

    let restorable = list(&deleted, false, entries());
    assert_eq!(restorable[0].standing.expires_at, Some(Timestamp(DELETED_AT.0 + DAY_MS)));
    assert_eq!(leaving(&restorable, Timestamp(9 * DAY_MS), &volume(900)), []);

    let purged = list(&deleted.purge(OLD), false, entries());
    assert_eq!(leaving(&purged, Timestamp(0), &volume(900)), [(1, EraseCause::TopicPurged)]);

    let forgotten = list(&Cluster::new(), false, entries());
    assert_eq!(leaving(&forgotten, Timestamp(DAY_MS), &volume(900)), []);
    assert_eq!(
        leaving(&forgotten, Timestamp(DAY_MS + 1), &volume(900)),
        [(1, EraseCause::Expired)]
    );
}

#[test]
fn last_copies_expire_after_a_week_and_others_never_leave() {
    let week = Timestamp(7 * DAY_MS + 1);
    assert_eq!(leaving(&last_copies(), week, &volume(900)), [(1, EraseCause::Expired)]);

    let timeless = TrashEntry { time: None, ..entry(1, OLD, TrashReason::LossyTruncation) };
    let entries =
        vec![timeless, entry(2, OLD, TrashReason::Stray), entry(3, OLD, TrashReason::Kept)];
    let full = Volume { failed_writes: FailedWrites::Lasting, ..volume(0) };
    assert_eq!(leaving(&list(&Cluster::new(), false, entries), Timestamp(i64::MAX), &full), []);
}

#[test]
fn deleted_topics_yield_first_and_oldest_first() {
    let entries = vec![
        entry(1, OLD, TrashReason::TornTail),
        entry(3, OLD, TrashReason::TopicDeleted),
        entry(2, NEW, TrashReason::TopicDeleted),
    ];
    let listed = list(&Cluster::new(), false, entries);

    assert_eq!(leaving(&listed, NOW, &volume(340)), []);
    assert_eq!(leaving(&listed, NOW, &volume(330)), [(2, EraseCause::VolumeLimit)]);

    let unlimited = Volume { percent_max: 100, ..volume(70) };
    let both = [(2, EraseCause::DiskFull), (3, EraseCause::DiskFull)];
    assert_eq!(
        leaving(&listed, NOW, &unlimited),
        both,
        "the last copy waits for a new measurement"
    );
}

#[test]
fn last_copies_yield_only_as_far_as_that_keeps_writes_going() {
    let count = |volume: Volume| leaving(&last_copies(), NOW, &volume).len();
    assert_eq!(leaving(&last_copies(), NOW, &volume(99)), [(1, EraseCause::DiskFull)]);
    assert_eq!([100, 85, 70].map(volume).map(count), [0, 2, 3]);
    assert_eq!(count(volume(69)), 0, "producers are refused either way");
    assert_eq!(count(volume(20)), 1, "replication can resume");
    assert_eq!(count(Volume { has_pending_removals: true, ..volume(99) }), 0);
}

#[test]
fn failed_write_costs_a_last_copy_only_if_the_lack_of_space_is_confirmed() {
    let failing = |failed_writes, free_mib| Volume {
        failed_writes,
        thresholds: Thresholds { produce: 0, replication: 0 },
        ..volume(free_mib)
    };
    let count = |volume: Volume| leaving(&last_copies(), NOW, &volume).len();
    assert_eq!(count(failing(FailedWrites::None, 0)), 0);
    assert_eq!(count(failing(FailedWrites::Recent, 0)), 2);
    assert_eq!(count(failing(FailedWrites::Recent, 900)), 0);
    assert_eq!(count(failing(FailedWrites::Lasting, 900)), 2);

    let deleted = list(&Cluster::new(), false, vec![entry(1, OLD, TrashReason::TopicDeleted)]);
    let passing = failing(FailedWrites::Recent, 900);
    assert_eq!(leaving(&deleted, NOW, &passing), [(1, EraseCause::DiskFull)]);
}

#[test]
fn entry_stays_until_its_replica_has_a_log() {
    let (late, full) = (Timestamp(i64::MAX), volume(95));
    let undeleted = Cluster::new().restore("u", OLD, Uuid::ZERO);
    let entries = || vec![entry(1, OLD, TrashReason::TopicDeleted)];
    assert_eq!(leaving(&list(&undeleted, false, entries()), late, &full), []);
    assert_eq!(list(&undeleted, true, entries())[0].standing.class, TrashClass::PossibleLastCopy);

    let adopted = Cluster::new().restore("u", NEW, Uuid([1; 16]));
    let entries = || vec![entry(1, OLD, TrashReason::TornTail)];
    assert_eq!(leaving(&list(&adopted, false, entries()), late, &full), []);
    assert_eq!(leaving(&list(&adopted, true, entries()), late, &full), [(1, EraseCause::Expired)]);
}

#[test]
fn oldest_entries_leave_beyond_the_limit_on_their_number() {
    let entries = [
        vec![entry(2, OLD, TrashReason::Stray); ENTRIES_MAX - 1],
        vec![entry(3, OLD, TrashReason::TopicDeleted), entry(4, OLD, TrashReason::TopicDeleted)],
    ];
    let listed = list(&Cluster::new(), false, entries.concat());
    assert_eq!(leaving(&listed, NOW, &volume(900)), [(3, EraseCause::EntryLimit)]);
}

#[test]
fn before_the_first_image_entries_yield_only_to_the_controllers_store() {
    let config = BrokerConfig::load(&Sources::default()).unwrap().config;
    let leaving = |reasons: &[TrashReason], free_mib: u64, reserve_mib: u64| -> Vec<u8> {
        let entries = (1..).zip(reasons).map(|(number, reason)| entry(number, OLD, *reason));
        let space = volume(free_mib).space;
        let decided =
            decide_for_store(entries.collect(), &config, space, reserve_mib * MIB, u64::MAX);
        decided.iter().map(|entry| entry.id.0[0]).collect()
    };
    let (deleted, tail) = (TrashReason::TopicDeleted, TrashReason::TornTail);

    assert!(leaving(&[tail, deleted, deleted], 25, 25).is_empty());
    assert_eq!(leaving(&[tail, deleted, deleted], 20, 25), [2]);
    assert_eq!(leaving(&[deleted, deleted, deleted], 0, 0), [1, 2]);
    assert_eq!(leaving(&[TrashReason::Stray, tail, tail], 20, 25), [2]);
}

#[test]
fn entries_give_up_their_inodes_one_at_a_time() {
    let with_inodes =
        |free| Volume { inodes: InodeLevel { free, produce: 100, replication: 25 }, ..volume(900) };
    let oldest = [(1, EraseCause::DiskFull)];

    let entries = (1..=2).map(|number| entry(number, OLD, TrashReason::TopicDeleted));
    let deleted = list(&Cluster::new(), false, entries.collect());
    assert_eq!(leaving(&deleted, NOW, &with_inodes(125)), []);
    assert_eq!(leaving(&deleted, NOW, &with_inodes(124)), oldest);

    assert_eq!(leaving(&last_copies(), NOW, &with_inodes(100)), []);
    assert_eq!(leaving(&last_copies(), NOW, &with_inodes(99)), oldest);
    assert_eq!(leaving(&last_copies(), NOW, &with_inodes(50)), [], "produce fails either way");
    assert_eq!(leaving(&last_copies(), NOW, &with_inodes(24)), oldest);

    let removing = Volume { has_pending_removals: true, ..with_inodes(99) };
    assert_eq!(leaving(&last_copies(), NOW, &removing), []);
}

#[test]
fn trash_yields_to_a_store_that_lacks_only_inodes() {
    let config = BrokerConfig::load(&Sources::default()).unwrap().config;
    let count = |free_inodes| {
        let entries = vec![entry(1, OLD, TrashReason::TopicDeleted)];
        decide_for_store(entries, &config, volume(900).space, 25 * MIB, free_inodes).len()
    };
    assert_eq!([count(0), count(100)], [1, 0]);
}

#[test]
fn changed_retention_yields_only_at_the_reserve_and_before_last_copies() {
    let reasons = [TrashReason::LossyTruncation, TrashReason::RetentionLowered];
    let entries = (1..).zip(reasons).map(|(number, reason)| entry(number, OLD, reason));
    let listed = list(&Cluster::new(), false, entries.collect());

    assert_eq!(leaving(&listed, Timestamp(0), &volume(100)), []);
    assert_eq!(leaving(&listed, Timestamp(0), &volume(50)), [(2, EraseCause::DiskFull)]);
    assert_eq!(leaving(&listed, Timestamp(2 + DAY_MS), &volume(900)), [(2, EraseCause::Expired)]);
}

#[test]
fn entry_that_keeps_growing_yields_before_a_later_mistake() {
    let later = entry(2, OLD, TrashReason::RetentionLowered);
    let growing = TrashEntry {
        opened_at: Some(Timestamp(1)),
        ..entry(3, NEW, TrashReason::RetentionLowered)
    };
    let listed = list(&Cluster::new(), false, vec![later, growing]);

    assert_eq!(leaving(&listed, Timestamp(0), &volume(95)), [(3, EraseCause::DiskFull)]);
}
