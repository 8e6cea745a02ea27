//! An application moves between two clusters with ACLs and schema registries: away in stages, back,
//! away with a failover, and back again. After each switch it must write, read on where it was, and
//! find its schemas, while the cluster that it has left refuses it.

use super::OTTLA_SETTINGS;
use super::operator::Operator;
use super::views::{self, ensure_same, list, number};
use crate::clients;
use crate::cluster::FAST_GROUP_SETTINGS;
use crate::step::{Outcome, StepContext};
use anyhow::{Context, Result, ensure};
use serde_json::Value;
use std::path::Path;
use std::time::Duration;
use testkit::{Cli, Cluster, Layout, Listener, Properties, wait};

const WAY_BACK: &str = "The way back";

/// The page moves the first two in a stage of their own.
const TOPICS: [&str; 3] = ["orders", "invoices", "payments"];

const WAIT_MAX: Duration = Duration::from_secs(60);

/// The operator and the mirrors use the plaintext listener, as super users.
const SETTINGS: [&str; 6] = [
    "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,USERS:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
    "inter.broker.listener.name=PLAINTEXT",
    "sasl.enabled.mechanisms=PLAIN",
    "listener.name.users.plain.sasl.jaas.config=\
     org.apache.kafka.common.security.plain.PlainLoginModule required user_shop=\"secret\";",
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users=User:ANONYMOUS",
];

const APPLICATION_SETTINGS: [&str; 4] = [
    "security.protocol=SASL_PLAINTEXT",
    "sasl.mechanism=PLAIN",
    "sasl.username=shop",
    "sasl.password=secret",
];

/// The only change to the page's commands, beside the addresses.
const FAST_CREATE: &str = "mirror create --config mirror.metadata.refresh.interval.ms=200 \
    --config mirror.offsets.interval.ms=200 --config mirror.promote.quiet.ms=200";

pub(crate) fn round_trips(context: &mut StepContext<'_>) -> Result<Outcome> {
    let directory = clients::clusters_directory(context).join("mirroring-round-trips");
    let ottla = clients::ottla(context)?;
    testkit::recreate_dir(&directory)?;

    let summary = run(context, &ottla, &directory);
    Ok(Outcome::Passed(summary.with_context(|| format!("see {}", directory.display()))?))
}

fn run(context: &mut StepContext<'_>, ottla: &Path, directory: &Path) -> Result<String> {
    let mut first = Site::launch(ottla, &directory.join("first"), "b3R0bGEtdGVzdC1raXQtMQ")?;
    let mut second = Site::launch(ottla, &directory.join("second"), "b3R0bGEtdGVzdC1raXQtMg")?;
    let operator = Operator::new(context, directory, second.admin.clone())?;
    let mut test = Test { operator, schemas: Vec::new(), records: 0 };
    for file in ["admin.properties", "kafka.properties"] {
        Properties::of(["security.protocol=PLAINTEXT"]).write(&directory.join(file))?;
    }

    for topic in TOPICS {
        first.admin.run(&format!("topic create {topic} --partitions 1"))?;
    }
    first.admin.run("acl add --allow shop --producer --consumer --topic * --group *")?;
    test.use_cluster(&first)?;

    test.move_in_stages(&first, &second)?;
    test.go_back(&first, &second)?;
    test.fail_over(&mut first, &second)?;
    test.go_back(&first, &second)?;

    first.cluster.stop()?;
    second.cluster.stop()?;
    Ok(format!("4 switches with {} records and {} schemas", test.records, test.schemas.len()))
}

/// A cluster of one node.
struct Site {
    cluster: Cluster,
    admin: Cli,
    application: Cli,
}

impl Site {
    fn launch(ottla: &Path, directory: &Path, cluster_id: &str) -> Result<Self> {
        let layout = Layout::new(ottla, directory, 1);
        let layout = Layout { cluster_id: cluster_id.to_owned(), has_registry: true, ..layout };
        let mut cluster =
            Cluster::create(layout.with(OTTLA_SETTINGS).with(FAST_GROUP_SETTINGS).with(SETTINGS))?;

        let node = cluster.node_mut(1);
        let users = node.address(Listener::Internal);
        let plaintext = node.properties.get("listeners").unwrap_or_default();
        let listeners = format!("{plaintext},USERS://{users}");
        node.properties.set("listeners", listeners);
        cluster.format()?;
        cluster.start()?;

        let file = directory.join("shop.properties");
        Properties::of(APPLICATION_SETTINGS).write(&file)?;
        let application = Cli { command_config: Some(file), ..Cli::new(ottla, users) };
        Ok(Self { admin: cluster.cli(), cluster, application })
    }

    fn expect_fence(&self, topics: &[&str]) -> Result<()> {
        topics.iter().try_for_each(|topic| {
            let produce = format!("produce {topic}");
            self.application.expect_refusal(&produce, "fenced\n", "AUTHORIZATION_FAILED")
        })
    }
}

struct Test<'a> {
    operator: Operator<'a>,
    /// The id and the name of each schema that either cluster has registered.
    schemas: Vec<(u64, String)>,
    records: usize,
}

