//! A source with mutual TLS, SCRAM and ACLs, and the secrecy of the mirror's credentials.

use std::{
    fs,
    io::{Read as _, Write as _},
    net::TcpStream,
    path::Path,
};

use serde_json::Value;
use testkit::Cli;

use super::{SHORT_INTERVALS, create_orders, run, start, wait_for_status, wait_until_copied};

const STORES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../client/tls/testdata");

const PASSWORD: &str = "hidden-mirror-password";
const WRONG_PASSWORD: &str = "hidden-wrong-password";
const STORE_PASSWORD: &str = "store-secret";

/// Writes a Java client's properties, with copies of its stores, into a new directory.
fn write_settings(directory: &Path, user: &str, password: &str) -> String {
    fs::create_dir(directory).unwrap();
    let [keys, trust] = ["keytool.p12", "keytool-trust.jks"].map(|name| {
        fs::copy(Path::new(STORES).join(name), directory.join(name)).unwrap();
        directory.join(name).display().to_string()
    });
    let text = format!(
        "security.protocol=SASL_SSL\nsasl.mechanism=SCRAM-SHA-256\n\
         sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required \
         username=\"{user}\" password=\"{password}\";\n\
         ssl.keystore.type=PKCS12\nssl.keystore.location={keys}\n\
         ssl.keystore.password={STORE_PASSWORD}\n\
         ssl.truststore.location={trust}\nssl.truststore.password={STORE_PASSWORD}\n"
    );
    let file = directory.join("client.properties");
    fs::write(&file, text).unwrap();
    file.display().to_string()
}

/// The body of a route of the admin port.
fn get(address: &str, route: &str) -> String {
    let mut stream = TcpStream::connect(address).unwrap();
    write!(stream, "GET {route} HTTP/1.1\r\nHost: localhost\r\n\r\n").unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    assert!(response.starts_with("HTTP/1.1 200"), "{route}: {response}");
    response
}

/// Waits until the source refuses requests of an API, and the remedy names the right. Returns the status.
#[track_caller]
fn wait_for_refusal(cli: &Cli, api: &str, right: &str) -> String {
    let is_refusal = |problem: &Value| {
        problem["cause"].to_string().contains(api) && problem["remedy"].to_string().contains(right)
    };
    wait_for_status(cli, |it| it["problems"].as_array().unwrap().iter().any(is_refusal)).to_string()
}

#[test]
fn secured_source_needs_only_read_rights_and_its_credentials_stay_hidden() {
    let (source, mut from) = start(&[
        "listener.security.protocol.map=PLAINTEXT:SASL_SSL,CONTROLLER:PLAINTEXT",
        "ssl.keystore.type=PKCS12",
        &format!("ssl.keystore.location={STORES}/openssl.p12"),
        &format!("ssl.keystore.password={STORE_PASSWORD}"),
        "ssl.truststore.type=PEM",
        &format!("ssl.truststore.location={STORES}/ca.pem"),
        "listener.name.plaintext.ssl.client.auth=required",
        "sasl.enabled.mechanisms=SCRAM-SHA-256",
        "sasl.mechanism.inter.broker.protocol=SCRAM-SHA-256",
        "listener.name.plaintext.scram-sha-256.sasl.jaas.config=\
         org.apache.kafka.common.security.scram.ScramLoginModule required username=admin password=a;",
        "ottla.scram.initial.users=SCRAM-SHA-256=[name=admin,password=a]",
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users=User:admin;User:ANONYMOUS",
    ]);
    let files = tempfile::tempdir().unwrap();
    let settings = |name: &str, user: &str, password: &str| {
        write_settings(&files.path().join(name), user, password)
    };
    from.command_config = Some(settings("admin", "admin", "a").into());
    create_orders(&from);
    from.run_with_input("user set mirror -m SCRAM-SHA-256", PASSWORD).unwrap();
    let grant =
        |rights: &str| run(&from, &format!("acl add --allow mirror --operation {rights}"), 0);
    grant("describe --topic orders --group billing");

    let secrets = files.path().join("secrets");
    fs::create_dir(&secrets).unwrap();
    fs::write(secrets.join("password"), format!("{PASSWORD}\n")).unwrap();
    let (destination, to) = start(&[
        "ottla.admin.listener=127.0.0.1:0",
        "config.providers=dir",
        "config.providers.dir.class=org.apache.kafka.common.config.provider.DirectoryConfigProvider",
        &format!("config.providers.dir.param.allowed.paths={}", secrets.display()),
        "ottla.mirror.config.providers=dir",
    ]);
    run(&to, "config set broker-loggers 1 root=TRACE", 0);
    let create = format!("mirror create m --source {} {SHORT_INTERVALS}", source.address());
    let wrong = settings("wrong", "mirror", WRONG_PASSWORD);
    let refusal = run(&to, &format!("{create} --source-config {wrong}"), 2);
    assert!(refusal.contains("SCRAM-SHA-256 login"), "{refusal}");
    let plaintext = run(&to, &create, 2);
    assert!(plaintext.contains("TLS"), "{plaintext}");
    let right = settings("right", "mirror", PASSWORD);
    let mut shown = vec![refusal, run(&to, &format!("{create} --source-config {right}"), 0)];
    // The brokers have their own copy of the stores.
    fs::remove_dir_all(files.path().join("right")).unwrap();

    shown.push(wait_for_refusal(&to, "DescribeConfigs", "DescribeConfigs"));
    grant("describe-configs --topic orders");
    shown.push(wait_for_refusal(&to, "Fetch", "Read"));
    grant("read --topic orders");
    let status = wait_until_copied(&to, 3);
    assert_eq!(status["configs"]["security.protocol"], "SASL_SSL");

    // The stored credentials must not go to another address, so this one is tried without them.
    shown.push(run(&to, &format!("mirror alter m --source {}", source.address()), 2));
    let refer = |name, directory: &Path, file, code| {
        let file = settings(name, "mirror", &format!("${{dir:{}:{file}}}", directory.display()));
        run(&to, &format!("mirror alter m --source-config {file}"), code)
    };
    assert!(
        refer("outside", &files.path().join("admin"), "client.properties", 2)
            .contains("allowed.paths")
    );
    shown.push(refer("inside", &secrets, "password", 0));

    let line = destination.wait_for_log(&["metrics are on http://"]);
    let console = line.split_once("http://").unwrap().1.split('/').next().unwrap();
    let routes = ["/api/mirrors", "/api/cluster", "/api/events", "/metrics"];
    shown.extend(routes.map(|route| get(console, route)));
    for line in ["mirror list", "mirror status", "cluster events", "cluster metadata"] {
        shown.extend([line.to_owned(), format!("{line} -o json")].map(|line| run(&to, &line, 0)));
    }
    shown.push(run(&to, "mirror promote m", 0));
    assert_eq!(to.run("consume orders --group billing -n 1").unwrap(), "c\n");

    shown.extend([destination.log(), source.log()]);
    for secret in [PASSWORD, WRONG_PASSWORD, STORE_PASSWORD, "PRIVATE KEY"] {
        let leak = shown.iter().flat_map(|text| text.lines()).find(|line| line.contains(secret));
        assert_eq!(leak, None, "{secret}");
    }
}
