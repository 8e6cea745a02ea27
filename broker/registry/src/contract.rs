//! A version's metadata and rules, which Confluent calls its data contract. The registry stores them, and clients run
//! the rules, so one that a client cannot read stops every producer of the subject.
//!
//! New ones must fit the types here. Stored ones are kept as text, because older releases accepted any object.

use std::collections::{BTreeMap, BTreeSet};

use serde::{
    Deserialize, Deserializer, Serialize, Serializer,
    de::{DeserializeOwned, Error as _},
};
use serde_json::Value;

use crate::{
    Code,
    error::{Result, refuse, require},
};

/// The property that holds the number of its own version.
const VERSION_PROPERTY: &str = "confluent:version";

/// The property that lists, between commas, the names that no top-level field may have.
const RESERVED_PROPERTY: &str = "confluent:reserved";

/// Optional JSON without spaces, and with sorted keys. A tree would take up to 85 times the memory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct JsonText(Option<Box<str>>);

impl JsonText {
    pub(crate) fn new(value: &Value) -> Self {
        Self((!value.is_null()).then(|| value.to_string().into()))
    }

    pub(crate) fn of<T: Part>(part: Option<&T>) -> Self {
        Self::new(&serde_json::json!(part))
    }

    pub(crate) fn is_absent(&self) -> bool {
        self.0.is_none()
    }

    pub(crate) fn text(&self) -> &str {
        self.0.as_deref().unwrap_or_default()
    }

    pub(crate) fn value(&self) -> Value {
        serde_json::from_str(self.text()).unwrap_or_default()
    }

    /// Whether both are spellings of the same metadata, or of the same rules.
    pub(crate) fn means<T: Part>(&self, other: &Self) -> bool {
        self.means_after::<T>(other, |_| {})
    }

    /// Likewise for metadata, whose version number the registry may have set.
    pub(crate) fn means_in_any_version(&self, other: &Self) -> bool {
        self.means_after(other, |metadata: &mut Metadata| {
            metadata.properties.remove(VERSION_PROPERTY);
        })
    }

    fn means_after<T: Part>(&self, other: &Self, adjust: impl Fn(&mut T)) -> bool {
        let typed = |json: &Self| {
            let mut part = T::parse(&json.value()).ok()??;
            adjust(&mut part);
            Some(part)
        };
        self == other || typed(self).is_some_and(|own| typed(other) == Some(own))
    }

    /// The properties of metadata, even if the rest of it is invalid.
    pub(crate) fn properties(&self) -> BTreeMap<String, String> {
        let metadata = self.value();
        let members = metadata["properties"].as_object().into_iter().flatten();
        members.filter_map(|(key, value)| Some((key.clone(), scalar_text(value)?))).collect()
    }

    /// The version number that metadata claims.
    pub(crate) fn stated_version(&self) -> Option<i32> {
        self.properties().get(VERSION_PROPERTY)?.parse().ok()
    }

    /// The field names that metadata reserves.
    pub(crate) fn reserved_fields(&self) -> BTreeSet<String> {
        let list = self.properties().remove(RESERVED_PROPERTY).unwrap_or_default();
        list.split(',').map(str::trim).filter(|name| !name.is_empty()).map(str::to_owned).collect()
    }
}

impl Serialize for JsonText {
    fn serialize<S: Serializer>(&self, serializer: S) -> std::result::Result<S::Ok, S::Error> {
        self.value().serialize(serializer)
    }
}

/// Metadata or rules.
pub(crate) trait Part: DeserializeOwned + Serialize + PartialEq {
    /// Its field in a request.
    const FIELD: &'static str;
    /// The fields of a config that go below and above a version's own.
    const DEFAULT_FIELD: &'static str;
    const OVERRIDE_FIELD: &'static str;

    fn merge(&mut self, over: Self);

    /// The rules that the type does not express.
    fn check(&self) -> Result {
        Ok(())
    }

    /// Reads a stored one, without the fields that no client knows. Null is none.
    fn read(value: &Value) -> Result<Option<Self>> {
        if value.is_null() {
            return Ok(None);
        }
        require!(value.is_object(), InvalidSchema, "{} must be an object", Self::FIELD);

        let part: Self = serde_json::from_value(without_nulls(value)).map_err(|error| {
            Code::InvalidSchema.error(format!("invalid {}: {error}", Self::FIELD))
        })?;
        part.check()?;
        Ok(Some(part))
    }

    /// Reads a new one. An unknown field is probably misspelt, and would have no effect.
    fn parse(value: &Value) -> Result<Option<Self>> {
        let part = Self::read(value)?;
        if let Some(field) = dropped_field(value, &serde_json::json!(part)) {
            refuse!(InvalidSchema, "invalid {}: the field {field} is unknown", Self::FIELD);
        }
        Ok(part)
    }
}

#[derive(Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Metadata {
    /// By the path of a field.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    tags: BTreeMap<String, BTreeSet<String>>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    properties: BTreeMap<String, Scalar>,
    /// Names of properties.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    sensitive: BTreeSet<String>,
}

impl Metadata {
    pub(crate) fn states_version(&self) -> bool {
        self.properties.contains_key(VERSION_PROPERTY)
    }

    pub(crate) fn set_version(&mut self, number: i32) {
        self.properties.insert(VERSION_PROPERTY.to_owned(), Scalar(number.to_string()));
    }
}

impl Part for Metadata {
    const FIELD: &'static str = "metadata";
    const DEFAULT_FIELD: &'static str = "defaultMetadata";
    const OVERRIDE_FIELD: &'static str = "overrideMetadata";

