//! Linux's `cachestat` system call (6.5 and later), which counts a file's pages in the page cache.
#![allow(unsafe_code)] // Neither the standard library nor rustix wraps this call, or `mincore`.

use std::{
    ffi::c_long,
    ops::Range,
    os::fd::{AsRawFd as _, BorrowedFd},
};

/// The call's number. It is the same on all architectures but MIPS, where it fails with `ENOSYS`.
const SYS_CACHESTAT: c_long = 451;

/// Whether every page of a range is cached. `None` if the kernel lacks or refuses the call.
pub(super) fn is_cached(file: BorrowedFd<'_>, range: &Range<u64>) -> Option<bool> {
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
