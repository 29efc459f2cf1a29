//! A person's tokens.

use jiff::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::rights::{Caller, Grant};
use crate::valid::{LONGEST_NAME, Secret};

/// How a token begins. Its id and its secret follow, with `_` between them.
pub const PREFIX: &str = "shp_";
/// The days that a token lasts, unless it says otherwise.
pub const USUAL_DAYS: u32 = 90;
/// The most days that a token lasts.
pub const MOST_DAYS: u32 = 366;
/// The most tokens of a person that have not expired.
pub const MOST_TOKENS: u32 = 100;

/// A token, without its secret.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Token {
    /// Its uuid.
    pub id: String,
    /// What it is for.
    pub name: String,
    /// Whose it is.
    pub email: String,
    /// Whether that person has the role `owner`. Only an owner revokes such a token.
    #[serde(default)]
    pub of_owner: bool,
    /// The most that it may do. It never may do more than its owner.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ceiling: Option<Grant>,
    /// When it was made.
    #[schemars(with = "String")]
    pub created_at: Timestamp,
    /// When it ends.
    #[schemars(with = "String")]
    pub expires_at: Timestamp,
    /// Its latest use, to a minute.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>")]
    pub used_at: Option<Timestamp>,
}

/// What a change has done to a person's tokens. Those that have expired do not count.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct TokenCounts {
    /// How many it has revoked.
    pub revoked_tokens: u32,
    /// How many are left. They work unless the person is disabled.
    pub remaining_tokens: u32,
}

/// A token to make.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct NewToken {
    /// What it is for.
    #[schemars(length(min = 1, max = LONGEST_NAME))]
    pub name: String,
    /// How many days it lasts, 90 by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = MOST_DAYS))]
    pub days: Option<u32>,
    /// The most that it may do: a role, in one project or in all.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "strictly")]
    pub ceiling: Option<Grant>,
}

/// A misspelled `project` would give a token for all projects.
fn strictly<'de, D: serde::Deserializer<'de>>(from: D) -> Result<Option<Grant>, D::Error> {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Ceiling {
        role: crate::rights::Role,
        project: Option<String>,
    }
    Ok(Option::<Ceiling>::deserialize(from)?.map(|Ceiling { role, project }| Grant { role, project }))
}

/// A token that has just been made. Its secret is never told again.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
pub struct IssuedToken {
    /// What to send as `Authorization: Bearer`.
    pub token: Secret,
    /// All else about it.
    #[serde(flatten)]
    pub about: Token,
    /// A warning if its owner has fewer rights than its limit allows.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

impl IssuedToken {
    /// The answer to the `owner` who has made the token.
    pub fn new(token: Secret, about: Token, owner: &Caller) -> Self {
        let warning = about.ceiling.as_ref().and_then(|ceiling| shortfall(owner, ceiling));
        Self { token, about, warnings: Vec::from_iter(warning) }
    }
}

/// Says so if the owner has less than the ceiling allows.
fn shortfall(owner: &Caller, ceiling: &Grant) -> Option<String> {
    let project = ceiling.project.as_deref();
    if ceiling.role.rights().iter().all(|right| owner.may(*right, project)) {
        return None;
    }
    let applies = |held: &&Grant| held.project.as_deref().zip(project).is_none_or(|(own, named)| own == named);
    let held = Vec::from_iter(owner.grants.iter().filter(applies).map(Grant::to_string));
    Some(if held.is_empty() {
        let place = project.map(|project| format!(" in {project}")).unwrap_or_default();
        format!("you have no role{place}, so the token can do nothing until you are granted one")
    } else {
        format!("you are only {}, so for now the token can do no more than that", held.join(", "))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rights::Role;

    #[test]
    fn a_ceiling_above_the_owner_gives_a_warning() {
        let of = |role, project: &str| Grant { role, project: Some(project.into()) };
        let owner = Caller { grants: vec![of(Role::Developer, "shop")], ..Caller::admin() };
        assert!(shortfall(&owner, &of(Role::Admin, "shop")).unwrap().starts_with("you are only developer in shop,"));
        assert!(shortfall(&owner, &of(Role::Viewer, "blog")).unwrap().starts_with("you have no role in blog,"));
        assert_eq!(shortfall(&owner, &of(Role::Developer, "shop")), None);
        assert_eq!(shortfall(&Caller::admin(), &of(Role::Admin, "blog")), None);
    }

    #[test]
    fn a_misspelled_ceiling_gives_no_wider_token() {
        let read = |key: &str| {
            bko_base::json::from_value::<NewToken>(
                &serde_json::json!({"name": "ci", "ceiling": {"role": "user", key: "a"}}),
            )
        };
        assert_eq!(read("project").unwrap().ceiling.unwrap().project.as_deref(), Some("a"));
        assert!(read("projects").unwrap_err().to_string().contains("unknown field `projects`"));
    }
}
