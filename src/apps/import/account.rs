//! The parts of a resolved Compose project, and the notes on them → what has become of each part. Pure.
//!
//! A part is carried over only if a reader has claimed every value in it. Whatever nobody has claimed is lost.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::node::UNKNOWN_KEY;
use super::note::{Kind, Note, Origin};

/// The length of the path `services.NAME`.
const SERVICE_DEPTH: usize = 2;
const NOT_CONVERTED: &str = "this service is not converted; add a process for it to shpyrd.yaml";

/// A service, or a key, port, label, variable or mount of the resolved project.
#[derive(Clone, Default)]
pub(super) struct Part {
    pub(super) service: Option<String>,
    pub(super) attribute: Option<String>,
    pub(super) item: Option<String>,
    /// Where it is written. With `extends`, that is in another service.
    pub(super) origin: Origin,
    /// Where its service is written, if the note on that service is its own: the service becomes neither a process
    /// nor an add-on, or this is a label of the service's lost route.
    pub(super) omitted_with: Option<Origin>,
    /// The values in it that no reader has claimed.
    pub(super) unclaimed: Vec<Origin>,
    /// Whether it is null, or an empty list or mapping, which sets nothing.
    pub(super) is_empty: bool,
}

/// What has become of a part of a Compose project.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "StackOutcome")]
pub(crate) enum Outcome {
    /// The settings have it.
    Carried,
    /// The settings lack it, and the app works without it.
    Harmless,
    /// The settings lack it, and the app may need it.
    Lost,
}

/// A part of a Compose project, with its outcome.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize, JsonSchema)]
#[schemars(rename = "StackEntry")]
pub(crate) struct Entry {
    /// The service that it belongs to. A top-level key has none.
    pub(crate) service: Option<String>,
    /// Such as `ports` or `healthcheck.interval`. The entry of a service itself has none.
    pub(crate) attribute: Option<String>,
    /// Which of the attribute's items it is: a name, a port such as `53/udp`, or the path of a mount.
    pub(crate) item: Option<String>,
    /// What has become of it.
    pub(crate) outcome: Outcome,
    /// Why it is harmless or lost, or how it differs if it is carried over.
    pub(crate) reason: Option<String>,
    /// The file of `key`.
    pub(crate) file: String,
    /// The key that decides the outcome, such as `services.web.ports[0]`.
    pub(crate) key: String,
}

impl Entry {
    fn new(part: &Part, outcome: Outcome, origin: &Origin, reason: Option<&str>) -> Self {
        Self {
            service: part.service.clone(),
            attribute: part.attribute.clone(),
            item: part.item.clone(),
            outcome,
            reason: reason.map(str::to_owned),
            file: origin.file.clone(),
            key: origin.key(),
        }
    }
}

/// The first note of each kind at each place.
struct Index<'n>(BTreeMap<(Kind, Origin), &'n Note>);

impl<'n> Index<'n> {
    fn of(notes: &'n [Note]) -> Self {
        let mut index = BTreeMap::new();
        for note in notes {
            index.entry((note.kind, note.origin.clone())).or_insert(note);
        }
        Self(index)
    }

    fn at(&self, kind: Kind, origin: &Origin) -> Option<&'n Note> {
        self.0.get(&(kind, origin.clone())).copied()
    }

    /// The nearest note at or above a place. A note on a service does not count: it may concern only the service's
    /// route, and another service may inherit the key.
    fn covering(&self, kind: Kind, part: &Part, origin: &Origin) -> Option<&'n Note> {
        let outermost = if part.service.is_some() { SERVICE_DEPTH + 1 } else { 1 };
        let above = |depth: usize| Origin { file: origin.file.clone(), path: origin.path[..depth].to_vec() };
        (outermost..=origin.path.len()).rev().find_map(|depth| self.at(kind, &above(depth)))
    }

    fn loss_within(&self, origin: &Origin) -> Option<&'n Note> {
        let (_, note) = self.0.range((Kind::Left, origin.clone())..).next()?;
        (note.origin.file == origin.file && note.origin.path.starts_with(&origin.path)).then_some(*note)
    }

    /// The note that decides about a part. There is none if it is carried over without a difference.
    fn decisive(&self, part: &Part) -> Option<&'n Note> {
        let at = |origin: &Origin| self.at(Kind::Left, origin).or_else(|| self.at(Kind::Needless, origin));
        match (&part.omitted_with, &part.attribute) {
            (Some(service), _) => at(service),
            (None, None) => self.at(Kind::Left, &part.origin),
            (None, Some(_)) => self
                .covering(Kind::Left, part, &part.origin)
                .or_else(|| self.loss_within(&part.origin))
                .or_else(|| self.covering(Kind::Needless, part, &part.origin))
                .or_else(|| self.at(Kind::Remark, &part.origin)),
        }
    }
}

/// A note for each value and each omitted service that is neither claimed nor named.
pub(super) fn unclaimed(parts: &[Part], notes: &[Note]) -> Vec<Note> {
    let (index, kinds) = (Index::of(notes), [Kind::Left, Kind::Needless]);
    let mut found = Vec::new();
    for part in parts {
        if let Some(service) = &part.omitted_with {
            found.extend(index.decisive(part).is_none().then(|| service.note(Kind::Left, NOT_CONVERTED)));
            continue;
        }
        let is_named = |origin: &&Origin| kinds.iter().any(|kind| index.covering(*kind, part, origin).is_some());
        let unnamed = part.unclaimed.iter().filter(|origin| !is_named(origin));
        found.extend(unnamed.map(|origin| origin.note(Kind::Left, UNKNOWN_KEY)));
    }
    found
}

/// An entry for each part, and one for each further loss. `notes` include those of [`unclaimed`].
pub(super) fn entries(parts: &[Part], notes: &[Note]) -> Vec<Entry> {
    let index = Index::of(notes);
    let (mut all, mut cited) = (Vec::new(), BTreeSet::new());
    for part in parts {
        let note = index.decisive(part);
        cited.extend(note);
        let (origin, reason) = (note.map_or(&part.origin, |note| &note.origin), note.map(|note| note.advice.as_str()));
        all.push(match note.map(|note| note.kind) {
            Some(Kind::Left) => Entry::new(part, Outcome::Lost, origin, reason),
            Some(Kind::Needless) => Entry::new(part, Outcome::Harmless, origin, reason),
            _ if part.is_empty => Entry::new(part, Outcome::Harmless, origin, reason.or(Some("this has no value"))),
            _ => Entry::new(part, Outcome::Carried, origin, reason),
        });
    }
    let further = notes.iter().filter(|note| note.kind == Kind::Left && !cited.contains(note));
    all.extend(further.map(|note| Entry::new(&Part::default(), Outcome::Lost, &note.origin, Some(&note.advice))));
    all
}
