//! Files whose names begin with their order.

use super::{AFTER_RENAMING, File, Folder, Read, digits, is_foreign, sql_migrate};
use crate::{Style, undo};

/// Sorts sql-migrate's names without a number last, until they get their orders.
const NO_NUMBER: u64 = u64::MAX;

pub(super) fn fits(name: &str) -> bool {
    name.ends_with(".sql") && name[digits(name).len()..].starts_with(['_', '-', '.'])
}

pub(super) fn add<'a>(folder: &mut Folder<'a>, names: &[&'a str], is_atlas: bool, read: &Read<'_>) {
    let mut all = Vec::new();
    for name in names.iter().copied() {
        // Kubernetes has no unsigned integers.
        match digits(name).parse::<i64>() {
            Ok(number) => all.push((number.unsigned_abs(), name)),
            Err(_) if digits(name).is_empty() => all.push((NO_NUMBER, name)),
            Err(_) => {
                let advice = format!("shorten all order numbers in the same way; {AFTER_RENAMING}");
                folder.fault(name, format!("the order number is larger than {}; {advice}", i64::MAX));
            }
        }
    }
    all.sort_unstable();
    for twins in all.chunk_by(|a, b| a.0 == b.0) {
        let names: Vec<_> = twins.iter().map(|(_, name)| *name).collect();
        add_twins(folder, twins[0].0, &names, is_atlas, read);
    }
    widen_orders(folder, read);
    check_order(folder, is_atlas, read);
    // A plain file after the last one is for us.
    let count = folder.files.iter().rposition(|file| is_foreign(file.path)).unwrap_or(0);
    let plain = folder.files[..count].iter().skip_while(|file| !is_foreign(file.path));
    let message = "this file runs, although golang-migrate skips it; end its name in .up.sql, or list it in .dkignore";
    folder.warnings.extend(plain.filter(|file| !is_foreign(file.path)).map(|file| (file.path, message.to_owned())));
}

/// Adds those of the files with one number that run. Each gets that number as its order.
fn add_twins<'a>(folder: &mut Folder<'a>, order: u64, twins: &[&'a str], is_atlas: bool, read: &Read<'_>) {
    let is_undo = |path: &str| twins.iter().any(|twin| undo::takes_back(path, twin));
    // For sql-migrate, `2024-03-01-scale-down.sql` is no undo of `2024-01-01-sign-up.sql`.
    let is_forward = |path: &str| twins.len() > 1 && !path.contains(".down.") && sql_migrate::is_marked(path, read);
    let is_series = twins.iter().filter(|path| is_forward(path) && !is_undo(path)).nth(1).is_some();
    for path in twins.iter().copied() {
        let is_in_series = is_series && is_forward(path);
        if !is_in_series && is_undo(path) {
            if is_forward(path) {
                let advice =
                    format!("if it is not an undo migration, remove that word from its name; {AFTER_RENAMING}");
                folder.fault(
                    path,
                    format!("this file is named like an undo migration, but sql-migrate would run it; {advice}"),
                );
            }
            continue;
        }
        // Atlas runs a checkpoint in place of the files before it.
        let is_checkpoint = |text: &str| text.lines().any(|line| line.starts_with("-- atlas:checkpoint"));
        if !folder.files.is_empty() && read(path).is_some_and(|text| is_checkpoint(&text)) {
            continue;
        }
        let is_verbatim = is_atlas || (!is_in_series && twins.iter().any(|twin| undo::takes_back(twin, path)));
        let style = Style { variables: is_verbatim.then_some(false), ..Style::default() };
        folder.files.push(File { path, order, style });
    }
}

/// Gives new orders to the files from the first on for which sql-migrate needs more than the number.
fn widen_orders(folder: &mut Folder<'_>, read: &Read<'_>) {
    let (mut previous, mut is_wide) = (None::<File<'_>>, false);
    for mut file in std::mem::take(&mut folder.files) {
        let twin = previous.replace(file.clone()).filter(|it| it.order == file.order);
        let is_tie = |twin: &File<'_>| [twin.path, file.path].iter().all(|path| sql_migrate::is_marked(path, read));
        let is_duplicate = twin.as_ref().is_some_and(|twin| !is_tie(twin));
        let last = folder.files.last().map(|last| last.order);
        is_wide |= file.order == NO_NUMBER || (twin.is_some() && !is_duplicate);
        let order = match (is_duplicate, is_wide) {
            (true, _) => last,
            (false, true) => sql_migrate::wide_order(file.path, last),
            (false, false) => Some(file.order),
        };
        let Some(order) = order else {
            folder.fault(
                file.path,
                format!("no order number is left for this file; shorten all numbers in the same way; {AFTER_RENAMING}"),
            );
            continue;
        };
        file.order = order;
        folder.files.push(file);
    }
}

/// Tells where the numbers give another order than the names were meant to.
fn check_order(folder: &mut Folder<'_>, is_atlas: bool, read: &Read<'_>) {
    for file in &folder.files {
        let parts: Vec<_> = file.path.splitn(4, ['_', '-', '.']).collect();
        if matches!(parts[..], [year, month, day, _] if year.len() == 4 && is_date(&[year, month, day].concat()))
            && !sql_migrate::is_marked(file.path, read)
        {
            let advice = format!("write the date without separators; {AFTER_RENAMING}");
            let message =
                format!("this file's order number is {}, which is only the year; {advice}", digits(file.path));
            folder.warnings.push((file.path, message));
        }
    }
    for pair in folder.files.windows(2).filter(|pair| pair[0].order < pair[1].order && pair[0].path > pair[1].path) {
        let (first, next) = (pair[0].path, pair[1].path);
        let advice = format!("give all order numbers the same number of digits; {AFTER_RENAMING}");
        if is_atlas || read(first).is_some_and(|text| text.contains("migrate:up")) {
            folder.faults.push((
                first,
                format!("this file would run before {next}, but its original tool runs it afterwards; {advice}"),
            ));
        } else if is_date(digits(first)) && is_date(digits(next)) {
            folder
                .warnings
                .push((first, format!("this file's date has fewer digits, so it runs before {next}; {advice}")));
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
