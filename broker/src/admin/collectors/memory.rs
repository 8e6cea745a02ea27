//! The node's memory budget and its shares.

use base::{config::Share, metrics::count, network::ListenerKind};

use super::{super::exposition::Exposition, catalog};
use crate::api::Broker;

pub(super) fn write(broker: &Broker, page: &mut Exposition) {
    let (shares, server) = (&broker.config.memory, &broker.socket_server);
    let mut budget = page.family(&catalog::MEMORY_BUDGET);
    shares.budget().into_iter().for_each(|bytes| budget.sample(&[], bytes));
    let mut limits = page.family(&catalog::MEMORY_SHARE_LIMIT);
    for share in Share::ALL {
        limits.sample(&[share.name()], count(shares.bytes(share)));
    }
    let mut used = page.family(&catalog::MEMORY_SHARE_USED);
    let replicas = &broker.replicas;
    let large_batches = &replicas.log_dirs.large_batches;
    for share in Share::ALL {
        let bytes = match share {
            Share::Requests => count(server.request_memory(ListenerKind::Broker).used_bytes()),
            Share::Responses => count(server.response_memory.used_bytes()),
            Share::Sockets => server.socket_memory.used_bytes(),
            Share::ReadBuffers => count(storage::idle_buffer_bytes()),
            Share::Validation => count(replicas.batch_validator.used_bytes()),
            Share::RemoteCache => replicas.remote.as_ref().map_or(0, |it| it.cached_bytes()),
            Share::UnreplicatedBatches | Share::Journal => {
                replicas.log_dirs.all().iter().map(|dir| count(dir.used_memory(share))).sum()
            }
            Share::LargeReplication => count(large_batches.replication.used_bytes()),
            Share::LargeReads => count(large_batches.reads.used_bytes()),
            Share::Cleaner | Share::RemoteMetadata | Share::RemoteUploads => continue,
        };
        used.sample(&[share.name()], bytes);
    }
}
