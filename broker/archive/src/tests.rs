//! The stored bytes of each format, which later releases must keep reading, and the checks of the key.

use std::fmt::Debug;

use bytes::Bytes;
use protocol::{
    LeaderEpoch, Offset, PartitionIndex, Secret, Stored, Timestamp, Uuid,
    api::{
        alter_client_quotas::{EntryData, OpData},
        create_acls::AclCreation,
        describe_client_quotas::EntityData,
        restore_users::StoredCredential,
    },
};
use tiering::{seal, unseal};

use crate::*;

// A separate implementation of the encoding and the cryptography has computed these.
const SIGNED_MANIFEST: &str = "\
    9003008d029103000000000000000007010101010101010101010101010101010263000000000000000801000000\
    00000000090000000a000000000000000b000000000000000c020101010101010101010101010101010100000000\
    00000001000000000000000300000000000000040473756d00020101010101010101010101010101010100000000\
    00000002000000000000000300000000000000040473756d00010101010101010101010101010101010000000000\
    000003000000000000000300000000000000040473756d0001010101010101010101010101010101000000000000\
    0004000000000000000300000000000000040473756d0002096c6566742d6f757402730264000077a8848121c02b\
    6871d9f45f2e6685bbfb34474e0a9c1f8f44a734000fd4f01f674195ffd221d00277d3d6de84f6d44d510dcaf815\
    8582ce2f8d86bbdb740c5948c17096ab3a00567009ae";
const TOPIC_PAGE: &str = "\
    92030002027402020202020202020202020202020202000302026b02760100020000000000000004000000000000\
    00050000000602680000000000000007000000000000000801010101010101010101010101010101010000000000\
    000009000000000000000300000000000000040473756d000000007d25d788";
const INDEX: &str = "\
    93030002010000000000000002000000000000000300000000000000040000000000000005010101010101010101\
    010101010101010000000000000006000000000000000300000000000000040473756d00000076faa480";
const GROUPS: &str = "\
    94030002026701020274000000010000000000000002026d00000052c4e80b";
const SETTINGS: &str = "\
    950300020202740307557365723a61022a04050002020575736572000002026b3ff8000000000000000000022002\
    6702026b0276010000009efd2eb5";
const ENCRYPTED_USERS: &str = "\
    050505050505050505050505419d4027605f86488d196257c05002e7ab6bc419c349cd332f04b830161f15e2b7ae\
    9e624d48967ac699ea35a70ce5e2edfa0b6aee9a6e50";

fn from_hex(text: &str) -> Bytes {
    let byte = |at: usize| u8::from_str_radix(&text[at..at + 2], 16).unwrap();
    (0..text.len()).step_by(2).map(byte).collect()
}

fn key(byte: u8) -> SecretKey {
    SecretKey::new(&[byte; 32]).unwrap()
}

fn blob(sequence: i64) -> Blob {
    Blob { run: Uuid([1; 16]), sequence, position: 3, length: 4, sha256: "sum".into() }
}

fn manifest() -> Manifest {
    Manifest {
        number: 7,
        run: Uuid([1; 16]),
        cluster_id: "c".into(),
        taken_at: Timestamp(8),
        has_cut: true,
        hold_ms: 9,
        topic_count: 10,
        total_bytes: 11,
        new_bytes: 12,
        topic_pages: vec![blob(1)],
        group_pages: vec![blob(2)],
        settings: blob(3),
        users: blob(4),
        notes: vec![Note::new(NoteKind::LeftOut, "s", "d")],
        packs_digest: 0,
    }
}

fn assert_stored_as<T: Stored + PartialEq + Debug>(record: &T, hex: &str) {
    assert_eq!(seal(record), from_hex(hex));
    assert_eq!(&unseal::<T>(&from_hex(hex)).unwrap(), record);
}

fn with_each_bit_flipped(bytes: &[u8]) -> impl Iterator<Item = Bytes> {
    (0..bytes.len() * 8).map(move |bit| {
        let mut flipped = bytes.to_vec();
        flipped[bit / 8] ^= 1 << (bit % 8);
        Bytes::from(flipped)
    })
}

