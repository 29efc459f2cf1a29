//! Flyway: versions of several parts, in any subfolder.

use super::{AFTER_RENAMING, File, Folder, Read, is_off, name};
use crate::{Style, undo};

/// The parts of the version in `V1.2__name.sql`.
pub(crate) fn version(path: &str) -> Option<Vec<u128>> {
    after('V', name(path))
}

fn after(prefix: char, name: &str) -> Option<Vec<u128>> {
    let version = name.strip_prefix(prefix)?.strip_suffix(".sql")?.split("__").next()?;
    let part = |part: &str| part.parse().ok().filter(|_| !part.starts_with('+'));
    let mut parts: Vec<u128> = version.split(['.', '_']).map(part).collect::<Option<_>>()?;
    // 1.0 is the same version as 1.
    parts.truncate(parts.iter().rposition(|part| *part > 0).unwrap_or(0) + 1);
    Some(parts)
}

pub(super) fn is_undo(name: &str) -> bool {
    after('U', name).is_some()
}

/// What to write in place of a file that Flyway runs and we do not.
pub(super) fn unsupported(name: &str) -> Option<&'static str> {
    if name.starts_with("R__") {
        Some(
            "repeatable migrations are not supported; make this one the next V<version>__name.sql, and add a \
                 new one for each change",
        )
    } else if after('B', name).is_some() {
        Some(
            "a baseline migration is not run; list it in .dkignore, or name it V… and remove the files that it \
                 replaces",
        )
    } else if name.ends_with(".sql") && ["before", "after"].iter().any(|start| name.starts_with(start)) {
        Some("callbacks are not run; move these statements into a migration, or list the file in .dkignore")
    } else {
        None
    }
}

pub(super) fn add<'a>(folder: &mut Folder<'a>, paths: &[&'a str], read: &Read<'_>) {
    let mut all: Vec<_> = paths.iter().filter_map(|path| Some((version(path)?, *path))).collect();
    all.sort();
    let is_back = |path: &str| [".down.", ".undo."].iter().any(|word| name(path).to_ascii_lowercase().contains(word));
    let (back, all): (Vec<_>, Vec<_>) = all.into_iter().partition(|(_, path)| is_back(path));
    for (_, path) in back.iter().filter(|(version, _)| all.iter().all(|(other, _)| other != version)) {
        folder.fault(path, undo::file_problem().message);
    }
    for (index, (version, path)) in all.iter().enumerate() {
        let is_twin = index > 0 && all[index - 1].0 == *version;
        let follows = |order: &u64| is_twin || folder.files.last().is_none_or(|last| last.order < *order);
        let Some(order) = order(version).filter(follows) else {
            let forms = "12345.123.123.123456, 20260301.123456.12 or 20260301120000.123";
            let advice = format!("shorten the version to at most {forms}; {AFTER_RENAMING}");
            folder.fault(path, format!("the file's version cannot be converted to an order number; {advice}"));
            continue;
        };
        let settings = read(&format!("{path}.conf")).unwrap_or_default();
        let condition =
            settings.lines().filter_map(|line| line.split_once('=')).find(|(key, _)| key.trim() == "shouldExecute");
        if condition.is_some_and(|(_, value)| value.trim() != "true") {
            let advice = "remove shouldExecute from its .conf, or list both files in .dkignore";
            folder.fault(path, format!("a migration runs in every environment; {advice}"));
        }
        let off = |key| is_off(&settings, key).then_some(false);
        let style = Style {
            transaction: off("executeInTransaction"),
            variables: off("placeholderReplacement"),
            ..Style::default()
        };
        folder.files.push(File { path, order, style });
    }
}

/// The parts side by side, each with a fixed number of digits. The longer the first, the less room is left.
fn order(version: &[u128]) -> Option<u64> {
    let (base, widths): (u128, &[u32]) = match (version.first()?, version.len()) {
        (..100_000, ..=4) => (0, &[5, 3, 3, 6]),
        (..100_000, _) => (0, &[5, 3, 3, 2, 2, 2]),
        (..1_000_000_000, _) => (10_u128.pow(17), &[9, 6, 2]),
        _ => (10_u128.pow(18), &[15, 3]),
    };
    let packed = widths.iter().enumerate().try_fold(0, |packed, (index, width)| {
        let (part, room) = (version.get(index).copied().unwrap_or(0), 10_u128.pow(*width));
        (part < room).then(|| packed * room + part)
    });
    u64::try_from(base + packed?).ok().filter(|_| version.len() <= widths.len())
}
