//! A memory limit for one node, in a cgroup below that of this process.

use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};

/// The hierarchy and the limit's file, in versions 1 and 2.
const VERSIONS: [(&str, &str); 2] = [("memory", "memory.limit_in_bytes"), ("", "memory.max")];

/// The cgroup is removed when this is dropped, if its processes have ended.
#[derive(Debug)]
pub(super) struct Cgroup(PathBuf);

impl Cgroup {
    /// `None` if this process may not create one with the memory controller.
    pub(super) fn create(name: &str, bytes: u64) -> Option<Self> {
        let membership = fs::read_to_string("/proc/self/cgroup").ok()?;
        VERSIONS.into_iter().find_map(|(hierarchy, limit)| {
            let (_, own) =
                membership.lines().find_map(|line| line.split_once(&format!(":{hierarchy}:/")))?;
            let group = Self(Path::new("/sys/fs/cgroup").join(hierarchy).join(own).join(name));
            fs::create_dir_all(&group.0).ok()?;
            fs::write(Some(group.0.join(limit)).filter(|it| it.exists())?, bytes.to_string())
                .ok()?;
            Some(group)
        })
    }

    /// The words that run a further command in this cgroup.
    pub(super) fn wrapper(&self) -> [OsString; 4] {
        [
            "sh".into(),
            "-c".into(),
            r#"echo $$ >"$0" && exec "$@""#.into(),
            self.0.join("cgroup.procs").into(),
        ]
    }
}

impl Drop for Cgroup {
    fn drop(&mut self) {
        let _best_effort = fs::remove_dir(&self.0);
    }
}
