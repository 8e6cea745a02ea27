//! Buffers for segment reads. Large buffers are pooled, because zeroing a new one for each read
//! costs as much as a copy.
//!
//! A reused buffer holds stale data, so callers expose only the range that they have read into.

use std::{
    mem::take,
    ops::{Deref, DerefMut, Range},
    sync::{Mutex, PoisonError},
};

use bytes::Bytes;

/// The buffer sizes to pool. Smaller buffers are cheap to allocate, and larger ones are rare.
const POOLED_SIZES: Range<usize> = 256 << 10..4 << 20;

/// The maximum number of idle buffers in the pool.
const POOLED_MAX: usize = 4;

static POOL: BufferPool = BufferPool(Mutex::new(Vec::new()));

/// A pool of idle buffers, oldest first.
#[derive(Debug)]
struct BufferPool(Mutex<Vec<Vec<u8>>>);

impl BufferPool {
    /// Takes a buffer at most 25% larger than `size`, since memory limits do not count the excess.
    fn take(&self, size: usize) -> Option<Vec<u8>> {
        let mut pooled = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let fits = |buffer: &Vec<u8>| (size..=size + size / 4).contains(&buffer.len());
        let fitting = pooled.iter().position(fits)?;
        Some(pooled.remove(fitting))
    }

    fn put(&self, buffer: Vec<u8>) {
        let mut pooled = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if pooled.len() == POOLED_MAX {
            // Evict the buffer that has been idle longest.
            pooled.remove(0);
        }
        pooled.push(buffer);
    }
}

/// A buffer that returns to the pool when its last reference is dropped.
#[derive(Debug)]
pub(crate) struct ReadBuffer {
    bytes: Vec<u8>,
    pool: &'static BufferPool,
}

impl ReadBuffer {
    pub(crate) fn empty() -> Self {
        Self { bytes: Vec::new(), pool: &POOL }
    }

    /// Returns a buffer of at least `size` bytes.
    pub(crate) fn with_size(size: usize) -> Self {
        Self::from_pool(&POOL, size)
    }

    fn from_pool(pool: &'static BufferPool, size: usize) -> Self {
        let pooled = POOLED_SIZES.contains(&size).then(|| pool.take(size)).flatten();
        Self { bytes: pooled.unwrap_or_else(|| vec![0; size]), pool }
    }

    /// Converts a range of the buffer to `Bytes`, without copying.
    pub(crate) fn into_bytes(mut self, range: Range<usize>) -> Bytes {
        let bytes = match self.is_pooled() {
            true => Bytes::from_owner(self),
            false => Bytes::from(take(&mut self.bytes)),
        };
        bytes.slice(range)
    }

    fn is_pooled(&self) -> bool {
        POOLED_SIZES.contains(&self.bytes.len())
    }
}

impl Drop for ReadBuffer {
    fn drop(&mut self) {
        if self.is_pooled() {
            self.pool.put(take(&mut self.bytes));
        }
    }
}

impl AsRef<[u8]> for ReadBuffer {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Deref for ReadBuffer {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.bytes
    }
}

impl DerefMut for ReadBuffer {
    fn deref_mut(&mut self) -> &mut [u8] {
        &mut self.bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_buffer_is_reused_after_its_last_reference_is_dropped() {
        static TEST_POOL: BufferPool = BufferPool(Mutex::new(Vec::new()));
        let size = POOLED_SIZES.start;
        let mut buffer = ReadBuffer::from_pool(&TEST_POOL, size);
        buffer[..3].copy_from_slice(b"abc");
        let address = buffer.as_ptr();
        let bytes = buffer.into_bytes(0..3);
        assert_ne!(ReadBuffer::from_pool(&TEST_POOL, size).as_ptr(), address);
        assert_eq!(bytes, b"abc"[..]);
        drop(bytes);
        let both =
            [ReadBuffer::from_pool(&TEST_POOL, size), ReadBuffer::from_pool(&TEST_POOL, size)];
        assert!(both.iter().any(|again| again.as_ptr() == address));
    }

    #[test]
    fn small_buffer_is_not_pooled() {
        static TEST_POOL: BufferPool = BufferPool(Mutex::new(Vec::new()));
        drop(ReadBuffer::from_pool(&TEST_POOL, POOLED_SIZES.start - 1));
        assert!(TEST_POOL.0.lock().unwrap().is_empty());
    }
}
