//! Nodes that format themselves restart with empty directories. Each check is a row of the table
//! "Empty volumes" in `docs/start/containers.md`.

use super::site::{BOOTSTRAPS, CLUSTER_ID, REJOINED, RUNNING, Shape, Site, WAIT_MAX};
use crate::clients;
use crate::step::{Outcome, StepContext};
use anyhow::{Context, Result, ensure};
use std::collections::BTreeMap;
use std::path::PathBuf;
use testkit::{Cli, Process, Signal};

const WAITS_FOR_LEADER: &str = "does not vote yet";
const REFUSES: &str = "refusing to bootstrap a new quorum";

/// The exit code of `ottla` for a topic that does not exist.
const NOT_FOUND: i32 = 3;

const COMBINED: Shape = Shape { voters: 3, brokers: 0, awaits_brokers: false };

const fn dedicated(voters: u16, brokers: u16, awaits_brokers: bool) -> Shape {
    Shape { voters, brokers, awaits_brokers }
}

type Check = fn(&mut Site) -> Result<()>;

const CHECKS: [(Shape, Check); 16] = [
    (COMBINED, each_voter_is_replaced_in_turn),
    (COMBINED, voter_is_wiped_again_while_it_rejoins),
    (COMBINED, voter_is_wiped_during_the_first_bootstrap),
    (COMBINED, wiped_voter_does_not_elect_a_voter_that_lacks_entries),
    (COMBINED, |site| two_wiped_voters_wait(site, |_| Ok(()), |_| Ok(()))),
    (COMBINED, two_wiped_voters_wait_for_a_silent_survivor),
    (COMBINED, two_wiped_voters_wait_for_a_stopped_survivor_until_it_is_recovered),
    (COMBINED, own_logs_prevent_a_second_quorum_after_the_metadata_disks_are_lost),
    (dedicated(3, 2, true), awaited_brokers_prevent_a_second_quorum),
    (dedicated(1, 2, true), awaited_brokers_prevent_a_second_quorum),
    (dedicated(3, 2, false), running_brokers_prevent_a_second_quorum_without_being_awaited),
    (dedicated(3, 2, false), restarted_brokers_refuse_a_second_quorum),
    (dedicated(1, 2, false), running_brokers_refuse_a_second_sole_controller),
    (dedicated(3, 2, true), emptied_brokers_allow_a_new_cluster),
    (dedicated(1, 3, true), |site| last_isr_member_is_wiped(site, 1)),
    (dedicated(1, 3, true), |site| last_isr_member_is_wiped(site, 2)),
];

pub(crate) fn wiped_volumes(context: &mut StepContext<'_>) -> Result<Outcome> {
    let (ottla, directory) =
        (clients::ottla(context)?, clients::clusters_directory(context).join("wiped"));
    for (number, (shape, check)) in (1..).zip(CHECKS) {
        let checked = check(&mut Site::create(&ottla, &directory, shape)?);
        checked.with_context(|| format!("check {number}: see {}", directory.display()))?;
    }
    Ok(Outcome::Passed(format!("{} checks", CHECKS.len())))
}

fn each_voter_is_replaced_in_turn(site: &mut Site) -> Result<()> {
    site.fill(2)?;
    for id in 1..=3 {
        site.wipe(&[id])?;
        site.produce()?;
        site.start(&[id])?;
        site.await_log(&[id], REJOINED)?;
        site.await_log(&[id], RUNNING)?;
        site.await_health()?;
    }
    site.expect_majority_without(1)
}

fn voter_is_wiped_again_while_it_rejoins(site: &mut Site) -> Result<()> {
    site.fill(2)?;
    for line in [WAITS_FOR_LEADER, REJOINED, RUNNING] {
        site.wipe(&[1])?;
        site.start(&[1])?;
        site.await_log(&[1], line)?;
    }
    site.await_log(&[1], REJOINED)?;
    site.await_health()?;
    site.expect_majority_without(2)
}

