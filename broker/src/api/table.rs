//! The table of served APIs. It drives both dispatch and the ApiVersions response, so that exactly the
//! served APIs are advertised. As in Kafka, a request for any other API closes the connection.

use std::{ops::RangeInclusive, sync::Arc};

use base::{metrics::Waiting, network::ListenerKind, runtime::offload::Lane};
use bytes::Bytes;
use protocol::{ApiKey, Request};

use super::{
    dispatch::{Arguments, Started},
    *,
};

/// The limit on the size of a request that an async worker decodes: some hundred names.
const REQUEST_BYTES_ON_WORKER_MAX: usize = 16 << 10;

/// A served API.
#[derive(Debug)]
#[allow(clippy::struct_excessive_bools)] // The properties are independent.
pub(super) struct Api {
    pub(super) key: ApiKey,
    /// The versions that are served.
    pub(super) versions: RangeInclusive<i16>,
    /// The versions that ApiVersions lists. For Produce, 0 to 2 are advertised but refused: without
    /// them, an old librdkafka disables compression (KAFKA-18659).
    pub(super) advertised: RangeInclusive<i16>,
    pub(super) flexible_from: i16,
    listeners: Listeners,
    /// Whether a broker may send it to a controller in an Envelope (KIP-590).
    pub(super) is_forwardable: bool,
    /// Whether the request's memory permit is released once it is decoded. Such a request may wait
    /// for minutes, and its handler keeps little of it.
    pub(super) releases_memory: bool,
    /// Whether a small request can have a response of any size, and may be served twice.
    pub(super) is_listing: bool,
    /// Whether it is still served after its client has disconnected. Clients send these before they exit.
    pub(super) outlives_connection: bool,
    pub(super) placement: Placement,
    /// How the time counts for which the handler is suspended, unless it reports its own waits.
    pub(super) waiting: Waiting,
    pub(super) start: Start,
}

/// Where a request is decoded, and its response encoded. A handler that has waited for something
/// resumes on an async worker, and leaves it again itself before long work.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Placement {
    /// On the worker, which the handler yields in time. The bytes of records cost nothing to decode, so
    /// only a request with very many elements leaves it, in a lane of its own.
    Worker,
    /// A large request is decoded on the blocking pool.
    BySize,
    /// On the blocking pool, in the lane of the listings.
    Listing,
}

type Start = fn(Arguments) -> Started;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Listeners {
    Brokers,
    Controllers,
    Both,
}

/// A table entry. The handler's request type determines the key and the versions.
macro_rules! api {
    ($handler:path, $listeners:ident) => {
        api!(
            with_frame | broker,
            context,
            request,
            _ | $handler(broker, context, request),
            $listeners
        )
    };
    (with_frame $handler:expr, $listeners:ident) => {
        Api::new(&$handler, Listeners::$listeners, |arguments| arguments.pass_to($handler))
    };
}

