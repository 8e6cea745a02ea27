//! Configs and modes. Each field comes from the subject, or else from its context, the global context or the default.

use serde_json::{Map, Value, json};

use super::{Call, Right};
use crate::{
    Code,
    contract::{Metadata, Part, RuleSet},
    error::{Result, refuse, require},
    limits::{METADATA_BYTES_MAX, NAME_BYTES_MAX},
    record::Key,
    subject::{self, GLOBAL, qualify},
};

const LEVELS: [&str; 7] = [
    "NONE",
    "BACKWARD",
    "BACKWARD_TRANSITIVE",
    "FORWARD",
    "FORWARD_TRANSITIVE",
    "FULL",
    "FULL_TRANSITIVE",
];
const MODES: [&str; 4] = ["READWRITE", "READONLY", "READONLY_OVERRIDE", "IMPORT"];
pub(super) const LEVEL: &str = "compatibilityLevel";

pub(super) fn check_name(subject: &str) -> Result {
    let (context, name) = subject::split(subject);
    let is_reserved = matches!(name, "__GLOBAL" | "__EMPTY")
        || name.starts_with(":.")
        // The topic's key must read back as this subject, and not as another one.
        || qualify(subject::DEFAULT_CONTEXT, subject) != subject
        || name.starts_with(":*:")
        || context == subject::split(GLOBAL).0 && !name.is_empty();
    require!(
        !is_reserved && subject.len() <= NAME_BYTES_MAX && !subject.contains(char::is_control),
        InvalidSubject,
        "the subject {subject:?} is reserved, too long, or has control characters"
    );
    Ok(())
}

/// The scopes whose settings apply, the narrowest last.
fn scopes(subject: &str) -> [String; 3] {
    [GLOBAL.to_owned(), qualify(subject::split(subject).0, ""), subject.to_owned()]
}

