//! The control port: HTTP routes on loopback for the supervisor's actions. Every response is JSON.
//!
//! A page in the user's browser can reach loopback too. As in the console, the Host rule stops DNS
//! rebinding, and the Origin and Sec-Fetch-Site rules stop requests that a foreign page sends.

use std::{
    collections::BTreeMap,
    convert::Infallible,
    net::{Ipv4Addr, TcpListener},
    str::FromStr,
    sync::{Arc, Weak},
    time::Duration,
};

use anyhow::{Context as _, Result, bail, ensure};
use bytes::Bytes;
use http_body_util::Full;
use hyper::{
    HeaderMap, Method, Request, Response, StatusCode,
    header::{CONTENT_TYPE, HOST, HeaderValue, ORIGIN},
    http::request::Parts,
    server::conn::http1,
    service::service_fn,
};
use hyper_util::rt::{TokioIo, TokioTimer};
use protocol::{ApiKey, ErrorCode};
use serde_json::{Value, json};
use system_tokio::{runtime::Handle, task::spawn_blocking};

use super::{
    Supervisor,
    actions::{NodeAction, Refusal},
    proxy::accept_all,
    request_faults::{Effect, RequestFault},
};

/// The limits on a request's line and headers. A request has no body.
const REQUEST_BYTES_MAX: usize = 16 << 10;
const REQUEST_TIME_MAX: Duration = Duration::from_secs(10);

const ROUTES: &str = "GET /, GET /leader, POST /nodes, POST /nodes/ID/ACTION, \
                      POST /requests/API/EFFECT, POST /heal";

/// Serves the routes until the runtime ends. Returns their common prefix.
pub(super) fn serve(runtime: &Handle, supervisor: Weak<Supervisor>, token: &str) -> Result<String> {
    let listener =
        TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).context("opening the control port")?;
    let url = format!("http://{}/{token}", listener.local_addr()?);
    let token: Arc<str> = token.into();
    accept_all(runtime, listener, move |stream| {
        let (supervisor, token) = (supervisor.clone(), Arc::clone(&token));
        let service = service_fn(move |request: Request<_>| {
            let (supervisor, token) = (supervisor.upgrade(), Arc::clone(&token));
            let (head, _body) = request.into_parts();
            async move {
                let handling = spawn_blocking(move || handle(supervisor.as_deref(), &head, &token));
                let failed = |error| failure(StatusCode::INTERNAL_SERVER_ERROR, error);
                let (status, body) = handling.await.unwrap_or_else(failed);
                let mut response = Response::new(Full::new(Bytes::from(format!("{body}\n"))));
                *response.status_mut() = status;
                let json = HeaderValue::from_static("application/json");
                response.headers_mut().insert(CONTENT_TYPE, json);
                Ok::<_, Infallible>(response)
            }
        });
        async move {
            let _client_has_gone = http1::Builder::new()
                .keep_alive(false)
                .half_close(true)
                .max_buf_size(REQUEST_BYTES_MAX)
                .timer(TokioTimer::new())
                .header_read_timeout(REQUEST_TIME_MAX)
                .serve_connection(TokioIo::new(stream), service)
                .await;
        }
    })?;
    Ok(url)
}

fn handle(supervisor: Option<&Supervisor>, head: &Parts, token: &str) -> (StatusCode, Value) {
    if let Err(reason) = check_headers(&head.headers) {
        return failure(StatusCode::FORBIDDEN, reason);
    }
    let mut segments = head.uri.path().split('/').filter(|segment| !segment.is_empty());
    let Some(supervisor) = supervisor.filter(|_| segments.next() == Some(token)) else {
        return failure(StatusCode::FORBIDDEN, "use the whole control URL that ottla dev printed");
    };
    let query = form_urlencoded::parse(head.uri.query().unwrap_or_default().as_bytes());
    let query = Query(query.into_owned().collect());
    let command = Command::parse(&head.method, &Vec::from_iter(segments), query);
    match command.and_then(|command| command.run(supervisor)) {
        Ok(body) => (StatusCode::OK, body),
        Err(error) => {
            let status = match error.downcast_ref() {
                Some(Refusal::Invalid(_)) => StatusCode::BAD_REQUEST,
                Some(Refusal::NotFound(_)) => StatusCode::NOT_FOUND,
                Some(Refusal::Conflict(_)) => StatusCode::CONFLICT,
                None => StatusCode::INTERNAL_SERVER_ERROR,
            };
            failure(status, format_args!("{error:#}"))
        }
    }
}

