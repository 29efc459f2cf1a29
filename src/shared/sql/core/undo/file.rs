//! Which files are an undo, by their names.

use super::REASON;
use crate::Problem;

/// A file's name without its order: `002_parcels.down.sql` has the title `parcels` and the word `down`.
struct Name {
    title: String,
    /// What says whether it goes forward or back; empty if nothing does.
    word: String,
    /// A dot sets the word off, as only tools write it.
    is_dotted: bool,
}

const FORWARD: [&str; 3] = ["", "up", "do"];
const BACK: [&str; 5] = ["down", "downgrade", "revert", "rollback", "undo"];

impl Name {
    fn of(file: &str) -> Self {
        let name = file.to_ascii_lowercase();
        let stem = name.strip_suffix(".sql").unwrap_or(&name).trim_start_matches(|c: char| c.is_ascii_digit());
        let is_known = |word: &&str| FORWARD.contains(word) || BACK.contains(word);
        let mut parts = stem.split('.');
        let first = parts.next().unwrap_or(stem);
        let dotted = parts.map(direction).find(is_known).map(|word| (first, word));
        let last = original(stem).rsplit_once(['_', '-']).filter(|(_, word)| is_known(word));
        let (title, word) = dotted.or(last).unwrap_or((stem, ""));
        let title = title.trim_start_matches(['_', '-']).to_owned();
        Self { title, word: word.to_owned(), is_dotted: dotted.is_some() }
    }

    fn goes_back(&self) -> bool {
        BACK.contains(&self.word.as_str())
    }
}

/// A part between dots, without what follows a word such as `down` in `down (1)` or `down_old`.
fn direction(part: &str) -> &str {
    part.split(|c: char| !c.is_ascii_alphabetic()).next().filter(|word| BACK.contains(word)).unwrap_or(part)
}

/// Without what a file manager adds to a copy: ` (1)`, ` copy 2` or ` - copy`.
fn original(stem: &str) -> &str {
    let end = ["(", " - copy", " copy"].iter().find_map(|added| stem.rfind(added).map(|at| (at, at + added.len())));
    let is_number = |rest: &str| rest.chars().all(|c| c.is_ascii_digit() || " )".contains(c));
    end.filter(|(_, after)| is_number(&stem[*after..])).map_or(stem, |(at, _)| stem[..at].trim_end())
}

/// Whether a file's name says that it is an undo. `beside` has the names in its folder.
///
/// A last word such as `down` is also plain English, as in `7_scale_down.sql`. It counts only beside a file of the same
/// title, or one that ends in `up`.
pub fn is_file<'a>(file: &str, beside: impl IntoIterator<Item = &'a str>) -> bool {
    let name = Name::of(file);
    let is_sure = name.is_dotted || name.title.is_empty() || ["undo", "rollback"].contains(&name.word.as_str());
    let is_partner = |other: Name| !other.goes_back() && (other.title == name.title || other.word == "up");
    name.goes_back() && (is_sure || beside.into_iter().map(Name::of).any(is_partner))
}

/// Whether a file is the undo of another that has the same order.
pub fn takes_back(file: &str, other: &str) -> bool {
    let (name, other) = (Name::of(file), Name::of(other));
    let begins_so =
        name.title.split_once(['_', '-']).is_some_and(|(word, rest)| BACK.contains(&word) && rest == other.title);
    let ends_so = name.goes_back() && (name.is_dotted || name.title == other.title || other.word == "up");
    !other.goes_back() && (begins_so || ends_so)
}

/// The refusal of a file for which [`is_file`] holds.
pub fn file_problem() -> Problem {
    let message = "this file is named like an undo migration, and undo migrations never run; delete it, or give it the order \
         and title of the migration that it reverts; if it is meant to run, remove that word from the end of its \
         name, and run `migrate accept` where it is applied";
    Problem::new(REASON, message)
}
