//! Whether a file's pages are in the page cache: by Linux's `cachestat` (6.5 and later), or else by
//! `mincore`, which needs a mapping.
#![allow(unsafe_code)] // Neither the standard library nor rustix wraps these calls.

use std::{
    ffi::c_long,
    ops::Range,
    os::fd::{AsRawFd as _, BorrowedFd},
    sync::LazyLock,
};

/// The call's number. It is the same on all architectures but MIPS, where it fails with `ENOSYS`.
const SYS_CACHESTAT: c_long = 451;

/// The most pages in one call of `mincore`.
const PAGES_MAX: usize = 1024;

/// Whether every page of a range is cached. `None` if the kernel does not tell.
pub(super) fn is_cached(file: BorrowedFd<'_>, range: &Range<u64>) -> Option<bool> {
    by_cachestat(file, range).or_else(|| by_mincore(file, range))
}

fn by_mincore(file: BorrowedFd<'_>, range: &Range<u64>) -> Option<bool> {
    static USER: LazyLock<u32> = LazyLock::new(|| rustix::process::geteuid().as_raw());
    // For another user's file, the kernel may report every page as cached.
    rustix::fs::fstat(file).ok().filter(|it| it.st_uid == *USER)?;
    let page_bytes = rustix::param::page_size();
    for start in
        (range.start - range.start % page_bytes as u64..range.end).step_by(PAGES_MAX * page_bytes)
    {
        let len = usize::try_from(range.end - start).ok()?.min(PAGES_MAX * page_bytes);
        // The mapping is never read, so it loads no page.
        let mapping =
            memmap2::MmapOptions::new().offset(start).len(len).map_raw_read_only(&file).ok()?;
        let mut states = [0_u8; PAGES_MAX];
        // SAFETY: The address starts a mapping of `len` bytes, and `states` has a byte for each of its pages.
        if unsafe { libc::mincore(mapping.as_mut_ptr().cast(), len, states.as_mut_ptr()) } != 0 {
            return None;
        }
        if states[..len.div_ceil(page_bytes)].iter().any(|state| state & 1 == 0) {
            return Some(false);
        }
    }
    Some(true)
}

/// `None` if the kernel lacks the call, or a container's seccomp profile refuses it.
fn by_cachestat(file: BorrowedFd<'_>, range: &Range<u64>) -> Option<bool> {
    assert!(!range.is_empty(), "a length of 0 would mean the rest of the file");
    // `struct cachestat_range`: the offset and the length.
    let bytes: [u64; 2] = [range.start, range.end - range.start];
    // `struct cachestat`: five counts, of which the first is that of the cached pages.
    let mut counts = [0_u64; 5];
    let (descriptor, flags): (c_long, c_long) = (file.as_raw_fd().into(), 0);
    // SAFETY: The kernel reads two `u64` from `bytes` and writes five to `counts`. Both arrays
    // outlive the call, and the descriptor is borrowed.
    let result = unsafe {
        libc::syscall(SYS_CACHESTAT, descriptor, bytes.as_ptr(), counts.as_mut_ptr(), flags)
    };
    let page_bytes = rustix::param::page_size() as u64;
    (result == 0).then(|| counts[0] == range.end.div_ceil(page_bytes) - range.start / page_bytes)
}

#[cfg(test)]
mod tests {
    use std::os::{fd::AsFd as _, unix::fs::FileExt as _};

    use super::*;

    #[test]
    fn mincore_finds_written_pages_and_a_hole() {
        const MIB: u64 = 1 << 20;
        let file = tempfile::tempfile().unwrap();
        file.write_all_at(&vec![1; 6 << 20], 0).unwrap();
        file.set_len(64 * MIB).unwrap();
        for (range, is_cached) in [
            (1..2, true),
            (4095..6 * MIB, true),
            (MIB..32 * MIB, false),
            (40 * MIB..40 * MIB + 1, false),
        ] {
            assert_eq!(by_mincore(file.as_fd(), &range), Some(is_cached), "{range:?}");
        }
    }
}
