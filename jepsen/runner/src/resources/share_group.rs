//! The configuration of the share group. It outlives the group, so it is removed separately.

use client::{
    Admin, Cluster, Error,
    admin::{ConfigChange, ResourceId, ResourceKind},
    cluster::Pool,
};
use protocol::{
    ErrorCode,
    api::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource, RESOURCE_GROUP},
};

use crate::workload::{DELIVERY_LIMIT, LOCK_DURATION};

fn configs() -> [(&'static str, String); 3] {
    [
        ("share.auto.offset.reset", "earliest".to_owned()),
        ("share.delivery.count.limit", DELIVERY_LIMIT.to_string()),
        ("share.record.lock.duration.ms", LOCK_DURATION.as_millis().to_string()),
    ]
}

/// Kafka's behaviour, for which Ottla needs keys. The final read would take a record in a long back-off
/// for lost, and a dead-letter topic would outlast the run.
const OTTLA_CONFIGS: [(&str, &str); 2] =
    [("ottla.share.redelivery.backoff.ms", "0"), ("errors.deadletterqueue.topic.name", "")];

pub(super) async fn configure(admin: &Admin, group: &str) -> Result<(), Error> {
    // First, so that a broker with the other keys has these too.
    let changes = OTTLA_CONFIGS.map(|(key, value)| ConfigChange::set(key, value));
    alter_if_known(admin, group, &changes).await?;
    alter(admin, group, &configs().map(|(key, value)| ConfigChange::set(key, value))).await
}

pub(super) async fn remove_configs(admin: &Admin, group: &str) -> Result<(), Error> {
    alter_if_known(admin, group, &OTTLA_CONFIGS.map(|(key, _)| ConfigChange::delete(key))).await?;
    alter(admin, group, &configs().map(|(key, _)| ConfigChange::delete(key))).await
}

async fn alter_if_known(admin: &Admin, group: &str, changes: &[ConfigChange]) -> Result<(), Error> {
    match alter(admin, group, changes).await {
        Err(error) if error.code() == Some(ErrorCode::InvalidConfig) => Ok(()),
        result => result,
    }
}

async fn alter(admin: &Admin, group: &str, changes: &[ConfigChange]) -> Result<(), Error> {
    admin.alter_resource_configs(&ResourceId::new(ResourceKind::Group, group), changes, false).await
}

/// Fails with a retriable error until every broker has the configuration. A leader without it
/// would start at `latest`, and the records before that would look lost.
pub(super) async fn check_configured(cluster: &Cluster, group: &str) -> Result<(), Error> {
    let resource = DescribeConfigsResource {
        resource_type: RESOURCE_GROUP,
        resource_name: group.to_owned(),
        configuration_keys: None,
    };
    let request = DescribeConfigsRequest { resources: vec![resource], ..Default::default() };
    let pool = Pool::new(cluster.clone());
    for broker in cluster.brokers() {
        let connection = pool.connection(broker.id).await?;
        let result = connection.call(&request).await?.results.pop().unwrap_or_default();
        let is_set = |(key, value): &(&str, String)| {
            result.configs.iter().any(|it| it.name == *key && it.value.as_ref() == Some(value))
        };
        let code = match result.error_code {
            ErrorCode::None if configs().iter().all(is_set) => continue,
            ErrorCode::None => ErrorCode::RequestTimedOut,
            code => code,
        };
        let subject = format!("the configuration of group {group} on broker {}", broker.id);
        return Err(Error::Answer { subject: subject.as_str().into(), code, message: None });
    }
    Ok(())
}
