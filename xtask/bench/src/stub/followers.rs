//! Minimal synchronous replication between stubs. The leader forwards each frame unchanged, all
//! stubs write it concurrently, and the leader acknowledges once every stub has it.

use crate::frame::Frames;
use anyhow::{Context, Result};
use std::io::Write;
use std::net::{SocketAddr, TcpStream};

/// One connection to each follower stub.
#[derive(Debug)]
pub(super) struct Followers(Vec<(TcpStream, Frames<TcpStream>)>);

impl Followers {
    pub(super) fn open(addresses: &[SocketAddr]) -> Result<Self> {
        let open = |address: &SocketAddr| {
            let sender = TcpStream::connect(address).context("connecting to a follower stub")?;
            sender.set_nodelay(true).context("setting no-delay")?;
            let receiver = Frames::new(sender.try_clone().context("cloning the socket")?);
            Ok((sender, receiver))
        };
        addresses.iter().map(open).collect::<Result<_>>().map(Self)
    }

    pub(super) fn send(&mut self, frame: &[u8]) -> Result<()> {
        let length = u32::try_from(frame.len()).context("frame too large")?.to_be_bytes();
        for (sender, _) in &mut self.0 {
            sender.write_all(&length).context("forwarding a frame's length")?;
            sender.write_all(frame).context("forwarding a frame")?;
        }
        Ok(())
    }

    /// Waits until every follower has acknowledged the last frame.
    pub(super) fn wait(&mut self) -> Result<()> {
        for (_, receiver) in &mut self.0 {
            receiver.next().context("waiting for a follower stub")?;
        }
        Ok(())
    }
}
