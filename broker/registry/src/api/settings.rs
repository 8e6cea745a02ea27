//! Configs and modes. Each field comes from the subject, or else from its context, the global context or the default.

use serde_json::{Map, Value, json};

use super::{Call, Right};
use crate::{
    error::{Result, refuse, require},
    limits::NAME_BYTES_MAX,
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
const LEVEL: &str = "compatibilityLevel";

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
    pub(super) fn config(&self, subject: &str) -> Value {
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
            self.records.push(key.record(new.clone().into()));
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

/// Null and unknown fields are ignored.
fn merged(mut config: Map<String, Value>, body: &Value) -> Result<Map<String, Value>> {
    for (name, value) in body.as_object().into_iter().flatten().filter(|it| !it.1.is_null()) {
        let (key, checked) = match name.as_str() {
            "compatibility" | LEVEL => match one_of(value, &LEVELS) {
                Some(level) => (LEVEL, Some(json!(level))),
                None => {
                    refuse!(InvalidConfig, "the compatibility levels are {}", LEVELS.join(", "))
                }
            },
            key @ "compatibilityPolicy" => {
                (key, one_of(value, &["STRICT", "LENIENT"]).map(Value::from))
            }
            key @ "normalize" => (key, value.is_boolean().then(|| value.clone())),
            key @ ("alias" | "compatibilityGroup") => {
                (key, value.is_string().then(|| value.clone()))
            }
            key @ ("defaultMetadata" | "overrideMetadata" | "defaultRuleSet"
            | "overrideRuleSet") => (key, value.is_object().then(|| value.clone())),
            "validateFields" | "validateRules" if *value == true => {
                refuse!(InvalidConfig, "{name} is not supported")
            }
            _ => continue,
        };
        let Some(checked) = checked else { refuse!(InvalidConfig, "{name} cannot be {value}") };
        config.insert(key.to_owned(), checked);
    }
    require!(
        !config.is_empty(),
        InvalidConfig,
        "the body has no known field, such as compatibility"
    );
    Ok(config)
}
