//! Reads the input as `.proto` text and as a `FileDescriptorProto`. Nothing may panic, and each form in which the
//! registry would store or serve a valid schema must be that schema again.

#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| registry::fuzz_protobuf(bytes));