/// In ascending order of key.
static APIS: &[Api] = &[
    api!(with_frame produce::handle, Brokers).on_worker().waiting_locally(),
    api!(fetch::handle, Brokers).on_worker().releasing_memory().long_polling(),
    api!(list_offsets::handle, Brokers).waiting_locally(),
    api!(metadata::handle, Brokers).listing().mostly_small(),
    api!(offset_commit::handle, Brokers).outliving_connection(),
    api!(offset_fetch::handle, Brokers).listing().mostly_small(),
    api!(find_coordinator::handle, Brokers),
    api!(join_group::handle, Brokers).releasing_memory().long_polling(),
    api!(heartbeat::handle, Brokers).outliving_connection(),
    api!(leave_group::handle, Brokers).outliving_connection(),
    api!(sync_group::handle, Brokers).releasing_memory().long_polling(),
    api!(describe_groups::handle, Brokers).listing(),
    api!(list_groups::handle, Brokers).listing(),
    api!(sasl_handshake::handle, Both).long_polling(),
    api!(api_versions::handle, Both),
    api!(create_topics::handle, Both).forwardable(),
    api!(delete_topics::handle, Both).forwardable(),
    api!(delete_records::handle, Brokers).releasing_memory(),
    api!(init_producer_id::handle, Brokers),
    api!(offset_for_leader_epoch::handle, Brokers).on_worker(),
    api!(add_partitions_to_txn::handle, Brokers),
    api!(add_offsets_to_txn::handle, Brokers),
    api!(end_txn::handle, Brokers).outliving_connection(),
    // Markers wait for replication, so they must not hold the memory that followers' requests need.
    api!(write_txn_markers::handle, Brokers).on_worker().releasing_memory(),
    api!(txn_offset_commit::handle, Brokers).outliving_connection(),
    api!(describe_acls::handle, Both).listing(),
    api!(alter_acls::create, Both).forwardable(),
    api!(alter_acls::delete, Both).forwardable(),
    api!(describe_configs::handle, Both).listing(),
    api!(alter_configs::handle, Both).forwardable(),
    api!(alter_replica_log_dirs::handle, Brokers),
    api!(describe_log_dirs::handle, Brokers).listing(),
    api!(sasl_authenticate::handle, Both).long_polling(),
    api!(create_partitions::handle, Both).forwardable(),
    api!(create_delegation_token::handle, Both).forwardable(),
    api!(token_expiry::renew, Both).forwardable(),
    api!(token_expiry::expire, Both).forwardable(),
    api!(describe_delegation_token::handle, Brokers).listing(),
    api!(delete_groups::handle, Brokers),
    api!(elect_leaders::handle, Both).forwardable(),
    api!(incremental_alter_configs::handle, Both).forwardable(),
    api!(alter_partition_reassignments::handle, Both).forwardable(),
    api!(list_partition_reassignments::handle, Both).listing().forwardable(),
    api!(offset_delete::handle, Brokers),
    api!(describe_client_quotas::handle, Brokers).listing(),
    api!(alter_client_quotas::handle, Both).forwardable(),
    api!(describe_user_scram_credentials::handle, Brokers).listing(),
    api!(alter_user_scram_credentials::handle, Both).forwardable(),
    api!(describe_quorum::handle, Both).forwardable(),
    api!(alter_partition::handle, Controllers),
    api!(update_features::handle, Both).forwardable(),
    api!(envelope::handle, Both),
    api!(describe_cluster::handle, Both),
    api!(describe_producers::handle, Brokers).listing().waiting_locally(),
    api!(broker_registration::handle, Controllers),
    api!(broker_heartbeat::handle, Controllers),
    api!(unregister_broker::handle, Both).forwardable(),
    api!(describe_transactions::handle, Brokers).listing().waiting_locally(),
    api!(list_transactions::handle, Brokers).listing().waiting_locally(),
    api!(allocate_producer_ids::handle, Controllers),
    api!(consumer_group_heartbeat::handle, Brokers).outliving_connection(),
    api!(consumer_group_describe::handle, Brokers).listing(),
    api!(get_telemetry_subscriptions::handle, Brokers),
    api!(push_telemetry::handle, Brokers).waiting_locally(),
    api!(assign_replicas_to_dirs::handle, Controllers),
    api!(list_config_resources::handle, Brokers).listing(),
    api!(describe_topic_partitions::handle, Brokers).listing(),
    api!(share_group_heartbeat::handle, Brokers).outliving_connection(),
    api!(share_group_describe::handle, Brokers).listing(),
    api!(share_fetch::fetch, Brokers).on_worker().releasing_memory().long_polling(),
    api!(share_fetch::acknowledge, Brokers).outliving_connection(),
    api!(voter_changes::add, Both).forwardable(),
    api!(voter_changes::remove, Both).forwardable(),
    api!(share_group_state::initialize, Brokers),
    api!(share_group_state::read, Brokers),
    api!(share_group_state::write, Brokers),
    api!(share_group_state::delete, Brokers),
    api!(share_group_state::summary, Brokers),
    api!(streams_group_heartbeat::handle, Brokers).outliving_connection(),
    api!(streams_group_describe::handle, Brokers).listing(),
    api!(describe_share_group_offsets::handle, Brokers).listing(),
    api!(alter_share_group_offsets::alter, Brokers),
    api!(alter_share_group_offsets::delete, Brokers),
    api!(streams_group_topology_description_update::handle, Brokers),
    api!(voter_changes::unregister, Both).forwardable(),
    api!(quorum::append, Controllers).waiting_locally(),
    api!(quorum::vote, Controllers).waiting_locally(),
    api!(quorum::snapshot, Controllers).waiting_locally(),
    api!(metadata_poll::handle, Controllers).long_polling(),
    api!(quorum::identity, Controllers),
    api!(cluster_events::handle, Both).forwardable(),
    api!(describe_metadata::handle, Brokers).listing(),
    api!(describe_replicas::handle, Brokers),
    api!(report_disk_usage::handle, Controllers),
    api!(quorum::register, Controllers),
    api!(recovery::generation, Both),
    api!(recovery::backup, Both).listing(),
    api!(probe_broker::handle, Brokers).long_polling(),
    api!(recovery::report_logs, Controllers),
    api!(recovery::manage, Both).forwardable(),
    api!(describe_balancer::handle, Both).forwardable(),
    api!(explain_authorization::handle, Brokers),
    api!(repair::read, Brokers).waiting_locally(),
    api!(repair::scrub, Brokers).releasing_memory().long_polling(),
    api!(repair::discard, Brokers),
    api!(manage_mirror::handle, Both).forwardable(),
    api!(describe_mirrors::handle, Brokers).listing(),
    api!(update_mirror::handle, Controllers),
    api!(copy_mirror_offsets::handle, Brokers),
    api!(describe_history::handle, Brokers).listing(),
    api!(remote_logs::report_manifests, Controllers),
    api!(remote_logs::manage, Both).forwardable(),
    api!(resume_dead_letters::handle, Brokers),
    api!(schemas::call, Brokers),
    api!(schemas::read, Brokers).long_polling(),
    api!(list_share_starts::handle, Brokers),
    api!(manage_trash::handle, Both).forwardable(),
    api!(manage_trash::record_txn_outcomes, Controllers),
    api!(trash_entries::describe, Brokers).listing(),
    api!(trash_entries::purge, Brokers).waiting_locally(),
    api!(manage_cut::handle, Brokers),
    api!(manage_restore::handle, Both).forwardable(),
    api!(append_restored::handle, Brokers).on_worker(),
    api!(restore_users::handle, Both).forwardable(),
    api!(loss_notices::describe, Brokers).listing(),
    api!(loss_notices::acknowledge, Both).forwardable(),
    api!(describe_upgrade::handle, Both).forwardable(),
];

