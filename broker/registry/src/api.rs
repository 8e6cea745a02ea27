//! The routes of Confluent's REST API.

mod compatibility;
mod deletion;
mod lookup;
mod offered;
mod reads;
mod registration;
mod settings;

use bytes::Bytes;
use percent_encoding::percent_decode_str;
use serde_json::{Value, json};

use crate::{
    Code, Error, RawRecord, Registry,
    error::{Result, refuse, require},
    json::{Json, well_formed},
    limits::{Budget, FIELDS_BYTES_MAX, Work},
    subject::{self, DEFAULT_CONTEXT, qualify},
};

/// The right that a request needs on a subject.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Right {
    Describe,
    Read,
    Write,
    Delete,
    DescribeConfigs,
    AlterConfigs,
}

/// Whether the user has a right on a topic, or without one, on the cluster.
pub type Access<'a> = &'a dyn Fn(Right, Option<&str>) -> bool;

#[derive(Clone, Debug)]
pub struct Request {
    method: String,
    /// From a prefix `/contexts/NAME` of the path.
    context: Option<String>,
    path: Vec<String>,
    query: Vec<(String, String)>,
    body: Bytes,
    cluster_id: String,
}

/// The outcome of a request that is not refused.
#[derive(Debug)]
pub struct Decision {
    /// Each prefix of them leaves a sound state.
    pub records: Vec<RawRecord>,
    /// The body of the response.
    pub response: String,
}

impl Request {
    /// `target` is the path with the query.
    pub fn new(method: &str, target: &str, body: Bytes) -> Self {
        let decode = |text: &str| percent_decode_str(text).decode_utf8_lossy().into_owned();
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let mut path: Vec<_> = path.split('/').filter(|it| !it.is_empty()).map(decode).collect();
        let context = (path.len() > 2 && path[0] == "contexts")
            .then(|| path.drain(..2).next_back())
            .flatten();
        let context =
            context.map(|it| format!(".{}", it.trim_matches(':').trim_start_matches('.')));
        let query = query
            .split('&')
            .filter_map(|it| it.split_once('='))
            .map(|(name, value)| (decode(name), decode(&value.replace('+', " "))));
        Self {
            method: method.to_owned(),
            context,
            path,
            query: query.collect(),
            body,
            cluster_id: String::new(),
        }
    }

    /// Sets the id that `/v1/metadata/id` reports.
    #[must_use]
    pub fn in_cluster(self, cluster_id: &str) -> Self {
        Self { cluster_id: cluster_id.to_owned(), ..self }
    }

    /// Whether a success from an older state is as good: an id or a GUID keeps its schema.
    pub fn is_timeless(&self) -> bool {
        let is_by_id =
            self.path.len() == 3 && self.path[0] == "schemas" && !self.flag("fetchMaxId");
        self.method == "GET"
            && (is_by_id || self.path.first().is_none_or(|it| it == "associations" || it == "v1"))
    }

    /// Whether it parses no schema, and lists none.
    pub fn is_cheap(&self) -> bool {
        self.is_timeless() && self.parameter("format").is_none()
    }

    /// Whether a second attempt has the outcome of the first. A deletion of `latest` would take another version.
    pub fn is_repeatable(&self) -> bool {
        self.method != "DELETE"
    }

    fn parameter(&self, name: &str) -> Option<&str> {
        self.query.iter().rfind(|(key, _)| key == name).map(|(_, value)| value.as_str())
    }

    /// The values of a parameter that may repeat.
    fn parameters<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        self.query.iter().filter(move |(key, _)| key == name).map(|(_, value)| value.as_str())
    }

    fn flag(&self, name: &str) -> bool {
        self.parameter(name).is_some_and(|it| it.eq_ignore_ascii_case("true"))
    }

    fn qualify(&self, subject: &str) -> String {
        qualify(self.context.as_deref().unwrap_or(DEFAULT_CONTEXT), subject)
    }

    fn json(&self) -> Result<Value> {
        let malformed = |reason: String| {
            Code::BadRequest.error(format!("the body is no JSON object: {reason}"))
        };
        let text = str::from_utf8(&self.body).map_err(|error| malformed(error.to_string()))?;
        let text = text.strip_prefix('\u{feff}').unwrap_or(text);

        // The size is checked before any tree is built.
        if text.len() > FIELDS_BYTES_MAX {
            let schema_bytes = match well_formed(text).and_then(Json::parse).map_err(malformed)? {
                Json::Object(members) => members
                    .iter()
                    .find(|(key, value)| key == "schema" && value.starts_with('"'))
                    .map_or(0, |(_, value)| value.len()),
                _ => 0,
            };
            require!(
                text.len() - schema_bytes <= FIELDS_BYTES_MAX,
                TooLarge,
                "the metadata, rules and other fields beside the schema exceed {FIELDS_BYTES_MAX} bytes"
            );
        }

        serde_json::from_str(text).map(Value::Object).map_err(|error| malformed(error.to_string()))
    }

    /// The items that `offset` and `limit` select.
    fn page<T>(&self, items: impl IntoIterator<Item = T>) -> impl Iterator<Item = T> {
        let number = |name| self.parameter(name)?.parse().ok();
        items
            .into_iter()
            .skip(number("offset").unwrap_or(0))
            .take(number("limit").filter(|it| *it > 0).unwrap_or(usize::MAX))
    }
}

