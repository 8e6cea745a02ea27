//! `/api/configs` and `/api/broker-configs`: the configuration of a topic, of a broker, and the
//! cluster-wide defaults, as DescribeConfigs gives it. Keys without effect are marked.

use std::collections::BTreeSet;

use base::{
    config::{self, broker_key, describe_cluster_default, effect, topic_config},
    security::{Operation, Resource},
};
use metadata::{
    ConfigResource,
    config::{
        ConfigDef, ConfigEntry, ConfigSource, Layers, Overrides, Update, listener_tls_key,
        topic_key,
    },
};
use protocol::{
    BrokerId,
    api::describe_configs::{
        DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResourceResult,
        RESOURCE_BROKER, SOURCE_DEFAULT, SOURCE_DYNAMIC_BROKER, SOURCE_DYNAMIC_DEFAULT_BROKER,
        SOURCE_STATIC_BROKER, SOURCE_TOPIC,
    },
};
use serde::Serialize;

use crate::api::describe_configs::describe_own_broker;
use serde_json::{Value, json};

use super::{error::ApiError, listing::Listing, query::Query, source::Source};

/// The value of `broker` that selects the cluster-wide defaults.
const DEFAULTS: &str = "default";

#[derive(Serialize)]
struct ConfigRow {
    #[serde(skip)]
    precedence: i8,
    name: String,
    value: Option<String>,
    default: Option<&'static str>,
    is_sensitive: bool,
    source: &'static str,
    /// The scope at which it can change at run time: `none`, `broker`, `cluster` or `topic`.
    update: &'static str,
    /// The reason why the key has no effect.
    no_effect: Option<String>,
    documentation: String,
}

impl ConfigRow {
    fn new(entry: DescribeConfigsResourceResult, def: Option<&ConfigDef>) -> Self {
        let key = listener_tls_key(&entry.name).and_then(broker_key);
        Self {
            precedence: entry.config_source,
            value: entry.value.filter(|_| !entry.is_sensitive),
            default: def.and_then(|def| def.default),
            is_sensitive: entry.is_sensitive,
            source: match entry.config_source {
                SOURCE_TOPIC => "topic",
                SOURCE_DYNAMIC_BROKER => "broker",
                SOURCE_DYNAMIC_DEFAULT_BROKER => "cluster",
                SOURCE_STATIC_BROKER => "node",
                _ => "default",
            },
            update: match def.or(key).map(|def| def.update) {
                _ if entry.read_only => "none",
                Some(Update::PerBroker) => "broker",
                _ => "cluster",
            },
            no_effect: None,
            documentation: entry.documentation.unwrap_or_default(),
            name: entry.name,
        }
    }
}

pub(super) fn of_topic(source: &Source<'_>, query: &Query) -> Result<Value, ApiError> {
    let name = source.topic(query.required("name")?, Operation::DescribeConfigs)?.name.as_str();
    let entries = topic_config::describe(&source.broker.config, &source.image, name);
    let row = |entry: ConfigEntry| {
        let def = topic_key(&entry.name);
        let no_effect = def.and_then(effect::of_key).map(str::to_owned);
        ConfigRow { no_effect, update: "topic", ..ConfigRow::new(to_wire(entry), def) }
    };
    page(entries.into_iter().map(row).collect(), query)
}

