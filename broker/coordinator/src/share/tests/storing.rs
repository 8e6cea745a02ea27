//! The share coordinator's rules.

use std::collections::BTreeMap;

use protocol::{
    LeaderEpoch, Timestamp,
    api::{
        fetch::EpochEndOffset,
        read_share_group_state::{LogEpoch, StateBatch},
        share_fetch::{ACKNOWLEDGE_ACCEPT as ACCEPT, ACKNOWLEDGE_RELEASE as RELEASE},
    },
    share_record::{ShareSnapshotKey, ShareSnapshotValue},
};

use super::*;
use crate::share::{StateRequest, StateWrite, StoredState, changed_batches, truncation_offset};

#[derive(Default)]
struct Stored(Option<ShareSnapshotValue>);

impl Stored {
    /// Initialized with sequence 10, and read by the leader of epoch 3.
    fn in_use() -> Self {
        let mut stored = Self::default();
        stored.apply(&initialize(10, 0)).unwrap();
        stored.apply(&StateRequest::Read { leader_epoch: LeaderEpoch(3) }).unwrap();
        stored
    }

    fn apply(&mut self, request: &StateRequest) -> Result<(), ErrorCode> {
        self.0 = request
            .decide(self.0.clone(), LeaderEpoch(3), Timestamp(0))
            .map_err(|it| it.error_code)?;
        Ok(())
    }

    fn start_offset(&self) -> Option<i64> {
        self.0.as_ref().map(|value| value.start_offset.0)
    }
}

fn initialize(sequence: i64, start_offset: i64) -> StateRequest {
    StateRequest::Initialize { state_epoch: 1, start_offset: Offset(start_offset), sequence }
}

fn write(leader_epoch: i32, (start_offset, batches): (Offset, Vec<StateBatch>)) -> StateRequest {
    StateRequest::Write(StateWrite {
        state_epoch: 1,
        leader_epoch: LeaderEpoch(leader_epoch),
        start_offset,
        batches,
        ..StateWrite::default()
    })
}

#[test]
fn late_and_repeated_writes_change_nothing() {
    let mut queue = Queue::new(1, 10);
    queue.fetch("a", 6);
    queue.acknowledge("a", &[(1..4, &[ACCEPT, RELEASE, RELEASE])]).unwrap();
    let early = write(3, queue.partition.to_stored());
    queue.fetch("b", 1);
    queue.settle("b", 2..3, ACCEPT);
    queue.acknowledge("a", &[(0..1, &[ACCEPT]), (5..6, &[ACCEPT])]).unwrap();
    let mut stored = Stored::in_use();
    stored.apply(&write(3, queue.partition.to_stored())).unwrap();
    let latest = stored.0.clone().unwrap();
    stored.apply(&early).unwrap();
    assert_eq!(stored.0.as_ref(), Some(&latest));
    assert_eq!((latest.start_offset, latest.delivery_complete_count), (Offset(3), 1));

    // KAFKA-18494: offset 4 was only acquired, so no batch covers it.
    queue.partition =
        SharePartition::load(latest.start_offset, &latest.state_batches, &queue.config);
    assert_eq!(queue.fetch("c", 3), [(3, 3, 2), (4, 4, 1), (6, 6, 1)]);
}

#[test]
fn only_the_leader_that_has_read_the_current_state_may_write() {
    let (mut stored, progress) = (Stored::in_use(), || (Offset(5), Vec::new()));
    for epoch in [2, 4] {
        assert_eq!(stored.apply(&write(epoch, progress())), Err(ErrorCode::FencedLeaderEpoch));
    }
    let stale_read = StateRequest::Read { leader_epoch: LeaderEpoch(2) };
    assert_eq!(stored.apply(&stale_read), Err(ErrorCode::FencedLeaderEpoch));
    stored.apply(&initialize(11, 2)).unwrap();
    assert_eq!(stored.apply(&write(3, progress())), Err(ErrorCode::FencedStateEpoch));
    assert_eq!(Stored::default().apply(&write(3, progress())), Err(ErrorCode::InvalidRequest));
}

