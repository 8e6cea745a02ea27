//! The fake broker's connections: request decoding, dispatch and response encoding.

use std::io;

use bytes::Bytes;
use futures_util::{FutureExt, future::BoxFuture};
use protocol::{
    ApiKey, Chunks, CorrelationId, Message, Reader, Request, RequestHeader, ResponseHeader,
    api::{fetch::FetchRequest, produce::ProduceRequest},
};
use tokio::io::{DuplexStream, duplex};

use super::FakeBroker;
use crate::{
    frame::{FrameReader, write_frame},
    net::{Listener, Net, Stream},
};

impl Net for FakeBroker {
    fn listen(&self, _: &str, _: u16) -> BoxFuture<'static, io::Result<Box<dyn Listener>>> {
        unreachable!("clients don't listen")
    }

    fn connect(&self, _: &str, _: u16) -> BoxFuture<'static, io::Result<Stream>> {
        let broker = self.clone();
        async move {
            if broker.state().is_down {
                return Err(io::ErrorKind::ConnectionRefused.into());
            }
            broker.state().connections += 1;
            let (near, far) = duplex(1 << 16);
            tokio::spawn(async move {
                broker.clone().serve(far).await;
                broker.state().closed_connections += 1;
            });
            Ok(Box::new(near) as Stream)
        }
        .boxed()
    }
}

impl FakeBroker {
    pub(super) async fn serve(self, mut stream: DuplexStream) {
        let mut frames = FrameReader::new(1 << 26);
        while let Ok(Some(frame)) = frames.next(&mut stream).await {
            let mut from = Reader::new(frame);
            let header = RequestHeader::read(&mut from).unwrap();
            if self.state().is_down {
                return;
            }
            let response = match ApiKey::try_from(header.api_key).unwrap() {
                api if self.state().ignored == Some(api) => continue,
                ApiKey::ApiVersions => respond(&header, from, |r| self.versions(r)),
                ApiKey::Metadata => respond(&header, from, |r| self.metadata(r)),
                ApiKey::InitProducerId => {
                    self.record_producer_request(ApiKey::InitProducerId, &header);
                    respond(&header, from, |r| self.init_producer_id(r))
                }
                api @ (ApiKey::AddPartitionsToTxn
                | ApiKey::AddOffsetsToTxn
                | ApiKey::TxnOffsetCommit
                | ApiKey::DescribeProducers
                | ApiKey::ListTransactions
                | ApiKey::EndTxn) => self.handle_transaction_request(api, &header, from),
                ApiKey::ListOffsets => respond(&header, from, |r| self.list_offsets(r)),
                ApiKey::Fetch => {
                    let context = self.start_fetch(&header, from.clone());
                    if let Ok((context, request)) = &context {
                        self.wait_for_data(context, request).await;
                    }
                    respond(&header, from, |_: FetchRequest| self.fetch(context))
                }
                ApiKey::OffsetForLeaderEpoch => {
                    respond(&header, from, |r| self.offset_for_leader_epoch(r))
                }
                ApiKey::Produce => {
                    self.record_producer_request(ApiKey::Produce, &header);
                    let acks = request::<ProduceRequest>(&header, from.clone()).acks;
                    let mut is_lost = false;
                    let response = respond(&header, from, |r| self.produce(r, &mut is_lost));
                    if is_lost {
                        return;
                    }
                    if acks == 0 {
                        continue;
                    }
                    response
                }
                api @ (ApiKey::FindCoordinator
                | ApiKey::ConsumerGroupDescribe
                | ApiKey::ConsumerGroupHeartbeat
                | ApiKey::JoinGroup
                | ApiKey::SyncGroup
                | ApiKey::Heartbeat
                | ApiKey::LeaveGroup
                | ApiKey::OffsetCommit
                | ApiKey::OffsetFetch
                | ApiKey::ListGroups
                | ApiKey::DescribeGroups
                | ApiKey::DeleteGroups
                | ApiKey::OffsetDelete) => self.handle_group_request(api, &header, from).await,
                other => self.handle_admin_request(other, &header, from),
            };
            if write_frame(&mut stream, &response).await.is_err() {
                return;
            }
        }
    }
}

pub(super) fn request<R: Request>(header: &RequestHeader, mut from: Reader) -> R {
    header.finish(&mut from, R::context(header.api_version).flexible).unwrap();
    R::read(&mut from, header.api_version).unwrap()
}

pub(super) fn respond<R: Request>(
    header: &RequestHeader,
    from: Reader,
    handle: impl FnOnce(R) -> R::Response,
) -> Vec<Bytes> {
    let response = handle(request::<R>(header, from));
    let correlation_id: CorrelationId = header.correlation_id;
    let mut out = Chunks::default();
    ResponseHeader { correlation_id }.write::<R::Response>(header.api_version, &mut out);
    response.write(header.api_version, &mut out);
    out.finish()
}
