//! A person's tokens.

use jiff::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::rights::Grant;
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
}

#[cfg(test)]
mod tests {
    use super::*;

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
