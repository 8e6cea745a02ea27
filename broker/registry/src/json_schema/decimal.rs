//! Exact numbers. A double cannot tell 2^63 from 2^63 - 500, but validators can.

use std::{cmp::Ordering, fmt};

/// The number `0.DIGITS * 10^point`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Decimal {
    is_negative: bool,
    /// Without a leading or trailing zero. Zero has no digits.
    digits: String,
    point: i64,
}

impl Decimal {
    /// The text is a JSON number.
    pub(super) fn parse(text: &str) -> Self {
        let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
        let saturated = if exponent.starts_with('-') { i32::MIN } else { i32::MAX };
        let exponent = exponent.parse().unwrap_or(saturated);
        let mantissa = mantissa.trim_start_matches('-');
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));

        let all_digits = format!("{whole}{fraction}");
        let significant = all_digits.trim_start_matches('0');
        if significant.is_empty() {
            return Self::default();
        }
        Self {
            is_negative: text.starts_with('-'),
            digits: significant.trim_end_matches('0').to_owned(),
            point: length(significant) - length(fraction) + i64::from(exponent),
        }
    }

    pub(super) fn bytes(&self) -> usize {
        self.digits.len()
    }

    pub(super) fn is_zero(&self) -> bool {
        self.digits.is_empty()
    }

    pub(super) fn is_negative(&self) -> bool {
        self.is_negative
    }

    pub(super) fn is_integer(&self) -> bool {
        self.scale() >= 0
    }

    /// `None` if that is unknown, because the factor is zero or has too many digits.
    pub(super) fn is_multiple_of(&self, factor: &Self) -> Option<bool> {
        if self.is_zero() || self == factor {
            return Some(true);
        }
        let divisor = u128::from(factor.digits.parse::<u64>().ok()?);

        // The last digit is not zero, so no multiple of a factor has more decimals than the factor.
        let Ok(zeros) = usize::try_from(self.scale() - factor.scale()) else { return Some(false) };
        // A zero adds a factor 2 and a factor 5, and the divisor has fewer than 64 of each.
        let zeros = std::iter::repeat_n(b'0', zeros.min(64));
        let digits = self.digits.bytes().chain(zeros).map(|digit| u128::from(digit - b'0'));
        Some(digits.fold(0, |rest, digit| (rest * 10 + digit) % divisor) == 0)
    }

    /// The power of ten of the last digit.
    fn scale(&self) -> i64 {
        self.point - length(&self.digits)
    }

    fn sign(&self) -> i8 {
        if self.is_negative { -1 } else { i8::from(!self.is_zero()) }
    }
}

fn length(digits: &str) -> i64 {
    i64::try_from(digits.len()).expect("a text is shorter than 2^63 bytes")
}

impl From<usize> for Decimal {
    fn from(count: usize) -> Self {
        Self::parse(&count.to_string())
    }
}

impl Ord for Decimal {
    fn cmp(&self, other: &Self) -> Ordering {
        let magnitude = (self.point, &self.digits).cmp(&(other.point, &other.digits));
        let value = if self.is_negative { magnitude.reverse() } else { magnitude };
        self.sign().cmp(&other.sign()).then(value)
    }
}

impl PartialOrd for Decimal {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl fmt::Display for Decimal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        /// A point further from the digits is shown as an exponent.
        const ZEROS_MAX: usize = 40;

        let (sign, digits) = (if self.is_negative { "-" } else { "" }, &self.digits);
        match usize::try_from(self.point.unsigned_abs()).unwrap_or(usize::MAX) {
            _ if self.is_zero() => f.write_str("0"),
            distance if distance > ZEROS_MAX => write!(f, "{sign}0.{digits}e{}", self.point),
            zeros if self.point <= 0 => write!(f, "{sign}0.{}{digits}", "0".repeat(zeros)),
            width if self.is_integer() => write!(f, "{sign}{digits:0<width$}"),
            whole => write!(f, "{sign}{}.{}", &digits[..whole], &digits[whole..]),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Decimal;

    #[test]
    fn numbers_are_ordered_and_printed_exactly() {
        let ascending = [
            "-100",
            "-1.5",
            "-0.05",
            "0",
            "0.1",
            "0.10000000000000000001",
            "9223372036854775308",
            "9223372036854775808",
            "0.1e100",
        ];
        assert!(ascending.map(Decimal::parse).is_sorted_by(|lower, upper| lower < upper));
        assert_eq!(ascending.map(|text| Decimal::parse(text).to_string()), ascending);

        assert_eq!(Decimal::parse("1.50E+1"), Decimal::from(15));
        assert_eq!(Decimal::parse("-0.0"), Decimal::from(0));
    }

    #[test]
    fn multiples_are_exact() {
        for (number, factor, expected) in [
            ("19.99", "0.01", Some(true)),
            ("19.999", "0.01", Some(false)),
            ("-1", "0.125", Some(true)),
            ("1e300", "1024", Some(true)),
            ("1e300", "3", Some(false)),
            ("3000000000001", "3e12", Some(false)),
            ("1", "0", None),
        ] {
            let is_multiple = Decimal::parse(number).is_multiple_of(&Decimal::parse(factor));
            assert_eq!(is_multiple, expected, "{number} {factor}");
        }
    }
}
