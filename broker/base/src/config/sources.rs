//! Merges the sources of settings. In rising precedence: the file, the environment, the command
//! line.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    path::{Path, PathBuf},
    time::Duration,
};

use metadata::{
    config::{
        ConfigDef, ConfigValue, Effect, InvalidConfig, Overrides, is_sasl_key, listener_limit_key,
    },
    near_miss,
};
use storage::properties;

use super::{
    ConfigError, Origin, defaults, environment,
    image::Image,
    image_secrets,
    keys::{self, KeyKind},
    providers::Providers,
    remote_storage::{OPTION_PREFIX, StoreOptions},
    restrictions::is_restriction,
    zookeeper,
};

/// The inputs from which a configuration is loaded.
#[derive(Clone, Default)]
pub struct Sources {
    /// The path and text of `server.properties`. Without a file, a node gets single-node defaults.
    pub file: Option<(PathBuf, String)>,
    /// The process's environment.
    pub environment: Vec<(String, String)>,
    /// `key=value` from the command line.
    pub sets: Vec<String>,
    /// Whether an unknown key is an error rather than a warning.
    pub strict: bool,
    /// The machine's host name, which is advertised for a listener without a host.
    pub hostname: String,
}

/// The cap on every duration. It stands for Kafka's "never", and can be added to an instant without
/// overflow.
pub(crate) const FOREVER: Duration = Duration::from_secs(100 * 365 * 24 * 3600);

/// The reason why a key that names a Java class has no effect.
pub(super) const PLUGINS_UNSUPPORTED: &str = "Java classes can't be loaded";

/// The reason why most keys have no effect with the prefix of a listener.
pub(super) const LISTENER_OVERRIDE_UNSUPPORTED: &str =
    "per-listener settings are not supported yet";

/// One `key=value` as written, before validation.
#[derive(Debug, Clone)]
pub(super) struct Assignment {
    pub(super) key: String,
    pub(super) text: String,
    origin: Origin,
}

impl Assignment {
    fn new(key: &str, text: &str, origin: Origin) -> Self {
        // The underscores of an option's name have become dots in the key of an environment variable.
        let key = match key.strip_prefix(OPTION_PREFIX) {
            Some(name) => format!("{OPTION_PREFIX}{}", name.replace('.', "_").to_lowercase()),
            None => key.to_owned(),
        };
        Self { key, text: text.to_owned(), origin }
    }
}

impl fmt::Display for Assignment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = self.text.trim();
        let is_secret = match keys::lookup(&self.key) {
            Some(KeyKind::Key(def) | KeyKind::ListenerOverride(def)) => def.is_sensitive(),
            kind => matches!(kind, Some(KeyKind::StoreOption)),
        };
        // A config provider's variable only says where the secret is.
        let is_variable = text.starts_with("${") && text.find('}') == Some(text.len() - 1);
        let text = if is_secret && !is_variable { "[hidden]" } else { text };
        write!(f, "{}={text} ({})", self.key, self.origin)
    }
}

/// A validated value.
#[derive(Debug, Clone)]
struct Setting {
    written: Assignment,
    /// The text after config providers have replaced its variables. It may be a secret.
    resolved: Option<String>,
    value: ConfigValue,
}

impl Setting {
    fn parse(
        def: &ConfigDef,
        written: Assignment,
        resolved: Option<String>,
    ) -> Result<Self, ConfigError> {
        match def.parse(resolved.as_ref().unwrap_or(&written.text)) {
            Ok(value) => Ok(Self { written, resolved, value }),
            Err(mut invalid) => {
                // The error shows the variable, not its value.
                if let InvalidConfig::Value { value, .. } = &mut invalid {
                    written.text.trim().clone_into(value);
                }
                Err(ConfigError::Invalid { invalid, origin: written.origin })
            }
        }
    }

    fn text(&self) -> &str {
        self.resolved.as_ref().unwrap_or(&self.written.text).trim()
    }
}

/// The merged settings, each validated against its key's type and range.
#[derive(Debug, Clone, Default)]
pub(crate) struct Settings {
    settings: BTreeMap<&'static str, Setting>,
    /// The connection limits and security settings of single listeners, by their prefixed keys.
    listener_overrides: Overrides,
    /// The keys under `ottla.remote.storage.option.`.
    pub(super) store_options: StoreOptions,
    pub(super) mirror_providers: Providers,
    /// Warnings for the operator, one line each.
    pub(crate) warnings: Vec<String>,
    /// Whether the node has no `--config`. It may have the mounted file of a container.
    pub(crate) is_single_node: bool,
    pub(super) has_bitnami_variables: bool,
    pub(super) names_zookeeper: bool,
    pub(super) has_implied_controller_listener: bool,
    strict: bool,
}

