//! A network with the resolver of [`TcpWithFallback`](super::TcpWithFallback), over an injected transport
//! and name service. The simulator gives it to its nodes.

use std::{io, net::SocketAddr, sync::Arc};

use futures_util::{FutureExt as _, future::BoxFuture};

use super::{Listener, Net, Resolver, Stream};

/// Looks host names up, and connects to their addresses on another network.
#[doc(hidden)]
#[derive(Clone, Debug)]
pub struct ResolvingNet {
    transport: Arc<dyn Net>,
    resolver: Resolver,
}

impl ResolvingNet {
    /// `look_up` finds the addresses of a name. Their ports mean nothing.
    #[must_use]
    pub fn new<L>(transport: Arc<dyn Net>, look_up: L) -> Self
    where
        L: Fn(String) -> BoxFuture<'static, io::Result<Vec<SocketAddr>>> + Send + Sync + 'static,
    {
        Self { transport, resolver: Resolver::new(Arc::new(look_up)) }
    }

    /// Connects to the first address that accepts.
    fn open(
        &self,
        addresses: Vec<SocketAddr>,
    ) -> BoxFuture<'static, io::Result<(Stream, SocketAddr)>> {
        let transport = Arc::clone(&self.transport);
        async move {
            let mut failure = io::Error::other("the host has no address");
            for address in addresses {
                let connecting = transport.connect(&address.ip().to_string(), address.port());
                match connecting.await {
                    Ok(stream) => return Ok((stream, address)),
                    Err(error) => failure = error,
                }
            }
            Err(failure)
        }
        .boxed()
    }
}

impl Net for ResolvingNet {
    fn listen(&self, host: &str, port: u16) -> BoxFuture<'static, io::Result<Box<dyn Listener>>> {
        self.transport.listen(host, port)
    }

    fn connect(&self, host: &str, port: u16) -> BoxFuture<'static, io::Result<Stream>> {
        let (net, host) = (self.clone(), host.to_owned());
        async move {
            let addresses = net.resolver.resolve(&host, port).await?;
            let (stream, _) = net.open(addresses).await?;
            Ok(stream)
        }
        .boxed()
    }

    fn connect_with_fallback(
        &self,
        host: &str,
        port: u16,
    ) -> BoxFuture<'static, io::Result<Stream>> {
        let (net, resolver, host) = (self.clone(), self.resolver.clone(), host.to_owned());
        let open = move |addresses: Vec<SocketAddr>| net.open(addresses);
        async move { resolver.connect(&host, port, open).await }.boxed()
    }

    fn resolver(&self) -> Option<&Resolver> {
        Some(&self.resolver)
    }
}
