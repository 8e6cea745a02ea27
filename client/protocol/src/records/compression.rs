//! The compression codecs of record batches, one module each.
//!
//! Decompression stops with [`BatchError::TooLarge`] at the caller's output limit, however small
//! the input is.

mod decoder;
mod encoder;
mod gzip;
mod lz4;
mod snappy;
mod zstd;

pub(super) use decoder::{Decoder, Origin};
pub(super) use encoder::Encoder;

use crate::records::BatchError;

/// How the records of a batch are compressed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub enum Compression {
    /// Uncompressed.
    #[default]
    None,
    /// Gzip.
    Gzip,
    /// Snappy, raw or in snappy-java's (xerial) framing.
    Snappy,
    /// LZ4 frames.
    Lz4,
    /// Zstandard (KIP-110).
    Zstd,
}

impl Compression {
    /// All codecs, in id order.
    pub const ALL: [Self; 5] = [Self::None, Self::Gzip, Self::Snappy, Self::Lz4, Self::Zstd];

    /// The codec's id in a batch's attributes.
    #[must_use]
    pub fn id(self) -> u8 {
        match self {
            Self::None => 0,
            Self::Gzip => 1,
            Self::Snappy => 2,
            Self::Lz4 => 3,
            Self::Zstd => 4,
        }
    }

    /// The codec with this id, if any.
    #[must_use]
    pub fn from_id(id: u8) -> Option<Self> {
        Self::ALL.get(usize::from(id)).copied()
    }

    /// The codec's name in `compression.type`.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Gzip => "gzip",
            Self::Snappy => "snappy",
            Self::Lz4 => "lz4",
            Self::Zstd => "zstd",
        }
    }

    /// The codec with this name, if any.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|compression| compression.name() == name)
    }

    /// The maximum memory, in bytes, needed to stream-decompress `compressed` bytes.
    #[must_use]
    pub fn decoder_bytes_max(self, compressed: usize) -> usize {
        match self {
            Self::None => 0,
            Self::Gzip => 128 << 10,
            // A raw block is decoded at once, and may be the whole batch.
            Self::Snappy => compressed.saturating_mul(snappy::GROWTH_MAX),
            Self::Lz4 => lz4::BLOCK_BYTES_MAX,
            Self::Zstd => zstd::DECODER_BYTES_MAX,
        }
    }

    /// The maximum memory, in bytes, that streaming compression needs besides its output.
    #[must_use]
    pub fn encoder_bytes_max(self, level: Option<i32>) -> usize {
        let tables = if self == Self::Zstd { zstd::encoder_bytes_max(level) } else { 1 << 20 };
        encoder::PIECE_BYTES + tables
    }
}

impl std::fmt::Display for Compression {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name())
    }
}

/// Compresses encoded records. The level is codec-specific (KIP-390), and `None` is Kafka's
/// default. Snappy and LZ4 ignore it.
#[must_use]
pub fn compress(compression: Compression, level: Option<i32>, records: &[u8]) -> Vec<u8> {
    match compression {
        Compression::None => Ok(records.to_vec()),
        Compression::Gzip => gzip::compress(records, level),
        Compression::Snappy => snappy::compress(records),
        Compression::Lz4 => lz4::compress(records),
        Compression::Zstd => zstd::compress(records, level),
    }
    .expect("writing to memory cannot fail")
}

/// Decompresses encoded records to at most `limit` bytes.
///
/// # Errors
/// [`BatchError::Decompression`], [`BatchError::TooLarge`].
pub fn decompress(
    compression: Compression,
    compressed: &[u8],
    limit: usize,
) -> Result<Vec<u8>, BatchError> {
    let mut records = Vec::new();
    Decoder::new(compression, compressed, Origin::Log, limit)?.drain(|chunk| {
        // The decoder's own limit does not apply to uncompressed bytes.
        if chunk.len() > limit {
            return Err(BatchError::TooLarge { limit });
        }
        records.extend_from_slice(chunk);
        Ok(())
    })?;
    Ok(records)
}
