//! TLS for ureq, so that an HTTPS server's certificate is verified like that of any other peer.

use std::{
    fmt,
    io::{Read as _, Write as _},
};

use ureq::{
    Agent,
    config::Config,
    unversioned::{
        resolver::DefaultResolver,
        transport::{
            Buffers, ConnectionDetails, Connector, Either, LazyBuffers, NextTimeout, TcpConnector,
            Transport, TransportAdapter,
        },
    },
};

/// A blocking HTTP client that uses `connector` for https URLs. Without one, those fail.
#[must_use]
pub fn http_agent(config: Config, connector: Option<crate::Connector>) -> Agent {
    let connector = ().chain(TcpConnector::default()).chain(Https(connector));
    Agent::with_parts(config, connector, DefaultResolver::default())
}

#[derive(Debug)]
struct Https(Option<crate::Connector>);

impl<In: Transport> Connector<In> for Https {
    type Out = Either<In, TlsTransport>;

    fn connect(
        &self,
        details: &ConnectionDetails<'_>,
        socket: Option<In>,
    ) -> Result<Option<Self::Out>, ureq::Error> {
        let socket = match socket {
            Some(socket) if details.needs_tls() => socket,
            plain => return Ok(plain.map(Either::A)),
        };
        let connector = self.0.as_ref().ok_or(ureq::Error::TlsRequired)?;
        let host = details.uri.host().unwrap_or_default().trim_matches(['[', ']']);
        let mut socket = TransportAdapter::new(socket.boxed(), details.current_time.clone());
        socket.set_timeout(details.timeout);
        let config = details.config;
        Ok(Some(Either::B(TlsTransport {
            stream: connector.connect_blocking(host, socket)?,
            buffers: LazyBuffers::new(config.input_buffer_size(), config.output_buffer_size()),
        })))
    }
}

struct TlsTransport {
    stream: crate::BlockingStream<TransportAdapter>,
    buffers: LazyBuffers,
}

impl Transport for TlsTransport {
    fn buffers(&mut self) -> &mut dyn Buffers {
        &mut self.buffers
    }

    fn transmit_output(&mut self, amount: usize, timeout: NextTimeout) -> Result<(), ureq::Error> {
        self.stream.sock.set_timeout(timeout);
        Ok(self.stream.write_all(&self.buffers.output()[..amount])?)
    }

    fn await_input(&mut self, timeout: NextTimeout) -> Result<bool, ureq::Error> {
        self.stream.sock.set_timeout(timeout);
        let amount = self.stream.read(self.buffers.input_append_buf())?;
        self.buffers.input_appended(amount);
        Ok(amount > 0)
    }

    fn is_open(&mut self) -> bool {
        self.stream.sock.get_mut().is_open()
    }

    fn is_tls(&self) -> bool {
        true
    }
}

impl fmt::Debug for TlsTransport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TlsTransport")
    }
}
