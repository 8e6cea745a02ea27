//! `cargo xtask machines`: runs Ottla's Debian package on QEMU virtual machines.
//! docs/develop/machines.md describes them.
//!
//! `image` builds their root disk, `lan` connects them, and `testkit::machine` runs them.

pub(crate) mod faults;
pub(crate) mod image;
pub(crate) mod lan;
pub(crate) mod smoke;

use crate::cluster::NODES;
use crate::project::Project;
use crate::step::{Level, StepContext};
use crate::step_log::StepLog;
use crate::toolchain::Toolchain;
use anyhow::{Context, Result, ensure};
use clap::{Args, Subcommand};
use image::Contents;
use std::io::{Read, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, ExitStatus};
use std::time::Duration;
use testkit::Layout;
use testkit::machine::{Agent, DiskSpec, FileSystem, Hardware};

const DATA_DISK_BYTES: u64 = 2 << 30;

/// The file that marks a directory as one that a run may empty.
const MARKER_FILE: &str = ".machines";

#[derive(Debug, Args)]
pub(crate) struct Options {
    #[command(flatten)]
    setup: Setup,
    /// Without one: check a cluster under load, and a power cut of all its machines.
    #[command(subcommand)]
    task: Option<Task>,
}

/// The choices of a run. A step of `cargo xtask test` has the defaults.
#[derive(Debug, Default, Args)]
pub(crate) struct Setup {
    /// Package this binary instead of a production build.
    #[arg(long, value_name = "FILE")]
    pub(crate) ottla: Option<PathBuf>,
    /// The file system of the data disks.
    #[arg(long, value_name = "ext4|xfs", default_value_t)]
    pub(crate) file_system: FileSystem,
    /// The directory for the disks and the logs. [default: below target/machines]
    #[arg(long = "dir", value_name = "DIR")]
    pub(crate) directory: Option<PathBuf>,
}

#[derive(Debug, Subcommand)]
enum Task {
    /// Check a cluster under the faults of a kernel: clocks, suspensions, disks and memory.
    Faults(faults::Options),
    /// Start three nodes, and run a command in their network, with OTTLA_BOOTSTRAP.
    Cluster {
        #[arg(last = true, required = true)]
        command: Vec<String>,
    },
    /// Boot one machine without Ottla, and run a command in its network, with MACHINE_DIR,
    /// MACHINE_ADDRESS and XTASK.
    Boot(Boot),
    /// Run the Helm chart under a kubelet in one machine, with faults and an upgrade.
    Kubelet {
        /// Run only the checks whose names contain one of these.
        words: Vec<String>,
    },
    /// Run a shell script as root on a running machine.
    Exec {
        /// The machine's directory, such as target/machines/cluster/machine-1.
        machine: PathBuf,
        script: String,
        /// Pass this command's standard input to the script.
        #[arg(long = "stdin")]
        has_input: bool,
        /// Fail after this time.
        #[arg(long, value_name = "SECONDS", default_value_t = 600)]
        timeout: u64,
    },
}

#[derive(Debug, Args)]
struct Boot {
    /// A further Debian package. May be repeated.
    #[arg(long = "package", value_name = "NAME")]
    packages: Vec<String>,
    /// A file or a directory to copy into the image. May be repeated.
    #[arg(long = "file", value_name = "HOST_PATH=GUEST_PATH", value_parser = parse_file)]
    files: Vec<(PathBuf, PathBuf)>,
    #[arg(long, default_value_t = Hardware::default().memory_mib)]
    memory_mib: u32,
    #[arg(long, default_value_t = Hardware::default().cpus)]
    cpus: u16,
    #[arg(last = true, required = true)]
    command: Vec<String>,
}

fn parse_file(paths: &str) -> Result<(PathBuf, PathBuf)> {
    let (host, guest) = paths.rsplit_once('=').context("it is not HOST_PATH=GUEST_PATH")?;
    Ok((host.into(), guest.into()))
}

impl Setup {
    /// The chosen binary, or else that of the packages: under emulation, a slow build costs more time
    /// than its compiler saves.
    pub(crate) fn ottla(&self, context: &mut StepContext<'_>) -> Result<PathBuf> {
        if let Some(file) = &self.ottla {
            return file.canonicalize().with_context(|| format!("--ottla {}", file.display()));
        }

        // A host that cannot run machines is reported before the build.
        image::require_host(context)?;
        crate::dist::check::release_binary(context)
    }

    /// An empty directory for the run with this name. Only that of an earlier run is emptied.
    pub(crate) fn directory(&self, context: &StepContext<'_>, name: &str) -> Result<PathBuf> {
        let default = || context.project.target.join("machines").join(name);
        let parent = self.directory.clone().unwrap_or_else(default);
        let has_files = parent.read_dir().is_ok_and(|mut entries| entries.next().is_some());
        let marker = parent.join(MARKER_FILE);
        ensure!(!has_files || marker.exists(), "{} is not empty", parent.display());

        testkit::recreate_dir(&parent)?;
        std::fs::write(marker, "").context("marking the run's directory")?;
        parent.canonicalize().context("resolving the run's directory")
    }

