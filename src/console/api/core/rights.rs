//! The one table of rights. The API and the edge both ask it, and who has no grant has no rights.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// What a person or a team is, in one project or on the whole platform.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Role {
    /// May open the app. The app is told this role, and may let it only read.
    Reader,
    /// May open the app.
    User,
    /// May also inspect the project.
    Viewer,
    /// May also deploy it and set its config vars, but not reach its data or weaken a protection. For agents and CI.
    Deployer,
    /// May also change the rest of it, and open its shells and databases.
    Developer,
    /// May also grant its roles, and destroy it.
    Admin,
    /// May open and inspect every project, and inspect the platform.
    PlatformViewer,
    /// May do everything but name or change owners.
    PlatformAdmin,
    /// May do everything. The workspace keeps at least one.
    Owner,
}

/// What a route asks of its caller.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Right {
    /// To open a project's app.
    Open,
    /// To read a project's state and logs.
    View,
    /// To deploy it, within the limits of the role `deployer`.
    Deploy,
    /// To deploy and configure it without those limits, and to reach its data.
    Change,
    /// To grant its roles, and to destroy it.
    Manage,
    /// To read what belongs to no project.
    ViewPlatform,
    /// To create projects, manage people and teams, and read the audit trail.
    ManagePlatform,
    /// To grant and take the role `owner`, and to change those who have it.
    ManageOwners,
}

impl Role {
    /// All roles, the least first.
    pub const ALL: [Self; 9] = [
        Self::Reader,
        Self::User,
        Self::Viewer,
        Self::Deployer,
        Self::Developer,
        Self::Admin,
        Self::PlatformViewer,
        Self::PlatformAdmin,
        Self::Owner,
    ];

    /// The table.
    pub const fn rights(self) -> &'static [Right] {
        use Right::{Change, Deploy, Manage, ManageOwners, ManagePlatform, Open, View, ViewPlatform};
        match self {
            Self::Reader | Self::User => &[Open],
            Self::Viewer => &[Open, View],
            Self::Deployer => &[Open, View, Deploy],
            Self::Developer => &[Open, View, Deploy, Change],
            Self::Admin => &[Open, View, Deploy, Change, Manage],
            Self::PlatformViewer => &[Open, View, ViewPlatform],
            Self::PlatformAdmin => &[Open, View, Deploy, Change, Manage, ViewPlatform, ManagePlatform],
            Self::Owner => &[Open, View, Deploy, Change, Manage, ViewPlatform, ManagePlatform, ManageOwners],
        }
    }

    /// Whether it holds for all projects, and is granted for none.
    pub const fn is_of_platform(self) -> bool {
        matches!(self, Self::PlatformViewer | Self::PlatformAdmin | Self::Owner)
    }

    /// As JSON, the database and the command line spell it.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Reader => "reader",
            Self::User => "user",
            Self::Viewer => "viewer",
            Self::Deployer => "deployer",
            Self::Developer => "developer",
            Self::Admin => "admin",
            Self::PlatformViewer => "platform-viewer",
            Self::PlatformAdmin => "platform-admin",
            Self::Owner => "owner",
        }
    }
}

impl std::str::FromStr for Role {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let found = Self::ALL.into_iter().find(|role| role.as_str() == text);
        found.ok_or_else(|| format!("expected one of {}", Self::ALL.map(Self::as_str).join(", ")))
    }
}

/// A role, and where it holds.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize, JsonSchema)]
pub struct Grant {
    /// The role.
    pub role: Role,
    /// Its project. Without one it holds in all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub project: Option<String>,
}

impl std::fmt::Display for Grant {
    /// Such as `developer in shop`.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.role.as_str())?;
        self.project.as_ref().map_or(Ok(()), |project| write!(f, " in {project}"))
    }
}

impl Grant {
    /// Whether it gives a right in a project, or with `None` in all of them.
    pub fn gives(&self, right: Right, project: Option<&str>) -> bool {
        self.role.rights().contains(&right) && self.project.as_deref().is_none_or(|own| Some(own) == project)
    }
}

/// How a caller has shown who it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Credential {
    /// The installation's admin token, which has the role `owner`.
    AdminToken,
    /// A person's session, of a browser or of the command line.
    Session,
    /// A person's token.
    Token,
}

/// Which of a person's tokens calls.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
pub struct CallingToken {
    /// Its uuid, which is no secret.
    pub id: String,
    /// What it is for.
    pub name: String,
}

/// Who calls, with what it has been granted at this moment.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Caller {
    /// How it has shown that.
    pub credential: Credential,
    /// The person's uuid. The admin token has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// The person's email address. The admin token has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub email: Option<String>,
    /// The person's name, which may be empty.
    pub name: String,
    /// The names of the person's teams.
    pub teams: Vec<String>,
    /// The person's grants, and those of these teams.
    pub grants: Vec<Grant>,
    /// The most that its token may do, if that is less than its owner.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ceiling: Option<Grant>,
    /// Whether this session has no rights until its person sets up two-factor authentication.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub must_set_up_two_factor: bool,
    /// The token, if the credential is a person's token.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<CallingToken>,
    /// Whether an administrator chose the password of this session's person.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_assigned_password: bool,
    /// Whether this session's person uses two-factor authentication. Absent for a token, and without a password.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub has_two_factor: Option<bool>,
}

impl Caller {
    /// Whoever has the admin token.
    pub fn admin() -> Self {
        Self {
            credential: Credential::AdminToken,
            id: None,
            email: None,
            name: "admin token".into(),
            teams: Vec::new(),
            grants: vec![Grant { role: Role::Owner, project: None }],
            ceiling: None,
            must_set_up_two_factor: false,
            token: None,
            has_assigned_password: false,
            has_two_factor: None,
        }
    }

    /// Whether it has a right in a project, or with `None` on the whole platform.
    pub fn may(&self, right: Right, project: Option<&str>) -> bool {
        let gives = |grant: &Grant| grant.gives(right, project);
        self.grants.iter().any(gives) && self.ceiling.as_ref().is_none_or(gives)
    }

    /// Whether it may deploy a project, but only within the limits of the role `deployer`.
    pub fn is_limited(&self, project: &str) -> bool {
        self.may(Right::Deploy, Some(project)) && !self.may(Right::Change, Some(project))
    }

    /// As releases and the audit trail name it.
    pub fn actor(&self) -> &str {
        self.email.as_deref().unwrap_or(&self.name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn grant(role: Role, project: Option<&str>) -> Grant {
        Grant { role, project: project.map(Into::into) }
    }

    #[test]
    fn a_grant_holds_in_its_project_alone() {
        let caller = Caller { grants: vec![grant(Role::Admin, Some("shop"))], ..Caller::admin() };
        let may = [Some("shop"), Some("blog"), None].map(|project| caller.may(Right::Manage, project));
        assert_eq!(may, [true, false, false]);
        assert!(!Caller { grants: Vec::new(), ..caller }.may(Right::Open, Some("shop")));
    }

    #[test]
    fn a_token_may_only_what_both_its_owner_and_its_ceiling_may() {
        let (grants, ceiling) = (vec![grant(Role::PlatformViewer, None)], Some(grant(Role::Developer, Some("shop"))));
        let caller = Caller { grants, ceiling, ..Caller::admin() };
        assert!(caller.may(Right::View, Some("shop")));
        assert!(!caller.may(Right::Change, Some("shop")) && !caller.may(Right::View, Some("blog")));
    }
}
