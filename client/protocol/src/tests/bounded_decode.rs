//! No input makes the decoder panic, or allocate more than a small multiple of the input's length.
//!
//! The test binary's allocator counts per thread, so that the peak of one call can be measured
//! while other tests run.

#![allow(unsafe_code)] // `GlobalAlloc` is an unsafe trait.

use std::{
    alloc::{GlobalAlloc, Layout, System},
    cell::Cell,
};

use bytes::Bytes;
use kafka_protocol::protocol as their;
use proptest::{
    collection::vec,
    prelude::any,
    test_runner::{Config, TestRunner},
};

use super::{
    every_message::{Visitor, visit_every_message},
    generate::{Choices, Generate},
};
use crate::{
    DECODED_BYTES_PER_BYTE_MAX, DecodeError, Message, Reader, Sink,
    api::describe_configs::DescribeConfigsRequest,
};

/// The fixed allocation allowance, for overhead such as the frame's reference count.
const DECODED_BYTES_BASE: usize = 256;

struct CountingAllocator;

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

thread_local! {
    static HELD: Cell<isize> = const { Cell::new(0) };
    static PEAK: Cell<isize> = const { Cell::new(0) };
}

// SAFETY: every call is forwarded unchanged to the system allocator. The thread-locals do not
// allocate and have no destructor. `realloc` is the default one, which holds both blocks at once.
unsafe impl GlobalAlloc for CountingAllocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        let held = HELD.get() + layout.size().cast_signed();
        HELD.set(held);
        PEAK.set(PEAK.get().max(held));
        // SAFETY: the caller upholds the contract of `GlobalAlloc::alloc`.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        HELD.set(HELD.get() - layout.size().cast_signed());
        // SAFETY: every block was allocated by the system allocator with this layout.
        unsafe { System.dealloc(pointer, layout) }
    }
}

/// Runs `call`, and returns its result and this thread's peak additional allocation.
fn peak_of<R>(call: impl FnOnce() -> R) -> (R, usize) {
    let before = HELD.get();
    PEAK.set(before);
    let result = call();
    (result, usize::try_from(PEAK.get() - before).unwrap())
}

/// Decodes a message, and asserts that the peak allocation is within the bound.
fn decode<M: Message>(bytes: &[u8], version: i16) -> Result<M, DecodeError> {
    let frame = Bytes::copy_from_slice(bytes);
    let (result, peak) = peak_of(|| M::read(&mut Reader::new(frame), version));
    let allowed = bytes.len() * DECODED_BYTES_PER_BYTE_MAX + DECODED_BYTES_BASE;
    assert!(
        peak <= allowed,
        "{} v{version}: {peak} bytes allocated to decode {}: {bytes:02x?}",
        M::NAME,
        bytes.len()
    );
    result
}

fn encoded<M: Message + Generate>(mut choices: Choices, version: i16) -> Vec<u8> {
    let mut bytes = Vec::new();
    M::generate(&mut choices, version).write(version, &mut bytes);
    bytes
}

/// Invalid lengths: maximal, negative and overlong values as an int32, an int16 or a varint.
const HOSTILE: &[&[u8]] = &[
    &[0x7f, 0xff, 0xff, 0xff],
    &[0xff, 0xff, 0xff, 0xfe],
    &[0x7f, 0xff],
    &[0xff, 0xff, 0xff, 0xff, 0x07],
    &[0xff, 0xff, 0xff, 0xff, 0x0f],
    &[0xff, 0xff, 0xff, 0xff, 0xff, 0xff],
];

#[test]
fn worst_case_is_empty_strings_in_overstated_arrays() {
    let mut worst = 0;
    for count in 1_u16..1500 {
        // The request declares many resources, and has only one, with `count` empty keys.
        let mut bytes = vec![0xff, 0x01, 2, 1];
        bytes.put_uvarint(u32::from(count) + 1);
        bytes.extend(vec![1; usize::from(count)]);
        assert!(decode::<DescribeConfigsRequest>(&bytes, 4).is_err());
        let frame = Bytes::copy_from_slice(&bytes);
        let read = || DescribeConfigsRequest::read(&mut Reader::new(frame), 4).is_err();
        worst = worst.max(peak_of(read).1 / bytes.len());
    }
    let close = DECODED_BYTES_PER_BYTE_MAX * 9 / 10..=DECODED_BYTES_PER_BYTE_MAX;
    assert!(
        close.contains(&worst),
        "DECODED_BYTES_PER_BYTE_MAX is not tight: the worst case is {worst}"
    );
}

/// Declares tests that run one check on every message at every version.
macro_rules! visitors {
    ($($name:ident: |$version:ident| $body:block)*) => {$(
        #[test]
        fn $name() {
            struct Check;
            impl Visitor for Check {
                fn visit<M, Theirs>(&mut self)
                where
                    M: Message + Generate,
                    Theirs: their::Message + their::Encodable + their::Decodable + std::fmt::Debug,
                {
                    for $version in M::VERSIONS $body
                }
            }
            visit_every_message(&mut Check);
        }
    )*};
}

visitors! {
    every_truncation_is_rejected: |version| {
        let bytes = encoded::<M>(Choices::full(), version);
        for end in 0..bytes.len() {
            assert!(decode::<M>(&bytes[..end], version).is_err(), "{} v{version}", M::NAME);
        }
    }

    hostile_lengths_at_every_position_are_bounded: |version| {
        let bytes = encoded::<M>(Choices::full(), version);
        for at in 0..bytes.len() {
            for hostile in HOSTILE {
                // Replace either a field of the same width, or a one-byte varint.
                for replaced in [hostile.len(), 1] {
                    let rest = bytes.get(at + replaced..).unwrap_or_default();
                    let _ = decode::<M>(&[&bytes[..at], hostile, rest].concat(), version);
                }
            }
        }
    }

    hostile_lengths_before_many_bytes_are_bounded: |version| {
        let bytes = encoded::<M>(Choices::full(), version);
        for at in 0..bytes.len() {
            for filler in [0x00, 0x01, 0x02] {
                let length = 4096_i32.to_be_bytes();
                let _ = decode::<M>(&[&bytes[..at], &length, &[filler; 4096]].concat(), version);
                let _ = decode::<M>(&[&bytes[..at], &[0x80, 0x20], &[filler; 4096]].concat(), version);
            }
        }
    }

    many_small_elements_are_bounded: |version| {
        for depth in 0..4 {
            for length in [1, 5, 127, 128, 1025] {
                let bytes = encoded::<M>(Choices::wide(depth, length), version);
                decode::<M>(&bytes, version).unwrap();
            }
        }
    }

    random_bytes_are_bounded: |version| {
        let config = Config { cases: 64, failure_persistence: None, ..Config::default() };
        TestRunner::new(config)
            .run(&vec(any::<u8>(), 0..200), |bytes| {
                let _ = decode::<M>(&bytes, version);
                Ok(())
            })
            .unwrap();
    }

    damaged_messages_are_bounded: |version| {
        let config = Config { cases: 32, failure_persistence: None, ..Config::default() };
        let damage = vec((any::<usize>(), any::<u8>()), 1..4);
        TestRunner::new(config)
            .run(&(vec(any::<u8>(), 0..200), damage), |(choices, damage)| {
                let mut bytes = encoded::<M>(Choices::random(choices), version);
                for (at, byte) in damage {
                    let length = bytes.len().max(1);
                    if let Some(target) = bytes.get_mut(at % length) {
                        *target = byte;
                    }
                }
                let _ = decode::<M>(&bytes, version);
                Ok(())
            })
            .unwrap();
    }
}
