//! The flags that name resources, operations and principals. Those of `kafka-acls.sh` work too.

use clap::{Args, ValueEnum};
use protocol::acl::{CLUSTER_NAME, Operation, PatternFilter, ResourceType};

use crate::Error;

#[derive(Debug, Default, Args)]
#[command(next_help_heading = "Resources (each flag may be repeated)")]
pub(crate) struct Resources {
    /// A topic, or '*' for all.
    #[arg(long, short, value_name = "NAME")]
    topic: Vec<String>,
    /// A consumer group, or '*' for all.
    #[arg(long, short, value_name = "NAME")]
    group: Vec<String>,
    /// The cluster.
    #[arg(long)]
    cluster: bool,
    /// A transactional id, or '*' for all.
    #[arg(long, value_name = "ID")]
    transactional_id: Vec<String>,
    /// A delegation token, or '*' for all.
    #[arg(long, value_name = "ID")]
    delegation_token: Vec<String>,
    /// A user, as the owner of delegation tokens.
    #[arg(long, value_name = "PRINCIPAL")]
    user_principal: Vec<String>,
}

/// A resource's type and name.
pub(crate) type Resource = (ResourceType, String);

impl Resources {
    pub(crate) fn all(&self) -> Vec<Resource> {
        let cluster = Vec::from_iter(self.cluster.then(|| CLUSTER_NAME.to_owned()));
        let owner = |name: &String| if name == "*" { name.clone() } else { with_type(name) };
        let users: Vec<String> = self.user_principal.iter().map(owner).collect();
        let by_type = [
            (ResourceType::Topic, &self.topic),
            (ResourceType::Group, &self.group),
            (ResourceType::Cluster, &cluster),
            (ResourceType::TransactionalId, &self.transactional_id),
            (ResourceType::DelegationToken, &self.delegation_token),
            (ResourceType::User, &users),
        ];
        let of_type = |(of, names): (ResourceType, &Vec<String>)| -> Vec<Resource> {
            names.iter().map(|name| (of, name.clone())).collect()
        };
        by_type.into_iter().flat_map(of_type).collect()
    }

    /// Like [`Self::all`], for a command that needs at least one.
    pub(crate) fn required(&self) -> Result<Vec<Resource>, Error> {
        let all = self.all();
        if all.is_empty() {
            return Err(Error::Usage(
                "name a resource, such as --topic NAME, --group NAME or --cluster".to_owned(),
            ));
        }
        Ok(all)
    }
}

#[derive(Debug, Default, Args)]
#[command(next_help_heading = "Operations")]
pub(crate) struct Operations {
    /// Operations, separated by commas: read, write, create, delete, alter, describe,
    /// describe-configs, alter-configs, cluster-action, idempotent-write, create-tokens,
    /// describe-tokens, two-phase-commit or all.
    #[arg(
        long,
        value_name = "NAME",
        value_delimiter = ',',
        value_parser = operation,
        conflicts_with_all = ["producer", "consumer"]
    )]
    operation: Vec<Operation>,
    /// Those of a producer: Write, Describe and Create on the topics, and Write and Describe on the
    /// transactional ids.
    #[arg(long, requires = "topic")]
    producer: bool,
    /// With --producer, also IdempotentWrite on the cluster. Only brokers before Kafka 2.8 need it.
    #[arg(long, requires = "producer", hide = true)]
    idempotent: bool,
    /// Those of a consumer: Read and Describe on the topics, and Read on the groups.
    #[arg(long, requires_all = ["topic", "group"])]
    consumer: bool,
}

impl Operations {
    pub(crate) fn is_empty(&self) -> bool {
        self.operation.is_empty() && !self.producer && !self.consumer
    }

    /// Whether `--producer` or `--consumer` is given, and has no operation on this type.
    pub(crate) fn is_role_without(&self, of: ResourceType) -> bool {
        (self.producer || self.consumer) && self.of_type(of).is_err()
    }

