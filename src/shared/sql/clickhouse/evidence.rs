//! What became of a statement: by its reply, its session, the process list, the query log, mutations and Keeper.
//!
//! Errors that the server has stored are told by their code only. They may quote a secret that has since been
//! rotated, which nobody could scrub.

use bko_sql_core::{Effect, Entry, Outcome, Problem, State};

use super::http::{Exception, literal, rows};
use super::{ClickHouse, SERVER, SESSION_IS_LOCKED, SESSION_NOT_FOUND};
use crate::engine::running;
use crate::target::PATIENCE;

/// Errors of syntax, names, types, rights and admission. They come before a statement changes its target.
const BEFORE_START: &[u32] = &[10, 15, 16, 20, 42, 43, 44, 46, 47, 48, 50, 56, 57, 60, 62, 81, 115, 164, 202, 392, 497];
/// Errors of time, network and Keeper. The work may be done all the same.
const INTERRUPTED: &[u32] = &[159, 209, 210, 216, 319, 341, 394, 999];

impl ClickHouse {
    /// Begins a statement's text. A query id alone may come again in another database.
    pub(super) fn tag(&self, query_id: &str, epoch: u64) -> String {
        format!("/* {query_id} {} */", self.session(epoch))
    }

    pub(super) async fn after_success(&self, row: &Entry) -> Result<Outcome, Problem> {
        if row.detail.effect != Effect::Mutation || self.http.has("mutations_sync") {
            return Ok(Outcome::Done);
        }
        let open = self.mutations(row).await?.into_iter().rfind(|it| !it.done);
        Ok(open.map_or(Outcome::Done, |it| Outcome::Submitted(it.id)))
    }

    /// `note` is what may be told of the error.
    pub(super) async fn after_error(&self, row: &Entry, error: &Exception, note: String) -> Result<Outcome, Problem> {
        let Exception { code, message } = error;
        let task = message.split(' ').find(|word| word.starts_with('/') && word.contains("/query-"));
        if let (159, Some(task)) = (code, task) {
            return Ok(Outcome::Submitted(task.to_owned()));
        }
        if let Some(id) = self.accepted_mutation(row, error).await? {
            return Ok(Outcome::Submitted(id));
        }
        let spread = ["There was an error on", "while pushing to view", "Received from", "execution of mutation"];
        let clean = (BEFORE_START.contains(code) || row.detail.effect == Effect::Atomic)
            && !row.detail.compound
            && !spread.iter().any(|sign| message.contains(sign));
        if (clean || row.detail.repeatable) && !INTERRUPTED.contains(code) {
            return Ok(Outcome::Failed(note));
        }
        Ok(Outcome::Doubtful(format!("the statement may be partly applied{}: {note}", self.differences().await)))
    }

    pub(super) async fn investigate(&self, row: &Entry) -> Result<Outcome, Problem> {
        if row.state == State::Submitted {
            return match row.detail.task.rsplit_once('/') {
                Some((queue, task)) => self.distributed(row, queue, task).await,
                None => self.mutation(row).await,
            };
        }
        let ours = format!("startsWith(query, {})", literal(&self.tag(&row.detail.query_id, row.epoch)));
        if row.detail.server != self.facts.server {
            return self.elsewhere(row, &ours).await;
        }
        let sql = format!("SELECT 1 FROM system.processes WHERE {ours}");
        if self.session_lives(row).await? || !self.http.run(&sql, &[]).await?.is_empty() {
            return Ok(Outcome::Running(running()));
        }
        // Without the right to flush, or without a log, there is only less evidence.
        let _ = self.http.post("SYSTEM FLUSH LOGS", &[], PATIENCE).await?;
        // A restored database gives out the same ids again.
        let since = format!("toDateTime({})", row.at.as_second());
        let sql = format!(
            "SELECT toUInt8(type) AS stage, exception FROM system.query_log
             WHERE event_date >= toDate({since}) AND event_time >= {since} AND {ours} ORDER BY stage"
        );
        let log = self.http.post(&sql, &[], PATIENCE).await?.ok().map(|text| rows(&text)).transpose()?;
        let found = match log.as_deref() {
            Some([.., [stage, _]]) if stage == "2" => return self.after_success(row).await,
            Some([.., [_, error]]) => match Exception::parse(error) {
                Some(it) => return self.after_error(row, &it, format!("system.query_log has code {}", it.code)).await,
                None => "system.query_log has its start but no end",
            },
            // That proves nothing: the log loses rows in a crash and under load.
            Some([]) => "system.query_log does not have the statement",
            None => "system.query_log cannot be read",
        };
        let hosts = self.differences().await;
        Ok(Outcome::Untraced(format!(
            "no reply was recorded, the statement is not in system.processes, and {found}{hosts}"
        )))
    }