impl Api {
    const fn new<R: Request, Replying>(
        _handler: &impl FnOnce(Arc<Broker>, RequestContext, R, Bytes) -> Replying,
        listeners: Listeners,
        start: Start,
    ) -> Self {
        Self {
            key: R::KEY,
            versions: R::VERSIONS,
            advertised: R::ADVERTISED,
            flexible_from: R::FLEXIBLE_FROM,
            listeners,
            is_forwardable: false,
            releases_memory: false,
            is_listing: false,
            outlives_connection: false,
            placement: Placement::BySize,
            waiting: Waiting::Remote,
            start,
        }
    }

    const fn forwardable(self) -> Self {
        Self { is_forwardable: true, ..self }
    }

    const fn releasing_memory(self) -> Self {
        Self { releases_memory: true, ..self }
    }

    const fn outliving_connection(self) -> Self {
        Self { outlives_connection: true, ..self }
    }

    const fn listing(self) -> Self {
        Self { is_listing: true, placement: Placement::Listing, ..self }
    }

    /// For a listing that ordinary clients wait for. Its handler leaves the worker for a large response.
    const fn mostly_small(self) -> Self {
        Self { placement: Placement::BySize, ..self }
    }

    const fn on_worker(self) -> Self {
        Self { placement: Placement::Worker, ..self }
    }

    /// The lane in which a request of this size starts, unless it starts on the worker. Raft messages
    /// and heartbeats, which come to a controller listener, never wait behind clients' requests.
    pub(super) fn first_lane(&self, kind: ListenerKind, request_bytes: usize) -> Option<Lane> {
        let is_large = kind == ListenerKind::Broker && request_bytes > REQUEST_BYTES_ON_WORKER_MAX;
        match self.placement {
            Placement::Listing => Some(Lane::Listings),
            Placement::BySize if is_large => Some(Lane::LargeRequests),
            Placement::BySize | Placement::Worker => None,
        }
    }