fn voter_is_wiped_during_the_first_bootstrap(site: &mut Site) -> Result<()> {
    // Node 2 pins the voters, while the others wait for a broker that never starts.
    for id in [1, 3] {
        site.start_with(id, &["ottla.quorum.bootstrap.brokers=9".to_owned()])?;
    }
    site.start(&[2])?;
    site.await_log(&[2], "to discover all other voters")?;
    site.wipe(&[1])?;
    site.kill(&[3])?;
    site.start(&[1, 3])?;
    site.await_log(&[1], REJOINED)?;
    site.await_log(&[1, 2, 3], RUNNING)?;
    site.cli.run("topic create orders --replication-factor=3")?;
    site.expect_majority_without(2)
}

fn wiped_voter_does_not_elect_a_voter_that_lacks_entries(site: &mut Site) -> Result<()> {
    site.fill(2)?;
    site.kill(&[3])?;
    site.cli.retry("topic create late -r 1", WAIT_MAX)?;
    site.kill(&[1])?;
    site.wipe(&[2])?;
    site.start(&[2, 3])?;
    site.await_log(&[2], WAITS_FOR_LEADER)?;
    site.expect_no_quorum(&[2, 3])?;
    site.start(&[1])?;
    site.await_log(&[2], REJOINED)?;
    site.await_health()?;
    site.cli.run("topic describe late")?;
    site.expect_acknowledged()
}

/// Node 3 survives, and is away between `leave` and `come_back`.
fn two_wiped_voters_wait(site: &mut Site, leave: Check, come_back: Check) -> Result<()> {
    site.fill(2)?;
    let segments = site.segments(&[3])?;
    leave(site)?;
    site.wipe(&[1, 2])?;
    site.start(&[1, 2])?;
    site.expect_no_quorum(&[1, 2])?;
    come_back(site)?;
    site.await_log(&[1, 2], WAITS_FOR_LEADER)?;
    site.expect_no_quorum(&[1, 2])?;
    ensure!(site.segments(&[3])? == segments, "the survivor's logs have changed");
    Ok(())
}

fn two_wiped_voters_wait_for_a_silent_survivor(site: &mut Site) -> Result<()> {
    two_wiped_voters_wait(
        site,
        |it| it.node(3).signal(Signal::STOP),
        |it| it.node(3).signal(Signal::CONT),
    )
}

fn two_wiped_voters_wait_for_a_stopped_survivor_until_it_is_recovered(
    site: &mut Site,
) -> Result<()> {
    two_wiped_voters_wait(site, |site| site.kill(&[3]), |site| site.start(&[3]))?;
    site.kill(&[3])?;
    let mut recover = Cli::binary(&site.cli.ottla);
    recover.args(["recover", "--lost-brokers=1,2", "--execute"]);
    let settings = std::fs::read_to_string(site.node(3).properties_file())?;
    recover.args(settings.lines().flat_map(|setting| ["--set", setting]));
    Process::run(recover.env("CLUSTER_ID", CLUSTER_ID), b"", WAIT_MAX)?;
    site.start(&[3])?;
    site.await_log(&[1, 2, 3], RUNNING)?;
    for step in ["quorum add 1", "quorum add 2", "recovery finish"] {
        site.cli.retry(&format!("cluster {step}"), WAIT_MAX)?;
    }
    site.await_health()?;
    site.expect_acknowledged()
}

fn own_logs_prevent_a_second_quorum_after_the_metadata_disks_are_lost(
    site: &mut Site,
) -> Result<()> {
    for (disk, line) in [("first", RUNNING), ("second", REFUSES)] {
        site.kill(&[1, 2, 3])?;
        for id in 1..=3 {
            let directory = site.node(id).data_dir().with_extension(disk);
            site.start_with(id, &[format!("metadata.log.dir={}", directory.display())])?;
        }
        site.await_log(&[1, 2, 3], line)?;
    }
    site.expect_no_quorum(&[1, 2, 3])
}

/// A cluster whose controllers are down, and whose controllers' directories are set aside.
struct WithoutControllers {
    controllers: Vec<u16>,
    brokers: Vec<u16>,
    segments: BTreeMap<PathBuf, Vec<u8>>,
}

