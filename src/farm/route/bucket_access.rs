//! Gets each project temporary credentials for its own folders of the cold cache, so that no daemon needs the bucket's
//! key.
//!
//! In: the bucket's key and a project. Out: a [`Scope`]. IO: three requests to the S3 server and its STS, about once an
//! hour for each project that builds.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bko_base::clock::Clock;
use bko_farm_core::cold_cache::expiry::error_code;
use bko_farm_core::cold_cache::scope::{self, BucketKey, Scope};
use bko_farm_core::cold_cache::signature::{Request, Signer, form};
use bko_farm_core::config::S3;
use bko_farm_core::key::ProjectKey;
use bko_farm_core::provisioner::Provisioner;
use bko_farm_core::settings::Settings;
use bko_runtime::http_client::{Http, tls};
use bko_runtime::lock;
use http::{HeaderMap, HeaderName, Method, StatusCode, Uri};
use jiff::Timestamp;
use tokio::time::timeout;

/// How long a route waits for credentials.
const ISSUE_TIMEOUT: Duration = Duration::from_secs(10);
/// For how long a project's builds go without the cold cache after a failure.
const RETRY_INTERVAL: Duration = Duration::from_secs(30);

/// Why a project gets no credentials.
#[derive(Debug, thiserror::Error)]
pub enum IssueError {
    /// The same request may succeed later, or from another network.
    #[error("{0}")]
    Unavailable(String),
    /// The server does not accept the bucket's key.
    #[error("the S3 server does not let its key list the bucket: {0}")]
    KeyRefused(String),
    /// The server has no STS, or the key may not use it.
    #[error("the S3 server issues no temporary credentials: {0}")]
    Unsupported(String),
    /// The credentials open more than was asked for.
    #[error("the S3 server does not limit temporary credentials to their session policy")]
    Unlimited,
}

/// Issues credentials for one bucket.
#[derive(Debug)]
pub struct Issuer {
    s3: S3,
    http: Http,
    clock: Clock,
    max_build: Duration,
    /// The last result for each project, and until when it is used.
    issued: Mutex<HashMap<String, (Option<Scope>, Timestamp)>>,
}

impl Issuer {
    /// `None` without a bucket, or if daemons share its key. `authorities` are trusted beside the public ones.
    pub fn new(settings: &Settings, authorities: &[u8]) -> Option<Self> {
        let s3 = settings.cold_cache.clone().filter(|s3| !s3.shared_key)?;
        let tls = tls::config(authorities).unwrap_or_else(|error| {
            tracing::error!(%error, "the CA of the S3 server is ignored");
            tls::trusting(tls::public_roots()).with_no_client_auth()
        });
        let (http, clock) = (Http::new(Arc::new(tls), None), settings.clock.clone());
        Some(Self { s3, http, clock, max_build: settings.max_build, issued: Mutex::default() })
    }

    /// Credentials that outlast a build which starts now. A failure is logged, and costs the build only its cold cache.
    pub(super) async fn scope(&self, project: &ProjectKey, provisioner: &dyn Provisioner) -> Option<Scope> {
        let now = self.clock.now();
        let known = lock(&self.issued).get(project.as_str()).cloned();
        if let Some((scope, _)) = known.filter(|(_, until)| now < *until) {
            return scope;
        }
        let issued = match timeout(ISSUE_TIMEOUT, provisioner.bucket_key()).await {
            Ok(Ok(key)) => self.issue(&key, project).await,
            Ok(Err(why)) => Err(IssueError::Unavailable(why)),
            Err(_) => Err(IssueError::Unavailable("cannot read the bucket's key in time".to_owned())),
        };
        let (scope, until) = match issued {
            Ok((scope, expires)) => (Some(scope), expires.checked_sub(self.max_build)),
            Err(error) => {
                let hint = "see docs/farm/caches.md#the-cold-cache-in-s3";
                tracing::error!(project.key = project.as_str(), %error, hint, "this build gets no cold cache");
                (None, self.clock.now().checked_add(RETRY_INTERVAL))
            }
        };
        let mut issued = lock(&self.issued);
        issued.retain(|_, (_, until)| now < *until);
        issued.insert(project.to_string(), (scope.clone(), until.unwrap_or(now)));
        scope
    }

