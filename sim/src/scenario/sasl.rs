//! Scenarios of SASL sessions: re-authentication (KIP-368) and expiry.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use client::net::Stream;
use protocol::{
    CorrelationId, ErrorCode, Message, Offset, Reader, Request, RequestHeader, ResponseHeader,
    Secret, TopicPartition,
    api::{
        fetch::{FetchPartition, FetchRequest, FetchTopic},
        metadata::MetadataRequest,
        sasl_authenticate::SaslAuthenticateRequest,
        sasl_handshake::SaslHandshakeRequest,
    },
};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    time::{sleep, timeout},
};

use super::{
    group_fixture::require,
    partition_fixture::{PartitionFixture, sleep_up_to},
};
use crate::{
    cluster_spec::{BROKER_PORT, ClusterSpec, SUPER_USER, password_of},
    entity::{Rng, task_rng},
    property::SESSIONS_EXPIRE,
    workload::Flush,
    world::World,
};

const LIFETIME: Duration = Duration::from_secs(2);
const RESPONSE_TIME_MAX: Duration = Duration::from_secs(30);

pub(super) fn short_sessions() -> ClusterSpec {
    let lifetime = format!("connections.max.reauth.ms={}", LIFETIME.as_millis());
    ClusterSpec::combined(3).with_security().with(lifetime)
}

/// A client re-authenticates behind a long poll that may outlast its session, and gets every
/// response in order. An expired session can still re-authenticate, but nothing else. Meanwhile the
/// nodes and a producer renew their own sessions, and lose no record.
pub(super) async fn session_is_renewed_with_requests_in_flight_or_expires(
    world: World,
) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    let partition = fixture.partition.clone();
    let writing = async {
        for _ in 0..12 {
            fixture.write(3).await?;
            sleep_up_to(1500).await;
        }
        Ok::<_, anyhow::Error>(())
    };
    let (written, renewed) = tokio::join!(writing, renew_and_expire(&world, &partition));
    renewed.and(written)?;
    fixture.expect_acked_records().await
}

async fn renew_and_expire(world: &World, partition: &TopicPartition) -> Result<()> {
    let host = world.leader(partition).await?.address().to_string();
    let stream = world.network.for_machine(world.clients()).connect(&host, BROKER_PORT).await?;
    let mut connection = RawConnection { stream, sent: 0, received: 0 };
    let metadata = MetadataRequest { topics: Some(Vec::new()), ..MetadataRequest::default() };
    connection.send_login().await?;
    connection.receive_login().await?;
    for _ in 0..2 {
        sleep_up_to(1000).await;
        connection.send(12, &long_poll(partition)).await?;
        connection.send(12, &metadata).await?;
        connection.send_login().await?;
        connection.send(12, &metadata).await?;
        connection.expect::<FetchRequest>(12).await?;
        connection.expect::<MetadataRequest>(12).await?;
        connection.receive_login().await?;
        connection.expect::<MetadataRequest>(12).await?;
    }

    sleep(LIFETIME).await;
    connection.send_login().await?;
    connection.receive_login().await?;
    sleep(LIFETIME).await;
    connection.send(12, &metadata).await?;
    let is_closed = connection.receive::<MetadataRequest>(12).await?.is_none();
    require(is_closed, SESSIONS_EXPIRE, "the broker served Metadata after the session's expiry")
}

/// A Fetch that waits for its whole time, which is up to one and a half lifetimes.
fn long_poll(partition: &TopicPartition) -> FetchRequest {
    let partitions = vec![FetchPartition {
        partition: partition.partition,
        fetch_offset: Offset(0),
        partition_max_bytes: 1 << 20,
        ..FetchPartition::default()
    }];
    FetchRequest {
        max_wait_ms: task_rng().gen_range(0..3000),
        min_bytes: 1 << 20,
        max_bytes: 1 << 20,
        topics: vec![FetchTopic {
            topic: partition.topic.clone(),
            partitions,
            ..Default::default()
        }],
        ..FetchRequest::default()
    }
}

/// A connection without the client library, which would renew the session by itself.
struct RawConnection {
    stream: Stream,
    sent: i32,
    received: i32,
}

impl RawConnection {
    async fn send_login(&mut self) -> Result<()> {
        self.send(1, &SaslHandshakeRequest { mechanism: "PLAIN".to_owned() }).await?;
        let token = format!("\0{SUPER_USER}\0{}", password_of(SUPER_USER));
        self.send(2, &SaslAuthenticateRequest { auth_bytes: Secret::new(token.into()) }).await
    }

    async fn receive_login(&mut self) -> Result<()> {
        let handshake = self.expect::<SaslHandshakeRequest>(1).await?;
        let login = self.expect::<SaslAuthenticateRequest>(2).await?;
        let errors = [handshake.error_code, login.error_code];
        ensure!(errors == [ErrorCode::None; 2], "the login failed with {errors:?}");
        let lifetime = Duration::from_millis(login.session_lifetime_ms.try_into()?);
        ensure!(lifetime == LIFETIME, "the session has a lifetime of {lifetime:?}");
        Ok(())
    }

    async fn send<R: Request>(&mut self, version: i16, request: &R) -> Result<()> {
        self.sent += 1;
        let header = RequestHeader {
            api_key: R::KEY as i16,
            api_version: version,
            correlation_id: CorrelationId(self.sent),
            client_id: None,
        };
        let mut body = Vec::new();
        header.write::<R>(&mut body);
        request.write(version, &mut body);
        let length = i32::try_from(body.len())?.to_be_bytes();
        self.stream.write_all(&[&length[..], &body].concat()).await?;
        Ok(self.stream.flush().await?)
    }

    async fn expect<R: Request>(&mut self, version: i16) -> Result<R::Response> {
        let response = self.receive::<R>(version).await?;
        response
            .with_context(|| format!("the connection closed before it responded to {}", R::NAME))
    }

    /// The response to the oldest request in flight. `None` if the connection has closed.
    async fn receive<R: Request>(&mut self, version: i16) -> Result<Option<R::Response>> {
        let length = timeout(RESPONSE_TIME_MAX, self.stream.read_i32()).await;
        let Ok(length) = length.context("no response")? else { return Ok(None) };
        let mut frame = vec![0; usize::try_from(length)?];
        self.stream.read_exact(&mut frame).await?;
        let mut reader = Reader::new(frame.into());
        let header = ResponseHeader::read::<R::Response>(&mut reader, version)?;
        self.received += 1;
        ensure!(
            header.correlation_id == CorrelationId(self.received),
            "a response is out of order"
        );
        Ok(Some(R::Response::read(&mut reader, version)?))
    }
}
