//! The modes of the files that nodes and commands create.

use std::{
    fs::{self, Permissions},
    os::unix::fs::PermissionsExt as _,
    path::Path,
    process::Command,
};

use testkit::Cli;

use crate::node::{Node, binary};

fn mode(path: &Path) -> u32 {
    fs::metadata(path).unwrap().permissions().mode() & 0o777
}

/// The permission bits that any entry below `top` has.
fn modes_below(top: &Path) -> u32 {
    let mut bits = 0;
    for entry in fs::read_dir(top).unwrap().flatten() {
        // A running node removes its temporary files.
        let Ok(metadata) = entry.metadata() else { continue };
        bits |= metadata.permissions().mode() & 0o777;
        if metadata.is_dir() {
            bits |= modes_below(&entry.path());
        }
    }
    bits
}

/// Runs `ottla ARGUMENTS` in a new directory after a shell's `prelude`, and returns the modes there.
fn modes_after(prelude: &str, arguments: &str) -> u32 {
    let directory = tempfile::tempdir().unwrap();
    let mut shell = Command::new("/bin/sh");
    shell.args(["-c", &format!("{prelude}; exec \"$0\" {arguments}")]).arg(binary());
    let output = shell.env_clear().current_dir(&directory).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    modes_below(directory.path())
}

#[test]
fn commands_add_to_the_umask_unless_the_key_is_off() {
    let format = "format -t 4L6g3nShT-eMCtK--X86sw";
    assert_eq!(modes_after("umask 0", format), 0o750);
    assert_eq!(modes_after("umask 077", format), 0o700);
    assert_eq!(
        modes_after("umask 022", &format!("{format} --set ottla.files.private.enable=false")),
        0o755
    );

    let node = Node::start();
    let cli = Cli::new(binary(), node.address());
    cli.run("topic create orders").unwrap();
    cli.run_with_input("produce orders", "a\n").unwrap();
    assert_eq!(modes_below(&node.directory().join("data")) & 0o027, 0);

    let backup = format!("backup create \"file://$PWD\" -b {}", node.address());
    assert_eq!(modes_after("umask 0", &backup), 0o750);
    assert_eq!(modes_after("umask 022; export OTTLA_FILES_PRIVATE_ENABLE=false", &backup), 0o755);
}

#[test]
fn start_closes_an_existing_log_directory() {
    let directory = tempfile::tempdir().unwrap();
    let data = directory.path().join("data");
    let mut node = testkit::Node::single(binary(), &data, [""; 0]).unwrap();
    node.start().unwrap();
    Cli::new(binary(), node.bootstrap().to_string()).run("topic create orders").unwrap();
    node.kill().unwrap();

    fs::set_permissions(&data, Permissions::from_mode(0o755)).unwrap();
    node.start().unwrap();
    assert_eq!(mode(&data), 0o750);
}
