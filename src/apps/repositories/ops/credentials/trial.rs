//! Asks a Git server or a registry whether it takes a credential. IO: up to three GETs.
//!
//! Tenants choose the address, so each request passes the guard, and of an answer only its status leaves this module.
//! The client of `bko_registry` is not used, since it follows a registry to wherever that points.

use std::time::Duration;

use bko_apps_core::credentials::{CredentialKind, Login};
use bko_base::printable;
use bko_runtime::http_client::{self, Proxy, USER_AGENT, causes, of_tls, read_bounded, tls};
use reqwest::header::{ACCEPT, CONTENT_TYPE, WWW_AUTHENTICATE};
use reqwest::redirect::{Attempt, Policy};
use reqwest::{Response, StatusCode, Url};
use serde_json::Value;

use super::guard::resolve;
use super::target::{Target, web_address};
use crate::ops::context::{Failure, Outcome, refused, usage};

const TIMEOUT: Duration = Duration::from_secs(20);
const REDIRECTS: usize = 3;
const LONGEST_GRANT: usize = 64 << 10;
/// A registry hides a manifest whose type is not named.
const MANIFESTS: &str = "application/vnd.oci.image.manifest.v1+json, application/vnd.oci.image.index.v1+json, \
    application/vnd.docker.distribution.manifest.v2+json, application/vnd.docker.distribution.manifest.list.v2+json, */*";

pub(super) struct Trial<'a> {
    pub(super) target: &'a Target,
    pub(super) login: &'a Login,
    pub(super) guard: bko_forge::Guard,
    /// In PEM, beside the public ones.
    pub(super) authorities: &'a str,
}

enum Authorization<'a> {
    Anonymous,
    Login,
    Bearer(&'a str),
}