/// One request at work.
struct Call<'a> {
    registry: &'a Registry,
    request: &'a Request,
    access: Access<'a>,
    work: &'a Work,
    records: Vec<RawRecord>,
}

impl Registry {
    /// Decides with the default work, which nothing cancels.
    pub fn decide(
        &self,
        request: &Request,
        access: Access<'_>,
    ) -> std::result::Result<Decision, Error> {
        self.decide_within(request, access, &Work::default())
    }

    /// It may compute for many seconds, unless `work` is brief or is cancelled.
    pub fn decide_within(
        &self,
        request: &Request,
        access: Access<'_>,
        work: &Work,
    ) -> std::result::Result<Decision, Error> {
        let mut call = Call { registry: self, request, access, work, records: Vec::new() };
        let routed = call.route();
        // No answer counts that was reached without the work that it needed.
        work.spend(0)?;

        let response = match routed? {
            Value::String(text) => text,
            json => json.to_string(),
        };
        let mut records = call.records;
        if !records.is_empty() {
            records = [self.id_conflict_tombstones(), records].concat();
        }
        Ok(Decision { records, response })
    }
}

impl Call<'_> {
    /// The budget for one step on one schema, or for one pair.
    fn budget(&self) -> Budget {
        Budget::new(self.work)
    }

    /// A string is the response's text itself.
    fn route(&mut self) -> Result<Value> {
        let request = self.request;
        let path: Vec<_> = request.path.iter().map(String::as_str).collect();
        match (request.method.as_str(), &path[..]) {
            ("GET" | "POST", []) => Ok(json!({})),
            ("GET", ["schemas", "types"]) => Ok(json!(["JSON", "PROTOBUF", "AVRO"])),
            ("GET", ["associations", _, _, ..]) => Ok(json!([])),
            ("GET", ["v1", "metadata", "id"]) => {
                let clusters = json!({
                    "kafka-cluster": request.cluster_id,
                    "schema-registry-cluster": "schema-registry",
                });
                Ok(json!({ "scope": { "path": [], "clusters": clusters } }))
            }
            ("GET", ["v1", "metadata", "version"]) => {
                Ok(json!({ "version": env!("CARGO_PKG_VERSION"), "commitId": "unknown" }))
            }
            ("GET", ["contexts"]) => Ok(self.list_contexts()),
            ("GET", ["schemas"]) => self.list_schemas(),
            ("GET", ["schemas", "ids", id, rest @ ..]) => self.read_by_id(id, rest),
            ("GET", ["schemas", "guids", guid, rest @ ..]) => self.read_by_guid(guid, rest),
            ("GET", ["subjects"]) => Ok(self.list_subjects()),
            ("GET", ["subjects", name, "versions"]) => {
                self.list_versions(&self.subject(name, Right::Describe)?)
            }
            ("GET", ["subjects", name, "versions", version, rest @ ..]) => {
                self.read_version(&self.subject(name, Right::Read)?, version, rest)
            }
            ("GET", ["subjects", name, "metadata"]) => {
                self.look_up_by_metadata(&self.subject(name, Right::Read)?)
            }
            ("POST", ["subjects", name]) => self.look_up(&self.subject(name, Right::Read)?),
            ("POST", ["subjects", name, "versions"]) => {
                self.register(&self.subject(name, Right::Write)?)
            }
            ("POST", ["compatibility", "subjects", name, "versions", version @ ..])
                if version.len() <= 1 =>
            {
                self.test_compatibility(&self.subject(name, Right::Read)?, version.first().copied())
            }
            ("DELETE", ["subjects", name]) => {
                self.delete_subject(&self.subject(name, Right::Delete)?)
            }
            ("DELETE", ["subjects", name, "versions", version]) => {
                self.delete_version(&self.subject(name, Right::Delete)?, version)
            }
            (method @ ("GET" | "PUT" | "DELETE"), [kind @ ("config" | "mode"), scope @ ..])
                if scope.len() <= 1 =>
            {
                self.setting(method, kind, &request.qualify(scope.first().unwrap_or(&"")))
            }
            _ => self.no_route(),
        }
    }

    fn no_route<T>(&self) -> Result<T> {
        refuse!(
            NoRoute,
            "there is no route {} /{}",
            self.request.method,
            self.request.path.join("/")
        )
    }

    /// The subject of a path, or the one that it is an alias of.
    fn subject(&self, name: &str, right: Right) -> Result<String> {
        let subject = self.registry.aliased(self.request.qualify(name));
        self.authorize(right, &subject).map(|()| subject)
    }

    /// Producers look schemas up, so they may read them.
    fn may(&self, right: Right, subject: &str) -> bool {
        let has = |right| (self.access)(right, subject::topic(subject));
        right == Right::Read && has(Right::Write) || has(right)
    }

    fn authorize(&self, right: Right, subject: &str) -> Result {
        let resource = || {
            subject::topic(subject)
                .map_or_else(|| "the cluster".to_owned(), |topic| format!("the topic {topic}"))
        };
        require!(
            self.may(right, subject),
            Forbidden,
            "this needs the right {right:?} on {}",
            resource()
        );
        Ok(())
    }
}
