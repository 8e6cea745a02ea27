//! One run, in the process that the launcher has started: the cluster, the workloads, the faults and
//! the verdict.

use super::cluster::Cluster;
use super::fault::Kind;
use super::nemesis::{Cuts, Injection, Nemesis};
use super::options::Options;
use super::plan::Plan;
use super::schedule::Schedule;
use super::soak::{self, Soak};
use super::summary::Summary;
use super::{loss_age, terms};
use crate::verify::Verify;
use anyhow::{Context, Result, ensure};
use std::fs::File;
use std::io::Write;
use std::process::{Command, ExitCode};
use std::time::{Duration, Instant};
use testkit::DIE_WITH_PARENT;

/// The time of the workloads before the first fault, so that there are records to lose.
const WARM_UP: Duration = Duration::from_secs(2);

/// The default of `ottla verify --operations` would end the workloads of a long run.
const OPERATIONS_MAX: &str = "100000000";

/// The exit code after the launcher has ended.
const INTERRUPTED: i32 = 130;

pub(crate) fn run(options: &Options) -> Result<ExitCode> {
    let plan = Plan::from_environment()?;
    std::thread::spawn(|| {
        // The launcher writes nothing. The kernel kills the nodes once this process has exited.
        let _ = std::io::copy(&mut std::io::stdin(), &mut std::io::sink());
        std::process::exit(INTERRUPTED);
    });
    let mut cluster = Cluster::create(&plan, options)?;
    let file = File::create(plan.directory.join("logs/nemesis.log")).context("creating the log")?;
    let mut run = Run { plan: &plan, options, log: file, summary: Summary::default() };
    if let Err(error) = run.test(&mut cluster) {
        run.summary.errors.push(format!("{error:#}"));
    }
    run.summary.errors.extend(cluster.panics());
    if !cluster.is_kafka() {
        let logs = Vec::from_iter(cluster.ids().map(|node| (node, cluster.log(node))));
        run.summary.errors.extend(terms::violations(&logs));
    }

    let code = run.summary.exit_code();
    if code != 0 {
        cluster.keep_data(&plan.directory.join("data"))?;
    }
    run.say(&format!("\n{}\nthe results are in {}", run.summary, plan.directory.display()))?;
    run.summary.write(&plan.directory)?;
    Ok(code.into())
}

struct Run<'a> {
    plan: &'a Plan,
    options: &'a Options,
    log: File,
    summary: Summary,
}

