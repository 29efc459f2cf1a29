//! The state of data just before a release command or a new image, and the rollback that returns to it. Pure.

use std::collections::BTreeMap;
use std::fmt::{self, Display, Formatter};

use bko_base::json;
use serde_json::{Map, Value};

use crate::api::{Binding, Recovery, Release, RestorePoint};
use crate::bindings::AddonKind;
use crate::data_kind::DataKind;
use crate::{project, volume_moves};

/// The longest name of an add-on.
pub const LONGEST_NAME: usize = 40;
/// How many names are tried for a copy.
pub const MAX_NAME_ATTEMPTS: u32 = 20;
const BEFORE: &str = "-before-v";
/// The fields of a spec that a copy does not get.
const NOT_COPIED: [&str; 5] = ["fromSnapshot", "secretName", "deletionPolicy", "urlFrom", "provider"];

/// A name without the ending that [`copy_name`] adds.
pub(crate) fn original_name(name: &str) -> &str {
    name.split(BEFORE).next().unwrap_or_default()
}

/// The name, of at most `longest` bytes, of a copy with the data from before a release.
pub fn copy_name(original: &str, longest: usize, release: u32, attempt: u32) -> String {
    let end = if attempt > 1 { format!("{BEFORE}{release}-{attempt}") } else { format!("{BEFORE}{release}") };
    let start = original_name(original);
    let start = &start[..start.floor_char_boundary(longest.saturating_sub(end.len()))];
    format!("{}{end}", start.trim_end_matches('-'))
}

/// The name of a volume or a database with the data from before a release. Each `attempt` gives another name.
pub fn name_of_copy(kind: DataKind, original: &str, release: u32, attempt: u32) -> String {
    let longest = if kind == DataKind::Volume { project::LONGEST_NAME } else { LONGEST_NAME };
    copy_name(original, longest, release, attempt)
}

/// The spec of a copy: the original's settings, without what ties it to its data. `original` is the whole object.
pub fn copied_spec(kind: DataKind, original: &Value, recovery: &Recovery) -> Map<String, Value> {
    let mut spec = original["spec"].as_object().cloned().unwrap_or_default();
    spec.retain(|field, _| !NOT_COPIED.contains(&field.as_str()));
    spec.insert("recovery".into(), json::to_value(recovery));
    // A database gets the server that wrote the dump, even if the default has changed since.
    let status = &original["status"];
    let provider = status["provider"].as_str().filter(|name| *name != "external");
    let server = [("provider", provider), ("version", status["version"].as_str().filter(|_| kind.is_database()))];
    spec.extend(server.into_iter().filter_map(|(field, value)| Some((field.to_owned(), Value::from(value?)))));
    spec
}

impl Release {
    /// One for each bound database once its release command or its new image may start, and then for each volume.
    pub fn restore_points(&self) -> &[RestorePoint] {
        self.status.as_ref().map_or(&[], |status| &status.restore_points)
    }

    /// The command that returns code and data to the state before this release, if it has a restore point.
    pub fn undo_command(&self) -> Option<String> {
        let has_point = self.restore_points().iter().any(|point| point.time.is_some());
        has_point.then(|| format!("bko-install app rollback --data-before v{}", self.spec.number))
    }
}

impl RestorePoint {
    /// The kind of its database, or `Volume`.
    pub fn data_kind(&self) -> DataKind {
        self.kind.as_deref().and_then(DataKind::from_name).unwrap_or(DataKind::Postgres)
    }

    /// The name of a database that is made of it. Each further `attempt` after 1 gives another name.
    pub fn copy_name(&self, release: u32, attempt: u32) -> String {
        copy_name(&self.database, LONGEST_NAME, release, attempt)
    }

    /// The command that makes such a database and changes nothing else, unless the point is missing.
    pub fn restore_command(&self, release: u32) -> Option<String> {
        let time = self.time.as_ref()?.0;
        let which = self.backup.as_ref().map_or(format!("--to {time}"), |backup| format!("--backup {backup}"));
        let (verb, copy) = (self.data_kind().verb(), self.copy_name(release, 1));
        Some(format!("`bko-install app {verb} restore {} {which} --as {copy}`", self.database))
    }
}

impl Display for RestorePoint {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let database = &self.database;
        match (&self.time, &self.backup) {
            (Some(time), None) => write!(f, "{database} at {:.0} from its write-ahead log", time.0),
            (Some(time), Some(backup)) => write!(f, "{database} at {:.0} from the backup {backup}", time.0),
            (None, _) => {
                write!(f, "{database} has no restore point ({})", self.missing.as_deref().unwrap_or("unknown"))
            }
        }
    }
}

/// The databases that take the place of others in a rollback, by the names of those.
#[derive(Debug, Default, PartialEq)]
pub struct Moves(pub BTreeMap<String, String>);

impl Moves {
    /// Lets the database `new` take the place of `old`.
    pub fn add(&mut self, kind: AddonKind, old: &str, new: &str) {
        let prefix = Self::prefix(kind);
        self.0.insert(format!("{prefix}{old}"), format!("{prefix}{new}"));
    }

