//! The workspace, its people and teams, and their grants.

use jiff::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::problem::{Problem, Reason};
use crate::rights::Role;
use crate::tokens::TokenCounts;
use crate::valid::{self, LONGEST_EMAIL, LONGEST_LINE, LONGEST_NAME, LONGEST_PASSWORD, SHORTEST_PASSWORD, Secret};

/// The most members that a team has by hand.
pub const MOST_MEMBERS: usize = 1000;
/// The most groups that a team follows.
pub const MOST_GROUPS: usize = 20;

/// All people, teams and grants of an installation.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Workspace {
    /// Its uuid.
    pub id: String,
    /// When its database was first used.
    #[schemars(with = "String")]
    pub created_at: Timestamp,
    /// When teams and grants were imported from the cluster's objects.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>")]
    pub imported_at: Option<Timestamp>,
    /// The email addresses of its owners who are not disabled.
    pub owners: Vec<String>,
    /// Whether everybody who has a password must use two-factor authentication.
    #[serde(default)]
    pub requires_two_factor: bool,
}

/// Somebody who can be granted a role.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Person {
    /// The uuid.
    pub id: String,
    /// The email address, in lower case.
    pub email: String,
    /// The name, which may be empty.
    pub name: String,
    /// The person's own role on the whole platform.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<Role>,
    /// The names of the person's teams, by hand or by a group.
    pub teams: Vec<String>,
    /// Whether there is a local password.
    pub has_password: bool,
    /// Whether signing in with that password also needs a code.
    #[serde(default)]
    pub has_two_factor: bool,
    /// The issuer of the provider that the person signs in with.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub issuer: Option<String>,
    /// Whether sign-ins and tokens are refused.
    pub disabled: bool,
    /// When the person was added.
    #[schemars(with = "String")]
    pub created_at: Timestamp,
    /// The latest sign-in.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>")]
    pub signed_in_at: Option<Timestamp>,
}

/// A person to add.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewPerson {
    /// The email address.
    #[schemars(length(min = 3, max = LONGEST_EMAIL))]
    pub email: String,
    /// The name.
    #[serde(default)]
    #[schemars(length(max = LONGEST_NAME))]
    pub name: String,
    /// A local password. Without one the person signs in with the provider.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = SHORTEST_PASSWORD, max = LONGEST_PASSWORD))]
    pub password: Option<Secret>,
    /// A role on the whole platform.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<Role>,
}

/// What to change about a person. What is absent stays.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PersonChange {
    /// The name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = LONGEST_NAME))]
    pub name: Option<String>,
    /// A new local password. It ends the person's sessions, and revokes the tokens. Callers replace their own with
    /// `changePassword`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = SHORTEST_PASSWORD, max = LONGEST_PASSWORD))]
    pub password: Option<Secret>,
    /// Whether sign-ins and tokens are refused. `true` ends the person's sessions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disabled: Option<bool>,
    /// Forgets the provider's account and its groups, so that another with this email address can sign in. It ends
    /// the person's sessions, and revokes the tokens.
    #[serde(default)]
    pub unlink: bool,
}

/// A person after a change.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
pub struct ChangedPerson {
    /// The person.
    #[serde(flatten)]
    pub person: Person,
    /// What has become of the tokens.
    #[serde(flatten)]
    pub tokens: TokenCounts,
    /// Which of `password`, `name`, `disabled` and `issuer` are different now.
    #[serde(default)]
    pub changed: Vec<String>,
}

impl ChangedPerson {
    /// Compares the person with the one `before` the change.
    pub fn new(before: &Person, person: Person, has_new_password: bool, tokens: TokenCounts) -> Self {
        let fields = [
            ("password", has_new_password),
            ("name", person.name != before.name),
            ("disabled", person.disabled != before.disabled),
            ("issuer", person.issuer != before.issuer),
        ];
        let changed = fields.into_iter().filter(|(_, differs)| *differs).map(|(name, _)| name.to_owned()).collect();
        Self { person, tokens, changed }
    }
}

/// A change of one's own password.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct PasswordChange {
    /// The present password.
    #[schemars(length(max = LONGEST_PASSWORD))]
    pub current: Secret,
    /// The new one.
    #[schemars(length(min = SHORTEST_PASSWORD, max = LONGEST_PASSWORD))]
    pub password: Secret,
    /// Whether the person's tokens are revoked too, as they should be if somebody else knew the present password.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub revoke_tokens: bool,
}

/// People who are granted roles together.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
pub struct Team {
    /// Its uuid.
    pub id: String,
    /// Its name.
    pub name: String,
    /// What it is for.
    pub description: String,
    /// The email addresses of those who were added by hand.
    pub members: Vec<String>,
    /// The provider's groups whose people belong to it too.
    pub groups: Vec<String>,
    /// Its role on the whole platform.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<Role>,
}

/// A team to add.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewTeam {
    /// Its name, a DNS label.
    #[schemars(length(min = 1, max = 63))]
    pub name: String,
    /// What it is for.
    #[serde(default)]
    #[schemars(length(max = LONGEST_LINE))]
    pub description: String,
    /// Email addresses. One that is unknown becomes a person.
    #[serde(default)]
    #[schemars(length(max = MOST_MEMBERS))]
    pub members: Vec<String>,
    /// The provider's groups whose people belong to it too.
    #[serde(default)]
    #[schemars(length(max = MOST_GROUPS))]
    pub groups: Vec<String>,
}