    /// The machine of a node.
    pub(crate) fn hardware(&self) -> Hardware {
        let disks = vec![DiskSpec::new(self.file_system, DATA_DISK_BYTES)];
        Hardware { disks, ..Hardware::default() }
    }
}

pub(crate) fn run(options: &Options) -> Result<ExitCode> {
    let setup = &options.setup;
    match &options.task {
        None => {
            println!("{}", with_context(setup, |context| smoke::check(context, setup))?);
            Ok(ExitCode::SUCCESS)
        }
        Some(Task::Faults(faults)) => {
            println!("{}", with_context(setup, |context| faults::check(context, setup, faults))?);
            Ok(ExitCode::SUCCESS)
        }
        Some(Task::Cluster { command }) => {
            with_context(setup, |context| run_with_cluster(context, setup, command))
        }
        Some(Task::Boot(boot)) => {
            in_context(false, |context| run_with_machine(context, setup, boot))
        }
        Some(Task::Kubelet { words }) => crate::containers::kubelet::run(setup, words),
        Some(Task::Exec { machine, script, has_input, timeout }) => {
            execute(machine, script, *has_input, Duration::from_secs(*timeout))
        }
    }
}

/// Runs the function of a step as a command.
pub(crate) fn with_context<T>(
    setup: &Setup,
    task: impl FnOnce(&mut StepContext<'_>) -> Result<T>,
) -> Result<T> {
    in_context(setup.ottla.is_none(), task)
}

fn in_context<T>(
    builds_ottla: bool,
    task: impl FnOnce(&mut StepContext<'_>) -> Result<T>,
) -> Result<T> {
    let project = Project::locate()?;
    let toolchain =
        if builds_ottla { Toolchain::prepare(&project)? } else { Toolchain::unprepared(&project) };

    // Several runs may share a target directory.
    let logs = project.target.join("xtask-logs");
    std::fs::create_dir_all(&logs).with_context(|| format!("creating {}", logs.display()))?;
    let log = StepLog::create(logs.join(format!("machines-{}.log", std::process::id())))?;
    eprintln!("the log is in {}", log.path().display());

    task(&mut StepContext {
        project: &project,
        toolchain: &toolchain,
        log,
        level: Level::Full,
        forbids_skips: false,
    })
}

fn run_with_cluster(
    context: &mut StepContext<'_>,
    setup: &Setup,
    words: &[String],
) -> Result<ExitCode> {
    let ottla = setup.ottla(context)?;
    let image = image::build(context, &Contents::node(&ottla))?;
    let directory = setup.directory(context, "cluster")?;

    lan::isolated(|lan| {
        let layout = Layout::new(&ottla, &directory, NODES);
        let mut cluster = lan.cluster(layout, &image, &setup.hardware())?;
        cluster.format()?;
        cluster.start()?;

        eprintln!("the nodes serve; their files are in {}", directory.display());
        run_command(words, |command| command.env("OTTLA_BOOTSTRAP", cluster.bootstrap()))
    })
}

fn run_with_machine(context: &mut StepContext<'_>, setup: &Setup, boot: &Boot) -> Result<ExitCode> {
    let (packages, files) = (boot.packages.clone(), boot.files.clone());
    let image = image::build(context, &Contents { name: "boot", packages, files, ottla: None })?;
    let directory = setup.directory(context, "boot")?;
    let hardware = Hardware { memory_mib: boot.memory_mib, cpus: boot.cpus, ..setup.hardware() };
    let xtask = std::env::current_exe().context("locating xtask")?;

    lan::isolated(|lan| {
        let machine = lan.machine(1, &image, &hardware, &directory)?;
        machine.power_on()?;
        machine.wait_for_boot()?;

        run_command(&boot.command, |command| {
            command.env("MACHINE_DIR", machine.dir()).env("XTASK", xtask);
            command.env("MACHINE_ADDRESS", machine.address().to_string())
        })
    })
}

/// Runs the user's command on the terminal, and returns its exit code.
fn run_command(
    words: &[String],
    configure: impl FnOnce(&mut Command) -> &mut Command,
) -> Result<ExitCode> {
    let (program, arguments) = words.split_first().context("the command is empty")?;
    let status = configure(Command::new(program).args(arguments)).status();
    Ok(exit_code(status.with_context(|| format!("running {program}"))?))
}

fn execute(machine: &Path, script: &str, has_input: bool, limit: Duration) -> Result<ExitCode> {
    let mut input = Vec::new();
    if has_input {
        std::io::stdin().read_to_end(&mut input).context("reading the input")?;
    }

    let output = Agent::new(machine).output(script, &input, limit)?;
    std::io::stdout().write_all(&output.stdout).context("writing the output")?;
    std::io::stderr().write_all(&output.stderr).context("writing the errors")?;
    Ok(exit_code(output.status))
}

fn exit_code(status: ExitStatus) -> ExitCode {
    status.code().and_then(|code| u8::try_from(code).ok()).map_or(ExitCode::FAILURE, ExitCode::from)
}
