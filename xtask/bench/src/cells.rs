//! The benchmark matrix. Each submodule holds the cells of one subject.

mod cluster;
mod latency;
mod librdkafka;
mod lifetime;
mod memory;
mod produce;
mod read;

use crate::cell::Cell;

/// The first argument that selects the cluster cells.
pub(crate) const CLUSTER: &str = "cluster";

/// Selects cells by name, in table order: cluster cells if the first filter is `cluster`, otherwise
/// single-node cells.
pub(crate) fn chosen(words: &[String]) -> Vec<Cell> {
    let (mut cells, words) = match words.split_first() {
        Some((first, words)) if first == CLUSTER => (cluster::cells(), words),
        _ => (of_one_node(), words),
    };
    cells.retain(|cell| cell.is_meant_by(words));
    cells
}

fn of_one_node() -> Vec<Cell> {
    [
        produce::cells(),
        librdkafka::cells(),
        read::cells(),
        latency::cells(),
        lifetime::cells(),
        memory::cells(),
    ]
    .into_iter()
    .flatten()
    .collect()
}

pub(crate) fn list() {
    for cell in of_one_node() {
        println!("{}", cell.name);
    }
    for cell in cluster::cells() {
        println!("{CLUSTER}: {}", cell.name);
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn filters_select_cells_by_name() {
        let chosen = |words: &[&str]| {
            let words: Vec<String> = words.iter().map(|&word| word.to_owned()).collect();
            super::chosen(&words)
        };
        for matrix in [&[][..], &["cluster"]] {
            let all = chosen(matrix);
            let mut names: Vec<&str> = all.iter().map(|cell| cell.name.as_str()).collect();
            names.sort_unstable();
            names.dedup();
            assert_eq!(names.len(), all.len(), "cell names should be unique");
        }
        assert_eq!(chosen(&["10 GB"]).len(), 1);
        assert!(chosen(&["END TO END", "10 GB"]).len() > 1);
        assert_eq!(chosen(&["cluster", "kill -9"]).len(), 4);
        assert!(chosen(&["kill -9", "cluster"]).iter().all(|cell| cell.name.contains("10 GB")));
    }
}
