//! Tests of the client credentials grant against a scripted identity provider.

use std::{collections::VecDeque, io};

use futures_util::{FutureExt as _, future::BoxFuture};
use protocol::sync::Mutex;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _, duplex},
    time::advance,
};

use super::*;
use crate::net::{Listener, Stream};

/// Answers each connection with the next response, and keeps the requests.
#[derive(Debug, Default)]
struct Provider {
    responses: Mutex<VecDeque<(u16, &'static str)>>,
    requests: std::sync::Arc<Mutex<Vec<String>>>,
}

impl Net for Provider {
    fn listen(&self, _: &str, _: u16) -> BoxFuture<'static, io::Result<Box<dyn Listener>>> {
        unreachable!("a client does not listen")
    }

    fn connect(&self, _: &str, _: u16) -> BoxFuture<'static, io::Result<Stream>> {
        let (status, body) = self.responses.lock().pop_front().expect("a response");
        let (near, mut far) = duplex(4096);
        let requests = self.requests.clone();
        tokio::spawn(async move {
            let mut request = Vec::with_capacity(4096);
            far.read_buf(&mut request).await.unwrap();
            requests.lock().push(String::from_utf8(request).unwrap());
            far.write_all(format!("HTTP/1.1 {status} X\r\n\r\n{body}").as_bytes()).await.unwrap();
        });
        async move { Ok(Box::new(near) as Stream) }.boxed()
    }
}

fn setup(responses: &[(u16, &'static str)]) -> (Grant, Provider) {
    let credentials = ClientCredentials::new("http://login.example.com/token", "app", "s3cret");
    let responses = Mutex::new(responses.iter().copied().collect());
    let grant = Grant::new(credentials.unwrap().with_scope("read write"));
    (grant, Provider { responses, ..Provider::default() })
}

#[tokio::test(start_paused = true)]
async fn token_is_reused_and_then_replaced_before_it_expires() {
    let (grant, provider) = setup(&[
        (200, r#"{"access_token":"one","expires_in":100}"#),
        (200, r#"{"access_token":"two","expires_in":"100"}"#),
    ]);
    for (seconds, expected) in [(0, "one"), (74, "one"), (1, "two"), (74, "two")] {
        advance(Duration::from_secs(seconds)).await;
        assert_eq!(grant.token(&provider).await.unwrap().expose(), expected);
    }
    let request = provider.requests.lock().remove(0);
    assert!(request.starts_with("POST /token HTTP/1.1\r\nHost: login.example.com\r\n"));
    assert!(request.contains("Authorization: Basic YXBwOnMzY3JldA==\r\n"));
    assert!(request.ends_with("\r\n\r\ngrant_type=client_credentials&scope=read+write"));
}

#[tokio::test(start_paused = true)]
async fn token_outlives_an_outage_of_the_provider_until_it_expires() {
    let (grant, provider) =
        setup(&[(200, r#"{"access_token":"one","expires_in":100}"#), (503, ""), (503, "")]);
    for seconds in [0, 80, 0] {
        advance(Duration::from_secs(seconds)).await;
        assert_eq!(grant.token(&provider).await.unwrap().expose(), "one");
    }
    advance(Duration::from_secs(20)).await;
    assert!(matches!(grant.token(&provider).await, Err(CredentialError::Unavailable(_))));
}

#[tokio::test(start_paused = true)]
async fn refusal_is_final_and_quotes_the_provider() {
    let (grant, provider) = setup(&[(401, r#"{"error":"invalid_client\u001b"}"#)]);
    for _ in 0..2 {
        let Err(CredentialError::Invalid(reason)) = grant.token(&provider).await else {
            panic!("the login should be refused");
        };
        assert!(reason.ends_with("HTTP 401: invalid_client?"), "{reason}");
    }
}
