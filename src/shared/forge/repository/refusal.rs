//! The status of a refusal → what to tell the tenant. Pure.

use bko_base::printable;
use bko_runtime::http_client::{causes, of_tls};
use reqwest::StatusCode;
use reqwest::header::HeaderMap;

use crate::{Kind, Trouble};

/// What a request is for, which decides the right that it takes.
#[derive(Clone, Copy)]
pub(super) enum Need {
    Repository,
    Requests,
    Commits,
    Archive,
    Statuses,
    CheckRuns,
    Comments,
    Hooks,
}

impl Need {
    pub(super) fn action(self) -> &'static str {
        match self {
            Self::Repository => "read the repository",
            Self::Requests => "read pull requests",
            Self::Commits => "compare commits",
            Self::Archive => "send a commit's files",
            Self::Statuses => "read or set a commit's statuses",
            Self::CheckRuns => "read a commit's checks",
            Self::Comments => "comment on a pull request",
            Self::Hooks => "manage webhooks",
        }
    }

    /// As the forge's settings name it.
    fn right(self, kind: Kind) -> String {
        let permission = match (kind, self) {
            (Kind::GitLab, Self::Hooks) => return "the scope \"api\" and the role Maintainer".into(),
            (Kind::GitLab, Self::Statuses) => {
                return "the scope \"api\" and a role that may push or merge to the branch".into();
            }
            (Kind::GitLab, _) => return "the scope \"api\" and the role Developer".into(),
            (Kind::Gitea, Self::Hooks) => {
                return "the scope \"write:repository\" and a user who administers the repository".into();
            }
            (Kind::Gitea, Self::Comments) => return "the scope \"write:issue\"".into(),
            (Kind::Gitea, _) => return "the scope \"write:repository\"".into(),
            (Kind::GitHub, Self::Repository | Self::Commits | Self::Archive) => "Contents: read",
            (Kind::GitHub, Self::Requests | Self::Comments) => "Pull requests: write",
            (Kind::GitHub, Self::Statuses) => "Commit statuses: write",
            (Kind::GitHub, Self::CheckRuns) => {
                return "to be a classic token with the scope \"repo\", since fine-grained tokens cannot read checks"
                    .into();
            }
            (Kind::GitHub, Self::Hooks) => "Webhooks: write",
        };
        format!("the permission \"{permission}\" (a classic token: the scope \"repo\")")
    }
}

pub(super) fn of(kind: Kind, host: &str, need: Need, status: StatusCode) -> Trouble {
    let message = format!("{host} answered {status} when asked to {}", need.action());
    let hint = match status.as_u16() {
        408 | 409 | 500.. => return Trouble::temporary(message, "try again later"),
        300..=399 => "if the repository has moved, connect its new address".into(),
        401 => "the token is wrong or has expired".into(),
        403 => format!("the token needs {}", need.right(kind)),
        404 => format!("check the address and the kind of forge; the token needs {}", need.right(kind)),
        400 | 422 if matches!(need, Need::Hooks) => {
            "the Git server may refuse the webhook's URL as a private address, or the repository has too many \
                 webhooks"
                .into()
        }
        _ => "check the address and the kind of forge".into(),
    };
    Trouble::new(message, hint)
}

/// Waiting does not mend a certificate.
pub(super) fn unreached(host: &str, error: reqwest::Error) -> Trouble {
    let error = error.without_url();
    let cause = printable::line(&causes(&error).last().unwrap_or(&error).to_string(), 200);
    if of_tls(&error).is_some() && cause.contains("certificate") {
        let cure = "if the server uses a private certificate authority, an administrator must add it to the value \
             registries.caBundle";
        return Trouble::new(format!("cannot trust {host} ({cause})"), cure);
    }
    Trouble::temporary(format!("cannot reach {host} ({cause})"), "check the address, or try again later")
}

pub(super) fn number(headers: &HeaderMap, name: &str) -> Option<u64> {
    headers.get(name)?.to_str().ok()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_outage_passes_and_a_missing_right_does_not() {
        for (status, is_temporary) in [(502, true), (403, false), (404, false)] {
            let trouble = of(Kind::GitHub, "h", Need::Hooks, StatusCode::from_u16(status).unwrap());
            assert_eq!(trouble.is_temporary, is_temporary, "{trouble}");
            assert_eq!(trouble.hint.contains("Webhooks: write"), !is_temporary, "{trouble}");
        }
    }
}
