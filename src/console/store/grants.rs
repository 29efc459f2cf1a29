//! Who has which role where.

use bko_api_core::page::{Page, PageQuery};
use bko_api_core::people::{Member, NewMember};
use bko_api_core::problem::{Problem, Reason};
use bko_api_core::rights::{Caller, Role};
use bko_api_core::valid;

use crate::list::Columns;
use crate::people::may_touch;
use crate::transaction::Transaction;
use crate::{Outcome, Store};

/// Those of project `$1`, or all.
const MEMBERS: &str = "
  SELECT project || ' ' || coalesce(email, t.name) AS key, g.id, role, nullif(project, '') AS project, email,
    t.name AS team
  FROM grants g LEFT JOIN people p ON p.id = g.person LEFT JOIN teams t ON t.id = g.team
  WHERE ($1 IS NULL OR project = $1)";

const COLUMNS: Columns = Columns { searched: "email, team, role, project", sorted: &["project", "role"] };

const GRANT: &str = "
  INSERT INTO grants (project, role, person, team) VALUES ($1, $2, $3::uuid, $4::uuid)
  ON CONFLICT (holder, project) DO UPDATE SET role = excluded.role";

impl Store {
    /// The grants of a project, or with `None` all grants: first those of the platform, then by project.
    pub async fn members(&self, project: Option<&str>, query: &PageQuery) -> Outcome<Page<Member>> {
        let db = self.begin().await?;
        let page = db.page(MEMBERS, &[&project], &COLUMNS, query).await?;
        db.commit(page).await
    }

    /// The grants of a person, by uuid or email address, and those of the person's teams.
    pub async fn grants_of_person(&self, who: &str, query: &PageQuery) -> Outcome<Page<Member>> {
        let db = self.begin().await?;
        let held = "holder = $2::uuid OR holder IN (SELECT b.team FROM belonging b WHERE b.person = $2::uuid)";
        let (sql, id) = (format!("{MEMBERS} AND ({held})"), db.person(who).await?.id);
        let page = db.page(&sql, &[&None::<&str>, &id], &COLUMNS, query).await?;
        db.commit(page).await
    }

    /// The grants of a team, by its name.
    pub async fn grants_of_team(&self, name: &str, query: &PageQuery) -> Outcome<Page<Member>> {
        let db = self.begin().await?;
        let (sql, id) = (format!("{MEMBERS} AND holder = $2::uuid"), db.team(name).await?.id);
        let page = db.page(&sql, &[&None::<&str>, &id], &COLUMNS, query).await?;
        db.commit(page).await
    }

    /// The role that this grant would replace.
    pub async fn replaced_role(&self, project: Option<&str>, new: &NewMember) -> Outcome<Option<Role>> {
        let (new, db) = (new.checked(project)?, self.begin().await?);
        let role = db.role_of(project, &new).await?;
        db.commit(role).await
    }

    /// Grants a role in a project, or with `None` on the whole platform. It replaces the role that was held there.
    pub async fn grant(&self, by: &Caller, project: Option<&str>, new: &NewMember) -> Outcome<Member> {
        let new = new.checked(project)?;
        may_touch(by, Some(new.role))?;
        let db = self.begin_alone().await?;
        let before = match &new.email {
            Some(email) if project.is_none() => {
                db.know(vec![email.clone()]).await?;
                Some(db.person(email).await?)
            }
            _ => None,
        };
        let member = db.grant(project, &new).await?;
        if let Some(before) = &before {
            may_touch(by, before.role)?;
            if new.role == Role::Owner {
                db.may_become_owner(before).await?;
            }
            db.keep_an_owner(before).await?;
        }
        db.commit(member).await
    }

    /// Takes back a grant of a project, or with `None` any grant.
    pub async fn revoke(&self, by: &Caller, project: Option<&str>, id: &str) -> Outcome<Member> {
        let (db, id) = (self.begin_alone().await?, Some(id).filter(|id| valid::is_uuid(id)));
        let found: Option<Member> = db.first(&format!("{MEMBERS} AND g.id = $2::uuid"), &[&project, &id]).await?;
        let member = found.ok_or_else(|| Problem::new(Reason::NotFound, "this role assignment does not exist"))?;
        may_touch(by, Some(member.role))?;
        let before = match &member.email {
            Some(email) => Some(db.person(email).await?),
            None => None,
        };
        db.run("DELETE FROM grants WHERE id = $1::uuid", &[&member.id]).await?;
        if let Some(before) = &before {
            db.keep_an_owner(before).await?;
        }
        db.commit(member).await
    }

    /// Revokes the grants and limited tokens of a project, so that a later one of its name does not inherit them.
    pub async fn end_project(&self, project: &str) -> Outcome<()> {
        valid::label("project", project)?;
        let db = self.begin_alone().await?;
        db.run("DELETE FROM grants WHERE project = $1", &[&project]).await?;
        db.run("DELETE FROM tokens WHERE ceiling->>'project' = $1", &[&project]).await?;
        db.commit(()).await
    }
}

impl Transaction {
    /// Grants what is [checked](NewMember::checked).
    pub(crate) async fn grant(&self, project: Option<&str>, new: &NewMember) -> Outcome<Member> {
        let (project, role) = (project.unwrap_or_default(), new.role.as_str());
        let (person, team) = match &new.email {
            Some(email) => {
                self.know(vec![email.clone()]).await?;
                (Some(self.person(email).await?.id), None)
            }
            None => (None, Some(self.team(new.team.as_deref().unwrap_or_default()).await?.id)),
        };
        self.run(GRANT, &[&project, &role, &person, &team]).await?;
        self.one(&format!("{MEMBERS} AND holder = $2::uuid"), &[&project, &person.or(team)]).await
    }

    /// The role that the person or the team has there.
    pub(crate) async fn role_of(&self, project: Option<&str>, new: &NewMember) -> Outcome<Option<Role>> {
        let sql = format!("{MEMBERS} AND (email = $2 OR t.name = $3)");
        let held: Option<Member> = self.first(&sql, &[&project.unwrap_or_default(), &new.email, &new.team]).await?;
        Ok(held.map(|held| held.role))
    }
}
