//! The forms of ClickHouse's statements.

use super::{Effect, Form, Outline, Refusal, Session, Traits, after, bare};
use crate::setting;

fn sets(outline: &Outline) -> bool {
    outline.begins("SET") && !outline.begins("SET DEFAULT ROLE")
}

pub(super) fn refuse(outline: &Outline, words: &[&str]) -> Result<(), Refusal> {
    if sets(outline) && setting::pairs(words).is_none() {
        let instead = "expected SET name = value, with a number or a plain literal; write anything else as SETTINGS";
        return Err(("SessionState", instead));
    }
    if outline.begins("USE|CREATE TEMPORARY") {
        return Err((
            "SessionState",
            "a migration may resume in a new session; use fully qualified names and ordinary tables",
        ));
    }
    if outline.begins("INSERT") && outline.has("FORMAT|FROM INFILE") && !outline.has("VALUES|SELECT") {
        return Err(("InlineData", "data in another format cannot be split; write INSERT … VALUES"));
    }
    Ok(())
}

pub(super) fn form(outline: &Outline, words: &[&str]) -> Form {
    // IF NOT EXISTS would skip a table that is half filled. OR REPLACE may read the table that it replaces.
    let fills = outline.has("POPULATE|CLONE AS")
        || (outline.begins("CREATE TABLE|CREATE OR REPLACE TABLE") && outline.has("AS SELECT|AS WITH|AS FROM|AS ("));
    let each_action = |verb: &str, guard: &str| outline.0.split(',').all(|a| a.contains(verb) && a.contains(guard));
    let alters = outline.begins("ALTER TABLE")
        && (each_action(" ADD ", " IF NOT EXISTS ") || each_action(" DROP ", " IF EXISTS "));
    let effect = if outline.begins("ALTER TABLE|DELETE FROM") {
        Effect::Mutation
    } else if sets(outline) || (outline.begins("CREATE|SELECT|GRANT|REVOKE") && !fills) {
        Effect::Atomic
    } else {
        Effect::Any
    };
    let named = after(words, &["ON", "CLUSTER"]);
    // A join may be on a column of that name.
    let on_cluster = !outline.0.split(" ON CLUSTER ").next().is_some_and(|head| head.contains(" JOIN "));
    let cluster = named.first().filter(|_| on_cluster && outline.has("ON CLUSTER")).map(|name| bare(name).to_owned());
    let session = if sets(outline) { Session::Sets } else { Session::Nothing };
    let repeatable = (alters || sets(outline) || (outline.guarded() && !fills)) && !outline.has("PARALLEL WITH");
    Form {
        transactional: false,
        local: false,
        repeatable,
        compound: compound(outline),
        cluster,
        effect,
        traits: Traits { session, ..Traits::default() },
    }
}

/// ClickHouse takes the items of a list one by one. Only changes of columns and indexes are checked and made together.
fn compound(outline: &Outline) -> bool {
    let together = "ADD COLUMN|DROP COLUMN|MODIFY COLUMN|RENAME COLUMN|COMMENT COLUMN|ADD INDEX|DROP INDEX";
    let lists =
        outline.begins("RENAME|EXCHANGE|DROP|DETACH|TRUNCATE|ALTER|CREATE USER|CREATE ROLE") && outline.has(",");
    outline.has("PARALLEL WITH") || (lists && !outline.0.split(',').all(|item| Outline(item.to_owned()).has(together)))
}