#[test]
fn records_keep_their_bytes() {
    let configs = vec![ConfigValue { name: "k".into(), value: "v".into(), is_inherited: true }];
    let partition = Partition {
        start_offset: Offset(4),
        end_offset: Offset(5),
        leader_epoch: LeaderEpoch(6),
        last_header: "h".into(),
        batch_bytes: 7,
        base_bytes: 8,
        is_unverified: true,
        index: blob(9),
    };
    let topic = Topic {
        name: "t".into(),
        topic_id: Uuid([2; 16]),
        replication_factor: 3,
        configs: configs.clone(),
        partitions: vec![partition],
    };
    assert_stored_as(&TopicPage { topics: vec![topic] }, TOPIC_PAGE);

    let span = Span {
        level: 1,
        start_offset: Offset(2),
        end_offset: Offset(3),
        batch_bytes: 4,
        record_count: 5,
        blob: blob(6),
    };
    assert_stored_as(&Index { spans: vec![span] }, INDEX);

    let position = GroupPosition {
        topic: "t".into(),
        partition: PartitionIndex(1),
        offset: Offset(2),
        metadata: "m".into(),
    };
    let group = Group { group_id: "g".into(), is_share: true, positions: vec![position] };
    assert_stored_as(&Groups { groups: vec![group] }, GROUPS);

    let settings = Settings {
        acls: vec![AclCreation {
            resource_type: 2,
            resource_name: "t".into(),
            resource_pattern_type: 3,
            principal: "User:a".into(),
            host: "*".into(),
            operation: 4,
            permission_type: 5,
        }],
        quotas: vec![EntryData {
            entity: vec![EntityData { entity_type: "user".into(), entity_name: None }],
            ops: vec![OpData { key: "k".into(), value: 1.5, remove: false }],
        }],
        configs: vec![ResourceConfigs { resource_type: 32, name: "g".into(), configs }],
    };
    assert_stored_as(&settings, SETTINGS);
}

#[test]
fn manifest_keeps_its_bytes_and_names_its_key() {
    let (own, other) = (key(b'k'), key(b'o'));
    let (signed, unsigned) = (from_hex(SIGNED_MANIFEST), seal_manifest(&manifest(), None));
    assert_eq!(seal_manifest(&manifest(), Some(&own)), signed);

    for (bytes, key, expected) in [
        (&signed, Some(&own), Authenticity::Verified),
        (&signed, Some(&other), Authenticity::OtherKey),
        (&signed, None, Authenticity::Unchecked),
        (&unsigned, Some(&own), Authenticity::Unsigned),
        (&unsigned, None, Authenticity::Unsigned),
    ] {
        assert_eq!(open_manifest(bytes, key), Ok((manifest(), expected)));
    }
}

#[test]
fn changed_manifest_is_refused() {
    let signed = from_hex(SIGNED_MANIFEST);
    assert!(with_each_bit_flipped(&signed).all(|bytes| open_manifest(&bytes, None).is_err()));

    let body = seal(&Manifest { has_cut: false, ..manifest() });
    let forged = seal(&Envelope { body, ..unseal::<Envelope>(&signed).unwrap() });
    assert!(open_manifest(&forged, None).is_ok());
    assert!(open_manifest(&forged, Some(&key(b'k'))).is_err());
}

#[test]
fn users_keep_their_bytes_and_need_their_key() {
    let credential = StoredCredential {
        name: "alice".into(),
        mechanism: 1,
        iterations: 4096,
        salt: Secret::new("salt".into()),
        stored_key: Secret::new("stored".into()),
        server_key: Secret::new("server".into()),
    };
    let (users, own) = (Users { credentials: vec![credential] }, key(b'k'));
    let encrypted = from_hex(ENCRYPTED_USERS);

    assert_eq!(own.encrypt(&users, [5; 12]), encrypted);
    assert_eq!(own.decrypt(&encrypted), Ok(users));
    assert!(key(b'o').decrypt(&encrypted).is_err());
    assert!(with_each_bit_flipped(&encrypted).all(|bytes| own.decrypt(&bytes).is_err()));
    assert!((0..encrypted.len()).all(|length| own.decrypt(&encrypted[..length]).is_err()));
}

#[test]
fn white_space_around_a_key_does_not_count() {
    let padded = |length: usize| SecretKey::new(format!(" {}\r\n", "k".repeat(length)).as_bytes());

    assert!(padded(31).is_none());
    assert_eq!(seal_manifest(&manifest(), padded(32).as_ref()), from_hex(SIGNED_MANIFEST));
}

#[test]
fn digest_is_sha256() {
    let expected = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";
    assert_eq!(sha256(b"abc"), from_hex(expected));
}
