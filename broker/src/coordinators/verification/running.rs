//! A partition leader's question to all transaction coordinators: which producers have a running
//! transaction. A log knows only producer ids, which name no coordinator.

use std::collections::{BTreeMap, BTreeSet};

use coordinator::transaction::TransactionState;
use protocol::{
    BrokerId, PartitionIndex, ProducerId, Timestamp,
    api::list_transactions::ListTransactionsRequest,
};

use super::TransactionVerifier;
use crate::coordinators::internal_topics::TRANSACTIONS_TOPIC;

impl TransactionVerifier {
    /// The start time of each running transaction of these producers. A transaction runs until all its
    /// markers are written or recorded. `None` unless every coordinator has responded.
    pub(crate) async fn running_transactions(
        &self,
        producer_ids: &BTreeSet<ProducerId>,
    ) -> Option<BTreeMap<ProducerId, Timestamp>> {
        let image = self.cluster.metadata.owned_image();
        let mut by_leader = BTreeMap::<BrokerId, Vec<PartitionIndex>>::new();
        if let Some(topic) = image.topics().get(TRANSACTIONS_TOPIC) {
            for (index, partition) in topic.partitions() {
                by_leader.entry(partition.leader?).or_default().push(index);
            }
        }

        let mut running = BTreeMap::new();
        for (leader, coordinator_partitions) in by_leader {
            let open_states = TransactionState::ALL.into_iter().filter(|state| state.is_open());
            let request = ListTransactionsRequest {
                state_filters: open_states.map(|state| state.name().to_owned()).collect(),
                producer_id_filters: producer_ids.iter().copied().collect(),
                coordinator_partitions,
                ..ListTransactionsRequest::default()
            };
            let response = match leader == self.cluster.node_id {
                true => self.local.list(request).await,
                false => self.channel.call(leader, &request).await.ok()?,
            };
            if !response.error_code.is_none() {
                return None;
            }

            let listed = response.transaction_states.into_iter();
            running.extend(listed.map(|state| (state.producer_id, state.started_at)));
        }
        Some(running)
    }
}
