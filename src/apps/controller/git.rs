//! Which commit a revision names, by Git's smart HTTP. IO: one GET.
//!
//! Tenants choose the URL, so nothing of an answer but a commit's hash leaves this module.

use std::time::Duration;

use bko_apps_core::api::Git;
use bko_apps_core::job;
use bko_apps_core::reconcile::Unavailable::{self, Away, Missing};
use bko_base::printable;
use bko_forge::{Guard, refs};
use bko_runtime::http_client::{self, USER_AGENT, of_tls, read_bounded, tls};
use reqwest::redirect::{Attempt, Policy};
use reqwest::{StatusCode, Url};

use crate::guarded::GuardedClients;

const TIMEOUT: Duration = Duration::from_secs(20);
const LARGEST: usize = 16 << 20;
const REDIRECTS: usize = 3;

/// Clients that never leave the origin to which they were given a token.
pub(crate) fn clients(authorities: &[u8], guard: Guard) -> anyhow::Result<GuardedClients> {
    let redirect = |attempt: Attempt<'_>| {
        let stays = attempt.previous().iter().all(|before| before.origin() == attempt.url().origin());
        if stays && attempt.previous().len() <= REDIRECTS { attempt.follow() } else { attempt.stop() }
    };
    let tls = tls::config(authorities)?;
    Ok(GuardedClients::new(guard, move |proxy| {
        // Some servers speak the protocol only to a client of this name.
        let builder = http_client::builder(tls.clone(), proxy).user_agent(format!("git/2 {USER_AGENT}"));
        builder.redirect(Policy::custom(redirect)).timeout(TIMEOUT)
    }))
}

pub(crate) async fn head(
    clients: &GuardedClients,
    git: &Git,
    username: Option<&str>,
    token: Option<&str>,
) -> Result<String, Unavailable> {
    let revision = git.revision.as_deref().filter(|text| !text.is_empty()).unwrap_or("HEAD");
    if refs::is_commit(revision.as_bytes()) {
        return Ok(revision.to_ascii_lowercase());
    }
    let url = Url::parse(&format!("{}/info/refs?service=git-upload-pack", git.url.trim_end_matches('/'))).ok();
    let url = url.filter(|url| matches!(url.scheme(), "https" | "http"));
    let url = url.ok_or_else(|| Missing("source.git.url: expected https://HOST/PATH".into()))?;
    let server = format!("the Git server \"{}\"", url.host_str().unwrap_or_default());
    let away = |error| unreached(&server, error);
    let mut request = clients.client(&url).await?.get(url);
    if let Some(token) = token {
        let username = username.map(str::trim).filter(|name| !name.is_empty());
        request = request.basic_auth(username.unwrap_or(job::GIT_USER), Some(token.trim()));
    }
    let mut answer = request.send().await.map_err(away)?;
    judge(&server, answer.status())?;
    let body = read_bounded(&mut answer, LARGEST).await.map_err(away)?;
    if body.len() > LARGEST {
        return Err(Missing(format!("{server} lists too many references: specify a full commit hash")));
    }
    let listed =
        refs::parse(&body).ok_or_else(|| Missing(format!("{server} has no repository at that path: check the URL")))?;
    refs::find(&listed, revision).ok_or_else(|| {
        let revision = printable::line(revision, 100);
        Missing(format!("the repository has no \"{revision}\": expected a branch, a tag or a full commit hash"))
    })
}

fn judge(server: &str, status: StatusCode) -> Result<(), Unavailable> {
    let fix = match status.as_u16() {
        200 => return Ok(()),
        408 | 429 | 500.. => return Err(Away(format!("{server} answered {status}"))),
        300..=399 => "use the URL that it redirects to",
        _ => {
            "check the URL; a private repository needs a token with read access: store one on the Deploy page \
                 or with `bko-install app credentials set git URL`, or fix the Secret of \
                 source.git.credentialsSecret"
        }
    };
    Err(Missing(format!("{server} answered {status}: {fix}")))
}

/// Waiting does not mend a certificate, so that fails the deploy.
fn unreached(server: &str, error: reqwest::Error) -> Unavailable {
    if of_tls(&error).is_some_and(|why| why.to_string().contains("certificate")) {
        let cure = "if the server uses a private CA, ask an administrator to add it to the value registries.caBundle";
        return Missing(format!("cannot verify the certificate of {server}: {}; {cure}", cause(error)));
    }
    Away(format!("cannot reach {server}: {}", cause(error)))
}

/// The innermost cause, which holds no URL.
fn cause(error: reqwest::Error) -> String {
    let error = anyhow::Error::new(error.without_url());
    printable::line(&error.root_cause().to_string(), 200)
}
