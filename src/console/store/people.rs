//! The workspace and its people.

use bko_api_core::page::{Page, PageQuery};
use bko_api_core::people::{ChangedPerson, NewMember, NewPerson, Person, PersonChange, Workspace};
use bko_api_core::problem::{Problem, Reason};
use bko_api_core::rights::{Caller, Right, Role};
use bko_api_core::valid::{self, LONGEST_NAME};

use crate::list::Columns;
use crate::transaction::Transaction;
use crate::{Login, Outcome, Store};

const WORKSPACE: &str = r#"
  SELECT id, created_at AS "createdAt", imported_at AS "importedAt", ARRAY(SELECT email FROM owners ORDER BY 1) AS owners,
    requires_two_factor AS "requiresTwoFactor"
  FROM workspace"#;

const PEOPLE: &str = r#"
  SELECT email AS key, id, email, name, password_hash IS NOT NULL AS "hasPassword", issuer, disabled,
    totp_key IS NOT NULL AS "hasTwoFactor", created_at AS "createdAt", signed_in_at AS "signedInAt",
    (SELECT role FROM grants WHERE holder = p.id AND project = '') AS role,
    ARRAY(SELECT t.name FROM belonging b JOIN teams t ON t.id = b.team WHERE b.person = p.id ORDER BY 1) AS teams
  FROM people p"#;

const COLUMNS: Columns = Columns { searched: "email, name, role, teams", sorted: &["email", "role", "signedInAt"] };

const ADD: &str =
    "INSERT INTO people (email, name, password_hash) VALUES ($1, $2, $3) ON CONFLICT DO NOTHING RETURNING id";

const CHANGE: &str = "
  UPDATE people SET name = coalesce($2, name), password_hash = coalesce($3, password_hash),
    disabled = coalesce($4, disabled)
  WHERE id = $1::uuid";

const UNLINK: &str = "UPDATE people SET issuer = NULL, subject = NULL, groups = '{}' WHERE id = $1::uuid";

impl Store {
    /// The one workspace.
    pub async fn workspace(&self) -> Outcome<Workspace> {
        let db = self.begin().await?;
        let workspace = db.one(WORKSPACE, &[]).await?;
        db.commit(workspace).await
    }

    /// People by their email addresses.
    pub async fn people(&self, query: &PageQuery) -> Outcome<Page<Person>> {
        let db = self.begin().await?;
        let page = db.page(PEOPLE, &[], &COLUMNS, query).await?;
        db.commit(page).await
    }

    /// A person by uuid or email address.
    pub async fn person(&self, who: &str) -> Outcome<Person> {
        let db = self.begin().await?;
        let person = db.person(who).await?;
        db.commit(person).await
    }

    /// Adds a person. The caller has checked and hashed the password.
    pub async fn add_person(&self, by: &Caller, new: &NewPerson, password_hash: Option<&str>) -> Outcome<Person> {
        self.add(by, new, password_hash, false).await
    }

    /// Adds an owner unless there is one, so of several callers at once one succeeds.
    pub async fn add_first_owner(&self, email: &str, password_hash: &str) -> Outcome<Login> {
        let new = NewPerson { email: email.into(), role: Some(Role::Owner), ..NewPerson::default() };
        let person = self.add(&Caller::admin(), &new, Some(password_hash), true).await?;
        Ok(Login { person: person.id, hash: password_hash.into() })
    }

    /// Refuses once there is an owner.
    pub async fn lacks_owner(&self) -> Outcome<()> {
        let db = self.begin().await?;
        db.lacks_owner().await?;
        db.commit(()).await
    }

    async fn add(&self, by: &Caller, new: &NewPerson, password_hash: Option<&str>, is_first: bool) -> Outcome<Person> {
        let email = valid::email(&new.email)?;
        valid::line("name", &new.name, LONGEST_NAME)?;
        let member = new.role.map(|role| NewMember { role, email: Some(email.clone()), team: None }.checked(None));
        let member = member.transpose()?;
        may_touch(by, new.role)?;
        let db = self.begin_alone().await?;
        if is_first {
            db.lacks_owner().await?;
        }
        if !db.run(ADD, &[&email, &new.name, &password_hash]).await? {
            return Err(Problem::new(Reason::Refused, format!("person {email:?} already exists")));
        }
        if let Some(member) = &member {
            db.grant(None, member).await?;
        }
        let person = db.person(&email).await?;
        // The first owner has chosen their own.
        if password_hash.is_some() && !is_first {
            db.note_password(by, &person.id).await?;
        }
        db.commit(person).await
    }

