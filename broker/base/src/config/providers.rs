//! Kafka's config providers (KIP-297, KIP-421, KIP-887, KIP-993): `${provider:path:key}` in a value
//! is replaced by the content of a file or an environment variable.
//!
//! Only the static configuration is resolved. A value that a client sends is stored as sent, or
//! AlterConfigs and DescribeConfigs together could read any file of the node (CVE-2024-31141).
//! A mirror's credentials are the exception, with providers of their own. No response shows them.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
};

use regex::bytes::{Regex, RegexBuilder};
use storage::properties;

use super::{ConfigError, sources::Assignment, system};

/// The key that lists the providers' names, and the prefix of their own keys.
const PROVIDERS: &str = "config.providers";

/// The Java package of the providers that Kafka ships.
const PACKAGE: &str = "org.apache.kafka.common.config.provider.";

/// The providers that a configuration declares, by name.
#[derive(Clone, Default, PartialEq)]
pub struct Providers {
    providers: BTreeMap<String, Provider>,
    /// The keys under `config.providers.` that a provider has read.
    used_keys: BTreeSet<String>,
    environment: Vec<(String, String)>,
    /// Whether a file's final line break is left out.
    trims_files: bool,
}

/// Hides the variables.
impl std::fmt::Debug for Providers {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_set().entries(self.providers.keys()).finish()
    }
}

#[derive(Clone, PartialEq)]
enum Provider {
    /// `${name:FILE:key}`: a property of a properties file.
    File(AllowedPaths),
    /// `${name:DIRECTORY:file}`: the content of a file.
    Directory(AllowedPaths),
    /// `${name:VARIABLE}`, for the variables that match `allowlist.pattern`.
    Environment(Option<Allowlist>),
    /// A provider without a class, or with one that only Java could load.
    Unsupported,
}

/// `allowed.paths`, with links resolved. Empty allows every path.
#[derive(Clone, PartialEq)]
struct AllowedPaths(Vec<PathBuf>);

/// `allowlist.pattern`.
#[derive(Clone)]
struct Allowlist(Regex);

impl PartialEq for Allowlist {
    fn eq(&self, other: &Self) -> bool {
        self.0.as_str() == other.0.as_str()
    }
}

impl Providers {
    pub(super) fn new(
        assignments: &[Assignment],
        environment: &[(String, String)],
    ) -> Result<Self, ConfigError> {
        let find = |key: &str| assignments.iter().find(|assignment| assignment.key == key);
        let names = find(PROVIDERS).map_or("", |list| list.text.as_str());
        let (mut providers, mut used_keys) = (BTreeMap::new(), BTreeSet::new());
        for name in names.split(',').map(str::trim).filter(|name| !name.is_empty()) {
            let class = find(&format!("{PROVIDERS}.{name}.class"));
            let mut parameter = |parameter: &str| {
                let found = find(&format!("{PROVIDERS}.{name}.param.{parameter}"));
                used_keys.extend([class, found].into_iter().flatten().map(|set| set.key.clone()));
                found
            };
            let provider = match class.and_then(|class| class.text.trim().strip_prefix(PACKAGE)) {
                Some("FileConfigProvider") => {
                    Provider::File(AllowedPaths::new(parameter("allowed.paths"))?)
                }
                Some("DirectoryConfigProvider") => {
                    Provider::Directory(AllowedPaths::new(parameter("allowed.paths"))?)
                }
                Some("EnvVarConfigProvider") => Provider::Environment(
                    parameter("allowlist.pattern").map(allowlist).transpose()?.map(Allowlist),
                ),
                _ => Provider::Unsupported,
            };
            providers.insert(name.to_owned(), provider);
        }
        Ok(Self { providers, used_keys, environment: environment.to_vec(), trims_files: false })
    }

    /// The providers that `ottla.mirror.config.providers` names. An administrator of mirrors can have their values sent
    /// to any address, so each must be limited to some files or variables.
    pub(super) fn for_mirrors(&self, assignments: &[Assignment]) -> Result<Self, ConfigError> {
        let mut chosen = Self { trims_files: true, ..Self::default() };
        let Some(list) = assignments.iter().find(|it| it.key == "ottla.mirror.config.providers")
        else {
            return Ok(chosen);
        };
        for name in list.text.split(',').map(str::trim).filter(|name| !name.is_empty()) {
            match self.providers.get(name) {
                Some(Provider::File(allowed) | Provider::Directory(allowed))
                    if !allowed.0.is_empty() => {}
                Some(Provider::Environment(Some(_))) => {
                    chosen.environment.clone_from(&self.environment)
                }
                _ => {
                    return Err(ConfigError::Rule(format!(
                        "{list}: {name} must be in {PROVIDERS}, and limited by {PROVIDERS}.{name}.param.allowed.paths \
                         or allowlist.pattern"
                    )));
                }
            }
            chosen.providers.insert(name.to_owned(), self.providers[name].clone());
        }
        Ok(chosen)
    }

