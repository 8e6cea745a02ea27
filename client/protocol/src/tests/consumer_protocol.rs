//! The consumer protocol matches the oracle, and tolerates later versions.

use bytes::{Bytes, BytesMut};
use kafka_protocol::{messages as theirs, protocol as their};
use proptest::{collection::vec, prelude::*};

use super::{
    generate::{Choices, Generate},
    oracle::field_names,
};
use crate::{
    DecodeError, Versioned,
    consumer_protocol::{ConsumerProtocolAssignment, ConsumerProtocolSubscription},
};

/// Checks one value at each version: the oracle decodes it, re-encodes the same bytes, and has the
/// same field names.
fn agree<Ours, Theirs>(choices: impl Fn() -> Choices)
where
    Ours: Versioned + Generate + PartialEq + std::fmt::Debug,
    Theirs: their::Message + their::Encodable + their::Decodable + std::fmt::Debug,
{
    assert_eq!(Ours::VERSIONS, Theirs::VERSIONS.min..=Theirs::VERSIONS.max);
    for version in Ours::VERSIONS {
        let ours = Ours::generate(&mut choices(), version);
        let bytes = ours.to_bytes(version);
        let mut left = bytes.slice(2..);
        let theirs = Theirs::decode(&mut left, version).unwrap();
        assert_eq!(left.len(), 0);
        assert_eq!(field_names(&theirs), field_names(&ours));

        let mut again = BytesMut::from(&version.to_be_bytes()[..]);
        theirs.encode(&mut again, version).unwrap();
        assert_eq!(again, bytes);
        assert_eq!(Ours::from_bytes(bytes), Ok(ours));
    }
}

proptest! {
    #[test]
    fn consumer_protocol_matches_the_oracle(bytes in vec(any::<u8>(), 0..300)) {
        let choices = || Choices::random(bytes.clone());
        agree::<ConsumerProtocolSubscription, theirs::ConsumerProtocolSubscription>(choices);
        agree::<ConsumerProtocolAssignment, theirs::ConsumerProtocolAssignment>(choices);
    }

    #[test]
    fn arbitrary_bytes_never_panic(bytes in vec(any::<u8>(), 0..100)) {
        let _ = ConsumerProtocolSubscription::from_bytes(bytes.clone().into());
        let _ = ConsumerProtocolAssignment::from_bytes(bytes.into());
    }
}

#[test]
fn later_version_is_read_as_the_latest_known() {
    let subscription = ConsumerProtocolSubscription::generate(&mut Choices::full(), 3);
    let mut bytes = subscription.to_bytes(3).to_vec();
    bytes[..2].copy_from_slice(&[0, 4]);
    bytes.extend(b"a field more");
    assert_eq!(ConsumerProtocolSubscription::from_bytes(bytes.into()), Ok(subscription));
}

#[test]
fn negative_version_is_rejected() {
    let bytes = Bytes::from_static(&[0xff; 100]);
    let read = ConsumerProtocolSubscription::from_bytes(bytes);
    assert_eq!(read, Err(DecodeError::UnsupportedVersion(-1)));
}
