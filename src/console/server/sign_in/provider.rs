//! The client of an OpenID provider: discovery, and the code flow with PKCE. IO: HTTPS, and the secret's file.

mod claims;

use std::time::Duration;

use anyhow::Context as _;
use bko_api::{Outcome, Problem, Reason};
use bko_api_store::Identity;
use bko_base::printable::line;
use bko_identity_core::claims::Claims;
use bko_identity_core::keys::KeySet;
use bko_identity_core::token::Token;
use bko_identity_core::url::Issuer;
use bko_identity_core::verify;
use bko_runtime::http_client::{self, Proxy, causes, read_bounded, tls};
use reqwest::{Client, RequestBuilder, header};
use serde::{Deserialize, Serialize};
use tokio::sync::Mutex;
use tokio::time::Instant;
use url::{Url, form_urlencoded};

use super::browser::encode;
use super::keys::{Sealed, digest, secret};
use crate::settings::Oidc;

const TIMEOUT: Duration = Duration::from_secs(6);
/// Of an answer, in bytes.
const LONGEST: usize = 256 << 10;
/// So short that a provider that is down is noticed before anybody is sent there.
const DISCOVERY_KEPT: Duration = Duration::from_secs(2);

pub(super) struct Provider {
    pub(super) issuer: Issuer,
    settings: Oidc,
    redirect_uri: String,
    http: Client,
    discovered: Mutex<Option<(Instant, Outcome<Discovery>)>>,
}

/// A sign-in that is under way at the provider.
#[derive(Deserialize, Serialize)]
pub(super) struct Flow {
    pub(super) state: String,
    nonce: String,
    verifier: String,
    pub(super) next: String,
}

impl Sealed for Flow {
    const PURPOSE: &str = "oidc";
    const SECONDS: i64 = 15 * 60;
}

#[derive(Clone, Debug, Deserialize)]
struct Discovery {
    issuer: String,
    authorization_endpoint: String,
    token_endpoint: String,
    jwks_uri: String,
    userinfo_endpoint: Option<String>,
    end_session_endpoint: Option<String>,
    token_endpoint_auth_methods_supported: Option<Vec<String>>,
}

#[derive(Deserialize)]
struct Tokens {
    id_token: String,
    access_token: Option<String>,
}

impl Oidc {
    /// Reads the provider's discovery document and its keys, as a sign-in does. It does not try the client.
    ///
    /// # Errors
    /// When a sign-in would fail at one of them.
    pub async fn check(&self) -> Outcome<()> {
        let provider = Provider::new(self, "").map_err(|error| Problem::new(Reason::Invalid, format!("{error:#}")))?;
        let discovery = provider.discover().await?;
        https(&discovery.authorization_endpoint).and(https(&discovery.token_endpoint))?;
        provider.keys(&discovery).await.map(drop)
    }
}

impl Provider {
    /// It asks the provider nothing yet.
    pub(super) fn new(settings: &Oidc, console: &str) -> anyhow::Result<Self> {
        let tls = tls::config(settings.ca_bundle.as_bytes()).context("caBundle")?;
        let http = http_client::builder(tls, Proxy::FromEnvironment).user_agent(http_client::USER_AGENT);
        Ok(Self {
            issuer: settings.issuer.parse().context("issuer")?,
            settings: settings.clone(),
            redirect_uri: format!("{console}/auth/callback"),
            http: http.timeout(TIMEOUT).build()?,
            discovered: Mutex::default(),
        })
    }

    /// Where to send the browser, and what it has to bring back.
    pub(super) async fn begin(&self, next: String) -> Outcome<(Url, Flow)> {
        let mut url = https(&self.discover().await?.authorization_endpoint)?;
        let flow = Flow { state: secret()?, nonce: secret()?, verifier: secret()?, next };
        url.query_pairs_mut().extend_pairs([
            ("response_type", "code"),
            ("client_id", &self.settings.client_id),
            ("redirect_uri", &self.redirect_uri),
            ("scope", &scope(&self.settings.scopes)),
            ("state", &flow.state),
            ("nonce", &flow.nonce),
            ("code_challenge", &digest(&flow.verifier)),
            ("code_challenge_method", "S256"),
        ]);
        Ok((url, flow))
    }

