//! Whom a dump lets in. Revocations since then may be lost with the database, so the operator of a load is shown this.

use std::collections::BTreeMap;

use bko_base::printable;
use jiff::Timestamp;
use tokio::io::AsyncRead;

use crate::load::{self, Lines};
use crate::{Outcome, schema};

/// How many people, and how many tokens, the warnings name.
const SHOWN: usize = 50;
/// How many people of a dump are remembered for their tokens.
const MOST_PEOPLE: usize = 200_000;

/// The people and credentials that work once a dump is loaded.
#[derive(Debug, Default)]
pub struct Admitted {
    taken_at: Timestamp,
    /// The emails of those who are not disabled, by id.
    people: BTreeMap<String, String>,
    /// The command that revokes each of the first tokens.
    revocations: Vec<String>,
    tokens: usize,
}

impl Admitted {
    /// Reads a dump. What has expired by `now` is left out.
    pub async fn read(dump: impl AsyncRead + Unpin, now: Timestamp) -> Outcome<Self> {
        let mut lines = Lines::new(dump);
        let header = load::header(&lines.next().await?, schema::FILES.len())?;
        let mut admitted = Self { taken_at: header.summary.taken_at, ..Self::default() };
        // The tables come by name, so people come before their tokens.
        for (table, columns) in &header.tables {
            while let Some(row) = lines.row().await? {
                let row = String::from_utf8_lossy(&row);
                let field = |name: &str| {
                    let mut fields = columns.iter().zip(row.trim_end_matches('\n').split('\t'));
                    let found = fields.find(|(column, _)| column.trim_matches('"') == name);
                    printable::line(found.map_or("", |(_, text)| text), 254)
                };
                admitted.add(table, field, now);
            }
        }
        Ok(admitted)
    }

    fn add(&mut self, table: &str, field: impl Fn(&str) -> String, now: Timestamp) {
        let holder = || {
            let has_expired = field("expires_at").parse().is_ok_and(|end: Timestamp| end <= now);
            self.people.get(&field("person")).filter(|_| !has_expired).cloned()
        };
        match table {
            "people" if field("disabled") != "t" && self.people.len() < MOST_PEOPLE => {
                self.people.insert(field("id"), field("email"));
            }
            "tokens" => {
                let Some(email) = holder() else { return };
                self.tokens += 1;
                if self.tokens <= SHOWN {
                    let (name, id) = (field("name"), field("id"));
                    self.revocations.push(format!(
                        "the token \"{name}\" of {email} is in the dump; if it was revoked in a database that is lost, run `bko-install tokens revoke {id}`"
                    ));
                }
            }
            _ => {}
        }
    }

    /// What to repeat after the load, a line for each thing.
    pub fn warnings(&self) -> Vec<String> {
        let mut lines = vec![format!(
            "everybody is signed out, and people, passwords, second factors, roles and teams return to their state of \
             {:.0}; tokens stay revoked and people stay disabled only if the console's database still exists",
            self.taken_at
        )];
        let mut emails = Vec::from_iter(self.people.values().map(String::as_str));
        emails.sort_unstable();
        if !emails.is_empty() {
            let more = emails.len().checked_sub(SHOWN).filter(|more| *more > 0);
            let more = more.map(|more| format!(" and {more} more")).unwrap_or_default();
            emails.truncate(SHOWN);
            lines.push(format!(
                "these people are in the dump: {}{more}; repeat each later `bko-install people disable EMAIL`, `people remove`, \
                 `people password`, `people reset-two-factor`, `people unlink`, `members remove`, `teams remove` and `teams delete`",
                emails.join(", ")
            ));
        }
        lines.extend(self.revocations.iter().cloned());
        if self.tokens > SHOWN {
            lines.push(format!("{} more tokens are in the dump; see `bko-install tokens list`", self.tokens - SHOWN));
        }
        lines
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[tokio::test]
    async fn it_names_the_people_and_tokens_that_work_and_no_hash() {
        let header = json!({
            "format": 1, "version": 1, "takenAt": "2026-01-01T00:00:00+00:00", "workspace": "w", "people": 2,
            "auditEntries": 0, "auditHash": "", "sequences": {},
            "tables": {"people": ["id", "email", "disabled"], "tokens": ["id", "hash", "person", "name", "expires_at"]},
        });
        let dump = format!(
            "{header}\n1\tdana@example.org\tf\n2\tgone@example.org\tt\n\\.\n\
             t1\thush\t1\tci\t2026-03-01 00:00:00.5+00\nt2\thush\t1\told\t2026-01-02 00:00:00+00\n\
             t3\thush\t2\tci\t2026-03-01 00:00:00+00\n\\.\n"
        );
        let now = "2026-02-01T00:00:00Z".parse().unwrap();
        let warnings = Admitted::read(dump.as_bytes(), now).await.unwrap().warnings();
        let [time, people, token] = &warnings[..] else { panic!("{warnings:?}") };
        assert!(time.contains("2026-01-01T00:00:00Z") && people.contains("in the dump: dana@example.org;"));
        assert_eq!(
            token,
            "the token \"ci\" of dana@example.org is in the dump; if it was revoked in a database that is lost, run `bko-install tokens revoke t1`"
        );
    }
}
