//! Values that config providers supply.
#![allow(clippy::disallowed_methods)] // The providers read real files.

use std::fs;

use proptest::{prop_assert, prop_assert_eq, proptest};
use tempfile::TempDir;

use super::*;

/// A directory with `allowed/node.properties`, `allowed/rack`, and `allowed-not/secret`, to which
/// `allowed/link` points.
fn files() -> TempDir {
    let root = tempfile::tempdir().unwrap();
    let (allowed, other) = (root.path().join("allowed"), root.path().join("allowed-not"));
    fs::create_dir(&allowed).unwrap();
    fs::create_dir(&other).unwrap();
    fs::write(allowed.join("node.properties"), "count=5\npassword=hunter2\nnested=${env:HOST}")
        .unwrap();
    fs::write(allowed.join("rack"), "north\n").unwrap();
    fs::write(other.join("secret"), "key=hunter2").unwrap();
    std::os::unix::fs::symlink(other.join("secret"), allowed.join("link")).unwrap();
    root
}

/// Loads settings, in which `DIR` stands for the allowed directory.
fn load(root: &TempDir, sets: &[&str]) -> Result<Loaded, ConfigError> {
    let declared = [
        "config.providers=file, dir,env,vault",
        "config.providers.file.class=org.apache.kafka.common.config.provider.FileConfigProvider",
        "config.providers.file.param.allowed.paths=DIR",
        "config.providers.dir.class=org.apache.kafka.common.config.provider.DirectoryConfigProvider",
        "config.providers.dir.param.allowed.paths=DIR",
        "config.providers.env.param.allowlist.pattern=HOST|PORT\\w*",
    ];
    let environment = [
        (
            "KAFKA_CONFIG_PROVIDERS_ENV_CLASS",
            "org.apache.kafka.common.config.provider.EnvVarConfigProvider",
        ),
        ("HOST", "kafka"),
        ("HOSTS_PASSWORD", "hunter2"),
        ("PORT_1", "19092"),
    ];
    let allowed = root.path().join("allowed").display().to_string();
    BrokerConfig::load(&Sources {
        sets: declared.iter().chain(sets).map(|set| set.replace("DIR", &allowed)).collect(),
        environment: environment.map(|(name, value)| (name.to_owned(), value.to_owned())).to_vec(),
        ..Sources::default()
    })
}

#[test]
fn files_directories_and_variables_supply_values() {
    let root = files();
    let sets = [
        "num.partitions=${file:DIR/node.properties:count}",
        "broker.rack=${dir:DIR:rack}",
        "advertised.listeners=PLAINTEXT://${env:HOST}:${env:PORT_1}",
        "metadata.log.dir=${x}/${other:y}/${file:DIR/node.properties:nested}/${",
    ];
    let Loaded { config, warnings } = load(&root, &sets).unwrap();
    assert_eq!((config.num_partitions, config.rack.as_deref()), (5, Some("north")));
    assert_eq!(names(&config.advertised_listeners), ["PLAINTEXT://kafka:19092"]);
    assert_eq!(config.metadata_log_dir, Path::new("${x}/${other:y}/${env:HOST}/${"));
    assert!(warnings.is_empty(), "{warnings:?}");
}

#[test]
fn provider_errors_name_the_cause_but_not_the_value() {
    let root = files();
    let table = [
        ("broker.rack=${file:DIR/../allowed-not/secret:key}", "outside the provider's allowed"),
        ("broker.rack=${file:DIR/link:key}", "outside the provider's allowed.paths"),
        ("broker.rack=${dir:DIR:link}", "outside the provider's allowed.paths"),
        ("broker.rack=${dir:DIR:../allowed-not/secret}", "is not the name of a file"),
        ("broker.rack=${file:DIR/missing:key}", "can't read"),
        ("broker.rack=${file:DIR/node.properties:missing}", "has no key missing"),
        ("broker.rack=${file:key}", "needs a path"),
        ("broker.rack=${env:HOSTS_PASSWORD}", "doesn't match the allowlist.pattern"),
        ("broker.rack=${env:PORT_2}", "PORT_2 isn't set"),
        ("broker.rack=${vault:a:b}", "config.providers.vault.class must be"),
        ("config.providers.dir.param.allowed.paths=secrets", "is not absolute"),
        ("config.providers.env.param.allowlist.pattern=a)|(b", "regular expression"),
        ("num.partitions=${file:DIR/node.properties:password}", "Not a number of type INT"),
        ("listeners=${file:DIR/node.properties:password}", "listeners=${file:"),
        ("advertised.listeners=${file:DIR/node.properties:password}://h:1", "listeners=${file:"),
        ("controller.quorum.voters=${file:DIR/node.properties:password}", "voters=${file:"),
    ];
    for (set, expected) in table {
        let error = load(&root, &[set]).unwrap_err().to_string();
        assert!(error.contains(expected), "{set}: {error}");
        assert!(!error.to_lowercase().contains("hunter2"), "{set}: {error}");
    }
}

#[test]
fn unused_parameters_and_unresolved_keys_without_effect_warn() {
    let sets = ["config.providers.file.param.allowed.path=/", "num.io.threads=${vault:a:b}"];
    let warnings = load(&files(), &sets).unwrap().warnings;
    assert_eq!(warnings.len(), 2, "{warnings:?}");
    assert!(warnings[0].starts_with("config.providers.file.param.allowed.path has no effect"));
    assert!(warnings[1].starts_with("num.io.threads=${vault:a:b} (--set) is ignored"));
    // A key that has an effect must be resolved.
    assert!(load(&files(), &["ssl.key.password=${vault:a:b}"]).is_err());
}

#[test]
fn describe_hides_resolved_passwords_and_resolves_no_dynamic_value() {
    let sets = ["ssl.key.password=${file:DIR/node.properties:password}"];
    let config = load(&files(), &sets).unwrap().config;
    let dynamic_broker = &[("ssl.keystore.location".to_owned(), "${env:HOST}".to_owned())].into();
    let static_broker = &config.static_overrides;
    let entries = describe_broker(&Layers { static_broker, dynamic_broker, ..Layers::default() });
    assert!(!format!("{entries:?}").contains("hunter2"));
    let location = entries.iter().find(|entry| entry.name == "ssl.keystore.location").unwrap();
    assert_eq!(location.value.as_deref(), Some("${env:HOST}"));
}

proptest! {
    #[test]
    fn malformed_references_never_panic_or_leak_a_refused_value(
        text in r"(\$|\{|\}|:|é|/\.\.|key|\$\{env:(HOST|HOSTS_PASSWORD)?|\$\{(file|dir):DIR([:/]link)?){0,8}\}",
    ) {
        let shown = match load(&files(), &[&format!("broker.rack={text}")]) {
            Ok(loaded) => loaded.config.rack.unwrap(),
            Err(error) => error.to_string(),
        };
        prop_assert!(!shown.contains("hunter2"), "{shown}");
        if !text.contains("${") {
            prop_assert_eq!(shown, text);
        }
    }
}
