//! Calls a single node by the rows, on each listener and at each version that it advertises.
//!
//! Every set of rights has a user of its own, so the ACLs never change during a run. All refusals
//! come first, and must leave the cluster as it was.

use std::collections::{BTreeMap, BTreeSet, btree_map::Entry};

use bytes::Bytes;
use protocol::{
    ApiKey, ErrorCode,
    api::{
        api_versions::ApiVersionsRequest, describe_metadata::DescribeMetadataRequest,
        list_offsets::LATEST, sasl_handshake::SaslHandshakeRequest,
    },
};
use tokio::time::timeout;

use super::{
    requests,
    row::{Granted, Listener, Refusal, Right, Row},
    rows,
    support::{acl_count, contains, grant},
    world::{self, TOPIC, World},
};
use crate::{
    client::{Client, RESPONSE_TIME_MAX},
    security_fixture::{ADMIN, AUTHORIZER, password_of, plain_jaas},
};

const AUTHORIZATION_ERRORS: [ErrorCode; 5] = [
    ErrorCode::TopicAuthorizationFailed,
    ErrorCode::GroupAuthorizationFailed,
    ErrorCode::ClusterAuthorizationFailed,
    ErrorCode::TransactionalIdAuthorizationFailed,
    ErrorCode::DelegationTokenAuthorizationFailed,
];

/// The APIs that only Kafka's controller advertises. Its Fetch is Raft's, and it has no handler for
/// the other two.
const ON_KAFKAS_CONTROLLER: [ApiKey; 3] =
    [ApiKey::Fetch, ApiKey::DescribeDelegationToken, ApiKey::DescribeUserScramCredentials];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Server {
    Ottla,
    Kafka,
}

#[derive(Debug, Default)]
pub(super) struct Report {
    pub(super) mismatches: Vec<String>,
    pub(super) called: BTreeSet<ApiKey>,
    pub(super) checks: usize,
}

/// The user of each set of rights that the rows need.
fn users() -> BTreeMap<Vec<Right>, String> {
    let mut sets = BTreeSet::from([Vec::new()]);
    for row in rows::all(&World::missing()) {
        let missing = (0..row.needs.len()).map(Some).chain([None]);
        sets.extend(missing.map(|missing| row.rights_without(missing)));
    }
    sets.into_iter().zip(0..).map(|(rights, number)| (rights, format!("user{number}"))).collect()
}

/// The settings beyond the security fixture's, for Ottla and for Kafka.
pub(super) fn settings() -> Vec<String> {
    let users = users().into_values().map(|it| format!(" user_{it}=\"{}\"", password_of(&it)));
    let jaas = format!("{}{};", plain_jaas().trim_end_matches(';'), users.collect::<String>());
    let mut settings = vec![
        format!("listener.name.broker.plain.sasl.jaas.config={jaas}"),
        format!("listener.name.controller.plain.sasl.jaas.config={jaas}"),
    ];
    let fixed = [
        AUTHORIZER,
        "connection.failed.authentication.delay.ms=0",
        "delegation.token.secret.key=the key of the permission table",
        "offsets.topic.num.partitions=1",
        "transaction.state.log.num.partitions=1",
        "group.consumer.session.timeout.ms=900000",
        "group.consumer.max.session.timeout.ms=900000",
        "share.coordinator.state.topic.num.partitions=1",
        "share.coordinator.state.topic.replication.factor=1",
        "share.coordinator.state.topic.min.isr=1",
        "group.share.session.timeout.ms=900000",
        "group.share.max.session.timeout.ms=900000",
        "group.streams.session.timeout.ms=900000",
        "group.streams.max.session.timeout.ms=900000",
    ];
    settings.extend(fixed.map(str::to_owned));
    settings
}

