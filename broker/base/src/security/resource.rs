//! The resources that requests operate on.

use protocol::{
    TopicName,
    acl::{CLUSTER_NAME, ResourceType},
};

/// The resource that an operation applies to.
#[derive(Clone, Copy, Debug)]
pub enum Resource<'a> {
    Cluster,
    Topic(&'a TopicName),
    Group(&'a str),
    TransactionalId(&'a str),
    /// A token, by its id.
    DelegationToken(&'a str),
    /// The owner of tokens, as `User:name`.
    User(&'a str),
}

impl<'a> Resource<'a> {
    pub fn resource_type(self) -> ResourceType {
        match self {
            Self::Cluster => ResourceType::Cluster,
            Self::Topic(_) => ResourceType::Topic,
            Self::Group(_) => ResourceType::Group,
            Self::TransactionalId(_) => ResourceType::TransactionalId,
            Self::DelegationToken(_) => ResourceType::DelegationToken,
            Self::User(_) => ResourceType::User,
        }
    }

    pub fn name(self) -> &'a str {
        match self {
            Self::Cluster => CLUSTER_NAME,
            Self::Topic(name) => name.as_str(),
            Self::Group(name)
            | Self::TransactionalId(name)
            | Self::DelegationToken(name)
            | Self::User(name) => name,
        }
    }
}
