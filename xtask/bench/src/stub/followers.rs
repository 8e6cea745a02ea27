//! Minimal synchronous replication between stubs. The leader forwards each frame unchanged, all
//! stubs write it concurrently, and the leader acknowledges once every stub has it.

use crate::frame::Frames;
use anyhow::{Context, Result};
use std::io::{BufWriter, Write};
use std::net::{SocketAddr, TcpStream};

/// One connection to each follower stub.
#[derive(Debug)]
pub(super) struct Followers(Vec<(BufWriter<TcpStream>, Frames<TcpStream>)>);

impl Followers {
    /// A frame that fits in `buffer_bytes` is copied, and forwarded with its length in one write.
    pub(super) fn open(addresses: &[SocketAddr], buffer_bytes: usize) -> Result<Self> {
        let open = |address: &SocketAddr| {
            let sender = TcpStream::connect(address).context("connecting to a follower stub")?;
            sender.set_nodelay(true).context("setting no-delay")?;
            let receiver = Frames::new(sender.try_clone().context("cloning the socket")?);
            Ok((BufWriter::with_capacity(buffer_bytes, sender), receiver))
        };
        addresses.iter().map(open).collect::<Result<_>>().map(Self)
    }

    /// The same connections, for a thread that takes over [`Self::wait`].
    pub(super) fn try_clone(&self) -> Result<Self> {
        let clones = self.0.iter().map(|(sender, _)| {
            let socket = || sender.get_ref().try_clone().context("cloning the socket");
            Ok((BufWriter::new(socket()?), Frames::new(socket()?)))
        });
        clones.collect::<Result<_>>().map(Self)
    }

    pub(super) fn send(&mut self, frame: &[u8]) -> Result<()> {
        let length = u32::try_from(frame.len()).context("frame too large")?.to_be_bytes();
        for (sender, _) in &mut self.0 {
            sender.write_all(&length).context("forwarding a frame's length")?;
            sender.write_all(frame).and_then(|()| sender.flush()).context("forwarding a frame")?;
        }
        Ok(())
    }

    /// Waits until every follower has acknowledged its oldest outstanding frame.
    pub(super) fn wait(&mut self) -> Result<()> {
        for (_, receiver) in &mut self.0 {
            receiver.next().context("waiting for a follower stub")?;
        }
        Ok(())
    }
}
