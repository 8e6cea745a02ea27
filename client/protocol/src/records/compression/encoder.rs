//! Streaming compression, for records that are too large to hold decompressed.

use std::io::{self, Write};

use super::{Compression, compress, gzip, lz4, snappy, zstd};
use crate::records::BatchError;

/// Input is compressed in pieces of this size. A smaller input is compressed in one call, which
/// lets the codec size its tables to fit.
pub(super) const PIECE_BYTES: usize = 1 << 20;

/// Compresses into memory, up to a limit.
pub(in crate::records) struct Encoder {
    compression: Compression,
    level: Option<i32>,
    limit: usize,
    pending: Vec<u8>,
    /// Opened when the first piece is full.
    stream: Option<Stream>,
}

enum Stream {
    Plain(Vec<u8>),
    Gzip(Box<flate2::write::GzEncoder<Vec<u8>>>),
    Snappy(Vec<u8>),
    Lz4(Box<lz4_flex::frame::FrameEncoder<Vec<u8>>>),
    Zstd(::zstd::Encoder<'static, Vec<u8>>),
}

impl Encoder {
    /// An encoder that fails with [`BatchError::TooLarge`] beyond `limit` compressed bytes.
    pub(in crate::records) fn new(
        compression: Compression,
        level: Option<i32>,
        limit: usize,
    ) -> Self {
        Self { compression, level, limit, pending: Vec::new(), stream: None }
    }

    pub(in crate::records) fn write(&mut self, mut bytes: &[u8]) -> Result<(), BatchError> {
        while let Some((fits, rest)) = bytes.split_at_checked(PIECE_BYTES - self.pending.len()) {
            self.pending.extend_from_slice(fits);
            bytes = rest;
            let size = self.compress_pending().expect("writing to memory cannot fail");
            self.check(size)?;
        }
        self.pending.extend_from_slice(bytes);
        Ok(())
    }

    pub(in crate::records) fn finish(mut self) -> Result<Vec<u8>, BatchError> {
        let compressed = match self.stream.take() {
            None => compress(self.compression, self.level, &self.pending),
            Some(stream) => stream.finish(&self.pending).expect("writing to memory cannot fail"),
        };
        self.check(compressed.len())?;
        Ok(compressed)
    }

    /// Returns the size of the output so far.
    fn compress_pending(&mut self) -> io::Result<usize> {
        let stream = match &mut self.stream {
            Some(stream) => stream,
            unopened => unopened.insert(Stream::open(self.compression, self.level)?),
        };
        let size = stream.write(&self.pending)?;
        self.pending.clear();
        Ok(size)
    }

    fn check(&self, size: usize) -> Result<(), BatchError> {
        if size > self.limit { Err(BatchError::TooLarge { limit: self.limit }) } else { Ok(()) }
    }
}

impl Stream {
    fn open(compression: Compression, level: Option<i32>) -> io::Result<Self> {
        Ok(match compression {
            Compression::None => Self::Plain(Vec::new()),
            Compression::Gzip => Self::Gzip(Box::new(gzip::encoder(level))),
            Compression::Snappy => Self::Snappy(snappy::stream_header()),
            Compression::Lz4 => Self::Lz4(Box::new(lz4::encoder())),
            Compression::Zstd => Self::Zstd(zstd::encoder(level)?),
        })
    }

    /// Returns the size of the output so far.
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            Self::Plain(out) => out.write_all(bytes).map(|()| out.len()),
            Self::Gzip(encoder) => encoder.write_all(bytes).map(|()| encoder.get_ref().len()),
            Self::Snappy(out) => snappy::append_blocks(bytes, out).map(|()| out.len()),
            Self::Lz4(encoder) => encoder.write_all(bytes).map(|()| encoder.get_ref().len()),
            Self::Zstd(encoder) => encoder.write_all(bytes).map(|()| encoder.get_ref().len()),
        }
    }

    fn finish(mut self, last: &[u8]) -> io::Result<Vec<u8>> {
        self.write(last)?;
        match self {
            Self::Plain(out) | Self::Snappy(out) => Ok(out),
            Self::Gzip(encoder) => encoder.finish(),
            Self::Lz4(encoder) => Ok(encoder.finish()?),
            Self::Zstd(encoder) => encoder.finish(),
        }
    }
}
