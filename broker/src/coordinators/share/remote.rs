//! Sends a [`StateRequest`] to another broker, as one of Kafka's five share state requests.

use base::cluster::BrokerChannel;
use coordinator::share::{StateRequest, StateWrite};
use protocol::{
    BrokerId, ErrorCode, Offset,
    api::{
        delete_share_group_state as delete, initialize_share_group_state as initialize,
        read_share_group_state as read, read_share_group_state_summary as summary,
        write_share_group_state as write,
    },
    share_record::{ShareSnapshotKey, ShareSnapshotValue},
};

use super::StateResult;

/// `None` if there is no response. The value has only the fields that the response has.
pub(super) async fn call(
    channel: &BrokerChannel,
    broker: BrokerId,
    key: &ShareSnapshotKey,
    request: StateRequest,
) -> Option<StateResult> {
    let ShareSnapshotKey { group_id, topic_id, partition } = key.clone();
    /// Sends a request for the one partition, and evaluates to that partition's result.
    macro_rules! call {
        ($api:ident::{$request:ident, $topic:ident}, $data:expr) => {{
            let topics = vec![$api::$topic { topic_id, partitions: vec![$data] }];
            let mut response =
                channel.call(broker, &$api::$request { group_id, topics }).await.ok()?;
            response.results.pop()?.partitions.pop()?
        }};
    }
    let (error_code, value) = match request {
        StateRequest::Initialize { state_epoch, start_offset, sequence } => {
            let data = initialize::PartitionData { partition, state_epoch, start_offset, sequence };
            let result =
                call!(initialize::{InitializeShareGroupStateRequest, InitializeStateData}, data);
            (result.error_code, None)
        }
        StateRequest::Read { leader_epoch } => {
            let data = read::PartitionData { partition, leader_epoch };
            let result = call!(read::{ReadShareGroupStateRequest, ReadStateData}, data);
            let value = ShareSnapshotValue {
                state_epoch: result.state_epoch,
                start_offset: result.start_offset,
                state_batches: result.state_batches,
                log_epochs: result.log_epochs,
                create_timestamp: result.create_timestamp,
                defaults_to_earliest: result.defaults_to_earliest,
                ..Default::default()
            };
            (result.error_code, Some(value))
        }
        StateRequest::Write(StateWrite {
            state_epoch,
            leader_epoch,
            start_offset,
            batches,
            log_epochs,
            truncate_to,
        }) => {
            let data = write::PartitionData {
                partition,
                state_epoch,
                leader_epoch,
                start_offset,
                state_batches: batches,
                log_epochs,
                truncate_to: truncate_to.unwrap_or(Offset(-1)),
                ..Default::default()
            };
            (call!(write::{WriteShareGroupStateRequest, WriteStateData}, data).error_code, None)
        }
        StateRequest::Delete { sequence } => {
            let data = delete::PartitionData { partition, sequence };
            (call!(delete::{DeleteShareGroupStateRequest, DeleteStateData}, data).error_code, None)
        }
        StateRequest::Summarize => {
            let data = read::PartitionData { partition, ..Default::default() };
            let result =
                call!(summary::{ReadShareGroupStateSummaryRequest, ReadStateSummaryData}, data);
            let value = ShareSnapshotValue {
                state_epoch: result.state_epoch,
                state_batches: result.archiving_batches,
                leader_epoch: result.leader_epoch,
                start_offset: result.start_offset,
                delivery_complete_count: result.delivery_complete_count,
                ..Default::default()
            };
            (result.error_code, Some(value))
        }
    };
    Some(if error_code == ErrorCode::None { Ok(value) } else { Err(error_code.into()) })
}
