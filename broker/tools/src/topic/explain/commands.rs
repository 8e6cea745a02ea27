//! The command lines that a report suggests, quoted for a POSIX shell.

use std::path::PathBuf;

use crate::{
    printable::{connection_flags, flag, shell_word},
    topic::partition_list::PartitionList,
};

/// The arguments that every suggested command repeats.
#[derive(Clone, Debug, Default)]
pub(in crate::topic) struct Commands {
    pub(in crate::topic) topic: String,
    pub(in crate::topic) bootstrap: String,
    pub(in crate::topic) command_config: Option<PathBuf>,
    pub(in crate::topic) replica_dirs: Vec<PathBuf>,
}

impl Commands {
    /// An unclean election, or its dry run.
    pub(in crate::topic) fn elect_unclean(
        &self,
        partitions: Option<&PartitionList>,
        execute: bool,
    ) -> String {
        let mut flags = vec!["--unclean".to_owned()];
        flags.extend(partitions.map(|list| format!("--partition {list}")));
        let dirs = self.replica_dirs.iter();
        flags.extend(dirs.map(|dir| flag("--replica-dir", &dir.to_string_lossy())));
        flags.extend(execute.then(|| "--execute".to_owned()));
        self.for_topic("elect", &flags)
    }

    pub(in crate::topic) fn elect_preferred(&self) -> String {
        self.for_topic("elect", &[])
    }

    pub(in crate::topic) fn explain(&self) -> String {
        self.for_topic("explain", &[])
    }

    pub(super) fn discard_damage(&self, partitions: &PartitionList) -> String {
        self.for_topic("discard-damage", &[format!("--partition {partitions} --execute")])
    }

    pub(super) fn set_min_isr(&self, count: usize) -> String {
        self.for_topic("alter", &[format!("--config min.insync.replicas={count}")])
    }

    pub(super) fn abort_transaction(&self, partition: i32, start_offset: i64) -> String {
        format!(
            "ottla txn abort {} --partition {partition} --start-offset {start_offset} {}",
            flag("--topic", &self.topic),
            self.connection_flags()
        )
    }

    pub(super) fn cluster_status(&self) -> String {
        format!("ottla cluster status {}", self.connection_flags())
    }

    fn for_topic(&self, action: &str, flags: &[String]) -> String {
        let topic = match self.topic.starts_with('-') {
            true => flag("--topic", &self.topic),
            false => shell_word(&self.topic),
        };
        let mut words = vec![format!("ottla topic {action}"), topic];
        words.extend_from_slice(flags);
        words.push(self.connection_flags());
        words.join(" ")
    }

    fn connection_flags(&self) -> String {
        connection_flags(&self.bootstrap, self.command_config.as_deref())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arguments_survive_a_shell_and_the_flag_parser() {
        let commands = Commands {
            topic: "-t".to_owned(),
            bootstrap: "[::1]:9092".to_owned(),
            command_config: Some("my client.properties".into()),
            replica_dirs: vec!["/mnt/it's $HOME".into()],
        };
        assert_eq!(
            commands.elect_unclean(Some(&PartitionList::of([0, 1, 5])), true),
            r"ottla topic elect --topic=-t --unclean --partition 0-1,5 --replica-dir '/mnt/it'\''s $HOME' --execute --bootstrap '[::1]:9092' --command-config 'my client.properties'"
        );
    }
}
