//! Histories of one record that the checks must accept or refuse.

use protocol::{
    PartitionIndex,
    api::share_fetch::{
        ACKNOWLEDGE_ACCEPT, ACKNOWLEDGE_RELEASE, ACKNOWLEDGE_RENEW, AcquiredRecords,
    },
};

use super::*;
use crate::{
    property::{DELIVERY_COUNTS, NO_DELIVERY_AFTER_ACCEPT, ONE_RECORD_HOLDER},
    workload::queue::history::{Fetch, PartitionReply},
};

const RECORD: Position = (PartitionIndex(0), Offset(0));

/// A request in leader epoch 1 that takes a second. Locks last 30 seconds.
fn exchange(session: usize, second: u64, partition: PartitionReply) -> Exchange {
    let partition = PartitionReply { leader_epoch: Some(LeaderEpoch(1)), ..partition };
    let (at, partitions) = (Duration::from_secs(second + 1), [(RECORD.0, partition)].into());
    let reply = Some(Reply { at, partitions, ..Reply::default() });
    Exchange { session, sent_at: Duration::from_secs(second), reply, ..Exchange::default() }
}

fn delivery(session: usize, second: u64, delivery_count: i16) -> Exchange {
    let range = AcquiredRecords { first_offset: RECORD.1, last_offset: RECORD.1, delivery_count };
    let (acquired, values) = (vec![range], [(RECORD.1, None)].into());
    let fetch = Some(Fetch { partitions: [RECORD.0].into(), ..Fetch::default() });
    let partition = PartitionReply { acquired, values, ..Default::default() };
    Exchange { fetch, ..exchange(session, second, partition) }
}

fn heartbeat(session: usize, second: u64) -> Exchange {
    exchange(session, second, PartitionReply::default())
}

fn ack(session: usize, second: u64, kind: i8) -> Exchange {
    Exchange { acknowledgements: [(RECORD, kind)].into(), ..heartbeat(session, second) }
}

fn lost(exchange: Exchange) -> Exchange {
    Exchange { reply: None, ..exchange }
}

fn violated(history: &[Exchange]) -> Option<&'static str> {
    let topic = "orders".into();
    let model = QueueModel::new(&topic, QueueSettings::DEFAULT, history);
    model.check_deliveries().err().map(|violation| violation.property)
}

#[test]
fn only_a_confirmed_accept_forbids_further_deliveries() {
    let after = |accept| violated(&[delivery(1, 0, 1), accept, delivery(2, 50, 2)]);
    assert_eq!(after(ack(1, 2, ACKNOWLEDGE_ACCEPT)), Some(NO_DELIVERY_AFTER_ACCEPT));
    assert_eq!(after(lost(ack(1, 2, ACKNOWLEDGE_ACCEPT))), None);
    assert_eq!(after(ack(1, 50, ACKNOWLEDGE_ACCEPT)), None, "the requests overlap");
}

#[test]
fn lock_ends_only_by_expiry_release_or_the_end_of_its_session() {
    let then = |between, second| {
        violated(&[delivery(1, 0, 1), between, delivery(2, second, 2), heartbeat(1, 90)])
    };
    assert_eq!(then(heartbeat(1, 2), 10), Some(ONE_RECORD_HOLDER));
    assert_eq!(then(heartbeat(1, 2), 30), None);
    assert_eq!(then(ack(1, 2, ACKNOWLEDGE_RELEASE), 10), None);
    assert_eq!(then(ack(1, 20, ACKNOWLEDGE_RENEW), 40), Some(ONE_RECORD_HOLDER));
    assert_eq!(violated(&[delivery(1, 0, 1), delivery(2, 10, 2)]), None);
}

#[test]
fn count_rises_by_one_for_each_fetch_that_can_have_had_the_record() {
    assert_eq!(violated(&[delivery(1, 0, 1), delivery(2, 40, 1)]), Some(DELIVERY_COUNTS));
    assert_eq!(violated(&[delivery(1, 0, 1), delivery(2, 40, 3)]), Some(DELIVERY_COUNTS));
    assert_eq!(violated(&[delivery(1, 0, 1), lost(delivery(3, 5, 2)), delivery(2, 40, 3)]), None);
}
