//! What the user is told about a key.

use bko_base::printable;
use serde::Serialize;

/// A key of a mapping, or an index of a list.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Step {
    pub(super) name: String,
    pub(super) is_index: bool,
}

/// Where something was written.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Origin {
    pub(super) file: String,
    pub(super) path: Vec<Step>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Kind {
    /// The key is not carried over, and nothing needs to be done.
    Needless,
    /// It is carried over, with a difference.
    Remark,
    /// It is not carried over, and the user must decide.
    Left,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Note {
    pub(super) origin: Origin,
    pub(crate) kind: Kind,
    pub(crate) advice: String,
}

impl Origin {
    pub(super) fn note(&self, kind: Kind, advice: &str) -> Note {
        Note { origin: self.clone(), kind, advice: advice.into() }
    }

    /// Such as `services.web.ports[0]`.
    pub(super) fn key(&self) -> String {
        let step = |Step { name, is_index }: &Step| match is_index {
            true => format!("[{name}]"),
            // In a key such as `A=b`, a value has slipped in.
            false => format!(".{}", printable::line(name.split_inclusive('=').next().unwrap_or_default(), 80)),
        };
        let path: String = self.path.iter().map(step).collect();
        path.strip_prefix('.').unwrap_or(&path).to_owned()
    }
}

impl Note {
    pub(crate) fn file(&self) -> &str {
        &self.origin.file
    }

    pub(crate) fn key(&self) -> String {
        self.origin.key()
    }
}

/// All notes under their headings, with the most urgent last. Keys that get the same advice share it.
pub(crate) fn report(notes: &[Note]) -> String {
    let headings =
        [(Kind::Needless, "Not needed here"), (Kind::Remark, "Different here"), (Kind::Left, "Not carried over")];
    let mut lines = Vec::new();
    for (kind, heading) in headings {
        let mut groups: Vec<(&Note, Vec<String>)> = Vec::new();
        for note in notes.iter().filter(|note| note.kind == kind) {
            match groups.iter_mut().find(|(first, _)| first.file() == note.file() && first.advice == note.advice) {
                Some((_, keys)) => keys.push(note.key()),
                None => groups.push((note, vec![note.key()])),
            }
        }
        lines.extend((!groups.is_empty()).then(|| format!("\n{heading}:\n")));
        for (note, keys) in groups {
            let place = format!("{}: {}", note.file(), keys.join(", "));
            lines.push(format!("  {}\n      {}\n", place.trim_end_matches([':', ' ']), note.advice));
        }
    }
    lines.concat()
}
