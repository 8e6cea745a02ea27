//! Measures how long a directory's disk takes to sync a small append, as a broker does for each
//! write, and a controller for each metadata commit.

use std::{
    fs::{self, File},
    io::{self, Write as _},
    path::Path,
    time::{Duration, Instant},
};

use super::{
    DISK_TIME_MAX, bounded,
    directory::{Directory, Permissions},
    finding::Finding,
};

const SYNCS_MAX: usize = 50;

/// No further sync starts after this time.
const MEASURING_TIME_MAX: Duration = Duration::from_secs(1);

const APPEND_BYTES: usize = 4096;

/// The measurement must not take the last free bytes from a running node.
const FREE_BYTES_MIN: u64 = 4 << 20;

/// A spinning disk syncs in about 10 ms.
const MEDIAN_ADVISED_MAX: Duration = Duration::from_millis(25);

/// The default election timeout.
const SLOWEST_ADVISED_MAX: Duration = Duration::from_millis(400);

/// `None` if the directory is full or not writable, which other findings report.
pub(super) async fn check(directory: &Directory) -> Option<Finding> {
    if matches!(directory.permissions, Permissions::Refused(..))
        || directory.file_system.as_ref().is_some_and(|system| system.free < FREE_BYTES_MIN)
    {
        return None;
    }
    let existing = directory.existing.clone();
    Some(judge(&directory.path, bounded(DISK_TIME_MAX, move || measure(&existing)).await))
}

/// The duration of each sync: at least one.
fn measure(directory: &Path) -> io::Result<Vec<Duration>> {
    let (mut file, started_at) = (unnamed_file(directory)?, Instant::now());
    let mut syncs = Vec::new();
    loop {
        file.write_all(&[0x55; APPEND_BYTES])?;
        let sync_started_at = Instant::now();
        file.sync_data()?;
        syncs.push(sync_started_at.elapsed());
        if syncs.len() == SYNCS_MAX || started_at.elapsed() > MEASURING_TIME_MAX {
            return Ok(syncs);
        }
    }
}

/// A file without a name, which the kernel frees even if this process is killed.
fn unnamed_file(directory: &Path) -> io::Result<File> {
    #[cfg(target_os = "linux")]
    {
        use rustix::fs::{Mode, OFlags, open};
        let flags = OFlags::TMPFILE | OFlags::WRONLY | OFlags::CLOEXEC;
        if let Ok(file) = open(directory, flags, Mode::RUSR | Mode::WUSR) {
            return Ok(file.into());
        }
    }
    let path = directory.join(format!(".ottla-doctor-{}", std::process::id()));
    let file = File::create_new(&path)?;
    fs::remove_file(path).map(|()| file)
}

/// `measured` is `None` if a sync hangs.
fn judge(directory: &Path, measured: Option<io::Result<Vec<Duration>>>) -> Finding {
    let about = Finding::of("fsync", directory.display());
    let repair = "check the disk, and the kernel's log";
    let mut syncs = match measured {
        Some(Ok(syncs)) => syncs,
        Some(Err(error)) => return about.failure(format_args!("a write failed: {error}"), repair),
        None => {
            let seconds = DISK_TIME_MAX.as_secs();
            return about.failure(format_args!("a sync did not finish within {seconds} s"), repair);
        }
    };
    syncs.sort_unstable();
    let (count, median, slowest) = (syncs.len(), syncs[syncs.len() / 2], syncs[syncs.len() - 1]);
    let [median_ms, slowest_ms] = [median, slowest].map(|time| time.as_secs_f64() * 1000.0);
    let has = format!(
        "median {median_ms:.2} ms, slowest {slowest_ms:.2} ms, of {count} syncs; each write waits for one"
    );
    if median > MEDIAN_ADVISED_MAX || slowest > SLOWEST_ADVISED_MAX {
        let remedy =
            "use a faster or less busy disk: elections and metadata changes wait for syncs too";
        return about.warning(has, remedy);
    }
    about.ok(has)
}

#[cfg(test)]
mod tests {
    use super::{super::finding::Status, *};

    #[test]
    fn slow_syncs_warn_and_a_failed_or_hanging_one_fails() {
        let status = |measured| judge("d".as_ref(), measured).status;
        let took = |millis: [u64; 3]| status(Some(Ok(millis.map(Duration::from_millis).into())));
        assert_eq!(took([400, 1, 25]), Status::Ok);
        assert_eq!([[26, 1, 26], [1, 401, 1]].map(took), [Status::Warning; 2]);
        let failed = Some(Err(io::ErrorKind::StorageFull.into()));
        assert_eq!([failed, None].map(status), [Status::Failure; 2]);
    }
}
