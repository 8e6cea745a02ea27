//! Tests of produced batch validation.
use std::sync::Arc;

use futures_util::FutureExt;
use metadata::config::{Layers, Overrides};
use proptest::prelude::*;
use protocol::{
    Offset, ProducerEpoch, ProducerId, Sequence,
    records::{Batch, BatchBuilder, BatchOptions, Batches, TimestampType as Stamped},
};

use super::{record_rules::RECORD_ERRORS_MAX, *};

const NOW: Timestamp = Timestamp(1_700_000_000_000);

fn config(settings: &[(&str, &str)]) -> TopicConfig {
    let pairs = settings.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
    let topic: Overrides = pairs.collect();
    TopicConfig::resolve(&Layers { topic: &topic, ..Layers::default() })
}

fn batch(timestamps: &[i64], options: &BatchOptions) -> BytesMut {
    let mut builder = BatchBuilder::new();
    for timestamp in timestamps {
        builder.append(Timestamp(*timestamp), Some(b"key"), Some(b"value"), &[]);
    }
    BytesMut::from(builder.finish(options))
}

fn check(batch: &BytesMut, settings: &[(&str, &str)]) -> Result<ProducedBatch, RefusedBatch> {
    ProducedBatch::check(batch.clone(), &config(settings), true, NOW)
}

fn error(checked: Result<ProducedBatch, RefusedBatch>) -> ErrorCode {
    let refused = checked.map(|_| ()).unwrap_err();
    assert!(
        refused.message.is_some_and(|message| !message.contains('\n')),
        "a refusal has a one-line message"
    );
    refused.error
}

fn indexes(refused: &RefusedBatch) -> Vec<i32> {
    refused.records.iter().map(|record| record.index).collect()
}

/// A batch of one record whose value is `size` zero bytes.
fn zeros(size: usize, compression: Compression) -> BytesMut {
    let mut builder = BatchBuilder::new();
    builder.append(NOW, Some(b"key"), Some(&vec![0; size]), &[]);
    BytesMut::from(builder.finish(&BatchOptions { compression, ..Default::default() }))
}

// The response lists the index of each invalid record (KIP-467).
#[test]
fn invalid_records_are_listed_by_index() {
    let early = NOW.0 - 5000;
    let settings = [("message.timestamp.before.max.ms", "1000")];
    let sent = batch(&[NOW.0, early, NOW.0, early], &BatchOptions::default());
    assert_eq!(indexes(&check(&sent, &settings).unwrap_err()), [1, 3]);
    let sent = batch(&[early; RECORD_ERRORS_MAX + 1], &BatchOptions::default());
    assert!(check(&sent, &settings).unwrap_err().records.is_empty(), "too many to list");

    let mut builder = BatchBuilder::new();
    for key in [Some(&b"key"[..]), None, Some(b"key"), None] {
        builder.append(NOW, key, Some(b"value"), &[]);
    }
    for compression in Compression::ALL {
        let options = BatchOptions { compression, ..Default::default() };
        let sent = BytesMut::from(builder.clone().finish(&options));
        let refused = check(&sent, &[("cleanup.policy", "compact")]).unwrap_err();
        assert_eq!((refused.error, indexes(&refused)), (ErrorCode::InvalidRecord, vec![1, 3]));
    }
}

#[test]
fn every_record_is_checked_and_a_timestamp_error_takes_precedence() {
    let mut builder = BatchBuilder::new();
    builder.append(NOW, None, None, &[]);
    builder.append(Timestamp(NOW.0 - 5000), Some(b"key"), None, &[]);
    builder.append(NOW, Some(b"key"), None, &[]);
    let bound = ("message.timestamp.before.max.ms", "1000");
    for compression in Compression::ALL {
        let options = BatchOptions { compression, ..Default::default() };
        let sent = BytesMut::from(builder.clone().finish(&options));
        assert_eq!(indexes(&check(&sent, &[bound]).unwrap_err()), [1]);
        let refused = check(&sent, &[bound, ("cleanup.policy", "compact")]).unwrap_err();
        assert_eq!((refused.error, indexes(&refused)), (ErrorCode::InvalidTimestamp, vec![0, 1]));
        assert!(refused.records[0].message.as_ref().unwrap().contains("without key"));
    }
}

#[test]
fn valid_batch_is_unchanged() {
    for compression in Compression::ALL {
        let sent = batch(&[NOW.0, NOW.0 + 5], &BatchOptions { compression, ..Default::default() });
        let checked = check(&sent, &[]).unwrap();
        assert_eq!(checked.bytes, sent);
        assert_eq!(checked.log_append_time, None);
        assert_eq!(checked.header.record_count, 2);
    }
}

/// An understated maximum timestamp would hide records from the time index.
#[test]
fn max_timestamp_comes_from_the_records() {
    let mut sent = batch(&[NOW.0, NOW.0 + 5], &BatchOptions::default());
    set_max_timestamp(&mut sent, Stamped::CreateTime, Timestamp(3));
    let checked = check(&sent, &[]).unwrap();
    assert_eq!(checked.header.max_timestamp, Timestamp(NOW.0 + 5));
    assert!(protocol::records::validate(&checked.bytes).is_ok(), "the CRC is updated");
}

