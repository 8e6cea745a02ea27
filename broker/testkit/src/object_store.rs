//! An S3 server for tests and benchmarks: MinIO with static keys and one bucket, behind a proxy that
//! delays, counts and fails requests.

mod proxy;

use std::{
    collections::BTreeMap,
    ffi::OsStr,
    fs::{self, File},
    io::{self, Read as _, Write as _},
    net::{SocketAddr, TcpStream},
    path::{Path, PathBuf},
    process::{Command, Stdio},
    time::Duration,
};

use anyhow::{Context as _, Result, ensure};
pub use proxy::Outage;
use proxy::Proxy;

use crate::{DIE_WITH_PARENT, Port, Process, recreate_dir, wait};

pub const ACCESS_KEY: &str = "ottla-test-access-key";
pub const SECRET_KEY: &str = "ottla-test-secret-4f7c1d";

const BUCKET: &str = "ottla";
const PREFIX: &str = "tiered";

const START_TIMEOUT: Duration = Duration::from_secs(60);

/// MinIO stores an object as a directory with this file.
const OBJECT_FILE: &str = "xl.meta";

/// The server is killed when this is dropped, and on Linux also when the thread that started it ends.
/// Its files remain.
#[derive(Debug)]
pub struct Minio {
    proxy: Proxy,
    _process: Process,
    _port: Port,
    /// The directory of the objects below the URL.
    objects: PathBuf,
}

impl Minio {
    /// Starts a server on loopback, with an empty bucket. It empties `dir`, and logs to `minio.log` there.
    pub fn start(program: &Path, dir: &Path) -> Result<Self> {
        Self::start_behind(program, dir, Port::reserve()?)
    }

    /// Like [`Self::start`], with the proxy at an address of a private network namespace.
    pub fn start_at(program: &Path, dir: &Path, address: SocketAddr) -> Result<Self> {
        Self::start_behind(program, dir, Port::fixed(address.ip(), address.port()))
    }

    fn start_behind(program: &Path, dir: &Path, public: Port) -> Result<Self> {
        recreate_dir(dir)?;
        let (drive, log_file, port) = (dir.join("drive"), dir.join("minio.log"), Port::reserve()?);
        // With a single drive, each directory in it is a bucket.
        recreate_dir(&drive.join(BUCKET))?;
        let log = File::create(&log_file).context("creating MinIO's log")?;
        let mut command = server_command(program, dir, port.address());
        command.arg(&drive).stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
        let mut process = Process::spawn(&mut command)?;
        let attempt = || process.ensure_running().map(|()| check_health(port.address()));
        wait::retry_while("MinIO serves", START_TIMEOUT, attempt)
            .with_context(|| format!("see {}", log_file.display()))?;
        let (proxy, objects) =
            (Proxy::open(public, port.address())?, drive.join(BUCKET).join(PREFIX));
        Ok(Self { proxy, _process: process, _port: port, objects })
    }

    /// The broker settings that enable tiered storage with this server. With static keys, a client never
    /// asks a cloud's metadata service.
    pub fn properties(&self) -> Vec<(String, String)> {
        let option = |name, value| (format!("ottla.remote.storage.option.{name}"), value);
        vec![
            ("remote.log.storage.system.enable".to_owned(), "true".to_owned()),
            ("ottla.remote.storage.url".to_owned(), format!("s3://{BUCKET}/{PREFIX}")),
            option("aws_endpoint", format!("http://{}", self.proxy.address())),
            option("aws_allow_http", "true".to_owned()),
            option("aws_region", "us-east-1".to_owned()),
            option("aws_access_key_id", ACCESS_KEY.to_owned()),
            option("aws_secret_access_key", SECRET_KEY.to_owned()),
        ]
    }

    /// [`Self::properties`] as `key=value` lines, for [`Layout::with`](crate::Layout::with).
    pub fn settings(&self) -> Vec<String> {
        self.properties().iter().map(|(key, value)| format!("{key}={value}")).collect()
    }

    /// The directory in which the server keeps the objects.
    pub fn objects_dir(&self) -> &Path {
        &self.objects
    }

    /// Delays each further request once, whatever its size.
    pub fn set_delay(&self, delay: Duration) {
        self.proxy.set_delay(delay);
    }

    /// Starts an outage, or ends it with `None`. Requests that have reached the server still complete.
    pub fn set_outage(&self, outage: Option<Outage>) -> Result<()> {
        self.proxy.set_outage(outage)
    }

    /// Starts or ends an [`Outage::Refuse`].
    pub fn set_down(&self, is_down: bool) -> Result<()> {
        self.set_outage(is_down.then_some(Outage::Refuse))
    }

    /// The number of requests so far, by HTTP method. A listing, which S3 prices like a `PUT`, counts as
    /// `LIST` and not as `GET`. A deletion of several objects is a `POST`.
    pub fn requests(&self) -> BTreeMap<String, u64> {
        self.proxy.requests()
    }

    /// The number of requests that outages have held or failed. A refused connection does not count.
    pub fn disrupted_requests(&self) -> u64 {
        self.proxy.disrupted_requests()
    }

    /// The sorted keys below the URL. They are read from the server's files, so this works during an
    /// outage and counts as no request.
    pub fn object_keys(&self) -> Result<Vec<String>> {
        let (mut keys, mut pending) = (Vec::new(), vec![self.objects.clone()]);
        while let Some(dir) = pending.pop() {
            if dir.join(OBJECT_FILE).exists() {
                keys.push(dir.strip_prefix(&self.objects)?.to_string_lossy().into_owned());
                continue;
            }
            let entries = fs::read_dir(&dir).and_then(Iterator::collect::<io::Result<Vec<_>>>);
            match entries {
                Ok(entries) => {
                    pending.extend(entries.iter().map(fs::DirEntry::path).filter(|it| it.is_dir()));
                }
                // MinIO removes a directory with its last object.
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => return Err(error).context(format!("listing {}", dir.display())),
            }
        }
        keys.sort();
        Ok(keys)
    }
}

/// The command without its drive. It inherits no settings, and contacts no other host.
fn server_command(program: &Path, dir: &Path, address: SocketAddr) -> Command {
    let wrapper = DIE_WITH_PARENT.iter().filter(|_| cfg!(target_os = "linux")).map(OsStr::new);
    let words: Vec<_> = wrapper.chain([program.as_os_str()]).collect();
    let mut command = Command::new(words[0]);
    command.env_clear().envs(std::env::var_os("PATH").map(|path| ("PATH", path))).env("HOME", dir);
    command.envs([("MINIO_ROOT_USER", ACCESS_KEY), ("MINIO_ROOT_PASSWORD", SECRET_KEY)]);
    command.envs(["MINIO_UPDATE", "MINIO_BROWSER", "MINIO_CALLHOME_ENABLE"].map(|it| (it, "off")));
    command.args(&words[1..]).args(["server", "--quiet", "--address", &address.to_string()]);
    command.arg("--certs-dir").arg(dir.join("certs"));
    command
}

fn check_health(address: SocketAddr) -> Result<()> {
    let (mut stream, mut response) = (TcpStream::connect(address)?, String::new());
    stream.set_read_timeout(Some(START_TIMEOUT))?;
    let request = format!("GET /minio/health/cluster HTTP/1.0\r\nHost: {address}\r\n\r\n");
    stream.write_all(request.as_bytes())?;
    stream.read_to_string(&mut response)?;
    ensure!(response.split(' ').nth(1) == Some("200"), "the health check returned {response:?}");
    Ok(())
}