    fn merge(&mut self, over: Self) {
        for (path, tags) in over.tags {
            self.tags.entry(path).or_default().extend(tags);
        }
        self.properties.extend(over.properties);
        self.sensitive.extend(over.sensitive);
    }
}

#[derive(Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct RuleSet {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    migration_rules: Vec<Rule>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    domain_rules: Vec<Rule>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    encoding_rules: Vec<Rule>,
    #[serde(skip_serializing_if = "Option::is_none")]
    enable_at: Option<Environment>,
}

/// Where the rules run.
#[derive(PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
enum Environment {
    All,
    Client,
    Gateway,
    Server,
    None,
}

impl Part for RuleSet {
    const FIELD: &'static str = "ruleSet";
    const DEFAULT_FIELD: &'static str = "defaultRuleSet";
    const OVERRIDE_FIELD: &'static str = "overrideRuleSet";

    /// A rule replaces the one of its name, and runs after the others.
    fn merge(&mut self, over: Self) {
        for (rules, added) in [
            (&mut self.migration_rules, over.migration_rules),
            (&mut self.domain_rules, over.domain_rules),
            (&mut self.encoding_rules, over.encoding_rules),
        ] {
            let replaced: BTreeSet<_> = added.iter().map(|rule| rule.name.clone()).collect();
            rules.retain(|rule| !replaced.contains(&rule.name));
            rules.extend(added);
        }
        if over.enable_at.is_some() {
            self.enable_at = over.enable_at;
        }
    }

    fn check(&self) -> Result {
        for (list, rules, migrates) in [
            ("migrationRules", &self.migration_rules, true),
            ("domainRules", &self.domain_rules, false),
            ("encodingRules", &self.encoding_rules, false),
        ] {
            let mut names = BTreeSet::new();
            for rule in rules {
                let context = || format!("invalid rule {:?} in {list}", rule.name);
                require!(
                    names.insert(&rule.name),
                    InvalidSchema,
                    "{}: its name repeats",
                    context()
                );
                rule.check(migrates).map_err(|error| error.explained(&context()))?;
            }
        }
        Ok(())
    }
}

#[derive(PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Rule {
    name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    doc: Option<String>,
    #[serde(default)]
    kind: RuleKind,
    #[serde(default)]
    mode: RuleMode,
    /// The name of the client's executor, such as `CEL`.
    #[serde(rename = "type")]
    executor: String,
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    tags: BTreeSet<String>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    params: BTreeMap<String, Scalar>,
    #[serde(skip_serializing_if = "Option::is_none")]
    expr: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    on_success: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    on_failure: Option<String>,
    #[serde(default)]
    disabled: bool,
}

#[derive(Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
enum RuleKind {
    #[default]
    Transform,
    Condition,
}

#[derive(Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
enum RuleMode {
    Upgrade,
    Downgrade,
    UpDown,
    Write,
    Read,
    #[default]
    WriteRead,
}

impl Rule {
    fn check(&self, migrates: bool) -> Result {
        let is_named = !self.name.is_empty() && !self.executor.is_empty();
        require!(is_named, InvalidSchema, "it needs a name and a type");

        // No client would ever run a rule whose mode belongs to another list.
        let has_migration_mode =
            matches!(self.mode, RuleMode::Upgrade | RuleMode::Downgrade | RuleMode::UpDown);
        let modes =
            if migrates { "UPGRADE, DOWNGRADE or UPDOWN" } else { "WRITE, READ or WRITEREAD" };
        require!(has_migration_mode == migrates, InvalidSchema, "its mode must be {modes}");

        let directions =
            if matches!(self.mode, RuleMode::UpDown | RuleMode::WriteRead) { 2 } else { 1 };
        for actions in self.on_success.iter().chain(&self.on_failure) {
            let fits = actions.split(',').count() <= directions;
            require!(
                fits,
                InvalidSchema,
                "{actions:?} has more actions than its mode has directions"
            );
        }
        Ok(())
    }
}

/// A string. As in Confluent's registry, a number or a boolean is taken as its text.
#[derive(PartialEq, Eq, Serialize)]
struct Scalar(String);

impl<'de> Deserialize<'de> for Scalar {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> std::result::Result<Self, D::Error> {
        let text = scalar_text(&Value::deserialize(deserializer)?);
        text.map(Self).ok_or_else(|| D::Error::custom("a property or a param must be a string"))
    }
}

fn scalar_text(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Number(_) | Value::Bool(_) => Some(value.to_string()),
        _ => None,
    }
}

/// Clients differ in whether they send empty members.
pub(crate) fn is_empty(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Array(items) => items.is_empty(),
        Value::Object(members) => members.is_empty(),
        _ => false,
    }
}

fn without_nulls(value: &Value) -> Value {
    match value {
        Value::Array(items) => items.iter().map(without_nulls).collect(),
        Value::Object(members) => members
            .iter()
            .filter(|(_, member)| !member.is_null())
            .map(|(key, member)| (key.clone(), without_nulls(member)))
            .collect(),
        scalar => scalar.clone(),
    }
}

/// The first field of `sent` that has a value, and that `kept` lacks.
fn dropped_field<'a>(sent: &'a Value, kept: &Value) -> Option<&'a str> {
    match sent {
        Value::Array(items) => {
            items.iter().enumerate().find_map(|(index, item)| dropped_field(item, &kept[index]))
        }
        Value::Object(members) => {
            let mut filled = members.iter().filter(|(_, member)| !is_empty(member));
            filled.find_map(|(key, member)| match kept.get(key) {
                Some(kept) => dropped_field(member, kept),
                // Its members may all be null.
                None => (!is_empty(&without_nulls(member))).then_some(key.as_str()),
            })
        }
        _ => None,
    }
}
