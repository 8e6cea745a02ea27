//! Tests of a connection against a scripted broker.

use std::io;

use protocol::api::{
    api_versions::ApiVersion,
    metadata::{MetadataRequest, MetadataResponse},
};
use tokio::{
    io::{AsyncWriteExt, DuplexStream, duplex},
    time::sleep,
};

use super::*;
use crate::frame::{FrameError, FrameReader, write_frame};

/// The broker's side of a connection, scripted by the test.
struct Broker {
    stream: DuplexStream,
    frames: FrameReader,
}

impl Broker {
    async fn receive(&mut self) -> (RequestHeader, Reader) {
        let frame = self.frames.next(&mut self.stream).await.unwrap().expect("a request");
        let mut from = Reader::new(frame);
        (RequestHeader::read(&mut from).unwrap(), from)
    }

    /// Receives one request of type `R`, at any version.
    async fn request<R: Request>(&mut self) -> (RequestHeader, R) {
        let (header, mut from) = self.receive().await;
        assert_eq!(header.api_key, R::KEY as i16);
        header.finish(&mut from, R::context(header.api_version).flexible).unwrap();
        let request = R::read(&mut from, header.api_version).unwrap();
        assert_eq!(from.remaining(), 0);
        (header, request)
    }

    async fn respond<M: Message>(&mut self, id: CorrelationId, version: i16, response: &M) {
        let mut out = Chunks::default();
        ResponseHeader { correlation_id: id }.write::<M>(version, &mut out);
        response.write(version, &mut out);
        write_frame(&mut self.stream, &out.finish()).await.unwrap();
    }

    async fn negotiate_versions(&mut self) {
        let (header, request) = self.request::<ApiVersionsRequest>().await;
        assert_eq!(header.api_version, *ApiVersionsRequest::VERSIONS.end());
        assert_eq!(request.client_software_name, "ottla");
        let response = ApiVersionsResponse {
            api_keys: vec![
                ApiVersion { api_key: 18, min_version: 0, max_version: 4 },
                ApiVersion { api_key: 3, min_version: 0, max_version: 8 },
                ApiVersion { api_key: 0, min_version: 90, max_version: 99 },
                ApiVersion { api_key: 31_000, min_version: 0, max_version: 1 },
            ],
            ..Default::default()
        };
        self.respond(header.correlation_id, header.api_version, &response).await;
    }

    /// Receives a Metadata request whose only topic name is a number.
    async fn metadata(&mut self) -> (CorrelationId, i32) {
        let (header, request) = self.request::<MetadataRequest>().await;
        let topics = request.topics.unwrap();
        let number = topics[0].name.as_ref().unwrap().as_str().parse().unwrap();
        (header.correlation_id, number)
    }

    /// Responds with the number in `throttle_time_ms`.
    async fn respond_with_number(&mut self, (id, number): (CorrelationId, i32)) {
        let response = MetadataResponse { throttle_time_ms: number, ..Default::default() };
        self.respond(id, 8, &response).await;
    }
}

fn numbered(number: i32) -> MetadataRequest {
    let topic = protocol::api::metadata::MetadataRequestTopic {
        name: Some(number.to_string().into()),
        ..Default::default()
    };
    MetadataRequest { topics: Some(vec![topic]), ..Default::default() }
}

fn pair() -> (Stream, Broker) {
    let (near, far) = duplex(1 << 16);
    (Box::new(near), Broker { stream: far, frames: FrameReader::new(1 << 20) })
}

async fn connected(options: ConnectionOptions) -> (Connection, Broker) {
    let (stream, mut broker) = pair();
    let (connection, ()) = tokio::join!(
        Connection::handshake(stream, "fake:9092", &options),
        broker.negotiate_versions()
    );
    (connection.unwrap(), broker)
}

fn options() -> ConnectionOptions {
    ConnectionOptions { request_timeout: Duration::from_secs(5), ..Default::default() }
}

fn reason(error: Error) -> Disconnect {
    match error {
        Error::Disconnected { reason, .. } => reason,
        other => panic!("{other:?}"),
    }
}

#[tokio::test(start_paused = true)]
async fn uses_the_highest_common_version() {
    let (connection, mut broker) = connected(options()).await;
    assert_eq!(connection.version_of::<MetadataRequest>().unwrap(), 8);
    let request = numbered(7);
    let (response, ()) = tokio::join!(connection.call(&request), async {
        let request = broker.metadata().await;
        broker.respond_with_number(request).await;
    });
    assert_eq!(response.unwrap().throttle_time_ms, 7);
}

