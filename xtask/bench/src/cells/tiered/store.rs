//! MinIO with a cloud's latency, and direct transfers to and from its bucket with curl.

use crate::bench::Bench;
use crate::control;
use crate::load::{Volume, retry};
use anyhow::{Context, Result};
use bytes::Bytes;
use rustix::thread::gettid;
use std::fmt::Write;
use std::path::PathBuf;
use std::process::Command;
use std::sync::mpsc::{self, Sender};
use std::thread;
use std::time::{Duration, Instant};
use testkit::object_store::{ACCESS_KEY, Minio, SECRET_KEY};
use testkit::{Layout, Process, Properties, recreate_dir};

/// The time that the proxy adds to each request.
const DELAY: Duration = Duration::from_millis(50);

/// `remote.log.manager.task.interval.ms`. With the default of 30 s, a turn would see no copy.
const TASK_INTERVAL: Duration = Duration::from_millis(500);

const LOWEST_PRIORITY: i32 = 19;

/// The number of concurrent requests of a direct transfer.
pub(super) const STREAMS: u8 = 16;
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(120);

#[derive(Debug)]
pub(super) struct Store {
    minio: Minio,
    directory: PathBuf,
    /// Keeps the thread alive that started MinIO, which dies with it.
    _parent: Sender<()>,
}

/// The number of requests of each kind.
#[derive(Debug, Clone, Copy)]
pub(super) struct Requests([u64; 4]);

impl Requests {
    /// The puts, gets, listings and deletions since `earlier`, for each GiB of `bytes`.
    pub(super) fn per_gibibyte(self, earlier: Self, bytes: u64) -> [f64; 4] {
        let gibibytes = bytes as f64 / f64::from(1 << 30);
        std::array::from_fn(|kind| (self.0[kind] - earlier.0[kind]) as f64 / gibibytes)
    }
}

/// Pauses so that the leaders write their pending manifests, and delete the replaced ones.
pub(super) fn settle() {
    thread::sleep(3 * TASK_INTERVAL);
}

impl Store {
    /// Starts MinIO with an empty bucket. A real store takes no CPU time from the brokers, so the
    /// server and the proxy's threads inherit the lowest priority from the thread that starts them.
    pub(super) fn start(bench: &Bench) -> Result<Self> {
        let program = bench.minio.clone().context("the tiered cells need --minio")?;
        let directory = bench.subdirectory("minio");
        let (started, outcome) = mpsc::channel();
        let (parent, released) = mpsc::channel();
        let server_directory = directory.clone();
        thread::spawn(move || {
            let lowered = rustix::process::setpriority_process(Some(gettid()), LOWEST_PRIORITY);
            let lowered = lowered.context("lowering the priority");
            let _ = started.send(lowered.and_then(|()| Minio::start(&program, &server_directory)));
            let _store_is_dropped = released.recv();
        });
        let minio = outcome.recv().context("the thread that starts MinIO panicked")??;
        minio.set_delay(DELAY);
        Ok(Self { minio, directory, _parent: parent })
    }

    /// A cluster that uses this store, and deletes local segments without delay.
    pub(super) fn layout(&self, bench: &Bench, nodes: u16) -> Layout {
        let intervals = [
            "remote.log.manager.task.interval.ms",
            "log.retention.check.interval.ms",
            "log.segment.delete.delay.ms",
        ];
        Layout::new(&bench.ottla, &bench.cluster_directory(), nodes)
            .with(self.minio.settings())
            .with(intervals.map(|key| format!("{key}={}", TASK_INTERVAL.as_millis())))
    }

    /// The requests so far.
    pub(super) fn requests(&self) -> Requests {
        let counts = self.minio.requests();
        let count = |method: &str| counts.get(method).copied().unwrap_or(0);
        let gets = count("GET") + count("HEAD");
        Requests([count("PUT"), gets, count("LIST"), count("POST") + count("DELETE")])
    }

    /// The requests so far, after [`settle`].
    pub(super) fn settled_requests(&self) -> Requests {
        settle();
        self.requests()
    }

    /// Evicts the objects from the page cache.
    pub(super) fn evict(&self) -> Result<()> {
        // MinIO may remove a directory during the walk.
        retry(|| control::evict(&self.directory))
    }

    /// Writes objects. Their keys are relative to the brokers' URL.
    pub(super) fn upload(&self, objects: &[(String, Bytes)]) -> Result<()> {
        let staging = self.directory.join("uploads");
        recreate_dir(&staging)?;
        let mut transfers = Vec::new();
        for (number, (key, bytes)) in objects.iter().enumerate() {
            let file = staging.join(number.to_string());
            std::fs::write(&file, bytes).context("writing an object's file")?;
            transfers.push((key.clone(), format!("upload-file = \"{}\"", file.display())));
        }
        self.transfer(&transfers)?;
        std::fs::remove_dir_all(&staging).context("removing the objects' files")
    }

    /// Reads every part of every segment through the proxy, and discards the bytes.
    pub(super) fn download_segments(&self) -> Result<Volume> {
        let parts = self.minio.object_keys()?.into_iter().filter(|key| key.ends_with(".log"));
        let transfers: Vec<_> = parts.map(|key| (key, "output = /dev/null".to_owned())).collect();
        let started_at = Instant::now();
        let bytes = self.transfer(&transfers)?;
        Ok(Volume { records: 0, bytes, elapsed: started_at.elapsed() })
    }

    /// Runs a signed request for each key, with its line of curl's configuration. Returns the
    /// number of bytes received.
    fn transfer(&self, transfers: &[(String, String)]) -> Result<u64> {
        let settings = Properties::of(self.minio.settings());
        let setting = |name: &str| {
            let key = format!("ottla.remote.storage.{name}");
            settings.get(&key).with_context(|| format!("MinIO's settings lack {key}"))
        };
        let (endpoint, region) = (setting("option.aws_endpoint")?, setting("option.aws_region")?);
        let path = setting("url")?.trim_start_matches("s3://");
        let mut configuration = String::new();
        for (key, line) in transfers {
            writeln!(configuration, "url = \"{endpoint}/{path}/{key}\"\n{line}")?;
        }
        let mut curl = Command::new("curl");
        curl.args(["--disable", "--noproxy", "*", "--no-progress-meter", "--fail", "--fail-early"]);
        curl.args(["--parallel", "--parallel-immediate", "--parallel-max", &STREAMS.to_string()]);
        curl.args(["--aws-sigv4", &format!("aws:amz:{region}:s3")]);
        curl.args(["--user", &format!("{ACCESS_KEY}:{SECRET_KEY}")]);
        curl.args(["--header", "x-amz-content-sha256: UNSIGNED-PAYLOAD"]);
        curl.args(["--write-out", "%{size_download}\\n", "--config", "-"]);
        let sizes = Process::run(&mut curl, configuration.as_bytes(), TRANSFER_TIMEOUT)?;
        sizes.lines().map(|size| size.parse::<u64>().context("parsing curl's output")).sum()
    }
}