    /// Changes a person, and counts their revoked and remaining tokens. The caller has checked and hashed the password.
    pub async fn change_person(
        &self,
        by: &Caller,
        who: &str,
        change: &PersonChange,
        password_hash: Option<&str>,
    ) -> Outcome<ChangedPerson> {
        valid::line("name", change.name.as_deref().unwrap_or_default(), LONGEST_NAME)?;
        let db = self.begin_alone().await?;
        let before = db.person(who).await?;
        may_touch(by, before.role)?;
        db.run(CHANGE, &[&before.id, &change.name, &password_hash, &change.disabled]).await?;
        if password_hash.is_some() {
            db.note_password(by, &before.id).await?;
        }
        if change.unlink {
            db.run(UNLINK, &[&before.id]).await?;
        }
        // Whoever had the old password or the old account may have made tokens with it.
        let replaces_sign_in = password_hash.is_some() || change.unlink;
        if replaces_sign_in || change.disabled == Some(true) {
            db.end_sessions(&before.id).await?;
        }
        let tokens = db.settle_tokens(&before.id, replaces_sign_in).await?;
        db.keep_an_owner(&before).await?;
        let person = db.person(&before.id).await?;
        db.commit(ChangedPerson::new(&before, person, password_hash.is_some(), tokens)).await
    }

    /// Removes a person with all grants, tokens and sessions. The audit trail keeps the address.
    pub async fn remove_person(&self, by: &Caller, who: &str) -> Outcome<Person> {
        let db = self.begin_alone().await?;
        let person = db.person(who).await?;
        may_touch(by, person.role)?;
        db.run("DELETE FROM people WHERE id = $1::uuid", &[&person.id]).await?;
        db.keep_an_owner(&person).await?;
        db.commit(person).await
    }
}

impl Transaction {
    pub(crate) async fn person(&self, who: &str) -> Outcome<Person> {
        let (id, email) = (Some(who).filter(|who| valid::is_uuid(who)), valid::email(who).ok());
        let found = self.first(&format!("{PEOPLE} WHERE id = $1::uuid OR email = $2"), &[&id, &email]).await?;
        found.ok_or_else(|| {
            let error =
                email.map_or_else(|| "this person does not exist".into(), |it| format!("person {it:?} does not exist"));
            Problem::new(Reason::NotFound, error)
        })
    }

    async fn lacks_owner(&self) -> Outcome<()> {
        if !self.run("SELECT FROM owners LIMIT 1", &[]).await? {
            return Ok(());
        }
        Err(Problem::new(Reason::Refused, "the platform already has an owner")
            .hint("sign in, or ask that owner to add you"))
    }

    /// Makes a person of each address that is unknown.
    pub(crate) async fn know(&self, emails: Vec<String>) -> Outcome<()> {
        self.run("INSERT INTO people (email) SELECT unnest($1) ON CONFLICT DO NOTHING", &[&emails]).await.map(drop)
    }

    /// Who sets a password can sign in with it. One that an owner sets is no longer lent.
    async fn note_password(&self, by: &Caller, person: &str) -> Outcome<()> {
        let is_assigned = by.id.as_deref() != Some(person);
        self.run("UPDATE people SET password_is_assigned = $2 WHERE id = $1::uuid", &[&person, &is_assigned]).await?;
        if by.may(Right::ManageOwners, None) {
            self.run("UPDATE people SET password_is_lent = false WHERE id = $1::uuid", &[&person]).await?;
        } else if is_assigned {
            self.run("UPDATE people SET password_is_lent = true WHERE id = $1::uuid", &[&person]).await?;
        }
        Ok(())
    }

    /// Refuses a new owner in whose name somebody who is none may act.
    pub(crate) async fn may_become_owner(&self, Person { id, email, .. }: &Person) -> Outcome<()> {
        if !self.run("SELECT FROM people WHERE id = $1::uuid AND password_is_lent", &[id]).await? {
            return Ok(());
        }
        let error = format!(
            "{email:?} cannot become an owner yet, because somebody who is not an owner set their password and \
             could sign in as them"
        );
        let hint = "first set a new password with `bko-install people password EMAIL`, which also revokes that person's \
             tokens";
        Err(Problem::new(Reason::Refused, error).hint(hint))
    }

    /// Refuses a change of this person that has left no owner.
    pub(crate) async fn keep_an_owner(&self, before: &Person) -> Outcome<()> {
        if before.role != Some(Role::Owner) || before.disabled || self.run("SELECT FROM owners LIMIT 1", &[]).await? {
            return Ok(());
        }
        let error = format!("{:?} is the last active owner", before.email);
        Err(Problem::new(Reason::Refused, error).hint("make somebody else an owner first"))
    }
}

/// Refuses a caller who may not grant this role, or change somebody who has it.
pub(crate) fn may_touch(by: &Caller, role: Option<Role>) -> Outcome<()> {
    if role == Some(Role::Owner) && !by.may(Right::ManageOwners, None) {
        return Err(Problem::new(Reason::Forbidden, "only an owner can add or change owners"));
    }
    Ok(())
}
