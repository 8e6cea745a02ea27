//! Requests to the registry's servers, and the meaning of their responses.

use std::{
    sync::atomic::{AtomicUsize, Ordering},
    time::{Duration, Instant},
};

use protocol::api::call_registry::{CallRegistryRequest, CallRegistryResponse};
use serde::{Deserialize, de::DeserializeOwned};
use ureq::Agent;

use super::{
    Clock, RegistrySettings,
    settings::{Login, Server},
};
use crate::{Error, excerpt::excerpt, limits::SCHEMA_BYTES_MAX};

/// The size of a response, in which the schema is an escaped string.
const RESPONSE_BYTES_MAX: u64 = 4 * SCHEMA_BYTES_MAX as u64;

/// The same for a list.
const LIST_BYTES_MAX: u64 = 64 << 20;

const ACCEPT: &str = "application/vnd.schemaregistry.v1+json, application/json";

/// The reason that a lookup has failed, with a complete message.
#[derive(Clone, Debug)]
pub(super) enum Failure {
    Missing(String),
    /// The schema exists, and will never compile.
    Unusable(String),
    /// The login lacks the right to this schema, and may have it to others.
    Forbidden(String),
    /// Any other request would probably fail too.
    Outage(String),
}

impl Failure {
    pub(super) fn unusable(name: &str, reason: &str) -> Self {
        Self::Unusable(format!("{name} cannot be used: {reason}"))
    }
}

impl From<Failure> for Error {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::Missing(message) | Failure::Unusable(message) => Self::Schema(message),
            Failure::Forbidden(message) | Failure::Outage(message) => Self::Registry(message),
        }
    }
}

#[derive(Deserialize)]
struct ErrorBody {
    error_code: u32,
    message: String,
}

/// Sends a request to the cluster's registry within a timeout. An error is the reason that there is no response.
pub type Transport =
    dyn Fn(CallRegistryRequest, Duration) -> Result<CallRegistryResponse, String> + Send + Sync;

enum Channel {
    Http(Agent),
    Cluster(Box<Transport>),
}

/// The status and the body.
type Response = Result<(u16, Result<Vec<u8>, ureq::Error>), ureq::Error>;

pub(super) struct Http {
    channel: Channel,
    pub(super) servers: Vec<Server>,
    /// The index of the server that responded last. It is tried first.
    current: AtomicUsize,
    pub(super) clock: Clock,
}

impl Http {
    pub(super) fn new(settings: RegistrySettings, clock: Clock) -> Result<Self, Error> {
        let config = Agent::config_builder()
            .proxy(None)
            .max_redirects(0)
            .http_status_as_error(false)
            .user_agent("ottla")
            .accept(ACCEPT)
            .build();
        let agent = tls::http_agent(config, settings.connector()?);
        Ok(Self {
            channel: Channel::Http(agent),
            servers: settings.servers,
            current: AtomicUsize::new(0),
            clock,
        })
    }

    pub(super) fn over(transport: Box<Transport>, clock: Clock) -> Self {
        let servers = vec![Server { url: "the cluster".to_owned(), login: None }];
        Self { channel: Channel::Cluster(transport), servers, current: AtomicUsize::new(0), clock }
    }

    /// `name` is the resource's name in messages.
    pub(super) fn get<T: DeserializeOwned>(
        &self,
        path: &str,
        name: &str,
        deadline: Instant,
    ) -> Result<T, Failure> {
        self.try_servers(name, deadline, |server, timeout| {
            parse(
                server,
                &read(
                    server,
                    name,
                    self.send(server, ["GET", path, ""], timeout, RESPONSE_BYTES_MAX),
                )?,
            )
        })
    }

    /// A refusal of the request is a result.
    pub(super) fn call<T: DeserializeOwned>(
        &self,
        method: &str,
        path: &str,
        body: &str,
        deadline: Instant,
    ) -> Result<(u16, T), Failure> {
        self.try_servers(path, deadline, |server, timeout| {
            match self.send(server, [method, path, body], timeout, LIST_BYTES_MAX) {
                Ok((status @ (400 | 403..500), Ok(body))) => Ok((status, parse(server, &body)?)),
                response => Ok((200, parse(server, &read(server, path, response)?)?)),
            }
        })
    }

