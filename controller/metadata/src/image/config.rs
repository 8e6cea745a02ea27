//! The dynamic configuration in the image. The keys and their meaning are defined in
//! [`config`](crate::config).

use protocol::BrokerId;

use crate::{
    config::{Layers, Overrides, caution},
    record::ConfigRecord,
    shared_map::SharedMap,
};

/// The type of a configuration resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ResourceType {
    /// A topic, identified by name.
    Topic,
    /// A broker, identified by id. The empty name stands for the cluster default.
    Broker,
    /// A subscription to client metrics (KIP-714), identified by name.
    ClientMetrics,
    /// A group, identified by id. It need not exist.
    Group,
}

impl ResourceType {
    /// Converts Kafka's resource type code. Returns `None` for unsupported types.
    #[must_use]
    pub fn from_code(code: i8) -> Option<Self> {
        match code {
            2 => Some(Self::Topic),
            4 => Some(Self::Broker),
            16 => Some(Self::ClientMetrics),
            32 => Some(Self::Group),
            _ => None,
        }
    }

    /// Kafka's resource type code.
    #[must_use]
    pub fn code(self) -> i8 {
        match self {
            Self::Topic => 2,
            Self::Broker => 4,
            Self::ClientMetrics => 16,
            Self::Group => 32,
        }
    }
}

/// A resource that has a configuration.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConfigResource {
    /// The resource type.
    pub kind: ResourceType,
    /// The topic name, broker id, subscription name or group id.
    pub name: String,
}

impl ConfigResource {
    /// The resource of a topic.
    #[must_use]
    pub fn topic(name: &str) -> Self {
        Self { kind: ResourceType::Topic, name: name.to_owned() }
    }

    /// The resource of one broker.
    #[must_use]
    pub fn broker(id: BrokerId) -> Self {
        Self { kind: ResourceType::Broker, name: id.to_string() }
    }

    /// The resource of a group.
    #[must_use]
    pub fn group(id: &str) -> Self {
        Self { kind: ResourceType::Group, name: id.to_owned() }
    }

    /// The cluster default, which applies to every broker that does not override it.
    #[must_use]
    pub fn every_broker() -> Self {
        Self { kind: ResourceType::Broker, name: String::new() }
    }

    /// The records that set `values` on this resource.
    pub(crate) fn records(&self, values: &Overrides) -> impl Iterator<Item = ConfigRecord> {
        values.iter().map(|(name, value)| ConfigRecord {
            resource_type: self.kind.code(),
            resource_name: self.name.clone(),
            name: name.clone(),
            value: Some(value.clone()),
        })
    }
}

/// Dynamic values, by resource and key, and the cluster's static ones.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Configs {
    by_resource: SharedMap<ConfigResource, Overrides>,
    /// Follows from the brokers' registrations and the controllers' records.
    pub(super) static_cluster: Overrides,
}

/// Shows only the keys of a broker, which accepts any key, and so any password.
impl std::fmt::Debug for Configs {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let mut map = f.debug_map();
        for (resource, values) in self.by_resource.iter() {
            match resource.kind {
                ResourceType::Broker => map.entry(resource, &values.keys()),
                _ => map.entry(resource, values),
            };
        }
        map.finish()
    }
}

impl Configs {
    /// The value set directly on this resource, without inherited defaults.
    #[must_use]
    pub fn get(&self, resource: &ConfigResource, key: &str) -> Option<&str> {
        self.by_resource.get(resource)?.get(key).map(String::as_str)
    }

    /// All overrides set directly on this resource.
    #[must_use]
    pub fn of(&self, resource: &ConfigResource) -> &Overrides {
        const EMPTY: &Overrides = &Overrides::new();
        self.by_resource.get(resource).unwrap_or(EMPTY)
    }

    /// The dynamic value of a broker key on one broker: its own override, or else the cluster
    /// default.
    #[must_use]
    pub fn broker_value(&self, id: BrokerId, key: &str) -> Option<&str> {
        let own = self.get(&ConfigResource::broker(id), key);
        own.or_else(|| self.get(&ConfigResource::every_broker(), key))
    }

    /// The values of the [shared keys](crate::config::SHARED_KEYS) that the nodes' static
    /// configurations set, each the most cautious one.
    #[must_use]
    pub fn static_cluster(&self) -> &Overrides {
        &self.static_cluster
    }

    /// The cluster's static value of a shared key. `own` is this node's static configuration, which
    /// the metadata lacks if the node is a controller below level 8.
    #[must_use]
    pub fn static_value<'a>(&'a self, key: &str, own: &'a Overrides) -> Option<&'a str> {
        let values = [own.get(key), self.static_cluster.get(key)].into_iter().flatten();
        values.map(|text| text.trim()).max_by_key(|text| caution(text))
    }

    /// Whether any node's static configuration sets a shared key to `false`.
    #[must_use]
    pub fn is_turned_off(&self, key: &str, own: &Overrides) -> bool {
        self.static_value(key, own).is_some_and(|text| text.eq_ignore_ascii_case("false"))
    }

    /// The configuration layers of a topic: its overrides, the cluster default and the given static
    /// configuration. The per-broker dynamic layer is left empty: a broker adds its own, and the
    /// controller does not use it.
    #[must_use]
    pub fn layers<'a>(&'a self, topic: &str, static_broker: &'a Overrides) -> Layers<'a> {
        Layers {
            topic: self.of(&ConfigResource::topic(topic)),
            dynamic_cluster: self.of(&ConfigResource::every_broker()),
            static_cluster: &self.static_cluster,
            static_broker,
            ..Layers::default()
        }
    }

    /// The resources that have overrides, in sorted order.
    pub fn resources(&self) -> impl ExactSizeIterator<Item = &ConfigResource> {
        self.by_resource.keys()
    }

    /// The names and overrides of one type's resources, in order of name.
    pub fn of_type(&self, kind: ResourceType) -> impl Iterator<Item = (&str, &Overrides)> {
        let from_first = self.by_resource.iter_from(&ConfigResource { kind, name: String::new() });
        from_first
            .take_while(move |(resource, _)| resource.kind == kind)
            .map(|(resource, values)| (resource.name.as_str(), values))
    }

    pub(super) fn set(&mut self, record: &ConfigRecord) {
        let kind = ResourceType::from_code(record.resource_type)
            .unwrap_or_else(|| panic!("unsupported config resource type {}", record.resource_type));
        let resource = ConfigResource { kind, name: record.resource_name.clone() };
        let mut values = self.by_resource.remove(&resource).unwrap_or_default();
        match &record.value {
            Some(value) => {
                values.insert(record.name.clone(), value.clone());
            }
            None => {
                values.remove(&record.name);
            }
        }
        if !values.is_empty() {
            self.by_resource.insert(resource, values);
        }
    }

    pub(super) fn remove_resource(&mut self, resource: &ConfigResource) {
        self.by_resource.remove(resource);
    }

    pub(super) fn to_records(&self) -> impl Iterator<Item = ConfigRecord> {
        self.by_resource.iter().flat_map(|(resource, values)| resource.records(values))
    }

    pub(crate) fn shared(&self) -> &SharedMap<ConfigResource, Overrides> {
        &self.by_resource
    }
}
