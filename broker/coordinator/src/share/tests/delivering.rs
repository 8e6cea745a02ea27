//! Acquisition, acknowledgements, locks and limits.

use protocol::api::share_fetch::{
    ACKNOWLEDGE_ACCEPT as ACCEPT, ACKNOWLEDGE_REJECT as REJECT, ACKNOWLEDGE_RELEASE as RELEASE,
    ACKNOWLEDGE_RENEW as RENEW,
};

use super::*;

#[test]
fn batch_optimized_rounds_up_to_a_batch_and_record_limit_does_not() {
    let mut queue = Queue::new(5, 10);
    assert_eq!(queue.fetch_with("a", 15, false), [(0, 19, 1)]);
    assert_eq!(queue.fetch("b", 15), [(20, 34, 1)]);
    assert_eq!(queue.fetch_with("c", 1, false), [(35, 39, 1)]);
}

#[test]
fn lowest_available_records_go_first_and_the_start_offset_follows_the_finished_ones() {
    let mut queue = Queue::new(2, 5);
    queue.fetch("a", 4);
    queue.acknowledge("a", &[(0..4, &[ACCEPT, RELEASE, REJECT, RELEASE])]).unwrap();
    assert_eq!(queue.partition.start_offset(), Offset(1));
    assert_eq!(queue.fetch("b", 3), [(1, 1, 2), (3, 3, 2), (4, 4, 1)]);
    queue.acknowledge("b", &[(1..2, &[ACCEPT]), (3..5, &[ACCEPT])]).unwrap();
    assert_eq!(queue.partition.start_offset(), Offset(5));
}

#[test]
fn refused_acknowledgements_change_nothing() {
    let mut queue = Queue::new(1, 10);
    queue.fetch("a", 4);
    queue.fetch("b", 2);
    queue.settle("a", 3..4, ACCEPT);
    let before = format!("{:?}", queue.partition);
    let mut refusal = |second: (Range<i64>, &[i8])| {
        queue.acknowledge("a", &[(0..2, &[ACCEPT]), second]).unwrap_err()
    };
    assert_eq!(refusal((4..5, &[ACCEPT])), ErrorCode::InvalidRecordState);
    assert_eq!(refusal((2..4, &[ACCEPT])), ErrorCode::InvalidRecordState);
    let inverted = Range { start: 3, end: 2 };
    let invalid: [(Range<i64>, &[i8]); 7] = [
        (1..3, &[ACCEPT]),
        (inverted, &[ACCEPT]),
        (6..7, &[ACCEPT]),
        (2..i64::MAX, &[ACCEPT]),
        (2..3, &[]),
        (2..3, &[ACCEPT, ACCEPT]),
        (2..3, &[5]),
    ];
    for batch in invalid {
        assert_eq!(refusal(batch.clone()), ErrorCode::InvalidRequest, "{batch:?}");
    }
    assert_eq!(format!("{:?}", queue.partition), before);
}

#[test]
fn renewal_restarts_the_lock_unless_it_is_disabled() {
    let mut queue = Queue::new(1, 2);
    queue.fetch("a", 2);
    queue.advance(LOCK_DURATION / 2);
    queue.settle("a", 0..1, RENEW);
    assert_eq!(queue.advance(LOCK_DURATION / 2), 1);
    assert_eq!(queue.fetch("b", 2), [(1, 1, 2)]);
    queue.config.allows_renewal = false;
    assert_eq!(queue.acknowledge("a", &[(0..1, &[RENEW])]), Err(ErrorCode::InvalidRecordState));
}

#[test]
fn poison_batch_is_delivered_in_shrinking_parts_until_the_limit() {
    let mut queue = Queue::new(1, 100);
    let mut sizes = Vec::new();
    while queue.partition.start_offset() == Offset(0) {
        let [(first, last, _)] = queue.fetch_with("a", 500, false)[..] else { panic!("one range") };
        sizes.push(last - first + 1);
        queue.partition.release_all(&"a".into(), &queue.config, queue.now);
    }
    assert_eq!(sizes, [100, 100, 100, 50, 1]);
    assert_eq!(queue.partition.start_offset(), Offset(1));
}

#[test]
fn poison_record_takes_no_other_record_along_at_any_delivery_limit() {
    const POISON: i64 = 40;

    for limit in 2..=25 {
        for (batches, size, is_exact) in [(1, 100, false), (10, 10, false), (1, 100, true)] {
            let mut queue = Queue::new(batches, size);
            queue.config.delivery_count_limit = limit;

            // The consumer fails every record of a response that has the poison record.
            let mut accepted = 0;
            loop {
                let acquired = queue.fetch_with("a", 500, is_exact);
                if acquired.is_empty() {
                    break;
                }
                let fails =
                    acquired.iter().any(|(first, last, _)| (*first..=*last).contains(&POISON));
                for (first, last, _) in acquired {
                    queue.settle("a", first..last + 1, if fails { RELEASE } else { ACCEPT });
                    accepted += if fails { 0 } else { last - first + 1 };
                }
            }

            let outcome = (accepted, queue.partition.start_offset());
            assert_eq!(outcome, (99, Offset(100)), "limit {limit}, batches of {size}");
        }
    }
}