impl WithoutControllers {
    fn prepare(site: &mut Site, stops_brokers: bool) -> Result<Self> {
        let (controllers, brokers) = (site.shape.voter_ids(), site.shape.broker_ids());
        site.fill(2)?;
        site.kill(&controllers)?;
        site.kill(if stops_brokers { &brokers } else { &[] })?;
        for id in &controllers {
            let data = site.node(*id).data_dir();
            std::fs::rename(data, data.with_extension("saved"))?;
        }
        Ok(Self { segments: site.segments(&brokers)?, controllers, brokers })
    }

    /// The logs must be unchanged, and are served again with the controllers' old directories.
    fn restore(self, site: &mut Site) -> Result<()> {
        ensure!(site.segments(&self.brokers)? == self.segments, "the brokers' logs have changed");
        site.wipe(&self.controllers)?;
        for id in &self.controllers {
            let data = site.node(*id).data_dir();
            std::fs::rename(data.with_extension("saved"), data)?;
        }
        site.start(&self.controllers)?;
        for id in self.brokers {
            if site.node(id).pid().is_none() {
                site.start(&[id])?;
                site.await_log(&[id], RUNNING)?;
            }
        }
        site.await_health()?;
        site.produce()?;
        site.expect_acknowledged()
    }

    fn expect_brokers_to_refuse(self, site: &mut Site) -> Result<()> {
        site.await_log(&self.brokers, "belongs to another quorum")?;
        self.restore(site)
    }
}

fn awaited_brokers_prevent_a_second_quorum(site: &mut Site) -> Result<()> {
    let wiped = WithoutControllers::prepare(site, true)?;
    site.start(&wiped.controllers)?;
    site.await_log(&[1], "to report that it has no data")?;
    site.start(&wiped.brokers)?;
    site.await_log(&wiped.controllers, REFUSES)?;
    site.expect_no_quorum(&wiped.controllers)?;
    wiped.restore(site)
}

fn running_brokers_prevent_a_second_quorum_without_being_awaited(site: &mut Site) -> Result<()> {
    let wiped = WithoutControllers::prepare(site, false)?;
    site.start(&[1])?;
    site.expect_no_quorum(&[1])?;
    site.start(&[2, 3])?;
    site.await_log(&[1], REFUSES)?;
    site.expect_no_quorum(&wiped.controllers)?;
    site.expect_acknowledged()?;
    wiped.restore(site)
}

fn restarted_brokers_refuse_a_second_quorum(site: &mut Site) -> Result<()> {
    let wiped = WithoutControllers::prepare(site, true)?;
    site.start(&wiped.controllers)?;
    site.await_log(&[1], BOOTSTRAPS)?;
    site.start(&wiped.brokers)?;
    wiped.expect_brokers_to_refuse(site)
}

fn running_brokers_refuse_a_second_sole_controller(site: &mut Site) -> Result<()> {
    let wiped = WithoutControllers::prepare(site, false)?;
    site.start(&wiped.controllers)?;
    wiped.expect_brokers_to_refuse(site)
}

fn emptied_brokers_allow_a_new_cluster(site: &mut Site) -> Result<()> {
    let wiped = WithoutControllers::prepare(site, false)?;
    site.start(&wiped.controllers)?;
    site.await_log(&[1], REFUSES)?;
    for id in &wiped.brokers {
        site.wipe(&[*id])?;
        site.start(&[*id])?;
    }
    site.await_log(&wiped.brokers, RUNNING)?;
    let described = site.cli.output("topic describe orders", "")?;
    ensure!(described.status.code() == Some(NOT_FOUND), "the cluster is not new: {described:?}");
    Ok(())
}

fn last_isr_member_is_wiped(site: &mut Site, min_isr: u16) -> Result<()> {
    site.fill(min_isr)?;
    for (id, isr_size) in [(2, 2), (3, 1)] {
        site.kill(&[id])?;
        site.await_isr_size(isr_size)?;
    }
    // The empty broker returns first, and must not lead.
    site.wipe(&[4])?;
    site.start(&[4])?;
    site.await_log(&[4], RUNNING)?;
    ensure!(site.partitions()?.iter().all(|it| it["leader"] != 4), "the empty broker leads");
    site.start(&[2, 3])?;
    site.await_log(&[2, 3], RUNNING)?;
    site.await_health()?;
    site.expect_acknowledged()
}
