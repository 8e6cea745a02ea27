//! Moves a secured Apache Kafka with its running applications to Ottla, while nodes of both are
//! killed. Each application restarts with only its connection settings changed.

mod checks;
mod source;

use super::operator::{Operator, PASSWORD};
use super::secured::Secured;
use super::views::{self, ensure_same, list};
use super::{OTTLA_SETTINGS, WAIT_MAX};
use crate::applications::{FlinkJob, INPUT_TOPIC, Shop};
use crate::clients::{self, security};
use crate::cluster::{FAST_GROUP_SETTINGS, NODES};
use crate::import::DataSet;
use crate::step::{Outcome, StepContext};
use anyhow::{Context, Result, bail, ensure};
use std::path::{Path, PathBuf};
use testkit::{Cli, Layout, wait};

const MOVING: &str = "Moving from Kafka";

/// The first Flink job is stopped under load, and the second after the producer.
const OUTPUTS: [&str; 4] = [Shop::LOOPS[0], Shop::LOOPS[1], "shop-flink-busy", "shop-flink-idle"];

/// How often the busy job is stopped. A savepoint right after a checkpoint has no transaction.
const SAVEPOINTS_MAX: usize = 8;

/// The output of `Migration resume`. Each partition of `orders` has 100 records, whose producers
/// have left no state.
const RESUMED: &str = "\
resumed classic [21, 21, 21]
resumed consumer [71, 71, 71]
wrote new at 100, higher epoch true, 0 of 1 producer ids are lower
wrote new at 100, higher epoch true, 0 of 1 producer ids are lower
wrote new at 100, higher epoch true, 0 of 1 producer ids are lower
";

pub(crate) fn move_from_kafka(context: &mut StepContext<'_>) -> Result<Outcome> {
    let directory = clients::clusters_directory(context).join("mirroring-move");
    let mut test = match Move::prepare(context, &directory) {
        Ok(test) => test,
        Err(error) => return Outcome::skip_if_missing(error),
    };
    let summary = test.run().with_context(|| format!("see {}", directory.display()))?;
    Ok(Outcome::Passed(summary))
}

struct Applications {
    shop: Shop,
    busy: FlinkJob,
    idle: FlinkJob,
}

impl Applications {
    fn start(&mut self, client: &Cli) -> Result<()> {
        self.shop.start(client)?;
        self.busy.start(client)?;
        self.idle.start(client)
    }

    fn check(&mut self) -> Result<()> {
        self.shop.check()?;
        self.busy.check()?;
        self.idle.check()
    }

    fn await_progress(&mut self, writer: &Cli, reader: &Cli) -> Result<()> {
        views::await_progress(writer, reader, &OUTPUTS, || self.check())
    }

    /// Waits until these outputs have all the input, which has ended. Returns its number of records.
    fn await_outputs(&mut self, cli: &Cli, outputs: &[&str]) -> Result<usize> {
        wait::retry_while("the outputs equal the input", WAIT_MAX, || {
            self.check()?;
            // The markers of the producer's last commit may follow its response.
            let is_open = |it: &_| !views::text(it, "state").starts_with("Complete");
            if list(&cli.json("txn describe shop-input")?).any(is_open) {
                return Ok(Err(anyhow::anyhow!("the producer's last transaction is not complete")));
            }
            let count = views::committed(cli, INPUT_TOPIC)?.len();
            let mut topics = [&INPUT_TOPIC].into_iter().chain(outputs);
            Ok(topics.try_for_each(|it| views::check_exactly_once(cli, it, count)).map(|()| count))
        })
    }
}

struct Move<'a> {
    // The clients are dropped before the clusters.
    applications: Applications,
    kafka: Secured,
    ottla: Secured,
    data_set: DataSet,
    operator: Operator<'a>,
    directory: PathBuf,
}