    /// Whether there is no provider.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.providers.is_empty()
    }

    /// Whether a key configures one of the providers.
    pub(super) fn is_configured_by(&self, key: &str) -> bool {
        self.used_keys.contains(key)
    }

    /// Replaces the variables in a value, once: a replacement is not searched again. `None` where
    /// it has no variable of a declared provider. The error never holds a resolved value.
    pub fn resolve(&self, text: &str) -> Result<Option<String>, String> {
        let mut resolved = None;
        let (mut copied, mut searched) = (0, 0);
        while let Some(start) = text[searched..].find("${").map(|found| searched + found) {
            let Some(end) = text[start..].find('}').map(|found| start + found) else { break };
            searched = end + 1;
            let Some((name, reference)) = text[start + 2..end].split_once(':') else { continue };
            let Some(provider) = self.providers.get(name) else { continue };
            let (path, key) = reference.split_once(':').unwrap_or(("", reference));
            let resolved: &mut String = resolved.get_or_insert_default();
            resolved.push_str(&text[copied..start]);
            resolved.push_str(&self.get(name, provider, path, key)?);
            copied = searched;
        }
        Ok(resolved.map(|resolved| resolved + &text[copied..]))
    }

    fn get(
        &self,
        name: &str,
        provider: &Provider,
        path: &str,
        key: &str,
    ) -> Result<String, String> {
        match provider {
            Provider::File(_) | Provider::Directory(_) if path.is_empty() => {
                Err(format!("provider {name} needs a path, as ${{{name}:PATH:{key}}}"))
            }
            Provider::File(allowed) => {
                let properties = properties::parse(&allowed.read(Path::new(path))?)
                    .map_err(|bad| format!("{path}, line {}: malformed \\u escape", bad.line))?;
                let found = properties.into_iter().rfind(|property| property.key == key);
                found
                    .map(|property| property.value)
                    .ok_or_else(|| format!("{path} has no key {key}"))
            }
            Provider::Directory(_) if Path::new(key).file_name().is_none_or(|file| file != key) => {
                Err(format!("{key} is not the name of a file in {path}"))
            }
            Provider::Directory(allowed) => {
                let content = allowed.read(&Path::new(path).join(key))?;
                let content = if self.trims_files {
                    content.trim_end_matches(['\r', '\n'])
                } else {
                    &content
                };
                Ok(content.trim_start_matches('\u{feff}').to_owned())
            }
            Provider::Environment(_) if !path.is_empty() => {
                Err(format!("provider {name} takes no path, write ${{{name}:{key}}}"))
            }
            Provider::Environment(Some(allowlist)) if !allowlist.0.is_match(key.as_bytes()) => {
                Err(format!("{key} doesn't match the allowlist.pattern of provider {name}"))
            }
            Provider::Environment(_) => {
                let found = self.environment.iter().find(|(variable, _)| variable == key);
                let value = found.map(|(_, value)| value.clone());
                value.ok_or_else(|| format!("environment variable {key} isn't set"))
            }
            Provider::Unsupported => Err(format!(
                "{PROVIDERS}.{name}.class must be FileConfigProvider, DirectoryConfigProvider or \
                 EnvVarConfigProvider, with the prefix {PACKAGE}"
            )),
        }
    }
}

/// Compiles a pattern that must match a whole name. Its classes are ASCII, as Java's are.
fn allowlist(pattern: &Assignment) -> Result<Regex, ConfigError> {
    let compile = |text: &str| RegexBuilder::new(text).unicode(false).build();
    let text = pattern.text.trim();
    // Compiled alone first, so that unbalanced parentheses can't escape the anchors.
    compile(text)
        .and_then(|_| compile(&format!("^(?:{text})$")))
        .map_err(|_| ConfigError::Rule(format!("{pattern}: not a supported regular expression")))
}

impl AllowedPaths {
    fn new(setting: Option<&Assignment>) -> Result<Self, ConfigError> {
        let Some(setting) = setting.filter(|setting| !setting.text.trim().is_empty()) else {
            return Ok(Self(Vec::new()));
        };
        let resolve = |path: &str| {
            if !Path::new(path).is_absolute() {
                return Err(ConfigError::Rule(format!("{setting}: {path:?} is not absolute")));
            }
            fs::canonicalize(path)
                .map_err(|error| ConfigError::Rule(format!("{setting}: {path}: {error}")))
        };
        setting.text.split(',').map(str::trim).map(resolve).collect::<Result<_, _>>().map(Self)
    }

    /// Reads a file, unless it lies outside the allowed paths once `..` and links are resolved.
    fn read(&self, path: &Path) -> Result<String, String> {
        let unreadable = |error| format!("can't read {}: {error}", path.display());
        let real = fs::canonicalize(path).map_err(unreadable)?;
        if !self.0.is_empty() && !self.0.iter().any(|allowed| real.starts_with(allowed)) {
            return Err(format!("{} is outside the provider's allowed.paths", path.display()));
        }
        system::read_text(&real).map_err(unreadable)
    }
}
