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
const KEPT_SIZES: Range<usize> = 256 << 10..4 << 20;

/// The maximum number of idle buffers in the pool.
const KEPT_MAX: usize = 4;

static SHELF: Shelf = Shelf(Mutex::new(Vec::new()));

/// A pool of idle buffers, oldest first.
#[derive(Debug)]
struct Shelf(Mutex<Vec<Vec<u8>>>);

impl Shelf {
    /// Takes a buffer at most 25% larger than `size`, since memory limits do not count the excess.
    fn take(&self, size: usize) -> Option<Vec<u8>> {
        let mut kept = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let fits = |buffer: &Vec<u8>| (size..=size + size / 4).contains(&buffer.len());
        let fitting = kept.iter().position(fits)?;
        Some(kept.remove(fitting))
    }

    fn put(&self, buffer: Vec<u8>) {
        let mut kept = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if kept.len() == KEPT_MAX {
            // Evict the buffer that has been idle longest.
            kept.remove(0);
        }
        kept.push(buffer);
    }
}

/// A buffer that returns to the pool when its last reference is dropped.
#[derive(Debug)]
pub(crate) struct ReadBuffer {
    bytes: Vec<u8>,
    shelf: &'static Shelf,
}

impl ReadBuffer {
    pub(crate) fn empty() -> Self {
        Self { bytes: Vec::new(), shelf: &SHELF }
    }

    /// Returns a buffer of at least `size` bytes.
    pub(crate) fn of(size: usize) -> Self {
        Self::from(&SHELF, size)
    }

    fn from(shelf: &'static Shelf, size: usize) -> Self {
        let kept = KEPT_SIZES.contains(&size).then(|| shelf.take(size)).flatten();
        Self { bytes: kept.unwrap_or_else(|| vec![0; size]), shelf }
    }

    /// Converts a range of the buffer to `Bytes`, without copying.
    pub(crate) fn into_bytes(mut self, part: Range<usize>) -> Bytes {
        let bytes = match self.is_kept() {
            true => Bytes::from_owner(self),
            false => Bytes::from(take(&mut self.bytes)),
        };
        bytes.slice(part)
    }

    fn is_kept(&self) -> bool {
        KEPT_SIZES.contains(&self.bytes.len())
    }
}

impl Drop for ReadBuffer {
    fn drop(&mut self) {
        if self.is_kept() {
            self.shelf.put(take(&mut self.bytes));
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
        static OWN: Shelf = Shelf(Mutex::new(Vec::new()));
        let size = KEPT_SIZES.start;
        let mut buffer = ReadBuffer::from(&OWN, size);
        buffer[..3].copy_from_slice(b"abc");
        let place = buffer.as_ptr();
        let shown = buffer.into_bytes(0..3);
        assert_ne!(ReadBuffer::from(&OWN, size).as_ptr(), place);
        assert_eq!(shown, b"abc"[..]);
        drop(shown);
        let both = [ReadBuffer::from(&OWN, size), ReadBuffer::from(&OWN, size)];
        assert!(both.iter().any(|again| again.as_ptr() == place));
    }

    #[test]
    fn small_buffer_is_not_pooled() {
        static OWN: Shelf = Shelf(Mutex::new(Vec::new()));
        drop(ReadBuffer::from(&OWN, KEPT_SIZES.start - 1));
        assert!(OWN.0.lock().unwrap().is_empty());
    }
}
