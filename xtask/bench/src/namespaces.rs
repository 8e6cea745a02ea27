//! Network namespaces whose links have a limited bandwidth.
//!
//! The benchmark first moves itself into an empty namespace, and builds the bridge there. Its own
//! bandwidth is not limited.

#[path = "../../src/namespace.rs"]
mod unlimited;

pub(crate) use unlimited::BRIDGE_ADDRESS;

use anyhow::{Context, Result};
use std::ffi::OsString;
use std::net::Ipv4Addr;
use std::os::unix::process::CommandExt;
use std::process::Command;
use unlimited::{create_bridge, namespace_of, run};

/// The environment variable that names the namespace that the benchmark was started in.
const HOST_NAMESPACE: &str = "OTTLA_BENCH_HOST_NAMESPACE";

/// The bytes that an idle link passes at once, and the bytes that it queues before it drops any.
const BURST_BYTES: u64 = 8 << 10;
const QUEUE_BYTES: u64 = 1 << 20;

/// Runs this program again in a new network namespace, and returns only there, with the bridge up.
pub(crate) fn isolate() -> Result<()> {
    let own = namespace_of("self")?;
    if let Some(host) = std::env::var_os(HOST_NAMESPACE).filter(|host| own.as_os_str() != host) {
        return create_bridge(&host);
    }
    let mut unshare = Command::new("unshare");
    if !rustix::process::geteuid().is_root() {
        unshare.arg("--map-root-user");
    }
    let program = std::env::current_exe().context("locating the bench executable")?;
    unshare.arg("--net").arg(program).args(std::env::args_os().skip(1));
    Err(unshare.env(HOST_NAMESPACE, own).exec()).context("running unshare")
}

/// A namespace with one link to the bridge.
#[derive(Debug)]
pub(crate) struct Namespace {
    inner: unlimited::Namespace,
    pub(crate) address: Ipv4Addr,
}

impl Namespace {
    /// Creates the namespace of host `number`, whose link has this rate in each direction. Call it
    /// after [`isolate`].
    pub(crate) fn create(number: u8, bytes_per_second: u64) -> Result<Self> {
        let inner = unlimited::Namespace::create(number)?;
        let limit = format!(
            "root tbf rate {}bit burst {BURST_BYTES} limit {QUEUE_BYTES}",
            bytes_per_second * 8
        );
        run(Command::new("tc"), &format!("qdisc add dev {} {limit}", inner.port))?;
        run(inner.command("tc"), &format!("qdisc add dev eth0 {limit}"))?;
        Ok(Self { address: inner.address, inner })
    }

    /// The words that run a further command in this namespace.
    pub(crate) fn wrapper(&self) -> Vec<OsString> {
        self.inner.wrapper()
    }
}
