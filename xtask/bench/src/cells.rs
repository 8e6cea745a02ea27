//! The benchmark matrix. Each submodule holds the cells of one subject.

mod cluster;
mod latency;
mod librdkafka;
mod memory;
mod network;
mod produce;
mod read;
mod security;
mod startup;

use crate::cell::Cell;

/// The first argument that selects the cluster cells.
pub(crate) const CLUSTER: &str = "cluster";

/// The first argument that selects the cells whose brokers have links of limited bandwidth.
pub(crate) const NETWORK: &str = "network";

/// The first argument that selects the cells of TLS, logins and ACLs.
pub(crate) const SECURITY: &str = "security";

/// Selects cells by name, in table order: cluster, network or security cells if the first filter
/// says so, otherwise single-node cells.
pub(crate) fn select(filters: &[String]) -> Vec<Cell> {
    let (mut cells, filters) = match filters.split_first() {
        Some((first, filters)) if first == CLUSTER => (cluster::cells(), filters),
        Some((first, filters)) if first == NETWORK => (network::cells(), filters),
        Some((first, filters)) if first == SECURITY => (security::cells(), filters),
        _ => (single_node_cells(), filters),
    };
    cells.retain(|cell| cell.matches(filters));
    cells
}

fn single_node_cells() -> Vec<Cell> {
    [
        produce::cells(),
        librdkafka::cells(),
        read::cells(),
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
    for cell in cluster::cells() {
        println!("{CLUSTER}: {}", cell.name);
    }
    for cell in network::cells() {
        println!("{NETWORK}: {}", cell.name);
    }
    for cell in security::cells() {
        println!("{SECURITY}: {}", cell.name);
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
        for matrix in [&[][..], &["cluster"], &["network"], &["security"]] {
            let all = select(matrix);
            let mut names: Vec<&str> = all.iter().map(|cell| cell.name.as_str()).collect();
            names.sort_unstable();
            names.dedup();
            assert_eq!(names.len(), all.len(), "cell names should be unique");
        }
        assert_eq!(select(&["10 GB"]).len(), 1);
        assert!(select(&["END TO END", "10 GB"]).len() > 1);
        assert_eq!(select(&["cluster", "kill -9"]).len(), 5);
        assert_eq!(select(&["cluster", "transaction"]).len(), 6);
        assert!(select(&["kill -9", "cluster"]).iter().all(|cell| cell.name.contains("10 GB")));
    }
}
