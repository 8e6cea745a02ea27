//! The order of one record's deliveries and acknowledgements.

use std::time::Duration;

use protocol::api::share_fetch::{
    ACKNOWLEDGE_ACCEPT, ACKNOWLEDGE_REJECT, ACKNOWLEDGE_RELEASE, ACKNOWLEDGE_RENEW,
};

use super::{Acknowledgement, Delivery, Outcome, QueueModel, RecordHistory};
use crate::{
    property::{
        ACQUIRED_RANGES_VALID, DELIVERY_COUNTS, NO_DELIVERY_AFTER_ACCEPT, ONE_RECORD_HOLDER,
        Verdict, demand,
    },
    workload::queue::history::Position,
};

/// The part of a delivery's lock that the history proves.
pub(super) struct Lock<'a> {
    /// The lock has not ended before this time.
    held_until: Duration,
    /// The accept, release or reject that has certainly ended it.
    pub(super) ended_by: Option<&'a Acknowledgement<'a>>,
}

impl<'a> Lock<'a> {
    /// Follows the acknowledgements of the delivery's session. A late request of an earlier session
    /// could take effect too, but it would use up a session epoch, and so fail the next request.
    pub(super) fn of(
        model: &QueueModel<'_>,
        record: &'a RecordHistory<'a>,
        delivery: &Delivery<'_>,
    ) -> Self {
        let (fetch, duration) = (delivery.call, model.settings.lock);
        let (mut held_until, mut ended_by) = (fetch.request.sent_at + duration, None);
        for ack in &record.acknowledgements {
            let Acknowledgement { kind, outcome, call } = ack;
            if call.request.session != fetch.request.session || call.index <= fetch.index {
                continue;
            }
            let has_effect = *outcome == Outcome::Confirmed
                && call.received_at < held_until
                && call.shares_leader_epoch(&fetch);
            if *kind != ACKNOWLEDGE_RENEW {
                held_until = held_until.min(call.request.sent_at);
                ended_by = has_effect.then_some(ack);
                break;
            }
            if has_effect {
                held_until = call.request.sent_at + duration;
            }
        }
        Self { held_until: held_until.min(model.open_until[&fetch.request.session]), ended_by }
    }
}

pub(super) fn check(model: &QueueModel<'_>, at: Position, record: &RecordHistory<'_>) -> Verdict {
    let is_sent_after = |ack: &Acknowledgement<'_>, delivery: &Delivery<'_>| {
        ack.call.received_at < delivery.call.request.sent_at
    };
    for (index, delivery) in record.deliveries.iter().enumerate() {
        for ack in &record.acknowledgements {
            let is_final = matches!(ack.kind, ACKNOWLEDGE_ACCEPT | ACKNOWLEDGE_REJECT);
            demand!(
                !(is_final && ack.outcome == Outcome::Confirmed && is_sent_after(ack, delivery)),
                NO_DELIVERY_AFTER_ACCEPT,
                "{delivery} follows {ack}"
            );
        }
        demand!(delivery.value.is_some(), ACQUIRED_RANGES_VALID, "no batch covers {delivery}");
        let limit = model.settings.delivery_limit;
        let attempts = model.attempts_max(at, record, delivery.call.received_at);
        demand!(
            (1..=limit).contains(&delivery.count)
                && usize::from(delivery.count.unsigned_abs()) <= attempts,
            DELIVERY_COUNTS,
            "{delivery} exceeds the limit of {limit}, or the {attempts} fetches that can have had it"
        );
        let lock = Lock::of(model, record, delivery);
        let release = lock.ended_by.filter(|ack| ack.kind == ACKNOWLEDGE_RELEASE);
        for (_, other) in record.deliveries.iter().enumerate().filter(|(at, _)| *at != index) {
            demand!(
                other.count > delivery.count || !release.is_some_and(|it| is_sent_after(it, other)),
                DELIVERY_COUNTS,
                "{other} follows the confirmed release of {delivery}"
            );
            if other.count >= delivery.count && other.call.shares_leader_epoch(&delivery.call) {
                check_successor(model, (delivery, &lock), other)?;
            }
        }
    }
    Ok(())
}

/// Checks two deliveries of one leader epoch, in which the delivery counts give their order.
fn check_successor(
    model: &QueueModel<'_>,
    (earlier, lock): (&Delivery<'_>, &Lock<'_>),
    later: &Delivery<'_>,
) -> Verdict {
    let received_at = later.call.received_at;
    demand!(
        later.count > earlier.count && received_at >= earlier.call.request.sent_at,
        DELIVERY_COUNTS,
        "the count does not rise between {earlier} and {later}"
    );
    demand!(
        received_at >= lock.held_until,
        ONE_RECORD_HOLDER,
        "{later} precedes {:?}, until which {earlier} holds the record",
        lock.held_until
    );
    if let Some(ack) = lock.ended_by {
        demand!(ack.kind == ACKNOWLEDGE_RELEASE, NO_DELIVERY_AFTER_ACCEPT, "{later} follows {ack}");
        demand!(
            received_at >= ack.call.request.sent_at + model.settings.backoff,
            ONE_RECORD_HOLDER,
            "{later} is within the back-off after {ack}"
        );
    }
    Ok(())
}
