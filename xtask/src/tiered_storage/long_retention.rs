//! Three nodes keep ten times more data in MinIO than on their disks, under `kill -9` and outages of
//! the store. They are then destroyed, and a new cluster is restored from the bucket.

use super::clients::{Clients, Consumer, LIBRARIES, Ledger, Library, PARTITIONS};
use super::site::{SEGMENT_BYTES, Site, TIMEOUT, TOPIC, ensure_no_secret, is_offsets_upload};
use crate::cluster::NODES;
use crate::kafka::Kafka;
use crate::step::{Outcome, StepContext};
use anyhow::{Context, Result, ensure};
use std::collections::BTreeSet;
use std::time::Duration;
use testkit::object_store::Outage;
use testkit::wait;

/// How many times the committed records must exceed the segments on all disks together.
const RATIO_MIN: u64 = 10;

/// A replica keeps about two segments at most, so the ratio must hold by this size.
const COMMITTED_BYTES_MAX: u64 = RATIO_MIN * NODES as u64 * PARTITIONS as u64 * 3 * SEGMENT_BYTES;

/// The time for the nodes to delete copied segments, before more records are written instead.
const DELETION_TIME: Duration = Duration::from_secs(3);

/// With a slow store, a kill is likely to interrupt an upload.
const STORE_DELAY: Duration = Duration::from_millis(20);

/// The group whose offsets are in the bucket's range, and the one whose offsets are above it.
const BEHIND: &str = "behind";
const AHEAD: &str = "ahead";

pub(crate) fn check(context: &mut StepContext<'_>) -> Result<Outcome> {
    let mut run = match Run::start(context) {
        Ok(run) => run,
        Err(error) => return Outcome::skip_if_missing(error),
    };
    let note = run.all_phases(context);
    note.map(Outcome::Passed).with_context(|| format!("see {}", run.site.directory.display()))
}

struct Run {
    clients: Clients,
    site: Site,
    kafka: Kafka,
    ledger: Ledger,
    /// The consumer that reads each transaction once it has ended.
    tail: Consumer,
    rounds: usize,
}

impl Run {
    fn start(context: &mut StepContext<'_>) -> Result<Self> {
        let kafka = Kafka::prepare(context)?;
        let site = Site::start(context, "long-retention", NODES)?;
        site.check_doctor()?;
        site.store.set_delay(STORE_DELAY);
        site.create_topic(&format!("--partitions {PARTITIONS}"))?;
        site.wait_for_tiers("the topic has leaders", |_| true)?;
        let mut clients = Clients::start(context, &kafka, &site.cluster.bootstrap())?;
        let tail = clients.subscribe(Library::ConfluentKafka, "tail", [0; PARTITIONS])?;
        Ok(Self { clients, site, kafka, ledger: Ledger::default(), tail, rounds: 0 })
    }

    /// Returns a note for the step's line.
    fn all_phases(&mut self, context: &mut StepContext<'_>) -> Result<String> {
        self.replace_broker().context("replacing a broker")?;
        self.site
            .cli()
            .run(&format!("topic alter {TOPIC} --config local.retention.bytes=65536"))?;
        self.write_under_faults().context("writing under faults")?;
        let (local, committed) = (self.outgrow_disks()?, self.ledger.bytes());
        context.log.note(&format!("{committed} bytes are committed, and {local} are on disks"))?;
        self.clients.close(&self.tail)?;
        for (library, group, node) in
            [(Library::Java, "java", 1), (Library::ConfluentKafka, "confluent", 2)]
        {
            let read = self.read_under_faults(library, group, node);
            read.with_context(|| format!("reading all records with {library:?}"))?;
        }
        self.compare_with_kafka_get_offsets(context)?;
        let restored = self.destroy_and_restore(context).context("restoring the cluster")?;
        self.site.delete_topic()?;
        self.site.check_secrecy()?;
        context.log.note(&format!("requests to the store: {:?}", self.site.store.requests()))?;
        let (committed, local) = (committed >> 20, local.div_ceil(1 << 20));
        Ok(format!("{committed} MiB read, {local} MiB on all disks, {restored} records restored"))
    }

    /// Each library runs a transaction, and `fault` happens while both are open. In every second round
    /// one of them aborts. The tail consumer then reads the records.
    fn round_with(&mut self, fault: impl FnOnce(&mut Site) -> Result<()>) -> Result<()> {
        self.rounds += 1;
        let round = self.rounds;
        let commits = |library: Library| round % 4 != 2 * library as usize;
        for library in LIBRARIES {
            self.clients.begin(library, commits(library), &mut self.ledger)?;
        }
        fault(&mut self.site)?;
        LIBRARIES
            .into_iter()
            .try_for_each(|library| self.clients.end(library, commits(library)))?;
        self.clients.read_to_end(&mut self.tail, &mut self.ledger)
    }