impl Trial<'_> {
    /// Succeeds if the credential opens what is closed without it.
    pub(super) async fn run(&self) -> Outcome {
        let asked = async {
            let anonymous = self.get(&self.target.probe, Authorization::Anonymous).await?;
            match self.login.kind {
                CredentialKind::Git => self.git(&anonymous).await,
                CredentialKind::Registry => self.registry(&anonymous).await,
            }
        };
        let late = |_| refused(format!("{} did not respond within {} s", self.login.host(), TIMEOUT.as_secs()));
        tokio::time::timeout(TIMEOUT, Box::pin(asked)).await.map_err(late)?
    }

    async fn git(&self, anonymous: &Response) -> Outcome {
        if lists_references(anonymous) {
            let failure = usage("this repository is public, so it needs no token and cannot be used to verify one");
            return Err(failure.hint("specify a private repository on that server"));
        }
        let answer = self.get(&self.target.probe, Authorization::Login).await?;
        match answer.status() {
            _ if lists_references(&answer) => Ok(()),
            StatusCode::OK => Err(usage(format!("{} has no Git repository at that address", self.login.host()))),
            status => Err(self.refusal(status)),
        }
    }

    /// As `docker login` does it.
    async fn registry(&self, anonymous: &Response) -> Outcome {
        match anonymous.status() {
            StatusCode::UNAUTHORIZED => {}
            StatusCode::OK => {
                let why = "requires no login at that address, so the login cannot be verified";
                return Err(
                    usage(format!("{} {why}", self.login.host())).hint("specify a private image in that registry")
                );
            }
            status => return Err(self.refusal(status)),
        }
        let grant = match bearer_challenge(anonymous) {
            Some(challenge) => Some(self.grant(challenge).await?),
            None => None,
        };
        let authorization = grant.as_deref().map_or(Authorization::Login, Authorization::Bearer);
        match self.get(&self.target.probe, authorization).await?.status() {
            StatusCode::OK => Ok(()),
            status => Err(self.refusal(status)),
        }
    }

    /// A bearer token from the service that a registry's challenge names.
    async fn grant(&self, challenge: &str) -> Outcome<String> {
        let parameter = |name: &str| challenge.split_once(&format!("{name}=\""))?.1.split('"').next();
        let broken = |what: &str| refused(format!("the registry {} {what}", self.login.host()));
        let keeps_tls = |realm: &Url| realm.scheme() == "https" || self.target.probe.scheme() == "http";
        let realm = parameter("realm").and_then(web_address).filter(keeps_tls);
        let mut realm =
            realm.ok_or_else(|| broken("does not name a token service that can safely be sent a password"))?;
        let scope = self.target.repository.as_ref().map(|name| format!("repository:{name}:pull"));
        let query = [("service", parameter("service")), ("scope", scope.as_deref())];
        realm.query_pairs_mut().extend_pairs(query.iter().filter_map(|(name, value)| Some((*name, (*value)?))));
        let mut answer = self.get(&realm, Authorization::Login).await?;
        if answer.status() != StatusCode::OK {
            return Err(self.refusal(answer.status()));
        }
        let body = read_bounded(&mut answer, LONGEST_GRANT).await.map_err(|error| unreached(&realm, error))?;
        let body: Value = bko_base::json::from_slice(&body).unwrap_or_default();
        let token = ["token", "access_token"].iter().find_map(|name| body[name].as_str().filter(|it| !it.is_empty()));
        token.map(str::to_owned).ok_or_else(|| broken("has a token service that returned no token"))
    }

    async fn get(&self, url: &Url, authorization: Authorization<'_>) -> Outcome<Response> {
        let addresses = resolve(&self.guard, url).await?;
        // A proxy resolves the name again. Only TLS shows that it has reached the server that the guard has judged.
        let proxy = if url.scheme() == "https" { Proxy::FromEnvironment } else { Proxy::Never };
        let redirect = |attempt: Attempt<'_>| {
            let stays = attempt.previous().iter().all(|before| before.origin() == attempt.url().origin());
            if stays && attempt.previous().len() <= REDIRECTS { attempt.follow() } else { attempt.stop() }
        };
        let (agent, accepted) = match self.login.kind {
            // Some servers speak the protocol only to a client of this name.
            CredentialKind::Git => (format!("git/2 {USER_AGENT}"), "*/*"),
            CredentialKind::Registry => (USER_AGENT.into(), MANIFESTS),
        };
        let client = http_client::builder(tls::config(self.authorities.as_bytes())?, proxy)
            .resolve_to_addrs(url.host_str().unwrap_or_default(), &addresses)
            .redirect(Policy::custom(redirect))
            .user_agent(agent)
            .build()?;
        let request = client.get(url.clone()).header(ACCEPT, accepted);
        let request = match authorization {
            Authorization::Anonymous => request,
            Authorization::Login => request.basic_auth(&self.login.username, Some(&self.login.token)),
            Authorization::Bearer(token) => request.bearer_auth(token),
        };
        request.send().await.map_err(|error| unreached(url, error))
    }

    fn refusal(&self, status: StatusCode) -> Failure {
        let (what, hint) = match (status.as_u16(), self.login.kind) {
            (401 | 403, CredentialKind::Git) => (
                "rejected this token",
                "check that the token is complete, has not expired and can read the repository; some servers \
                     also require its username",
            ),
            (401 | 403, CredentialKind::Registry) => {
                ("rejected this login", "check the username and the token, and that they have permission to pull")
            }
            (404, CredentialKind::Git) => {
                ("has no such repository, or hides it from this token", "check the address and the token's permissions")
            }
            (404, CredentialKind::Registry) => (
                "has no such registry or image, or hides it from this login",
                "check the address, including the image's tag",
            ),
            (300..=399, _) => ("redirects to another server", "use the address that it redirects to"),
            _ => ("could not verify this credential", "check the address, or try again later"),
        };
        refused(format!("{} {what} ({status}), so nothing was stored", self.login.host())).hint(hint)
    }
}

fn bearer_challenge(answer: &Response) -> Option<&str> {
    let mut challenges = answer.headers().get_all(WWW_AUTHENTICATE).iter().filter_map(|value| value.to_str().ok());
    challenges.find(|challenge| challenge.to_ascii_lowercase().starts_with("bearer "))
}

fn lists_references(answer: &Response) -> bool {
    let kind = answer.headers().get(CONTENT_TYPE).map(|kind| kind.as_bytes()).unwrap_or_default();
    answer.status() == StatusCode::OK && kind.starts_with(b"application/x-git-upload-pack-advertisement")
}

fn unreached(url: &Url, error: reqwest::Error) -> Failure {
    let (host, error) = (url.authority(), error.without_url());
    let cause = printable::line(&causes(&error).last().unwrap_or(&error).to_string(), 200);
    let hint = match of_tls(&error) {
        Some(_) if cause.contains("certificate") => {
            "if the server uses a private certificate authority, ask an administrator to add it to the value \
                 registries.caBundle"
        }
        _ => "check the address, or try again later",
    };
    refused(format!("cannot reach {host}: {cause}")).hint(hint)
}
