//! What the words of a statement tell: whether it is allowed, fits into a transaction, and may be repeated.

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

pub(crate) fn of(dialect: Dialect, words: &[&str]) -> Result<Form, Refusal> {
    let outline = Outline::new(words);
    if outline.begins("BEGIN|START TRANSACTION|COMMIT|END|ABORT|PREPARE TRANSACTION")
        || (outline.begins("ROLLBACK") && !outline.has("TO"))
    {
        return Err(("TransactionControl", "remove this statement; transactions are begun and committed for you"));
    }
    match dialect {
        Dialect::Postgres => refuse_in_postgres(&outline, words).map(|()| postgres(&outline, words)),
        Dialect::ClickHouse => refuse_in_clickhouse(&outline).map(|()| clickhouse(&outline, words)),
    }
}

fn refuse_in_postgres(outline: &Outline, words: &[&str]) -> Result<(), Refusal> {
    if outline.begins("COPY") && words.iter().any(|word| ["STDIN", "STDOUT"].contains(&&*word.to_ascii_uppercase())) {
        return Err(("InlineData", "COPY has no STDIN or STDOUT here; write INSERT … VALUES (pg_dump --inserts)"));
    }
    if (outline.begins("SET|RESET") && !outline.begins("SET LOCAL|SET CONSTRAINTS"))
        || set_configs(outline, words).any(|local| !local)
    {
        return Err(("SessionState", "a setting of the session would outlive the migration; write SET LOCAL"));
    }
    if outline.begins("CREATE TEMP TABLE|CREATE TEMPORARY TABLE") && !outline.has("ON COMMIT DROP") {
        return Err(("SessionState", "a temporary table would outlive the migration; add ON COMMIT DROP"));
    }
    if outline.begins("PREPARE|LISTEN|DISCARD") {
        return Err(("SessionState", "this changes the session, which a pooler shares with others; remove it"));
    }
    Ok(())
}

/// For each call of `set_config` that the statement makes, whether its last argument is `true`.
fn set_configs(outline: &Outline, words: &[&str]) -> impl Iterator<Item = bool> {
    let calls = |words: &&[&str]| matches!(words, [name, "(", ..] if bare(name).eq_ignore_ascii_case("set_config"));
    let local = |words: &[&str]| {
        let mut depth = 0;
        let last = words[1..].iter().position(|word| {
            depth += i32::from(*word == "(") - i32::from(*word == ")");
            depth == 0
        });
        last.is_some_and(|last| words[last - 1] == "," && words[last].eq_ignore_ascii_case("true"))
    };
    // A definition only stores the call.
    let end = if outline.begins("CREATE|ALTER|DROP|GRANT|REVOKE|COMMENT") { 0 } else { words.len() };
    (0..end).map(move |at| &words[at..]).filter(calls).map(local)
}

fn sets_locally(outline: &Outline, words: &[&str]) -> bool {
    let in_body = |body: &&str| {
        let body = body.split_whitespace().collect::<Vec<_>>().join(" ").to_ascii_uppercase();
        body.contains("SET LOCAL ") || body.contains("SET_CONFIG")
    };
    outline.begins("SET")
        || set_configs(outline, words).any(|local| local)
        || (outline.begins("DO") && words.iter().any(in_body))
}

fn postgres(outline: &Outline, words: &[&str]) -> Form {
    let concurrent = words.iter().any(|word| word.eq_ignore_ascii_case("CONCURRENTLY"));
    let index = concurrent && outline.begins("CREATE INDEX|CREATE UNIQUE INDEX|REINDEX");
    let upkeep = outline.begins("VACUUM|REINDEX") || matches!(outline.0.as_str(), " CLUSTER " | " CLUSTER VERBOSE ");
    let whole = outline.begins("CREATE DATABASE|DROP DATABASE|CREATE TABLESPACE|DROP TABLESPACE|ALTER SYSTEM")
        || (outline.begins("ALTER DATABASE") && outline.has("TABLESPACE"));
    let alone = index
        || whole
        || (upkeep && !outline.begins("REINDEX INDEX|REINDEX TABLE"))
        || (concurrent && outline.begins("DROP INDEX|ALTER TABLE"))
        || outline.begins("CREATE SUBSCRIPTION|DROP SUBSCRIPTION")
        || (outline.begins("ALTER SUBSCRIPTION") && outline.has("PUBLICATION"));
    let effect = match (index, whole) {
        (true, _) => Effect::Index,
        (_, true) => Effect::Atomic,
        _ => Effect::Any,
    };
    let (local, repeatable) = (sets_locally(outline, words), upkeep || outline.guarded());
    Form { transactional: !alone, local, repeatable, compound: false, cluster: None, effect }
}

fn refuse_in_clickhouse(outline: &Outline) -> Result<(), Refusal> {
    if outline.begins("SET|USE|CREATE TEMPORARY") && !outline.begins("SET DEFAULT ROLE") {
        let instead = "a migration may resume in a new session; write a SETTINGS clause, full names, ordinary tables";
        return Err(("SessionState", instead));
    }
    if outline.begins("INSERT") && outline.has("FORMAT|FROM INFILE") && !outline.has("VALUES|SELECT") {
        return Err(("InlineData", "data in another format cannot be split; write INSERT … VALUES"));
    }
    Ok(())
}

fn clickhouse(outline: &Outline, words: &[&str]) -> Form {
    // IF NOT EXISTS would skip a table that is half filled. OR REPLACE may read the table that it replaces.
    let fills = outline.has("POPULATE|CLONE AS")
        || (outline.begins("CREATE TABLE|CREATE OR REPLACE TABLE") && outline.has("AS SELECT|AS WITH|AS FROM|AS ("));
    let each_action = |verb: &str, guard: &str| outline.0.split(',').all(|a| a.contains(verb) && a.contains(guard));
    let alters = outline.begins("ALTER TABLE")
        && (each_action(" ADD ", " IF NOT EXISTS ") || each_action(" DROP ", " IF EXISTS "));
    let effect = if outline.begins("ALTER TABLE|DELETE FROM") {
        Effect::Mutation
    } else if outline.begins("CREATE|SELECT|GRANT|REVOKE") && !fills {
        Effect::Atomic
    } else {
        Effect::Any
    };
    let named = after(words, &["ON", "CLUSTER"]);
    // A join may be on a column of that name.
    let on_cluster = !outline.0.split(" ON CLUSTER ").next().is_some_and(|head| head.contains(" JOIN "));
    let cluster = named.first().filter(|_| on_cluster && outline.has("ON CLUSTER")).map(|name| bare(name).to_owned());
    let repeatable = (alters || (outline.guarded() && !fills)) && !outline.has("PARALLEL WITH");
    Form { transactional: false, local: false, repeatable, compound: compound(outline), cluster, effect }
}

/// ClickHouse takes the items of a list one by one. Only changes of columns and indexes are checked and made together.
fn compound(outline: &Outline) -> bool {
    let together = "ADD COLUMN|DROP COLUMN|MODIFY COLUMN|RENAME COLUMN|COMMENT COLUMN|ADD INDEX|DROP INDEX";
    let lists =
        outline.begins("RENAME|EXCHANGE|DROP|DETACH|TRUNCATE|ALTER|CREATE USER|CREATE ROLE") && outline.has(",");
    outline.has("PARALLEL WITH") || (lists && !outline.0.split(',').all(|item| Outline(item.to_owned()).has(together)))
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
