//! `ottla dev --tiered`.

use std::{fs, path::Path};

use super::{Dev, wait_for_words, welcome};

/// The paths of all files below a directory, one on each line.
fn files(directory: &Path) -> String {
    let paths = fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path());
    paths.map(|path| format!("{}\n{}", path.display(), files(&path))).collect()
}

#[test]
fn topic_of_the_welcome_is_tiered_also_when_resumed_without_the_flag() {
    let directory = tempfile::tempdir().unwrap();
    let text = welcome(directory.path(), &["-n", "1", "--tiered"]);
    let create =
        text.lines().find_map(|line| Some(&line[line.find("topic create ")?..])).expect(&text);

    let dev = Dev::start(directory.path(), &[]);
    // The last argument is the address of the first start.
    dev.run(create.split(" --bootstrap ").next().unwrap());
    let records = format!("{}\n", "x".repeat(100_000)).repeat(30);
    dev.cli.run_with_input("produce history --compression none", &records).unwrap();
    wait_for_words(".aux", || files(&directory.path().join("bucket")));
    dev.stop();
}
