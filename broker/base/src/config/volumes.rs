//! The mounts of a container, and the warnings about data that the next container may not get.

use std::{
    io,
    path::{Path, PathBuf},
};

use super::{
    BrokerConfig,
    remote_storage::{StoreKind, URL_KEY},
    system,
};

pub(super) const MOUNT_TABLE: &str = "/proc/self/mountinfo";

/// The engine's own mounts are below these directories.
const SYSTEM_DIRS: [&str; 5] = ["/proc", "/sys", "/dev", "/run", "/var/run"];

/// The length of the random hexadecimal name of an anonymous volume or a container.
const ENGINE_ID_LENGTH: usize = 64;

/// One line of the mount table.
pub(super) struct Mount {
    pub(super) point: PathBuf,
    kind: Kind,
    is_writable: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// A named volume, a persistent volume or a directory of the host.
    Lasting,
    Anonymous,
    EmptyDir,
    Memory,
}

impl Mount {
    /// All mounts but the root, in the order in which they were mounted.
    pub(super) fn parse_table(table: &str) -> Vec<Self> {
        table.lines().filter_map(Self::parse).collect()
    }

    fn parse(line: &str) -> Option<Self> {
        let (of_mount, of_file_system) = line.split_once(" - ").unwrap_or((line, ""));
        let mut fields = of_mount.split(' ').skip(3);
        let (source, point, options) = (fields.next()?, fields.next()?, fields.next()?);

        let kind = if matches!(of_file_system.split(' ').next(), Some("tmpfs" | "ramfs")) {
            Kind::Memory
        } else if source.contains("/kubernetes.io~empty-dir/") {
            Kind::EmptyDir
        } else if is_anonymous(source) {
            Kind::Anonymous
        } else {
            Kind::Lasting
        };

        // The kernel writes a space as an octal escape.
        let point = PathBuf::from(point.replace("\\040", " "));
        let is_writable = options.split(',').any(|option| option == "rw");
        (point != Path::new("/")).then_some(Self { point, kind, is_writable })
    }
}

/// Whether the source of a mount is a volume that an engine has created for `VOLUME`. A directory
/// inside such a volume is not: kind keeps its persistent volumes in that of the node.
fn is_anonymous(source: &str) -> bool {
    let is_id = |name: &str| {
        name.len() == ENGINE_ID_LENGTH && name.bytes().all(|byte| byte.is_ascii_hexdigit())
    };
    let names: Vec<_> = source.split('/').collect();
    match names[..] {
        // Docker and podman, containerd, and CRI-O.
        [.., id, "_data"] | [.., "volumes", id] | [.., id, "userdata", "mounts", _] => is_id(id),
        _ => false,
    }
}

/// One warning for each directory of a node in a container that the next container may not get.
#[must_use]
pub fn volume_warnings(config: &BrokerConfig) -> Vec<String> {
    let directories: Vec<_> = data_directories(config)
        .into_iter()
        .map(|(key, directory)| (key, system::resolve_path(&directory)))
        .collect();
    warnings(system::read_text(Path::new(MOUNT_TABLE)), &directories, &Path::is_dir)
}

/// The directories in use, each with the key that names it.
fn data_directories(config: &BrokerConfig) -> Vec<(&'static str, PathBuf)> {
    let mut directories: Vec<_> =
        config.log_dirs.iter().map(|directory| ("log.dirs", directory.clone())).collect();
    if !config.log_dirs.contains(&config.metadata_log_dir) {
        directories.push(("metadata.log.dir", config.metadata_log_dir.clone()));
    }
    if let Some(remote) = &config.remote_storage
        && remote.url.kind == StoreKind::Directory
    {
        directories.push((URL_KEY, Path::new("/").join(&remote.url.path)));
    }
    directories
}

