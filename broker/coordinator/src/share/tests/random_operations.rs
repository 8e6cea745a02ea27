//! Random operations, compared with a model that has one entry for each offset.

use proptest::{collection::vec, prelude::*, test_runner::RngSeed};
use protocol::api::share_fetch::{ACKNOWLEDGE_RELEASE, ACKNOWLEDGE_RENEW};

use super::*;

const MEMBERS: [&str; 3] = ["a", "b", "c"];

#[derive(Clone, Copy, Debug, Default, PartialEq)]
struct Record {
    deliveries: i16,
    /// The member and the end of its lock.
    holder: Option<(usize, Duration)>,
    is_finished: bool,
}

impl Record {
    fn fail(&mut self, limit: i16) {
        self.holder = None;
        self.is_finished = self.deliveries >= limit;
    }
}

fn fetch(queue: &mut Queue, model: &mut [Record], member: usize, records_max: i64, is_exact: bool) {
    let (mut count, mut next) = (0, 0);
    let lowest = model.iter().position(|it| it.holder.is_none() && !it.is_finished);
    let may_get_one = queue.partition.unfinished() < queue.config.unfinished_max;
    let acquired = queue.fetch_with(MEMBERS[member], records_max, is_exact);
    if may_get_one {
        assert_eq!(acquired.first().map(|it| usize::try_from(it.0).unwrap()), lowest);
    }
    for (first, last, deliveries) in acquired {
        assert!(next <= first && first <= last);
        (count, next) = (count + last - first + 1, last + 1);
        for record in &mut model[usize::try_from(first).unwrap()..=usize::try_from(last).unwrap()] {
            assert_eq!(
                *record,
                Record { deliveries: deliveries - 1, holder: None, is_finished: false }
            );
            (record.deliveries, record.holder) =
                (deliveries, Some((member, queue.now + LOCK_DURATION)));
        }
    }
    assert!(!is_exact || count <= records_max);
}

/// Acknowledges a range at one of the member's records, or anywhere if it has none.
fn acknowledge(queue: &mut Queue, model: &mut [Record], member: usize, choice: usize, kind: i8) {
    let is_held = |record: &Record| record.holder.is_some_and(|(holder, _)| holder == member);
    let held: Vec<_> = (0..model.len()).filter(|at| is_held(&model[*at])).collect();
    let first = held.get(choice % held.len().max(1)).copied().unwrap_or(choice % model.len());
    let range = first..model.len().min(first + 1 + choice % 4);
    let start = model.iter().position(|it| !it.is_finished).unwrap_or(model.len());
    let is_valid = range.clone().all(|at| at < start || is_held(&model[at]));
    let offsets = i64::try_from(range.start).unwrap()..i64::try_from(range.end).unwrap();
    assert_eq!(queue.acknowledge(MEMBERS[member], &[(offsets, &[kind])]).is_ok(), is_valid);
    for record in model[range].iter_mut().filter(|record| is_valid && is_held(record)) {
        match kind {
            ACKNOWLEDGE_RELEASE => record.fail(queue.config.delivery_count_limit),
            ACKNOWLEDGE_RENEW => record.holder = Some((member, queue.now + LOCK_DURATION)),
            _ => (record.holder, record.is_finished) = (None, true),
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(932), ..ProptestConfig::default() })]

    #[test]
    fn share_partition_agrees_with_the_model(
        size in 1..12_i64,
        steps in vec((0..12_u8, 0..3_usize, 0..1000_usize, 0..5_i8), 0..200),
    ) {
        let mut queue = Queue::new(60 / size, size);
        queue.config.unfinished_max = 8;
        let limit = queue.config.delivery_count_limit;
        let mut model = vec![Record::default(); usize::try_from(60 / size * size).unwrap()];
        for (step, member, choice, kind) in steps {
            match step {
                0..4 => fetch(&mut queue, &mut model, member, i64::from(kind) * 2 + 1, choice % 2 == 0),
                4..9 => acknowledge(&mut queue, &mut model, member, choice, kind),
                9 => {
                    queue.advance(LOCK_DURATION / 2);
                    let is_expired = |it: &&mut Record| it.holder.is_some_and(|(_, end)| end <= queue.now);
                    model.iter_mut().filter(is_expired).for_each(|record| record.fail(limit));
                }
                10 => {
                    queue.partition.release_all(&MEMBERS[member].into(), &queue.config, queue.now);
                    let is_held = |it: &&mut Record| it.holder.is_some_and(|(holder, _)| holder == member);
                    model.iter_mut().filter(is_held).for_each(|record| record.fail(limit));
                }
                _ => {
                    queue.fail_over();
                    model.iter_mut().for_each(|it| it.deliveries -= i16::from(it.holder.take().is_some()));
                }
            }
            let start = model.iter().position(|it| !it.is_finished).unwrap_or(model.len());
            prop_assert_eq!(queue.partition.start_offset().0, i64::try_from(start).unwrap());
            prop_assert!(queue.partition.unfinished() <= 2 * queue.config.unfinished_max);
            let ranges: Vec<_> = queue.partition.records.iter().collect();
            prop_assert!(ranges.windows(2).all(|pair| pair[0].1 != pair[1].1));
        }
    }
}
