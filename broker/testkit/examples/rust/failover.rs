//! Records that were acknowledged survive the loss of their partition's leader. The client here is
//! the `ottla` command.

use std::{io, process::Command};

use ottla_fixture::Cluster;

fn shell(cluster: &Cluster, line: &str) -> io::Result<String> {
    let mut shell = Command::new("sh");
    let output = shell.args(["-c", line]).env("OTTLA_BOOTSTRAP", cluster.bootstrap()).output()?;
    assert!(output.status.success(), "{line}: {output:?}");
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

#[test]
fn records_survive_a_killed_leader() -> io::Result<()> {
    let cluster = Cluster::start(3)?;
    shell(&cluster, "echo before | ottla produce orders")?;
    cluster.kill(cluster.leader("orders", 0)?)?;
    shell(&cluster, "echo after | ottla produce orders")?;
    assert_eq!(shell(&cluster, "ottla consume orders --from-beginning -n 2")?, "before\nafter\n");
    Ok(())
}