impl Settings {
    /// The key that names the log directories.
    pub(super) fn log_dirs_key(&self) -> &'static str {
        if self.is_set("log.dirs") { "log.dirs" } else { "log.dir" }
    }

    pub(crate) fn merge(sources: &Sources) -> Result<Self, ConfigError> {
        let mut settings = Self {
            is_single_node: sources.file.is_none(),
            strict: sources.strict,
            has_bitnami_variables: sources
                .environment
                .iter()
                .any(|(name, value)| environment::is_for_bitnami(name, value)),
            ..Self::default()
        };
        let is_container = environment::is_container(&sources.environment);
        let image = (is_container && sources.file.is_none()).then_some(Image::REAL);
        let mounted = image.map(Image::mounted_file).transpose()?.flatten();
        let mut assignments = match sources.file.as_ref().or(mounted.as_ref()) {
            Some((path, text)) => settings.read_file(path, text)?,
            None => Vec::new(),
        };
        assignments.extend(settings.read_environment(&sources.environment)?);
        for set in &sources.sets {
            let (key, value) =
                set.split_once('=').ok_or_else(|| ConfigError::NoValue(set.clone()))?;
            assignments.push(Assignment::new(key.trim(), value, Origin::CommandLine));
        }
        restore_listener_names(&mut assignments);
        // Only the last assignment of a key is checked: the others may be placeholders.
        let mut seen = BTreeSet::new();
        assignments.reverse();
        assignments.retain(|assignment| seen.insert(assignment.key.clone()));
        assignments.reverse();

        let providers = Providers::new(&assignments, &sources.environment)?;
        settings.mirror_providers = providers.for_mirrors(&assignments)?;
        for assignment in assignments.iter().filter(|set| !providers.is_configured_by(&set.key)) {
            settings.set(assignment, &providers, &seen)?;
        }
        if let Some(image) = image {
            image.apply_log_dir(&mut settings)?;
        }
        if is_container {
            defaults::apply_admin_listener(&mut settings)?;
        }
        if settings.is_single_node {
            if let Some(connect) = assignments.iter().find(|set| set.key == zookeeper::CONNECT) {
                settings.names_zookeeper = true;
                zookeeper::check(&settings, &connect.text)?;
            }
            defaults::apply(&mut settings, is_container)?;
        }
        Ok(settings)
    }

    fn read_file(&mut self, path: &Path, text: &str) -> Result<Vec<Assignment>, ConfigError> {
        let properties = properties::parse(text)
            .map_err(|bad| ConfigError::BadEscape { path: path.to_owned(), line: bad.line })?;
        let mut seen: BTreeMap<&str, usize> = BTreeMap::new();
        let mut assignments = Vec::new();
        for property in &properties {
            if let Some(earlier) = seen.insert(&property.key, property.line) {
                self.warnings.push(format!(
                    "{} is set on line {earlier} and again on line {} of {}; the last value is \
                     used",
                    property.key,
                    property.line,
                    path.display()
                ));
            }
            let origin = Origin::File(path.to_owned(), property.line);
            assignments.push(Assignment::new(&property.key, &property.value, origin));
        }
        Ok(assignments)
    }

    fn read_environment(
        &mut self,
        variables: &[(String, String)],
    ) -> Result<Vec<Assignment>, ConfigError> {
        let mut variables: Vec<_> = variables.iter().collect();
        variables.retain(|(variable, value)| !environment::is_service_link(variable, value));
        variables.sort_by_key(|&(variable, _)| (environment::precedence(variable), variable));

        let mut assignments = Vec::new();
        for (variable, value) in variables {
            let candidates = environment::candidate_keys(variable);
            if let Some(key) = candidates.iter().find(|key| keys::lookup(key).is_some()) {
                assignments.push(Assignment::new(
                    key,
                    &environment::join_continued_lines(value),
                    Origin::Environment(variable.clone()),
                ));
            } else if let Some(meant) = candidates.iter().find_map(|key| meant_key(key)) {
                if is_restriction(meant, value) && !image_secrets::is_bitnami_tls(variable) {
                    return Err(ConfigError::Rule(format!(
                        "environment variable {variable} would restrict access, but names no key: \
                         did you mean {meant}?"
                    )));
                }
                self.warnings.push(format!(
                    "environment variable {variable} is ignored: did you mean the key {meant}?"
                ));
            } else if variable.starts_with(environment::BITNAMI_PREFIX)
                && let Some(key) = candidates.first()
            {
                self.warnings.push(format!(
                    "environment variable {variable} is ignored: there is no key {key}"
                ));
            }
        }
        Ok(assignments)
    }

    /// Validates an assignment, and stores it if its key is in the tables. `assigned` has all keys.
    fn set(
        &mut self,
        assignment: &Assignment,
        providers: &Providers,
        assigned: &BTreeSet<String>,
    ) -> Result<(), ConfigError> {
        let Assignment { key, text, origin } = assignment;
        let reason = match keys::lookup(key) {
            Some(KeyKind::Key(def)) => {
                let resolved = match providers.resolve(text) {
                    Ok(resolved) => resolved,
                    Err(reason) if def.effect == Effect::Honoured => {
                        return Err(ConfigError::Rule(format!("{assignment}: {reason}")));
                    }
                    Err(reason) => {
                        self.warnings.push(format!("{assignment} is ignored: {reason}"));
                        return Ok(());
                    }
                };

                let setting = Setting::parse(def, assignment.clone(), resolved)?;
                let differs_from_default = def.default_value().as_ref() != Some(&setting.value);
                self.settings.insert(def.name, setting);

                match def.effect {
                    Effect::Ignored(reason) if differs_from_default => reason.to_owned(),
                    Effect::Plugin if differs_from_default && !text.trim().is_empty() => {
                        PLUGINS_UNSUPPORTED.to_owned()
                    }
                    _ => return Ok(()),
                }
            }
            Some(KeyKind::ListenerOverride(def)) if listener_limit_key(key).is_some() => {
                let unresolved = |reason| ConfigError::Rule(format!("{assignment}: {reason}"));
                let resolved = providers.resolve(text).map_err(unresolved)?;
                let setting = Setting::parse(def, assignment.clone(), resolved)?;
                self.listener_overrides.insert(key.clone(), setting.text().to_owned());
                return Ok(());
            }
            Some(KeyKind::ListenerOverride(def)) if is_listener_security_key(def) => {
                let unresolved = |reason| ConfigError::Rule(format!("{assignment}: {reason}"));
                let resolved = providers.resolve(text).map_err(unresolved)?;
                let setting = Setting::parse(def, assignment.clone(), resolved)?;
                self.listener_overrides.insert(key.to_lowercase(), setting.text().to_owned());
                return Ok(());
            }
            Some(KeyKind::ListenerOverride(def)) => {
                if let Ok(resolved) = providers.resolve(text) {
                    Setting::parse(def, assignment.clone(), resolved)?;
                }
                let is_security_key = def.name.starts_with("ssl.") || is_sasl_key(def.name);
                match def.effect {
                    Effect::Ignored(reason) if is_security_key => reason.to_owned(),
                    _ => LISTENER_OVERRIDE_UNSUPPORTED.to_owned(),
                }
            }
            Some(KeyKind::StoreOption) => {
                let unresolved = |reason| ConfigError::Rule(format!("{assignment}: {reason}"));
                let resolved = providers.resolve(text).map_err(unresolved)?;
                let value = resolved.as_ref().unwrap_or(text).trim();
                // Templates leave a key empty to mean that it is not set.
                if !value.is_empty() {
                    let name = key[OPTION_PREFIX.len()..].to_owned();
                    self.store_options.0.insert(name, value.to_owned());
                }
                return Ok(());
            }
            Some(KeyKind::ProviderSetting) => {
                "no file, directory or environment provider in config.providers reads it".to_owned()
            }
            Some(KeyKind::PluginSetting) => "plugins can't be loaded".to_owned(),
            Some(KeyKind::Removed(reason)) if !self.strict => {
                format!("Kafka 4 removed it; {reason}")
            }
            Some(KeyKind::Removed(_)) | None => {
                // Beside the key that it resembles, it is more likely another program's, such as the
                // `logs.dir` of Bitnami's chart. The advice to rename it would replace that value.
                let is_assigned = |meant: &str| match meant {
                    "log.dir" | "log.dirs" => {
                        assigned.contains("log.dir") || assigned.contains("log.dirs")
                    }
                    _ => assigned.contains(meant) || key.starts_with("listener.name."),
                };

                let meant = meant_key(key)
                    .filter(|meant| !is_assigned(meant) || is_restriction(meant, text));
                if meant.is_some() || self.strict {
                    let (key, origin) = (key.clone(), origin.clone());
                    return Err(ConfigError::UnknownKey { key, origin, meant });
                }

                self.warnings.push(format!("unknown key {key} is ignored ({origin})"));
                return Ok(());
            }
        };

        self.warnings.push(format!("{key} has no effect: {reason} ({origin})"));
        Ok(())
    }

    /// Sets a key, unless it is set already.
    pub(super) fn set_default(&mut self, name: &str, text: &str) -> Result<(), ConfigError> {
        self.set_default_from(name, text, Origin::SingleNode)
    }

    /// Like [`Self::set_default`], for a default that `origin` implies.
    pub(super) fn set_default_from(
        &mut self,
        name: &str,
        text: &str,
        origin: Origin,
    ) -> Result<(), ConfigError> {
        if !self.is_set(name) {
            let written = Assignment::new(name, text, origin);
            let def = definition(name);
            self.settings.insert(def.name, Setting::parse(def, written, None)?);
        }
        Ok(())
    }

    /// Sets a key in place of the file and of the key's own variable.
    pub(super) fn set_unless_on_command_line(
        &mut self,
        name: &str,
        text: &str,
        origin: Origin,
    ) -> Result<(), ConfigError> {
        if self.origin(name) != Some(&Origin::CommandLine) {
            self.settings.remove(name);
        }
        self.set_default_from(name, text, origin)
    }

    /// Returns a key to its default.
    pub(super) fn unset(&mut self, name: &str) {
        self.settings.remove(name);
    }

    /// Adds an item to a key's comma-separated value.
    pub(super) fn append(&mut self, name: &str, item: &str) -> Result<(), ConfigError> {
        let Some(Setting { mut written, resolved, .. }) = self.settings.remove(name) else {
            return self.set_default(name, item);
        };
        let joined = |text: &str| match text.trim() {
            "" => item.to_owned(),
            text => format!("{text},{item}"),
        };
        let resolved = resolved.as_deref().map(joined);
        written.text = joined(&written.text);
        let def = definition(name);
        self.settings.insert(def.name, Setting::parse(def, written, resolved)?);
        Ok(())
    }

    /// Adds a warning about a key's value.
    pub(super) fn warn(&mut self, name: &str, warning: &str) {
        self.warnings.push(format!("{}: {warning}", self.describe(name)));
    }

    /// Drops the details from an error about a value that a config provider supplied: they may
    /// quote a part of it.
    pub(super) fn redact(&self, error: ConfigError) -> ConfigError {
        let ConfigError::Rule(message) = &error else { return error };
        let mut resolved = self.settings.values().filter(|setting| setting.resolved.is_some());
        match resolved.find(|setting| message.contains(&setting.written.to_string())) {
            Some(Setting { written, .. }) => ConfigError::Rule(format!(
                "{written}: the value is invalid or conflicts with another key; it comes from a \
                 config provider and is not shown, so set it directly to see the cause"
            )),
            None => error,
        }
    }

    /// The source that set a key.
    pub(super) fn origin(&self, name: &str) -> Option<&Origin> {
        self.settings.get(name).map(|setting| &setting.written.origin)
    }

    /// Every key that was set, with config provider variables resolved.
    pub(crate) fn overrides(&self) -> Overrides {
        self.settings
            .iter()
            .map(|(name, setting)| ((*name).to_owned(), setting.text().to_owned()))
            .chain(self.listener_overrides.clone())
            .collect()
    }

    /// The value of a numeric key, if it is set.
    pub(crate) fn set_number(&self, name: &str) -> Option<i64> {
        self.is_set(name).then(|| self.number(name))
    }

    /// Whether a source, or a single-node default, set the key.
    pub(crate) fn is_set(&self, name: &str) -> bool {
        self.settings.contains_key(name)
    }

    /// Formats the key, its value and its origin for an error or a warning.
    pub(crate) fn describe(&self, name: &str) -> String {
        match self.settings.get(name) {
            Some(setting) => setting.written.to_string(),
            None => match keys::key(name).and_then(|def| def.default) {
                Some(default) => format!("{name}={default} ({})", Origin::Default),
                None => format!("{name} isn't set"),
            },
        }
    }

    /// The effective value: the setting, or else the key's default.
    ///
    /// # Panics
    /// If no table has the key, which is a bug in the caller. The other accessors panic likewise.
    pub(crate) fn value(&self, name: &str) -> Option<ConfigValue> {
        match self.settings.get(name) {
            Some(setting) => Some(setting.value.clone()),
            None => definition(name).default_value(),
        }
    }

    fn required(&self, name: &str) -> ConfigValue {
        self.value(name).unwrap_or_else(|| panic!("{name} has no default"))
    }

    pub(crate) fn boolean(&self, name: &str) -> bool {
        self.required(name).boolean()
    }

    pub(crate) fn number(&self, name: &str) -> i64 {
        self.required(name).number()
    }

    pub(crate) fn double(&self, name: &str) -> f64 {
        self.required(name).double()
    }

    /// A string value. `None` if it is empty or unset.
    pub(crate) fn text(&self, name: &str) -> Option<String> {
        self.value(name).map(|value| value.text().to_owned()).filter(|text| !text.is_empty())
    }

    /// A list value. Empty if it is unset.
    pub(crate) fn list(&self, name: &str) -> Vec<String> {
        self.value(name).map(|value| value.list().to_vec()).unwrap_or_default()
    }

    /// A non-negative number.
    pub(crate) fn count(&self, name: &str) -> Result<usize, ConfigError> {
        usize::try_from(self.number(name)).map_err(|_| self.negative_value_error(name))
    }

    /// A non-negative duration, given in milliseconds.
    pub(crate) fn millis(&self, name: &str) -> Result<Duration, ConfigError> {
        let ms = u64::try_from(self.number(name)).map_err(|_| self.negative_value_error(name))?;
        Ok(Duration::from_millis(ms).min(FOREVER))
    }

    /// A non-negative duration, given in seconds.
    pub(crate) fn seconds(&self, name: &str) -> Result<Duration, ConfigError> {
        let seconds =
            u64::try_from(self.number(name)).map_err(|_| self.negative_value_error(name))?;
        Ok(Duration::from_secs(seconds).min(FOREVER))
    }

    fn negative_value_error(&self, name: &str) -> ConfigError {
        ConfigError::Rule(format!("{}: the value can't be negative", self.describe(name)))
    }
}