/// `ports` are those of the broker listener and of the controller listener.
pub(super) async fn run(server: Server, ports: [u16; 2]) -> Report {
    let mut admin = Client::connect_as(ports[0], ADMIN).await;
    let world = World::create(&mut admin).await;
    let users = users();
    let acls =
        users.iter().flat_map(|(rights, user)| rights.iter().map(|it| world::acl(user, *it)));
    grant(&mut admin, acls.collect()).await;

    let (rows, missing) = (rows::all(&world), rows::all(&World::missing()));
    let mut cases = Vec::new();
    for (listener, port) in [Listener::Broker, Listener::Controller].into_iter().zip(ports) {
        let advertised = Client::connect(port).await.call(0, &ApiVersionsRequest::default()).await;
        for (row, missing) in rows.iter().zip(&missing) {
            let api = advertised.api_keys.iter().find(|api| api.api_key == row.key as i16);
            let Some(api) = api.filter(|_| row.listener.is_none_or(|own| own == listener)) else {
                continue;
            };
            let differs = row.differs_from_kafka
                || (listener == Listener::Controller && ON_KAFKAS_CONTROLLER.contains(&row.key));
            if server == Server::Ottla || !differs {
                let versions = row.versions.clone();
                let versions =
                    versions.filter(|it| (api.min_version..=api.max_version).contains(it));
                cases.extend(versions.map(|version| Case {
                    row,
                    missing,
                    listener,
                    port,
                    version,
                }));
            }
        }
    }

    let mut runner =
        Runner { world: &world, users, connections: BTreeMap::new(), report: Report::default() };
    let before = state(server, &mut admin, &world).await;
    for case in &cases {
        runner.without_login(case).await;
        runner.without_rights(case).await;
    }
    if state(server, &mut admin, &world).await != before {
        runner.report.mismatches.push("a refused request has changed the cluster".to_owned());
    }
    for case in cases.iter().filter(|case| case.row.granted != Granted::BeforeLogin) {
        runner.with_rights(case).await;
    }
    runner.report
}

/// The things that the rows' requests change.
async fn state(server: Server, admin: &mut Client, world: &World) -> String {
    let records = match server {
        Server::Ottla => admin.call(0, &DescribeMetadataRequest::default()).await.records,
        Server::Kafka => Vec::new(),
    };
    let end = admin.list_offset(7, &world.topic, LATEST).await.offset;
    let offsets = admin.call(8, &requests::offsets(world.group, None)).await;
    format!("{records:?} {end:?} {offsets:?} {}", acl_count(admin).await)
}

struct Case<'a> {
    row: &'a Row,
    /// The same row for names that do not exist.
    missing: &'a Row,
    listener: Listener,
    port: u16,
    version: i16,
}

/// A response, and the errors in it.
struct Response {
    frame: Bytes,
    errors: Vec<ErrorCode>,
}

struct Runner<'a> {
    world: &'a World,
    users: BTreeMap<Vec<Right>, String>,
    connections: BTreeMap<(u16, Vec<Right>), Client>,
    report: Report,
}