impl<'a> Move<'a> {
    fn prepare(context: &'a mut StepContext<'_>, directory: &Path) -> Result<Self> {
        let jars = source::prepare(context)?;
        let [busy, idle] = FlinkJob::prepare(context, directory, [OUTPUTS[2], OUTPUTS[3]])?;
        let applications = Applications { shop: Shop::prepare(context, directory)?, busy, idle };
        let (binary, stores) = (clients::ottla(context)?, directory.join("stores"));
        testkit::recreate_dir(directory)?;
        security::create_stores(context, &stores)?;
        let layout = Layout {
            cluster_id: "b3R0bGEtdGVzdC1raXQtMg".to_owned(),
            has_admin_ports: true,
            ..Layout::new(&binary, &directory.join("ottla"), NODES)
        };
        let layout = layout.with(OTTLA_SETTINGS).with(FAST_GROUP_SETTINGS);
        let mut ottla = Secured::create(layout, &binary, &stores)?;
        for node in ottla.cluster.nodes_mut() {
            // Not even the detailed lines of the code that holds the password may have it.
            let filter = "info,broker::mirroring=trace,client=debug,sasl=trace";
            node.environment.push(("RUST_LOG".to_owned(), filter.to_owned()));
        }
        Ok(Self {
            applications,
            kafka: source::create(&jars, &binary, directory)?,
            data_set: DataSet::new(context.project, jars),
            operator: Operator::new(context, directory, ottla.cli.clone())?,
            ottla,
            directory: directory.to_owned(),
        })
    }

    fn run(&mut self) -> Result<String> {
        let [grant, create, promote, fence, delete] = self.operator.page.blocks(MOVING, "sh")?;
        source::fill(&mut self.kafka, &self.data_set, &OUTPUTS, self.operator.log())?;
        self.kafka.add_user("admin", self.directory.join("admin.properties"))?;
        let on_kafka = self.kafka.add_user("shop", self.directory.join("old.properties"))?;
        self.applications.start(&on_kafka)?;
        self.ottla.cluster.format()?;
        self.ottla.cluster.start()?;
        self.operator.addresses.push(("kafka-1:9093", self.kafka.secure_bootstrap()));
        self.operator.follow(&grant)?;
        self.applications.await_progress(&self.kafka.cli, &self.kafka.cli)?;

        self.create_mirror(&create)?;
        let on_ottla = self.ottla.add_user("shop", self.directory.join("new.properties"))?;
        self.ottla.add_user("admin", self.directory.join("console.properties"))?;
        let early = "echo early | ottla produce input";
        self.operator.expect_failure(early, 1, "read-only: the mirror kafka copies it")?;
        self.change_source()?;
        self.kill_nodes()?;
        let [manage] = self.operator.page.blocks("Managing a mirror", "sh")?;
        self.operator.follow(&manage)?;
        self.await_progress()?;
        checks::collect_responses(&mut self.operator, &self.ottla)?;

        let dry_run = self.operator.follow_json("ottla mirror promote kafka --dry-run")?;
        ensure!(list(&dry_run[0]["obstacles"]).count() > 0, "running applications are no obstacle");
        // This node misses the last records and the promotion.
        self.ottla.cluster.kill(&[3])?;
        let moved = self.stop_applications(&on_kafka)?;
        self.operator.follow(&promote)?;
        self.ottla.cluster.start()?;
        let dump = self.compare()?;
        self.operator.follow(&fence)?;
        wait::retry("Kafka refuses the producer", WAIT_MAX, || {
            on_kafka.expect_refusal("produce shop-classic", "late\n", "AUTHORIZATION_FAILED")
        })?;

        self.restart_applications(&on_ottla)?;
        self.operator.follow(&delete)?;
        self.applications.await_progress(&self.ottla.cli, &self.ottla.cli)?;
        self.applications.shop.stop_input()?;
        let records = self.applications.await_outputs(&self.ottla.cli, &OUTPUTS)?;
        self.applications.shop.stop()?;
        self.applications.busy.stop()?;
        self.applications.idle.stop()?;
        self.applications.await_outputs(&self.ottla.cli, &OUTPUTS)?;

        self.ottla.cluster.wait_until_healthy(WAIT_MAX, || Ok(()))?;
        self.ottla.cluster.stop()?;
        let batches = checks::batches(&self.kafka, &dump, &self.ottla.cluster)?;
        checks::secrets(&self.operator, &self.ottla.cluster)?;
        Ok(format!("{batches} equal batches; {records} records once, {moved} of them from Kafka"))
    }

    fn create_mirror(&mut self, create: &str) -> Result<()> {
        let [settings] = self.operator.page.blocks(MOVING, "properties")?;
        let settings = settings.replace("=kafka.truststore.jks", "=stores/trust.jks");
        let settings = settings.replace("STORE_PASSWORD", "store-password");
        let file = self.directory.join("kafka.properties");
        std::fs::write(&file, settings.replace("PASSWORD", &format!("{PASSWORD}-mistyped")))?;
        self.operator.expect_failure(create, 2, "authentication")?;
        std::fs::write(&file, settings.replace("PASSWORD", PASSWORD))?;
        self.operator.follow(create)?;
        self.operator.await_copying(&OUTPUTS)?;
        self.await_metadata()
    }

