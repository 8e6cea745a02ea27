//! `ottla import` against Apache Kafka: three brokers are filled, stopped and imported into three
//! nodes, which must then show a Java client the same data.

use crate::cluster::NODES;
use crate::kafka::Kafka;
use crate::project::Project;
use crate::step::{Outcome, StepContext};
use crate::step_log::StepLog;
use anyhow::{Context, Result, ensure};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::SystemTime;
use testkit::{Cli, Cluster, Layout};

pub(crate) const KAFKA_SETTINGS: [&str; 4] = [
    // The default of the new cluster would delete the records from 2020.
    "log.retention.ms=-1",
    "log.cleaner.backoff.ms=500",
    "offsets.topic.num.partitions=5",
    "transaction.state.log.num.partitions=3",
];

const OTTLA_SETTINGS: [&str; 2] = [
    "group.initial.rebalance.delay.ms=0",
    // Retention gets its chance to delete too much.
    "log.retention.check.interval.ms=100",
];

/// The output of `Migration resume`. Each partition of `orders` has 100 records, of ten producers.
const RESUMED: &str = "\
resumed classic [21, 21, 21]
resumed consumer [71, 71, 71]
wrote new at 100, higher epoch true, 10 of 11 producer ids are lower
wrote new at 100, higher epoch true, 10 of 11 producer ids are lower
wrote new at 100, higher epoch true, 10 of 11 producer ids are lower
";

pub(crate) fn check(context: &mut StepContext<'_>) -> Result<Outcome> {
    let kafka = match Kafka::prepare(context) {
        Ok(kafka) => kafka,
        Err(error) => return Outcome::skip_if_missing(error),
    };
    let ottla = crate::clients::ottla(context)?;
    let directory = context.project.target.join("import");
    let mut source = Cluster::create(kafka.layout(&directory, NODES).with(KAFKA_SETTINGS))?;
    let mut sources = Vec::new();
    for node in source.nodes_mut() {
        let dirs = [node.data_dir().to_owned(), node.data_dir().with_extension("b")];
        node.properties.set("log.dirs", format!("{},{}", dirs[0].display(), dirs[1].display()));
        sources.extend(dirs);
    }
    source.format()?;
    source.start()?;
    let target = Layout::new(ottla, &directory.join("ottla"), NODES).with(OTTLA_SETTINGS);
    let data_set = DataSet::new(context.project, kafka.clone());
    let mut test = Test { kafka, data_set, directory, sources, target: Cluster::new(target)? };
    let bootstrap = source.bootstrap();

    test.data_set.fill(&mut source, &mut context.log)?;
    let expected = test.data_set.run(&mut context.log, "dump", &bootstrap)?;
    test.describe(context, &bootstrap)?;
    test.expect_refusal(context, "all.txt", &["is locked by a running broker"])?;
    source.stop()?;

    let before = test.source_files()?;
    test.expect_refusal(context, "dynamic.txt", &["topic archive inherits retention.ms"])?;
    context.build(&mut test.import("all.txt")?)?;
    ensure!(test.source_files()? == before, "the import changed the source");
    let records = test.compare(context, &expected)?;

    // Without node 2, node 3 becomes the unclean leader of `split`.
    source.start_nodes(&[1, 3])?;
    test.data_set.run(&mut context.log, "spoil", &bootstrap)?;
    source.stop()?;
    test.target.nodes_mut().try_for_each(testkit::Node::wipe)?;
    let problems =
        ["split-0: the replicas", "payments-0 has an open transaction", "id \"unfinished\""];
    test.expect_refusal(context, "all.txt", &problems)?;
    Ok(Outcome::Passed(format!("{records} records")))
}

/// `Migration.java`, whose records have leader changes, all codecs, compaction, DeleteRecords and
/// transactions.
pub(crate) struct DataSet {
    kafka: Kafka,
    program: PathBuf,
}

impl DataSet {
    pub(crate) fn new(project: &Project, kafka: Kafka) -> Self {
        Self { kafka, program: project.clients().join("kafka/Migration.java") }
    }

    /// Writes it to three running brokers, and leaves node 3 stopped.
    pub(crate) fn fill(&self, source: &mut Cluster, log: &mut StepLog) -> Result<()> {
        self.run(log, "create", &source.bootstrap())?;
        // Its partitions get new leaders, and its replicas stay shorter than the others.
        source.node_mut(3).stop()?;
        self.run(log, "extend", &source.bootstrap()).map(drop)
    }