pub(super) async fn of_broker(source: &Source<'_>, query: &Query) -> Result<Value, ApiError> {
    source.require(Operation::DescribeConfigs, Resource::Cluster)?;
    let config = &source.broker.config;
    let own = config.roles.broker.then_some(config.node_id);
    let brokers: BTreeSet<_> = source.image.brokers().iter().map(|it| it.id).chain(own).collect();
    let chosen = match query.text("broker") {
        Some(DEFAULTS) => None,
        _ => query.number("broker")?.map(BrokerId).or(own).or_else(|| brokers.first().copied()),
    };
    let dynamic = |of: &ConfigResource| source.image.configs().of(of);
    let unset = Overrides::new();
    let layers = Layers {
        topic: &unset,
        dynamic_broker: chosen.map_or(&unset, |id| dynamic(&ConfigResource::broker(id))),
        dynamic_cluster: dynamic(&ConfigResource::every_broker()),
        ..Layers::default()
    };
    let mut is_partial = false;
    let entries = match chosen {
        None => describe_cluster_default(&layers).into_iter().map(to_wire).collect(),
        Some(id) if !brokers.contains(&id) => {
            return Err(ApiError::not_found(format!("broker {id} is not registered")));
        }
        Some(_) if chosen == own => {
            describe_own_broker(source.broker, &source.image).into_iter().map(to_wire).collect()
        }
        Some(id) => match fetch(source, &[id], None).await.pop() {
            Some((_, entries)) => entries,
            None => {
                // Only the broker knows its file, which may override any default.
                is_partial = true;
                let known = describe_own_broker(source.broker, &source.image).into_iter();
                known.filter(|it| it.source != ConfigSource::Default).map(to_wire).collect()
            }
        },
    };
    let mut body = page(broker_rows(entries), query)?;
    body["broker"] = json!(chosen.map(|id| id.0));
    body["brokers"] = json!(brokers.iter().map(|id| id.0).collect::<Vec<_>>());
    body["is_partial"] = json!(is_partial);
    Ok(body)
}

/// Some or all keys of the brokers that respond.
pub(super) async fn fetch(
    source: &Source<'_>,
    brokers: &[BrokerId],
    keys: Option<&[&str]>,
) -> Vec<(BrokerId, Vec<DescribeConfigsResourceResult>)> {
    let request = |id: &BrokerId| {
        let resource = DescribeConfigsResource {
            resource_type: RESOURCE_BROKER,
            resource_name: id.to_string(),
            configuration_keys: keys.map(|keys| keys.iter().map(|it| (*it).to_owned()).collect()),
        };
        let request = DescribeConfigsRequest {
            resources: vec![resource],
            include_synonyms: false,
            include_documentation: keys.is_none(),
        };
        (*id, request)
    };
    let mut found = Vec::new();
    for (id, mut response) in source.call_each(brokers.iter().map(request).collect()).await {
        if let Some(result) = response.results.pop()
            && source.is_ok(id, "DescribeConfigs", result.error_code)
        {
            found.push((id, result.configs));
        }
    }
    found
}

fn broker_rows(entries: Vec<DescribeConfigsResourceResult>) -> Vec<ConfigRow> {
    let is_set = |it: &&DescribeConfigsResourceResult| {
        it.config_source != SOURCE_DEFAULT && it.value.as_ref().is_some_and(|it| !it.is_empty())
    };
    let set: BTreeSet<_> = entries.iter().filter(is_set).map(|it| it.name.clone()).collect();
    let row = |entry: DescribeConfigsResourceResult| {
        let def = broker_key(&entry.name);
        let mut row = ConfigRow::new(entry, def);
        // A documented key that this build lacks is a key of a newer broker.
        if def.is_some() || row.documentation.is_empty() {
            row.no_effect = effect::of_broker_key(&row.name, &|key| set.contains(key));
        }
        row
    };
    entries.into_iter().map(row).collect()
}

/// The form in which another broker sends an entry.
fn to_wire(entry: ConfigEntry) -> DescribeConfigsResourceResult {
    let request = DescribeConfigsRequest { include_documentation: true, ..Default::default() };
    config::to_wire(entry, &request)
}

/// The rows must be in the order of their names.
fn page(mut rows: Vec<ConfigRow>, query: &Query) -> Result<Value, ApiError> {
    let listing = Listing::parse(query, &["source", "name"])?;
    let show = query.choice("show", &["all", "changed", "no-effect"])?;
    rows.retain(|row| {
        let is_shown = match show {
            "changed" => row.precedence != SOURCE_DEFAULT,
            "no-effect" => row.no_effect.is_some(),
            _ => true,
        };
        is_shown && listing.matches(&row.name)
    });
    Ok(json!(listing.page(rows, |a, b| match listing.sort {
        "name" => a.name.cmp(&b.name),
        _ => a.precedence.cmp(&b.precedence),
    })))
}
