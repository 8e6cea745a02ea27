//! This node's view of the cluster: the metadata cache and the connections to other nodes.

mod active_controller;
mod applied_position;
mod broker_channel;
mod controller_channel;
mod controller_net;
mod controller_search;
mod forwarding;
mod generation_offers;
mod known_voters;
mod metadata_cache;
mod metadata_follower;
mod own_quorum;
mod peer_nets;
mod producer_ids;
mod quorum_generation;
mod read_barrier;
mod refused_voters;
mod view;
mod voter_addresses;

pub use active_controller::ActiveController;
pub use applied_position::STALE_CONTROLLER;
pub use broker_channel::{BrokerChannel, BrokerChannelError};
pub(crate) use controller_channel::ControllerChannels;
pub use controller_channel::{ChannelError, ChannelTimeouts, ControllerChannel};
pub use controller_search::ControllerSearch;
pub use forwarding::{Forwarder, Requester};
pub use generation_offers::GenerationOffers;
pub use known_voters::KnownVoters;
pub(crate) use metadata_cache::MetadataCache;
pub use metadata_follower::{MetadataFollower, MetadataPublisher};
pub use peer_nets::PeerNets;
pub use producer_ids::ProducerIds;
pub use quorum_generation::GenerationFile;
pub(crate) use quorum_generation::GenerationGate;
pub use read_barrier::ReadBarrier;
pub use view::ClusterView;
