//! The console's schema registry: its key and trust stores, and whether it accepts the login.

use base::config::BrokerConfig;

use super::{DISK_TIME_MAX, bounded, finding::Finding};

pub(super) async fn check(config: &BrokerConfig) -> Option<Finding> {
    let about = Finding::of("schema-registry", config.console.schema_registry.as_ref()?);
    let console = config.console.clone();
    let job = move || console.open_registry().map(|opened| opened.map(|it| it.check()));
    Some(match bounded(DISK_TIME_MAX, job).await {
        Some(Ok(checked)) => match checked? {
            Ok(()) => about.ok("responds"),
            Err(error) => {
                about.warning(error, "the node starts, but the console shows records as bytes")
            }
        },
        Some(Err(error)) => about.failure(error, "correct the store or its keys"),
        None => about.failure("its stores cannot be read in time", "check their file system"),
    })
}

#[cfg(test)]
mod tests {
    use tls::generate::Authority;
    use tokio::{
        io::{AsyncReadExt as _, AsyncWriteExt as _},
        net::TcpListener,
    };

    use super::{
        super::{finding::Status, tests::config},
        *,
    };

    #[tokio::test]
    async fn registry_is_reached_with_its_own_stores() {
        let authority = Authority::new("ca").unwrap();
        let issued = authority.issue("CN=both", &["127.0.0.1"]).unwrap();
        let keys = [
            ("ssl.keystore.key", issued.key_pem.expose().clone()),
            ("ssl.keystore.certificate.chain", issued.certificate_pem),
            ("ssl.truststore.certificates", authority.certificate_pem()),
        ];
        let settings = tls::Settings::from_lookup(|key| match key {
            "ssl.client.auth" => Some("required".to_owned()),
            _ => keys.iter().find(|it| it.0 == key).map(|it| it.1.clone()),
        });
        let acceptor = tls::Acceptor::new(&settings.unwrap()).unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = [("url", format!("https://{}", listener.local_addr().unwrap()))];
        tokio::spawn(async move {
            while let Ok((socket, _)) = listener.accept().await {
                let Ok(mut accepted) = acceptor.accept(socket).await else { continue };
                let mut head = Vec::new();
                while !head.ends_with(b"\r\n\r\n") {
                    head.push(accepted.stream.read_u8().await.unwrap());
                }
                let response = b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\n[]";
                accepted.stream.write_all(response).await.unwrap();
                accepted.stream.flush().await.unwrap();
            }
        });

        let unreadable = [("ssl.truststore.location", "/nonexistent/ca.pem".to_owned())];
        for (keys, expected) in [
            (&keys[..], Status::Ok),
            (&keys[2..], Status::Warning),
            (&unreadable[..], Status::Failure),
        ] {
            let set =
                |(key, value): &(_, _)| format!("ottla.console.schema.registry.{key}={value}");
            let sets: Vec<_> = url.iter().chain(keys).map(set).collect();
            let mut sets: Vec<_> = sets.iter().map(String::as_str).collect();
            sets.push("ottla.admin.listener=127.0.0.1:0");
            let finding = check(&config(&sets)).await.unwrap();
            assert_eq!(finding.status, expected, "{finding:?}");
        }
    }
}