    fn run_rounds(&mut self, count: usize) -> Result<()> {
        (0..count).try_for_each(|_| self.round_with(|_| Ok(())))
    }

    /// Starts the nodes that are down, and gives each node a partition to lead.
    fn recover(&mut self) -> Result<()> {
        self.site.cluster.start()?;
        self.site.cluster.wait_until_healthy(TIMEOUT, || Ok(()))?;
        // A controller on a new disk votes only later, and the next kill must leave a quorum.
        for node in 1..=NODES {
            self.site.cli().run(&format!("cluster can-stop {node} --wait"))?;
        }
        wait::retry("each node leads a partition", TIMEOUT, || {
            self.site.cli().run(&format!("topic elect {TOPIC}"))?;
            let leaders = BTreeSet::from_iter(self.site.tiers()?.iter().map(|it| it.leader));
            ensure!(leaders.len() == PARTITIONS, "the leaders are {leaders:?}");
            Ok(())
        })
    }

    /// The other nodes still have every record, so only the new replicas' start keeps their copy small.
    fn replace_broker(&mut self) -> Result<()> {
        self.run_rounds(6)?;
        self.site.wait_for_tiers("the closed segments are copied", |it| it.is_copied())?;
        self.site.cluster.replace_disk(NODES)?;
        self.recover()?;
        let (kept, copied) = (self.site.local_bytes(1)?, self.site.local_bytes(NODES)?);
        ensure!(kept >= self.ledger.bytes(), "node 1 has only {kept} bytes");
        let tails = PARTITIONS as u64 * 2 * SEGMENT_BYTES;
        ensure!(copied <= tails, "the new broker has copied {copied} of {kept} bytes");
        Ok(())
    }

    fn write_under_faults(&mut self) -> Result<()> {
        // The node returns behind its leaders' local logs.
        self.round_with(|site| kill(site, 1))?;
        self.run_rounds(3)?;
        self.recover()?;

        let disrupted = self.begin_outage(Outage::Hang)?;
        self.run_rounds(2)?;
        let hangs = || Ok(self.site.store.disrupted_requests() > disrupted);
        wait::until("a request to the store hangs", TIMEOUT, hangs)?;
        self.site.store.set_outage(None)?;

        self.begin_outage(Outage::Refuse)?;
        self.run_rounds(2)?;
        wait::until("a metric reports the outage", TIMEOUT, || self.site.reports_failure("put"))?;
        let status = self.site.cli().json("cluster status")?.to_string();
        ensure!(status.contains("failing object store"), "the status lacks the outage: {status}");
        ensure_no_secret("`ottla cluster status`", &status)?;
        // The new leader cannot load the manifest.
        self.round_with(|site| kill(site, 2))?;
        self.run_rounds(1)?;
        self.site.store.set_outage(None)?;
        self.recover()
    }

    /// Returns the number of disrupted requests so far.
    fn begin_outage(&mut self, outage: Outage) -> Result<u64> {
        // After an abort, the tail consumer may still have to skip records that are only in the bucket.
        self.run_rounds(1 + self.rounds % 2)?;
        let disrupted = self.site.store.disrupted_requests();
        self.site.store.set_outage(Some(outage)).map(|()| disrupted)
    }

    /// Writes until [`RATIO_MIN`] holds. Returns the size of the segments on all disks.
    fn outgrow_disks(&mut self) -> Result<u64> {
        loop {
            self.run_rounds(12)?;
            self.site.wait_for_tiers("the closed segments are copied", |it| it.is_copied())?;
            let committed = self.ledger.bytes();
            let measure = || {
                let local =
                    (1..=NODES).map(|node| self.site.local_bytes(node)).sum::<Result<u64>>()?;
                ensure!(
                    local * RATIO_MIN <= committed,
                    "the disks keep {local} of {committed} bytes"
                );
                Ok(local)
            };
            let local =
                wait::retry("the copied segments have left the disks", DELETION_TIME, measure);
            if local.is_ok() || committed > COMMITTED_BYTES_MAX {
                return local;
            }
        }
    }

    /// A new consumer starts during an outage of the store, and loses a leader after its first records.
    fn read_under_faults(
        &mut self,
        library: Library,
        group: &'static str,
        node: u16,
    ) -> Result<()> {
        let Self { clients, site, ledger, .. } = self;
        site.store.set_outage(Some(Outage::Refuse))?;
        let mut consumer = clients.subscribe(library, group, [0; PARTITIONS])?;
        wait::until("a metric reports the failed reads", TIMEOUT, || {
            clients.poll(&mut consumer, ledger).and_then(|()| site.reports_failure("get"))
        })?;
        site.store.set_outage(None)?;
        wait::until("each partition has returned a record", TIMEOUT, || {
            clients.poll(&mut consumer, ledger).map(|()| !consumer.next.contains(&0))
        })?;
        kill(site, node)?;
        clients.read_to_end(&mut consumer, ledger)?;
        clients.close(&consumer)?;
        self.recover()
    }

