//! Prepares a run, and starts it as another process of this program.
//!
//! With root, that process gets its own network, PID and mount namespaces. The kernel then removes
//! every node, link, rule and volume when it exits, and it exits when its stdin closes, that is,
//! however this process ends. A shell around it removes the run's scratch directory.

use super::RUN_COMMAND;
use super::options::{Client, Options};
use super::plan::{self, Plan};
use crate::applications::Java;
use crate::kafka::Kafka;
use crate::machines::Setup;
use crate::machines::image::{self, Contents};
use crate::namespace::namespace_of;
use crate::project::Missing;
use crate::step::StepContext;
use crate::toolchain::BuildMode;
use crate::{clients, programs, verify};
use anyhow::{Context, Result, bail, ensure};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{SystemTime, UNIX_EPOCH};

const UNSHARE: [&str; 5] = ["unshare", "--net", "--pid", "--kill-child", "--mount-proc"];

/// Runs its arguments, and then removes the directory `$0`. On loopback, a killed node may still
/// create a file during the first attempt.
const CLEAN_UP: &str =
    r#""$@"; code=$?; rm -rf -- "$0" 2>/dev/null || { sleep 1; rm -rf -- "$0"; }; exit $code"#;

/// In namespaces of their own, the nodes need no free ports.
const ISOLATED_FIRST_PORT: u16 = 9092;

/// `nft` and the libraries that Debian's base system lacks.
const NFT_PACKAGES: [&str; 5] =
    ["nftables", "libnftables1", "libnftnl11", "libjansson4", "libedit2"];

/// Builds or finds the programs, and creates the run's directory: `--dir`, or else `name` or the
/// seed below `target/jepsen`. Fails with [`Missing`] if no selected fault can be injected.
pub(super) fn prepare(
    context: &mut StepContext<'_>,
    options: &Options,
    name: Option<&str>,
) -> Result<Plan> {
    if !cfg!(target_os = "linux") {
        bail!(Missing("fault injection needs Linux".to_owned()));
    }
    programs::install_debian(context, "util-linux", "setpriv")?;
    let now = SystemTime::now().duration_since(UNIX_EPOCH).context("reading the clock")?;
    let seed = options.seed.unwrap_or_else(|| now.subsec_micros().into());
    let is_isolated = !options.is_loopback
        && succeeds(&[&UNSHARE[..], &["ip", "link", "add", "type", "bridge"]].concat());
    let host_namespace = is_isolated.then(|| namespace_of("self")).transpose()?;
    let kafka = options.is_kafka.then(|| Kafka::prepare(context)).transpose()?;
    let streams = options.is_soak.then(|| Java::prepare(context, "kafka")).transpose()?;
    let default = context
        .project
        .target
        .join("jepsen")
        .join(name.map_or_else(|| seed.to_string(), str::to_owned));
    let ottla = ottla(context, options)?;
    let image = options.machines.map(|_| image::build(context, &Contents::node(&ottla)));
    let plan = Plan {
        directory: create_directory(options.directory.as_deref(), &default)?,
        sources: context.project.root.join("xtask/faults"),
        ottla,
        image: image.transpose()?.map(|image| [image.kernel, image.root]),
        client: client(context, options.client)?,
        minio: options.is_tiered.then(|| programs::minio(context)).transpose()?,
        kafka_class_path: kafka.map(|kafka| kafka.class_path().to_owned()),
        streams_class_path: streams.map(|java| java.class_path),
        host_namespace: host_namespace.map(|path| path.display().to_string()),
        nft: if is_isolated { nft(context)? } else { Vec::new() },
        seed,
        first_port: options.port.or_else(|| is_isolated.then_some(ISOLATED_FIRST_PORT)),
    };
    let obstacles: Option<Vec<_>> =
        options.kinds().iter().map(|kind| Some((kind, plan.obstacle(*kind)?))).collect();
    if let Some([(kind, obstacle), ..]) = obstacles.as_deref() {
        bail!(Missing(format!("cannot inject {kind}: {obstacle}")));
    }
    Ok(plan)
}

/// Runs the plan with the command line that it was prepared for. Returns the exit code.
pub(super) fn execute(
    plan: &Plan,
    arguments: &[String],
    stdout: Stdio,
    stderr: Stdio,
) -> Result<u8> {
    let mut command = Command::new("sh");
    command.args(["-c", CLEAN_UP]).arg(plan.scratch());
    if plan.host_namespace.is_some() {
        command.args(UNSHARE);
    }
    command
        .arg(std::env::current_exe().context("locating xtask")?)
        .arg(RUN_COMMAND)
        .args(arguments);
    // In its own process group the shell survives Ctrl-C.
    command.env(plan::VARIABLE, plan.encode()?).process_group(0);
    let child = command.stdin(Stdio::piped()).stdout(stdout).stderr(stderr).spawn();
    let mut child = child.context("starting the run")?;
    // `wait` would close it.
    let _stdin = child.stdin.take();
    let status = child.wait().context("waiting for the run")?;
    Ok(status.code().and_then(|code| u8::try_from(code).ok()).unwrap_or(1))
}

fn succeeds(words: &[&str]) -> bool {
    Command::new(words[0]).args(&words[1..]).output().is_ok_and(|output| output.status.success())
}

/// Only xtask's own directory is ever emptied.
fn create_directory(chosen: Option<&Path>, default: &Path) -> Result<PathBuf> {
    if chosen.is_none() && default.exists() {
        std::fs::remove_dir_all(default)
            .with_context(|| format!("emptying {}", default.display()))?;
    }
    let directory = chosen.unwrap_or(default);
    std::fs::create_dir_all(directory)
        .with_context(|| format!("creating {}", directory.display()))?;
    ensure!(directory.read_dir()?.next().is_none(), "{} is not empty", directory.display());
    directory.canonicalize().context("resolving the run's directory")
}

fn ottla(context: &mut StepContext<'_>, options: &Options) -> Result<PathBuf> {
    if let Some(file) = &options.ottla {
        return file.canonicalize().with_context(|| format!("--ottla {}", file.display()));
    }
    if options.machines.is_some() {
        return Setup::default().ottla(context);
    }
    if !options.is_release {
        return clients::ottla(context);
    }
    let mut build = context.cargo(BuildMode::Real, "build");
    context.build(build.args(["--release", "--package", "ottla-broker", "--bin", "ottla"]))?;
    Ok(context.project.target.join("release/ottla"))
}

fn client(context: &mut StepContext<'_>, wanted: Option<Client>) -> Result<Option<PathBuf>> {
    match wanted {
        Some(Client::Ottla) => Ok(None),
        Some(Client::FranzGo) => verify::build_client(context).map(Some),
        None => verify::third_party_client(context),
    }
}

/// The words that run a working `nft`, or none.
fn nft(context: &mut StepContext<'_>) -> Result<Vec<String>> {
    let works = |words: &[String]| {
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        succeeds(&[&["unshare", "--net"], &words[..], &["add table ip probe"]].concat())
    };
    let installed = vec!["nft".to_owned()];
    if works(&installed) {
        return Ok(installed);
    }
    let root = match programs::unpack_debian_packages(context, &NFT_PACKAGES, "usr/sbin/nft") {
        Ok(root) => root.display().to_string(),
        Err(error) => return error.downcast::<Missing>().map(|_| Vec::new()),
    };
    let libraries = format!("LD_LIBRARY_PATH={root}/usr/lib/{}-linux-gnu", std::env::consts::ARCH);
    let unpacked = vec!["env".to_owned(), libraries, format!("{root}/usr/sbin/nft")];
    Ok(if works(&unpacked) { unpacked } else { Vec::new() })
}
