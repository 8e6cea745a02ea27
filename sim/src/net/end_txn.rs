//! Records when each EndTxn request of protocol 1 was sent, delivered and answered. That is the
//! evidence by which an anomaly is traced to a late EndTxn (KAFKA-17754).

use std::time::Duration;

use bytes::Bytes;
use protocol::{
    ApiKey, Message, Reader, RequestHeader, TransactionProtocol, api::end_txn::EndTxnRequest,
};

use super::{Network, Request};
use crate::trace::now;

/// One delivery of an EndTxn request to a broker.
#[derive(Clone, Debug)]
pub(crate) struct EndTxnDelivery {
    pub(crate) request: EndTxnRequest,
    /// When the producer sent it. A duplicate has the time of its original.
    pub(crate) sent_at: Duration,
    pub(crate) delivered_at: Duration,
    /// When the broker responded or closed the connection. `None` if it did neither before the
    /// connection was reset.
    pub(crate) answered_at: Option<Duration>,
}

/// Identifies an [`EndTxnDelivery`].
#[derive(Clone, Copy, Debug)]
pub(super) struct DeliveryIndex(usize);

impl Network {
    /// All deliveries so far, in order.
    pub(crate) fn end_txn_deliveries(&self) -> Vec<EndTxnDelivery> {
        self.state().end_txns.clone()
    }

    /// Records the delivery of a request, if it is an EndTxn of protocol 1.
    pub(super) fn record_end_txn(&self, delivered: &Request) -> Option<DeliveryIndex> {
        let request = decode(delivered)?;
        let end_txns = &mut self.state().end_txns;
        let (sent_at, delivered_at) = (delivered.sent_at, now());
        end_txns.push(EndTxnDelivery { request, sent_at, delivered_at, answered_at: None });
        Some(DeliveryIndex(end_txns.len() - 1))
    }

    pub(super) fn record_end_txn_response(&self, DeliveryIndex(index): DeliveryIndex) {
        self.state().end_txns[index].answered_at = Some(now());
    }
}

fn decode(request: &Request) -> Option<EndTxnRequest> {
    let version = request.version_of(ApiKey::EndTxn)?;
    if version >= TransactionProtocol::END_TXN_V2_FROM {
        return None;
    }
    let mut reader = Reader::new(Bytes::copy_from_slice(&request.frame[4..]));
    let header = RequestHeader::read(&mut reader).ok()?;
    header.finish(&mut reader, EndTxnRequest::context(version).flexible).ok()?;
    EndTxnRequest::read(&mut reader, version).ok()
}