impl Run<'_> {
    fn say(&self, text: &str) -> Result<()> {
        println!("{text}");
        writeln!(&self.log, "{text}").context("writing the log")
    }

    fn test(&mut self, cluster: &mut Cluster) -> Result<()> {
        let mut nemesis = Nemesis::new(cluster, Cuts::new(self.options));
        if self.options.cuts_first_start {
            nemesis.cut_first_start(self.plan.seed).context("cutting the first start")?;
        }
        nemesis.cluster().ids().try_for_each(|node| nemesis.cluster().start(node))?;
        nemesis.await_recovery().context("starting the cluster")?;
        self.say(&self.describe(nemesis.cluster())?)?;
        let kinds = self.possible_kinds()?;
        if self.options.is_soak {
            return self.soak(&mut nemesis, kinds);
        }
        nemesis.verify = Some(self.start_workloads(nemesis.cluster())?);
        let mut schedule = Schedule::new(self.plan.seed, self.options.nodes(), kinds);
        let checked = self.check_history(&mut nemesis, &mut schedule, self.options.time());
        self.summary.cuts = nemesis.cuts;
        checked?;

        if self.options.machines.is_some() && self.options.is_unsynced {
            self.summary.losses = loss_age::measure(&self.plan.directory.join("history.edn"))?;
        }
        Ok(())
    }

    /// Checks one history for each period. No node restarts in the second half, so that a leak shows.
    fn soak(&mut self, nemesis: &mut Nemesis<'_>, mut kinds: Vec<Kind>) -> Result<()> {
        if nemesis.cluster().node(1).cgroup.is_none() {
            self.say("cannot create a cgroup: the memory limit is only configured and measured")?;
        }
        let mut soak = Soak::start(self.plan, nemesis.cluster())?;
        let (started_at, time) = (Instant::now(), self.options.time());
        for (end, has_restarts) in [(time / 2, true), (time, false)] {
            kinds.retain(|kind| has_restarts || !kind.may_restart_nodes());
            let mut schedule = Schedule::new(self.plan.seed, self.options.nodes(), kinds.clone());
            while started_at.elapsed() < end {
                let period = soak::PERIOD.min(time / 2);
                nemesis.verify = Some(soak.start_period(period, has_restarts)?);
                self.check_history(nemesis, &mut schedule, period)?;
                if self.summary.has_failed() {
                    return Ok(());
                }
                self.say(&soak.end_period(nemesis, started_at.elapsed())?)?;
            }
        }
        let (report, errors) = soak.finish(time)?;
        self.summary.errors.extend(errors);
        self.say(&report)
    }

    /// Injects faults for `time`, and then ends the workloads.
    fn check_history(
        &mut self,
        nemesis: &mut Nemesis<'_>,
        schedule: &mut Schedule,
        time: Duration,
    ) -> Result<()> {
        // After an error the history may still tell what went wrong.
        if let Err(error) = self.inject_faults(nemesis, schedule, time) {
            let error = format!("{error:#}");
            self.say(&format!("error: {error}"))?;
            self.summary.errors.push(error);
            nemesis.cluster().heal()?;
        }
        nemesis.injections.drain(..).for_each(|injection| self.summary.count(&injection));
        self.say("the faults have ended")?;
        let reads_before = nemesis.cluster().store_reads();
        self.summary.verdict = nemesis.verify.take().context("no workloads")?.finish()?;
        let reads = nemesis.cluster().store_reads().zip(reads_before);
        self.summary.final_store_reads = reads.map(|(after, before)| after - before);
        nemesis.cluster().ensure_running()
    }

    fn describe(&self, cluster: &Cluster) -> Result<String> {
        let description = cluster.admin(&["cluster"])?;
        let mut features = description["features"].as_array().into_iter().flatten();
        let version = features.find(|it| it["name"] == "transaction.version");
        Ok(format!(
            "{} nodes of {} {}{}, transaction.version {}, {} client, seed {}",
            self.options.nodes(),
            if cluster.is_kafka() { "Apache Kafka" } else { "Ottla" },
            match (self.options.machines, &cluster.network) {
                (Some(file_system), _) => format!("on virtual machines with {file_system}"),
                (None, Some(_)) => "in network namespaces".to_owned(),
                (None, None) => "on loopback".to_owned(),
            },
            if cluster.store.is_some() { " with MinIO" } else { "" },
            version.and_then(|it| it["level"].as_u64()).unwrap_or(0),
            if self.plan.client.is_some() { "franz-go" } else { "Ottla's" },
            self.plan.seed,
        ))
    }

    fn possible_kinds(&mut self) -> Result<Vec<Kind>> {
        let mut kinds = Vec::new();
        for kind in self.options.kinds() {
            self.summary.select(*kind, self.plan.obstacle(*kind));
            match self.plan.obstacle(*kind) {
                Some(obstacle) => self.say(&format!("cannot inject {kind}: {obstacle}"))?,
                None => kinds.push(*kind),
            }
        }
        Ok(kinds)
    }

    fn start_workloads(&self, cluster: &Cluster) -> Result<Verify> {
        let mut command = Command::new(DIE_WITH_PARENT[0]);
        command.args(&DIE_WITH_PARENT[1..]).arg(&cluster.ottla);
        command
            .args(["verify", "--bootstrap", &cluster.bootstrap()])
            .env_remove("OTTLA_COMMAND_CONFIG");
        command.args(["--time", &self.options.time().as_secs().max(1).to_string()]);
        command.args(["--seed", &self.plan.seed.to_string()]).args(self.options.verify_arguments());
        if !self.options.verify_arguments().iter().any(|word| word.starts_with("--operations")) {
            command.args(["--operations", OPERATIONS_MAX]);
        }
        Verify::start(command, &self.plan.directory, self.plan.client.as_deref())
    }

    fn inject_faults(
        &self,
        nemesis: &mut Nemesis<'_>,
        schedule: &mut Schedule,
        time: Duration,
    ) -> Result<()> {
        let started_at = Instant::now();
        let time_left = || time.saturating_sub(started_at.elapsed());
        nemesis.sleep(WARM_UP.min(time_left()))?;
        // The workloads have created the internal topics meanwhile.
        nemesis.await_recovery()?;
        if nemesis.cluster().has_machines() {
            nemesis.prepare_cuts()?;
        }

        while !time_left().is_zero() && Some(schedule.passes()) != self.options.passes() {
            let Some(round) = schedule.next(nemesis.roles()?) else {
                return nemesis.sleep(time_left());
            };
            let first = nemesis.injections.len();
            nemesis.verify()?.take_longest_gap();
            let injected = nemesis.run_round(&round);
            for injection in nemesis.injections[first..].iter().rev() {
                self.say(&line(injection, started_at))?;
            }
            injected?;
            if round.awaits_recovery {
                self.recover(nemesis)?;
            }
            nemesis.sleep(round.quiet.min(time_left()))?;
        }
        nemesis.await_recovery()
    }

    /// Waits for the replicas, and then for the clients: a fault that hits idle nodes tests little.
    fn recover(&self, nemesis: &mut Nemesis<'_>) -> Result<()> {
        let healed_at = Instant::now();
        nemesis.await_recovery()?;
        let (recovery, before) =
            (healed_at.elapsed().as_secs_f64(), nemesis.verify()?.acknowledged());
        // The register workloads alone acknowledge no record.
        if before > 0 {
            nemesis.retry("the clients have not recovered", |nemesis| {
                ensure!(nemesis.verify()?.acknowledged() > before, "no record is acknowledged");
                Ok(())
            })?;
        }
        nemesis.check_cut(recovery)?;

        let gap = nemesis.verify()?.take_longest_gap().as_secs_f64();
        self.say(&format!(
            "{:26}recovered in {recovery:.1} s; a partition had no acknowledgement for {gap:.1} s",
            ""
        ))
    }
}

fn line(injection: &Injection, run_started_at: Instant) -> String {
    let Injection { kind, target, started_at, duration, effect } = injection;
    let (at, duration) = ((*started_at - run_started_at).as_secs_f64(), duration.as_secs_f64());
    let warning = if effect.is_proven { "" } else { "NO EFFECT: " };
    format!("{at:>6.1} s  {kind:<16}{target}, for {duration:.1} s: {warning}{}", effect.evidence)
}
