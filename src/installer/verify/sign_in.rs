//! Checks that people can sign in: a temporary person without a role signs in over HTTP, and uses its session.
//!
//! It sends no `User-Agent`, so a console of another release answers it too.
//! IO: the console's settings and database by kubeconfig, requests to the console, and randomness.

use std::net::SocketAddr;
use std::time::Duration;

use bko_api_client::Forward;
use bko_api_store::TestPerson;
use bko_base::error::{Code, Failure, failed, refused};
use bko_base::printable;
use bko_runtime::http_client::{self, Proxy, tls};
use http::{StatusCode, header};
use k8s_openapi::api::core::v1::ConfigMap;
use reqwest::{RequestBuilder, Url};
use serde_json::{Value, json};

use super::trial::{Trial, now};
use super::{Outcome, api, web};
use crate::console::tunnel::{self, Reached};

const SETTINGS: &str = "/api/v1/namespaces/bko-console/configmaps/console";
/// How long a console may take to reach its database, and the edge to learn of a new pod.
const RETRY_TIMEOUT: Duration = Duration::from_secs(30);
const RETRY_INTERVAL: Duration = Duration::from_secs(2);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const MAX_RESPONSE_BYTES: usize = 64 << 10;
const MAX_CAUSE_LENGTH: usize = 200;

/// The way to the console.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Route {
    /// Through the API server, which needs no DNS, edge or certificate.
    PortForward,
    /// The address that people use.
    PublicAddress,
}

/// Returns what has worked, or `None` if there is nothing to check on this route. Errors begin with "signing in".
pub(crate) async fn check(cluster: &kube::Client, route: Route) -> Outcome<Option<String>> {
    match Check::prepare(cluster, &[]).await.map_err(described)? {
        Ok(check) if route == Route::PortForward || check.public.is_some() => check.run(route).await.map(Some),
        _ => Ok(None),
    }
}

/// The step `sign-in`, which follows the step `console`.
pub(super) async fn verify(trial: &Trial<'_>) {
    if !trial.tries("console") {
        return;
    }
    match Check::prepare(&trial.client, &trial.args.dns_server).await {
        Ok(Err(why)) => trial.skip("sign-in", &why, None),
        Ok(Ok(check)) if check.public.is_some() && !trial.needs("sign-in", &["console"]) => {}
        Ok(Ok(check)) => {
            let route = if check.public.is_some() { Route::PublicAddress } else { Route::PortForward };
            trial.step("sign-in", &[], check.run(route)).await;
        }
        Err(failure) => {
            trial.step("sign-in", &[], async { Err(described(failure)) }).await;
        }
    }
}

fn described(failure: Failure) -> Failure {
    let problem = failure.into_problem();
    let hint = problem.hint.unwrap_or_else(|| "see `kubectl -n bko-console logs deployment/console`".into());
    failed(format!("signing in to the console fails: {}", problem.error)).hint(hint)
}

/// A console at which people should be able to sign in.
struct Check<'a> {
    cluster: &'a kube::Client,
    dns_servers: &'a [SocketAddr],
    reached: Reached,
    public: Option<Url>,
    has_passwords: bool,
    has_provider: bool,
}

impl<'a> Check<'a> {
    /// The inner error says why there is nothing to check.
    async fn prepare(cluster: &'a kube::Client, dns_servers: &'a [SocketAddr]) -> Outcome<Result<Self, String>> {
        let Some(secret) = tunnel::mounted(cluster).await? else {
            return Ok(Err("the console has no database".into()));
        };
        let map = api::get(cluster, SETTINGS).await?.object::<ConfigMap>()?;
        let text = map.and_then(|map| map.data?.remove("settings.json")).unwrap_or_default();
        // A later release may have settings that this one does not know.
        let settings: Value = serde_json::from_str(&text).unwrap_or_default();
        let (has_passwords, has_provider) = (settings["passwords"] == true, !settings["oidc"].is_null());
        if !has_passwords && !has_provider {
            return Ok(Err("neither console.passwords nor console.oidc is set".into()));
        }
        let reached = tunnel::reach(cluster, &secret).await?;
        if reached.is_managed()
            && let Err(problem) = reached.database.version().await
        {
            return Ok(Err(format!("from this machine, {}", problem.error)));
        }
        let public = settings["url"].as_str().and_then(|url| Url::parse(url).ok());
        Ok(Ok(Self { cluster, dns_servers, reached, public, has_passwords, has_provider }))
    }

    async fn run(&self, route: Route) -> Outcome<String> {
        self.with_test_person(route).await.map_err(described)
    }

    async fn with_test_person(&self, route: Route) -> Outcome<String> {
        let (database, password) = (&self.reached.database, random_password()?);
        let hash = if self.has_passwords { Some(bko_api_server::hash_password(&password).await?) } else { None };
        let (person, start) = (database.add_test_person(hash.as_deref()).await?, now());
        let result = loop {
            match self.attempt(route, &person, &password).await {
                // A password that was refused is not tried again, since each refusal counts against this address.
                Err(failure) if failure.code != Code::Refused && start.elapsed() < RETRY_TIMEOUT => {}
                result => break result,
            }
            tokio::time::sleep(RETRY_INTERVAL).await;
        };
        let removed = database.remove_test_person(&person).await;
        let place = result?;
        removed?;
        Ok(format!("a temporary person has signed in {place}"))
    }

