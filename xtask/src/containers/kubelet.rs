//! The step that runs the chart under a kubelet, in a virtual machine. A kubelet rewrites its host's
//! cgroups and firewall, so it never runs outside of one. docs/develop/kubelet.md describes the test.

use super::{CHART, TIMEOUT, add_control_plane, released_source, with_podman, with_tools};
use crate::clients::checks_step;
use crate::machines::image::{self, Contents};
use crate::machines::{self, Setup, lan};
use crate::programs::install_conda;
use crate::released::LATEST;
use crate::step::{Outcome, StepContext};
use anyhow::{Context, Result, ensure};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use testkit::machine::{DiskSpec, FileSystem, Hardware};

const PACKAGES: [&str; 3] = ["containerd", "containernetworking-plugins", "iptables"];

/// The files of `clients/containers/kubernetes`, each with its path in the guest.
const CONFIGURATION: [(&str, &str); 6] = [
    ("containerd.toml", "/etc/containerd/config.toml"),
    ("pods.conflist", "/etc/cni/net.d/pods.conflist"),
    ("kubeconfig.yaml", "/etc/kubernetes/kubeconfig.yaml"),
    ("kubelet.yaml", "/etc/kubernetes/kubelet.yaml"),
    ("kubelet.service", "/etc/systemd/system/kubelet.service"),
    ("kube-proxy.service", "/etc/systemd/system/kube-proxy.service"),
];

const MEMORY_MIB: u32 = 4096;
const IMAGES_DISK_BYTES: u64 = 4 << 30;

/// The part of the guest's journal that is kept.
const JOURNAL_LINES_MAX: usize = 5000;

pub(crate) fn step(context: &mut StepContext<'_>) -> Result<Outcome> {
    checks_step(context, |context| check(context, &Setup::default(), &[]))
}

/// Runs the checks as a command, and prints their lines of the log.
pub(crate) fn run(setup: &Setup, words: &[String]) -> Result<ExitCode> {
    machines::with_context(setup, |context| {
        check(context, setup, words)?;

        let log = context.log.text()?;
        let results = Vec::from_iter(log.lines().filter(|line| line.starts_with("ok ")));
        ensure!(!results.is_empty(), "no check's name contains one of {words:?}");
        println!("{}", results.join("\n"));
        Ok(ExitCode::SUCCESS)
    })
}

/// Runs the checks whose names contain one of the words, or all.
fn check(context: &mut StepContext<'_>, setup: &Setup, words: &[String]) -> Result<()> {
    image::require_host(context)?;
    let contents = guest_contents(context)?;
    let image = image::build(context, &contents)?;
    let directory = setup.directory(context, "kubelet")?;

    let ottla = setup.ottla(context)?;
    let source = released_source(context)?;
    let images = directory.join("images");
    save_images(context, &ottla, &source, &images)?;

    let mut checks = with_tools(context, "containers/kubelet.py")?;
    add_control_plane(context, &mut checks)?;
    checks.env("KUBECTL", install_conda(context, "kubernetes-client", "kubectl")?);
    checks.env("RELEASED_CHART", source.join(CHART)).env("RELEASED_VERSION", LATEST.name);
    checks.env("OTTLA", ottla).args(words);

    // The images differ with each build. On a disk of their own, they leave the root disk cached.
    let mut disk = DiskSpec::new(FileSystem::Ext4, IMAGES_DISK_BYTES);
    disk.mkfs_options = vec!["-d".to_owned(), images.display().to_string()];
    let hardware = Hardware { memory_mib: MEMORY_MIB, disks: vec![disk], ..Hardware::default() };

    let log = &mut context.log;
    lan::isolated(|lan| {
        let machine = lan.machine(1, &image, &hardware, &directory)?;
        std::fs::remove_dir_all(&images).context("removing the images' archive")?;
        machine.power_on()?;
        machine.run("systemctl start --no-block kubelet kube-proxy")?;

        let checked =
            log.run(checks.env("MACHINE_ADDRESS", machine.address().to_string()), TIMEOUT);
        let saved =
            machine.run(&format!("journalctl --lines={JOURNAL_LINES_MAX}")).and_then(|text| {
                std::fs::write(directory.join("journal.log"), text).context("saving the journal")
            });
        checked.and(saved)
    })
}

fn guest_contents(context: &mut StepContext<'_>) -> Result<Contents> {
    let configuration = context.project.clients().join("containers/kubernetes");
    let mut files =
        Vec::from(CONFIGURATION.map(|(file, target)| (configuration.join(file), target.into())));

    // The API server's package has both, in its own version.
    for program in ["kubelet", "kube-proxy"] {
        let file = program_file(context, "kubernetes-server", program)?;
        files.push((file, Path::new("/usr/local/bin").join(program)));
    }
    Ok(Contents { name: "kubelet", packages: PACKAGES.map(Into::into).into(), files, ottla: None })
}

/// Builds the container images, and writes them to `images.tar` in a new directory. `source` has the
/// files of the latest release.
fn save_images(
    context: &mut StepContext<'_>,
    ottla: &Path,
    source: &Path,
    directory: &Path,
) -> Result<()> {
    let mut build = with_podman(context, "containers/kubelet_images.py")?;
    build.env("OTTLA", ottla).env("COREDNS", program_file(context, "coredns", "coredns")?);
    build.env("RELEASED_OTTLA", LATEST.binary(context)?);
    build.env("RELEASED_SOURCE", source).env("RELEASED_VERSION", LATEST.name);

    testkit::recreate_dir(directory)?;
    context.log.run(build.env("IMAGES", directory.join("images.tar")), TIMEOUT)
}

/// The file of a program that is to be copied, also if it is on the `PATH`.
fn program_file(context: &mut StepContext<'_>, package: &str, program: &str) -> Result<PathBuf> {
    let installed = install_conda(context, package, program)?;
    let path = std::env::var_os("PATH").unwrap_or_default();

    // Joining keeps an absolute path as it is.
    let mut candidates = std::env::split_paths(&path).map(|directory| directory.join(&installed));
    let file = candidates.find(|file| file.is_file());
    file.with_context(|| format!("{program} is not on the PATH"))?
        .canonicalize()
        .map_err(Into::into)
}
