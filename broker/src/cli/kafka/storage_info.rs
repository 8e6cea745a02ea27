//! `kafka-storage info`: which of a node's directories exist and are formatted.

use std::{collections::BTreeSet, io, path::Path};

use storage::{MetaProperties, disk::OsDisk};

#[derive(Debug, Default)]
pub(super) struct StorageInfo {
    found: Vec<String>,
    /// Of the first formatted directory.
    metadata: Option<MetaProperties>,
    problems: Vec<String>,
}

impl StorageInfo {
    pub(super) fn read<'a>(dirs: impl Iterator<Item = &'a Path>) -> Self {
        let mut info = Self::default();
        for dir in dirs.collect::<BTreeSet<_>>() {
            if let Err(problem) = info.add(dir) {
                info.problems.push(problem);
            }
        }
        info
    }

    fn add(&mut self, dir: &Path) -> Result<(), String> {
        let name = dir.display();
        if !dir.is_dir() {
            let problem = if dir.exists() { "is not a directory" } else { "does not exist" };
            return Err(format!("{name} {problem}"));
        }

        self.found.push(name.to_string());
        let metadata = MetaProperties::read(&OsDisk, dir)
            .map_err(|error| format!("Error loading {name}/meta.properties: {error}"))?
            .ok_or_else(|| format!("{name} is not formatted."))?;

        let first = self.metadata.get_or_insert_with(|| metadata.clone());
        if first.cluster_id != metadata.cluster_id {
            return Err("Mismatched cluster IDs between storage directories.".to_owned());
        }
        if first.node_id != metadata.node_id {
            return Err("Mismatched node IDs between storage directories.".to_owned());
        }
        Ok(())
    }

    pub(super) fn has_problems(&self) -> bool {
        !self.problems.is_empty()
    }

    pub(super) fn print(&self, out: &mut dyn io::Write) -> io::Result<()> {
        print_list(out, ["log directory", "log directories"], &self.found)?;
        if let Some(MetaProperties { cluster_id, node_id, directory_id }) = &self.metadata {
            let directory =
                directory_id.map(|id| format!("directory.id={id}, ")).unwrap_or_default();
            writeln!(
                out,
                "Found metadata: {{cluster.id={cluster_id}, {directory}node.id={node_id}, version=1}}\n"
            )?;
        }
        print_list(out, ["problem", "problems"], &self.problems)
    }
}

fn print_list(
    out: &mut dyn io::Write,
    [singular, plural]: [&str; 2],
    items: &[String],
) -> io::Result<()> {
    let noun = match items.len() {
        0 => return Ok(()),
        1 => singular,
        _ => plural,
    };
    writeln!(out, "Found {noun}:\n  {}\n", items.join("\n  "))
}
