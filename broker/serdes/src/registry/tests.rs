//! The client against a mock registry on loopback, with an injected clock.

use std::{
    collections::BTreeMap,
    io::{BufRead as _, BufReader, Write as _},
    net::{TcpListener, TcpStream},
    sync::atomic::{AtomicBool, Ordering},
    thread::{self, JoinHandle},
};

use serde_json::{Value, json};

use super::{
    cache::{BACKOFF, BYTES_MAX, ENTRIES_MAX, SCHEMA_AGE_MAX},
    *,
};
use crate::{
    limits::{REFERENCES_MAX, SCHEMA_BYTES_MAX},
    schema::{Schema, Source},
};

const TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Default)]
struct State {
    responses: BTreeMap<String, (u16, String)>,
    paths: Vec<String>,
    authorization: Option<String>,
    /// The injected time, and the amount by which each request advances it.
    elapsed: Duration,
    latency: Duration,
}

struct Mock {
    address: String,
    state: Arc<Mutex<State>>,
    is_closed: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Mock {
    fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let (state, is_closed) = (Arc::<Mutex<State>>::default(), Arc::<AtomicBool>::default());
        let (shared, closed) = (Arc::clone(&state), Arc::clone(&is_closed));
        let serve = move || {
            for stream in listener.incoming().take_while(|_| !closed.load(Ordering::SeqCst)) {
                respond(&stream.unwrap(), &mut shared.lock());
            }
        };
        Self { address, state, is_closed, thread: thread::Builder::new().spawn(serve).ok() }
    }

    fn set(&self, path: &str, status: u16, body: impl ToString) {
        self.state.lock().responses.insert(path.to_owned(), (status, body.to_string()));
    }

    fn set_id(&self, id: i32, body: Value) {
        self.set(&format!("/schemas/ids/{id}"), 200, body);
    }

    fn set_reference(&self, subject: &str, body: Value) {
        self.set(&format!("/subjects/{subject}/versions/1?deleted=true"), 200, body);
    }

    fn take_paths(&self) -> Vec<String> {
        std::mem::take(&mut self.state.lock().paths)
    }

    fn client(&self) -> Registry {
        self.client_with(&[("url", &format!("http://{}", self.address))])
    }

    fn client_with(&self, keys: &[(&str, &str)]) -> Registry {
        let mut registry = Registry::new(settings(keys).unwrap().unwrap(), TIMEOUT).unwrap();
        let (start, state) = (registry.now(), Arc::clone(&self.state));
        registry.http.clock = Box::new(move || start + state.lock().elapsed);
        registry
    }
}

