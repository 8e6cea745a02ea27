//! Network namespaces whose links have a limited bandwidth, made with util-linux and iproute2.
//!
//! The benchmark first moves itself into an empty namespace, and builds the bridge there. It
//! changes nothing in the host's network, and every link disappears with its processes.

use crate::server::GUARDED;
use anyhow::{Context, Result, ensure};
use std::ffi::OsStr;
use std::net::Ipv4Addr;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

/// The environment variable that names the namespace that the benchmark was started in.
const HOST_NAMESPACE: &str = "OTTLA_BENCH_HOST_NAMESPACE";

/// The address of the benchmark itself, on the bridge. Its bandwidth is not limited.
pub(crate) const BRIDGE_ADDRESS: Ipv4Addr = Ipv4Addr::new(10, 0, 0, 254);

/// The bytes that an idle link passes at once, and the bytes that it queues before it drops any.
const BURST_BYTES: u64 = 8 << 10;
const QUEUE_BYTES: u64 = 1 << 20;

const START_TIMEOUT: Duration = Duration::from_secs(10);

/// Runs this program again in a new network namespace, and returns only there, with the bridge up.
pub(crate) fn isolate() -> Result<()> {
    let own = namespace_of("self")?;
    if std::env::var_os(HOST_NAMESPACE).is_none_or(|host| own.as_os_str() == host) {
        let mut unshare = Command::new("unshare");
        if !rustix::process::geteuid().is_root() {
            unshare.arg("--map-root-user");
        }
        unshare.arg("--net").arg(own_program()?).args(std::env::args_os().skip(1));
        return Err(unshare.env(HOST_NAMESPACE, own).exec()).context("running unshare");
    }
    for step in [
        "link set lo up",
        "link add bridge0 type bridge",
        &format!("address add {BRIDGE_ADDRESS}/24 dev bridge0"),
        "link set bridge0 up",
    ] {
        run(Command::new("ip"), step)?;
    }
    Ok(())
}

/// A namespace with one link to the bridge.
#[derive(Debug)]
pub(crate) struct Namespace {
    /// A process that keeps the namespace alive. It exits when its stdin closes.
    holder: Child,
    pub(crate) address: Ipv4Addr,
}

impl Namespace {
    /// Creates the namespace of host `number`, whose link has this rate in each direction. Call it
    /// after [`isolate`].
    pub(crate) fn create(number: u8, bytes_per_second: u64) -> Result<Self> {
        let mut holder = Command::new("unshare");
        holder.args(["--net", "cat"]).stdin(Stdio::piped());
        let holder = holder.spawn().context("running unshare")?;
        let (pid, address) = (holder.id().to_string(), Ipv4Addr::new(10, 0, 0, number));
        let namespace = Self { holder, address };
        let deadline = Instant::now() + START_TIMEOUT;
        while namespace_of(&pid)? == namespace_of("self")? {
            ensure!(Instant::now() < deadline, "unshare did not create a network namespace");
            thread::sleep(Duration::from_millis(1));
        }
        let port = format!("veth{pid}");
        let limit = format!(
            "root tbf rate {}bit burst {BURST_BYTES} limit {QUEUE_BYTES}",
            bytes_per_second * 8
        );
        run(Command::new("ip"), &format!("link add {port} type veth peer name eth0 netns {pid}"))?;
        run(Command::new("ip"), &format!("link set {port} master bridge0 up"))?;
        run(Command::new("tc"), &format!("qdisc add dev {port} {limit}"))?;
        run(namespace.command("ip")?, "link set lo up")?;
        run(namespace.command("ip")?, &format!("address add {address}/24 dev eth0"))?;
        run(namespace.command("ip")?, "link set eth0 up")?;
        run(namespace.command("tc")?, &format!("qdisc add dev eth0 {limit}"))?;
        Ok(namespace)
    }

    /// A command that runs in this namespace, and ends with the benchmark.
    pub(crate) fn command(&self, program: impl AsRef<OsStr>) -> Result<Command> {
        let mut command = guarded("nsenter")?;
        command.args(["--net", "--target", &self.holder.id().to_string()]).arg(program);
        Ok(command)
    }
}

impl Drop for Namespace {
    fn drop(&mut self) {
        // Waiting closes the holder's stdin first. It may have exited already.
        let _ = self.holder.wait();
    }
}

/// A command that runs in the benchmark's own namespace, and ends with the benchmark.
pub(crate) fn guarded(program: impl AsRef<OsStr>) -> Result<Command> {
    let mut command = Command::new(own_program()?);
    command.arg(GUARDED).arg(program);
    Ok(command)
}

fn own_program() -> Result<PathBuf> {
    std::env::current_exe().context("locating the bench executable")
}

fn namespace_of(process: &str) -> Result<PathBuf> {
    std::fs::read_link(format!("/proc/{process}/ns/net"))
        .with_context(|| format!("reading the network namespace of process {process}"))
}

fn run(mut command: Command, arguments: &str) -> Result<()> {
    command.args(arguments.split(' ')).stdin(Stdio::null());
    let output = command.output().with_context(|| format!("running {command:?} of iproute2"))?;
    ensure!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}
