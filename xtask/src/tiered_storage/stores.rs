//! A round trip and a restore on other kinds of stores: Azure's emulator, and MinIO with versioning and a quota. Both
//! listen on loopback, and have static keys.

use super::{
    FAST_TIERING_SETTINGS, LINES,
    site::{SECOND_CLUSTER_ID, SEGMENT_BYTES, TIMEOUT, TOPIC},
};
use crate::{
    clients, npm, programs,
    project::require,
    step::{Outcome, StepContext},
};
use anyhow::{Context, Result, ensure};
use std::{
    path::{Path, PathBuf},
    process::{Command, Stdio},
};
use testkit::{
    Cli, Cluster, Layout, Port, Process, Properties,
    object_store::{ACCESS_KEY, Minio, SECRET_KEY},
    wait,
};

const AZURITE: &str = "azurite@3.35.0";
const AZURE_KEY: &str = "b3R0bGEtdGVzdC1rZXk=";

/// An account SAS of `ottla` with that key, which may create containers.
const AZURE_SAS: &str = "sv=2019-12-12&ss=b&srt=c&sp=c&se=2999-01-01T00:00:00Z&\
                         sig=TqwfyyCtlqDNQkjPTj8at4rleram%2FGAzqBsbUgEc1f4%3D";

pub(crate) fn azurite(context: &mut StepContext<'_>) -> Result<Outcome> {
    with_azurite(context).or_else(Outcome::skip_if_missing)
}

pub(crate) fn versioned_minio(context: &mut StepContext<'_>) -> Result<Outcome> {
    with_minio(context).or_else(Outcome::skip_if_missing)
}

fn with_azurite(context: &mut StepContext<'_>) -> Result<Outcome> {
    let (directory, port) = (prepare(context, "azurite")?, Port::reserve()?);
    let mut server =
        Command::new(npm::modules(context, "azurite", &[AZURITE])?.join(".bin/azurite-blob"));
    server.args([
        "--disableTelemetry",
        "--inMemoryPersistence",
        "--skipApiVersionCheck",
        "--silent",
    ]);
    server.args(["--blobHost", "127.0.0.1", "--blobPort", &port.address().port().to_string()]);
    server
        .env("AZURITE_ACCOUNTS", format!("ottla:{AZURE_KEY}"))
        .current_dir(&directory)
        .stdout(Stdio::null());
    let (_server, endpoint) =
        (Process::spawn(&mut server)?, format!("http://{}/ottla", port.address()));
    wait::retry("Azurite has a container", TIMEOUT, || {
        put(&format!("{endpoint}/tiered?restype=container&{AZURE_SAS}"), "", &[])
    })?;
    let options = [
        "azure_storage_account_name=ottla",
        &format!("azure_storage_account_key={AZURE_KEY}"),
        &format!("azure_endpoint={endpoint}"),
        "allow_http=true",
    ];
    let mut settings = Vec::from(options.map(|it| format!("ottla.remote.storage.option.{it}")));
    settings.extend(
        ["remote.log.storage.system.enable=true", "ottla.remote.storage.url=az://tiered/prefix"]
            .map(String::from),
    );
    round_trip_and_restore(context, &directory, settings, |_| Ok(()))
}