#[tokio::test(start_paused = true)]
async fn api_without_common_version_fails_before_sending() {
    use protocol::api::{fetch::FetchRequest, produce::ProduceRequest};
    let (connection, _broker) = connected(options()).await;
    let error = connection.call(&ProduceRequest::default()).await.unwrap_err();
    assert!(matches!(error, Error::UnsupportedVersion { api: ApiKey::Produce, .. }));
    let error = connection.call(&FetchRequest::default()).await.unwrap_err();
    assert!(matches!(error, Error::UnsupportedVersion { api: ApiKey::Fetch, .. }));
    assert!(!error.is_retriable());
    assert!(connection.version_within::<MetadataRequest>(9..=13).is_err());
}

#[tokio::test(start_paused = true)]
async fn api_versions_falls_back_to_an_old_brokers_version() {
    let (stream, mut broker) = pair();
    let options = options();
    let broker_script = async {
        let (header, _) = broker.request::<ApiVersionsRequest>().await;
        let api_keys = vec![ApiVersion { api_key: 18, min_version: 0, max_version: 2 }];
        let mut response = ApiVersionsResponse {
            error_code: ErrorCode::UnsupportedVersion,
            api_keys,
            ..Default::default()
        };
        broker.respond(header.correlation_id, 0, &response).await;
        let (header, _) = broker.request::<ApiVersionsRequest>().await;
        assert_eq!(header.api_version, 2);
        response.error_code = ErrorCode::None;
        broker.respond(header.correlation_id, 2, &response).await;
    };
    let (connection, ()) =
        tokio::join!(Connection::handshake(stream, "fake:9092", &options), broker_script);
    assert!(connection.unwrap().version_of::<MetadataRequest>().is_err());
}

#[tokio::test(start_paused = true)]
async fn pipelined_responses_reach_their_callers() {
    let (connection, mut broker) = connected(options()).await;
    let mut responses = Vec::new();
    for number in 0..5 {
        responses.push(connection.send(&numbered(number)).await.unwrap());
    }
    let mut requests = Vec::new();
    for number in 0..5 {
        requests.push(broker.metadata().await);
        assert_eq!(requests.last().unwrap().1, number);
    }
    for request in requests {
        broker.respond_with_number(request).await;
    }
    // Responses can be awaited in any order.
    for (number, response) in (0..5).zip(responses).rev() {
        assert_eq!(response.response().await.unwrap().throttle_time_ms, number);
    }
}

#[tokio::test(start_paused = true)]
async fn throttle_time_holds_back_requests_and_extends_their_timeouts() {
    let (connection, mut broker) = connected(options()).await;
    let throttled = connection.send(&numbered(60_000)).await.unwrap();
    let in_flight = connection.send(&numbered(0)).await.unwrap();
    let (first, second) = (broker.metadata().await, broker.metadata().await);
    broker.respond_with_number(first).await;
    throttled.response().await.unwrap();
    let started = Instant::now();
    assert_eq!(connection.throttle_time(), Duration::from_secs(60));

    let unanswered = connection.send(&numbered(0)).await.unwrap();
    broker.metadata().await;
    assert_eq!(started.elapsed().as_secs(), 60);
    broker.respond_with_number(second).await;
    in_flight.response().await.unwrap();
    let error = unanswered.response().await.unwrap_err();
    assert!(matches!(reason(error), Disconnect::TimedOut { .. }));
    assert_eq!(started.elapsed().as_secs(), 65);
}

#[tokio::test(start_paused = true)]
async fn in_flight_requests_are_limited() {
    let options = ConnectionOptions { in_flight_max: 2, ..options() };
    let (connection, mut broker) = connected(options).await;
    let first = connection.send(&numbered(0)).await.unwrap();
    let _second = connection.send(&numbered(1)).await.unwrap();
    let request = numbered(2);
    let mut third = Box::pin(connection.send(&request));
    assert!(futures_util::poll!(&mut third).is_pending());

    let request = broker.metadata().await;
    broker.respond_with_number(request).await;
    first.response().await.unwrap();
    let _third = third.await.unwrap();
    assert_eq!(broker.metadata().await.1, 1);
    assert_eq!(broker.metadata().await.1, 2);
}

#[tokio::test(start_paused = true)]
async fn dropped_response_future_keeps_later_responses_matched() {
    let (connection, mut broker) = connected(options()).await;
    drop(connection.send(&numbered(0)).await.unwrap());
    let second = connection.send(&numbered(1)).await.unwrap();
    for _ in 0..2 {
        let request = broker.metadata().await;
        broker.respond_with_number(request).await;
    }
    assert_eq!(second.response().await.unwrap().throttle_time_ms, 1);
}

