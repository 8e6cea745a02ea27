//! Formatting, parsing and arithmetic of ids.

use proptest::prelude::*;

use super::*;

/// UUIDs and their text form in Kafka.
const KNOWN: &[(u128, &str)] = &[
    (0, "AAAAAAAAAAAAAAAAAAAAAA"),
    (1, "AAAAAAAAAAAAAAAAAAAAAQ"),
    (u128::MAX, "_____________________w"),
    (0x0011_2233_4455_6677_8899_aabb_ccdd_eeff, "ABEiM0RVZneImaq7zN3u_w"),
    (0xfbff_bffb_ffbf_fbff_bffb_ffbf_fbff_bf01, "-_-_-_-_-_-_-_-_-_-_AQ"),
];

#[test]
fn uuid_text_matches_kafka() {
    for (bits, text) in KNOWN {
        let id = Uuid(bits.to_be_bytes());
        assert_eq!(id.to_string(), *text);
        assert_eq!(text.parse(), Ok(id));
        assert_eq!(format!("{text}==").parse(), Ok(id));
    }
}

#[test]
fn malformed_uuid_is_rejected() {
    let twenty_three = "A".repeat(23);
    for text in ["", "A", "AAAAAAAAAAAAAAAAAAAAA", &twenty_three, "AAAAAAAAAAAAAAAAAAAAA+", "ß"] {
        assert!(text.parse::<Uuid>().is_err(), "{text}");
    }
    assert!("A".repeat(10_000).parse::<Uuid>().is_err());
}

#[test]
fn random_uuid_is_version_4_without_leading_dash() {
    assert_eq!(Uuid::from_random([0xf8; 16]), None);
    assert_eq!(Uuid::from_random([0xfb; 16]), None);
    let id = Uuid::from_random([0xff; 16]).unwrap();
    assert_eq!((id.0[6], id.0[8]), (0x4f, 0xbf));
}

#[test]
fn sequence_wraps_to_zero() {
    let last = Sequence(i32::MAX);
    assert_eq!(last.plus(0), last);
    assert_eq!(last.plus(1), Sequence(0));
    assert_eq!(last.plus(i32::MAX), Sequence(i32::MAX - 1));
    assert_eq!(Sequence(0).plus(5), Sequence(5));
    assert_eq!(Sequence(-1).plus(1), Sequence(0));
}

#[test]
fn topic_partition_displays_as_directory_name() {
    let partition = TopicPartition { topic: "a-b".into(), partition: PartitionIndex(7) };
    assert_eq!(partition.to_string(), "a-b-7");
    assert_eq!(format!("{:?}", partition.partition), "PartitionIndex(7)");
}

proptest! {
    #[test]
    fn uuid_round_trips_through_text(bytes: [u8; 16]) {
        let id = Uuid(bytes);
        prop_assert_eq!(id.to_string().parse(), Ok(id));
    }

    #[test]
    fn uuid_parser_never_panics(text: String) {
        let _ = text.parse::<Uuid>();
    }
}
