use archive::Blob;
use protocol::{Offset, Uuid};

use super::*;
use crate::{
    create::partition::tests::{bounds, respond},
    cut::LogBounds,
};

fn listing(id: u8, partitions: Vec<Result<LogBounds, String>>) -> Bounds {
    let topic = TopicBounds { topic_id: Uuid([id; 16]), replication_factor: 3, partitions };
    Bounds::from([(TopicName::from("orders"), topic)])
}

/// A run whose parent has two partitions of the topic with id 1, each with the offsets 0 and 1.
fn continued() -> Copies {
    let mut copies = Copies::new(Vec::new(), Vec::new());
    copies.aim(&listing(1, vec![Ok(bounds(0, 2)); 2]));
    for task in copies.pending_tasks() {
        respond(&mut task.slot.copy, &[0]);
        task.slot.copy.save_root(|_| Blob { length: 1, ..Blob::default() });
    }
    Copies::new(copies.to_topics(), copies.events())
}

fn summary(notes: &[Note]) -> Vec<String> {
    notes.iter().map(|note| format!("{} {}", note.name, note.subject)).collect()
}

#[test]
fn other_id_or_fewer_partitions_mean_a_recreated_topic() {
    for (id, count, is_recreated) in [(1, 2, false), (0, 2, false), (2, 2, true), (1, 1, true)] {
        let mut copies = continued();
        copies.aim(&listing(id, vec![Ok(bounds(0, 2)); count]));

        assert_eq!(copies.pending_tasks().is_empty(), !is_recreated);
        assert_eq!(summary(&copies.events()) == ["recreated orders"], is_recreated);
    }
}

#[test]
fn offline_partition_keeps_its_copy_and_causes_one_more_cut() {
    let mut copies = continued();
    let offline = listing(1, vec![Ok(bounds(0, 2)), Err("orders-1: no leader".to_owned())]);
    copies.aim(&offline);
    assert!(copies.check_tails().needs_another_cut);

    copies.aim(&offline);
    let verdict = copies.check_tails();
    assert!(!verdict.needs_another_cut && !verdict.has_all_tails());
    assert_eq!(summary(&verdict.notes), ["unavailable orders-1"]);
    assert_eq!(verdict.notes[0].detail, "no leader");

    copies.finish();
    assert_eq!(copies.to_topics(), continued().to_topics());
}

#[test]
fn offline_partition_is_given_up_until_it_has_bounds() {
    let mut copies = continued();
    assert!(copies.given_up().is_empty());

    copies.aim(&listing(1, vec![Ok(bounds(0, 2)), Err("no leader".to_owned())]));
    assert_eq!(copies.given_up(), BTreeSet::from([named(&TopicName::from("orders"), 1)]));

    copies.aim(&listing(1, vec![Ok(bounds(0, 2)); 2]));
    assert!(copies.given_up().is_empty());
}

#[test]
fn transient_fault_is_retried_until_the_timeout() {
    let (mut copies, now, timeout) = (continued(), Instant::now(), Duration::from_secs(30));
    copies.aim(&listing(1, vec![Ok(bounds(0, 2)), Ok(bounds(0, 4))]));

    for (at, pending) in [(now, 1), (now + timeout / 2, 1), (now + timeout, 0)] {
        copies.pending_tasks()[0].slot.on_fault(Fault::Transient("down".to_owned()), at, timeout);
        assert_eq!(copies.pending_tasks().len(), pending);
    }
    assert_eq!(summary(&copies.check_tails().notes), ["unavailable orders-1"]);
}

#[test]
fn topic_that_is_deleted_after_the_cut_needs_another_one() {
    let mut copies = continued();
    copies.aim(&listing(1, vec![Ok(bounds(0, 4)); 2]));
    for task in copies.pending_tasks() {
        task.slot.on_fault(Fault::Changed("deleted".to_owned()), Instant::now(), Duration::MAX);
    }
    assert!(copies.check_tails().needs_another_cut);

    copies.aim(&Bounds::new());
    assert!(copies.check_tails().notes.is_empty());
    copies.finish();
    assert!(copies.to_topics().is_empty());
    assert_eq!(summary(&copies.events()), ["left-out orders"]);
}

#[test]
fn hidden_topic_keeps_its_copy() {
    let mut copies = continued();
    copies.aim(&Bounds::new());
    let listed = copies.listing();
    assert!(listed.is_empty);

    copies.keep_hidden(&listed.unlisted);
    copies.finish();
    assert_eq!(copies.to_topics(), continued().to_topics());
    assert!(copies.events().is_empty());
}

#[test]
fn checkpoint_keeps_one_note_for_repeated_expiries() {
    let mut copies = continued();
    for start in [10, 20, 30] {
        copies.aim(&listing(1, vec![Ok(bounds(0, 2)), Ok(bounds(start, start))]));
        copies = Copies::new(copies.to_topics(), copies.events());
    }

    let notes = copies.events();
    assert_eq!(summary(&notes), ["expired orders-1"]);
    assert_eq!(notes[0].detail.matches(REPEATED).count(), 1);
    assert_eq!(copies.to_topics()[0].partitions[1].start_offset, Offset(30));
}

#[test]
fn configs_that_were_read_survive_a_later_failure() {
    let (mut copies, name) = (continued(), TopicName::from("orders"));
    copies.aim(&listing(1, vec![Ok(bounds(0, 2)); 2]));
    copies.set_configs(&name, Err(Fault::Lasting("refused".to_owned())));
    assert_eq!(summary(&copies.check_tails().notes), ["left-out configs of topic orders"]);

    copies.set_configs(&name, Ok(vec![ConfigValue::default()]));
    copies.set_configs(&name, Err(Fault::Changed("deleted".to_owned())));
    assert!(copies.check_tails().notes.is_empty() && copies.topics_to_describe(false).is_empty());
    assert_eq!(copies.to_topics()[0].configs.len(), 1);
}
