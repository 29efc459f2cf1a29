//! `people show` and `people sessions`. Shell.

use bko_api::console::{END_OTHER_SESSIONS, END_SESSION, GET_ACCOUNT, GET_PERSON, LIST_SESSIONS};
use bko_api_core::account::{Account, OpenSession, SignInKind};
use bko_api_core::rights::Role;
use bko_api_core::valid::is_uuid;
use bko_base::table;
use clap::Args;
use jiff::Timestamp;

use super::session::{Invocation, all, cell, list};
use crate::error::usage;
use crate::{Client, Outcome};

#[derive(Args)]
pub struct SessionsArgs {
    /// Sign out the session with this id
    #[arg(long, value_name = "ID")]
    end: Option<String>,
    /// Sign out all sessions except the one of this command line
    #[arg(long, conflicts_with = "end")]
    end_others: bool,
}

/// Without an address, the caller's own.
pub(super) async fn show(cli: &Invocation<'_>, console: &Client, email: Option<&str>) -> Outcome {
    let operation = if email.is_some() { GET_PERSON } else { GET_ACCOUNT };
    let account = console.call(operation, email.as_slice()).send().await?;
    let Account { person, groups } = &account;
    let facts = [
        ("Email", format!("{}{}", person.email, if person.disabled { " (disabled)" } else { "" })),
        ("Name", cell(Some(&person.name))),
        ("Role", cell(person.role.map(Role::as_str))),
        ("Teams", list(&person.teams)),
        ("Password", if person.has_password { "set" } else { "-" }.to_owned()),
        ("2FA", if person.has_two_factor { "on" } else { "-" }.to_owned()),
        ("Provider", cell(person.issuer.as_ref())),
        ("Groups", list(groups)),
        ("Seen", cell(person.signed_in_at.map(minute))),
    ];
    cli.show(&account, &facts.map(|(label, value)| format!("{label:<10}{value}")).join("\n"))
}

pub(super) async fn sessions(cli: &Invocation<'_>, console: &Client, args: SessionsArgs) -> Outcome {
    match args.end {
        // A secret that was pasted here must not travel in a path, which proxies log.
        Some(id) if !is_uuid(&id) => {
            Err(usage("--end: expected the id of a session").hint("`bko-install people sessions` lists the ids"))
        }
        Some(id) => {
            let ended = console.call(END_SESSION, &[&id]).send().await?;
            let own = if ended.is_current {
                " That was your current session, so sign in again with `bko-install login`."
            } else {
                ""
            };
            cli.show(&ended, &format!("Signed out a {} session.{own}", kind(&ended)))
        }
        None if args.end_others => {
            let ended = console.call(END_OTHER_SESSIONS, &[]).send().await?;
            let (count, tokens) = (ended.ended_sessions, "Tokens stay valid; `bko-install tokens list` shows them.");
            cli.show(
                &ended,
                &format!("Signed out {count} other session{}. {tokens}", if count == 1 { "" } else { "s" }),
            )
        }
        None => {
            let open = all(console, LIST_SESSIONS, &[]).await?;
            let head = ["ID", "KIND", "BEGAN", "EXPIRES", "APPS", "DEVICE", "FROM"];
            cli.show(&open, &table::plain(head, open.iter().map(row)))
        }
    }
}

fn row(session: &OpenSession) -> [String; 7] {
    let what = format!("{}{}", kind(session), if session.is_current { " (this one)" } else { "" });
    let (began, expires) = (minute(session.created_at), minute(session.expires_at));
    let (device, source) = (cell(Some(&session.device)), cell(Some(&session.source)));
    [session.id.clone(), what, began, expires, list(&session.hosts), device, source]
}

fn kind(session: &OpenSession) -> &'static str {
    match session.kind {
        SignInKind::Browser => "browser",
        SignInKind::CommandLine => "command line",
    }
}

fn minute(time: Timestamp) -> String {
    time.strftime("%F %R UTC").to_string()
}