    /// Kafka's tool must give the same offsets as `ottla topic describe`.
    fn compare_with_kafka_get_offsets(&self, context: &mut StepContext<'_>) -> Result<()> {
        let bootstrap = self.site.cluster.bootstrap();
        // A new leader may still copy or delete a segment.
        wait::retry("kafka-get-offsets agrees", TIMEOUT, || {
            let tiers = self.site.wait_for_tiers("old records are only in the bucket", |it| {
                it.is_copied() && it.local_start_offset > 0
            })?;
            let expected = [
                ("earliest", vec![0; PARTITIONS]),
                ("earliest-local", tiers.iter().map(|it| it.local_start_offset).collect()),
                ("latest-tiered", tiers.iter().map(|it| it.tiered_offset - 1).collect()),
            ];
            for (time, offsets) in expected {
                let flags = ["--bootstrap-server", &bootstrap, "--topic", TOPIC, "--time", time];
                let class = "org.apache.kafka.tools.GetOffsetShell";
                let printed = self.kafka.tool(&mut context.log, class, &flags)?;
                let lines = offsets.iter().enumerate().map(|(at, it)| format!("{TOPIC}:{at}:{it}"));
                ensure!(lines.eq(printed.lines()), "{time} is not {offsets:?}: {printed}");
            }
            Ok(())
        })
    }

    /// Returns the number of committed records that the new cluster got from the bucket.
    fn destroy_and_restore(&mut self, context: &mut StepContext<'_>) -> Result<usize> {
        let before = self.site.wait_for_tiers("the segments are copied", |it| it.is_copied())?;
        let behind = before[0].tiered_offset * 3 / 4;
        self.commit_and_await_upload(BEHIND, &format!("--to-offset {behind}"))?;
        self.commit_and_await_upload(AHEAD, "--to-latest")?;
        self.site.check_secrecy()?;

        self.site.replace_cluster()?;
        context.log.note(&self.site.run_with_config("restore --dry-run")?)?;
        let topics = self.site.cli().run("topic list")?;
        ensure!(!topics.contains(TOPIC), "the dry run has created the topic");
        context.log.note(&self.site.run_with_config("restore --own-objects")?)?;
        let after = self.site.wait_for_tiers("the partitions are restored", |it| it.is_copied())?;
        let has_all =
            before.iter().zip(&after).all(|(old, new)| new.tiered_offset >= old.tiered_offset);
        ensure!(has_all && after.len() == PARTITIONS, "{before:?} was restored as {after:?}");
        self.site.cluster.wait_until_healthy(TIMEOUT, || Ok(()))?;

        let ends = self.ledger.truncate(|partition| after[partition].tiered_offset);
        let restored = self.ledger.records();
        self.clients = Clients::start(context, &self.kafka, &self.site.cluster.bootstrap())?;
        // These records follow the restored ones only if the lost tail has left no open transaction.
        self.tail = self.clients.subscribe(Library::ConfluentKafka, AHEAD, ends)?;
        self.run_rounds(2)?;
        let starts = self.ledger.positions(|_| behind);
        for (library, group, next) in [
            (Library::Java, "restored", [0; PARTITIONS]),
            (Library::ConfluentKafka, BEHIND, starts),
        ] {
            let mut consumer = self.clients.subscribe(library, group, next)?;
            self.clients.read_to_end(&mut consumer, &mut self.ledger)?;
            self.clients.close(&consumer)?;
        }
        self.clients.close(&self.tail)?;
        Ok(restored)
    }

    fn commit_and_await_upload(&self, group: &str, position: &str) -> Result<()> {
        let keys = self.site.store.object_keys()?;
        let line = format!("group reset-offsets {group} --topic {TOPIC} {position} --execute");
        self.site.cli().run(&line)?;
        wait::until(format_args!("the offsets of {group} are uploaded"), TIMEOUT, || {
            let is_new = |key: &String| is_offsets_upload(key) && !keys.contains(key);
            Ok(self.site.store.object_keys()?.iter().any(is_new))
        })
    }
}

fn kill(site: &mut Site, node: u16) -> Result<()> {
    ensure!(site.cluster.kill(&[node])? == 1, "node {node} had ended before the kill");
    Ok(())
}
