//! The schema of ledger and lock. It is always named: a ledger that the search path finds is lost when a migration
//! changes that path.

use bko_sql_core::Problem;

use super::wire::{Rejection, Wire, denied};
use super::{literal, unusable};
use crate::Scope;

const PUBLIC: &str = "public";

const LEDGER: &str = r#"epoch bigint, sequence bigint, "order" bigint NOT NULL, name text NOT NULL,
  checksum text NOT NULL, state text NOT NULL, statement integer NOT NULL, "by" text NOT NULL, at timestamptz NOT NULL,
  detail json NOT NULL, PRIMARY KEY (epoch, sequence)"#;

const LOCK: &str = "one boolean PRIMARY KEY CHECK (one), epoch bigint NOT NULL, sequence bigint NOT NULL,
  holder text NOT NULL, since timestamptz NOT NULL, until timestamptz";

pub(super) struct Home {
    pub(super) schema: String,
    /// Empty where the role's own holds.
    pub(super) search_path: Vec<String>,
}

impl Home {
    pub(super) async fn find(wire: &mut Wire, scope: &Scope) -> Result<Self, Problem> {
        let public = Self { schema: PUBLIC.to_owned(), search_path: Vec::new() };
        let Some(schema) = scope.search_path.iter().find(|schema| *schema != "$user") else { return Ok(public) };
        let sql = format!(
            "SELECT nspname FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
             WHERE relname = '_bko_migrations' AND (nspname = {} OR nspname = 'public'
               AND has_schema_privilege(n.oid, 'USAGE') AND has_table_privilege(c.oid, 'SELECT'))",
            literal(schema)
        );
        if wire.ask(&sql).await?.map_err(unusable)?.iter().any(|found| found == PUBLIC) {
            let sql = r#"SELECT DISTINCT "order" || ' ' || name FROM public._bko_migrations
                         WHERE detail ->> 'trimmed' IS NULL"#;
            let earlier: std::collections::BTreeSet<_> = wire.ask(sql).await?.map_err(unusable)?.into_iter().collect();
            if scope.migrations.iter().any(|(order, name)| earlier.contains(&format!("{order} {name}"))) {
                return Ok(public);
            }
        }
        Ok(Self { schema: schema.clone(), search_path: scope.search_path.clone() })
    }

    pub(super) fn ledger(&self) -> String {
        format!("{}._bko_migrations", self.quoted())
    }

    pub(super) fn lock(&self) -> String {
        format!("{}._bko_lock", self.quoted())
    }

    fn quoted(&self) -> String {
        if self.schema == PUBLIC { PUBLIC.to_owned() } else { identifier(&self.schema) }
    }

    /// Makes what is missing. Default privileges may open a new table to everybody, so a new one loses all grants.
    pub(super) async fn create(&self, wire: &mut Wire) -> Result<(), Problem> {
        let (schema, ledger, lock) = (self.quoted(), self.ledger(), self.lock());
        let table = |name: &str, columns: &str| {
            format!(
                "IF to_regclass({text}) IS NULL THEN
                   CREATE TABLE {name} ({columns});
                   FOR other IN SELECT DISTINCT CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END
                       FROM pg_class, aclexplode(relacl) WHERE oid = {text}::regclass AND grantee <> relowner LOOP
                     EXECUTE 'REVOKE ALL ON ' || {text} || ' FROM ' || other;
                   END LOOP;
                 END IF;",
                text = literal(name)
            )
        };
        let body = format!(
            "DECLARE other text; BEGIN IF to_regnamespace({}) IS NULL THEN CREATE SCHEMA {schema}; END IF; {} {} END",
            literal(&schema),
            table(&ledger, LEDGER),
            table(&lock, LOCK)
        );
        let sql = format!(
            "SELECT pg_advisory_xact_lock(1651208031); DO {};
             INSERT INTO {lock} SELECT true, (SELECT coalesce(max(epoch), 0) FROM {ledger}), 0, '', now()
             WHERE NOT EXISTS (SELECT FROM {lock})",
            literal(&body)
        );
        wire.ask(&sql).await?.map(drop).map_err(|rejection: Rejection| match rejection.code.as_str() {
            "42501" if rejection.message.contains("for database") => Problem::new(
                "PermissionDenied",
                format!("the user may not create the Store's schema; run: CREATE SCHEMA {schema} AUTHORIZATION <user>"),
            ),
            "42501" => denied(&format!("USAGE, CREATE ON SCHEMA {schema}")),
            _ => unusable(rejection),
        })
    }

    /// What is left to do of a statement that creates this schema, which the ledger has needed before it.
    pub(super) fn instead_of(&self, statement: &str) -> Option<String> {
        let words: Vec<&str> = statement.split_whitespace().take(6).collect();
        let [create, schema, name, rest @ ..] = words.as_slice() else { return None };
        let is_ours = *name == identifier(&self.schema) || name.to_ascii_lowercase() == self.schema;
        match rest {
            _ if !create.eq_ignore_ascii_case("CREATE") || !schema.eq_ignore_ascii_case("SCHEMA") || !is_ours => None,
            [] => Some("SELECT".to_owned()),
            [word, role] if word.eq_ignore_ascii_case("AUTHORIZATION") => {
                Some(format!("ALTER SCHEMA {name} OWNER TO {role}"))
            }
            _ => None,
        }
    }
}

pub(super) fn identifier(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}
