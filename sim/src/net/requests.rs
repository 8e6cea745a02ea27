//! Captures recent requests, so that they can be duplicated.

use std::{
    collections::VecDeque,
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use protocol::{ApiKey, TransactionProtocol};

use crate::entity::{Rng, task_rng};

/// The number of requests kept.
const RECENT_MAX: usize = 200;

/// Larger requests are not kept.
const FRAME_BYTES_MAX: usize = 64 << 10;

/// The APIs that are never duplicated, because the server cannot distinguish a late duplicate from
/// a new request: OffsetCommit, CreateTopics, DeleteTopics, AlterConfigs, CreatePartitions,
/// IncrementalAlterConfigs, UpdateFeatures, Envelope, ShareFetch, ShareAcknowledge,
/// StreamsGroupHeartbeat, AlterShareGroupOffsets, DeleteShareGroupOffsets, ManageMirror and
/// ManageTrash.
const NON_IDEMPOTENT_APIS: &[i16] =
    &[8, 19, 20, 33, 37, 44, 57, 58, 78, 79, 88, 91, 92, 10060, 10100];

/// A captured request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Request {
    pub(super) from: IpAddr,
    pub(super) to: SocketAddr,
    /// The frame, including its length prefix.
    pub(super) frame: Vec<u8>,
    /// When its sender wrote it. A duplicate has the time of its original.
    pub(super) sent_at: Duration,
}

impl Request {
    pub(super) fn api_key(&self) -> Option<i16> {
        self.frame[4..].first_chunk::<2>().map(|key| i16::from_be_bytes(*key))
    }

    /// The request's version, if it is a request of this API.
    pub(super) fn version_of(&self, api: ApiKey) -> Option<i16> {
        let version = self.frame.get(6..)?.first_chunk::<2>()?;
        (self.api_key() == Some(api as i16)).then(|| i16::from_be_bytes(*version))
    }

    pub(super) fn may_be_duplicated(&self) -> bool {
        // Like OffsetCommit, it has no sequence, and in protocol 1 no epoch of its own either.
        let is_offset_commit = self
            .version_of(ApiKey::TxnOffsetCommit)
            .is_some_and(|version| version < TransactionProtocol::TXN_OFFSET_COMMIT_V2_FROM);
        self.frame.len() <= FRAME_BYTES_MAX
            && !is_offset_commit
            && self.api_key().is_some_and(|key| !NON_IDEMPOTENT_APIS.contains(&key))
    }
}

/// The most recent requests.
#[derive(Debug, Default)]
pub(super) struct Recent(VecDeque<Request>);

impl Recent {
    pub(super) fn record(&mut self, request: Request) {
        if !request.may_be_duplicated() {
            return;
        }
        if self.0.len() == RECENT_MAX {
            self.0.pop_front();
        }
        self.0.push_back(request);
    }

    /// A random one of the requests.
    pub(super) fn random(&self) -> Option<Request> {
        let index = (!self.0.is_empty()).then(|| task_rng().gen_range(0..self.0.len()));
        index.map(|index| self.0[index].clone())
    }

    /// A machine's last request to an API.
    pub(super) fn last(&self, from: IpAddr, api: ApiKey) -> Option<Request> {
        let matches = |it: &&Request| it.from == from && it.api_key() == Some(api as i16);
        self.0.iter().rev().find(matches).cloned()
    }
}

/// Splits the client's byte stream into request frames.
#[derive(Debug)]
pub(super) struct Framing {
    from: IpAddr,
    to: SocketAddr,
    /// The bytes received so far of the next frame.
    partial: Vec<u8>,
}

impl Framing {
    pub(super) fn new(from: IpAddr, to: SocketAddr) -> Self {
        Self { from, to, partial: Vec::new() }
    }

    /// Consumes bytes, and calls `on_request` for each complete request.
    pub(super) fn feed(
        &mut self,
        bytes: &[u8],
        sent_at: Duration,
        mut on_request: impl FnMut(Request),
    ) {
        self.partial.extend_from_slice(bytes);
        while let Some(len) = self.next_frame_len() {
            let rest = self.partial.split_off(len);
            let frame = std::mem::replace(&mut self.partial, rest);
            on_request(Request { from: self.from, to: self.to, frame, sent_at });
        }
    }

    /// The length of the next frame, including its prefix, if the frame is complete.
    fn next_frame_len(&self) -> Option<usize> {
        let (length, rest) = self.partial.split_first_chunk::<4>()?;
        let length = usize::try_from(u32::from_be_bytes(*length)).ok()?;
        (rest.len() >= length).then_some(4 + length)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn framing() -> Framing {
        let from = IpAddr::from([10, 0, 0, 9]);
        Framing::new(from, SocketAddr::from(([10, 0, 0, 1], 9092)))
    }

    fn requests_of(pieces: &[&[u8]]) -> Vec<Vec<u8>> {
        let (mut framing, mut found) = (framing(), Vec::new());
        for piece in pieces {
            framing.feed(piece, Duration::ZERO, |request| found.push(request.frame));
        }
        found
    }

    #[test]
    fn requests_are_framed_across_segment_boundaries() {
        let sent = [0, 0, 0, 3, 0, 1, 7, 0, 0, 0, 2, 0, 0];
        let expected = vec![sent[..7].to_vec(), sent[7..].to_vec()];
        assert_eq!(requests_of(&[&sent]), expected);
        let bytes: Vec<&[u8]> = sent.chunks(1).collect();
        assert_eq!(requests_of(&bytes), expected);
    }

    #[test]
    fn create_topics_is_never_duplicated() {
        let mut recent = Recent::default();
        framing().feed(&[0, 0, 0, 3, 0, 19, 7], Duration::ZERO, |request| recent.record(request));
        assert!(recent.0.is_empty());
    }

    #[test]
    fn txn_offset_commit_is_duplicated_only_in_protocol_2() {
        for (version, kept) in [(4, 0), (5, 1)] {
            let (mut recent, frame) = (Recent::default(), [0, 0, 0, 4, 0, 28, 0, version]);
            framing().feed(&frame, Duration::ZERO, |request| recent.record(request));
            assert_eq!(recent.0.len(), kept, "version {version}");
        }
    }
}
