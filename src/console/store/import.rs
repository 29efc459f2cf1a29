//! Takes over the teams and grants that were kept elsewhere, once.

use std::cmp::Reverse;

use bko_api_core::people::{NewMember, NewTeam};
use bko_api_core::problem::{Problem, Reason};
use bko_api_core::rights::Role;
use bko_api_core::valid;

use crate::transaction::Transaction;
use crate::{Outcome, Store};

const MARK: &str = "UPDATE workspace SET imported_at = now() WHERE imported_at IS NULL RETURNING id";

impl Store {
    /// Adds teams, and grants with their projects. It tells what it has left out and why, or with `None` that an
    /// import was made before. What exists stays as it is, and of two roles in one place the higher counts.
    pub async fn import(
        &self,
        teams: &[NewTeam],
        grants: &[(Option<String>, NewMember)],
    ) -> Outcome<Option<Vec<String>>> {
        let (db, mut left_out) = (self.begin_alone().await?, Vec::new());
        if !db.run(MARK, &[]).await? {
            return db.commit(None).await;
        }
        for team in teams {
            let (members, others): (Vec<_>, _) = team.members.iter().cloned().partition(|it| valid::email(it).is_ok());
            left_out
                .extend(others.iter().map(|it| format!("member {it:?} of team {:?}: not an email address", team.name)));
            let added = db.add_team(&NewTeam { members, ..team.clone() }).await;
            left_out.extend(refusal(added)?.map(|why| format!("team {:?}: {why}", team.name)));
        }
        let mut grants: Vec<_> = grants.iter().collect();
        grants.sort_by_key(|(_, member)| Reverse(member.role));
        for (project, member) in grants {
            let Some(why) = refusal(db.import_grant(project.as_deref(), member).await)? else { continue };
            let who = member.email.as_deref().or(member.team.as_deref()).unwrap_or_default();
            let place = project.as_ref().map_or_else(|| "on the platform".into(), |project| format!("in {project:?}"));
            left_out.push(format!("role {} of {who:?} {place}: {why}", member.role.as_str()));
        }
        db.commit(Some(left_out)).await
    }
}

impl Transaction {
    async fn import_grant(&self, project: Option<&str>, member: &NewMember) -> Outcome<()> {
        let member = member.checked(project)?;
        if member.role == Role::Owner {
            return Err(Problem::new(Reason::Refused, "only an owner can grant the role owner"));
        }
        if self.role_of(project, &member).await?.is_some() {
            return Err(Problem::new(Reason::Refused, "a role is already granted there"));
        }
        self.grant(project, &member).await.map(drop)
    }
}

/// What is wrong with one item. A failure of the database ends the whole import.
fn refusal<T>(outcome: Outcome<T>) -> Outcome<Option<Problem>> {
    match outcome {
        Err(problem) if problem.reason == Reason::DatabaseUnavailable => Err(problem),
        outcome => Ok(outcome.err()),
    }
}