fn failure(status: StatusCode, error: impl ToString) -> (StatusCode, Value) {
    (status, json!({"error": error.to_string()}))
}

fn check_headers(headers: &HeaderMap) -> Result<(), &'static str> {
    let mut hosts = headers.get_all(HOST).iter();
    let (Some(Ok(authority)), None) = (hosts.next().map(HeaderValue::to_str), hosts.next()) else {
        return Err("the request needs exactly one Host header");
    };
    // The port may be any, because a tunnel changes it.
    let host = authority.rsplit_once(':').filter(|(_, port)| port.parse::<u16>().is_ok());
    let host = host.map_or(authority, |(host, _)| host);
    if !["127.0.0.1", "localhost"].iter().any(|own| host.eq_ignore_ascii_case(own)) {
        return Err("the Host header must name 127.0.0.1 or localhost");
    }
    let own_origin = format!("http://{authority}");
    if headers.get_all(ORIGIN).iter().any(|origin| *origin != own_origin) {
        return Err("requests from another origin are refused");
    }
    // `none` is an address that the user typed.
    match headers.get_all("sec-fetch-site").iter().all(|it| it == "same-origin" || it == "none") {
        true => Ok(()),
        false => Err("requests from another site are refused"),
    }
}

#[derive(Debug, PartialEq, Eq)]
enum Command {
    Status,
    Leader { topic: String, partition: i32 },
    AddNode,
    Node(NodeAction, u16),
    Requests(RequestFault),
    Heal,
}

impl Command {
    fn parse(method: &Method, path: &[&str], mut query: Query) -> Result<Self> {
        let command = match (method.as_str(), path) {
            ("GET", []) => Self::Status,
            ("GET", ["leader"]) => Self::Leader {
                topic: query.require("topic")?,
                partition: query.take("partition")?.unwrap_or(0),
            },
            ("POST", ["nodes"]) => Self::AddNode,
            ("POST", ["nodes", id, action]) => {
                let id = id.parse().map_err(|_| Refusal::NotFound(format!("no node {id:?}")))?;
                let Some((_, action)) = NodeAction::NAMES.iter().find(|(name, _)| name == action)
                else {
                    let names = NodeAction::NAMES.map(|(name, _)| name).join(", ");
                    bail!(Refusal::NotFound(format!("no action {action:?}: use one of {names}")));
                };
                Self::Node(*action, id)
            }
            ("POST", ["requests", api, effect]) => {
                Self::Requests(request_fault(api, effect, &mut query)?)
            }
            ("POST", ["heal"]) => Self::Heal,
            _ => bail!(Refusal::NotFound(format!("no such route: use one of {ROUTES}"))),
        };
        if let Some(name) = query.0.keys().next() {
            bail!(Refusal::Invalid(format!("this route has no parameter {name:?}")));
        }
        Ok(command)
    }

    fn run(self, supervisor: &Supervisor) -> Result<Value> {
        match self {
            Self::Status => {}
            Self::Leader { topic, partition } => {
                return Ok(json!({"node": supervisor.leader(&topic, partition)?}));
            }
            Self::AddNode => {
                let id = supervisor.add_node()?;
                supervisor.note(id, "added on request".to_owned());
                return Ok(json!({"node": id}));
            }
            Self::Node(action, id) => {
                supervisor.apply(action, id)?;
                supervisor.note(id, format!("{action} on request"));
            }
            Self::Requests(fault) => {
                let text = fault.to_string();
                supervisor.faults().network.requests.add(fault)?;
                supervisor.note(None, text);
            }
            Self::Heal => {
                supervisor.heal()?;
                supervisor.note(None, "all faults have ended".to_owned());
            }
        }
        Ok(supervisor.status())
    }
}

fn request_fault(api: &str, effect: &str, query: &mut Query) -> Result<RequestFault> {
    let Some(&api) = ApiKey::ALL.iter().find(|key| key.name().eq_ignore_ascii_case(api)) else {
        bail!(Refusal::NotFound(format!("no API {api:?}: use Kafka's name, such as OffsetCommit")));
    };
    let effect = match effect {
        "lose" => Effect::Lose,
        "delay" => Effect::Delay(Duration::from_millis(query.require::<u32>("ms")?.into())),
        "fail" => Effect::Fail(error_code(&query.require::<String>("error")?)?),
        _ => bail!(Refusal::NotFound(format!("no effect {effect:?}: use lose, delay or fail"))),
    };
    let count = query.take("count")?.unwrap_or(1);
    ensure!(count > 0, Refusal::Invalid("count must be at least 1".to_owned()));
    Ok(RequestFault { api, effect, count, client_id: query.take("client_id")? })
}