fn one_of(value: &Value, names: &[&'static str]) -> Option<&'static str> {
    names
        .iter()
        .copied()
        .find(|name| value.as_str().is_some_and(|it| it.eq_ignore_ascii_case(name)))
}

impl Call<'_> {
    /// The value of one field that applies to a subject, or null.
    pub(super) fn config_field(&self, subject: &str, field: &str) -> &Value {
        static ABSENT: Value = Value::Null;
        let mut narrowest_first = scopes(subject).into_iter().rev();
        narrowest_first
            .find_map(|scope| self.registry.settings.get(&Key::Config(scope))?.get(field))
            .unwrap_or(&ABSENT)
    }

    pub(super) fn switch(&self, subject: &str, field: &str) -> Option<bool> {
        self.config_field(subject, field).as_bool()
    }

    fn config(&self, subject: &str) -> Value {
        let stored = scopes(subject)
            .into_iter()
            .filter_map(|it| self.registry.settings.get(&Key::Config(it)).cloned());
        Map::from_iter(
            std::iter::once((LEVEL.to_owned(), json!("BACKWARD"))).chain(stored.flatten()),
        )
        .into()
    }

    pub(super) fn mode(&self, subject: &str) -> &str {
        let stored = scopes(subject)
            .into_iter()
            .filter_map(|it| self.registry.settings.get(&Key::Mode(it))?.get("mode")?.as_str());
        stored.max_by_key(|mode| *mode == "READONLY_OVERRIDE").unwrap_or("READWRITE")
    }

    pub(super) fn require_writable(&self, subject: &str) -> Result {
        let mode = self.mode(subject);
        require!(matches!(mode, "READWRITE" | "IMPORT"), NotPermitted, "the mode is {mode}");
        Ok(())
    }

    pub(super) fn setting(&mut self, method: &str, kind: &str, scope: &str) -> Result<Value> {
        self.authorize(
            if method == "GET" { Right::DescribeConfigs } else { Right::AlterConfigs },
            scope,
        )?;
        let is_mode = kind == "mode";
        let (key, effective) = match is_mode {
            true => (Key::Mode(scope.to_owned()), json!({ "mode": self.mode(scope) })),
            false => (Key::Config(scope.to_owned()), self.config(scope)),
        };
        let stored = self.registry.settings.get(&key);
        if method != "GET" && !is_mode {
            self.require_writable(scope)?;
        }
        if method == "PUT" {
            check_name(scope)?;
            let body = self.request.json()?;
            let mut new = if is_mode {
                self.new_mode(scope, &body)?
            } else {
                merged(stored.cloned().unwrap_or_default(), &body)?
            };
            let is_alias = body["alias"].as_str().is_some_and(|it| !it.is_empty());
            require!(
                !is_alias || self.registry.versions_of(scope).next().is_none(),
                NotPermitted,
                "an alias would hide the versions of {scope}"
            );
            require!(
                !is_alias || subject::topic(scope).is_some(),
                InvalidConfig,
                "only a subject can have an alias"
            );

            if !new.is_empty() {
                self.records.push(key.record(new.clone().into()));
            } else if stored.is_some() {
                self.records.extend(self.registry.tombstones(&key));
            }
            let level = new.remove(LEVEL).map(|level| ("compatibility".to_owned(), level));
            return Ok(new.into_iter().chain(level).collect());
        }
        match (stored, method) {
            (Some(_), "DELETE") => self.records.extend(self.registry.tombstones(&key)),
            (Some(_), _) => {}
            _ if scope.is_empty() || self.request.flag("defaultToGlobal") => {}
            (None, "DELETE") => refuse!(SubjectNotFound, "{scope} has no {kind} of its own"),
            _ if is_mode => refuse!(ModeNotFound, "{scope} has no mode of its own"),
            _ => refuse!(ConfigNotFound, "{scope} has no config of its own"),
        }
        Ok(effective)
    }

    fn new_mode(&self, scope: &str, body: &Value) -> Result<Map<String, Value>> {
        if body.get("mode").is_some_and(Value::is_null) {
            return Ok(Map::new());
        }
        let Some(mode) = one_of(&body["mode"], &MODES) else {
            refuse!(InvalidMode, "the modes are {}", MODES.join(", "))
        };
        if mode == "IMPORT" {
            // All subjects of a context share its ids.
            self.authorize(Right::AlterConfigs, "")?;
            let is_allowed = self.mode(scope) == mode
                || self.request.flag("force")
                || self.registry.versions_in(scope).all(|it| it.is_deleted);
            require!(
                is_allowed,
                NotPermitted,
                "there are schemas already, so the mode IMPORT needs force=true"
            );
        }
        Ok(Map::from_iter([("mode".to_owned(), json!(mode))]))
    }
}

/// An absent field stays, and a null one is cleared.
fn merged(mut config: Map<String, Value>, body: &Value) -> Result<Map<String, Value>> {
    let fields = || body.as_object().into_iter().flatten();
    require!(
        fields().next().is_some(),
        InvalidConfig,
        "the body has no field, such as compatibility"
    );

    // The level has two names, so a null under one must not clear the value under the other.
    for (name, _) in fields().filter(|(_, value)| value.is_null()) {
        config.remove(stored_name(name));
    }
    for (name, value) in fields().filter(|(_, value)| !value.is_null()) {
        let name = stored_name(name);
        config.insert(name.to_owned(), checked(name, value)?);
    }
    Ok(config)
}

fn stored_name(field: &str) -> &str {
    if field == "compatibility" { LEVEL } else { field }
}

/// The value to store for a field of a config. One that would have no effect is refused.
fn checked(name: &str, value: &Value) -> Result<Value> {
    let accepted = match name {
        LEVEL => match one_of(value, &LEVELS) {
            Some(level) => Some(json!(level)),
            None => refuse!(InvalidConfig, "the compatibility levels are {}", LEVELS.join(", ")),
        },
        "compatibilityPolicy" => one_of(value, &["STRICT", "LENIENT"]).map(Value::from),
        "validateRules" if *value == true => {
            refuse!(
                InvalidConfig,
                "validateRules is not supported: only clients read a rule's expression"
            )
        }
        "normalize" | "validateFields" | "validateNewSchemas" | "validateRules" => {
            value.as_bool().map(Value::from)
        }
        "alias" | "compatibilityGroup" => {
            value.as_str().filter(|text| text.len() <= NAME_BYTES_MAX).map(Value::from)
        }
        Metadata::DEFAULT_FIELD | Metadata::OVERRIDE_FIELD => {
            Some(checked_part::<Metadata>(name, value)?)
        }
        RuleSet::DEFAULT_FIELD | RuleSet::OVERRIDE_FIELD => {
            Some(checked_part::<RuleSet>(name, value)?)
        }
        _ => refuse!(InvalidConfig, "the config has no field {name}"),
    };
    accepted.ok_or_else(|| Code::InvalidConfig.error(format!("{name} cannot be {value}")))
}

fn checked_part<T: Part>(name: &str, value: &Value) -> Result<Value> {
    let part = T::parse(value)
        .map_err(|error| Code::InvalidConfig.error(format!("{name}: {}", error.message)))?;

    let stored = json!(part);
    require!(
        stored.to_string().len() <= METADATA_BYTES_MAX,
        TooLarge,
        "{name} exceeds {METADATA_BYTES_MAX} bytes"
    );
    Ok(stored)
}