    pub(crate) fn run(&self, log: &mut StepLog, command: &str, bootstrap: &str) -> Result<String> {
        self.kafka.tool(log, &self.program.to_string_lossy(), &[command, bootstrap])
    }
}

struct Test {
    kafka: Kafka,
    data_set: DataSet,
    directory: PathBuf,
    sources: Vec<PathBuf>,
    /// The new nodes.
    target: Cluster,
}

impl Test {
    /// Saves the output of Kafka's tools, as docs/start/migrate.md tells an operator to.
    fn describe(&self, context: &mut StepContext<'_>, bootstrap: &str) -> Result<()> {
        for (file, tool, arguments) in [
            ("all.txt", "ConfigCommand", &["--entity-type", "topics", "--all"][..]),
            ("dynamic.txt", "ConfigCommand", &["--entity-type", "topics"]),
            ("topics.txt", "TopicCommand", &[]),
        ] {
            let arguments = [&["--bootstrap-server", bootstrap, "--describe"], arguments].concat();
            let class = format!("org.apache.kafka.tools.{tool}");
            let text = self.kafka.tool(&mut context.log, &class, &arguments)?;
            std::fs::write(self.directory.join(file), text).context("saving a description")?;
        }
        Ok(())
    }

    fn import(&self, configs: &str) -> Result<Command> {
        let mut command = Cli::binary(&self.target.cli().ottla);
        command.current_dir(&self.directory).arg("import").args(&self.sources);
        command.args(["--topic-configs", configs, "--topics", "topics.txt"]);
        for node in self.target.nodes() {
            command.arg("--config").arg(node.write_properties()?);
        }
        Ok(command)
    }

    fn expect_refusal(
        &self,
        context: &mut StepContext<'_>,
        configs: &str,
        problems: &[&str],
    ) -> Result<()> {
        let output = self.import(configs)?.output().context("running ottla import")?;
        let text = String::from_utf8_lossy(&output.stderr);
        context.log.note(&text)?;
        ensure!(output.status.code() == Some(1), "the import was not refused: {}", output.status);
        for problem in problems {
            ensure!(text.contains(problem), "the refusal does not say {problem:?}");
        }
        ensure!(
            self.target.nodes().all(|node| !node.data_dir().exists()),
            "a refused import wrote"
        );
        Ok(())
    }

    /// Starts the new nodes, and compares them with the source. Returns the number of records.
    fn compare(&mut self, context: &mut StepContext<'_>, expected: &str) -> Result<usize> {
        self.target.start()?;
        let bootstrap = self.target.bootstrap();
        let found = self.data_set.run(&mut context.log, "dump", &bootstrap)?;
        let difference = expected.lines().zip(found.lines()).find(|(kafka, ottla)| kafka != ottla);
        ensure!(found == expected, "Kafka and Ottla differ, first in {difference:?}");
        let count = |start, part| {
            found.lines().filter(|it| it.starts_with(start) && it.contains(part)).count()
        };
        let aborted = [count("read_uncommitted", "aborted"), count("read_committed", "aborted")];
        ensure!(aborted == [12, 0], "the aborted records by isolation level are {aborted:?}");
        ensure!(count("group", "OffsetAndMetadata") == 4, "not all four groups have offsets");
        let resumed = self.data_set.run(&mut context.log, "resume", &bootstrap)?;
        ensure!(resumed == RESUMED, "the clients resumed with\n{resumed}");
        self.target.stop()?;
        Ok(count("read_uncommitted", ""))
    }

    /// The modification time and the content of everything in the source.
    fn source_files(&self) -> Result<BTreeMap<PathBuf, (SystemTime, Vec<u8>)>> {
        let (mut files, mut paths) = (BTreeMap::new(), self.sources.clone());
        while let Some(path) = paths.pop() {
            let content =
                read(&path, &mut paths).with_context(|| format!("reading {}", path.display()))?;
            files.insert(path, content);
        }
        Ok(files)
    }
}

/// Reads a file, or adds a directory's entries to `paths`.
fn read(path: &Path, paths: &mut Vec<PathBuf>) -> Result<(SystemTime, Vec<u8>)> {
    let modified = path.metadata()?.modified()?;
    if !path.is_dir() {
        return Ok((modified, std::fs::read(path)?));
    }
    for entry in path.read_dir()? {
        paths.push(entry?.path());
    }
    Ok((modified, Vec::new()))
}