    /// New credentials, and when they expire.
    ///
    /// # Errors
    /// See [`IssueError`].
    pub async fn issue(&self, key: &BucketKey, project: &ProjectKey) -> Result<(Scope, Timestamp), IssueError> {
        let issue = async {
            let (status, listing) = self.list(key, &scope::unprefixed_manifests(project)).await?;
            if !status.is_success() {
                return Err(IssueError::KeyRefused(refusal(status, &listing)));
            }
            let import_unprefixed = listing.contains("<Contents>");
            let (url, body) = scope::request(&self.s3, project, import_unprefixed, self.max_build);
            let (status, answer) = self.send(key, "sts", &url, &body).await?;
            let issued = Scope::parse(&answer, project, import_unprefixed);
            let (scope, expires) = issued.ok_or_else(|| IssueError::Unsupported(refusal(status, &answer)))?;
            // A server that ignores the policy would give every build the whole bucket.
            let (status, _) = self.list(&scope.key(), "blobs/").await?;
            if status.is_success() { Err(IssueError::Unlimited) } else { Ok((scope, expires)) }
        };
        let late = |_| IssueError::Unavailable("the S3 server did not respond in time".to_owned());
        timeout(ISSUE_TIMEOUT, issue).await.map_err(late)?
    }

    async fn list(&self, key: &BucketKey, prefix: &str) -> Result<(StatusCode, String), IssueError> {
        let query = form(&[("list-type", "2"), ("max-keys", "1"), ("prefix", prefix)]);
        self.send(key, "s3", &format!("{}?{query}", scope::bucket_url(&self.s3)), "").await
    }

    /// Sends a signed `GET`, or a `POST` if there is a form.
    async fn send(
        &self,
        key: &BucketKey,
        service: &str,
        url: &str,
        body: &str,
    ) -> Result<(StatusCode, String), IssueError> {
        let failed = |why: String| IssueError::Unavailable(format!("request to {url} failed: {why}"));
        let uri = url.parse::<Uri>().map_err(|error| failed(error.to_string()))?;
        let method = if body.is_empty() { Method::GET } else { Method::POST };
        let mut headers = BTreeMap::from([("host", uri.authority().map(ToString::to_string).unwrap_or_default())]);
        headers.extend((!body.is_empty()).then(|| ("content-type", "application/x-www-form-urlencoded".to_owned())));
        headers.extend((!key.session_token.is_empty()).then(|| ("x-amz-security-token", key.session_token.clone())));
        let (path, query) = (uri.path(), uri.query().unwrap_or_default());
        let signer = Signer { key_id: &key.id, secret: &key.secret, region: &self.s3.region };
        signer.sign(Request { service, method: method.as_str(), path, query, body }, &mut headers, self.clock.now());
        let header = |(name, value): (&'static str, String)| Some((HeaderName::from_static(name), value.parse().ok()?));
        let headers: HeaderMap = headers.into_iter().filter_map(header).collect();

        let response = self.http.send(method, &uri, headers, body.into()).await;
        let response = response.map_err(|error| failed(error.to_string()))?;
        let (status, text) = (response.status, String::from_utf8_lossy(&response.body).into_owned());
        let is_outage = status.is_server_error() && status != StatusCode::NOT_IMPLEMENTED;
        if is_outage || status == StatusCode::TOO_MANY_REQUESTS {
            return Err(failed(refusal(status, &text)));
        }
        Ok((status, text))
    }
}

/// Only the status and the code, because the rest of an answer may repeat credentials.
fn refusal(status: StatusCode, body: &str) -> String {
    format!("{} {}", status.as_u16(), error_code(body).unwrap_or_default()).trim_end().to_owned()
}

#[cfg(test)]
mod tests {
    use axum::routing::{get, post};

    use super::*;

    const SESSION: &str = "<R><AccessKeyId>a</AccessKeyId><SecretAccessKey>b</SecretAccessKey>\
        <SessionToken>c</SessionToken><Expiration>2099-01-01T00:00:00Z</Expiration></R>";

    /// No real server at hand has these faults. This one lets every key list the bucket.
    #[tokio::test]
    async fn a_server_without_sts_or_without_session_policies_gives_no_credentials() {
        for (status, answer, want) in [
            (
                StatusCode::NOT_IMPLEMENTED,
                "<Error><Code>NotImplemented</Code></Error>",
                "credentials: 501 NotImplemented",
            ),
            (StatusCode::OK, SESSION, "does not limit temporary credentials"),
        ] {
            let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
            let file = format!("s3: {{bucket: cold, endpoint: 'http://{}'}}", listener.local_addr().unwrap());
            let routes = axum::Router::new().route("/cold", get(async || "<ListBucketResult/>"));
            let routes = routes.route("/", post(move || std::future::ready((status, answer))));
            tokio::spawn(axum::serve(listener, routes).into_future());

            let issuer = Issuer::new(&Settings::from(&file.parse().unwrap()), b"").unwrap();
            let key = BucketKey::from_variables(|_| Some("x".to_owned())).unwrap();
            let error = issuer.issue(&key, &"p1".parse().unwrap()).await.unwrap_err().to_string();
            assert!(error.contains(want), "{error}");
        }
    }
}
