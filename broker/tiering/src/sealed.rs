//! The encoding of an object that is not made of record batches: a stored record and its CRC-32C. A store's
//! ETag is no checksum.

use bytes::{BufMut as _, Bytes, BytesMut};
use protocol::{Stored, records::crc32c};

use crate::{StoreError, StoreErrorKind};

/// The reason why an object's bytes cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the object is damaged: {0}")]
pub struct Damaged(pub String);

impl From<Damaged> for StoreError {
    fn from(damaged: Damaged) -> Self {
        Self::new(StoreErrorKind::Damaged, damaged.to_string())
    }
}

/// Encodes a record, followed by its CRC.
#[must_use]
pub fn seal(record: &impl Stored) -> Bytes {
    let mut bytes = BytesMut::from(record.to_bytes());
    bytes.put_u32(crc32c(&bytes));
    bytes.freeze()
}

/// Decodes the output of [`seal`].
///
/// # Errors
/// The CRC is wrong, or the record is of another type or a later version.
pub fn unseal<T: Stored>(bytes: &Bytes) -> Result<T, Damaged> {
    match bytes.split_last_chunk() {
        Some((body, crc)) if crc32c(body) == u32::from_be_bytes(*crc) => {
            T::from_bytes(bytes.slice_ref(body)).map_err(|error| Damaged(error.to_string()))
        }
        _ => Err(Damaged(format!("its {} bytes fail their CRC", bytes.len()))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Manifest, test_data::manifest};

    #[test]
    fn any_flipped_bit_or_missing_byte_is_detected() {
        let manifest = manifest(3);
        let bytes = seal(&manifest);
        assert_eq!(unseal(&bytes), Ok(manifest));
        for bit in 0..bytes.len() * 8 {
            let mut flipped = bytes.to_vec();
            flipped[bit / 8] ^= 1 << (bit % 8);
            assert!(unseal::<Manifest>(&flipped.into()).is_err(), "bit {bit}");
        }
        assert!((0..bytes.len()).all(|len| unseal::<Manifest>(&bytes.slice(..len)).is_err()));
    }
}