    /// Who has come back with this code.
    pub(super) async fn finish(&self, flow: &Flow, code: &str, now: i64) -> Outcome<Identity> {
        let Oidc { client_id, groups_claim, .. } = &self.settings;
        let discovery = self.discover().await?;
        let tokens = self.redeem(&discovery, flow, code).await?;
        // Sign-ins are rare, so the keys are read for each, and a new key is never missed.
        let keys = self.keys(&discovery).await?;
        let refused = |why: String| Problem::new(Reason::Forbidden, why);
        let invalid = |why| refused(format!("the identity provider's ID token was rejected: {why}"));
        let token = Token::parse(&tokens.id_token).map_err(invalid)?;
        let token = verify(&token, &self.issuer, client_id, &keys, now).map_err(invalid)?;
        if !claims::is_for(token, client_id, &flow.nonce) {
            return Err(refused("the identity provider's ID token belongs to another sign-in".into()));
        }
        let userinfo = match (&discovery.userinfo_endpoint, &tokens.access_token) {
            (Some(url), Some(access)) if claims::is_incomplete(token, groups_claim) => {
                let asked = self.userinfo(url, access).await;
                Some(asked.map_err(|problem| claims::without_userinfo(problem, token, groups_claim))?)
            }
            _ => None,
        };
        claims::identity(token, userinfo.as_ref(), groups_claim)
    }

    /// The page that ends a browser's session at the provider, if that answers and has one.
    pub(super) async fn sign_out_page(&self) -> Option<Url> {
        sign_out_page(&self.discover().await.ok()?, &self.settings.client_id)
    }

    async fn keys(&self, discovery: &Discovery) -> Outcome<KeySet> {
        let keys = fetch("keys", self.http.get(https(&discovery.jwks_uri)?)).await?;
        KeySet::parse(&keys).map_err(|error| unusable("keys", error))
    }

    async fn userinfo(&self, url: &str, access_token: &str) -> Outcome<Claims> {
        let body = fetch("userinfo", self.http.get(https(url)?).bearer_auth(access_token)).await?;
        Claims::parse(&body).ok_or_else(|| unusable("userinfo", "expected a JSON object"))
    }

    async fn redeem(&self, discovery: &Discovery, flow: &Flow, code: &str) -> Outcome<Tokens> {
        let (client, secret) = (self.settings.client_id.as_str(), self.client_secret().await?);
        let mut request = self.http.post(https(&discovery.token_endpoint)?);
        let mut form = vec![
            ("grant_type", "authorization_code"),
            ("code", code),
            ("redirect_uri", &self.redirect_uri),
            ("code_verifier", &flow.verifier),
        ];
        let methods = discovery.token_endpoint_auth_methods_supported.as_ref();
        // Not every provider decodes these, so a tilde stays as it is.
        let escaped =
            |text: &str| String::from_iter(form_urlencoded::byte_serialize(text.as_bytes())).replace("%7E", "~");
        match &secret {
            Some(secret) if methods.is_none_or(|all| all.iter().any(|it| it == "client_secret_basic")) => {
                request = request.basic_auth(escaped(client), Some(escaped(secret)));
            }
            Some(secret) => form.extend([("client_id", client), ("client_secret", secret)]),
            None => form.push(("client_id", client)),
        }
        let request = request.header(header::CONTENT_TYPE, "application/x-www-form-urlencoded").body(encode(&form));
        bko_base::json::from_slice(&fetch("tokens", request).await?)
            .map_err(|_| unusable("tokens", "the response has no id_token"))
    }

    /// It is read each time, so a new one needs no restart.
    async fn client_secret(&self) -> Outcome<Option<String>> {
        let Some(path) = &self.settings.client_secret_file else { return Ok(None) };
        let text = tokio::fs::read_to_string(path).await.map_err(|error| {
            Problem::new(Reason::Unavailable, format!("cannot read the OpenID client secret: {error}"))
                .hint("check the Secret that is set in console.oidc.clientSecret")
        })?;
        Ok(Some(text.trim().to_owned()))
    }

    /// One request at a time, however many visitors ask.
    #[expect(clippy::disallowed_methods, reason = "shell: the document has an age")]
    async fn discover(&self) -> Outcome<Discovery> {
        let mut kept = self.discovered.lock().await;
        if let Some((_, found)) = kept.as_ref().filter(|(at, _)| at.elapsed() < DISCOVERY_KEPT) {
            return found.clone();
        }
        let request = self.http.get(format!("{}/.well-known/openid-configuration", self.issuer));
        let found = fetch("discovery document", request).await.and_then(|body| discovery(&self.issuer, &body));
        *kept = Some((Instant::now(), found.clone()));
        found
    }
}