#[tokio::test(start_paused = true)]
async fn out_of_order_response_fails_all_requests() {
    let (connection, mut broker) = connected(options()).await;
    let first = connection.send(&numbered(0)).await.unwrap();
    let second = connection.send(&numbered(1)).await.unwrap();
    let _ = broker.metadata().await;
    let later = broker.metadata().await;
    broker.respond_with_number(later).await;
    for response in [first, second] {
        let error = response.response().await.unwrap_err();
        assert!(!error.is_retriable());
        assert!(matches!(reason(error), Disconnect::OutOfOrder { expected: Some(_), .. }));
    }
    assert!(connection.ended().is_some());
    assert!(connection.call(&numbered(2)).await.is_err());
}

#[tokio::test(start_paused = true)]
async fn unsolicited_response_closes_the_connection() {
    let (connection, mut broker) = connected(options()).await;
    broker.respond_with_number((CorrelationId(1), 0)).await;
    while connection.ended().is_none() {
        tokio::task::yield_now().await;
    }
    let error = connection.call(&numbered(0)).await.unwrap_err();
    assert!(matches!(reason(error), Disconnect::OutOfOrder { expected: None, .. }));
}

#[tokio::test(start_paused = true)]
async fn one_timeout_fails_all_requests() {
    let options =
        ConnectionOptions { request_timeout: Duration::from_millis(30), ..Default::default() };
    let (connection, _broker) = connected(options).await;
    let long_timeout = connection.send_at(&numbered(0), 8, Duration::from_secs(60)).await.unwrap();
    let short_timeout = connection.send(&numbered(1)).await.unwrap();
    for response in [long_timeout, short_timeout] {
        let error = response.response().await.unwrap_err();
        assert!(error.is_retriable());
        let after = Duration::from_millis(30);
        assert!(
            matches!(reason(error), Disconnect::TimedOut { api: ApiKey::Metadata, after: a } if a == after)
        );
    }
}

#[tokio::test(start_paused = true)]
async fn completed_request_never_times_out() {
    let options =
        ConnectionOptions { request_timeout: Duration::from_millis(40), ..Default::default() };
    let (connection, mut broker) = connected(options).await;
    for number in 0..4 {
        sleep(Duration::from_millis(15)).await;
        let request = numbered(number);
        let (response, ()) = tokio::join!(connection.call(&request), async {
            let request = broker.metadata().await;
            broker.respond_with_number(request).await;
        });
        response.unwrap();
    }
    sleep(Duration::from_millis(60)).await;
    assert!(connection.ended().is_none());
}

#[tokio::test(start_paused = true)]
async fn blocked_write_times_out() {
    let options =
        ConnectionOptions { request_timeout: Duration::from_millis(30), ..Default::default() };
    let (connection, _broker) = connected(options).await;
    let mut request = numbered(0);
    request.topics.as_mut().unwrap()[0].name = Some("x".repeat(30_000).into());
    let mut written = 0;
    let error = loop {
        match connection.send_oneway(&request, 8).await {
            Ok(()) => written += 1,
            Err(error) => break error,
        }
    };
    assert!(written < 4, "a write must not succeed once the pipe is full");
    assert!(matches!(reason(error), Disconnect::TimedOut { .. }));
}

#[tokio::test(start_paused = true)]
async fn oneway_request_consumes_no_response() {
    let (connection, mut broker) = connected(options()).await;
    for number in 0..20 {
        connection.send_oneway(&numbered(number), 8).await.unwrap();
    }
    let last = connection.send(&numbered(20)).await.unwrap();
    for number in 0..20 {
        assert_eq!(broker.metadata().await.1, number);
    }
    let request = broker.metadata().await;
    broker.respond_with_number(request).await;
    assert_eq!(last.response().await.unwrap().throttle_time_ms, 20);
}

#[tokio::test(start_paused = true)]
async fn oversized_response_closes_the_connection() {
    let options = ConnectionOptions { response_bytes_max: 1000, ..options() };
    let (connection, mut broker) = connected(options).await;
    let response = connection.send(&numbered(0)).await.unwrap();
    broker.stream.write_all(&1001_i32.to_be_bytes()).await.unwrap();
    let reason = reason(response.response().await.unwrap_err());
    let Disconnect::Frame(error) = reason else { panic!("{reason:?}") };
    assert!(matches!(*error, FrameError::Oversized { size: 1001, max: 1000 }));
}