/// Sarama sent a maximum timestamp of -1 until 2025.
#[test]
fn missing_max_timestamp_is_corrected() {
    for compression in Compression::ALL {
        let options = BatchOptions { compression, ..BatchOptions::default() };
        let mut sent = batch(&[NOW.0, NOW.0 + 5, NOW.0 + 1], &options);
        set_max_timestamp(&mut sent, Stamped::CreateTime, Timestamp(-1));
        let checked = check(&sent, &[]).unwrap();
        assert_eq!(checked.header.max_timestamp, Timestamp(NOW.0 + 5), "{compression:?}");
        assert!(protocol::records::validate(&checked.bytes).is_ok(), "the CRC is updated");
    }
}

/// KafkaJS computes the maximum from the application's timestamps only, and ignores those that it
/// assigned itself.
#[test]
fn old_max_timestamp_is_corrected() {
    let old = NOW.0 - 10 * 24 * 3_600_000;
    for compression in Compression::ALL {
        let options = BatchOptions { compression, ..BatchOptions::default() };
        let mut sent = batch(&[old, NOW.0], &options);
        set_max_timestamp(&mut sent, Stamped::CreateTime, Timestamp(old));
        let checked = check(&sent, &[]).unwrap();
        assert_eq!(checked.header.max_timestamp, NOW, "{compression:?}");
    }
}

#[test]
fn log_append_time_ignores_producer_timestamps() {
    let sent = batch(&[0, i64::MAX], &BatchOptions::default());
    let checked = check(&sent, &[("message.timestamp.type", "LogAppendTime")]).unwrap();
    assert_eq!(checked.log_append_time, Some(NOW));
    assert_eq!(checked.header.max_timestamp, NOW);
    assert_eq!(checked.header.attributes.timestamp_type(), Stamped::LogAppendTime);
}

#[test]
fn timestamp_bounds_are_exact() {
    let bounds =
        [("message.timestamp.before.max.ms", "1000"), ("message.timestamp.after.max.ms", "500")];
    let at = |delta: i64| check(&batch(&[NOW.0, NOW.0 + delta], &BatchOptions::default()), &bounds);
    assert!(at(-1000).is_ok() && at(500).is_ok());
    assert_eq!(error(at(-1001)), ErrorCode::InvalidTimestamp);
    assert_eq!(error(at(501)), ErrorCode::InvalidTimestamp);
}

#[test]
fn size_limit_is_exact_and_applies_to_the_sent_batch() {
    let sent = batch(&[NOW.0], &BatchOptions::default());
    let limit = |size: usize| check(&sent, &[("max.message.bytes", &size.to_string())]);
    assert!(limit(sent.len()).is_ok());
    assert_eq!(error(limit(sent.len() - 1)), ErrorCode::MessageTooLarge);
}

/// A batch that fits with the producer's codec may not fit with the topic's.
#[test]
fn batch_too_large_after_recompression_is_refused() {
    let timestamps = [NOW.0; 100];
    let gzip = BatchOptions { compression: Compression::Gzip, ..Default::default() };
    let sent = batch(&timestamps, &gzip);
    let limit = (sent.len() + 10).to_string();
    let settings = [("max.message.bytes", limit.as_str()), ("compression.type", "uncompressed")];
    assert_eq!(error(check(&sent, &settings)), ErrorCode::MessageTooLarge);
}

#[test]
fn recompression_changes_only_the_codec() {
    let options = BatchOptions {
        compression: Compression::Gzip,
        producer_id: ProducerId(7),
        producer_epoch: ProducerEpoch(2),
        base_sequence: Sequence(40),
        transactional: true,
        ..Default::default()
    };
    let sent = batch(&[NOW.0, NOW.0 - 9, NOW.0 + 9], &options);
    let checked = check(&sent, &[("compression.type", "zstd")]).unwrap();
    let before = BatchHeader::parse(&sent).unwrap();
    let after = checked.header;
    assert_eq!(after.attributes.compression(), Ok(Compression::Zstd));
    let identity = |h: &BatchHeader| {
        (h.producer_id, h.producer_epoch, h.base_sequence, h.record_count, h.last_offset_delta)
    };
    assert_eq!(identity(&after), identity(&before));
    assert!(after.attributes.is_transactional());
    assert_eq!(
        (after.base_timestamp, after.max_timestamp),
        (before.base_timestamp, before.max_timestamp)
    );
    let records = |bytes: &BytesMut| {
        let batch = Batch::decode(&Bytes::copy_from_slice(bytes), 1 << 20).unwrap();
        batch.owned_records().map(Result::unwrap).collect::<Vec<_>>()
    };
    assert_eq!(records(&checked.bytes), records(&sent));
}

#[test]
fn zstd_is_refused_in_old_request_versions() {
    let zstd = BatchOptions { compression: Compression::Zstd, ..Default::default() };
    let sent = batch(&[NOW.0], &zstd);
    let refused = ProducedBatch::check(sent, &config(&[]), false, NOW);
    assert_eq!(error(refused), ErrorCode::UnsupportedCompressionType);
}

