//! The forms of PostgreSQL's statements.

use super::{Effect, Form, Outline, Refusal, Session, Traits, bare};
use crate::{Dialect, token};

const LEVELS: [&str; 4] = ["SERIALIZABLE", "REPEATABLE READ", "READ COMMITTED", "READ UNCOMMITTED"];
const SET_TRANSACTION: &str = "SET TRANSACTION|SET LOCAL TRANSACTION|SET SESSION TRANSACTION";
const TEMPORARY: &str = "CREATE TEMP TABLE|CREATE TEMPORARY TABLE|CREATE LOCAL TEMP TABLE|CREATE LOCAL TEMPORARY TABLE";

pub(super) fn refuse(outline: &Outline, words: &[&str]) -> Result<(), Refusal> {
    if outline.begins("COPY") && words.iter().any(|word| ["STDIN", "STDOUT"].contains(&&*word.to_ascii_uppercase())) {
        return Err((
            "InlineData",
            "COPY cannot use STDIN or STDOUT in a migration; write INSERT … VALUES (pg_dump --inserts)",
        ));
    }
    if outline.begins("PREPARE|LISTEN|DISCARD") {
        return Err((
            "SessionState",
            "this statement changes the session, which a connection pooler shares with other clients; remove it",
        ));
    }
    if outline.begins("SET SESSION CHARACTERISTICS") {
        return Err((
            "SessionState",
            "this statement does not affect the migration's transaction; write SET TRANSACTION",
        ));
    }
    let value = words.last().map(|word| bare(word).to_ascii_uppercase()).unwrap_or_default();
    let sets_other = |names: &str, values: &[&str]| {
        let mut names = names.split('|');
        names.any(|name| outline.begins(&format!("SET {name}|SET SESSION {name}"))) && !values.contains(&value.as_str())
    };
    if sets_other("CLIENT_ENCODING|NAMES", &["UTF8", "UTF-8", "UNICODE", "SQL_ASCII", "DEFAULT"]) {
        return Err((
            "SessionState",
            "a migration is sent as UTF-8; save the file as UTF-8, and remove this statement",
        ));
    }
    if sets_other("STANDARD_CONFORMING_STRINGS", &["ON", "TRUE", "DEFAULT"]) {
        return Err((
            "SessionState",
            "string literals always follow the SQL standard; remove this statement, and write E'…' for escapes",
        ));
    }
    Ok(())
}

/// The level that `BEGIN` or `SET TRANSACTION` asks for.
pub(super) fn isolation(outline: &Outline) -> Result<Option<&'static str>, Refusal> {
    if outline.has("READ ONLY|DEFERRABLE|SNAPSHOT") {
        let instead = "the transaction also writes the ledger, so only its isolation level can be set; remove the rest";
        return Err(("TransactionControl", instead));
    }
    Ok(LEVELS.into_iter().find(|level| outline.has(level)))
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
    outline.begins("SET LOCAL|SET CONSTRAINTS")
        || set_configs(outline, words).any(|local| local)
        || (outline.begins("DO") && words.iter().any(in_body))
}

fn session(outline: &Outline, words: &[&str]) -> Session {
    let configures = set_configs(outline, words).any(|local| !local);
    let only_configures = matches!(outline.0.as_str(), " SELECT SET_CONFIG ( " | " SELECT PG_CATALOG . SET_CONFIG ( ");
    if outline.begins("SET LOCAL|SET CONSTRAINTS") || outline.begins(SET_TRANSACTION) {
        Session::Nothing
    } else if outline.begins("SET|RESET") || (configures && only_configures) {
        Session::Sets
    } else if configures || (outline.begins(TEMPORARY) && !outline.has("ON COMMIT DROP")) {
        Session::Keeps
    } else {
        Session::Nothing
    }
}

/// Whether the code between dollar quotes has the statement `COMMIT`.
fn commits(quoted: &str) -> bool {
    let tag = quoted.strip_prefix('$').and_then(|rest| rest.find('$')).map(|length| length + 2);
    let Some(body) = tag.and_then(|tag| quoted.get(tag..quoted.len().checked_sub(tag)?)) else { return false };
    let words = token::words(body, &token::leading(Dialect::Postgres, body).0);
    let is_any = |word: &str, all: &[&str]| all.iter().any(|one| word.eq_ignore_ascii_case(one));
    words.windows(3).any(|it| {
        is_any(it[0], &[";", "BEGIN", "LOOP", "THEN", "ELSE"])
            && is_any(it[1], &["COMMIT"])
            && is_any(it[2], &[";", "AND"])
    })
}

pub(super) fn form(outline: &Outline, words: &[&str]) -> Result<Form, Refusal> {
    let concurrent = words.iter().any(|word| word.eq_ignore_ascii_case("CONCURRENTLY"));
    let index = concurrent && outline.begins("CREATE INDEX|CREATE UNIQUE INDEX|REINDEX");
    let upkeep = outline.begins("VACUUM|REINDEX|CLUSTER");
    let whole = outline.begins("CREATE DATABASE|DROP DATABASE|CREATE TABLESPACE|DROP TABLESPACE|ALTER SYSTEM")
        || (outline.begins("ALTER DATABASE") && outline.has("TABLESPACE"));
    // PostgreSQL refuses the first two in a transaction only for a partitioned table.
    let may_fit = (outline.begins("REINDEX INDEX|REINDEX TABLE") && !concurrent)
        || (outline.begins("CLUSTER") && !matches!(outline.0.as_str(), " CLUSTER " | " CLUSTER VERBOSE "))
        || (outline.begins("DO") && words.iter().any(|word| commits(word)));
    let alone = index
        || whole
        || upkeep
        || may_fit
        || (concurrent && outline.begins("DROP INDEX|ALTER TABLE"))
        || outline.begins("CREATE SUBSCRIPTION|DROP SUBSCRIPTION")
        || (outline.begins("ALTER SUBSCRIPTION") && outline.has("PUBLICATION"));
    let effect = match (index, whole) {
        (true, _) => Effect::Index,
        (_, true) => Effect::Atomic,
        _ => Effect::Any,
    };
    let traits = Traits {
        session: session(outline, words),
        isolation: if outline.begins(SET_TRANSACTION) { isolation(outline)? } else { None },
        may_fit,
        is_procedural: outline.begins("DO|CALL"),
        is_fleeting: outline.has("ON COMMIT DROP"),
    };
    let (local, repeatable) = (sets_locally(outline, words), upkeep || outline.guarded());
    Ok(Form { transactional: !alone, local, repeatable, compound: false, cluster: None, effect, traits })
}
