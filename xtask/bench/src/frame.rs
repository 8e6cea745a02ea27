//! Reads length-prefixed frames into a reused buffer.

use bytes::{Bytes, BytesMut};
use std::io::{self, BufReader, Read};

/// Larger than any benchmark frame, so a greater length means that the stream is corrupt.
const FRAME_BYTES_MAX: usize = 128 * 1024 * 1024;

/// Small frames are read together through this buffer. Large frames bypass it.
const READ_AHEAD: usize = 16 * 1024;

/// A reader of frames with a four-byte length prefix.
#[derive(Debug)]
pub(crate) struct Frames<R> {
    input: BufReader<R>,
    /// Sized for the longest frame so far. It never shrinks, so no byte is zeroed twice.
    buffer: Bytes,
}

impl<R: Read> Frames<R> {
    pub(crate) fn new(input: R) -> Self {
        Self { input: BufReader::with_capacity(READ_AHEAD, input), buffer: Bytes::new() }
    }

    /// Reads the next frame. It reuses the previous frame's memory if no slice of that frame
    /// remains.
    pub(crate) fn next(&mut self) -> io::Result<Bytes> {
        let mut length = [0; 4];
        self.input.read_exact(&mut length)?;
        let length = usize::try_from(u32::from_be_bytes(length)).unwrap_or(usize::MAX);
        if length > FRAME_BYTES_MAX {
            return Err(io::Error::new(
                io::ErrorKind::InvalidData,
                "frame length exceeds the limit",
            ));
        }
        let mut buffer = std::mem::take(&mut self.buffer).try_into_mut().unwrap_or_default();
        if buffer.len() < length {
            buffer = BytesMut::zeroed(length);
        }
        self.input.read_exact(&mut buffer[..length])?;
        self.buffer = buffer.freeze();
        Ok(self.buffer.slice(..length))
    }

    /// Passes the buffer with the last frame to `work`, to modify in place.
    ///
    /// # Panics
    /// If a slice of the frame is still alive.
    pub(crate) fn last_mut<T>(&mut self, work: impl FnOnce(&mut [u8]) -> T) -> T {
        let mut buffer = std::mem::take(&mut self.buffer)
            .try_into_mut()
            .expect("a slice of the frame is still alive");
        let result = work(&mut buffer);
        self.buffer = buffer.freeze();
        result
    }
}

#[cfg(test)]
mod tests {
    use super::Frames;

    fn framed(bodies: &[&[u8]]) -> Vec<u8> {
        let mut out = Vec::new();
        for body in bodies {
            out.extend_from_slice(&u32::try_from(body.len()).unwrap().to_be_bytes());
            out.extend_from_slice(body);
        }
        out
    }

    #[test]
    fn buffer_is_reused_once_the_frame_is_dropped() {
        let stream = framed(&[b"a long frame", b"short", b"as long as it", b"kept"]);
        let mut frames = Frames::new(&stream[..]);
        let first = frames.next().unwrap();
        let at = first.as_ptr();
        drop(first);
        let second = frames.next().unwrap();
        assert_eq!((&second[..], second.as_ptr()), (&b"short"[..], at));
        let third = frames.next().unwrap();
        assert_eq!(&second[..], b"short", "a live frame must not be overwritten");
        assert_eq!(&third[..], b"as long as it");
        assert_eq!(&frames.next().unwrap()[..], b"kept");
        assert!(frames.next().is_err());
    }

    #[test]
    fn frame_is_modified_in_place() {
        let stream = framed(&[b"batch"]);
        let mut frames = Frames::new(&stream[..]);
        drop(frames.next().unwrap());
        frames.last_mut(|bytes| {
            bytes[0] = b'c';
            assert_eq!(bytes, b"catch");
        });
    }

    #[test]
    fn oversized_length_is_rejected() {
        assert!(Frames::new(&[0xff_u8; 8][..]).next().is_err());
    }
}
