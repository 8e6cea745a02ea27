//! LZ4 frames, encoded with lz4_flex.
//!
//! Decoding follows Kafka's `Lz4BlockInputStream`, which is both stricter and laxer than the LZ4
//! specification: blocks must be independent, the content size and checksum are not verified, and
//! bytes after the first frame are ignored.

mod block;

use std::io::{self, Write};

use lz4_flex::{
    block::DecompressError,
    frame::{BlockMode, BlockSize, FrameDecoder, FrameEncoder, FrameInfo},
};
use twox_hash::XxHash32;

use super::decoder::{Codec, OVER_LIMIT, Origin, read_chunk};
use block::decompress_into;

const MAGIC: u32 = 0x184d_2204;

// The bits of a frame's flag byte.
const VERSION_AND_RESERVED: u8 = 0b1100_0011;
const VERSION_1: u8 = 0b0100_0000;
const INDEPENDENT_BLOCKS: u8 = 1 << 5;
const BLOCK_CHECKSUMS: u8 = 1 << 4;
const CONTENT_SIZE: u8 = 1 << 3;
const CONTENT_CHECKSUM: u8 = 1 << 2;

/// Set in the size field of an uncompressed block.
const STORED: u32 = 1 << 31;

/// The maximum expansion ratio of a block: each extra match length byte adds at most 255 bytes.
const GROWTH_MAX: usize = 255;

/// The largest block size that a frame may declare, which bounds the decoder's memory.
pub(super) const BLOCK_BYTES_MAX: usize = 4 << 20;

pub(super) fn compress(records: &[u8]) -> io::Result<Vec<u8>> {
    let mut encoder = encoder();
    encoder.write_all(records)?;
    Ok(encoder.finish()?)
}

/// Writes frames as Java's client does: independent blocks of 64 KiB.
pub(super) fn encoder() -> FrameEncoder<Vec<u8>> {
    let frame = FrameInfo::new().block_size(BlockSize::Max64KB).block_mode(BlockMode::Independent);
    FrameEncoder::with_frame_info(frame, Vec::new())
}

pub(super) fn decoder(compressed: &[u8], origin: Origin) -> io::Result<Box<dyn Codec + '_>> {
    match (Frame::open(compressed), origin) {
        (Ok(frame), _) => Ok(Box::new(frame)),
        (Err(_), Origin::Log) => Ok(Box::new(FrameDecoder::new(compressed))),
        (Err(error), Origin::Producer) => Err(error),
    }
}

impl Codec for FrameDecoder<&[u8]> {
    fn next_chunk(&mut self, buffer: &mut Vec<u8>, _limit: usize) -> io::Result<usize> {
        read_chunk(self, buffer)
    }
}

/// A cursor over the remaining blocks of a frame.
struct Frame<'a> {
    rest: &'a [u8],
    flags: u8,
    block_bytes_max: usize,
}

impl<'a> Frame<'a> {
    fn open(mut rest: &'a [u8]) -> io::Result<Self> {
        if take_u32(&mut rest)? != MAGIC {
            return Err(io::Error::other("not an LZ4 frame"));
        }
        let has_size = rest.first().is_some_and(|flags| flags & CONTENT_SIZE != 0);
        let descriptor = take(&mut rest, if has_size { 10 } else { 2 })?;
        let flags = descriptor[0];
        if flags & VERSION_AND_RESERVED != VERSION_1 {
            return Err(io::Error::other("unsupported frame version or flags"));
        }
        if flags & INDEPENDENT_BLOCKS == 0 {
            return Err(io::Error::other("linked blocks are not supported by Kafka's clients"));
        }
        let block_bytes_max = match descriptor[1] {
            0x40 => 64 << 10,
            0x50 => 256 << 10,
            0x60 => 1 << 20,
            0x70 => BLOCK_BYTES_MAX,
            _ => return Err(io::Error::other("invalid maximum block size")),
        };
        if take(&mut rest, 1)?[0] != XxHash32::oneshot(0, descriptor).to_le_bytes()[1] {
            return Err(io::Error::other("wrong frame descriptor checksum"));
        }
        Ok(Self { rest, flags, block_bytes_max })
    }
}

impl Codec for Frame<'_> {
    fn next_chunk(&mut self, buffer: &mut Vec<u8>, limit: usize) -> io::Result<usize> {
        let word = take_u32(&mut self.rest)?;
        let size = usize::try_from(word & !STORED).unwrap_or(usize::MAX);
        if size == 0 {
            if self.flags & CONTENT_CHECKSUM != 0 {
                take_u32(&mut self.rest)?;
            }
            return Ok(0);
        }
        if size > self.block_bytes_max {
            return Err(io::Error::other("a block exceeds the frame's maximum block size"));
        }
        let block = take(&mut self.rest, size)?;
        if self.flags & BLOCK_CHECKSUMS != 0
            && take_u32(&mut self.rest)? != XxHash32::oneshot(0, block)
        {
            return Err(io::Error::other("wrong block checksum"));
        }
        if word & STORED != 0 {
            buffer.clear();
            buffer.extend_from_slice(block);
            return Ok(size);
        }
        let possible = self.block_bytes_max.min(size * GROWTH_MAX);
        let capacity = possible.min(limit);
        if buffer.len() < capacity {
            *buffer = vec![0; capacity];
        }
        decompress_into(block, &mut buffer[..capacity]).map_err(|error| match error {
            DecompressError::OutputTooSmall { .. } if limit < possible => OVER_LIMIT.into(),
            error => io::Error::other(error),
        })
    }
}

fn take<'a>(from: &mut &'a [u8], count: usize) -> io::Result<&'a [u8]> {
    Ok(from.split_off(..count).ok_or(io::ErrorKind::UnexpectedEof)?)
}

fn take_u32(from: &mut &[u8]) -> io::Result<u32> {
    Ok(u32::from_le_bytes(take(from, 4)?.try_into().expect("four bytes were taken")))
}