    /// Returns where the person has signed in.
    async fn attempt(&self, route: Route, person: &TestPerson, password: &str) -> Outcome<String> {
        if let (Route::PublicAddress, Some(url)) = (route, &self.public) {
            let authority = web::platform_authority(self.cluster).await?;
            let (http, _) = web::client_for(url, self.dns_servers, &authority).await?;
            let browser = Browser { http, origin: url.origin().ascii_serialization() };
            browser.sign_in(person, password, self.has_provider).await?;
            return Ok(format!("at {}", browser.origin));
        }
        let forward = Forward::open(self.cluster.clone(), Some(0)).await?;
        let http = http_client::builder(tls::config(&[])?, Proxy::Never).timeout(REQUEST_TIMEOUT).build()?;
        let browser = Browser { http, origin: forward.url()? };
        forward.during(browser.sign_in(person, password, self.has_provider)).await?;
        Ok("through a port forward".into())
    }
}

#[expect(clippy::disallowed_methods, reason = "the password must not be guessed")]
fn random_password() -> Outcome<String> {
    let mut bytes = [0; 32];
    getrandom::fill(&mut bytes)?;
    Ok(hex::encode(bytes))
}

/// Sends the requests of a person's browser.
struct Browser {
    http: reqwest::Client,
    origin: String,
}

/// A response with the expected status.
struct Reply {
    /// The cookies that it sets, as the value of a `Cookie` header.
    cookies: String,
    /// Null unless the body is JSON.
    json: Value,
}

impl Browser {
    async fn sign_in(&self, person: &TestPerson, password: &str, has_provider: bool) -> Outcome {
        send("the sign-in page", self.get("/auth/signin"), StatusCode::OK).await?;
        if has_provider {
            send("the redirect to the provider", self.get("/auth/oidc"), StatusCode::SEE_OTHER).await?;
        }
        let cookies = match &person.session {
            // The cookie's name has no prefix over plain HTTP.
            Some(session) => format!("__Host-shpyrd_session={session}; shpyrd_session={session}"),
            None => {
                let form = self.form("/auth/signin", format!("email={}&password={password}", person.email));
                send("the password form", form, StatusCode::SEE_OTHER).await?.cookies
            }
        };
        let me =
            send("the session's first request", self.get("/api/me").header(header::COOKIE, &cookies), StatusCode::OK);
        if me.await?.json["email"] != person.email.as_str() {
            return Err(failed("the session does not belong to the person who signed in"));
        }
        if person.session.is_some() { self.sign_in_command_line(&cookies).await } else { Ok(()) }
    }

    /// Without passwords, this is the one way to make the console start a session without an account at the provider.
    async fn sign_in_command_line(&self, cookies: &str) -> Outcome {
        let start = self.post("/api/cli/device").json(&json!({"name": "sign-in check"}));
        let codes = send("the request for a command line's code", start, StatusCode::OK).await?.json;
        let approval = format!("decision=approve&code={}", codes["userCode"].as_str().unwrap_or_default());
        let approve = self.form("/auth/device", approval).header(header::COOKIE, cookies);
        send("the confirmation of that code", approve, StatusCode::OK).await?;
        let poll = self.post("/api/cli/device/token").json(&json!({"deviceCode": codes["deviceCode"]}));
        let polled = send("the request for a command line's session", poll, StatusCode::OK).await?.json;
        if polled["status"] == "approved" { Ok(()) } else { Err(failed("a confirmed command line gets no session")) }
    }

    fn get(&self, path: &str) -> RequestBuilder {
        self.http.get(format!("{}{path}", self.origin))
    }

    fn post(&self, path: &str) -> RequestBuilder {
        self.http.post(format!("{}{path}", self.origin))
    }

    fn form(&self, path: &str, fields: String) -> RequestBuilder {
        let request = self.post(path).header(header::ORIGIN, &self.origin);
        request.header(header::CONTENT_TYPE, "application/x-www-form-urlencoded").body(fields)
    }
}

async fn send(what: &str, request: RequestBuilder, expected: StatusCode) -> Outcome<Reply> {
    let unanswered = |error: reqwest::Error| {
        let why = http_client::causes(&error).last().map(ToString::to_string).unwrap_or_default();
        failed(format!("{what} gets no response: {why}"))
    };
    let mut response = request.send().await.map_err(unanswered)?;
    let body = http_client::read_bounded(&mut response, MAX_RESPONSE_BYTES).await.map_err(unanswered)?;
    let (status, body) = (response.status(), String::from_utf8_lossy(&body));
    let json: Value = serde_json::from_str(&body).unwrap_or_default();
    if status == expected || (expected.is_success() && status.is_success()) {
        let lines = response.headers().get_all(header::SET_COOKIE).iter();
        let cookies = Vec::from_iter(lines.filter_map(|line| line.to_str().ok()?.split(';').next())).join("; ");
        return Ok(Reply { cookies, json });
    }
    let alert = || body.split_once("role=\"alert\">")?.1.split('<').next();
    let cause = json["error"].as_str().or_else(alert).map(|text| printable::line(text, MAX_CAUSE_LENGTH));
    let cause = cause.map(|text| format!(": {text}")).unwrap_or_default();
    let message = format!("{what} gets {status} from {}{cause}", response.url());
    let is_refusal = matches!(status, StatusCode::UNAUTHORIZED | StatusCode::TOO_MANY_REQUESTS);
    Err(if is_refusal { refused(message) } else { failed(message) })
}