    /// Each resource with each of its operations.
    ///
    /// # Errors
    /// An operation does not exist on a resource, so that an ACL for it would have no effect.
    pub(crate) fn on(&self, resources: &[Resource]) -> Result<Vec<(Resource, Operation)>, Error> {
        let mut pairs = Vec::new();
        for resource in resources {
            let operations = self.of_type(resource.0)?;
            pairs.extend(operations.into_iter().map(|operation| (resource.clone(), operation)));
        }
        if self.idempotent {
            let cluster = (ResourceType::Cluster, CLUSTER_NAME.to_owned());
            pairs.push((cluster, Operation::IdempotentWrite));
        }
        pairs.sort();
        pairs.dedup();
        Ok(pairs)
    }

    fn of_type(&self, of: ResourceType) -> Result<Vec<Operation>, Error> {
        use Operation::{All, Create, Describe, Read, Write};
        if !self.producer && !self.consumer {
            let exists = |it: &&Operation| **it == All || of.operations().contains(it);
            let Some(missing) = self.operation.iter().find(|it| !exists(it)) else {
                return Ok(self.operation.clone());
            };
            let known: Vec<_> = of.operations().iter().map(|it| it.name()).collect();
            let error = Error::Usage(format!("a {of} resource has no operation {missing}"));
            return Err(error.with_tip(format!("its operations are {}", known.join(", "))));
        }
        let (producing, consuming): (&[Operation], &[Operation]) = match of {
            ResourceType::Topic => (&[Write, Describe, Create], &[Read, Describe]),
            ResourceType::Group => (&[], &[Read]),
            ResourceType::TransactionalId => (&[Write, Describe], &[]),
            _ => (&[], &[]),
        };
        let roles = [(self.producer, producing), (self.consumer, consuming)];
        let wanted = roles.into_iter().filter(|(is_wanted, _)| *is_wanted);
        let operations: Vec<_> = wanted.flat_map(|(_, own)| own.iter().copied()).collect();
        if operations.is_empty() {
            let flag = if self.producer { "--producer" } else { "--consumer" };
            return Err(Error::Usage(format!("{flag} has no operation on a {of} resource")));
        }
        Ok(operations)
    }
}

fn operation(name: &str) -> Result<Operation, String> {
    Operation::from_name(name).ok_or_else(|| {
        let names: Vec<_> = Operation::VALUES.iter().map(|it| it.name()).collect();
        format!("the operations are {}", names.join(", "))
    })
}

/// Parses a principal flag.
pub(crate) fn principal(text: &str) -> Result<String, String> {
    match text.split_once(':') {
        _ if text.is_empty() => Err("expected a principal, such as User:alice".to_owned()),
        // A broker would accept such an ACL, and it would apply to nobody.
        Some((kind, name)) if kind != "User" && kind.eq_ignore_ascii_case("User") => {
            Err(format!("the type is case-sensitive: write User:{name}"))
        }
        _ => Ok(with_type(text)),
    }
}

/// A bare name is a user's.
fn with_type(text: &str) -> String {
    if text.contains(':') { text.to_owned() } else { format!("User:{text}") }
}

/// How a flag's resource name selects ACLs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Pattern {
    /// ACLs for exactly this name.
    Literal,
    /// ACLs for exactly this prefix.
    Prefixed,
    /// Both.
    Any,
    /// All ACLs that apply to a resource with this name, also through a prefix or '*'.
    Match,
}

impl From<Pattern> for PatternFilter {
    fn from(pattern: Pattern) -> Self {
        match pattern {
            Pattern::Literal => Self::Literal,
            Pattern::Prefixed => Self::Prefixed,
            Pattern::Any => Self::Any,
            Pattern::Match => Self::Match,
        }
    }
}

/// Each value, or a single `None` that selects any.
pub(crate) fn or_any<T: Clone>(values: &[T]) -> Vec<Option<T>> {
    if values.is_empty() { vec![None] } else { values.iter().cloned().map(Some).collect() }
}
