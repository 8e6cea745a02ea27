//! The logical type `decimal`: an unscaled integer in two's complement, as a string of digits.

use num_bigint::BigInt;

/// Conversion takes quadratic time. PostgreSQL's largest declared precision is 1000 digits.
const BYTES_MAX: usize = 512;
/// The digits that [`BYTES_MAX`] bytes always hold.
const DIGITS_MAX: usize = digits_in(BYTES_MAX);

#[derive(Clone, Copy, Debug)]
pub(super) struct Decimal {
    precision: usize,
    scale: usize,
}

impl Decimal {
    /// `None` if the logical type is to be ignored. `size` is that of a `fixed`.
    pub(super) fn new(precision: usize, scale: usize, size: Option<usize>) -> Option<Self> {
        let fits = |size| (1..=BYTES_MAX).contains(&size) && precision <= digits_in(size);
        let precision = precision.min(DIGITS_MAX);
        (scale <= precision && size.is_none_or(fits)).then_some(Self { precision, scale })
    }

    pub(super) fn expected(self) -> String {
        let Self { precision, scale } = self;
        let whole = precision - scale;
        format!("a decimal with at most {whole} digits before the point and {scale} after it")
    }

    pub(super) fn text(self, bytes: &[u8]) -> Result<String, String> {
        if bytes.len() > BYTES_MAX {
            return Err(format!("a decimal has {} bytes; the limit is {BYTES_MAX}", bytes.len()));
        }
        let unscaled = BigInt::from_signed_bytes_be(bytes);
        let sign = if is_negative(bytes) { "-" } else { "" };
        let mut text = format!("{sign}{:01$}", unscaled.magnitude(), self.scale + 1);
        if self.scale > 0 {
            text.insert(text.len() - self.scale, '.');
        }
        Ok(text)
    }

    /// `None` unless the text is a decimal that fits without rounding.
    pub(super) fn bytes(self, text: &str, size: Option<usize>) -> Option<Vec<u8>> {
        let (sign, digits) = text.strip_prefix('-').map_or(("", text), |digits| ("-", digits));
        let (whole, fraction) = digits.split_once('.').unwrap_or((digits, "0"));
        let is_number = |part: &str| !part.is_empty() && part.bytes().all(|it| it.is_ascii_digit());
        if !is_number(whole) || !is_number(fraction) {
            return None;
        }
        let (whole, fraction) = (whole.trim_start_matches('0'), fraction.trim_end_matches('0'));
        if whole.len() > self.precision - self.scale || fraction.len() > self.scale {
            return None;
        }
        let unscaled: BigInt = format!("{sign}0{whole}{fraction:0<0$}", self.scale).parse().ok()?;
        let bytes = unscaled.to_signed_bytes_be();
        let padding = size.map_or(Some(0), |size| size.checked_sub(bytes.len()))?;
        Some([vec![if is_negative(&bytes) { 0xff } else { 0 }; padding], bytes].concat())
    }
}

fn is_negative(bytes: &[u8]) -> bool {
    bytes.first().is_some_and(|byte| *byte >= 0x80)
}

/// The specification's largest precision for a size: the bits without the sign, times log10(2).
const fn digits_in(size: usize) -> usize {
    (8 * size - 1) * 301_030 / 1_000_000
}
