//! The places in which the images apache/kafka, cp-kafka and Bitnami's look for a mounted configuration
//! file and keep their data. A node in Ottla's image uses them too, so that a swapped image neither
//! drops a login nor writes beside its volume.

use std::{
    io,
    path::{Path, PathBuf},
};

use storage::properties;

use super::{
    ConfigError, Origin,
    environment::{IN_CONTAINER, is_container},
    sources::Settings,
    system,
    volumes::{MOUNT_TABLE, Mount},
};

/// The image has some of these files, without any key, for scripts that name or extend them.
const FILES: [&str; 9] = [
    "/mnt/shared/config/server.properties",
    "/etc/kafka/docker/server.properties",
    "/opt/kafka/config/server.properties",
    "/opt/kafka/config/kraft/server.properties",
    "/etc/kafka/kafka.properties",
    "/etc/kafka/server.properties",
    "/etc/kafka/kraft/server.properties",
    "/bitnami/kafka/config/server.properties",
    "/opt/bitnami/kafka/config/server.properties",
];

/// The default log directories, each with the highest mount point that is meant for it.
const LOG_DIRS: [(&str, &str); 4] = [
    ("/var/lib/kafka/data", "/var/lib/kafka"),
    ("/bitnami/kafka/data", "/bitnami"),
    ("/tmp/kafka-logs", "/tmp/kafka-logs"),
    ("/tmp/kraft-combined-logs", "/tmp/kraft-combined-logs"),
];

/// Ottla's own default, below the image's working directory.
const OWN_LOG_DIR: &str = "/var/lib/ottla/data";
const OWN_VOLUME: &str = "/var/lib/ottla";

/// Whether a node reads this file even without `--config`.
#[must_use]
pub fn is_image_file(path: &Path, environment: &[(String, String)]) -> bool {
    is_container(environment)
        && path.canonicalize().is_ok_and(|path| FILES.iter().any(|file| path == Path::new(file)))
}

/// Whether a volume for this directory would become the default log directory.
#[must_use]
pub fn is_image_log_dir(path: &Path, environment: &[(String, String)]) -> bool {
    is_container(environment) && LOG_DIRS.iter().any(|(_, top)| path.starts_with(top))
}

/// The path and the text of each of the image's configuration files that has keys.
pub(super) fn files_with_keys(
    read: &dyn Fn(&Path) -> io::Result<String>,
) -> impl Iterator<Item = Result<(PathBuf, String), ConfigError>> {
    FILES.into_iter().map(PathBuf::from).filter_map(move |path| match read(&path) {
        Err(source) if source.kind() == io::ErrorKind::NotFound => None,
        Err(source) => Some(Err(ConfigError::Read { path, source })),
        Ok(text) if properties::parse(&text).is_ok_and(|keys| keys.is_empty()) => None,
        Ok(text) => Some(Ok((path, text))),
    })
}

/// The file system of a container.
#[derive(Clone, Copy)]
pub(super) struct Image<'a> {
    read: &'a dyn Fn(&Path) -> io::Result<String>,
    default_log_dir: &'a str,
}

