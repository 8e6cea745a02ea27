//! Zero-copy reads against the real kernel, which the simulated disk only models.

use std::{fs, io::Read as _, os::unix::net::UnixStream, sync::Arc};

use protocol::{
    Offset, PartitionIndex, Timestamp, TopicPartition,
    records::{BatchBuilder, BatchHeader, BatchOptions},
};

use super::{Fetched, FirstBatch, Log, ZeroCopy};
use crate::{LogConfig, LogDir, disk::OsDisk};

fn append(log: &mut Log, value: u8) -> Vec<u8> {
    let mut builder = BatchBuilder::new();
    builder.append(Timestamp(0), None, Some(&[value; 1000]), &[]);
    let options = BatchOptions { base_offset: log.log_end_offset(), ..BatchOptions::default() };
    let batch = builder.finish(&options);
    log.append(&batch, &BatchHeader::parse(&batch).unwrap(), Timestamp(0), Vec::new).unwrap();
    batch.to_vec()
}

#[test]
fn bytes_in_a_socket_survive_a_truncation_and_new_appends() {
    let root = tempfile::tempdir().unwrap();
    let dir = LogDir::open(Arc::new(OsDisk), root.path()).unwrap();
    let partition = TopicPartition { topic: "orders".into(), partition: PartitionIndex(0) };
    let mut log = dir.create_log(&partition, None, LogConfig::default(), Timestamp(0)).unwrap();
    let written: Vec<u8> = (0..8).flat_map(|_| append(&mut log, 1)).collect();
    let end = log.log_end_offset();
    let mut slice = log.locate(Offset(0), 1 << 20, end, FirstBatch::Whole).unwrap();
    let conditions = ZeroCopy { bytes_min: 1, high_watermark: end, is_for_follower: false };
    log.allow_zero_copy(&mut slice, conditions);
    let Fetched::File(range) = slice.fetch().unwrap() else {
        let file = log.active().log.hold_open().unwrap();
        assert_ne!(file.file().is_cached(&(0..1)), Some(true), "this system supports zero-copy");
        return;
    };
    let (socket, mut peer) = UnixStream::pair().unwrap();
    let (file, mut positions) = range.sendable(0..written.len()).unwrap();
    let file = file.downcast_ref::<fs::File>().unwrap();
    let sent = rustix::fs::sendfile(&socket, file, Some(&mut positions.start), written.len());
    assert_eq!(sent, Ok(written.len()));
    drop((range, socket));

    assert_eq!(log.truncate_to(Offset(1), Timestamp(0)).unwrap(), Offset(1));
    let appended = append(&mut log, 2);
    let mut received = Vec::new();
    peer.read_to_end(&mut received).unwrap();
    assert!(received == written, "the truncation changed bytes in the socket");
    let all = log.locate(Offset(0), 1 << 20, Offset(2), FirstBatch::Whole).unwrap().read().unwrap();
    assert!(all == [&written[..written.len() / 8], &appended[..]].concat());
}
