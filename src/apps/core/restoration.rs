//! Decides what the restore of a backup does to the data under the name that it is given.
//!
//! In: what exists under the old and the new name. Out: an [`Effect`] or a refusal, and its description. IO: none.

use crate::api::DatabaseBackup;
use crate::consequences::Consequences;
use crate::data_kind::DataKind;

/// What a project has under a name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NameUse {
    /// Nothing but, perhaps, backups.
    Free,
    /// A volume or an add-on.
    Object,
    /// A volume or an add-on whose disk was wiped or replaced.
    LostData,
    /// A database that a restore of the cluster has left waiting for its own backups.
    AwaitedData,
    /// The data that a deleted volume or add-on has left.
    KeptData,
}

/// What a restore does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// It creates a new object.
    Creates,
    /// It deletes the disk of the original, and fills a new one.
    ReplacesDisk,
    /// It chooses the backup for the original, which has no data yet.
    Fills,
}

fn noun(kind: DataKind) -> &'static str {
    if kind.is_database() { "database" } else { kind.row().noun }
}

/// Decides the restore of a backup of `from` as `name`, which has this use.
///
/// # Errors
/// Why the name cannot be used.
pub fn decide(kind: DataKind, from: &str, name: &str, used: NameUse) -> Result<Effect, String> {
    let (noun, is_own) = (noun(kind), from == name);
    match used {
        NameUse::LostData if is_own => Ok(Effect::ReplacesDisk),
        NameUse::AwaitedData if is_own => Ok(Effect::Fills),
        NameUse::KeptData => {
            let what = if kind == DataKind::ObjectBucket { "data" } else { "disk" };
            Err(format!("the {what} of the deleted {noun} {name} still exists, and a restore never overwrites data"))
        }
        // Under its own name, data that the caller cannot see would stay, and pass for the backup.
        NameUse::Free if is_own && !kind.is_database() => Err(format!("a deleted {noun} is restored under a new name")),
        NameUse::Free => Ok(Effect::Creates),
        _ if is_own && !kind.is_database() => {
            Err(format!("a restore creates a new {kind}, and cannot overwrite an existing one"))
        }
        _ => Err(format!("a restore creates a new {noun}, but {name} already exists")),
    }
}

/// A sentence that says what is restored. Without a `backup`, the restore chooses one itself.
pub fn summary(kind: DataKind, from: &str, effect: Effect, backup: Option<&DatabaseBackup>) -> String {
    let noun = noun(kind);
    let origin = match backup {
        Some(DatabaseBackup { name, of_deleted: true, .. }) => {
            format!("the backup `{name}`, which belongs to a deleted {noun} with the same name")
        }
        Some(DatabaseBackup { name, .. }) => format!("the backup `{name}`"),
        None if kind == DataKind::Postgres => "the newest verified backup, or from a point in time".into(),
        None => "the newest verified backup".into(),
    };
    match effect {
        Effect::Creates => format!("A new {noun} is created from {origin}."),
        Effect::ReplacesDisk | Effect::Fills => format!("`{from}` gets its data from {origin}."),
    }
}

/// What a restore with this effect keeps and loses. `original` is the use of the name `from`.
pub fn consequences(from: &str, original: NameUse, effect: Effect) -> Consequences {
    let mut all = Consequences::default();
    let later = "whatever was written after the backup";
    match original {
        NameUse::Object => all.kept.push(format!("`{from}`, which alone has {later}")),
        NameUse::KeptData => all.kept.push(format!("the data that `{from}` has left, which alone has {later}")),
        NameUse::Free | NameUse::LostData | NameUse::AwaitedData => all.irreversible.push(later.into()),
    }
    if effect == Effect::ReplacesDisk {
        all.irreversible.push(format!("the present disk of `{from}`, with whatever is on it now"));
    }
    all.kept.push("all backups".into());
    all
}

/// The name that is offered for a copy of `from`. Each further `attempt` after 1 gives another.
pub fn copy_name(from: &str, longest: usize, attempt: u32) -> String {
    let end = if attempt > 1 { format!("-restored-{attempt}") } else { "-restored".to_owned() };
    let start = &from[..from.floor_char_boundary(longest.saturating_sub(end.len()))];
    format!("{}{end}", start.trim_end_matches('-'))
}

#[cfg(test)]
mod tests {
    use super::NameUse::{AwaitedData, Free, KeptData, LostData, Object};
    use super::*;

    #[test]
    fn no_restore_of_any_kind_overwrites_data_or_deletes_a_disk_without_saying_so() {
        for kind in DataKind::ALL {
            for (name, used) in ["old", "new"]
                .into_iter()
                .flat_map(|name| [Free, Object, LostData, AwaitedData, KeptData].map(|used| (name, used)))
            {
                let decided = decide(kind, "old", name, used);
                assert!(decided.is_err() || ![Object, KeptData].contains(&used), "{kind} {name} {used:?}");
                let Ok(effect) = decided else { continue };
                let original = if name == "old" { used } else { Object };
                let names_disk = consequences("old", original, effect).to_string().contains("the present disk");
                assert_eq!(names_disk, used == LostData, "{kind} {name} {used:?}");
            }
        }
        let refusal = decide(DataKind::Volume, "uploads", "uploads-restored", KeptData).unwrap_err();
        assert!(refusal.starts_with("the disk of the deleted volume uploads-restored still exists"), "{refusal}");
    }

    #[test]
    fn the_name_of_a_copy_is_numbered_and_fits_the_limit() {
        assert_eq!([1, 2].map(|attempt| copy_name("uploads", 30, attempt)), ["uploads-restored", "uploads-restored-2"]);
        assert_eq!(copy_name("abc-def", 15, 2), "abc-restored-2");
    }
}
