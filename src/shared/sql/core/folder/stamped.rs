//! Prisma and Diesel: a folder for each migration, whose names they sort as text.

use super::{AFTER_RENAMING, File, Folder, Layout, Read, digits, is_off};
use crate::Style;

/// The digits of a time to the second.
const WIDTH: usize = 14;
/// How many migrations may have the same time.
const TIES: u64 = 100;

pub(super) fn add<'a>(folder: &mut Folder<'a>, paths: &[&'a str], layout: Layout, read: &Read<'_>) {
    let mut all: Vec<(String, &str)> = paths.iter().map(|path| (key(layout, path), *path)).collect();
    all.sort();
    for (key, path) in all {
        let (base, last) = (time(&key) * TIES, folder.files.last().map(|file| (file.order, file.path)));
        let order = last.map_or(base, |(order, _)| base.max(order + 1));
        if let Some((_, other)) = last.filter(|_| order >= base + TIES) {
            let advice = format!("begin both names with {WIDTH} digits; {AFTER_RENAMING}");
            folder.fault(path, format!("no order number is available that keeps this file after {other}; {advice}"));
            continue;
        }
        let settings = path.strip_suffix("up.sql").and_then(|own| read(&format!("{own}metadata.toml")));
        let transaction = settings.is_some_and(|text| is_off(&text, "run_in_transaction")).then_some(false);
        folder.files.push(File {
            path,
            order,
            style: Style { transaction, variables: Some(false), ..Style::default() },
        });
    }
}

/// What the tool sorts by.
fn key(layout: Layout, path: &str) -> String {
    let name = path.split('/').next().unwrap_or(path);
    if layout == Layout::Diesel { name.split('_').next().unwrap_or(name).replace('-', "") } else { name.to_owned() }
}

/// The first digits, filled up so that numbers sort as the names do: `_` comes after every digit, and `-` before.
fn time(key: &str) -> u64 {
    let digits = digits(key);
    let fill = if key[digits.len()..].starts_with(|c: char| c > '9') { b'9' } else { b'0' };
    digits.bytes().chain(std::iter::repeat(fill)).take(WIDTH).fold(0, |time, digit| time * 10 + u64::from(digit - b'0'))
}