#[test]
fn skipping_validation_applies_only_where_the_records_are_not_needed() {
    let lz4 = BatchOptions { compression: Compression::Lz4, ..Default::default() };
    let mut sent = batch(&[NOW.0], &lz4);
    let last = sent.len() - 1;
    sent[last] ^= 0xff;
    let crc = protocol::records::crc32c(&sent[21..]);
    sent[17..21].copy_from_slice(&crc.to_be_bytes());
    let skipping = |sent: &BytesMut, settings: &[(&str, &str)]| {
        let validator = BatchValidator::new(false, 1 << 30);
        let checking = validator.check(sent.clone(), Arc::new(config(settings)), true, NOW);
        checking.now_or_never().expect("a small batch is validated inline")
    };
    assert_eq!(error(check(&sent, &[])), ErrorCode::InvalidRecord);
    assert_eq!(skipping(&sent, &[]).unwrap().bytes, sent);
    assert_eq!(error(skipping(&sent, &[("cleanup.policy", "compact")])), ErrorCode::InvalidRecord);
    set_max_timestamp(&mut sent, Stamped::CreateTime, Timestamp(-1));
    assert_eq!(error(skipping(&sent, &[])), ErrorCode::InvalidRecord, "an implausible header");
}

/// With an inflated record count, each tiny batch would use up a segment's offset range.
#[test]
fn inflated_record_count_is_refused() {
    let gzip = BatchOptions { compression: Compression::Gzip, ..Default::default() };
    let claiming = |records: i32| {
        let mut sent = batch(&[NOW.0], &gzip);
        sent[23..27].copy_from_slice(&(records - 1).to_be_bytes());
        sent[57..61].copy_from_slice(&records.to_be_bytes());
        let crc = protocol::records::crc32c(&sent[21..]);
        sent[17..21].copy_from_slice(&crc.to_be_bytes());
        check(&sent, &[])
    };
    assert!(claiming(1).is_ok());
    assert_eq!(error(claiming(i32::MAX)), ErrorCode::InvalidRecord);
}

proptest! {
    /// Any input is either refused or yields one valid batch with base offset 0.
    #[test]
    fn accepted_input_is_one_valid_batch(
        damage in proptest::collection::vec((0_usize..100, any::<u8>()), 0..4),
        repair in any::<bool>(),
        codec in 0..5_usize,
        compact in any::<bool>(),
    ) {
        let options = BatchOptions { compression: Compression::ALL[codec], ..Default::default() };
        let mut sent = batch(&[NOW.0, NOW.0 + 1], &options);
        for (at, byte) in damage {
            let length = sent.len();
            sent[at % length] = byte;
        }
        if repair {
            let crc = protocol::records::crc32c(&sent[21..]);
            sent[17..21].copy_from_slice(&crc.to_be_bytes());
        }
        let settings: &[_] = if compact { &[("cleanup.policy", "compact")] } else { &[] };
        if let Ok(checked) = check(&sent, settings) {
            let header = protocol::records::validate(&checked.bytes).unwrap();
            prop_assert_eq!(header, checked.header);
            prop_assert_eq!(header.base_offset, Offset(0));
            prop_assert_eq!(Batches::new(&checked.bytes).count(), 1);
        }
    }
}

#[test]
fn compression_ratio_is_not_limited() {
    let sent = zeros(4 << 20, Compression::Zstd);
    assert!(check(&sent, &[("max.message.bytes", "1024"), ("cleanup.policy", "compact")]).is_ok());
}

#[test]
fn decompressed_record_limit_is_exact_and_named_in_the_error() {
    // Besides the value, the record has 3 bytes of key and 7 of other fields.
    let limit = [("max.decompressed.message.bytes", "1000")];
    for compression in Compression::ALL.into_iter().skip(1) {
        assert!(check(&zeros(990, compression), &limit).is_ok());
        let refused = check(&zeros(991, compression), &limit).unwrap_err();
        assert_eq!(refused.error, ErrorCode::InvalidRecord);
        assert!(refused.message.unwrap().contains("1000 bytes (max.decompressed.message.bytes)"));
    }
    assert!(check(&zeros(991, Compression::None), &limit).is_ok(), "as in Kafka");
}

#[test]
fn large_decompression_moves_to_the_blocking_pool() {
    let runtime = tokio::runtime::Builder::new_current_thread().max_blocking_threads(1).build();
    runtime.unwrap().block_on(async {
        let (release, released) = std::sync::mpsc::channel::<()>();
        let _occupied = base::runtime::blocking::spawn(move || released.recv());
        let validator = BatchValidator::new(true, 1 << 30);
        let check = |size| {
            let sent = zeros(size, Compression::Zstd);
            Box::pin(validator.check(sent, Arc::new(config(&[])), true, NOW))
        };
        assert!(check(1000).now_or_never().unwrap().is_ok());
        let mut large = check(1 << 20);
        assert!((&mut large).now_or_never().is_none(), "validation waits for the blocking pool");
        drop(release);
        assert!(large.await.is_ok());
    });
}
