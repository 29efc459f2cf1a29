//! `people`. Shell.

use bko_api::console::{ADD_PERSON, CHANGE_PASSWORD, CHANGE_PERSON, LIST_PEOPLE, REMOVE_PERSON};
use bko_api_core::people::{NewPerson, PasswordChange, Person, PersonChange};
use bko_api_core::rights::Role;
use bko_api_core::tokens::TokenCounts;
use bko_api_core::valid::{self, Secret};
use bko_base::table;
use clap::{Args, Subcommand};

use super::session::{Invocation, all, cell, console, day, list, role};
use super::{account, prompt, two_factor};
use crate::{Client, Outcome};

#[derive(Subcommand)]
pub enum PersonVerb {
    /// List people
    List,
    /// Show a person, including their groups at the identity provider
    Show {
        /// The person's email address [default: your own]
        #[arg(value_parser = email)]
        email: Option<String>,
    },
    /// List your sessions, or sign them out
    Sessions(account::SessionsArgs),
    /// Add a person
    Add {
        #[command(flatten)]
        who: Who,
        /// The person's name
        #[arg(long)]
        name: Option<String>,
        /// A role on the whole platform
        #[arg(long, value_parser = role(Role::is_of_platform))]
        role: Option<Role>,
        /// Ask for a password, or read it from standard input. Without one, the person signs in with the identity
        /// provider
        #[arg(long)]
        password: bool,
    },
    /// Set a password, which is asked for or read from standard input
    Password {
        /// Another person's email address; their tokens are revoked [default: your own, which first asks for your current
        /// password]
        #[arg(value_parser = email)]
        email: Option<String>,
        /// Revoke your tokens when you change your own password
        #[arg(long)]
        revoke_tokens: bool,
    },
    /// Require two-factor authentication of everybody who has a password (owners only)
    RequireTwoFactor {
        /// Stop requiring it
        #[arg(long)]
        off: bool,
    },
    /// Reset another person's two-factor authentication, and sign them out (owners only)
    ResetTwoFactor(Who),
    /// Block a person's sign-ins and tokens, and sign them out
    Disable(Who),
    /// Let a disabled person sign in and use their tokens again
    Enable(Who),
    /// Unlink a person's account at the identity provider and revoke their tokens, so that another account with that
    /// address can sign in
    Unlink(Who),
    /// Delete a person with their roles, tokens and sessions
    Remove(Who),
}

#[derive(Args)]
pub struct Who {
    /// The person's email address
    #[arg(value_parser = email)]
    email: String,
}

fn email(text: &str) -> Result<String, String> {
    valid::email(text).map_err(|problem| problem.error)
}

pub(super) async fn run(cli: &Invocation<'_>, verb: PersonVerb) -> Outcome {
    let (console, same) = (console()?, PersonChange::default());
    let (email, change, done) = match verb {
        PersonVerb::List => {
            let people = all(&console, LIST_PEOPLE, &[]).await?;
            let head = ["EMAIL", "NAME", "ROLE", "TEAMS", "SIGN-IN", "SEEN", "2FA"];
            return cli.show(&people, &table::plain(head, people.iter().map(row)));
        }
        PersonVerb::Show { email } => return account::show(cli, &console, email.as_deref()).await,
        PersonVerb::Sessions(args) => return account::sessions(cli, &console, args).await,
        PersonVerb::RequireTwoFactor { off } => return two_factor::require(cli, &console, !off).await,
        PersonVerb::ResetTwoFactor(who) => return two_factor::reset(cli, &console, &who.email).await,
        PersonVerb::Add { who, name, role, password } => {
            let password = if password { Some(prompt::new_password().await?) } else { None };
            return add(cli, &console, NewPerson { email: who.email, name: name.unwrap_or_default(), password, role })
                .await;
        }
        PersonVerb::Remove(Who { email }) => {
            let person = console.call(REMOVE_PERSON, &[&email]).send().await?;
            return cli.show(&person, &format!("Removed {email} with their roles, tokens and sessions."));
        }
        PersonVerb::Password { email: None, revoke_tokens } => return own_password(cli, &console, revoke_tokens).await,
        PersonVerb::Password { email: Some(email), .. } => {
            let password = Some(prompt::new_password().await?);
            (email, PersonChange { password, ..same }, "has a new password, and must sign in again")
        }
        PersonVerb::Disable(who) => (who.email, PersonChange { disabled: Some(true), ..same }, "is disabled"),
        PersonVerb::Enable(who) => (who.email, PersonChange { disabled: Some(false), ..same }, "is enabled"),
        PersonVerb::Unlink(who) => (
            who.email,
            PersonChange { unlink: true, ..same },
            "is no longer linked to an account at the identity provider",
        ),
    };
    let changed = console.call(CHANGE_PERSON, &[&email]).json(&change).send().await?;
    let mut text = format!("{email} {done}.{}", fate(changed.tokens, changed.person.disabled));
    if change.password.is_some() && changed.person.issuer.is_some() {
        text += &format!(
            "\nThey can still sign in through the identity provider; `bko-install people disable {email}` stops \
                 that."
        );
    }
    cli.show(&changed, &text)
}

/// What has become of a person's tokens, as a further line. It is empty if there were none.
fn fate(TokenCounts { revoked_tokens, remaining_tokens }: TokenCounts, is_disabled: bool) -> String {
    let tokens = |count: u32| format!("{count} token{}", if count == 1 { "" } else { "s" });
    match (revoked_tokens, remaining_tokens) {
        (0, 0) => String::new(),
        (0, left) if is_disabled => format!("\nBlocked until the person is enabled again: {}.", tokens(left)),
        (0, left) => format!("\nStill valid: {}. `bko-install tokens revoke ID` revokes one.", tokens(left)),
        (revoked, _) => format!("\nRevoked {}, and stopped all open streams.", tokens(revoked)),
    }
}

async fn add(cli: &Invocation<'_>, console: &Client, wanted: NewPerson) -> Outcome {
    let person = console.call(ADD_PERSON, &[]).json(&wanted).send().await?;
    let (email, role) = (&person.email, person.role.map(|role| format!(" as {}", role.as_str())));
    if !person.has_password {
        cli.say(&format!("Without an OpenID provider, set a password: `bko-install people password {email}`."));
    }
    cli.show(&person, &format!("Added {email}{}.", role.unwrap_or_default()))
}

async fn own_password(cli: &Invocation<'_>, console: &Client, revoke_tokens: bool) -> Outcome {
    let current = Secret(prompt::secret("current password").await?);
    let change = PasswordChange { current, password: prompt::new_password().await?, revoke_tokens };
    let answer = console.call(CHANGE_PASSWORD, &[]).json(&change).send().await?;
    let done = "Your password was changed, and you are signed out everywhere. Sign in with `bko-install login`.";
    cli.show(&answer, &format!("{done}{}", fate(answer, false)))
}

fn row(person: &Person) -> [String; 7] {
    let way = match (person.disabled, person.has_password, person.issuer.is_some()) {
        (true, ..) => "disabled",
        (_, true, true) => "password, provider",
        (_, true, false) => "password",
        (_, false, true) => "provider",
        (_, false, false) => "-",
    };
    let (name, role) = (cell(Some(&person.name)), cell(person.role.map(Role::as_str)));
    let two_factor = if person.has_two_factor { "on" } else { "-" };
    [person.email.clone(), name, role, list(&person.teams), way.into(), day(person.signed_in_at), two_factor.into()]
}
