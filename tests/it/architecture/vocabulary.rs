//! Messages, help and pages use the words that users know from Heroku, Docker and kubectl.

use std::collections::BTreeSet;
use std::fs::read_to_string;
use std::path::PathBuf;
use std::sync::LazyLock;

use regex::Regex;

use super::{product_sources, string_literals};

/// Words that users do not search for, and what to write instead.
const AVOIDED: &[(&str, &str)] = &[
    ("mend", "fix"),
    ("mends", "fixes"),
    ("mended", "fixed"),
    ("cure", "solution"),
    ("room", "disk space, memory or capacity"),
    ("told", "reported or notified"),
    ("anew", "again"),
    ("for good", "permanently"),
    ("gave way", "was preempted"),
    ("taken back", "rolled back"),
    ("again and again", "repeatedly"),
    ("key-value store", "Redis"),
];

/// The entries of [`AVOIDED`] that occur in a text, apart from the names of its variables.
fn avoided_in(text: &str) -> Vec<(&'static str, &'static str)> {
    // A word after `{`, `.`, `_` or `/` is a variable, a field or a part of a path.
    static WORDS: LazyLock<Regex> = LazyLock::new(|| {
        let words: Vec<&str> = AVOIDED.iter().map(|(word, _)| *word).collect();
        Regex::new(&format!(r"(?-u)[ >\x22]({})[ .,:;<\x22]", words.join("|"))).unwrap()
    });
    let found: BTreeSet<&str> = WORDS.captures_iter(text).map(|found| found.get(1).unwrap().as_str()).collect();
    AVOIDED.iter().copied().filter(|(word, _)| found.contains(word)).collect()
}

/// The templates of the dashboard, which lie in folders called `pages` beside the code that serves them.
fn templates() -> BTreeSet<PathBuf> {
    let folders: BTreeSet<PathBuf> = product_sources()
        .flat_map(|source| [source.with_file_name("pages"), source.with_extension("").join("pages")])
        .filter(|folder| folder.is_dir())
        .collect();
    let files = folders.iter().flat_map(|folder| folder.read_dir().unwrap()).map(|entry| entry.unwrap().path());
    files.filter(|file| file.extension().is_some_and(|extension| extension == "html")).collect()
}

#[test]
fn no_message_help_text_or_page_has_an_avoided_word() {
    let mut texts = vec![(PathBuf::from("the help"), read_to_string("docs/reference/cli.md").unwrap())];
    // Users do not read the reasons for which lints are switched off.
    let attribute = Regex::new(r#"reason = "[^"]*""#).unwrap();
    for path in product_sources() {
        let source = attribute.replace_all(&read_to_string(&path).unwrap(), "").into_owned();
        if AVOIDED.iter().any(|(word, _)| source.contains(word)) {
            texts.push((path, string_literals(&source).filter(|literal| literal.contains(' ')).collect()));
        }
    }
    let (templates, comment) = (templates(), Regex::new(r"(?s)\{#.*?#\}").unwrap());
    assert!(templates.len() > 100, "only {} templates were found", templates.len());
    for path in templates {
        let text = comment.replace_all(&read_to_string(&path).unwrap(), "").into_owned();
        texts.push((path, text));
    }
    let mut faults = Vec::new();
    for (path, text) in &texts {
        for (word, instead) in avoided_in(text) {
            faults.push(format!("{}: write \"{instead}\" instead of \"{word}\"", path.display()));
        }
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

#[test]
fn words_count_and_variables_do_not() {
    assert_eq!(avoided_in("\"mend what it names\""), [("mend", "fix")]);
    assert_eq!(avoided_in("<p>Failed, taken back</p>"), [("taken back", "rolled back")]);
    assert_eq!(avoided_in("\"otherwise {mend}\" {{ it.cure }} secure, recommended"), []);
}
