//! `audit`. Shell.

use bko_api::console::{LIST_AUDIT, LIST_PROJECT_AUDIT, VERIFY_AUDIT};
use bko_api_core::audit::{AuditEntry, AuditQuery, OK};
use bko_api_core::page::LONGEST_PAGE;
use bko_api_core::problem::Reason;
use bko_api_core::valid::is_uuid;
use bko_base::table;
use bko_engine::cli::exit::{Code, Failure};
use clap::{Args, value_parser};
use jiff::Timestamp;

use super::session::{Invocation, cell, console};
use crate::Outcome;
use crate::error::usage;

/// The outcomes besides `ok`.
const REASONS: [Reason; 13] = [
    Reason::Invalid,
    Reason::Unauthenticated,
    Reason::Forbidden,
    Reason::NotFound,
    Reason::MethodNotAllowed,
    Reason::Timeout,
    Reason::Refused,
    Reason::Outdated,
    Reason::TooLarge,
    Reason::TooMany,
    Reason::DatabaseUnavailable,
    Reason::Unavailable,
    Reason::Failed,
];

#[derive(Args)]
pub struct AuditArgs {
    /// Only entries by this email address, or by "admin token"
    #[arg(long, value_name = "WHO")]
    actor: Option<String>,
    /// Only this action, such as deploy
    #[arg(long)]
    action: Option<String>,
    /// Only this outcome: ok, or a reason such as Forbidden
    #[arg(long, value_parser = outcome)]
    outcome: Option<String>,
    /// Only entries of the token with this id, as `tokens list` prints it
    #[arg(long, value_name = "ID")]
    token_id: Option<String>,
    /// Only entries newer than a duration such as 24h, or a time such as 2027-01-31T08:00:00Z
    #[arg(long, value_name = "TIME")]
    since: Option<String>,
    /// Maximum number of entries, newest first
    #[arg(long, short = 'n', value_name = "N", default_value_t = 100, value_parser = value_parser!(u32).range(1..=1_000_000))]
    limit: u32,
    /// Check the hashes of the whole trail, and print the last one
    #[arg(long, conflicts_with_all = ["actor", "action", "outcome", "token_id", "since", "limit"])]
    verify: bool,
}

#[expect(clippy::disallowed_methods, reason = "the shell reads the clock")]
pub(super) async fn run(cli: &Invocation<'_>, args: AuditArgs) -> Outcome {
    if args.verify {
        return verify(cli).await;
    }
    // A token that was pasted here must not travel in a URL, which proxies log.
    if args.token_id.as_deref().is_some_and(|id| !is_uuid(id)) {
        return Err(usage("--token-id: expected the id of a token").hint("`bko-install tokens list` shows the ids"));
    }
    let since = args.since.map(|text| since(&text, Timestamp::now()).map_err(usage)).transpose()?;
    let (project, console, mut entries) = (cli.project_or_folder()?, console()?, Vec::new());
    let list = if project.is_some() { LIST_PROJECT_AUDIT } else { LIST_AUDIT };
    let actor = args.actor.map(|actor| actor.to_ascii_lowercase());
    let mut query = AuditQuery {
        actor,
        action: args.action,
        outcome: args.outcome,
        token_id: args.token_id,
        since,
        ..AuditQuery::default()
    };
    for start in (0..args.limit).step_by(LONGEST_PAGE as usize) {
        query.limit = Some(LONGEST_PAGE.min(args.limit - start));
        let page = console.call(list.clone(), project.as_deref().as_slice()).query(&query).send().await?;
        entries.extend(page.items);
        query.after = page.next;
        if query.after.is_none() {
            break;
        }
    }
    if query.after.is_some() {
        cli.say("There are older entries. Raise --limit to see them.");
    }
    let head = ["ENTRY", "TIME", "ACTOR", "ACTION", "PROJECT", "OBJECT", "SOURCE", "OUTCOME", "TOKEN"];
    cli.show(&entries, &table::plain(head, entries.iter().map(row)))
}

async fn verify(cli: &Invocation<'_>) -> Outcome {
    if cli.project.is_some() {
        return Err(usage("--verify checks the whole trail, so --app does not apply"));
    }
    let check = console()?.call(VERIFY_AUDIT, &[]).send().await?;
    let Some(at) = check.broken_at else {
        let last = cell(Some(&check.hash));
        return cli.show(&check, &format!("The audit trail is intact. Entry {} has the hash {last}.", check.entries));
    };
    // A reader that has gone must not turn the failure into a success.
    drop(cli.show(&check, &format!("The audit trail is broken: entry {at} was changed or deleted.")));
    Err(Failure::silent(Code::Failed))
}

/// As the trail spells it.
fn outcome(text: &str) -> Result<String, String> {
    let known = Vec::from_iter(std::iter::once(OK.to_owned()).chain(REASONS.map(|reason| format!("{reason:?}"))));
    let found = known.iter().find(|name| name.eq_ignore_ascii_case(text));
    found.cloned().ok_or_else(|| format!("expected one of {}", known.join(", ")))
}

fn since(text: &str, now: Timestamp) -> Result<Timestamp, String> {
    bko_base::point_in_time::parse(text, now).map_err(|why| format!("--since: {why}"))
}

fn row(AuditEntry { sequence, event: it, .. }: &AuditEntry) -> [String; 9] {
    let (number, time) = (sequence.to_string(), format!("{:.0}", it.time));
    [&number, &time, &it.actor, &it.action, &it.project, &it.object, &it.source, &it.outcome, &it.token_name]
        .map(|it| cell(Some(it)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_outcome_is_read_in_any_case_and_an_unknown_one_is_refused_with_the_list() {
        assert_eq!(["OK", "forbidden", "NotFound"].map(|text| outcome(text).unwrap()), ["ok", "Forbidden", "NotFound"]);
        assert!(
            outcome("forbiden").unwrap_err().starts_with("expected one of ok, Invalid, Unauthenticated, Forbidden")
        );
    }

    #[test]
    fn a_start_is_a_duration_or_a_time_with_its_zone() {
        let since = |text| since(text, Timestamp::from_second(7200).unwrap()).map(Timestamp::as_second).ok();
        let read = ["1h", "1970-01-01T01:00:05+01:00", "1970-01-01T00:00:05", "99999years"].map(since);
        assert_eq!(read, [Some(3600), Some(5), None, None]);
    }
}
