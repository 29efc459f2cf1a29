//! Teams: people who were added by hand, and those of the provider's groups.

use bko_api_core::page::{Page, PageQuery};
use bko_api_core::people::{MOST_GROUPS, MOST_MEMBERS, NewTeam, Team, TeamChange};
use bko_api_core::problem::{Problem, Reason};
use bko_api_core::valid::{self, LONGEST_LINE};

use crate::list::Columns;
use crate::transaction::Transaction;
use crate::{Outcome, Store};

const TEAMS: &str = "
  SELECT name AS key, id, name, description, groups,
    (SELECT role FROM grants WHERE holder = t.id AND project = '') AS role,
    ARRAY(SELECT email FROM team_members m JOIN people p ON p.id = m.person WHERE m.team = t.id ORDER BY 1) AS members
  FROM teams t";

const COLUMNS: Columns = Columns { searched: "name, description, role, groups, members", sorted: &["name", "role"] };

const CHANGE: &str =
    "UPDATE teams SET description = coalesce($2, description), groups = coalesce($3, groups) WHERE id = $1::uuid";

const JOIN: &str = "
  INSERT INTO team_members (team, person) SELECT $1::uuid, id FROM people WHERE email = ANY($2) ON CONFLICT DO NOTHING";

const LEAVE: &str =
    "DELETE FROM team_members WHERE team = $1::uuid AND person IN (SELECT id FROM people WHERE email = ANY($2))";

impl Store {
    /// Teams by their names.
    pub async fn teams(&self, query: &PageQuery) -> Outcome<Page<Team>> {
        let db = self.begin().await?;
        let page = db.page(TEAMS, &[], &COLUMNS, query).await?;
        db.commit(page).await
    }

    /// A team by its name.
    pub async fn team(&self, name: &str) -> Outcome<Team> {
        let db = self.begin().await?;
        let team = db.team(name).await?;
        db.commit(team).await
    }

    /// Adds a team.
    pub async fn add_team(&self, new: &NewTeam) -> Outcome<Team> {
        let db = self.begin_alone().await?;
        let team = db.add_team(new).await?;
        db.commit(team).await
    }

    /// Changes a team.
    pub async fn change_team(&self, name: &str, change: &TeamChange) -> Outcome<Team> {
        let change = checked(change, "add")?;
        let db = self.begin_alone().await?;
        let team = db.change_team(name, &change).await?;
        db.commit(team).await
    }

    /// Removes a team with its grants. Its people stay.
    pub async fn remove_team(&self, name: &str) -> Outcome<Team> {
        let db = self.begin_alone().await?;
        let team = db.team(name).await?;
        db.run("DELETE FROM teams WHERE id = $1::uuid", &[&team.id]).await?;
        db.commit(team).await
    }
}

impl Transaction {
    pub(crate) async fn team(&self, name: &str) -> Outcome<Team> {
        let missing = |error: &str| Problem::new(Reason::NotFound, error);
        valid::label("team", name).map_err(|_| missing("this team does not exist"))?;
        let found = self.first(&format!("{TEAMS} WHERE name = $1"), &[&name]).await?;
        found.ok_or_else(|| missing(&format!("team {name:?} does not exist")))
    }

    /// It writes nothing before it refuses.
    pub(crate) async fn add_team(&self, new: &NewTeam) -> Outcome<Team> {
        let NewTeam { name, description, members, groups } = new.clone();
        valid::label("name", &name)?;
        let change = TeamChange { description: Some(description), groups: Some(groups), add: members, remove: vec![] };
        let change = checked(&change, "members")?;
        if !self.run("INSERT INTO teams (name) VALUES ($1) ON CONFLICT DO NOTHING RETURNING id", &[&name]).await? {
            return Err(Problem::new(Reason::Refused, format!("team {name:?} already exists")));
        }
        self.change_team(&name, &change).await
    }

    async fn change_team(&self, name: &str, change: &TeamChange) -> Outcome<Team> {
        let Team { id, members, .. } = self.team(name).await?;
        // Whoever removes somebody must be able to rely on it.
        if let Some(email) = change.remove.iter().find(|email| !members.contains(email)) {
            let error = format!("{email:?} is not a direct member of team {name:?}");
            return Err(Problem::new(Reason::NotFound, error).hint(
                "somebody who is a member through a group must be removed from that group at the identity provider",
            ));
        }
        self.run(CHANGE, &[&id, &change.description, &change.groups]).await?;
        self.know(change.add.clone()).await?;
        self.run(JOIN, &[&id, &change.add]).await?;
        self.run(LEAVE, &[&id, &change.remove]).await?;
        let team = self.team(name).await?;
        if team.members.len() > MOST_MEMBERS {
            let error = format!("team {name:?} would have more than {MOST_MEMBERS} members");
            return Err(
                Problem::new(Reason::Refused, error).hint("add a group of the identity provider to the team instead")
            );
        }
        Ok(team)
    }
}

/// The same with its addresses in lower case. `add` is what the request calls that field.
fn checked(change: &TeamChange, add: &str) -> Outcome<TeamChange> {
    let invalid = |error: String| Problem::new(Reason::Invalid, error);
    let groups = change.groups.as_deref().unwrap_or_default();
    if groups.len() > MOST_GROUPS {
        return Err(invalid(format!("groups: expected at most {MOST_GROUPS} groups")));
    }
    groups.iter().try_for_each(|group| valid::filled("groups", group, LONGEST_LINE))?;
    valid::line("description", change.description.as_deref().unwrap_or_default(), LONGEST_LINE)?;
    let emails = |field: &str, all: &[String]| -> Outcome<Vec<String>> {
        if all.len() > MOST_MEMBERS {
            return Err(invalid(format!("{field}: expected at most {MOST_MEMBERS} email addresses")));
        }
        let refusal = |number: usize| {
            invalid(format!("{field}: expected email addresses such as ada@example.org, but entry {number} is not one"))
        };
        all.iter().enumerate().map(|(at, text)| valid::email(text).map_err(|_| refusal(at + 1))).collect()
    };
    let (add, remove) = (emails(add, &change.add)?, emails("remove", &change.remove)?);
    if let Some(email) = add.iter().find(|email| remove.contains(email)) {
        return Err(invalid(format!("{email:?} cannot be both added and removed")));
    }
    Ok(TeamChange { add, remove, ..change.clone() })
}