    /// New topics and partitions, changed configs and ACLs must follow.
    fn change_source(&mut self) -> Result<()> {
        let kafka = &self.kafka.cli;
        kafka.run("topic create late --partitions 2 --config max.message.bytes=3000000")?;
        kafka.run("topic alter unused --partitions 3")?;
        kafka.run(
            "topic alter orders --config segment.ms=1234567 --delete-config max.message.bytes",
        )?;
        kafka.run("acl add --allow later --operation read --topic late")?;
        kafka.run("acl remove --principal former")?;
        for produce in ["produce late --partition 1", "produce unused --partition 2"] {
            wait::retry(produce, WAIT_MAX, || kafka.run_with_input(produce, "added\n"))?;
        }
        self.await_metadata()
    }

    fn await_metadata(&mut self) -> Result<()> {
        wait::retry("topics, configs and ACLs have followed", WAIT_MAX, || {
            checks::metadata(&self.kafka.cli, &self.ottla.cli)
        })?;
        self.operator.note("topics, configs and ACLs have followed")
    }

    fn await_progress(&mut self) -> Result<()> {
        self.applications.await_progress(&self.kafka.cli, &self.ottla.cli)?;
        self.operator.note("new outputs have reached the mirror")
    }

    /// Kafka's node 1 is its only controller, and stays.
    fn kill_nodes(&mut self) -> Result<()> {
        for (of_kafka, of_ottla) in [(2, 1), (3, 2)] {
            let killed =
                self.kafka.cluster.kill(&[of_kafka])? + self.ottla.cluster.kill(&[of_ottla])?;
            ensure!(killed == 2, "a node had exited by itself");
            self.operator
                .note(&format!("killed Kafka's node {of_kafka} and Ottla's {of_ottla}"))?;
            self.await_progress()?;
            for side in [&mut self.ottla, &mut self.kafka] {
                side.cluster.start()?;
                side.cluster.wait_until_healthy(WAIT_MAX, || self.applications.check())?;
            }
        }
        self.operator.await_copying(&OUTPUTS)
    }

    /// Returns the number of input records.
    fn stop_applications(&mut self, on_kafka: &Cli) -> Result<usize> {
        let (applications, kafka) = (&mut self.applications, &self.kafka.cli);
        for _ in 0..SAVEPOINTS_MAX {
            if applications.busy.stop()? {
                applications.shop.stop()?;
                // The commit of the last records empties the sink's state.
                let count = applications.await_outputs(kafka, &[applications.idle.name])?;
                ensure!(!applications.idle.stop()?, "the idle job's savepoint has a transaction");
                return Ok(count);
            }
            applications.busy.start(on_kafka)?;
            applications.await_progress(kafka, kafka)?;
        }
        bail!("none of {SAVEPOINTS_MAX} savepoints under load has a transaction")
    }

    /// Compares the clusters after the promotion. Returns Kafka's output of `Migration dump`.
    fn compare(&mut self) -> Result<String> {
        let (kafka, ottla) = (&self.kafka.cli, &self.ottla.cli);
        checks::metadata(kafka, ottla)?;
        ensure_same("group offsets", views::group_offsets(kafka)?, views::group_offsets(ottla)?)?;
        let log = self.operator.log();
        let dump = self.data_set.run(log, "dump", &kafka.bootstrap)?;
        checks::dumps(&dump, &self.data_set.run(log, "dump", &ottla.bootstrap)?)?;
        let resumed = self.data_set.run(log, "resume", &ottla.bootstrap)?;
        ensure!(resumed == RESUMED, "the clients resumed with\n{resumed}");
        self.operator.note("Ottla equals Kafka")?;
        Ok(dump)
    }

    fn restart_applications(&mut self, on_ottla: &Cli) -> Result<()> {
        self.applications.start(on_ottla)?;
        // The sink commits its last transaction again. Ottla does not know it, and must say so.
        self.applications.busy.expect_failure("InvalidPidMappingException")?;
        self.applications.busy.drop_sink_state();
        self.applications.busy.start(on_ottla)?;
        self.applications.await_progress(&self.ottla.cli, &self.ottla.cli)?;
        self.operator.note("the applications run on Ottla")
    }
}