/// Parses Kafka's name of an error, or its number.
fn error_code(text: &str) -> Result<ErrorCode, Refusal> {
    let named = ErrorCode::ALL.iter().find(|code| code.to_string().eq_ignore_ascii_case(text));
    let code = named.copied().or_else(|| text.parse::<i16>().ok().map(ErrorCode::from));
    code.filter(|code| !code.is_none()).ok_or_else(|| {
        let example = ErrorCode::NotEnoughReplicas;
        Refusal::Invalid(format!(
            "no error {text:?}: use Kafka's number or name, such as {example}"
        ))
    })
}

/// The parameters that no route has taken yet.
struct Query(BTreeMap<String, String>);

impl Query {
    fn take<T: FromStr>(&mut self, name: &str) -> Result<Option<T>, Refusal> {
        let parse = |text: String| {
            text.parse().map_err(|_| Refusal::Invalid(format!("{name} cannot be {text:?}")))
        };
        self.0.remove(name).map(parse).transpose()
    }

    fn require<T: FromStr>(&mut self, name: &str) -> Result<T, Refusal> {
        self.take(name)?.ok_or_else(|| Refusal::Invalid(format!("the parameter {name} is missing")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Result<Command, String> {
        let (method, target) = line.split_once(" /").unwrap();
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let query = Query(form_urlencoded::parse(query.as_bytes()).into_owned().collect());
        let path = Vec::from_iter(path.split_terminator('/'));
        Command::parse(&method.parse().unwrap(), &path, query).map_err(|error| error.to_string())
    }

    #[test]
    fn error_is_given_by_name_or_by_number() {
        for error in ["NOT_ENOUGH_REPLICAS", "not_enough_replicas", "19"] {
            let command = parse(&format!("POST /requests/produce/fail?error={error}&count=3"));
            let (api, effect) = (ApiKey::Produce, Effect::Fail(ErrorCode::NotEnoughReplicas));
            let fault = RequestFault { api, effect, count: 3, client_id: None };
            assert_eq!(command, Ok(Command::Requests(fault)));
        }
    }

    #[test]
    fn mistake_is_named() {
        for (line, expected) in [
            ("GET /nodes/1/kill", "no such route"),
            ("POST /nodes/one/kill", "no node \"one\""),
            ("POST /nodes/1/explode", "use one of kill, stop, start,"),
            ("POST /nodes/1/kill?count=2", "no parameter \"count\""),
            ("POST /requests/Commit/lose", "no API \"Commit\""),
            ("POST /requests/Fetch/drop", "use lose, delay or fail"),
            ("POST /requests/Fetch/delay", "the parameter ms is missing"),
            ("POST /requests/Fetch/delay?ms=-1", "ms cannot be \"-1\""),
            ("POST /requests/Fetch/lose?count=0", "at least 1"),
            ("POST /requests/Fetch/fail?error=0", "no error \"0\""),
        ] {
            let error = parse(line).unwrap_err();
            assert!(error.contains(expected), "{line}: {error}");
        }
    }

    #[test]
    fn foreign_host_origin_and_site_are_refused() {
        let is_served = |headers: &[(&'static str, &'static str)]| {
            let headers = headers
                .iter()
                .map(|(name, value)| (name.parse().unwrap(), HeaderValue::from_static(value)));
            check_headers(
                &headers.collect::<Vec<(hyper::header::HeaderName, _)>>().into_iter().collect(),
            )
            .is_ok()
        };
        let own = ("host", "127.0.0.1:80");
        assert!(is_served(&[own]) && is_served(&[("host", "LOCALHOST")]));
        assert!(is_served(&[own, ("origin", "http://127.0.0.1:80"), ("sec-fetch-site", "none")]));
        for headers in [
            &[][..],
            &[own, own],
            &[("host", "example.com:80")],
            &[("host", "localhost.example.com")],
            &[("host", "localhost:80@example.com")],
            &[own, ("origin", "http://example.com")],
            &[own, ("origin", "http://127.0.0.1:81")],
            &[own, ("origin", "null")],
            &[own, ("sec-fetch-site", "cross-site")],
        ] {
            assert!(!is_served(headers), "{headers:?}");
        }
    }
}
