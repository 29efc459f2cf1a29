//! `tokens`. Shell.

use bko_api::console::{CREATE_TOKEN, LIST_ALL_TOKENS, LIST_TOKENS, REVOKE_TOKEN};
use bko_api_core::rights::{Grant, Role};
use bko_api_core::tokens::{MOST_DAYS, NewToken, Token, USUAL_DAYS};
use bko_api_core::valid::is_uuid;
use bko_base::table;
use clap::{Subcommand, value_parser};

use super::session::{Invocation, all, cell, console, day, role};
use crate::Outcome;
use crate::error::usage;

#[derive(Subcommand)]
pub enum TokenVerb {
    /// Create a token. It is printed only once
    Create {
        /// A name that says what the token is for
        name: String,
        /// Days until the token expires
        #[arg(long, value_name = "N", default_value_t = USUAL_DAYS)]
        #[arg(value_parser = value_parser!(u32).range(1..=i64::from(MOST_DAYS)))]
        days: u32,
        /// Limit the token to this role, in the project of --app or else in all projects [default: all of your rights]
        #[arg(long, value_parser = role(|_| true))]
        role: Option<Role>,
    },
    /// List tokens, without their secrets
    List {
        /// List everybody's tokens (administrators only)
        #[arg(long = "all")]
        everybody: bool,
    },
    /// Revoke a token. A platform-admin can revoke other people's tokens, except those of owners
    Revoke {
        /// The token's id, as `tokens list` prints it
        id: String,
    },
}

pub(super) async fn run(cli: &Invocation<'_>, verb: TokenVerb) -> Outcome {
    match verb {
        TokenVerb::Create { role: None, .. } if cli.project.is_some() => {
            Err(usage("a token for one project needs a role").hint("pass --role deployer, for example"))
        }
        TokenVerb::Create { name, days, role } => {
            let ceiling = role.map(|role| Grant { role, project: cli.project.clone() });
            let wanted = NewToken { name, days: Some(days), ceiling };
            let console = console()?;
            let issued = console.call(CREATE_TOKEN, &[]).json(&wanted).send().await?;
            let (most, end) = (reach(wanted.ceiling.as_ref()), day(Some(issued.about.expires_at)));
            cli.say(&format!("This token expires on {end}, and will not be shown again. It can act as {most}."));
            cli.show(&issued, &issued.token.0)?;
            for warning in &issued.warnings {
                cli.say(&format!("warning: {warning}"));
            }
            Ok(())
        }
        TokenVerb::List { everybody } => {
            let list = if everybody { LIST_ALL_TOKENS } else { LIST_TOKENS };
            let mut tokens = all(&console()?, list, &[]).await?;
            // Those that work in the project.
            let own = |token: &Token| token.ceiling.as_ref().and_then(|ceiling| ceiling.project.clone());
            tokens.retain(|token| own(token).zip(cli.project.as_ref()).is_none_or(|(own, named)| own == *named));
            cli.show(&tokens, &table::plain(["ID", "NAME", "OWNER", "ROLE", "EXPIRES", "USED"], tokens.iter().map(row)))
        }
        // A token that was pasted here must not travel in a path, which proxies log.
        TokenVerb::Revoke { id } if !is_uuid(&id) => {
            Err(usage("expected the id of a token").hint("`bko-install tokens list` shows the ids"))
        }
        TokenVerb::Revoke { id } => {
            let token = console()?.call(REVOKE_TOKEN, &[&id]).send().await?;
            cli.show(&token, &format!("Revoked the token \"{}\" of {}.", token.name, token.email))
        }
    }
}

fn reach(ceiling: Option<&Grant>) -> String {
    ceiling.map_or_else(|| "its owner".into(), |most| format!("{most} at most, and never do more than its owner"))
}

fn row(token: &Token) -> [String; 6] {
    let (role, end) = (cell(token.ceiling.as_ref()), day(Some(token.expires_at)));
    [token.id.clone(), token.name.clone(), token.email.clone(), role, end, day(token.used_at)]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ceiling_is_described_with_its_project() {
        let ceiling = Grant { role: Role::Admin, project: Some("shop".into()) };
        assert_eq!(reach(Some(&ceiling)), "admin in shop at most, and never do more than its owner");
    }
}
