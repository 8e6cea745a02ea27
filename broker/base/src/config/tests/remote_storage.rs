//! The settings of tiered storage.

use super::*;
use crate::config::remote_storage::StoreKind;

const ENABLE: &str = "remote.log.storage.system.enable=true";

fn url(text: &str) -> String {
    format!("ottla.remote.storage.url={text}")
}

#[test]
fn urls_of_all_stores_are_accepted() {
    for (text, kind, bucket, path) in [
        ("s3://logs", StoreKind::S3, "logs", ""),
        ("gs://my_logs/a/b/", StoreKind::Gcs, "my_logs", "a/b"),
        ("az://logs/", StoreKind::Azure, "logs", ""),
        ("file:///mnt/my @logs", StoreKind::Directory, "", "mnt/my @logs"),
    ] {
        let Loaded { config, warnings } = from_sets(&[ENABLE, &url(text)]).unwrap();
        let url = config.remote_storage.unwrap().url;
        assert_eq!((url.kind, url.bucket.as_str(), url.path.as_str()), (kind, bucket, path));
        assert_eq!(url.to_string(), text.trim_end_matches('/'));
        assert!(warnings.is_empty(), "{warnings:?}");
    }
}

#[test]
fn malformed_url_is_refused_without_being_shown() {
    for (text, reason) in [
        ("https://hunter2.example.com", "the scheme"),
        ("s3://id:hunter2@logs", "user info or a query"),
        ("az://logs?sig=hunter2", "user info or a query"),
        ("s3://id:hunter2/x@logs", "the name of the bucket"),
        ("s3:///hunter2", "the name of the bucket"),
        ("s3://logs/hunter2/../a", "the prefix"),
        ("file://hunter2/a", "absolute path"),
    ] {
        // DescribeConfigs shows the URL even while tiered storage is off.
        let error = load_error(&[&url(text)]);
        assert!(error.contains(reason) && !error.contains("hunter2"), "{error}");
    }
}

#[test]
fn kafkas_configuration_starts_with_a_warning_and_without_tiering() {
    let plugin = "remote.log.storage.manager.class.name=com.example.Manager";
    let Loaded { config, warnings } = from_sets(&[ENABLE, plugin]).unwrap();
    assert_eq!(config.remote_storage, None);
    assert!(!config.public_overrides().contains_key("remote.log.storage.system.enable"));
    let warning = warnings.iter().find(|warning| warning.contains("stays OFF")).unwrap();
    assert!(warning.contains("replaces remote.log.storage.manager.class.name"), "{warning}");
}

#[test]
fn controller_needs_no_url() {
    let Loaded { config, warnings } = from_sets(&[ENABLE, "process.roles=controller"]).unwrap();
    assert_eq!(config.public_overrides()["remote.log.storage.system.enable"], "true");
    assert_eq!(config.remote_storage, None);
    assert!(!warnings.concat().contains("remote"), "{warnings:?}");
}

#[test]
fn options_come_from_variables_and_providers_and_stay_hidden() {
    let environment = [
        ("KAFKA_REMOTE_LOG_STORAGE_SYSTEM_ENABLE", "true"),
        ("OTTLA_REMOTE_STORAGE_URL", "s3://logs"),
        ("OTTLA_REMOTE_STORAGE_OPTION_AWS_ACCESS_KEY_ID", "hunter1"),
        ("KAFKA_OTTLA_REMOTE_STORAGE_OPTION_AWS_REGION", "hunter0"),
        ("KAFKA_CFG_OTTLA_REMOTE_STORAGE_OPTION_AWS_TOKEN", ""),
        ("SECRET", "hunter2"),
    ];
    let load = |secret: &str| {
        let sets = [
            "config.providers=env",
            "config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider",
            "ottla.remote.storage.option.aws_region=hunter3",
            &format!("ottla.remote.storage.option.aws_secret_access_key={secret}"),
        ];
        BrokerConfig::load(&Sources {
            sets: sets.map(str::to_owned).to_vec(),
            environment: environment.map(|(name, value)| (name.into(), value.into())).to_vec(),
            ..Sources::default()
        })
    };
    let Loaded { config, warnings } = load("${env:SECRET}").unwrap();
    let remote = config.remote_storage.as_ref().unwrap();
    let options = remote.options.0.iter().map(|(name, value)| format!("{name}={value}"));
    assert_eq!(
        Vec::from_iter(options),
        ["aws_access_key_id=hunter1", "aws_region=hunter3", "aws_secret_access_key=hunter2"]
    );
    let error = load("hunter4${env:UNSET}").unwrap_err();
    let shown = format!("{config:?} {remote:?} {:?} {warnings:?} {error}", config.static_overrides);
    assert!(!shown.contains("hunter"), "{shown}");
}
