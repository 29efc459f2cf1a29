//! `members`. Shell.

use bko_api::console::{ADD_GRANT, ADD_MEMBER, LIST_GRANTS, LIST_MEMBERS, REMOVE_GRANT, REMOVE_MEMBER};
use bko_api_core::people::{GrantedMember, Member, NewMember};
use bko_api_core::problem::Reason;
use bko_api_core::rights::Role;
use bko_base::table;
use clap::{Args, Subcommand};
use serde::de::IgnoredAny;

use super::session::{Invocation, all, cell, console, role};
use crate::Outcome;
use crate::error::{failed, failure, reason, usage};

#[derive(Args)]
pub struct MembersArgs {
    /// Manage roles on the whole platform, instead of those in a project
    #[arg(long, global = true)]
    platform: bool,
    #[command(subcommand)]
    verb: MemberVerb,
}

#[derive(Subcommand)]
enum MemberVerb {
    /// List who has which role. Without a project, all roles are listed
    List,
    /// Grant a role to a person or a team, replacing their current role there
    Set {
        /// A person's email address, or a team's name
        #[arg(value_name = "EMAIL|TEAM")]
        who: String,
        /// The role
        #[arg(value_parser = role(|_| true))]
        role: Role,
    },
    /// Revoke a role
    Remove {
        /// A person's email address, or a team's name
        #[arg(value_name = "EMAIL|TEAM")]
        who: String,
    },
}

pub(super) async fn run(cli: &Invocation<'_>, args: MembersArgs) -> Outcome {
    let project = match (args.platform, &cli.project) {
        (true, Some(_)) => return Err(usage("--platform and --app cannot be used together")),
        (true, None) => None,
        (false, _) => cli.project_or_folder()?,
    };
    let is_placed = args.platform || project.is_some();
    if !is_placed && !matches!(args.verb, MemberVerb::List) {
        return Err(usage("no project was given").hint("pass --app NAME, or --platform"));
    }
    let (list, add, remove, place) = match &project {
        Some(project) => (LIST_MEMBERS, ADD_MEMBER, REMOVE_MEMBER, format!("in {project}")),
        None => (LIST_GRANTS, ADD_GRANT, REMOVE_GRANT, "on the platform".into()),
    };
    let path = Vec::from_iter(project.as_deref());
    let console = console()?;
    let members = async || -> Outcome<Vec<Member>> {
        let members = all(&console, list.clone(), &path).await?;
        Ok(members.into_iter().filter(|member| !is_placed || member.project == project).collect())
    };
    match args.verb {
        MemberVerb::List => {
            let members = members().await?;
            cli.show(&members, &table::plain(["PROJECT", "MEMBER", "KIND", "ROLE"], members.iter().map(row)))
        }
        MemberVerb::Set { who, role } => {
            let (email, team) = if who.contains('@') { (Some(who), None) } else { (None, Some(who)) };
            let wanted = NewMember { role, email, team }.checked(project.as_deref()).map_err(failure)?;
            let GrantedMember { member, is_new_person, .. } = console.call(add, &path).json(&wanted).send().await?;
            if is_new_person {
                let (who, flag) =
                    (name(&member), project.as_ref().map_or("--platform".into(), |it| format!("-a {it}")));
                cli.say(&format!(
                    "warning: {who} was not known, and was added as a new person; if the address is mistyped, \
                         run `bko-install members remove {who} {flag}`"
                ));
            }
            if let Some(project) = &project
                && let Some(warning) =
                    absence(project, &console.call(bko_api::console::get_project(), &[project]).send().await)
            {
                cli.say(&format!("warning: {warning}"));
            }
            cli.show(&member, &format!("{} is {} {place}.", name(&member), role.as_str()))
        }
        MemberVerb::Remove { who } => {
            let member = members().await?.into_iter().find(|member| name(member).eq_ignore_ascii_case(&who));
            let hint = "the role may come from a team; see `bko-install members list`";
            let member = member.ok_or_else(|| failed(format!("\"{who}\" was granted no role {place}")).hint(hint))?;
            let member = console.call(remove, &[&path[..], &[&member.id]].concat()).send().await?;
            cli.show(&member, &format!("{} is no longer {} {place}.", name(&member), member.role.as_str()))
        }
    }
}

/// Says so if the console knows no such project. Any other failure tells nothing of that.
fn absence(project: &str, answer: &Outcome<IgnoredAny>) -> Option<String> {
    let is_absent = answer.as_ref().err().and_then(reason) == Some(Reason::NotFound);
    is_absent.then(|| format!("the project \"{project}\" does not exist; the role will apply once it is created"))
}

fn name(member: &Member) -> String {
    cell(member.email.as_ref().or(member.team.as_ref()))
}

fn row(member: &Member) -> [String; 4] {
    let kind = if member.team.is_some() { "team" } else { "person" };
    [member.project.clone().unwrap_or_else(|| "(all)".into()), name(member), kind.into(), member.role.as_str().into()]
}

#[cfg(test)]
mod tests {
    use bko_api_core::problem::Problem;

    use super::*;

    #[test]
    fn only_a_project_that_is_not_found_is_warned_of() {
        let after = |reason| absence("shpo", &Err(failure(Problem::new(reason, ""))));
        assert!(after(Reason::NotFound).unwrap().starts_with("the project \"shpo\" does not exist"));
        assert_eq!([after(Reason::Unavailable), absence("shop", &Ok(IgnoredAny))], [None, None]);
    }
}
