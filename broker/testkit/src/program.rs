//! The broker that a node runs, and its command lines.

use std::{
    ffi::OsString,
    path::{Path, PathBuf},
    process::Command,
};

/// A [wrapper](crate::Node::wrapper) whose process Linux kills when the thread that started it
/// ends. Apache Kafka needs one not to outlive a killed test.
pub const DIE_WITH_PARENT: [&str; 4] = ["setpriv", "--pdeathsig", "KILL", "--"];

#[derive(Clone, Debug)]
pub enum Program {
    /// The path of the `ottla` binary.
    Ottla(PathBuf),
    Kafka {
        class_path: String,
        jvm_options: Vec<String>,
    },
}

impl Program {
    pub fn is_kafka(&self) -> bool {
        matches!(self, Self::Kafka { .. })
    }

    /// The words that format the directories of a configuration.
    pub(crate) fn format(&self, config: &Path) -> Vec<OsString> {
        let mut words = match self {
            Self::Ottla(binary) => vec![binary.into()],
            Self::Kafka { class_path, .. } => {
                java(&["-XX:TieredStopAtLevel=1"], class_path, "kafka.tools.StorageTool")
            }
        };
        words.extend(["format".into(), "--config".into(), config.into()]);
        words
    }

    /// The words that start a node.
    pub(crate) fn start(&self, config: Option<PathBuf>) -> Vec<OsString> {
        let mut words = match self {
            Self::Ottla(binary) => {
                let flags =
                    ["start", "--attached"].into_iter().chain(config.as_ref().map(|_| "--config"));
                [binary.into()].into_iter().chain(flags.map(Into::into)).collect()
            }
            Self::Kafka { class_path, jvm_options } => java(jvm_options, class_path, "kafka.Kafka"),
        };
        words.extend(config.map(Into::into));
        words
    }
}

impl<P: AsRef<Path>> From<P> for Program {
    fn from(ottla: P) -> Self {
        Self::Ottla(ottla.as_ref().to_owned())
    }
}

fn java(options: &[impl AsRef<str>], class_path: &str, class: &str) -> Vec<OsString> {
    let options = options.iter().map(AsRef::as_ref);
    ["java"].into_iter().chain(options).chain(["-cp", class_path, class]).map(Into::into).collect()
}

/// The command of these words, without the inherited variables that would configure Ottla or Kafka.
pub(crate) fn unconfigured(words: &[OsString]) -> Command {
    let mut command = Command::new(&words[0]);
    command.args(&words[1..]);
    for (name, _) in std::env::vars_os() {
        let text = name.to_string_lossy();
        if text.starts_with("OTTLA_")
            || text.starts_with("KAFKA_")
            || matches!(&*text, "RUST_LOG" | "CLUSTER_ID")
        {
            command.env_remove(&name);
        }
    }
    command
}
