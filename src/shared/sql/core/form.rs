//! What the words of a statement tell: whether it is allowed, fits into a transaction, and may be repeated.

mod clickhouse;
mod postgres;

use crate::Dialect;

/// How a statement must be run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Form {
    /// It commits together with its ledger row, so its outcome is always known.
    pub transactional: bool,
    /// It sets something that ends with its transaction.
    pub local: bool,
    /// Running it twice in a row leaves the same as running it once.
    pub repeatable: bool,
    /// It has several targets or steps, and those before an error stay done.
    pub compound: bool,
    /// The name after `ON CLUSTER`.
    pub cluster: Option<String>,
    /// What it may leave behind.
    pub effect: Effect,
    pub(crate) traits: Traits,
}

/// What decides how statements share a session and a transaction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Traits {
    pub(crate) session: Session,
    /// The level that it asks of its transaction.
    pub(crate) isolation: Option<&'static str>,
    /// Whether it fits into a transaction depends on more than its words.
    pub(crate) may_fit: bool,
    /// It runs code, which may commit.
    pub(crate) is_procedural: bool,
    /// It makes a table that ends with its transaction.
    pub(crate) is_fleeting: bool,
}

/// What a statement does to its session.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Session {
    #[default]
    Nothing,
    /// It only sets something, so it can be sent again for each later transaction.
    Sets,
    /// It leaves something that cannot be made again, such as a temporary table.
    Keeps,
}

/// A statement that begins or ends a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Control {
    /// With the isolation level, if it names one.
    Begin(Option<&'static str>),
    Commit,
}

/// What a statement outside a transaction may leave behind.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Effect {
    /// Nothing, if it fails.
    Atomic,
    /// An invalid index.
    Index,
    /// A mutation that goes on in the background.
    Mutation,
    /// Any part of its work.
    #[default]
    Any,
}

/// A reason, and what to write instead.
type Refusal = (&'static str, &'static str);

/// The words outside parentheses, in upper case, each between spaces. Quoted text is `?`.
struct Outline(String);

impl Outline {
    fn new(words: &[&str]) -> Self {
        let (mut outline, mut depth) = (String::from(" "), 0_usize);
        for word in words {
            if depth == 0 {
                outline += if word.contains(['\'', '"', '`', '$']) { "?" } else { word };
                outline.push(' ');
            }
            match *word {
                "(" | "[" => depth += 1,
                ")" | "]" => depth = depth.saturating_sub(1),
                _ => {}
            }
        }
        Self(outline.to_ascii_uppercase())
    }

    /// `phrases` are separated by `|`.
    fn begins(&self, phrases: &str) -> bool {
        phrases.split('|').any(|phrase| self.0[1..].strip_prefix(phrase).is_some_and(|rest| rest.starts_with(' ')))
    }

    fn has(&self, phrases: &str) -> bool {
        phrases.split('|').any(|phrase| self.0.contains(&format!(" {phrase} ")))
    }

    fn guarded(&self) -> bool {
        self.begins("CREATE OR REPLACE")
            || (self.begins("CREATE") && self.has("IF NOT EXISTS"))
            || (self.begins("DROP") && self.has("IF EXISTS"))
    }
}

/// `None` for any other statement.
pub(crate) fn control(dialect: Dialect, words: &[&str]) -> Option<Result<Control, Refusal>> {
    let outline = Outline::new(words);
    let refused = |instead| Some(Err(("TransactionControl", instead)));
    if outline.begins("ABORT|PREPARE TRANSACTION|COMMIT PREPARED") || (outline.begins("ROLLBACK") && !outline.has("TO"))
    {
        return refused("a migration either commits or fails; remove this statement, or raise an error instead");
    }
    let begins = outline.begins("BEGIN|START TRANSACTION");
    match dialect {
        _ if !begins && !outline.begins("COMMIT|END") => None,
        Dialect::ClickHouse => {
            refused("remove this statement; ClickHouse runs each statement separately, without transactions")
        }
        Dialect::Postgres if begins => Some(postgres::isolation(&outline).map(Control::Begin)),
        Dialect::Postgres if outline.has("AND CHAIN") => refused("write COMMIT and BEGIN instead of AND CHAIN"),
        Dialect::Postgres => Some(Ok(Control::Commit)),
    }
}

/// The form of a statement that is no [`control`].
pub(crate) fn of(dialect: Dialect, words: &[&str]) -> Result<Form, Refusal> {
    let outline = Outline::new(words);
    match dialect {
        Dialect::Postgres => postgres::refuse(&outline, words).and_then(|()| postgres::form(&outline, words)),
        Dialect::ClickHouse => clickhouse::refuse(&outline, words).map(|()| clickhouse::form(&outline, words)),
    }
}

/// The index that a statement builds, or the table that it mutates, as the server's catalogue spells it.
pub(crate) fn subject(effect: Effect, words: &[&str]) -> Option<String> {
    match (effect, words) {
        (Effect::Mutation, [_, _, database, ".", table, ..]) => Some(format!("{}.{}", bare(database), bare(table))),
        (Effect::Mutation, [_, _, table, ..]) => Some(bare(table).to_owned()),
        (Effect::Index, _) => {
            let name = words.windows(2).find(|pair| pair[1].eq_ignore_ascii_case("ON"))?[0];
            let plain = name.len() < 64 && !name.eq_ignore_ascii_case("CONCURRENTLY");
            plain.then(
                || if name.starts_with('"') { bare(name).replace("\"\"", "\"") } else { name.to_ascii_lowercase() },
            )
        }
        _ => None,
    }
}

fn after<'a>(words: &'a [&'a str], phrase: &[&str]) -> &'a [&'a str] {
    let same = |window: &[&str]| window.iter().zip(phrase).all(|(a, b)| a.eq_ignore_ascii_case(b));
    words.windows(phrase.len()).position(same).map_or(&[], |at| &words[at + phrase.len()..])
}

fn bare(name: &str) -> &str {
    const QUOTES: [char; 3] = ['"', '`', '\''];
    name.strip_prefix(QUOTES).and_then(|name| name.strip_suffix(QUOTES)).unwrap_or(name)
}
