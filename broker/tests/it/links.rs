//! Network links between nodes that a test can block and restore.
//!
//! A blocked link holds traffic in both directions without any error, like a firewall that drops
//! packets. Connections that are still open when the link is restored resume where they stopped.

use std::{
    collections::BTreeSet,
    future::poll_fn,
    io,
    pin::Pin,
    sync::{Arc, Mutex},
    task::{Context, Poll, Waker, ready},
};

use client::net::{Listener, Net, Stream, Tcp};
use futures_util::future::BoxFuture;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// All links of a cluster. A link goes from a node to a port of another node.
#[derive(Clone, Debug, Default)]
pub(crate) struct Links {
    blocked: Arc<Mutex<BlockedLinks>>,
}

type Link = (i32, u16);

#[derive(Debug, Default)]
struct BlockedLinks {
    links: BTreeSet<Link>,
    /// Tasks waiting on a blocked link.
    waiting: Vec<Waker>,
}

impl Links {
    pub(crate) fn block(&self, from: i32, to: u16) {
        self.blocked.lock().unwrap().links.insert((from, to));
    }

    pub(crate) fn restore_all(&self) {
        let blocked = std::mem::take(&mut *self.blocked.lock().unwrap());
        blocked.waiting.into_iter().for_each(Waker::wake);
    }

    /// Returns the network to inject into `node`.
    pub(crate) fn net_for(&self, node: i32) -> Arc<dyn Net> {
        Arc::new(LinkedNet { node, links: self.clone() })
    }

    fn poll_open(&self, link: Link, context: &Context<'_>) -> Poll<()> {
        let mut blocked = self.blocked.lock().unwrap();
        if !blocked.links.contains(&link) {
            return Poll::Ready(());
        }
        blocked.waiting.push(context.waker().clone());
        Poll::Pending
    }
}

#[derive(Debug)]
struct LinkedNet {
    node: i32,
    links: Links,
}

impl Net for LinkedNet {
    fn listen(&self, host: &str, port: u16) -> BoxFuture<'static, io::Result<Box<dyn Listener>>> {
        Tcp.listen(host, port)
    }

    fn connect(&self, host: &str, port: u16) -> BoxFuture<'static, io::Result<Stream>> {
        let (links, link) = (self.links.clone(), (self.node, port));
        let connecting = Tcp.connect(host, port);
        Box::pin(async move {
            poll_fn(|context| links.poll_open(link, context)).await;
            let stream = connecting.await?;
            Ok(Box::new(LinkedStream { stream, links, link }) as Stream)
        })
    }
}

struct LinkedStream {
    stream: Stream,
    links: Links,
    link: Link,
}

impl LinkedStream {
    /// Returns the stream once its link is open.
    fn poll_stream(&mut self, context: &Context<'_>) -> Poll<Pin<&mut Stream>> {
        ready!(self.links.poll_open(self.link, context));
        Poll::Ready(Pin::new(&mut self.stream))
    }
}

impl AsyncRead for LinkedStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        ready!(self.poll_stream(context)).poll_read(context, buffer)
    }
}

impl AsyncWrite for LinkedStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_stream(context)).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_stream(context)).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_stream(context)).poll_shutdown(context)
    }
}