fn discovery(issuer: &Issuer, body: &[u8]) -> Outcome<Discovery> {
    let found: Discovery = bko_base::json::from_slice(body).map_err(|error| unusable("discovery document", error))?;
    if !issuer.is(&found.issuer) {
        let other = unusable("discovery document", format!("it belongs to the issuer {:?}", found.issuer));
        return Err(other.hint("set console.oidc.issuer to exactly that value"));
    }
    Ok(found)
}

/// It names no way back, since a provider refuses one that is not registered.
fn sign_out_page(discovery: &Discovery, client: &str) -> Option<Url> {
    let mut url = https(discovery.end_session_endpoint.as_ref()?).ok()?;
    url.query_pairs_mut().append_pair("client_id", client);
    Some(url)
}

/// What a sign-in needs, and what the settings add.
fn scope(configured: &[String]) -> String {
    let mut scopes = if configured.is_empty() { vec!["profile"] } else { Vec::new() };
    scopes.extend(configured.iter().map(String::as_str).filter(|scope| !["openid", "email"].contains(scope)));
    [vec!["openid", "email"], scopes].concat().join(" ")
}

fn https(endpoint: &str) -> Outcome<Url> {
    let url = Url::parse(endpoint).ok().filter(|url| url.scheme() == "https");
    url.ok_or_else(|| unusable("discovery document", format!("{endpoint:?} is not an https URL")))
}

async fn fetch(what: &str, request: RequestBuilder) -> Outcome<Vec<u8>> {
    let away = |error: reqwest::Error| {
        let cause = causes(&error).last().map(ToString::to_string).unwrap_or_default();
        Problem::new(Reason::Unavailable, format!("the identity provider does not respond: {}", line(&cause, 200)))
            .hint("try again later")
    };
    let mut answer = request.header(header::ACCEPT, "application/json").send().await.map_err(away)?;
    let body = read_bounded(&mut answer, LONGEST).await.map_err(away)?;
    if !answer.status().is_success() {
        // The description may quote a code or a secret.
        let error = Claims::parse(&body).and_then(|said| Some(format!(" ({})", said.text("error")?)));
        return Err(unusable(what, format!("it responded with {}{}", answer.status(), error.unwrap_or_default())));
    }
    if body.len() > LONGEST {
        return Err(unusable(what, format!("the response is larger than {LONGEST} bytes")));
    }
    Ok(body)
}

fn unusable(what: &str, why: impl ToString) -> Problem {
    Problem::new(Reason::Unavailable, format!("cannot get the provider's {what}: {}", line(&why.to_string(), 300)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_document_of_another_issuer_and_a_plain_endpoint_are_refused() {
        let body = br#"{"issuer": "https://id.test/", "authorization_endpoint": "https://id.test/a?p=1",
            "token_endpoint": "http://id.test/t", "jwks_uri": "https://id.test/k"}"#;
        let found = discovery(&"https://id.test".parse().unwrap(), body).unwrap();
        assert!(https(&found.authorization_endpoint).is_ok() && https(&found.token_endpoint).is_err());
        let other = discovery(&"https://id.test/realm".parse().unwrap(), body).unwrap_err();
        assert!(other.error.ends_with(r#"it belongs to the issuer "https://id.test/""#), "{other}");
    }

    #[test]
    fn only_a_page_with_https_is_offered_to_sign_out_at_the_provider() {
        let page = |endpoint: Option<&str>| {
            let document = serde_json::json!({
                "issuer": "", "authorization_endpoint": "", "token_endpoint": "", "jwks_uri": "",
                "end_session_endpoint": endpoint,
            });
            sign_out_page(&bko_base::json::from_value(&document).unwrap(), "a&b").map(String::from)
        };
        assert_eq!(page(Some("https://id.test/out?p=1")).unwrap(), "https://id.test/out?p=1&client_id=a%26b");
        assert_eq!([None, Some("http://id.test/out"), Some("javascript:0")].map(page), [None, None, None]);
    }

    #[test]
    fn the_scopes_always_ask_for_an_id_token_and_an_address() {
        assert_eq!(scope(&[]), "openid email profile");
        assert_eq!(scope(&["groups".into(), "openid".into()]), "openid email groups");
    }
}
