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

pub(super) async fn configure(admin: &Admin, group: &str) -> Result<(), Error> {
    alter(admin, group, &configs().map(|(key, value)| ConfigChange::set(key, value))).await
}

pub(super) async fn remove_configs(admin: &Admin, group: &str) -> Result<(), Error> {
    alter(admin, group, &configs().map(|(key, _)| ConfigChange::delete(key))).await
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