    /// Lets the volume or the database `new` take the place of `old`.
    pub fn add_data(&mut self, kind: DataKind, old: &str, new: &str) {
        match kind.addon() {
            Some(addon) => self.add(addon, old, new),
            None => self.0.extend([(volume_moves::key(old), new.to_owned())]),
        }
    }

    /// What stands before the name of a database, since those of two kinds may have the same name.
    fn prefix(kind: AddonKind) -> String {
        if kind == AddonKind::Postgres { String::new() } else { format!("{kind}/") }
    }

    /// What the annotation `shpyrd.io/rollback-to` has before the text that makes a request a new one.
    pub fn request(&self, release: &str) -> String {
        format!("{release}{}@", String::from_iter(self.0.iter().map(|(old, new)| format!(",{old}={new}"))))
    }

    /// The release that such an annotation names, and its moves.
    ///
    /// # Errors
    /// What is wrong with the moves.
    pub fn read(request: &str) -> Result<(&str, Self), String> {
        let mut parts = request.split('@').next().unwrap_or_default().split(',');
        let (release, mut moves) = (parts.next().unwrap_or_default(), BTreeMap::new());
        for part in parts {
            let (old, new) = part.split_once('=').ok_or("expected OLD=NEW after each comma, with two databases")?;
            if moves.insert(old.to_owned(), new.to_owned()).is_some() {
                return Err("each database may be listed only once".into());
            }
        }
        if moves.values().any(|new| moves.contains_key(new)) {
            return Err("a database cannot both replace one and be replaced".into());
        }
        Ok((release, Self(moves)))
    }

    fn of(&self, binding: &Binding) -> Option<Binding> {
        let prefix = Self::prefix(binding.addon_kind().filter(|kind| kind.is_database())?);
        let name = self.0.get(&format!("{prefix}{}", binding.name))?.strip_prefix(&prefix)?;
        Some(Binding { name: name.into(), ..binding.clone() })
    }

    /// These bindings, with each database that is replaced under its new name.
    pub fn apply(&self, bindings: &[Binding]) -> Vec<Binding> {
        bindings.iter().map(|binding| self.of(binding).unwrap_or_else(|| binding.clone())).collect()
    }

    /// The App's bindings, so that its next deploy stays with the databases to which those of a release are moved.
    pub(crate) fn for_app(&self, of_app: &[Binding], of_release: &[Binding]) -> Vec<Binding> {
        let mut all = self.apply(of_app);
        for new in of_release.iter().filter_map(|binding| self.of(binding)) {
            match all.iter_mut().find(|binding| binding.variables() == new.variables()) {
                Some(binding) => *binding = new,
                None => all.push(new),
            }
        }
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_name_of_a_copy_does_not_grow_and_always_fits() {
        let name = |database: &str, attempt| {
            RestorePoint { database: database.into(), ..RestorePoint::default() }.copy_name(12, attempt)
        };
        assert_eq!([name("db", 1), name("db-before-v4-2", 3)], ["db-before-v12", "db-before-v12-3"]);
        assert_eq!(
            name(&format!("{}-{}", "a".repeat(28), "b".repeat(11)), 1),
            format!("{}-before-v12", "a".repeat(28))
        );
    }

    #[test]
    fn a_request_gives_its_moves_back_and_none_that_would_never_end() {
        let moves = Moves([("a".into(), "b".into()), ("c".into(), "d".into())].into());
        assert_eq!(moves.request("3"), "3,a=b,c=d@");
        assert_eq!(Moves::read("3,a=b,c=d@x,y=z"), Ok(("3", moves)));
        assert_eq!(Moves::read("previous@x"), Ok(("previous", Moves::default())));
        for odd in ["3,", "3,a", "3,a=a", "3,a=b,b=a", "3,a=b,a=c"] {
            assert!(Moves::read(odd).is_err(), "{odd}");
        }
    }

    #[test]
    fn a_move_leaves_a_database_of_another_kind_with_the_same_name_alone() {
        let bound =
            |kind: &str, name: &str| Binding { kind: kind.into(), name: name.into(), prefix: None, version: None };
        let mut moves = Moves::default();
        moves.add(AddonKind::MariaDb, "db", "copy");
        let request = moves.request("3");
        let moved = Moves::read(&request).unwrap().1.apply(&[bound("Postgres", "db"), bound("MariaDB", "db")]);
        assert_eq!(moved, [bound("Postgres", "db"), bound("MariaDB", "copy")]);
    }

    #[test]
    fn the_app_follows_the_release_also_if_it_has_moved_on_since() {
        let bound =
            |kind: &str, name: &str| Binding { kind: kind.into(), name: name.into(), prefix: None, version: None };
        let (moves, old) = (Moves([("db".into(), "copy".into())].into()), [bound("Postgres", "db")]);
        let want = [bound("Redis", "db"), bound("Postgres", "copy")];
        for database in [Some("db"), Some("later"), Some("copy"), None] {
            let own = [bound("Redis", "db")].into_iter().chain(database.map(|name| bound("Postgres", name)));
            assert_eq!(moves.for_app(&Vec::from_iter(own), &old), want, "{database:?}");
        }
    }
}