/// What to change about a team. What is absent stays.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TeamChange {
    /// What it is for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = LONGEST_LINE))]
    pub description: Option<String>,
    /// All groups that it follows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = MOST_GROUPS))]
    pub groups: Option<Vec<String>>,
    /// Email addresses to add. One that is unknown becomes a person.
    #[serde(default)]
    #[schemars(length(max = MOST_MEMBERS))]
    pub add: Vec<String>,
    /// Email addresses to remove.
    #[serde(default)]
    #[schemars(length(max = MOST_MEMBERS))]
    pub remove: Vec<String>,
}

/// The role of a person or of a team, in a project or on the whole platform.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
pub struct Member {
    /// The grant's uuid.
    pub id: String,
    /// The role.
    pub role: Role,
    /// Its project. A role of the platform has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub project: Option<String>,
    /// The person who has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub email: Option<String>,
    /// Or the team that has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub team: Option<String>,
}

/// A role to grant. It replaces the one that the person or the team has there.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewMember {
    /// The role.
    pub role: Role,
    /// A person. An address that is unknown becomes one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 3, max = LONGEST_EMAIL))]
    pub email: Option<String>,
    /// Or a team.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub team: Option<String>,
}

impl NewMember {
    /// The same with its address in lower case, if it can be granted in a project, or with `None` on the platform.
    ///
    /// # Errors
    /// When it cannot.
    pub fn checked(&self, project: Option<&str>) -> Result<Self, Problem> {
        let invalid = |error: String| Err(Problem::new(Reason::Invalid, error));
        if self.role.is_of_platform() == project.is_some() {
            let fitting = Role::ALL.into_iter().filter(|role| role.is_of_platform() == project.is_none());
            let place = if project.is_some() { "in a project" } else { "on the whole platform" };
            let names: Vec<_> = fitting.map(Role::as_str).collect();
            return invalid(format!("role: {place}, expected one of {}", names.join(", ")));
        }
        project.map_or(Ok(()), |project| valid::label("project", project))?;
        match (&self.email, &self.team) {
            (Some(email), None) => Ok(Self { role: self.role, email: Some(valid::email(email)?), team: None }),
            // Whoever manages the team, or the provider's group, could name owners.
            (None, Some(_)) if self.role == Role::Owner => invalid("role: only a person can be an owner".into()),
            (None, Some(team)) => valid::label("team", team).map(|()| self.clone()),
            _ => invalid("expected either an email address or a team".into()),
        }
    }
}

/// A role that has just been granted.
#[derive(Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct GrantedMember {
    /// The grant.
    #[serde(flatten)]
    pub member: Member,
    /// Whether nobody had its address, which has become a person. It may be mistyped.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_new_person: bool,
    /// The other role that the person or the team had there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub previous_role: Option<Role>,
    /// Warnings of a new person, and of a role that was lowered.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

impl GrantedMember {
    /// The answer to a grant whose holder had the role `held` there.
    pub fn new(member: Member, is_new_person: bool, held: Option<Role>) -> Self {
        let (who, role) = (member.email.as_deref().or(member.team.as_deref()).unwrap_or_default(), member.role);
        let added = is_new_person.then(|| {
            format!("{who} was not known, and was added as a new person; if the address is mistyped, revoke the role")
        });
        let lowered = held
            .filter(|held| *held > role)
            .map(|held| format!("{who} had the role {}, and now has only the role {}", held.as_str(), role.as_str()));
        let warnings = added.into_iter().chain(lowered).collect();
        Self { member, is_new_person, previous_role: held.filter(|held| *held != role), warnings }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_grant_warns_of_a_new_person_and_of_a_lower_role() {
        let (email, project) = (Some("a@x.org".to_owned()), Some("shop".to_owned()));
        let member = Member { id: "1".into(), role: Role::Viewer, project, email, team: None };
        let warnings = |is_new, held| GrantedMember::new(member.clone(), is_new, held).warnings.concat();
        assert!(warnings(true, None).starts_with("a@x.org was not known"));
        let lowered = warnings(false, Some(Role::Developer));
        assert_eq!(lowered, "a@x.org had the role developer, and now has only the role viewer");
        assert_eq!([None, Some(Role::User), Some(Role::Viewer)].map(|held| warnings(false, held)), [""; 3]);
    }

    #[test]
    fn a_role_is_granted_in_its_place_and_to_one_subject() {
        let check = |role, email: Option<&str>, team: Option<&str>, project: Option<&str>| {
            let member = NewMember { role, email: email.map(Into::into), team: team.map(Into::into) };
            member.checked(project).map(|member| member.email).map_err(|problem| problem.error)
        };
        assert_eq!(check(Role::User, Some("A@x.org"), None, Some("shop")), Ok(Some("a@x.org".into())));
        assert_eq!(check(Role::PlatformAdmin, None, Some("ops"), None), Ok(None));
        for (refused, start) in [
            (check(Role::Owner, Some("a@x.org"), None, Some("shop")), "role: in a project, expected one of reader,"),
            (check(Role::Admin, Some("a@x.org"), None, None), "role: on the whole platform, expected one of platform-"),
            (check(Role::Owner, None, Some("ops"), None), "role: only a person"),
            (check(Role::User, Some("a@x.org"), Some("ops"), Some("shop")), "expected either"),
            (check(Role::User, None, None, Some("shop")), "expected either"),
        ] {
            assert!(refused.as_ref().unwrap_err().starts_with(start), "{refused:?}");
        }
    }
}
