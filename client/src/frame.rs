//! Kafka's framing of requests and responses: a four-byte size followed by that many bytes.

mod read_ahead;

use std::io::{self, IoSlice};

use bytes::{Bytes, BytesMut};
use smallvec::SmallVec;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

pub use read_ahead::ReadAhead;

/// The most that is allocated before a frame's bytes arrive, so a false size costs no more than
/// this. Beyond it, the buffer doubles as data arrives. Once a connection has delivered a larger
/// frame, that frame's size becomes its limit.
const RESERVED_BYTES_MAX: usize = 1 << 20;

/// The maximum number of slices in one vectored write: Linux's `IOV_MAX`.
const SLICES_PER_WRITE_MAX: usize = 1024;

const SIZE_BYTES: usize = 4;

/// An error while reading a frame.
#[derive(Debug, thiserror::Error)]
pub enum FrameError {
    /// The size is negative.
    #[error("negative frame size {0}")]
    Negative(i32),
    /// The size is above the limit.
    #[error("frame of {size} bytes exceeds the limit of {max} bytes")]
    Oversized {
        /// The declared size, in bytes.
        size: usize,
        /// The limit, in bytes.
        max: usize,
    },
    /// The stream ended within a frame.
    #[error("the stream ended within a frame, after {have} of {size} bytes")]
    Truncated {
        /// The number of body bytes received.
        have: usize,
        /// The declared size, or 0 if the size itself was incomplete.
        size: usize,
    },
    /// An I/O error.
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// Reads consecutive frames from one stream, each into its own buffer.
///
/// ```
/// use bytes::Bytes;
/// use client::frame::{FrameReader, write_frame};
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let (mut near, mut far) = tokio::io::duplex(64);
/// write_frame(&mut near, &[Bytes::from_static(b"in two "), Bytes::from_static(b"pieces")]).await?;
/// drop(near);
///
/// let mut frames = FrameReader::new(1 << 20);
/// assert_eq!(frames.next(&mut far).await?.as_deref(), Some(&b"in two pieces"[..]));
/// assert_eq!(frames.next(&mut far).await?, None);
/// # Ok(())
/// # }
/// ```
///
/// The reader keeps a partly received frame, so a cancelled read loses no bytes. Between frames it
/// holds no buffer, so idle connections cost no memory.
#[derive(Debug)]
pub struct FrameReader {
    size_max: usize,
    size_bytes: [u8; SIZE_BYTES],
    size_have: usize,
    body: BytesMut,
    /// The allocation limit ahead of received bytes. Grows to the largest frame received.
    reserved_max: usize,
    /// How many bytes of the next frame's size are read with the end of a frame.
    ahead: usize,
}

impl FrameReader {
    /// Creates a reader that rejects frames whose body exceeds `size_max` bytes.
    #[must_use]
    pub fn new(size_max: usize) -> Self {
        Self {
            size_max,
            size_bytes: [0; SIZE_BYTES],
            size_have: 0,
            body: BytesMut::new(),
            reserved_max: RESERVED_BYTES_MAX,
            ahead: 0,
        }
    }

    /// Like [`Self::new`], for the only reader of a stream. The last read of a frame also asks for
    /// the next size, so that no further read is needed to find the socket drained.
    pub(crate) fn reading_ahead(size_max: usize) -> Self {
        Self { ahead: SIZE_BYTES, ..Self::new(size_max) }
    }

    /// Whether no byte of the next frame has arrived. A pause between frames is normal; a pause
    /// inside a frame indicates a slow or broken peer.
    #[must_use]
    pub fn is_between_frames(&self) -> bool {
        self.size_have == 0
    }

    /// The bytes of the current frame's size that have arrived.
    pub(crate) fn received_size(&self) -> &[u8] {
        &self.size_bytes[..self.size_have]
    }