/// Gives the keys of single listeners from the environment the names of the configured listeners.
fn restore_listener_names(assignments: &mut [Assignment]) {
    let last = |key: &str| assignments.iter().rfind(|set| set.key == key).map(|set| &set.text);
    let lists = ["listeners", "listener.security.protocol.map"].into_iter().filter_map(last);
    let items = lists.flat_map(|list| list.split(','));
    let names = items.filter_map(|item| item.split(':').next()).map(str::trim);
    let names = names.chain(["SASL_SSL", "SASL_PLAINTEXT"]).map(str::to_ascii_lowercase);
    let names: Vec<_> = names.collect();
    for set in assignments.iter_mut().filter(|set| matches!(set.origin, Origin::Environment(_))) {
        if let Some(key) = environment::with_listener_name(&set.key, &names) {
            set.key = key;
        }
    }
}

/// The key of the tables that an unknown one resembles, after the prefix of a listener if it has one.
fn meant_key(key: &str) -> Option<&'static str> {
    let nearest = |key: &str| near_miss::nearest(key, keys::all().map(|def| def.name));
    match key.strip_prefix("listener.name.") {
        Some(rest) => rest.match_indices('.').find_map(|(at, _)| nearest(&rest[at + 1..])),
        None => nearest(key),
    }
}

/// Whether a key of TLS or SASL takes effect, and so also with the prefix of a listener.
pub(super) fn is_listener_security_key(def: &ConfigDef) -> bool {
    let is_tls_key = def.name.starts_with("ssl.") || def.name == "principal.builder.class";
    def.effect == Effect::Honoured && (is_tls_key || is_sasl_key(def.name))
}

fn definition(name: &str) -> &'static ConfigDef {
    keys::key(name).unwrap_or_else(|| panic!("{name} isn't in the tables"))
}
