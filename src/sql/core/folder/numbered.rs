//! Files whose names begin with their order.

use super::{File, Folder, Read, digits, is_foreign};
use crate::{Style, undo};

pub(super) fn fits(name: &str) -> bool {
    name.ends_with(".sql") && name[digits(name).len()..].starts_with(['_', '-', '.'])
}

pub(super) fn add<'a>(folder: &mut Folder<'a>, names: &[&'a str], is_atlas: bool, read: &Read<'_>) {
    let mut all = Vec::new();
    for name in names.iter().copied() {
        // Kubernetes has no unsigned integers.
        match digits(name).parse::<i64>() {
            Ok(order) => all.push((order.unsigned_abs(), name)),
            Err(_) => folder.fault(name, format!("the order is larger than {}; shorten all orders alike", i64::MAX)),
        }
    }
    all.sort_unstable();
    for twins in all.chunk_by(|a, b| a.0 == b.0) {
        for (order, path) in twins.iter().copied() {
            // Atlas runs a checkpoint in place of the files before it.
            let is_checkpoint =
                || read(path).is_some_and(|text| text.lines().any(|it| it.starts_with("-- atlas:checkpoint")));
            if twins.iter().any(|(_, twin)| undo::takes_back(path, twin))
                || (!folder.files.is_empty() && is_checkpoint())
            {
                continue;
            }
            let is_verbatim = is_atlas || twins.iter().any(|(_, twin)| undo::takes_back(twin, path));
            folder.files.push(File {
                path,
                order,
                style: Style { variables: is_verbatim.then_some(false), ..Style::default() },
            });
        }
    }
    check_order(folder, is_atlas, read);
    // A plain file after the last one is for us.
    let count = folder.files.iter().rposition(|file| is_foreign(file.path)).unwrap_or(0);
    let plain = folder.files[..count].iter().skip_while(|file| !is_foreign(file.path));
    let message = "it runs, though golang-migrate leaves it out; end its name in .up.sql, or list it in .dkignore";
    folder.warnings.extend(plain.filter(|file| !is_foreign(file.path)).map(|file| (file.path, message.to_owned())));
}

/// Tells where the numbers give another order than the names were meant to.
fn check_order(folder: &mut Folder<'_>, is_atlas: bool, read: &Read<'_>) {
    for file in &folder.files {
        let parts: Vec<_> = file.path.splitn(4, ['_', '-', '.']).collect();
        if matches!(parts[..], [year, month, day, _] if year.len() == 4 && is_date(&[year, month, day].concat())) {
            let message = format!("its order is {}, the year alone; write the date without separators", file.order);
            folder.warnings.push((file.path, message));
        }
    }
    for pair in folder.files.windows(2).filter(|pair| pair[0].order < pair[1].order && pair[0].path > pair[1].path) {
        let (first, next) = (pair[0].path, pair[1].path);
        let advice = "give all orders the same number of digits";
        if is_atlas || read(first).is_some_and(|text| text.contains("migrate:up")) {
            folder
                .faults
                .push((first, format!("it would run before {next}, and its tool runs it after that; {advice}")));
        } else if is_date(digits(first)) && is_date(digits(next)) {
            folder.warnings.push((first, format!("its date has fewer digits, so it runs before {next}; {advice}")));
        }
    }
}

/// Whether a text is digits that begin with year, month and day.
fn is_date(text: &str) -> bool {
    let within = |at: usize, least: u8, most: u8| {
        text.get(at..at + 2).and_then(|part| part.parse().ok()).is_some_and(|part: u8| (least..=most).contains(&part))
    };
    digits(text) == text && within(0, 19, 21) && within(4, 1, 12) && within(6, 1, 31)
}
