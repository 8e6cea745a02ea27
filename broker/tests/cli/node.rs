//! A node in a child process, with ephemeral ports and a temporary directory.

use std::{
    io::{BufRead as _, BufReader, Read as _, Write as _},
    net::TcpListener,
    path::Path,
    process::{Child, ChildStdout, Command, Stdio},
    sync::{Arc, Mutex},
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

use tempfile::TempDir;

/// How long a test waits for a log line.
const LOG_WAIT_MAX: Duration = Duration::from_secs(30);

/// The maximum number of start attempts.
const STARTS_MAX: usize = 3;

/// The binary under test, without the inherited environment variables that would configure it.
pub(crate) fn ottla() -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_ottla"));
    for (name, _) in std::env::vars_os() {
        let name = name.to_string_lossy().into_owned();
        if name.starts_with("OTTLA_")
            || name.starts_with("KAFKA_")
            || name == "RUST_LOG"
            || name == "CLUSTER_ID"
        {
            command.env_remove(name);
        }
    }
    command
}

/// Sends SIGINT to a command, and returns its exit code.
pub(crate) fn interrupt(mut child: Child) -> Option<i32> {
    let sent = Command::new("kill").args(["-INT", &child.id().to_string()]).status().unwrap();
    assert!(sent.success());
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
    directory: TempDir,
    child: Child,
    /// Kept open, because the node would exit on a write to a closed pipe.
    _output: BufReader<ChildStdout>,
    address: String,
    controller_address: String,
    log: Arc<Mutex<String>>,
    reader: Option<JoinHandle<()>>,
}

impl Node {
    pub(crate) fn start() -> Self {
        Self::start_with(&[])
    }

    /// Starts a node whose `key=value` settings override the test defaults. Returns once it is
    /// serving.
    pub(crate) fn start_with(settings: &[&str]) -> Self {
        let mut last_log = String::new();
        // Another process may take the controller's port between the probe and the start.
        for _ in 0..STARTS_MAX {
            match Self::try_start(settings) {
                Ok(node) => return node,
                Err(log) => last_log = log,
            }
        }
        panic!("the node did not start:\n{last_log}");
    }

    fn try_start(settings: &[&str]) -> Result<Self, String> {
        let directory = tempfile::tempdir().unwrap();
        let mut command = ottla();
        command.arg("start").current_dir(directory.path());
        // The voter list names the controller's port, so that port must be chosen before the start.
        let controller = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
        let listeners = format!("listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://{controller}");
        let defaults = [
            listeners.as_str(),
            // Tests must pass on an almost full disk.
            "ottla.log.dir.free.bytes.min=0",
        ];
        for setting in defaults.iter().chain(settings) {
            command.args(["--set", setting]);
        }
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().unwrap();

        let log = Arc::new(Mutex::new(String::new()));
        let mut stderr = child.stderr.take().unwrap();
        let reader = thread::spawn({
            let log = Arc::clone(&log);
            move || {
                let mut buffer = [0; 4096];
                while let Ok(count @ 1..) = stderr.read(&mut buffer) {
                    log.lock().unwrap().push_str(&String::from_utf8_lossy(&buffer[..count]));
                }
            }
        });
        let mut output = BufReader::new(child.stdout.take().unwrap());
        let Some(address) = read_address(&mut output) else {
            let _ = child.wait();
            reader.join().unwrap();
            return Err(log.lock().unwrap().clone());
        };
        let controller_address = controller.to_string();
        let reader = Some(reader);
        Ok(Self { directory, child, _output: output, address, controller_address, log, reader })
    }

    /// The client listener's address.
    pub(crate) fn address(&self) -> &str {
        &self.address
    }

    /// The controller listener's address.
    pub(crate) fn controller_address(&self) -> String {
        self.controller_address.clone()
    }

    /// The node's working directory.
    pub(crate) fn directory(&self) -> &Path {
        self.directory.path()
    }

    /// The node's log so far.
    pub(crate) fn log(&self) -> String {
        self.log.lock().unwrap().clone()
    }

    /// Waits for a log line that contains all of `words`, and returns the first one.
    pub(crate) fn wait_for_log(&self, words: &[&str]) -> String {
        let deadline = Instant::now() + LOG_WAIT_MAX;
        loop {
            let log = self.log();
            let has_all = |line: &&str| words.iter().all(|word| line.contains(word));
            if let Some(line) = log.lines().find(has_all) {
                return line.to_owned();
            }
            assert!(Instant::now() < deadline, "no line with {words:?} in\n{log}");
            thread::sleep(Duration::from_millis(10));
        }
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        // The process may have exited already.
        let _ = self.child.kill();
        let _ = self.child.wait();
        if let Some(reader) = self.reader.take() {
            let _ = reader.join();
        }
    }
}

/// Reads the address from the welcome message. `None` if the node exits before printing it.
fn read_address(output: &mut BufReader<ChildStdout>) -> Option<String> {
    loop {
        let mut line = String::new();
        if output.read_line(&mut line).unwrap() == 0 {
            return None;
        }
        if let Some(rest) = line.strip_prefix("Ottla is ready on ") {
            return Some(rest.split(',').next().unwrap().to_owned());
        }
    }
}
