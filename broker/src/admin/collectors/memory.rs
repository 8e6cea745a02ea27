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
    used.sample(
        &[Share::Requests.name()],
        count(server.request_memory(ListenerKind::Broker).used_bytes()),
    );
    used.sample(&[Share::Responses.name()], count(server.response_memory.used_bytes()));
}