impl Runner<'_> {
    async fn without_login(&mut self, case: &Case<'_>) {
        let mut client = Client::connect(case.port).await;
        if case.row.key == ApiKey::SaslAuthenticate {
            client.call(1, &SaslHandshakeRequest { mechanism: "PLAIN".to_owned() }).await;
        }
        let response = exchange(&mut client, case.row, case.version, &mut self.report).await;
        let errors = response.as_ref().map(|response| response.errors.as_slice());
        let is_right = match case.row.granted {
            Granted::BeforeLogin => errors.is_some_and(<[_]>::is_empty),
            Granted::Succeeds | Granted::MayFail => errors.is_none(),
        };
        self.record(case, "without a login", is_right, response.as_ref());
    }

    async fn without_rights(&mut self, case: &Case<'_>) {
        let Case { row, missing, version, .. } = *case;
        let Some(&(_, first)) = row.needs.first() else { return };
        let response = self.call(case, row, Vec::new()).await;
        let is_right = response.as_ref().is_some_and(|it| self.is_refusal(row, first, it));
        self.record(case, "without rights", is_right, response.as_ref());
        let request = (row.encode)(version);
        let is_silent = response.as_ref().is_none_or(|it| !self.reveals(&request, &it.frame));
        self.record(case, "without rights, reveals a name or an id", is_silent, response.as_ref());

        if let Refusal::Error(error) = first {
            let response = self.call(case, missing, Vec::new()).await;
            // An id that does not exist has no name to authorize.
            let is_by_id = contains(&request, &self.world.topic.id.0);
            let is_right = response.as_ref().is_some_and(|it| {
                it.errors == [error] || (is_by_id && it.errors == [ErrorCode::UnknownTopicId])
            });
            self.record(case, "without rights, for missing names", is_right, response.as_ref());
        }
        if row.needs.len() == 1 {
            return;
        }
        for (index, &(right, refusal)) in row.needs.iter().enumerate() {
            let response = self.call(case, row, row.rights_without(Some(index))).await;
            let is_right = response.as_ref().is_some_and(|it| self.is_refusal(row, refusal, it));
            self.record(case, &format!("without {right}"), is_right, response.as_ref());
        }
    }

    async fn with_rights(&mut self, case: &Case<'_>) {
        let row = case.row;
        let response = self.call(case, row, row.rights_without(None)).await;
        let is_right = response.as_ref().is_some_and(|response| {
            let is_listed = |(_, refusal): &(Right, Refusal)| match refusal {
                Refusal::Omits(name) => self.names(&response.frame, name),
                Refusal::Error(_) => true,
            };
            is_granted(row, response) && row.needs.iter().all(is_listed)
        });
        self.record(case, "with exactly its rights", is_right, response.as_ref());
    }

    fn is_refusal(&self, row: &Row, refusal: Refusal, response: &Response) -> bool {
        match refusal {
            Refusal::Error(error) => response.errors == [error],
            Refusal::Omits(name) => is_granted(row, response) && !self.names(&response.frame, name),
        }
    }

    /// Whether a response has a name, or the id that stands for it.
    fn names(&self, frame: &[u8], name: &str) -> bool {
        contains(frame, name.as_bytes())
            || (name == TOPIC && contains(frame, &self.world.topic.id.0))
    }

    /// Whether a response has a name or an id that its request did not have.
    fn reveals(&self, request: &[u8], response: &[u8]) -> bool {
        let World { topic, group, consumer_group, share_group, streams_group, transaction } =
            self.world;
        let names = [
            topic.name.as_str(),
            *group,
            *consumer_group,
            *share_group,
            *streams_group,
            *transaction,
        ]
        .map(str::as_bytes);
        let mut hidden = names.into_iter().chain([&topic.id.0[..]]);
        hidden.any(|it| contains(response, it) && !contains(request, it))
    }

    /// Returns `None` if the connection closes.
    async fn call(&mut self, case: &Case<'_>, row: &Row, rights: Vec<Right>) -> Option<Response> {
        let (user, key) = (&self.users[&rights], (case.port, rights.clone()));
        let client = match self.connections.entry(key) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => entry.insert(Client::connect_as(case.port, user).await),
        };
        let response = exchange(client, row, case.version, &mut self.report).await;
        if response.is_none() {
            self.connections.remove(&(case.port, rights));
        }
        response
    }

    fn record(&mut self, case: &Case<'_>, how: &str, is_right: bool, response: Option<&Response>) {
        let Case { row, listener, version, .. } = case;
        self.report.called.insert(row.key);
        self.report.checks += 1;
        if !is_right {
            let got = response.map_or_else(|| "closed".to_owned(), |it| format!("{:?}", it.errors));
            let (api, name) = (row.key.name(), row.case);
            self.report
                .mismatches
                .push(format!("{api} v{version} ({name}) {listener:?} {how}: {got}"));
        }
    }
}

fn is_granted(row: &Row, response: &Response) -> bool {
    let is_tolerated =
        |error| row.granted == Granted::MayFail && !AUTHORIZATION_ERRORS.contains(error);
    response.errors.iter().all(is_tolerated)
}

/// Returns `None` if the connection closes, or stays silent, which is a mismatch.
async fn exchange(
    client: &mut Client,
    row: &Row,
    version: i16,
    report: &mut Report,
) -> Option<Response> {
    client.send_frame(&(row.encode)(version)).await;
    let frame = timeout(RESPONSE_TIME_MAX, client.read_frame()).await.unwrap_or_else(|_| {
        report.mismatches.push(format!("{} v{version} ({}): silence", row.key.name(), row.case));
        None
    })?;
    Some(Response { errors: (row.errors)(frame.clone(), version), frame })
}
