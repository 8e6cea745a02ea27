//! A node in a child process, with ephemeral ports and a temporary directory.

use std::{
    io::{Read as _, Write as _},
    net::TcpListener,
    path::Path,
    process::{Child, Command},
    thread::{self, JoinHandle},
};

use tempfile::TempDir;
use testkit::{Cli, Listener, Signal, send_signal};

/// The tests are built in the profile of the binary.
pub(crate) const IS_FULLY_OPTIMISED: bool = matches!(env!("OTTLA_OPT_LEVEL").as_bytes(), b"3");

pub(crate) fn binary() -> &'static Path {
    Path::new(env!("CARGO_BIN_EXE_ottla"))
}

/// The binary under test, without the inherited environment variables that would configure it.
pub(crate) fn ottla() -> Command {
    Cli::binary(binary())
}

/// Sends SIGINT to a command, and returns its exit code.
pub(crate) fn interrupt(mut child: Child) -> Option<i32> {
    send_signal(child.id(), Signal::INT).unwrap();
    child.wait().unwrap().code()
}

/// Starts a server that responds to one connection with an HTTP error. Returns its address.
pub(crate) fn http_server() -> (String, JoinHandle<()>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let server = thread::spawn(move || {
        let (mut stream, _) = listener.accept().unwrap();
        let _ = stream.read(&mut [0; 512]);
        let _ = stream.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n");
    });
    (address, server)
}

/// A running node, killed on drop.
pub(crate) struct Node {
    process: testkit::Node,
    address: String,
    directory: TempDir,
}

impl Node {
    pub(crate) fn start() -> Self {
        Self::start_with(&[])
    }

    /// Starts a node whose `key=value` settings override the test defaults. Returns once it is
    /// serving.
    pub(crate) fn start_with(settings: &[&str]) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let data = directory.path().join("data");
        let mut process = testkit::Node::single(binary(), &data, [""; 0]).unwrap();
        // The default is this directory, by a relative path.
        process.properties.remove("log.dirs");
        // Tests must not depend on the machine's free disk space.
        process.properties.set("ottla.trash.volume.percent.max", 100);
        process.properties.extend(settings);
        process.working_dir = Some(directory.path().to_owned());
        process.start().unwrap();
        Self { address: process.bootstrap().to_string(), process, directory }
    }

    /// Shuts the node down cleanly.
    pub(crate) fn stop(mut self) {
        self.process.stop().unwrap();
    }

    /// The client listener's address.
    pub(crate) fn address(&self) -> &str {
        &self.address
    }

    /// The controller listener's address.
    pub(crate) fn controller_address(&self) -> String {
        self.process.address(Listener::Controller).to_string()
    }

    /// The node's working directory.
    pub(crate) fn directory(&self) -> &Path {
        self.directory.path()
    }

    /// The id of the node's process.
    #[cfg(target_os = "linux")]
    pub(crate) fn pid(&self) -> u32 {
        self.process.pid().unwrap()
    }

    /// The node's log so far.
    pub(crate) fn log(&self) -> String {
        self.process.log()
    }

    /// Waits for a log line that contains all of `words`, and returns the first one.
    pub(crate) fn wait_for_log(&self, words: &[&str]) -> String {
        self.process.wait_for_log(words).unwrap()
    }
}