fn with_minio(context: &mut StepContext<'_>) -> Result<Outcome> {
    let directory = prepare(context, "versioned")?;
    let minio = Minio::start(&programs::minio(context)?, &directory.join("minio"))?;
    let (properties, user) =
        (Properties::of(minio.settings()), format!("{ACCESS_KEY}:{SECRET_KEY}"));
    let endpoint = properties
        .get("ottla.remote.storage.option.aws_endpoint")
        .context("MinIO has no endpoint")?;
    let signing = [
        "--aws-sigv4",
        "aws:amz:us-east-1:s3",
        "--user",
        &user,
        "--header",
        "x-amz-content-sha256: UNSIGNED-PAYLOAD",
    ];
    let versioning = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
    put(&format!("{endpoint}/ottla?versioning="), versioning, &signing)?;
    round_trip_and_restore(context, &directory, minio.settings(), |bytes| {
        let quota = format!(r#"{{"quota":{bytes},"size":{bytes},"quotatype":"hard"}}"#);
        put(&format!("{endpoint}/minio/admin/v3/set-bucket-quota?bucket=ottla"), &quota, &signing)
    })
}

fn prepare(context: &StepContext<'_>, name: &str) -> Result<PathBuf> {
    require(&["curl"])?;
    let directory = context.project.target.join("tiered-storage").join(name);
    testkit::recreate_dir(&directory).map(|()| directory)
}

fn put(url: &str, body: &str, flags: &[&str]) -> Result<()> {
    let mut curl = Command::new("curl");
    curl.args([
        "--disable",
        "--noproxy",
        "*",
        "--silent",
        "--show-error",
        "--fail",
        "--request",
        "PUT",
        "--data",
        body,
    ]);
    Process::run(curl.args(flags).arg(url), b"", TIMEOUT).map(drop)
}

/// Tiers records, expires the first ones while the quota admits no write, and restores the rest in a new cluster.
fn round_trip_and_restore(
    context: &mut StepContext<'_>,
    directory: &Path,
    settings: Vec<String>,
    set_quota: impl Fn(u64) -> Result<()>,
) -> Result<Outcome> {
    let layout = Layout::new(clients::ottla(context)?, &directory.join("cluster"), 1)
        .with(settings)
        .with(FAST_TIERING_SETTINGS);
    let mut old = Cluster::launch(layout.clone())?;
    let (cli, lines) =
        (old.cli(), Vec::from_iter((0..3 * LINES).map(|line| format!("{line:01000}\n"))));
    let consume = format!("consume {TOPIC} --from-beginning --exit");
    let configs = format!(
        "remote.storage.enable=true --config segment.bytes={SEGMENT_BYTES} --config local.retention.ms=1000"
    );
    cli.run(&format!("topic create {TOPIC} --partitions 1 --config {configs}"))?;
    cli.run_with_input(&format!("produce {TOPIC}"), &lines.concat())?;
    wait_for(&cli, "local_start_offset", lines.len())?;
    ensure!(cli.run(&consume)? == lines.concat(), "the tiered records differ");

    set_quota(1)?;
    cli.run(&format!("topic alter {TOPIC} --config retention.bytes={}", 3 * SEGMENT_BYTES))?;
    let kept = &lines[wait_for(&cli, "log_start_offset", LINES)?..];
    set_quota(1 << 40)?;
    let restore = format!("restore --config {}", old.node(1).properties_file().display());
    wait::until("the manifest has the new start", TIMEOUT, || {
        let plan = cli.json(&format!("{restore} --dry-run"))?;
        Ok(plan["topics"][0]["configs"]["retention.bytes"] != "-1"
            && plan["topics"][0]["partitions"][0]["start_offset"] != 0)
    })?;
    old.kill(&[1])?;

    let mut new = Cluster::launch(Layout {
        dir: directory.join("restored"),
        cluster_id: SECOND_CLUSTER_ID.to_owned(),
        ..layout
    })?;
    context.log.note(&new.cli().run(&format!("{restore} --own-objects"))?)?;
    ensure!(new.cli().run(&consume)? == kept.concat(), "the restored records differ");
    new.stop()?;
    Ok(Outcome::Passed(format!("{} records read, {} restored", lines.len(), kept.len())))
}

/// Waits until an offset of the topic's tiers is at least `min`.
fn wait_for(cli: &Cli, field: &str, min: usize) -> Result<usize> {
    wait::retry(field, TIMEOUT, || {
        let tiering = &cli.json(&format!("topic describe {TOPIC}"))?[0]["partitions"][0]["tiering"];
        tiering[field]
            .as_u64()
            .and_then(|it| usize::try_from(it).ok())
            .filter(|it| *it >= min)
            .with_context(|| tiering.to_string())
    })
}