/// Each response needs one permit.
#[derive(Debug)]
struct Permits(Arc<Semaphore>);

impl ResponseMemory for Permits {
    fn reserve(&self, _bytes: usize) -> Option<BoxFuture<'static, Box<dyn Send>>> {
        let acquiring = Arc::clone(&self.0).acquire_owned();
        Some(Box::pin(async move { Box::new(acquiring.await.unwrap()) as Box<dyn Send> }))
    }
}

#[tokio::test(start_paused = true)]
async fn response_waits_for_its_memory_and_returns_it() {
    let (connection, mut broker) = connected(options()).await;
    let permits = Arc::new(Semaphore::new(0));
    connection.count_responses_towards(Arc::new(Permits(Arc::clone(&permits))));
    let mut response = Box::pin(connection.send(&numbered(7)).await.unwrap().response());
    let request = broker.metadata().await;
    broker.respond_with_number(request).await;
    assert!(timeout(Duration::from_millis(10), &mut response).await.is_err());

    permits.add_permits(1);
    assert_eq!(response.await.unwrap().throttle_time_ms, 7);
    assert_eq!(permits.available_permits(), 1);
}

#[tokio::test(start_paused = true)]
async fn closed_connection_fails_pending_and_later_requests() {
    let (connection, broker) = connected(options()).await;
    let response = connection.send(&numbered(0)).await.unwrap();
    drop(broker);
    let error = response.response().await.unwrap_err();
    assert!(error.is_retriable());
    assert!(matches!(reason(error), Disconnect::ByPeer | Disconnect::Io(_)));
    assert!(connection.send(&numbered(1)).await.unwrap_err().is_retriable());
}

#[tokio::test(start_paused = true)]
async fn malformed_response_fails_only_its_request() {
    let (connection, mut broker) = connected(options()).await;
    let garbled = connection.send(&numbered(0)).await.unwrap();
    let intact = connection.send(&numbered(1)).await.unwrap();
    let (id, _) = broker.metadata().await;
    let bytes = [&id.0.to_be_bytes()[..], &[0xff; 9]].concat();
    write_frame(&mut broker.stream, &[bytes.into()]).await.unwrap();
    let request = broker.metadata().await;
    broker.respond_with_number(request).await;

    let error = garbled.response().await.unwrap_err();
    assert!(matches!(error, Error::Malformed { message: "MetadataResponse", version: 8, .. }));
    assert_eq!(intact.response().await.unwrap().throttle_time_ms, 1);
}

#[tokio::test(start_paused = true)]
async fn dropping_the_last_handle_flushes_and_closes() {
    let (connection, mut broker) = connected(options()).await;
    connection.send_oneway(&numbered(3), 8).await.unwrap();
    drop(connection);
    assert_eq!(broker.metadata().await.1, 3);
    assert!(broker.frames.next(&mut broker.stream).await.unwrap().is_none());
}

#[tokio::test(start_paused = true)]
async fn non_kafka_peer_fails_the_handshake() {
    let (stream, mut broker) = pair();
    broker.stream.write_all(b"SSH-2.0-OpenSSH_9.2\r\n").await.unwrap();
    let error = Connection::handshake(stream, "fake:22", &options()).await.unwrap_err();
    assert!(matches!(reason(error), Disconnect::Frame(_)));
}

#[derive(Debug)]
struct UnresponsiveNet;

impl Net for UnresponsiveNet {
    fn listen(
        &self,
        _: &str,
        _: u16,
    ) -> BoxFuture<'static, io::Result<Box<dyn crate::net::Listener>>> {
        unreachable!("the test never listens")
    }

    fn connect(&self, _: &str, _: u16) -> BoxFuture<'static, io::Result<Stream>> {
        Box::pin(std::future::pending())
    }
}

#[tokio::test(start_paused = true)]
async fn open_respects_connect_timeout() {
    let options = ConnectionOptions { connect_timeout: Duration::from_millis(20), ..options() };
    let error = Connection::open(&UnresponsiveNet, "nowhere", 9, &options).await.unwrap_err();
    let Error::Connect { address, source } = error else { panic!("{error:?}") };
    assert_eq!((&*address, source.kind()), ("nowhere:9", io::ErrorKind::TimedOut));
}

#[test]
fn connection_is_closed_after_runtime_shutdown() {
    let runtime = || tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let first = runtime();
    let (connection, _broker) = first.block_on(connected(options()));
    drop(first);
    let error = runtime().block_on(connection.send(&numbered(1))).unwrap_err();
    assert!(matches!(error, Error::Closed), "{error}");
}

mod logins;