#[test]
fn late_or_repeated_change_of_the_group_coordinator_keeps_the_progress() {
    let mut stored = Stored::in_use();
    stored.apply(&write(3, (Offset(5), Vec::new()))).unwrap();
    stored.apply(&initialize(10, 0)).unwrap();
    for late in [initialize(9, 0), StateRequest::Delete { sequence: 9 }] {
        assert_eq!(stored.apply(&late), Err(ErrorCode::FencedStateEpoch));
    }
    assert_eq!(stored.start_offset(), Some(5));
    stored.apply(&StateRequest::Delete { sequence: 11 }).unwrap();
    assert_eq!(stored.start_offset(), None);
}

#[test]
fn extreme_offsets_in_a_write_do_not_panic() {
    let batch = |first, last| StateBatch {
        first_offset: Offset(first),
        last_offset: Offset(last),
        delivery_state: 2,
        delivery_count: i16::MAX,
    };
    let batches = vec![batch(7, 3), batch(i64::MIN, i64::MIN), batch(1, i64::MAX)];
    let mut stored = Stored::in_use();
    stored.apply(&write(3, (Offset(i64::MIN), batches))).unwrap();
    assert_eq!(stored.0.unwrap().delivery_complete_count, i32::MAX);
}

#[test]
fn acknowledgement_stores_bytes_that_do_not_grow_with_the_state() {
    let mut queue = Queue::new(1, 2000);
    queue.config.unfinished_max = 2000;
    queue.fetch("a", 2000);
    let (key, mut stored, mut bytes) = (ShareSnapshotKey::default(), Stored::in_use(), 0);
    let (mut log, mut sent) = (BTreeMap::new(), Vec::new());
    let read = |log: &BTreeMap<_, _>| {
        StoredState::read(&key, |key| Ok::<_, ()>(log.get(key).cloned().flatten()))
            .unwrap()
            .unwrap()
    };
    for offset in (1..2000).step_by(2) {
        queue.settle("a", offset..offset + 1, ACCEPT);
        let (start_offset, batches) = queue.partition.to_stored();
        stored.apply(&write(3, (start_offset, changed_batches(&sent, &batches)))).unwrap();
        let records = read(&log).records_for(stored.0.as_ref());
        bytes += records
            .iter()
            .map(|(key, value)| key.len() + value.as_deref().map_or(0, <[u8]>::len))
            .sum::<usize>();
        log.extend(records);
        assert_eq!(read(&log).value.unwrap().state_batches, batches);
        sent = batches;
    }
    assert!(bytes / 1000 < 300, "{bytes}");
    log.extend(read(&log).records_for(None));
    assert!(log.values().all(Option::is_none));
}

#[test]
fn state_is_truncated_where_its_log_diverges() {
    let log_epochs = [(1, 0), (2, 50)]
        .map(|(epoch, start)| LogEpoch { epoch: LeaderEpoch(epoch), start_offset: Offset(start) });
    let state = ShareSnapshotValue {
        start_offset: Offset(80),
        log_epochs: log_epochs.into(),
        ..Default::default()
    };
    let with_last_epoch = |epoch, end| {
        let end_of =
            |_| Ok::<_, ()>(EpochEndOffset { epoch: LeaderEpoch(epoch), end_offset: Offset(end) });
        truncation_offset(&state, end_of).unwrap()
    };
    assert_eq!(with_last_epoch(2, 80), None);
    assert_eq!(with_last_epoch(2, 70), Some(Offset(70)));
    assert_eq!(with_last_epoch(1, 40), Some(Offset(40)));
    // KIP-279: the new leader has records of epoch 1 that the leader of epoch 2 never had.
    assert_eq!(with_last_epoch(1, 90), Some(Offset(50)));
}

#[test]
fn truncation_lowers_the_start_offset_once() {
    let mut stored = Stored::in_use();
    stored.apply(&write(3, (Offset(80), Vec::new()))).unwrap();
    let truncate = StateRequest::Write(StateWrite {
        state_epoch: 1,
        leader_epoch: LeaderEpoch(3),
        truncate_to: Some(Offset(50)),
        ..StateWrite::default()
    });
    stored.apply(&truncate).unwrap();
    assert_eq!(stored.start_offset(), Some(50));
    assert_eq!(stored.apply(&truncate), Err(ErrorCode::FencedStateEpoch));
}