impl Test<'_> {
    /// Replaces the page's addresses. A command without one goes to `target`.
    fn direct(&mut self, target: &Site, addresses: &[(&'static str, &Site)]) {
        let bootstraps = addresses.iter().map(|(name, site)| (*name, site.admin.bootstrap.clone()));
        self.operator.addresses = bootstraps.collect();
        self.operator.addresses.push(("mirror create", FAST_CREATE.to_owned()));
        self.operator.target = target.admin.clone();
    }

    fn move_in_stages(&mut self, source: &Site, target: &Site) -> Result<()> {
        let page = &self.operator.page;
        let [grant, create, promote, fence, delete] = page.blocks("Moving from Kafka", "sh")?;
        let [stage] = page.blocks("Moving in stages", "sh")?;
        let (moved, staying) = TOPICS.split_at(2);
        self.direct(target, &[("kafka-1:9093", source)]);

        self.operator.follow(&grant)?;
        self.operator.follow(&create)?;
        self.operator.await_copying(&TOPICS)?;

        self.operator.follow(&stage)?;
        source.expect_fence(moved)?;
        self.use_topics(target, moved)?;
        self.use_topics(source, staying)?;

        for block in [promote, fence, delete] {
            self.operator.follow(&block)?;
        }
        source.expect_fence(&TOPICS)?;
        self.use_cluster(target)
    }

    /// Follows the way back up to the promotion. The old primary still has its topics, its schemas,
    /// and a right that the other cluster lacks.
    fn mirror_into(&mut self, primary: &Site, mirror: &str) -> Result<()> {
        let [empty, create, schemas, acls, revoke, _, _] =
            self.operator.page.blocks(WAY_BACK, "sh")?;
        primary.admin.run("acl add --allow former-app --operation read --topic orders")?;

        for block in [empty, create, schemas, acls] {
            self.operator.follow(&block)?;
        }
        self.operator.await_copying(&[&TOPICS[..], &["_schemas"]].concat())?;

        let dry_run = primary.admin.json(&format!("mirror promote {mirror} --dry-run"))?;
        let is_revoked_right =
            |obstacle: &Value| obstacle.as_str().is_some_and(|text| text.starts_with("local-acls"));
        ensure!(list(&dry_run["obstacles"]).any(is_revoked_right), "no right is named: {dry_run}");
        self.operator.follow(&revoke)
    }

    fn go_back(&mut self, primary: &Site, standby: &Site) -> Result<()> {
        let [_, _, _, _, _, promote, fence] = self.operator.page.blocks(WAY_BACK, "sh")?;
        self.direct(primary, &[("primary-1:9092", primary), ("standby-1:9092", standby)]);

        self.mirror_into(primary, "back")?;
        self.operator.follow(&promote)?;
        self.operator.follow(&fence)?;

        standby.expect_fence(&TOPICS)?;
        self.use_cluster(primary)
    }

    /// Turns the fenced cluster into the standby, and loses the primary until after the failover.
    fn fail_over(&mut self, primary: &mut Site, standby: &Site) -> Result<()> {
        self.direct(standby, &[("primary-1:9092", standby), ("standby-1:9092", &*primary)]);
        self.operator.addresses.push((" back ", " standby ".to_owned()));
        self.mirror_into(standby, "standby")?;
        wait::retry("the standby has all offsets and schemas", WAIT_MAX, || {
            let [expected, found] = [&primary.admin, &standby.admin].map(views::group_offsets);
            ensure_same("group offsets", expected?, found?)?;
            self.check_schemas(standby)
        })?;

        let [_, fail_over] = self.operator.page.blocks("Keeping a standby", "sh")?;
        self.direct(standby, &[("standby-1:9092", standby)]);
        primary.cluster.kill(&[1])?;
        for report in self.operator.follow_json(&fail_over)? {
            let is_whole =
                report["missing_records"] == 0 && report["is_comparison_complete"] == true;
            ensure!(is_whole, "the failover reports a loss: {report}");
        }
        self.operator.follow("ottla mirror delete standby")?;

        self.use_cluster(standby)?;
        primary.cluster.start()
    }

    /// The application uses all topics, and registers another schema.
    fn use_cluster(&mut self, site: &Site) -> Result<()> {
        self.use_topics(site, &TOPICS)?;

        let name = format!("Version{}", self.schemas.len());
        let schema = format!(r#"{{"type":"record","name":"{name}","fields":[]}}"#);
        let register = format!("schema register {name}-value - --output json");
        let registered = wait::retry("the registry takes a schema", WAIT_MAX, || {
            site.admin.run_with_input(&register, &schema)
        })?;
        self.schemas.push((number(&registered.parse::<Value>()?, "id")?, name));
        self.check_schemas(site)
    }

    /// Writes a record to each topic. It must be the next one that the topic's group reads.
    fn use_topics(&mut self, site: &Site, topics: &[&str]) -> Result<()> {
        for topic in topics {
            self.records += 1;
            let record = format!("record {}\n", self.records);
            site.application.run_with_input(&format!("produce {topic}"), &record)?;

            let consume = format!("consume {topic} --group {topic} --from-beginning -n 1");
            let read = site.application.run(&consume)?;
            ensure!(read == record, "the group of {topic} has read {read:?}, not {record:?}");
        }
        Ok(())
    }

    fn check_schemas(&self, site: &Site) -> Result<()> {
        for (id, name) in &self.schemas {
            let schema = site.admin.run(&format!("schema show --id {id}"))?;
            ensure!(schema.contains(name.as_str()), "id {id} was {name}, and is {schema}");
        }
        Ok(())
    }
}