fn warnings(
    table: io::Result<String>,
    directories: &[(&str, PathBuf)],
    is_dir: &dyn Fn(&Path) -> bool,
) -> Vec<String> {
    let mounts = match table {
        Ok(table) => Mount::parse_table(&table),
        Err(error) => {
            return vec![format!(
                "cannot check that the data is on a volume, and is not removed with the container: \
                 {MOUNT_TABLE}: {error}"
            )];
        }
    };

    let volumes: Vec<_> = mounts
        .iter()
        .filter(|mount| mount.kind == Kind::Lasting && mount.is_writable)
        .filter(|mount| !SYSTEM_DIRS.iter().any(|system| mount.point.starts_with(system)))
        .filter(|mount| is_dir(&mount.point))
        .map(|mount| mount.point.display().to_string())
        .collect();
    let remedy = |key: &str| match volumes.is_empty() {
        true => "mount a named or persistent volume for it".to_owned(),
        false => format!(
            "mount a named or persistent volume for it, or set {key} to a directory on the volume \
             at {}",
            volumes.join(" or ")
        ),
    };

    let warning = |(key, directory): &(&str, PathBuf)| {
        // The last mount that covers a directory hides the earlier ones.
        let mount = mounts.iter().rfind(|mount| directory.starts_with(&mount.point));
        let fate = match mount.map(|mount| mount.kind) {
            Some(Kind::Lasting) => return None,
            Some(Kind::Anonymous) => {
                "is on an anonymous volume, which the next container may not get"
            }
            Some(Kind::EmptyDir) => "is on an emptyDir volume, and is removed with the pod",
            Some(Kind::Memory) => "is on a volume in memory, and may be lost at the next stop",
            None => "is on no volume, and is removed with the container",
        };
        Some(format!(
            "the data in {} {fate}; to keep it, {}, and copy any data there first",
            directory.display(),
            remedy(key)
        ))
    };
    directories.iter().filter_map(warning).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Sources;

    /// Each mount is `SOURCE POINT OPTIONS FILE_SYSTEM`. A point with a dot is a file.
    fn warnings_for(mounts: &[&str], directories: &[&str]) -> Vec<String> {
        let line = |mount: &&str| {
            let (fields, file_system) = mount.rsplit_once(' ').unwrap();
            format!("2 1 0:3 {fields} shared:1 - {file_system} none rw")
        };
        let lines: Vec<_> = ["/ / rw overlay"].iter().chain(mounts).map(line).collect();
        let directories: Vec<_> =
            directories.iter().map(|directory| ("log.dirs", PathBuf::from(directory))).collect();
        warnings(Ok(lines.join("\n")), &directories, &|path| path.extension().is_none())
    }

    #[test]
    fn only_a_lasting_volume_causes_no_warning() {
        let id = "0f".repeat(32);
        for (source, file_system, fate) in [
            ("/volumes/app_data/_data", "ext4", None),
            ("/home/ada/data", "ext4", None),
            ("/", "xfs", None),
            ("/volumes/ID/_data/local-path-provisioner/pvc-1", "ext4", None),
            ("/volumes/ID/_data", "ext4", Some("anonymous volume")),
            ("/containers/ID/volumes/ID", "ext4", Some("anonymous volume")),
            ("/overlay-containers/ID/userdata/mounts/1", "ext4", Some("anonymous volume")),
            ("/pods/1/volumes/kubernetes.io~empty-dir/data", "ext4", Some("with the pod")),
            ("/", "tmpfs", Some("in memory")),
        ] {
            let mount = format!("{} /data rw {file_system}", source.replace("ID", &id));
            let found = warnings_for(&[mount.as_str()], &["/data/logs"]);
            assert_eq!(found.len(), usize::from(fate.is_some()), "{source}");
            assert!(fate.is_none_or(|fate| found[0].contains(fate)), "{found:?}");
        }
    }

    #[test]
    fn each_directory_is_judged_by_its_own_mount() {
        let mounts = ["/a /my\\040data rw ext4", "/ /my\\040data/scratch rw tmpfs"];
        let found = warnings_for(&mounts, &["/my data/1", "/my data/scratch/2", "/my data-3"]);
        assert_eq!(found.len(), 2, "{found:?}");
        assert!(found[0].starts_with("the data in /my data/scratch/2 is on a volume in memory"));
        assert!(found[1].starts_with("the data in /my data-3 is on no volume"));
    }

    #[test]
    fn warning_names_the_volumes_that_could_hold_the_data() {
        let mounts = [
            "/ /proc rw proc",
            "/a /etc/resolv.conf rw ext4",
            "/b /etc/kafka/secrets ro,relatime ext4",
            "/c /kafka rw,relatime ext4",
        ];
        assert_eq!(
            warnings_for(&mounts, &["/logs"]),
            ["the data in /logs is on no volume, and is removed with the container; to keep it, \
              mount a named or persistent volume for it, or set log.dirs to a directory on the \
              volume at /kafka, and copy any data there first"]
        );
    }

    #[test]
    fn unreadable_mount_table_warns() {
        let found = warnings(Err(io::ErrorKind::NotFound.into()), &[], &|_| true);
        assert!(found[0].starts_with("cannot check"), "{found:?}");
    }

    #[test]
    fn metadata_directory_is_judged_once() {
        let keys = |metadata: &str| {
            let sets = vec!["log.dirs=/a,/b".to_owned(), format!("metadata.log.dir={metadata}")];
            let loaded = BrokerConfig::load(&Sources { sets, ..Sources::default() }).unwrap();
            data_directories(&loaded.config).into_iter().map(|(key, _)| key).collect::<Vec<_>>()
        };
        assert_eq!(keys("/b"), ["log.dirs", "log.dirs"]);
        assert_eq!(keys("/c"), ["log.dirs", "log.dirs", "metadata.log.dir"]);
    }
}