#[test]
fn lowered_delivery_limit_still_gives_each_record_a_last_attempt_alone() {
    let mut queue = Queue::new(1, 3);
    queue.fetch("a", 3);
    queue.settle("a", 0..3, RELEASE);
    assert_eq!(queue.fetch("a", 3), [(0, 2, 2)]);

    queue.config.delivery_count_limit = 2;
    queue.settle("a", 0..2, RELEASE);
    queue.advance(LOCK_DURATION);

    for offset in 0..3 {
        assert_eq!(queue.fetch("a", 3), [(offset, offset, 3)]);
        queue.settle("a", offset..offset + 1, RELEASE);
    }
    assert_eq!(queue.partition.start_offset(), Offset(3));
}

#[test]
fn one_unfinished_record_does_not_stop_the_partition() {
    let mut queue = Queue::new(1000, 10);
    queue.fetch("slow", 1);
    while let [(first, last, 1)] = queue.fetch("a", 100)[..] {
        queue.settle("a", first..last + 1, if first % 200 == 1 { ACCEPT } else { REJECT });
    }
    assert_eq!(
        (queue.partition.start_offset(), queue.partition.to_stored().1.len()),
        (Offset(0), 1)
    );
    queue.settle("slow", 0..1, ACCEPT);
    assert_eq!(queue.partition.start_offset(), Offset(10_000));
}

#[test]
fn releasing_every_other_record_for_ever_keeps_the_state_bounded() {
    let mut queue = Queue::new(10, 10_000);
    queue.config.backoff = Duration::from_secs(1);
    let mut rounds = 0;
    while let [(first, last, _)] = queue.fetch_with("a", 500, false)[..] {
        let types: Vec<_> =
            (first..=last).map(|it| if it % 2 == 0 { RELEASE } else { ACCEPT }).collect();
        queue.acknowledge("a", &[(first..last + 1, &types)]).unwrap();
        rounds += 1;
    }
    assert!(rounds > 0 && (200..=400).contains(&queue.partition.unfinished()));
    assert!(queue.partition.to_stored().1.len() <= 800);
}

#[test]
fn backoff_doubles_up_to_its_limit() {
    let mut queue = Queue::new(1, 1);
    (queue.config.backoff, queue.config.backoff_max) =
        (Duration::from_secs(2), Duration::from_secs(5));
    for (count, seconds) in [(1, 2), (2, 4), (3, 5)] {
        assert_eq!(queue.fetch("a", 1), [(0, 0, count)]);
        queue.settle("a", 0..1, RELEASE);
        assert_eq!(queue.partition.deadline(), Some(queue.now + Duration::from_secs(seconds)));
        assert_eq!(queue.fetch("a", 1), []);
        queue.advance(Duration::from_secs(seconds));
    }
}

#[test]
fn offsets_without_a_deliverable_record_are_finished_by_the_leader() {
    let mut queue = Queue::new(6, 2);
    assert_eq!(queue.fetch("a", 4), [(0, 3, 1)]);
    queue.settle("a", 2..4, RELEASE);
    // Compaction removes a released batch and a new one, and a transaction is aborted.
    queue.log[4].is_deliverable = false;
    queue.log.drain(1..3);
    assert_eq!(queue.fetch("b", 10), [(6, 7, 1), (10, 11, 1)]);
    // DeleteRecords leaves acquired records with their member.
    queue.partition.skip(Offset(0)..Offset(20));
    queue.settle("a", 0..2, ACCEPT);
    queue.acknowledge("b", &[(6..8, &[ACCEPT]), (10..12, &[ACCEPT])]).unwrap();
    assert_eq!(queue.partition.start_offset(), Offset(20));
}

#[test]
fn dead_letter_is_copied_after_it_is_stored_and_finished_after_it_is_copied() {
    let mut queue = Queue::new(1, 2);
    (queue.config.has_dead_letter_topic, queue.config.delivery_count_limit) = (true, 2);
    queue.fetch("a", 2);
    queue.acknowledge("a", &[(0..2, &[REJECT, RELEASE])]).unwrap();
    queue.fetch("a", 2);
    queue.advance(LOCK_DURATION);
    assert_eq!(queue.partition.dead_letters(Offset(0)).count(), 0);
    queue.fail_over();
    assert!(queue.fetch("a", 2).is_empty() && !queue.partition.is_idle());
    let letters: Vec<_> = queue.partition.dead_letters(Offset(0)).collect();
    let causes = letters.iter().map(|it| (it.offset.0, it.deliveries, it.is_rejected));
    assert_eq!(Vec::from_iter(causes), [(0, 1, true), (1, 2, false)]);
    queue.partition.dead_letters_written(&letters);
    assert_eq!(queue.partition.start_offset(), Offset(2));
}