impl Image<'_> {
    pub(super) const REAL: Self = Self { read: &system::read_text, default_log_dir: "data" };

    /// The path and the text of the one file that has keys.
    pub(super) fn mounted_file(self) -> Result<Option<(PathBuf, String)>, ConfigError> {
        let mut found: Option<(PathBuf, String)> = None;
        for file in files_with_keys(self.read) {
            let (path, text) = file?;
            if let Some((other, own)) = &found
                && text != *own
            {
                return Err(ConfigError::Rule(format!(
                    "both {} and {} have settings; mount only one of them",
                    other.display(),
                    path.display()
                )));
            }
            found = Some((path, text));
        }
        Ok(found)
    }

    /// Sets the default log directory, and refuses a file that would leave earlier data behind.
    pub(super) fn apply_log_dir(self, settings: &mut Settings) -> Result<(), ConfigError> {
        let (mounts, key) = (self.mounts(), settings.log_dirs_key());
        let working = std::path::absolute(self.default_log_dir)
            .unwrap_or_default()
            .to_string_lossy()
            .into_owned();

        // Versions before 0.3.0 ignored Kafka's volumes and the mounted file.
        // An unreadable working directory, such as `/root`, counts only on a volume.
        let counts = |dir: &str| {
            dir == OWN_LOG_DIR
                || (self.read)(&Path::new(dir).join("meta.properties")).is_ok()
                || mounts.iter().any(|it| Path::new(dir).starts_with(&it.point))
        };
        let earlier =
            [&working, OWN_LOG_DIR].into_iter().find(|dir| self.is_formatted(dir) && counts(dir));
        if !settings.is_set(key) {
            let dir = earlier.map_or_else(|| self.choose_volume(&mounts, &working), Ok)?;
            if dir != working {
                settings.set_default_from(
                    key,
                    dir,
                    Origin::Environment(IN_CONTAINER.to_owned()),
                )?;
            }
        }

        let used = settings.overrides().remove(key).unwrap_or_else(|| working.clone());
        if let (Some(earlier), Some(Origin::File(..))) = (earlier, settings.origin(key))
            && !used.split(',').any(|dir| self.is_formatted(dir.trim()))
        {
            return Err(ConfigError::Rule(format!(
                "{}: this is empty, but {earlier} has data; choose one in KAFKA_LOG_DIRS",
                settings.describe(key)
            )));
        }
        Ok(())
    }

    /// The default log directory among the mounted volumes. One that has data wins.
    fn choose_volume<'a>(self, mounts: &[Mount], working: &'a str) -> Result<&'a str, ConfigError> {
        let is_on = |path: &str, top: &str| {
            mounts
                .iter()
                .any(|it| Path::new(path).starts_with(&it.point) && it.point.starts_with(top))
        };
        let mounted: Vec<_> =
            LOG_DIRS.into_iter().filter(|(dir, top)| is_on(dir, top)).map(|it| it.0).collect();
        let with_data: Vec<_> =
            mounted.iter().copied().filter(|dir| self.is_formatted(dir)).collect();
        match (&with_data[..], &mounted[..]) {
            ([dir], _) | (_, [dir]) => Ok(dir),
            // After a script's `cd`, `./data` would be on no volume.
            (_, []) if is_on(OWN_LOG_DIR, OWN_VOLUME) && !is_on(working, "/") => Ok(OWN_LOG_DIR),
            (_, []) => Ok(working),
            _ => Err(ConfigError::Rule(format!(
                "volumes are mounted for both {}; name the one for the data in KAFKA_LOG_DIRS",
                mounted.join(" and ")
            ))),
        }
    }

    /// A directory that cannot be read may have data too.
    pub(super) fn is_formatted(self, dir: &str) -> bool {
        !(self.read)(&Path::new(dir).join("meta.properties"))
            .is_err_and(|it| it.kind() == io::ErrorKind::NotFound)
    }

    fn mounts(self) -> Vec<Mount> {
        Mount::parse_table(&(self.read)(Path::new(MOUNT_TABLE)).unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reader(files: &[(String, String)]) -> impl Fn(&Path) -> io::Result<String> {
        |path| {
            files
                .iter()
                .find(|(own, _)| path == Path::new(own))
                .map(|it| it.1.clone())
                .ok_or_else(|| io::ErrorKind::NotFound.into())
        }
    }

    /// The chosen directory.
    fn log_dir(mounts: &str, formatted: &str) -> Option<String> {
        let table = mounts.split(' ').map(|point| format!("1 2 0:3 / {point} rw\n")).collect();
        let files = [
            (MOUNT_TABLE.to_owned(), table),
            (format!("{formatted}/meta.properties"), String::new()),
        ];
        let mut settings = Settings::default();
        Image { read: &reader(&files), default_log_dir: "/opt/data" }
            .apply_log_dir(&mut settings)
            .ok()?;
        Some(settings.overrides().remove("log.dir").unwrap_or_default())
    }

    #[test]
    fn data_goes_to_the_mounted_volume_unless_it_is_elsewhere() {
        for (mounts, formatted, expected) in [
            ("/ /tmp /var/lib /var/lib/ottla /bitnami/kafka/config", "", Some(OWN_LOG_DIR)),
            ("/var/lib/ottla /var/lib/kafka", "", Some("/var/lib/kafka/data")),
            ("/bitnami/kafka", "", Some("/bitnami/kafka/data")),
            ("/bitnami", OWN_LOG_DIR, Some(OWN_LOG_DIR)),
            ("/bitnami /tmp/kafka-logs", "/tmp/kafka-logs", Some("/tmp/kafka-logs")),
            ("/bitnami /tmp/kafka-logs", "", None),
            // The data of an earlier version, below the working directory: the key stays unset.
            ("/opt /var/lib/ottla /var/lib/kafka", "/opt/data", Some("")),
            ("/var/lib/ottla /bitnami /tmp/kafka-logs", "/opt/data", Some("")),
        ] {
            assert_eq!(log_dir(mounts, formatted).as_deref(), expected, "{mounts}");
        }
    }

    #[test]
    fn only_one_file_may_have_settings() {
        let mounted = |texts: [&str; 2]| {
            let files: Vec<_> = FILES
                .iter()
                .zip(texts)
                .map(|(path, text)| ((*path).to_owned(), text.to_owned()))
                .collect();
            Image { read: &reader(&files), default_log_dir: "/opt/data" }
                .mounted_file()
                .map(|file| file.map(|it| it.1))
                .ok()
        };
        assert_eq!(mounted(["# none", ""]), Some(None));
        assert_eq!(mounted(["node.id=2", "# none"]), Some(Some("node.id=2".to_owned())));
        assert_eq!(mounted(["node.id=2", "node.id=3"]), None);
    }
}
