//! What is asked of a connected forge, in the words of the core. IO: the forge's API, behind its guard.

use bko_apps_core::api::ForgeKind;
use bko_apps_core::config::Config;
use bko_apps_core::connection::{Check, Notice, Progress, Repository, is_preview_status, status_name};
use bko_apps_core::reconcile::Unavailable;
use bko_forge::{Guard, Kind, State, Status, Trouble};

/// `authorities` are in PEM.
pub(crate) async fn open(
    repository: &Repository,
    config: &Config,
    authorities: &[u8],
) -> Result<bko_forge::Repository, Unavailable> {
    let guard = Guard::new(&config.credential_networks, &config.closed_networks);
    let guard = guard.map_err(|error| Unavailable::Missing(format!("apps.credentials.allowedNetworks: {error}")))?;
    let kind = match repository.forge {
        ForgeKind::GitHub => Kind::GitHub,
        ForgeKind::GitLab => Kind::GitLab,
        ForgeKind::Gitea | ForgeKind::Forgejo => Kind::Gitea,
    };
    let Repository { url, token, .. } = repository;
    bko_forge::Repository::open(kind, url, token, authorities, &guard).await.map_err(unavailable)
}

pub(crate) fn unavailable(trouble: Trouble) -> Unavailable {
    if trouble.is_rate_limit() {
        Unavailable::RateLimited(format!("rate limit: {trouble}"))
    } else if trouble.is_temporary {
        Unavailable::Away(trouble.to_string())
    } else {
        Unavailable::Missing(trouble.to_string())
    }
}

pub(crate) async fn checks(forge: &bko_forge::Repository, commit: &str) -> Result<Vec<Check>, Unavailable> {
    let progress = |state: State| match state {
        State::Pending => Progress::Pending,
        State::Success => Progress::Success,
        State::Failure => Progress::Failure,
        State::Cancelled => Progress::Cancelled,
    };
    // Our own status is pending while the commit waits, and must not hold back a skipped check.
    let all = forge.checks(commit, |name| !name.starts_with(&status_name(""))).await.map_err(unavailable)?;
    Ok(all.into_iter().map(|check| Check { name: check.name, state: progress(check.state) }).collect())
}

pub(crate) async fn set_status(forge: &bko_forge::Repository, notice: &Notice) -> Result<(), Unavailable> {
    let Notice { commit, name, state, description, url } = notice.clone();
    let state = match state {
        Progress::Pending => State::Pending,
        Progress::Success => State::Success,
        Progress::Failure => State::Failure,
        Progress::Cancelled => State::Cancelled,
    };
    let status = Status { name, state, description, url: url.unwrap_or_default() };
    if is_preview_status(&status.name) {
        return forge.set_advisory_status(&commit, &status).await.map_err(unavailable);
    }
    forge.set_status(&commit, &status).await.map_err(unavailable)
}
