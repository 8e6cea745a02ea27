//! Finds the edited files of Kafka's images that have no effect on a node in Ottla's image.
//!
//! The image's entry point runs the edited start scripts. A user's own command may start the node
//! without them, and the templates of Kafka's images are never rendered.

use std::{
    io,
    path::{Path, PathBuf},
};

use super::{ConfigError, image::files_with_keys, system};

/// The image has an unedited copy of each start script below this directory.
const ORIGINALS: &str = "/usr/local/lib/ottla/originals";

/// The paths of those scripts, one per line.
const SCRIPT_LIST: &str = "/usr/local/lib/ottla/scripts.txt";

/// The variable in which the image's scripts list the files and directories that they have run.
const APPLIED: &str = "IMAGE_SCRIPTS";

/// Files from which Kafka's images generate a broker's settings, including those for security.
const GENERATORS: [&str; 3] = [
    "/etc/confluent/docker/kafka.properties.template",
    "/etc/confluent/docker/kafka-propertiesSpec.json",
    "/opt/bitnami/scripts/libkafka.sh",
];

const LOG4J_DIRS: [&str; 6] = [
    "/etc/confluent/docker",
    "/etc/kafka",
    "/mnt/shared/config",
    "/opt/kafka/config",
    "/bitnami/kafka/config",
    "/opt/bitnami/kafka/config",
];
const LOG4J_FILES: [&str; 4] =
    ["log4j.properties", "log4j.properties.template", "log4j2.yaml", "log4j2.yaml.template"];

/// The warnings for a node that starts in the image. `config` is the file of `--config`.
///
/// # Errors
/// If a file would have generated the node's settings.
pub fn check_image_edits(
    environment: &[(String, String)],
    config: Option<&Path>,
) -> Result<Vec<String>, ConfigError> {
    let applied = environment.iter().find(|(name, _)| name == APPLIED);
    check(&system::read_text, applied.map_or("", |(_, paths)| paths.as_str()), config)
}

fn check(
    read: &dyn Fn(&Path) -> io::Result<String>,
    applied: &str,
    config: Option<&Path>,
) -> Result<Vec<String>, ConfigError> {
    if let Some(path) = GENERATORS.into_iter().find(|path| read(Path::new(path)).is_ok()) {
        return Err(ConfigError::Rule(format!(
            "{path} would have no effect: this image does not generate its configuration; remove \
             the file, and put its settings in variables or in /etc/kafka/kafka.properties"
        )));
    }
    let mut warnings = Vec::new();

    for script in read(Path::new(SCRIPT_LIST)).unwrap_or_default().lines() {
        let original = read(&PathBuf::from(format!("{ORIGINALS}{script}"))).ok();
        let is_edited = read(Path::new(script)).is_ok_and(|text| Some(text) != original);
        let has_run = applied.split_whitespace().any(|path| Path::new(script).starts_with(path));
        if is_edited && !has_run {
            warnings.push(format!(
                "{script} is edited, but the image has not run it; unless your command does, end \
                 that command with `exec /entrypoint.sh start`"
            ));
        }
    }

    if let Some(config) = config {
        let own = read(config).ok();
        for (path, text) in files_with_keys(read).flatten() {
            if Some(text) != own {
                let (path, config) = (path.display(), config.display());
                warnings.push(format!("{path} has no effect: the node is started with {config}"));
            }
        }
    }

    for directory in LOG4J_DIRS.map(Path::new) {
        for path in LOG4J_FILES.map(|name| directory.join(name)) {
            if read(&path).is_ok() {
                let path = path.display();
                warnings.push(format!("{path} has no effect: Ottla has no Log4j; set RUST_LOG"));
            }
        }
    }
    Ok(warnings)
}

#[cfg(test)]
mod tests {
    use super::*;

    const ENSURE: &str = "/etc/confluent/docker/ensure";

    fn checked(
        files: &[(&str, &str)],
        applied: &str,
        config: Option<&str>,
    ) -> Result<Vec<String>, ConfigError> {
        let original = format!("{ORIGINALS}{ENSURE}");
        let installed = [(SCRIPT_LIST, ENSURE), (original.as_str(), "set -e")];
        let read = |path: &Path| -> io::Result<String> {
            let found = files.iter().chain(&installed).find(|(own, _)| path == Path::new(own));
            found.map(|(_, text)| (*text).to_owned()).ok_or_else(|| io::ErrorKind::NotFound.into())
        };
        check(&read, applied, config.map(Path::new))
    }

    #[test]
    fn edited_script_warns_unless_it_has_run() {
        for (text, applied, warns) in [
            ("set -e", "", false),
            ("date", "", true),
            ("date", "/etc/kafka/docker /etc/confluent/docker/launch", true),
            ("date", "/etc/confluent/docker", false),
        ] {
            let warnings = checked(&[(ENSURE, text)], applied, None).unwrap();
            assert_eq!(warnings.concat().contains(ENSURE), warns, "{text} {applied}");
        }
        // A volume for a parent directory hides the script.
        assert!(checked(&[], "", None).unwrap().is_empty());
    }

    #[test]
    fn template_of_the_settings_stops_the_start_and_one_of_log4j_warns() {
        let error = checked(&[(GENERATORS[0], "")], "", None).unwrap_err().to_string();
        assert!(error.contains("kafka.properties.template would have no effect"), "{error}");

        let warnings = checked(&[("/etc/kafka/log4j.properties", "")], "", None).unwrap();
        assert!(warnings[0].contains("no Log4j"), "{warnings:?}");
    }

    #[test]
    fn mounted_settings_warn_beside_another_file() {
        let mounted = "/etc/kafka/kafka.properties";
        let files = [(mounted, "node.id=1"), ("/own.properties", "node.id=2")];
        assert!(checked(&files, "", Some("/own.properties")).unwrap()[0].starts_with(mounted));
        assert!(checked(&files, "", Some(mounted)).unwrap().is_empty());
        assert!(checked(&files, "", None).unwrap().is_empty());
    }
}
