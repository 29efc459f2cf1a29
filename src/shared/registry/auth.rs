//! Answers a registry's challenge with basic credentials or a scoped bearer token. IO: the token service.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bko_runtime::lock;
use reqwest::header::{AUTHORIZATION, CONTENT_TYPE, HeaderMap, WWW_AUTHENTICATE};
use serde_json::Value;
use url::{Url, form_urlencoded};

use crate::credentials::Login;
use crate::transport::{Open, Request, STALLED};
use crate::{Client, Credentials, Error, Repository};

/// What one user has been granted. It is never shared between credentials.
#[derive(Default)]
pub(crate) struct Session {
    credentials: Credentials,
    /// `Authorization` by repository, and by whether it allows a push.
    granted: Mutex<BTreeMap<(Repository, bool), String>>,
    /// Everything secret that was sent, so that an answer that quotes it can be scrubbed.
    secrets: Mutex<BTreeSet<String>>,
    /// Concurrent requests share one login.
    logging_in: tokio::sync::Mutex<()>,
}

impl Session {
    pub(crate) fn new(credentials: Credentials) -> Self {
        Self { credentials, ..Self::default() }
    }

    pub(crate) fn granted(&self, request: &Request<'_>) -> Option<String> {
        let granted = lock(&self.granted);
        [request.push, true].iter().find_map(|push| granted.get(&(request.repository.clone(), *push))).cloned()
    }

    pub(crate) fn scrub(&self, text: String) -> String {
        lock(&self.secrets).iter().filter(|secret| !secret.is_empty()).fold(text, |text, s| text.replace(s, "…"))
    }

    fn secret<'a>(&self, text: &'a str) -> &'a str {
        lock(&self.secrets).insert(text.to_owned());
        text
    }

    fn basic(&self, user: &str, password: &str) -> String {
        format!("Basic {}", self.secret(&BASE64_STANDARD.encode(format!("{user}:{}", self.secret(password)))))
    }
}

/// What `WWW-Authenticate` asks for.
pub(crate) enum Challenge {
    Basic,
    Bearer(BTreeMap<String, String>),
}

impl Challenge {
    /// The challenge of a 401, or of a 403 that a wider scope would mend.
    pub(crate) fn of(status: u16, headers: &HeaderMap) -> Option<Self> {
        let values = headers.get_all(WWW_AUTHENTICATE).iter().filter_map(|value| value.to_str().ok());
        let all: Vec<_> = values.filter_map(|value| http_auth::parse_challenges(value).ok()).flatten().collect();
        let named = |scheme| all.iter().find(|challenge| challenge.scheme.eq_ignore_ascii_case(scheme));
        let Some(bearer) = named("bearer") else {
            return named("basic").filter(|_| status == 401).map(|_| Self::Basic);
        };
        let parameters: BTreeMap<_, _> =
            bearer.params.iter().map(|(name, value)| (name.to_ascii_lowercase(), value.to_unescaped())).collect();
        let narrow = parameters.get("error").is_some_and(|error| error == "insufficient_scope");
        (status == 401 || (status == 403 && narrow)).then_some(Self::Bearer(parameters))
    }
}

/// A login that was tried.
#[derive(Default)]
pub(crate) struct Attempt {
    /// Why it was anonymous. A broken helper matters only where the repository is not public.
    pub(crate) broken: Option<Error>,
}

impl Client {
    /// Replaces the grant that was `refused`, unless a concurrent request has done so.
    pub(crate) async fn log_in(
        &self,
        request: &Request<'_>,
        challenge: &Challenge,
        refused: Option<&str>,
    ) -> Result<Attempt, Error> {
        let session = &self.session;
        let _alone = session.logging_in.lock().await;
        if session.granted(request).as_deref() != refused {
            return Ok(Attempt::default());
        }
        let (login, broken) = match session.credentials.find(request.repository).await {
            Ok(login) => (login, None),
            Err(error) => (Login::Anonymous, Some(error)),
        };
        let grant = match (challenge, &login) {
            (Challenge::Basic, Login::Password(user, password)) => session.basic(user, password),
            (Challenge::Basic, _) => return Ok(Attempt { broken }),
            (Challenge::Bearer(parameters), _) => match self.token(request, parameters, &login).await {
                Ok(token) => format!("Bearer {}", session.secret(&token)),
                Err(error) => return Err(broken.filter(|_| !error.is_brief()).unwrap_or(error)),
            },
        };
        lock(&session.granted).insert((request.repository.clone(), request.push), grant);
        Ok(Attempt { broken })
    }

    async fn token(
        &self,
        request: &Request<'_>,
        parameters: &BTreeMap<String, String>,
        login: &Login,
    ) -> Result<String, Error> {
        let realm = parameters.get("realm").and_then(|realm| Url::parse(realm).ok());
        let realm = realm.ok_or_else(|| request.protocol("the registry's challenge names no token service"))?;
        self.may_follow(request, &realm)?;
        let own =
            format!("repository:{}:{}", request.repository.path(), if request.push { "pull,push" } else { "pull" });
        let asked = parameters.get("scope").into_iter().flat_map(|scopes| scopes.split_whitespace());
        let scopes: BTreeSet<&str> = asked.chain([own.as_str()]).collect();
        let mut scopes = Vec::from_iter(scopes.into_iter().map(str::to_owned));
        // A query repeats the name. OAuth's form has it once, with a list.
        if matches!(login, Login::Identity(_)) {
            scopes = vec![scopes.join(" ")];
        }
        let mut pairs: Vec<_> = scopes.iter().map(|scope| ("scope", scope.as_str())).collect();
        pairs.extend(parameters.get("service").map(|service| ("service", service.as_str())));
        let http = self.http(&realm).await?;
        let sent = self.token_request(&http, &realm, pairs, login).timeout(STALLED).send().await;
        let open = Open::new(sent.map_err(|error| Error::network(realm.authority(), error))?, None);
        match open.response.status().as_u16() {
            200 => {}
            // It must not pass for the registry's word that a tag is free, or that there is no signature.
            404 => return Err(request.protocol("the registry's token service answered 404")),
            _ => return Err(self.refusal(request, open).await),
        }
        let answer: Value =
            bko_base::json::from_slice(&open.body(1 << 20).await?.unwrap_or_default()).unwrap_or_default();
        let token = ["token", "access_token"].iter().find_map(|name| answer[name].as_str().filter(|t| !t.is_empty()));
        token.map(str::to_owned).ok_or_else(|| request.protocol("the registry's token service returned no token"))
    }

    fn token_request<'a>(
        &self,
        http: &reqwest::Client,
        realm: &Url,
        mut pairs: Vec<(&str, &'a str)>,
        login: &'a Login,
    ) -> reqwest::RequestBuilder {
        let mut query = realm.clone();
        query.query_pairs_mut().extend_pairs(&pairs);
        match login {
            Login::Anonymous => http.get(query),
            Login::Password(user, password) => {
                http.get(query).header(AUTHORIZATION, self.session.basic(user, password))
            }
            Login::Identity(token) => {
                pairs.extend([("grant_type", "refresh_token"), ("client_id", "bko-install")]);
                pairs.push(("refresh_token", self.session.secret(token)));
                let form = form_urlencoded::Serializer::new(String::new()).extend_pairs(&pairs).finish();
                http.post(realm.clone()).header(CONTENT_TYPE, "application/x-www-form-urlencoded").body(form)
            }
        }
    }
}
