//! Decodes arbitrary bytes as the messages of the controller's internal APIs, and as a metadata backup
//! with a valid CRC.
//!
//! The first byte selects the API, or else the backup.

#![no_main]

use std::panic;

use bytes::Bytes;
use controller::{
    disaster_recovery::{backup, generation},
    failure_detection::probe_broker,
    message,
};
use libfuzzer_sys::fuzz_target;
use protocol::records::crc32c;
use protocol_fuzz::{CONTROLLER_APIS, both};

const APIS: [fn(Bytes); CONTROLLER_APIS] = [
    both::<backup::MetadataBackupRequest>,
    both::<controller::RaftRegisterRequest>,
    both::<controller::events::ClusterEventsRequest>,
    both::<controller::metadata_poll::MetadataPollRequest>,
    both::<controller::quorum_bootstrap::VoterIdentityRequest>,
    both::<generation::ManageRecoveryRequest>,
    both::<generation::QuorumGenerationRequest>,
    both::<generation::ReportLogsRequest>,
    both::<message::append::RaftAppendRequest>,
    both::<message::snapshot::RaftSnapshotRequest>,
    both::<message::vote::RaftVoteRequest>,
    both::<probe_broker::ProbeBrokerRequest>,
];

fuzz_target!(|bytes: &[u8]| {
    let Some((&kind, bytes)) = bytes.split_first() else { return };
    let decode = APIS.get(usize::from(kind)).copied().unwrap_or(decode_backup);
    decode(Bytes::copy_from_slice(bytes));
});

fn decode_backup(body: Bytes) {
    let (length, checksum) = ((body.len() as u64).to_be_bytes(), crc32c(&body).to_be_bytes());
    let file = [&b"OTTLA-METADATA\n"[..], &length, &body, &checksum].concat();
    // `decode` turns a failed assertion of the replay into an error, but libFuzzer's hook would abort.
    // A panic that leaves `decode` is still a crash.
    let hook = panic::take_hook();
    panic::set_hook(Box::new(|_| {}));
    let result = backup::Backup::decode(&file.into());
    panic::set_hook(hook);
    use backup::InvalidBackup::{Inconsistent, Unsupported};
    assert!(matches!(result, Ok(_) | Err(Inconsistent | Unsupported(_))), "the frame is refused");
}
