//! What `system.mutations` tells of a statement. It has no query ids, so only a reply shows that a mutation is ours.

use bko_sql_core::{Effect, Entry, Outcome, Problem, fingerprint};

use super::ClickHouse;
use super::http::Exception;

const UNFINISHED: u32 = 341;

/// A mutation of the table that a row's statement names.
pub(super) struct Mutation {
    pub(super) id: String,
    pub(super) done: bool,
    /// It is not older than the row.
    recent: bool,
    error: Option<u32>,
}

impl Mutation {
    fn outcome(&self) -> Outcome {
        let id = &self.id;
        match self.error {
            _ if self.done => Outcome::Done,
            None => Outcome::Running(Problem::new("MutationRunning", format!("mutation {id} has not finished"))),
            Some(code) => Outcome::Running(Problem::new(
                "MutationStuck",
                format!(
                    "mutation {id} is failing with code {code}; fix the error that system.mutations shows, or run \
                     KILL MUTATION"
                ),
            )),
        }
    }
}

impl ClickHouse {
    /// The mutation that is all that is left of the statement, if the error says so.
    pub(super) async fn accepted_mutation(&self, row: &Entry, error: &Exception) -> Result<Option<String>, Problem> {
        // A compound statement stops at this error, and its later steps never run.
        if error.code != UNFINISHED || row.detail.effect != Effect::Mutation || row.detail.compound {
            return Ok(None);
        }
        // That is the answer while a replica is down.
        let later = error.message.contains("Mutation will be done asynchronously");
        let latest = self.mutations(row).await?.pop();
        Ok(latest.filter(|it| it.recent && (later || error.message.contains(&it.id))).map(|it| it.id))
    }

    /// Follows the mutation of a submitted row.
    pub(super) async fn mutation(&self, row: &Entry) -> Result<Outcome, Problem> {
        let id = &row.detail.task;
        Ok(match self.mutations(row).await?.iter().find(|it| it.id == *id) {
            Some(it) => it.outcome(),
            None => {
                Outcome::Doubtful(format!("mutation {id} is no longer in system.mutations, and may be partly applied"))
            }
        })
    }

    /// No outcome is unknown while the table has an open mutation. It may be ours, and would then be sent twice.
    pub(super) async fn mind_mutations(&self, row: &Entry, mut outcome: Outcome) -> Result<Outcome, Problem> {
        let (Effect::Mutation, Outcome::Untraced(note) | Outcome::Doubtful(note)) = (row.detail.effect, &mut outcome)
        else {
            return Ok(outcome);
        };
        let mut here = self.mutations(row).await?;
        if let Some(open) = here.iter().find(|it| !it.done) {
            return Ok(open.outcome());
        }
        let hosts = self.on_each_host("concat(database, '\\t', table)", "mutations", "NOT is_done").await?;
        for (host, tables) in hosts {
            let mut tables = tables.iter().flatten().filter_map(|it| it.split_once('\t'));
            if tables.any(|(database, table)| self.is_subject(row, database, table)) {
                let message = format!("a mutation of the statement's table has not finished on {host}");
                return Ok(Outcome::Running(Problem::new("MutationRunning", message)));
            }
        }
        if let Some(Mutation { id, .. }) = here.pop().filter(|it| it.recent) {
            *note += &format!(
                "; mutation {id} of the statement's table has finished, check in system.mutations whether it \
                 belongs to this statement"
            );
        }
        Ok(outcome)
    }

    /// Oldest first.
    pub(super) async fn mutations(&self, row: &Entry) -> Result<Vec<Mutation>, Problem> {
        // The column is older than the setting.
        let error = if self.http.has("mutations_sync") { "latest_fail_reason" } else { "''" };
        let sql = format!(
            "SELECT database, table, mutation_id, is_done, create_time >= toDateTime({}), {error} FROM system.mutations
             ORDER BY length(mutation_id), mutation_id",
            row.at.as_second()
        );
        let ours = |[database, table, id, done, recent, error]: [String; 6]| {
            let (done, recent, error) = (done == "1", recent == "1", Exception::parse(&error).map(|it| it.code));
            self.is_subject(row, &database, &table).then_some(Mutation { id, done, recent, error })
        };
        Ok(self.http.select(&sql).await?.into_iter().filter_map(ours).collect())
    }

    fn is_subject(&self, row: &Entry, database: &str, table: &str) -> bool {
        let named = |name: &str| row.detail.subject == Some(fingerprint(name));
        (database == self.http.target.database && named(table)) || named(&format!("{database}.{table}"))
    }
}
