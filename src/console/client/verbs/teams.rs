//! `teams`. Shell.

use bko_api::console::{ADD_TEAM, CHANGE_TEAM, GET_TEAM, LIST_TEAMS, REMOVE_TEAM};
use bko_api_core::people::{NewTeam, Team, TeamChange};
use bko_api_core::rights::Role;
use bko_base::table;
use clap::{Args, Subcommand};

use super::session::{Invocation, all, cell, console, list};
use crate::error::{failed, usage};
use crate::{Client, Outcome};

#[derive(Subcommand)]
pub enum TeamVerb {
    /// List teams
    List,
    /// Create a team
    Create {
        #[command(flatten)]
        team: Named,
        /// A description of the team
        #[arg(long, value_name = "TEXT")]
        description: Option<String>,
    },
    /// Delete a team, and its roles
    Delete {
        /// The team's name
        name: String,
    },
    /// Add people or groups of the identity provider to a team
    Add(Named),
    /// Remove people or groups from a team
    Remove(Named),
}

#[derive(Args)]
pub struct Named {
    /// The team's name
    name: String,
    /// People, by their email addresses
    #[arg(value_name = "EMAIL")]
    emails: Vec<String>,
    /// A group at the OpenID provider whose members belong to the team; may be repeated
    #[arg(long = "group", value_name = "GROUP")]
    groups: Vec<String>,
}

pub(super) async fn run(cli: &Invocation<'_>, verb: TeamVerb) -> Outcome {
    let console = console()?;
    let team: Team = match verb {
        TeamVerb::List => {
            let teams = all(&console, LIST_TEAMS, &[]).await?;
            return cli.show(&teams, &rows(&teams));
        }
        TeamVerb::Delete { name } => {
            let team = console.call(REMOVE_TEAM, &[&name]).send().await?;
            return cli.show(&team, &format!("Deleted the team {name}, and its roles."));
        }
        TeamVerb::Create { team: Named { name, emails, groups }, description } => {
            let wanted = NewTeam { name, description: description.unwrap_or_default(), members: emails, groups };
            console.call(ADD_TEAM, &[]).json(&wanted).send().await?
        }
        TeamVerb::Add(named) => change(&console, &named, added).await?,
        TeamVerb::Remove(named) => change(&console, &named, removed).await?,
    };
    cli.show(&team, &rows(std::slice::from_ref(&team)))
}

async fn change(console: &Client, named: &Named, how: fn(&Team, &Named) -> Outcome<TeamChange>) -> Outcome<Team> {
    if named.emails.is_empty() && named.groups.is_empty() {
        return Err(usage("no person or group was given").hint("pass email addresses, or --group GROUP"));
    }
    let change = how(&console.call(GET_TEAM, &[&named.name]).send().await?, named)?;
    console.call(CHANGE_TEAM, &[&named.name]).json(&change).send().await
}

fn added(team: &Team, named: &Named) -> Outcome<TeamChange> {
    let new = named.groups.iter().filter(|group| !team.groups.contains(group));
    let groups = (!named.groups.is_empty()).then(|| team.groups.iter().chain(new).cloned().collect());
    Ok(TeamChange { groups, add: named.emails.clone(), ..TeamChange::default() })
}

/// After a typo, somebody must not believe that the rights are gone.
fn removed(team: &Team, named: &Named) -> Outcome<TeamChange> {
    if let Some(email) = named.emails.iter().find(|email| !team.members.contains(&email.to_ascii_lowercase())) {
        let hint = "somebody who is a member through a group must be removed from that group at the identity provider; see \
             `bko-install people list`";
        return Err(failed(format!("\"{email}\" is not a direct member of the team {}", team.name)).hint(hint));
    }
    if let Some(group) = named.groups.iter().find(|group| !team.groups.contains(group)) {
        return Err(failed(format!("the team {} does not include the group \"{group}\"", team.name)));
    }
    let kept = team.groups.iter().filter(|group| !named.groups.contains(group));
    let groups = (!named.groups.is_empty()).then(|| kept.cloned().collect());
    Ok(TeamChange { groups, remove: named.emails.clone(), ..TeamChange::default() })
}

fn rows(teams: &[Team]) -> String {
    let row = |team: &Team| {
        let (role, about) = (cell(team.role.map(Role::as_str)), cell(Some(&team.description)));
        // A cell would cut a long list without a word.
        let members = match team.members.len() {
            ..=4 => list(&team.members),
            count => format!("{} and {} more", list(&team.members[..3]), count - 3),
        };
        [team.name.clone(), role, list(&team.groups), members, about]
    };
    table::plain(["NAME", "ROLE", "GROUPS", "MEMBERS", "DESCRIPTION"], teams.iter().map(row))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_keeps_the_other_groups_and_refuses_a_stranger() {
        let words = |text: &str| Vec::from_iter(text.split_whitespace().map(String::from));
        let (id, name, description) = Default::default();
        let team = Team { id, name, description, members: words("a@x.org"), groups: words("dev ops"), role: None };
        let named = |emails, groups| Named { name: String::new(), emails: words(emails), groups: words(groups) };
        assert_eq!(added(&team, &named("", "ops qa")).unwrap().groups, Some(words("dev ops qa")));
        assert_eq!(removed(&team, &named("", "ops")).unwrap().groups, Some(words("dev")));
        assert_eq!(removed(&team, &named("A@x.org", "")).unwrap().groups, None);
        assert!(removed(&team, &named("b@x.org", "")).is_err() && removed(&team, &named("", "qa")).is_err());
    }
}
