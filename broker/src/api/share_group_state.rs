//! InitializeShareGroupState, ReadShareGroupState, WriteShareGroupState, DeleteShareGroupState and
//! ReadShareGroupStateSummary: the requests of other brokers to the share coordinator.

use std::sync::Arc;

use base::security::{Operation, Resource};
use coordinator::share::{NO_START_OFFSET, Refusal, StateRequest, StateWrite};
use protocol::{
    ErrorCode, PartitionIndex,
    api::{
        delete_share_group_state as delete, initialize_share_group_state as initialize,
        read_share_group_state as read, read_share_group_state_summary as summary,
        write_share_group_state as write,
    },
    share_record::{ShareSnapshotKey, ShareSnapshotValue},
};

use crate::{
    api::{Broker, RequestContext},
    coordinators::share::StateResult,
};

/// Defines a handler from its conversions: of a partition's data into a [`StateRequest`], and of a
/// [`Served`] into the partition's result.
macro_rules! handler {
    ($api:ident::{$request:ident, $response:ident, $topic:ident}, $to_request:expr, $to_result:expr) => {
        pub(super) async fn $api(
            broker: Arc<Broker>,
            context: RequestContext,
            request: $api::$request,
        ) -> $api::$response {
            let is_allowed = context.allows(&broker, Operation::ClusterAction, Resource::Cluster);
            let mut results = Vec::new();
            for topic in request.topics {
                let (topic_id, mut partitions) = (topic.topic_id, Vec::new());
                for data in topic.partitions {
                    let (group_id, partition) = (request.group_id.clone(), data.partition);
                    let key = ShareSnapshotKey { group_id, topic_id, partition };
                    let result = match is_allowed {
                        true => broker.share_coordinator.serve(&key, &$to_request(data)).await,
                        false => Err(ErrorCode::ClusterAuthorizationFailed.into()),
                    };
                    partitions.push($to_result(Served::new(partition, result)));
                }
                results.push($api::$topic { topic_id, partitions });
            }
            $api::$response { results }
        }
    };
}

/// The result for one partition.
struct Served {
    partition: PartitionIndex,
    error_code: ErrorCode,
    error_message: Option<String>,
    value: ShareSnapshotValue,
}

impl Served {
    fn new(partition: PartitionIndex, result: StateResult) -> Self {
        let (error_code, error_message) =
            Refusal::into_fields(result.as_ref().map(drop).map_err(|it| *it));
        let missing = || ShareSnapshotValue { start_offset: NO_START_OFFSET, ..Default::default() };
        Self {
            partition,
            error_code,
            error_message,
            value: result.ok().flatten().unwrap_or_else(missing),
        }
    }

    fn without_value(self) -> initialize::PartitionResult {
        let Self { partition, error_code, error_message, .. } = self;
        initialize::PartitionResult { partition, error_code, error_message }
    }
}

handler!(
    initialize::{InitializeShareGroupStateRequest, InitializeShareGroupStateResponse, InitializeStateResult},
    |initialize::PartitionData { state_epoch, start_offset, sequence, .. }| {
        StateRequest::Initialize { state_epoch, start_offset, sequence }
    },
    Served::without_value
);

handler!(
    read::{ReadShareGroupStateRequest, ReadShareGroupStateResponse, ReadStateResult},
    |read::PartitionData { leader_epoch, .. }| StateRequest::Read { leader_epoch },
    |Served { partition, error_code, error_message, value }| read::PartitionResult {
        partition,
        error_code,
        error_message,
        state_epoch: value.state_epoch,
        start_offset: value.start_offset,
        state_batches: value.state_batches,
        log_epochs: value.log_epochs,
        create_timestamp: value.create_timestamp,
        defaults_to_earliest: value.defaults_to_earliest,
    }
);

handler!(
    write::{WriteShareGroupStateRequest, WriteShareGroupStateResponse, WriteStateResult},
    |data: write::PartitionData| StateRequest::Write(StateWrite {
        state_epoch: data.state_epoch,
        leader_epoch: data.leader_epoch,
        start_offset: data.start_offset,
        batches: data.state_batches,
        log_epochs: data.log_epochs,
        truncate_to: Some(data.truncate_to).filter(|offset| offset.0 >= 0),
    }),
    Served::without_value
);

handler!(
    delete::{DeleteShareGroupStateRequest, DeleteShareGroupStateResponse, DeleteStateResult},
    |delete::PartitionData { sequence, .. }| StateRequest::Delete { sequence },
    Served::without_value
);

handler!(
    summary::{ReadShareGroupStateSummaryRequest, ReadShareGroupStateSummaryResponse, ReadStateSummaryResult},
    |_| StateRequest::Summarize,
    |Served { partition, error_code, error_message, value }| summary::PartitionResult {
        partition,
        error_code,
        error_message,
        state_epoch: value.state_epoch,
        leader_epoch: value.leader_epoch,
        start_offset: value.start_offset,
        delivery_complete_count: value.delivery_complete_count,
        archiving_batches: Vec::from_iter(
            value.state_batches.into_iter().filter(|it| it.delivery_state == read::DELIVERY_STATE_ARCHIVING)
        ),
    }
);