    const fn waiting_locally(self) -> Self {
        Self { waiting: Waiting::Local, ..self }
    }

    const fn long_polling(self) -> Self {
        Self { waiting: Waiting::Requested, ..self }
    }

    /// The APIs that a kind of listener serves, in ascending order of key.
    pub(super) fn on(kind: ListenerKind) -> impl Iterator<Item = &'static Self> {
        APIS.iter().filter(move |api| match api.listeners {
            Listeners::Brokers => kind == ListenerKind::Broker,
            Listeners::Controllers => kind == ListenerKind::Controller,
            Listeners::Both => true,
        })
    }

    /// Whether only nodes send it, to a controller.
    pub(super) fn is_for_controllers_only(&self) -> bool {
        self.listeners == Listeners::Controllers
    }

    pub(super) fn find(kind: ListenerKind, key: i16) -> Option<&'static Self> {
        Self::on(kind).find(|api| api.key as i16 == key)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::config::generated_page::GeneratedPage;

    #[test]
    fn api_page_is_up_to_date() {
        let row = |api: &Api| {
            let versions = match (api.advertised.start(), api.advertised.end()) {
                (first, last) if first == last => first.to_string(),
                (first, last) => format!("{first}-{last}"),
            };
            let listener = match api.listeners {
                Listeners::Brokers => "broker",
                Listeners::Controllers => "controller",
                Listeners::Both if api.is_forwardable => "both; forwarded",
                Listeners::Both => "both",
            };
            [(api.key as i16).to_string(), api.key.name().to_owned(), versions, listener.to_owned()]
        };
        let (kafka, own) = APIS.split_at(APIS.partition_point(|api| (api.key as i16) < 10_000));
        let mut page = GeneratedPage::default();
        for (title, apis) in [("Kafka's APIs", kafka), ("Ottla's extensions", own)] {
            page.heading(2, title);
            page.table(["key", "API", "versions", "listener"], apis.iter().map(row));
        }
        page.check("docs/reference/apis.md");
    }

    #[test]
    fn every_api_key_has_one_entry_in_ascending_order() {
        let mut known: Vec<_> = ApiKey::ALL.iter().map(|key| *key as i16).collect();
        known.sort_unstable();
        assert_eq!(APIS.iter().map(|api| api.key as i16).collect::<Vec<_>>(), known);
    }

    #[test]
    fn only_listings_and_large_requests_of_clients_wait_in_a_lane() {
        let (broker, controller) = (ListenerKind::Broker, ListenerKind::Controller);
        let (small, large) = (REQUEST_BYTES_ON_WORKER_MAX, REQUEST_BYTES_ON_WORKER_MAX + 1);

        for (kind, key, bytes, expected) in [
            (broker, ApiKey::Produce, large, None),
            (broker, ApiKey::Fetch, large, None),
            (broker, ApiKey::OffsetForLeaderEpoch, large, None),
            (controller, ApiKey::AlterPartition, large, None),
            (broker, ApiKey::Metadata, small, None),
            (broker, ApiKey::OffsetFetch, small, None),
            (broker, ApiKey::Metadata, large, Some(Lane::LargeRequests)),
            (broker, ApiKey::ConsumerGroupHeartbeat, large, Some(Lane::LargeRequests)),
            (broker, ApiKey::ListGroups, small, Some(Lane::Listings)),
            (controller, ApiKey::DescribeAcls, small, Some(Lane::Listings)),
        ] {
            let api = Api::find(kind, key as i16).unwrap();
            assert_eq!(api.first_lane(kind, bytes), expected, "{key:?}");
        }
    }

    #[test]
    fn forwardable_apis_are_served_on_both_listeners() {
        for api in APIS.iter().filter(|api| api.is_forwardable) {
            assert_eq!(api.listeners, Listeners::Both, "{:?}", api.key);
        }
    }
}
