//! The ports of a node's listeners.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use anyhow::{Context as _, Result};
use socket2::{Domain, Socket, Type};

/// A listener that a node may have.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Listener {
    Client,
    Controller,
    /// The HTTP port of the metrics and the console.
    Admin,
    /// The listener between brokers, if it is not the one for clients.
    Internal,
    /// The HTTP port of the schema registry.
    Registry,
}

impl Listener {
    pub(crate) const ALL: [Self; 5] =
        [Self::Client, Self::Controller, Self::Admin, Self::Internal, Self::Registry];

    /// The distance from the client port, in a cluster with fixed ports.
    pub fn port_offset(self) -> u16 {
        1000 * self as u16
    }
}

/// The address of a listener.
#[derive(Debug)]
pub struct Port {
    address: SocketAddr,
    is_on_every_interface: bool,
    _reservation: Option<Socket>,
}

impl Port {
    /// Reserves a free port on loopback until this is dropped.
    ///
    /// The reservation is a socket that is bound but does not listen. Linux then hands the port to
    /// no other socket, refuses connections to it, and still lets a server bind it by number with
    /// `SO_REUSEADDR`, as Ottla and the JVM do. Other systems would refuse that server.
    pub fn reserve() -> Result<Self> {
        let reserve = || {
            let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
            socket.set_reuse_address(true)?;
            socket.bind(&SocketAddr::from((Ipv4Addr::LOCALHOST, 0)).into())?;
            let address = socket.local_addr()?.as_socket().expect("the socket is an IP socket");
            let _reservation = cfg!(target_os = "linux").then_some(socket);
            std::io::Result::Ok(Self { address, is_on_every_interface: false, _reservation })
        };
        reserve().context("reserving a port")
    }

    /// A port that the user has chosen, or one in a private network namespace.
    pub(crate) fn fixed(host: IpAddr, port: u16) -> Self {
        Self { address: (host, port).into(), is_on_every_interface: false, _reservation: None }
    }

    pub(crate) fn on_every_interface(self) -> Self {
        Self { is_on_every_interface: true, ..self }
    }

    pub(crate) fn bind_address(&self) -> SocketAddr {
        if self.is_on_every_interface {
            (Ipv4Addr::UNSPECIFIED, self.address.port()).into()
        } else {
            self.address
        }
    }

    pub fn address(&self) -> SocketAddr {
        self.address
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::{
        collections::BTreeSet,
        io::ErrorKind,
        net::{TcpListener, TcpStream},
    };

    use super::*;

    #[test]
    fn reserved_port_refuses_connections_until_a_server_binds_it() {
        let port = Port::reserve().unwrap();
        let refused = TcpStream::connect(port.address()).unwrap_err();
        assert_eq!(refused.kind(), ErrorKind::ConnectionRefused);
        let _server = TcpListener::bind(port.address()).unwrap();
        TcpStream::connect(port.address()).unwrap();
    }

    /// Without the reservations, hundreds of the later ports would be among the earlier ones.
    #[test]
    fn reserved_port_is_given_to_no_other_socket() {
        let ports: Vec<_> = (0..200).map(|_| Port::reserve().unwrap()).collect();
        let reserved: BTreeSet<_> = ports.iter().map(Port::address).collect();
        assert_eq!(reserved.len(), ports.len());
        for _ in 0..10_000 {
            let other = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
            assert!(!reserved.contains(&other.local_addr().unwrap()));
        }
    }
}
