//! sql-migrate sorts by the leading number and then by the whole name, and puts names without a number last.
//!
//! So several of its files may have one number. Up to the first such tie, a file's order is its number, as in any
//! numbered folder. From there on the orders are wide, which leaves room for ties. A file that is added at the end
//! thus changes no order.

use super::{Read, digits};

/// How many files may have one number before they push the next number's orders up.
const TIES: u64 = 100;
/// The digits of a time to the second.
const WIDTH: usize = 14;
/// Wide orders begin here, so that none is the number of a file.
const WIDE: u64 = 10_u64.pow(15);
/// The orders of names without a number begin here. They end below 2^53, which every reader of JSON keeps exact.
const UNNUMBERED: u64 = 4 * WIDE;

/// Whether a file has sql-migrate's Up marker.
pub(super) fn is_marked(path: &str, read: &Read<'_>) -> bool {
    let is_marker = |line: &str| line.split_whitespace().take(3).eq(["--", "+migrate", "Up"]);
    read(path).is_some_and(|text| text.lines().any(is_marker))
}

/// The wide order of the file that follows the order `last`, if there is room for one.
pub(super) fn wide_order(name: &str, last: Option<u64>) -> Option<u64> {
    let order = least_order(name).max(last.map_or(0, |last| last + 1));
    i64::try_from(order).is_ok().then_some(order)
}

/// What follows from the name alone, so that a file that is merged late moves few others.
fn least_order(name: &str) -> u64 {
    let Some(number) = time(name).or_else(|| digits(name).parse().ok()) else {
        let start = name.bytes().take(4).fold(0, |start, byte| start * 256 + u64::from(byte));
        return UNNUMBERED + start * 1_000_000;
    };
    match number.checked_mul(TIES).filter(|order| i64::try_from(*order).is_ok()) {
        Some(order) if order < WIDE => WIDE + order,
        Some(order) => order,
        None => number,
    }
}

/// The digits of a name such as `2024-01-10.0-fees.sql`, filled up to a time.
fn time(name: &str) -> Option<u64> {
    let stamp = name.split(|c: char| !c.is_ascii_digit() && !"-_.".contains(c)).next()?;
    let all: String = stamp.chars().filter(char::is_ascii_digit).take(WIDTH).collect();
    let is_date = digits(name).len() == 4 && name.starts_with("20") && all.len() >= 6;
    format!("{all:0<WIDTH$}").parse().ok().filter(|_| is_date)
}
