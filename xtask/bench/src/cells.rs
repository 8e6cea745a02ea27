//! The benchmark matrix. Each submodule holds the cells of one subject.

mod cluster;
mod compare;
mod growth;
mod latency;
mod librdkafka;
mod memory;
mod mirroring;
mod network;
mod produce;
mod read;
mod schemas;
mod search;
mod security;
mod startup;
mod tiered;

use crate::cell::Cell;

/// The first argument that selects the cluster cells.
pub(crate) const CLUSTER: &str = "cluster";

/// The first argument that selects the cells whose brokers have links of limited bandwidth.
pub(crate) const NETWORK: &str = "network";

/// The first argument that selects the cells of TLS, logins and ACLs.
pub(crate) const SECURITY: &str = "security";

/// The first argument that selects the cells that also run on Apache Kafka or on another build.
pub(crate) const COMPARE: &str = "compare";

/// The first argument that selects the cells of many partitions, segments, groups and connections.
pub(crate) const GROWTH: &str = "growth";

/// The first argument that selects the cells of tiered storage.
pub(crate) const TIERED: &str = "tiered";

/// The first argument that selects the cells of mirroring, beside MirrorMaker 2.
pub(crate) const MIRRORING: &str = "mirroring";

type Cells = fn() -> Vec<Cell>;

const GROUPS: [(&str, Cells); 7] = [
    (COMPARE, compare::cells),
    (GROWTH, growth::cells),
    (CLUSTER, cluster::cells),
    (NETWORK, network::cells),
    (SECURITY, security::cells),
    (TIERED, tiered::cells),
    (MIRRORING, mirroring::cells),
];

pub(crate) fn is_group(word: &str) -> bool {
    GROUPS.iter().any(|(name, _)| *name == word)
}

/// Selects cells by name, in table order: those of a group if the first filter names one, otherwise
/// single-node cells.
pub(crate) fn select(filters: &[String]) -> Vec<Cell> {
    let group = GROUPS.iter().find(|(name, _)| filters.first().is_some_and(|first| first == name));
    let (mut cells, filters) = match group {
        Some((_, cells)) => (cells(), &filters[1..]),
        None => (single_node_cells(), filters),
    };
    cells.retain(|cell| cell.matches(filters));
    cells
}

fn single_node_cells() -> Vec<Cell> {
    [
        produce::cells(),
        librdkafka::cells(),
        read::cells(),
        search::cells(),
        schemas::cells(),
        latency::cells(),
        startup::cells(),
        memory::cells(),
    ]
    .into_iter()
    .flatten()
    .collect()
}

pub(crate) fn list() {
    for cell in single_node_cells() {
        println!("{}", cell.name);
    }
    for (group, cells) in GROUPS {
        for cell in cells() {
            println!("{group}: {}", cell.name);
        }
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn filters_select_cells_by_name() {
        let select = |filters: &[&str]| {
            let filters: Vec<String> = filters.iter().map(|&word| word.to_owned()).collect();
            super::select(&filters)
        };
        let groups = super::GROUPS.map(|(group, _)| select(&[group]));
        for all in groups.into_iter().chain([select(&[])]) {
            let mut names: Vec<&str> = all.iter().map(|cell| cell.name.as_str()).collect();
            names.sort_unstable();
            names.dedup();
            assert_eq!(names.len(), all.len(), "cell names should be unique");
        }
        assert_eq!(select(&["10 GB"]).len(), 1);
        assert!(select(&["END TO END", "10 GB"]).len() > 1);
        assert_eq!(select(&["cluster", "kill -9"]).len(), 5);
        assert_eq!(select(&["cluster", "transaction"]).len(), 6);
        assert_eq!(select(&["compare", "share"]).len(), 5);
        assert_eq!(select(&["tiered"]).len(), 4);
        assert_eq!(select(&["mirroring", "backlog"]).len(), 2);
        assert!(select(&["kill -9", "cluster"]).iter().all(|cell| cell.name.contains("10 GB")));
    }
}
