//! Finds the transactions that a late EndTxn has ended (KAFKA-17754).
//!
//! In protocol 1 consecutive transactions share an epoch, so the coordinator cannot tell for which
//! one an EndTxn was sent. The evidence has three parts, and all must be present:
//!
//! 1. The network saw that the request was sent before the transaction began.
//! 2. A coordinator appended a decision with the request's producer id, epoch and outcome between
//!    the request's delivery and its response.
//! 3. The transaction was its producer's current one at that time.

use std::{collections::BTreeMap, time::Duration};

use jepsen::transactions::{Event, TransactionNumber};

use crate::{
    history::transactions::Attempt, net::EndTxnDelivery, observer::transactions::Decision,
};

/// An [`Event::LateEnd`] for each transaction that a late EndTxn has ended.
pub(crate) fn evidence(
    attempts: &BTreeMap<TransactionNumber, Attempt>,
    deliveries: &[EndTxnDelivery],
    decisions: &[Decision],
) -> Vec<Event> {
    let late_end = |delivery: &EndTxnDelivery| {
        let producer = (delivery.request.producer_id, delivery.request.producer_epoch);
        let committed = delivery.request.committed;
        let mut later = decisions.iter().filter(|decision| decision.at >= delivery.delivered_at);
        let decision = later.find(|it| it.producer == producer && it.committed == committed)?;
        if delivery.answered_at.is_some_and(|answered_at| answered_at < decision.at) {
            return None;
        }
        let current_at = |time: Duration| {
            let mut attempts = attempts.iter().rev();
            attempts
                .find(|(_, it)| it.producer == producer && it.began_at <= time)
                .map(|(number, _)| *number)
        };
        let (meant_for, transaction) = (current_at(delivery.sent_at)?, current_at(decision.at)?);
        (meant_for != transaction).then_some(Event::LateEnd { transaction, meant_for, committed })
    };
    deliveries.iter().filter_map(late_end).collect()
}

#[cfg(test)]
mod tests {
    use protocol::{ProducerEpoch, ProducerId, api::end_txn::EndTxnRequest};

    use super::*;

    const PRODUCER: (ProducerId, ProducerEpoch) = (ProducerId(7), ProducerEpoch(3));

    /// The evidence for a commit request with these times, if transactions begin at 0 and 10 ms and
    /// the coordinator decides at 15 ms.
    fn evidence_of([sent, delivered, answered]: [u64; 3], committed: bool) -> Vec<Event> {
        let ms = Duration::from_millis;
        let attempt = |began| Attempt {
            session: 0,
            producer: PRODUCER,
            began_at: ms(began),
            commit_requested_at: None,
            outcome: None,
        };
        let attempts = [(TransactionNumber(0), attempt(0)), (TransactionNumber(1), attempt(10))];
        let request = EndTxnRequest {
            producer_id: PRODUCER.0,
            producer_epoch: PRODUCER.1,
            committed: true,
            ..Default::default()
        };
        let delivery = EndTxnDelivery {
            request,
            sent_at: ms(sent),
            delivered_at: ms(delivered),
            answered_at: Some(ms(answered)),
        };
        evidence(
            &attempts.into(),
            &[delivery],
            &[Decision { producer: PRODUCER, committed, at: ms(15) }],
        )
    }

    #[test]
    fn request_of_an_earlier_transaction_that_causes_the_decision_is_evidence() {
        let (meant_for, transaction) = (TransactionNumber(0), TransactionNumber(1));
        assert_eq!(
            evidence_of([5, 14, 18], true),
            [Event::LateEnd { transaction, meant_for, committed: true }]
        );
    }

    #[test]
    fn other_requests_excuse_nothing() {
        assert_eq!(evidence_of([12, 14, 18], true), [], "it is the transaction's own request");
        assert_eq!(evidence_of([5, 11, 13], true), [], "it was answered before the decision");
        assert_eq!(evidence_of([5, 16, 18], true), [], "it arrived after the decision");
        assert_eq!(evidence_of([5, 14, 18], false), [], "the decision is another");
    }
}
