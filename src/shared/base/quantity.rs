//! Kubernetes quantities, such as `500m` and `2Gi`, as exact numbers. Pure.

use std::fmt;

/// Billionths in a unit.
const UNIT: u128 = 1_000_000_000;

/// A number of bytes for people, such as `512 B` or `1.5 GiB`.
pub fn size(bytes: u64) -> String {
    bytesize::ByteSize(bytes).display().iec().to_string()
}

/// An amount of cores, bytes or objects that is not negative.
///
/// As in Kubernetes, what is finer than a billionth is rounded up. Amounts saturate at about 3e29.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Quantity {
    nanos: u128,
}

impl Quantity {
    /// Nothing.
    pub const ZERO: Self = Self::new(0);

    /// So many whole units.
    pub const fn new(units: u64) -> Self {
        Self { nanos: units as u128 * UNIT }
    }

    /// Reads a decimal number without a sign, and its suffix or exponent.
    pub fn parse(text: &str) -> Option<Self> {
        let end = text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len());
        let (number, suffix) = text.split_at(end);
        let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
        let digits: Vec<u32> = whole.chars().chain(fraction.chars()).map(|c| c.to_digit(10)).collect::<Option<_>>()?;
        let (exponent, factor) = scale(suffix).filter(|_| !digits.is_empty())?;
        // The number of digits before the point, when counting billionths.
        let point = whole.len().saturating_add_signed(9 + isize::from(exponent));
        let digit = |at: usize| u128::from(digits.get(at).copied().unwrap_or(0));
        let before = (0..point).fold(0_u128, |sum, at| sum.saturating_mul(10).saturating_add(digit(at)));
        let after = (point..digits.len()).rev().fold(0, |carry, at| (digit(at) * factor + carry).div_ceil(10));
        Some(Self { nanos: before.saturating_mul(factor).saturating_add(after) })
    }

    /// Whole units, rounded down.
    pub fn units(self) -> u128 {
        self.nanos / UNIT
    }

    /// Whole units, rounded to the nearest; a half goes to the even one.
    pub fn rounded(self) -> u128 {
        self.nanos.saturating_add(UNIT / 2 - 1 + self.units() % 2) / UNIT
    }

    /// Thousandths of a unit, rounded to the nearest.
    pub fn millis(self) -> u128 {
        self.nanos.saturating_add(500_000) / 1_000_000
    }

    /// The sum.
    #[must_use]
    pub fn saturating_add(self, other: Self) -> Self {
        Self { nanos: self.nanos.saturating_add(other.nanos) }
    }

    /// What is left, or zero.
    #[must_use]
    pub fn saturating_sub(self, other: Self) -> Self {
        Self { nanos: self.nanos.saturating_sub(other.nanos) }
    }

    /// The amount, `count` times.
    #[must_use]
    pub fn saturating_mul(self, count: u64) -> Self {
        Self { nanos: self.nanos.saturating_mul(count.into()) }
    }
}

/// What a suffix multiplies by: the exponent of a power of ten, and a power of two.
fn scale(suffix: &str) -> Option<(i8, u128)> {
    let decimal = ["n", "u", "m", "", "k", "M", "G", "T", "P", "E"].into_iter().zip(-3..).map(|(s, n)| (s, (3 * n, 1)));
    let binary = ["Ki", "Mi", "Gi", "Ti", "Pi", "Ei"].into_iter().zip(1..).map(|(s, n)| (s, (0, 1024_u128.pow(n))));
    match decimal.chain(binary).find(|(name, _)| *name == suffix) {
        Some((_, scale)) => Some(scale),
        None => Some((suffix.strip_prefix(['e', 'E'])?.parse().ok()?, 1)),
    }
}

/// A decimal number without a suffix: `0.25`, `1024`.
impl fmt::Display for Quantity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let fraction = format!(".{:09}", self.nanos % UNIT);
        write!(f, "{}{}", self.units(), fraction.trim_end_matches(['0', '.']))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantities_are_read_exactly() {
        for (text, want) in [
            ("0", "0"),
            ("100k", "100000"),
            (".5", "0.5"),
            ("700m", "0.7"),
            ("500n", "0.0000005"),
            ("0.5Ki", "512"),
            ("1.2Gi", "1288490188.8"),
            ("2e3", "2000"),
            ("1E-3", "0.001"),
            ("1E", "1000000000000000000"),
            ("9007199254740993", "9007199254740993"),
            ("0.0000000001Ki", "0.000000103"),
            ("1e-100", "0.000000001"),
        ] {
            assert_eq!(Quantity::parse(text).unwrap().to_string(), want, "{text}");
        }
        assert!(Quantity::parse("1e127") > Quantity::parse("1000Ei"));
    }

    #[test]
    fn each_way_to_round() {
        let all = ["0.5", "1.5", "2.5005"].map(|text| Quantity::parse(text).unwrap());
        assert_eq!(all.map(Quantity::units), [0, 1, 2]);
        assert_eq!(all.map(Quantity::rounded), [0, 2, 3]);
        assert_eq!(all.map(Quantity::millis), [500, 1500, 2501]);
    }

    #[test]
    fn other_texts_are_refused() {
        for bad in ["", ".", "-1", "Gi", "1gi", "1 Gi", "1.2.3", "1e", "1e128", "0x1", "1Gi\n"] {
            assert_eq!(Quantity::parse(bad), None, "{bad}");
        }
    }
}
