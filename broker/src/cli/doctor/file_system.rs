//! Checks the type and the free space of the file system that holds a directory.

use std::{fs, io, path::Path};

use super::finding::{Finding, Size};

/// A disk or an inode table with less than one part in this many free is nearly full.
const NEARLY_FULL_DIVISOR: u64 = 10;

#[derive(Clone, Debug, Default)]
pub(super) struct FileSystem {
    /// The type in the mount table, such as `ext4`.
    pub(super) kind: Option<String>,
    pub(super) total: u64,
    pub(super) free: u64,
    /// 0 if the file system has no fixed number.
    pub(super) inodes: u64,
    pub(super) free_inodes: u64,
}

impl FileSystem {
    /// The file system of an existing path. Blocks.
    pub(super) fn of(path: &Path) -> io::Result<Self> {
        let (stat, path) = (rustix::fs::statvfs(path)?, path.canonicalize()?);
        let mounts = fs::read("/proc/self/mountinfo").unwrap_or_default();
        Ok(Self {
            kind: mounted_kind(&String::from_utf8_lossy(&mounts), &path),
            total: stat.f_blocks.saturating_mul(stat.f_frsize),
            free: stat.f_bavail.saturating_mul(stat.f_frsize),
            inodes: stat.f_files,
            free_inodes: stat.f_favail,
        })
    }

    pub(super) fn judge_kind(&self, directory: &Path) -> Option<Finding> {
        let about = Finding::of("file-system", directory.display());
        let kind = self.kind.as_deref()?;
        let risk = match kind.split('.').next()? {
            "tmpfs" | "ramfs" => "is in memory, so a reboot loses its data",
            "overlay" | "aufs" => "is a container's own layer, which is deleted with the container",
            "nfs" | "nfs4" | "cifs" | "smb3" | "9p" | "ceph" | "fuse" | "fuseblk" | "virtiofs" => {
                "may not honour syncs, locks or the deletion of open files"
            }
            "vfat" | "exfat" | "ext2" => "has no journal, so a power loss can damage it",
            _ => return Some(about.ok(kind)),
        };
        let remedy = "keep the data on a volume with XFS or ext4";
        Some(about.warning(format_args!("{kind} {risk}"), remedy))
    }

    /// `reserve` is the free space below which the broker refuses produce requests.
    pub(super) fn judge_space(&self, directory: &Path, reserve: u64) -> Finding {
        let about = Finding::of("free-space", directory.display());
        let Self { total, free, inodes, free_inodes, .. } = *self;
        let has = format!("{} of {} free", Size(free), Size(total));
        let (reserved, enlarge) = (Size(reserve), "enlarge the volume, or lower the retention");
        if (total, free) == (0, 0) {
            about.warning(
                "the file system reports no size, so no space is reserved",
                "watch its usage",
            )
        } else if free < reserve {
            about.failure(
                format_args!("{has}, below the reserve of {reserved}, so produce requests fail"),
                format_args!("{enlarge}; ottla.log.dir.free.bytes.min sets the reserve"),
            )
        } else if free == 0 {
            about.failure(has, enlarge)
        } else if inodes > 0 && free_inodes == 0 {
            about.failure("no inode is free, so no segment can be created", enlarge)
        } else if free / 2 < reserve || free < total / NEARLY_FULL_DIVISOR {
            about.warning(format_args!("only {has}; the reserve is {reserved}"), enlarge)
        } else if free_inodes < inodes / NEARLY_FULL_DIVISOR {
            about.warning(format_args!("only {free_inodes} of {inodes} inodes are free"), enlarge)
        } else {
            about.ok(format_args!("{has}; the reserve is {reserved}"))
        }
    }
}

/// The type of the innermost mount that holds a canonical path, according to `mountinfo`.
fn mounted_kind(mountinfo: &str, path: &Path) -> Option<String> {
    let mounts = mountinfo.lines().filter_map(|line| {
        let (mount, file_system) = line.split_once(" - ")?;
        let point = mount.split(' ').nth(4)?.replace("\\040", " ");
        path.starts_with(&point).then_some((point.len(), file_system.split(' ').next()?))
    });
    // Of two mounts on one point, the later hides the earlier.
    mounts.max_by_key(|(length, _)| *length).map(|(_, kind)| kind.to_owned())
}

#[cfg(test)]
mod tests {
    use super::{super::finding::Status::*, *};

    #[test]
    fn innermost_and_latest_mount_decides() {
        let mountinfo = "1 0 8:1 / / rw - ext4 /dev/a rw\n\
                         2 1 0:2 / /my\\040data rw shared:1 - tmpfs tmpfs rw\n\
                         3 2 0:3 / /my\\040data rw - fuse.s3fs s3fs rw\n";
        let judged = |path: &str| {
            let kind = mounted_kind(mountinfo, path.as_ref());
            let finding = FileSystem { kind, ..FileSystem::default() }.judge_kind(path.as_ref());
            finding.map(|it| (it.status, it.message.split(' ').next().unwrap().to_owned())).unwrap()
        };
        assert_eq!(judged("/my data/a"), (Warning, "fuse.s3fs".to_owned()));
        assert_eq!(judged("/my database"), (Ok, "ext4".to_owned()));
    }

    #[test]
    fn space_fails_below_the_reserve_and_warns_near_it() {
        let status = |(free, reserve, free_inodes)| {
            let system = FileSystem { kind: None, total: 1000, free, inodes: 100, free_inodes };
            system.judge_space("d".as_ref(), reserve).status
        };
        assert_eq!([(99, 100, 50), (0, 0, 50), (500, 0, 0)].map(status), [Failure; 3]);
        assert_eq!([(199, 100, 50), (99, 0, 50), (500, 0, 9)].map(status), [Warning; 3]);
        assert_eq!(status((200, 100, 10)), Ok);
    }
}