    /// The next frame's body, or `None` if the stream ended between frames.
    ///
    /// Cancel-safe: a dropped call is continued by the next one.
    ///
    /// # Errors
    /// Any [`FrameError`]. The stream is unusable afterwards.
    pub async fn next<S>(&mut self, stream: &mut S) -> Result<Option<Bytes>, FrameError>
    where
        S: AsyncRead + Unpin + ?Sized,
    {
        let Some(size) = self.next_size(stream).await? else { return Ok(None) };
        while self.body.len() < size {
            self.grow(size + self.ahead);
            let missing = size + self.ahead - self.body.len();
            // The limit keeps the next frame's body out of this one's buffer.
            let mut limited = (&mut *stream).take(missing as u64);
            if limited.read_buf(&mut self.body).await? == 0 {
                return Err(FrameError::Truncated { have: self.body.len(), size });
            }
        }
        self.size_have = self.body.len() - size;
        self.size_bytes[..self.size_have].copy_from_slice(&self.body[size..]);
        self.body.truncate(size);
        self.reserved_max = self.reserved_max.max(size);
        Ok(Some(std::mem::take(&mut self.body).freeze()))
    }

    /// The size of the next frame, whose body stays unread. `None` if the stream ended between frames.
    pub(crate) async fn next_size<S>(&mut self, stream: &mut S) -> Result<Option<usize>, FrameError>
    where
        S: AsyncRead + Unpin + ?Sized,
    {
        while self.size_have < SIZE_BYTES {
            match stream.read(&mut self.size_bytes[self.size_have..]).await? {
                0 if self.size_have == 0 => return Ok(None),
                0 => return Err(FrameError::Truncated { have: 0, size: 0 }),
                read => self.size_have += read,
            }
        }
        self.size().map(Some)
    }

    fn size(&self) -> Result<usize, FrameError> {
        let size = i32::from_be_bytes(self.size_bytes);
        let size = usize::try_from(size).map_err(|_| FrameError::Negative(size))?;
        if size > self.size_max {
            return Err(FrameError::Oversized { size, max: self.size_max });
        }
        Ok(size)
    }

    fn grow(&mut self, size: usize) {
        if self.body.len() == self.body.capacity() {
            let step = self.body.len().max(self.reserved_max);
            self.body.reserve(step.min(size - self.body.len()));
        }
    }
}

/// Reads one frame, as [`FrameReader::next`]; not cancel-safe.
///
/// # Errors
/// Any [`FrameError`].
pub async fn read_frame<S>(stream: &mut S, size_max: usize) -> Result<Option<Bytes>, FrameError>
where
    S: AsyncRead + Unpin + ?Sized,
{
    FrameReader::new(size_max).next(stream).await
}

/// Writes `chunks` as one frame and flushes the stream. Not cancel-safe: a partly written frame
/// makes the stream unusable.
///
/// # Errors
/// Any I/O error from the stream.
///
/// # Panics
/// If the chunks total 2 GiB or more.
pub async fn write_frame<S>(stream: &mut S, chunks: &[Bytes]) -> io::Result<()>
where
    S: AsyncWrite + Unpin + ?Sized,
{
    let size: usize = chunks.iter().map(Bytes::len).sum();
    let size = i32::try_from(size).expect("a frame is below 2 GiB").to_be_bytes();
    let mut slices = SmallVec::<[_; 4]>::with_capacity(1 + chunks.len());
    slices.push(IoSlice::new(&size));
    slices.extend(chunks.iter().map(|chunk| IoSlice::new(chunk)));

    let mut left = &mut slices[..];
    while !left.is_empty() {
        let window = left.len().min(SLICES_PER_WRITE_MAX);
        let written = stream.write_vectored(&left[..window]).await?;
        if written == 0 {
            return Err(io::ErrorKind::WriteZero.into());
        }
        IoSlice::advance_slices(&mut left, written);
    }
    stream.flush().await
}

#[cfg(test)]
mod tests;