impl Drop for Mock {
    fn drop(&mut self) {
        self.is_closed.store(true, Ordering::SeqCst);
        let _wake = TcpStream::connect(&self.address);
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

/// Status 0 closes the connection without a response.
fn respond(mut stream: &TcpStream, state: &mut State) {
    let lines = BufReader::new(stream).lines().map_while(Result::ok);
    let head: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
    let path = head[0].split(' ').nth(1).unwrap().trim_end_matches("?subject=t-value");
    state.paths.push(path.to_owned());
    state.authorization =
        head.iter().find_map(|it| Some(it.strip_prefix("authorization: ")?.into()));
    state.elapsed += state.latency;
    let missing = (404, json!({ "error_code": 40403, "message": "not found" }).to_string());
    let (status, body) = state.responses.get(path).unwrap_or(&missing);
    if *status != 0 {
        let headers =
            format!("connection: close\r\nlocation: /x\r\ncontent-length: {}", body.len());
        let _ =
            stream.write_all(format!("HTTP/1.1 {status} X\r\n{headers}\r\n\r\n{body}").as_bytes());
    }
}

fn settings(keys: &[(&str, &str)]) -> Result<Option<RegistrySettings>, Error> {
    let lookup = |key: &str| keys.iter().find(|it| it.0 == key).map(|it| it.1.to_owned());
    RegistrySettings::from_lookup("registry.", lookup)
}

/// A JSON Schema whose references have the names of their subjects.
fn registered(text: &str, subjects: &[&str]) -> Value {
    let references = subjects.iter().map(|it| json!({ "name": it, "subject": it, "version": 1 }));
    json!({ "schemaType": "JSON", "schema": text, "references": references.collect::<Vec<_>>() })
}

fn key(id: SchemaId) -> Key {
    Key { id, subject: Subject { name: "t-value".into(), exists: true } }
}

fn get(registry: &Registry, id: i32) -> Result<Arc<Found>, Error> {
    registry.schema(&key(SchemaId::Number(id)))
}

#[track_caller]
fn assert_fails<T: fmt::Debug>(result: Result<T, Error>, kind: fn(String) -> Error, part: &str) {
    let error = result.unwrap_err();
    let message = error.to_string();
    assert!(message.contains(part) && !message.contains("hunter2"), "{message}");
    assert_eq!(error, kind(message));
}

#[test]
fn invalid_settings_name_their_key_and_no_secret() {
    assert_eq!(settings(&[("url", " "), ("bearer.auth.token", "t")]), Ok(None));
    let valid = settings(&[("url", "HTTP://a:hunter2@[::1]:1/x/, https://localhost")]);
    assert_eq!(valid.unwrap().unwrap().to_string(), "http://[::1]:1/x,https://localhost");
    for url in [
        "a:hunter2@localhost",
        "ftp://a:hunter2@localhost",
        "http://a:hunter2",
        "http://a:1/hunter2@localhost",
        "http://a:1,hunter2@localhost",
        "http://localhost?token=hunter2",
        "http://localhost:99999",
        "http://:1",
        "http://",
    ] {
        assert_fails(settings(&[("url", url)]), Error::Setting, "registry.url: ");
    }
    let url = ("url", "https://localhost");
    for keys in [
        &[("basic.auth.user.info", "hunter2"), url][..],
        &[("bearer.auth.token", "hunter2\r\nx: y"), url],
        &[("bearer.auth.token", "hunter2"), ("basic.auth.user.info", "a:hunter2"), url],
        &[("ssl.keystore.key", "hunter2"), url],
        &[("ssl.truststore.certificates", "hunter2"), url],
    ] {
        let opened = settings(keys).and_then(|it| Registry::new(it.unwrap(), TIMEOUT));
        assert_fails(opened, Error::Setting, &format!("registry.{}: ", keys[0].0));
    }
}

#[test]
fn login_is_sent_and_never_shown() {
    let mock = Mock::start();
    let url = format!("http://{}/apis/ccompat/v7/", mock.address);
    let with_user = url.replace("//", "//a%40b:hunter2+=@");
    for (keys, header) in [
        ([("url", &*url), ("basic.auth.user.info", "a:hunter2")], "Basic YTpodW50ZXIy"),
        ([("url", &url), ("bearer.auth.token", "hunter2")], "Bearer hunter2"),
        ([("url", &with_user), ("bearer.auth.token", "t")], "Basic YUBiOmh1bnRlcjIrPQ=="),
    ] {
        let message = format!("\x1b{header} hunter2+= {}", "x".repeat(9000));
        let echo = json!({ "error_code": 50001, "message": message });
        mock.set("/apis/ccompat/v7/schemas/types", 500, echo);
        let registry = mock.client_with(&keys);
        let shown = format!("{} {registry:?}", registry.check().unwrap_err());
        assert!(shown.contains(r"HTTP 500 (\u{1b}B") && shown.len() < 700, "{shown}");
        assert!(!shown.contains("hunter2") && !shown.contains(&header[7..]), "{shown}");
        assert_eq!(mock.state.lock().authorization.as_deref(), Some(header));
    }
}

#[test]
fn schema_is_cached_and_survives_a_failed_refresh() {
    let mock = Mock::start();
    let (registry, guid) = (mock.client(), SchemaId::Guid([0xab; 16]));
    mock.set_id(1, registered("{}", &[]));
    let without_references = json!({ "schemaType": "JSON", "schema": "{}", "references": null });
    mock.set(&format!("/schemas/guids/{guid}"), 200, without_references);
    let first = get(&registry, 1).unwrap();
    let cached = thread::scope(|scope| scope.spawn(|| get(&registry, 1)).join().unwrap());
    assert!(Arc::ptr_eq(&first, &cached.unwrap()));
    assert_eq!(registry.schema(&key(guid)).unwrap().schema.language(), "json-schema");
    assert_eq!(mock.take_paths().len(), 2);

    mock.state.lock().elapsed += SCHEMA_AGE_MAX;
    let second = get(&registry, 1).unwrap();
    assert!(!Arc::ptr_eq(&first, &second));
    mock.set("/schemas/ids/1", 503, "");
    mock.state.lock().elapsed += SCHEMA_AGE_MAX;
    assert!(Arc::ptr_eq(&second, &get(&registry, 1).unwrap()));
    assert!(get(&registry, 1).is_ok() && registry.schema(&key(guid)).is_ok());
    assert_eq!(mock.take_paths().len(), 2);
}

#[test]
fn cache_evicts_the_least_recently_used() {
    let start = Mock::start().client().now();
    for (bytes, capacity) in [(1, ENTRIES_MAX), (SCHEMA_BYTES_MAX, BYTES_MAX / SCHEMA_BYTES_MAX)] {
        let (mut cache, last) = (Cache::default(), i32::try_from(capacity).unwrap() + 1);
        let mut now = start;
        for id in 1..=last {
            now += Duration::from_millis(1);
            let schema = Schema::compile(Some("JSON"), &Source::default()).unwrap();
            cache
                .insert(
                    &key(SchemaId::Number(id)),
                    Ok(Found { schema, is_for_values: false, bytes }),
                    now,
                    now,
                )
                .unwrap();
            cache.get(&key(SchemaId::Number(1)), now).unwrap().unwrap();
        }
        let evicted = (1..=last).filter(|id| cache.get(&key(SchemaId::Number(*id)), now).is_none());
        assert_eq!(evicted.collect::<Vec<_>>(), [2]);
    }
}

#[test]
fn subject_is_one_path_segment_and_versions_are_not_cached() {
    let mock = Mock::start();
    let registry = mock.client();
    for (subject, segment) in
        [("a.b-value", "a.b-value"), ("..", "%2E%2E"), ("../é +?#%", "..%2F%C3%A9%20%2B%3F%23%25")]
    {
        for (id, version, name) in [(7, None, "latest"), (8, None, "latest"), (9, Some(2), "2")] {
            let body = json!({ "id": id, "schemaType": "JSON", "schema": "{}" });
            mock.set(&format!("/subjects/{segment}/versions/{name}"), 200, body);
            assert_eq!(registry.version(subject, version).unwrap().0, id);
        }
    }
    assert_fails(registry.version("b", Some(3)), Error::Schema, "not have version 3 of subject b");
    assert_fails(registry.version("", None), Error::Schema, "must have 1 to 1024 bytes");
}

#[test]
fn references_are_read_once_and_come_before_their_users() {
    let mock = Mock::start();
    let mut root = registered("root", &["left", "right", "base"]);
    root["references"][2]["name"] = format!("http://{}/alias", mock.address).into();
    mock.set_id(1, root);
    mock.set_reference("left", registered("L", &["base"]));
    mock.set_reference("right", registered("R", &["base"]));
    mock.set_reference("base", registered("B", &[]));
    let schema = format!("{:?}", get(&mock.client(), 1).unwrap());
    let alias = format!("http://{}/alias", mock.address);
    let expected = [("base", "B"), ("left", "L"), ("right", "R"), (&alias, "B")];
    assert!(schema.contains(&format!("{expected:?}")), "{schema}");
    assert_eq!(mock.take_paths().len(), 4);
}

#[test]
fn references_are_bounded() {
    let mock = Mock::start();
    mock.set_reference("ping", registered("{}", &["pong"]));
    mock.set_reference("pong", registered("{}", &["ping"]));
    mock.set_reference("large", registered(&" ".repeat(SCHEMA_BYTES_MAX), &[]));
    for n in 0..REFERENCES_MAX {
        mock.set_reference(&n.to_string(), registered("{}", &[&(n + 1).to_string()]));
    }
    mock.set_reference(&REFERENCES_MAX.to_string(), registered("{}", &[]));
    let refer_to = |subject| {
        mock.set_id(1, registered("{}", &[subject]));
        get(&mock.client(), 1)
    };
    assert!(refer_to("1").is_ok());
    assert_fails(refer_to("0"), Error::Schema, "refers to more than 100 schemas");
    assert_fails(refer_to("ping"), Error::Schema, "subject ping refers to itself");
    assert_fails(refer_to("large"), Error::Schema, "exceeds 1048576 bytes");
    assert_fails(refer_to("gone"), Error::Schema, "subject gone, which schema 1 refers to");

    mock.take_paths();
    mock.state.lock().latency = TIMEOUT / 3;
    assert_fails(refer_to("1"), Error::Registry, "no time is left");
    assert_eq!(mock.take_paths().len(), 3);
}

#[test]
fn outage_fails_uncached_ids_at_once_until_the_backoff_ends() {
    let mock = Mock::start();
    mock.set_id(2, registered("{}", &[]));
    for (status, part) in [
        (0, "is unreachable"),
        (200, "not of Confluent's API"),
        (302, "redirects"),
        (401, "requires a login"),
        (503, "HTTP 503"),
    ] {
        let registry = mock.client();
        mock.set("/schemas/ids/1", status, "<html>");
        assert_fails(get(&registry, 1), Error::Registry, part);
        assert_fails(get(&registry, 2), Error::Registry, part);
        mock.state.lock().elapsed += BACKOFF;
        assert!(get(&registry, 1).is_err() && get(&registry, 2).is_ok());
        assert_eq!(mock.take_paths(), ["/schemas/ids/1", "/schemas/ids/2"]);
    }
}

#[test]
fn failure_of_one_schema_is_cached_briefly_and_hides_no_other() {
    let mock = Mock::start();
    let registry = mock.client();
    mock.set("/schemas/ids/2", 403, "");
    mock.set("/schemas/ids/3", 404, "<html>");
    mock.set_id(4, json!({ "schemaType": "XML", "schema": "" }));
    mock.set("/schemas/ids/5", 200, " ".repeat(5 * SCHEMA_BYTES_MAX));
    mock.set_id(6, registered("{}", &[]));
    for _ in 0..2 {
        assert_fails(get(&registry, 1), Error::Schema, "the registry does not have schema 1");
        assert_fails(get(&registry, 2), Error::Registry, "denies access to schema 2");
        assert_fails(get(&registry, 3), Error::Schema, "check the path of its URL");
        assert_fails(get(&registry, 4), Error::Schema, "schema 4 cannot be used: its schemaType");
        assert_fails(get(&registry, 5), Error::Schema, "the response exceeds");
        assert!(get(&registry, 6).is_ok());
        mock.set_id(1, registered("{}", &[]));
    }
    assert_eq!(mock.take_paths().len(), 6);
    mock.state.lock().elapsed += BACKOFF;
    assert!(get(&registry, 1).is_ok());
}

#[test]
fn lookups_that_find_nothing_are_limited() {
    const BINARY: i32 = 1 << 24;
    let mock = Mock::start();
    let registry = mock.client();
    let lookups = |ids: std::ops::Range<i32>| {
        ids.for_each(|id| assert!(get(&registry, BINARY + id).is_err()));
        mock.take_paths().len()
    };
    assert_eq!(lookups(0..1000), 50);
    assert_fails(get(&registry, BINARY - 1), Error::Registry, "too many lookups have just failed");
    mock.state.lock().elapsed += Duration::from_secs(1);
    assert_eq!(lookups(1000..2000), 5);

    // The debt must not pass while a slow registry responds.
    mock.state.lock().elapsed += Duration::from_secs(1);
    mock.state.lock().latency = Duration::from_secs(1);
    assert_eq!(lookups(2000..3000), 1);

    mock.set_id(100_001, registered("{}", &[]));
    assert!(get(&registry, 100_001).is_ok());
}

#[test]
fn next_server_takes_over_and_stays_first() {
    let (broken, working) = (Mock::start(), Mock::start());
    broken.set("/schemas/ids/1", 0, "");
    working.set_id(1, registered("{}", &[]));
    working.set("/schemas/types", 200, r#"["JSON"]"#);
    let urls = format!("http://{},http://{}", broken.address, working.address);
    let registry = working.client_with(&[("url", &urls)]);
    assert!(get(&registry, 1).is_ok() && registry.check().is_ok());
    assert_eq!((broken.take_paths().len(), working.take_paths().len()), (1, 2));
}

#[test]
fn silent_server_times_out() {
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", silent.local_addr().unwrap());
    let mut registry = Mock::start().client_with(&[("url", &url)]);
    registry.timeout = Duration::from_millis(20);
    assert_fails(get(&registry, 1), Error::Registry, "no response in time");
}