    /// Asking prolongs the session. So only a holder asks, and it has waited for the session to end before.
    async fn session_lives(&self, row: &Entry) -> Result<bool, Problem> {
        if self.epoch == 0 {
            return Ok(false);
        }
        match self.fenced(row.epoch, "SELECT 1", &[], &Default::default(), PATIENCE).await? {
            Err(Exception { code: SESSION_NOT_FOUND, .. }) => Ok(false),
            Ok(_) | Err(Exception { code: SESSION_IS_LOCKED, .. }) => Ok(true),
            Err(exception) => Err(self.http.explain(&exception)),
        }
    }

    /// The statement went to another host than the one that we talk to.
    async fn elsewhere(&self, row: &Entry, ours: &str) -> Result<Outcome, Problem> {
        let processes = self.on_each_host("'runs'", "processes", ours).await?;
        if processes.values().flatten().any(|found| !found.is_empty()) {
            return Ok(Outcome::Running(running()));
        }
        let ended = self.on_each_host("'ended'", "query_log", &finished(row, ours)).await?;
        if row.detail.effect != Effect::Mutation && ended.values().flatten().any(|found| !found.is_empty()) {
            return Ok(Outcome::Done);
        }
        let servers = self.on_each_host(SERVER, "databases", "1").await?;
        let host = servers.iter().find(|(_, found)| found.as_ref().is_some_and(|it| it.contains(&row.detail.server)));
        let note = format!("no reply was recorded from {}{}", row.detail.server, self.differences().await);
        Ok(match host.and_then(|(host, _)| processes.get(host)?.as_ref()) {
            Some(_) => Outcome::Untraced(format!("{note}; the statement is not in system.processes there")),
            None => Outcome::Doubtful(format!(
                "{note}; that host cannot be reached, and may still be running the statement"
            )),
        })
    }

    /// Follows a task of `ON CLUSTER`, or of a replicated database, in Keeper.
    async fn distributed(&self, row: &Entry, queue: &str, task: &str) -> Result<Outcome, Problem> {
        let children = |path: &str| format!("SELECT name, value FROM system.zookeeper WHERE path = {}", literal(path));
        let entry = self.maybe_in_keeper(&format!("{} AND name = {}", children(queue), literal(task))).await?;
        let [_, entry] = rows(&entry)?.pop().unwrap_or_default();
        let listed = entry.lines().find_map(|line| line.strip_prefix("hosts: ")).unwrap_or_default();
        let mut hosts: Vec<String> = listed.split('\'').skip(1).step_by(2).map(str::to_owned).collect();
        if let Some(database) = queue.strip_suffix("/log").filter(|_| !entry.is_empty() && hosts.is_empty()) {
            let replicas = self.maybe_in_keeper(&children(&format!("{database}/replicas"))).await?;
            hosts = rows(&replicas)?.into_iter().map(|[name, _]| name).collect();
        }
        if hosts.is_empty() {
            return Ok(Outcome::Untraced(format!("Keeper no longer has task {task}{}", self.differences().await)));
        }
        let ended = rows(&self.maybe_in_keeper(&children(&format!("{queue}/{task}/finished"))).await?)?;
        let code = |host: &String| ended.iter().find(|[name, _]| name == host)?[1].lines().next()?.parse::<i32>().ok();
        let tell = |host: &String| match code(host) {
            None => format!("{host} has not run the statement"),
            Some(0) => format!("{host} has applied the statement"),
            Some(code) => format!("{host} failed with code {code}"),
        };
        let told = hosts.iter().map(tell).collect::<Vec<_>>().join(", ").replace("%2E", ".").replace("%2D", "-");
        let note = format!("task {task}: {told}");
        match hosts.iter().map(code).collect::<Option<Vec<_>>>() {
            None => Ok(Outcome::Running(Problem::new("WaitingForHosts", note))),
            Some(codes) if codes.iter().all(|code| *code == 0) => self.after_success(row).await,
            Some(_) if row.detail.repeatable => Ok(Outcome::Failed(note)),
            Some(_) => Ok(Outcome::Doubtful(note)),
        }
    }

    /// How the hosts differ, as clauses to append to a note.
    async fn differences(&self) -> String {
        let tell = |host: crate::Host| match host.lacks.len() {
            _ if !host.reachable => format!("; {} is not responding", host.name),
            0 => format!("; {} is in sync with the other hosts", host.name),
            count => format!("; {} lacks {}", host.name, host.lacks[..count.min(5)].join(", ")),
        };
        self.compare_hosts().await.unwrap_or_default().into_iter().map(tell).collect()
    }
}

fn finished(row: &Entry, ours: &str) -> String {
    format!("toUInt8(type) = 2 AND is_initial_query AND event_time >= toDateTime({}) AND {ours}", row.at.as_second())
}