    fn send(
        &self,
        server: &Server,
        [method, path, body]: [&str; 3],
        timeout: Duration,
        bytes_max: u64,
    ) -> Response {
        let agent = match &self.channel {
            Channel::Http(agent) => agent,
            Channel::Cluster(transport) => {
                let request = CallRegistryRequest {
                    method: method.to_owned(),
                    target: path.to_owned(),
                    body: body.to_owned().into(),
                    principal: None,
                    client_host: String::new(),
                };
                let response = transport(request, timeout).map_err(std::io::Error::other)?;
                return Ok((response.status, Ok(response.body.into())));
            }
        };
        let mut request =
            ureq::http::Request::builder().method(method).uri(format!("{}{path}", server.url));
        if let Some(Login { scheme, credentials, .. }) = &server.login {
            request = request.header("authorization", format!("{scheme} {}", credentials.expose()));
        }
        let mut response = match body {
            "" => agent.run(
                agent.configure_request(request.body(())?).timeout_global(Some(timeout)).build(),
            ),
            _ => agent.run(
                agent
                    .configure_request(
                        request.header("content-type", "application/json").body(body)?,
                    )
                    .timeout_global(Some(timeout))
                    .build(),
            ),
        }?;
        Ok((
            response.status().as_u16(),
            response.body_mut().with_config().limit(bytes_max).read_to_vec(),
        ))
    }

    /// Tries the servers in turn until one responds.
    fn try_servers<T>(
        &self,
        name: &str,
        deadline: Instant,
        attempt: impl Fn(&Server, Duration) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let (first, count) = (self.current.load(Ordering::Relaxed), self.servers.len());
        let mut outages = Vec::new();
        for tried in 0..count {
            let index = (first + tried) % count;
            // A silent server must leave time for the others.
            let share = u32::try_from(count - tried).unwrap_or(u32::MAX);
            let timeout = deadline.saturating_duration_since((self.clock)()) / share;
            if timeout.is_zero() {
                outages.push(format!("the registry is too slow: no time is left to read {name}"));
                break;
            }
            match attempt(&self.servers[index], timeout) {
                Err(Failure::Outage(message)) => outages.push(message),
                result => {
                    self.current.store(index, Ordering::Relaxed);
                    return result;
                }
            }
        }
        Err(Failure::Outage(outages.join("; ")))
    }
}

/// The parser's error may quote the response, so it is left out.
fn parse<T: DeserializeOwned>(server: &Server, body: &[u8]) -> Result<T, Failure> {
    serde_json::from_slice(body).map_err(|_| {
        outage(server, "sent a response that is not of Confluent's API; check the URL")
    })
}

/// The body of a successful response.
fn read(server: &Server, name: &str, response: Response) -> Result<Vec<u8>, Failure> {
    let (status, body) = response.map_err(|error| unreachable(server, &error))?;
    let error = match (status, body) {
        (200, Ok(body)) => return Ok(body),
        (200, Err(ureq::Error::BodyExceedsLimit(limit))) => {
            return Err(Failure::unusable(name, &format!("the response exceeds {limit} bytes")));
        }
        (200, Err(error)) => return Err(unreachable(server, &error)),
        (_, body) => serde_json::from_slice::<ErrorBody>(&body.unwrap_or_default()).ok(),
    };
    let responded = match &error {
        Some(error) => format!("responded with HTTP {status} ({})", quote(server, &error.message)),
        None => format!("responded with HTTP {status}"),
    };
    Err(match status {
        // Codes such as 40403 name the missing thing. A bare 404 is about the route.
        404 if error.is_some_and(|error| error.error_code / 100 == 404) => {
            Failure::Missing(format!("the registry does not have {name}"))
        }
        404 => Failure::Missing(format!(
            "the registry at {} {responded} for {name}; check the path of its URL",
            server.url
        )),
        400 | 414 | 422 => Failure::unusable(name, &format!("the registry {responded}")),
        403 => Failure::Forbidden(format!(
            "the registry denies access to {name} (HTTP 403); give its user the right to read it"
        )),
        401 if server.login.is_some() => {
            outage(server, "refuses the login (HTTP 401); check the password or the token")
        }
        401 => outage(
            server,
            "requires a login (HTTP 401); set its basic.auth.user.info or bearer.auth.token",
        ),
        300..400 => outage(server, &format!("redirects (HTTP {status}); set its final URL")),
        _ => outage(server, &format!("{responded}; try again, or see its log")),
    })
}

fn unreachable(server: &Server, error: &ureq::Error) -> Failure {
    let cause = match error {
        ureq::Error::Timeout(_) => "no response in time".to_owned(),
        ureq::Error::Io(error) => quote(server, &error.to_string()),
        error => quote(server, &error.to_string()),
    };
    outage(server, &format!("is unreachable ({cause}); check that it runs, and its settings"))
}

fn outage(server: &Server, problem: &str) -> Failure {
    Failure::Outage(format!("the registry at {} {problem}", server.url))
}

/// A server or a proxy may echo the request's credentials.
fn quote(server: &Server, text: &str) -> String {
    let secrets = server.login.iter().flat_map(|login| [&login.credentials, &login.secret]);
    let secrets = secrets.map(|secret| secret.expose()).filter(|secret| !secret.is_empty());
    excerpt(&secrets.fold(text.to_owned(), |text, secret| text.replace(secret, "[hidden]")))
}
