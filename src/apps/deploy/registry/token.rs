//! Distribution's token service: a password and scopes become a signed list of what is allowed.
//!
//! In: `GET /token` with Basic authentication, or `POST /token` with an OAuth2 form. Out: a JWT. IO: the clock.
#![expect(clippy::disallowed_methods, reason = "shell: tokens carry the time")]

use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, to_bytes};
use axum::extract::{RawQuery, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::{Json, Router};
use base64::Engine as _;
use base64::prelude::{BASE64_STANDARD, BASE64_URL_SAFE_NO_PAD};
use bko_apps_core::project::User;
use jiff::Timestamp;
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair};
use serde::Serialize;
use serde_json::json;

use crate::error::Error;

/// Issuer and audience of tokens.
pub(crate) const SERVICE: &str = "bko-apps-registry";
/// How long a token lives, in seconds.
const LIFE: i64 = 300;
/// Most bytes of a form, and how long it may take to arrive.
const FORM: (usize, Duration) = (16 * 1024, Duration::from_secs(15));

/// Signs tokens with a key that lives as long as this process.
pub(crate) struct Issuer {
    /// The installation's key, from which passwords derive.
    key: Arc<[u8]>,
    signer: EcdsaKeyPair,
    /// The first part of every token.
    header: String,
    /// What Distribution must trust, in PEM.
    pub(crate) certificate: String,
}

/// What a token allows in one repository.
#[derive(Debug, PartialEq, Serialize)]
struct Access<'a> {
    r#type: &'static str,
    name: &'a str,
    actions: Vec<&'a str>,
}

impl Issuer {
    pub(crate) fn new(key: Arc<[u8]>) -> Result<Self, Error> {
        let made = rcgen::generate_simple_self_signed([SERVICE.to_owned()]);
        let made = made.map_err(|error| Error::MakeKey(error.to_string()))?;
        let pkcs8 = made.signing_key.serialize_der();
        let signer = EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, &pkcs8, &SystemRandom::new());
        let signer = signer.map_err(|error| Error::MakeKey(error.to_string()))?;
        // Distribution 2 and 3 derive key ids differently. Both take a chain.
        let header = json!({"typ": "JWT", "alg": "ES256", "x5c": [BASE64_STANDARD.encode(made.cert.der())]});
        let header = BASE64_URL_SAFE_NO_PAD.encode(header.to_string());
        Ok(Self { key, signer, header, certificate: made.cert.pem() })
    }

    /// `GET` and `POST /token`.
    pub(crate) fn routes(self) -> Router {
        Router::new().route("/token", get(by_header).post(by_form)).with_state(Arc::new(self))
    }

    fn sign(&self, user: Option<&User>, access: &[Access<'_>], now: Timestamp) -> Option<String> {
        let (random, now) = (SystemRandom::new(), now.as_second());
        let id = hex::encode(ring::rand::generate::<[u8; 16]>(&random).ok()?.expose());
        // Distribution 2 takes no list as `aud`.
        let claims = json!({
            "iss": SERVICE, "aud": SERVICE, "sub": user.map(User::name).unwrap_or_default(),
            "iat": now, "nbf": now, "exp": now + LIFE, "jti": id, "access": access,
        });
        let text = format!("{}.{}", self.header, BASE64_URL_SAFE_NO_PAD.encode(claims.to_string()));
        let signature = self.signer.sign(&random, text.as_bytes()).ok()?;
        Some(format!("{text}.{}", BASE64_URL_SAFE_NO_PAD.encode(signature)))
    }

    fn answer(&self, user: Option<&User>, fields: &Fields) -> Response {
        let now = Timestamp::now();
        let access = user.map(|user| grant(user, fields.all("scope"))).unwrap_or_default();
        let Some(token) = self.sign(user, &access, now) else {
            return refuse(StatusCode::INTERNAL_SERVER_ERROR, "UNKNOWN", "the token could not be signed");
        };
        let body = json!({"token": token, "access_token": token, "expires_in": LIFE, "issued_at": format!("{now:.0}")});
        ([(header::CACHE_CONTROL, "no-store")], Json(body)).into_response()
    }
}

/// The part of `scopes` that the user may have. Each is `repository:NAME:ACTION,…`, or several with spaces.
fn grant<'a>(user: &User, scopes: impl Iterator<Item = &'a str>) -> Vec<Access<'a>> {
    let access = |scope: &'a str| {
        let (name, actions) = scope.strip_prefix("repository:")?.split_once(':')?;
        let actions: Vec<_> = actions.split(',').filter(|action| user.may(action, name)).collect();
        (is_repository(name) && !actions.is_empty()).then_some(Access { r#type: "repository", name, actions })
    };
    scopes.flat_map(str::split_whitespace).filter_map(access).collect()
}

/// Whether no part of the name can lead out of the repository.
pub(crate) fn is_repository(name: &str) -> bool {
    let plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
    name.split('/').all(|part| part.starts_with(plain) && part.chars().all(|c| plain(c) || "._-".contains(c)))
}

/// A query or a form.
struct Fields(Vec<(String, String)>);

impl Fields {
    fn parse(text: &[u8]) -> Self {
        Self(url::form_urlencoded::parse(text).into_owned().collect())
    }

    fn all(&self, name: &'static str) -> impl Iterator<Item = &str> {
        self.0.iter().filter(move |(key, _)| key == name).map(|(_, value)| value.as_str())
    }

    fn one(&self, name: &'static str) -> &str {
        self.all(name).next().unwrap_or_default()
    }
}

async fn by_header(State(issuer): State<Arc<Issuer>>, RawQuery(query): RawQuery, headers: HeaderMap) -> Response {
    let fields = Fields::parse(query.unwrap_or_default().as_bytes());
    let Some(authorization) = headers.get(header::AUTHORIZATION) else { return issuer.answer(None, &fields) };
    let basic = || {
        let (_, encoded) =
            authorization.to_str().ok()?.split_once(' ').filter(|(s, _)| s.eq_ignore_ascii_case("basic"))?;
        login(&issuer.key, str::from_utf8(&BASE64_STANDARD.decode(encoded).ok()?).ok()?)
    };
    basic().map_or_else(wrong_password, |user| issuer.answer(Some(&user), &fields))
}

async fn by_form(State(issuer): State<Arc<Issuer>>, body: Body) -> Response {
    let Ok(Ok(form)) = tokio::time::timeout(FORM.1, to_bytes(body, FORM.0)).await else {
        return refuse(StatusCode::BAD_REQUEST, "UNSUPPORTED", "the form is too long or too slow");
    };
    let fields = Fields::parse(&form);
    if fields.one("grant_type") != "password" {
        return refuse(StatusCode::BAD_REQUEST, "UNSUPPORTED", "expected grant_type=password");
    }
    let user = User::authenticate(&issuer.key, fields.one("username"), fields.one("password"));
    user.map_or_else(wrong_password, |user| issuer.answer(Some(&user), &fields))
}

fn login(key: &[u8], token: &str) -> Option<User> {
    let (name, password) = token.split_once(':')?;
    User::authenticate(key, name, password)
}

/// The user of the header `X-Shpyrd-Token`. The API server's proxy would drop `Authorization`.
pub(crate) fn caller(key: &[u8], headers: &HeaderMap) -> Option<User> {
    user_of(key, headers, "x-shpyrd-token")
}

/// The user whose `NAME:PASSWORD` is in this header.
pub(crate) fn user_of(key: &[u8], headers: &HeaderMap, name: &str) -> Option<User> {
    login(key, headers.get(name)?.to_str().ok()?)
}

fn wrong_password() -> Response {
    let challenge = [(header::WWW_AUTHENTICATE, format!("Basic realm=\"{SERVICE}\""))];
    (challenge, refuse(StatusCode::UNAUTHORIZED, "UNAUTHORIZED", "wrong user name or password")).into_response()
}

fn refuse(status: StatusCode, code: &str, message: &str) -> Response {
    (status, Json(json!({"errors": [{"code": code, "message": message}], "details": message}))).into_response()
}

#[cfg(test)]
mod tests {
    use bko_apps_core::project::repository_path;

    use super::*;

    fn granted(user: &User, scopes: &[&str]) -> Vec<String> {
        let access = grant(user, scopes.iter().copied());
        access.iter().map(|access| format!("{}:{}", access.name, access.actions.join(","))).collect()
    }

    #[test]
    fn of_several_scopes_only_what_the_user_may_is_granted() {
        let (own, other) = (repository_path("a"), repository_path("b"));
        let both = format!("repository:{own}:pull,push,delete,* repository:{other}:pull");
        let scopes = [both.as_str(), "repository:farm/x/base:push,pull", "registry:catalog:*", "repository:", ""];
        assert_eq!(granted(&User::Push("a".into()), &scopes), [format!("{own}:pull,push"), "farm/x/base:pull".into()]);
        assert_eq!(granted(&User::Pull("a".into()), &scopes), [format!("{own}:pull"), "farm/x/base:pull".into()]);
        assert_eq!(granted(&User::Farm("x".into()), &scopes), ["farm/x/base:push,pull"]);
        assert!(granted(&User::Admin, &scopes).is_empty());
    }

    #[test]
    fn a_name_that_leaves_its_repository_gets_nothing() {
        for name in ["farm/x/../../apps/0/a", "farm/x//y", "farm/x/_layers", "farm/x/%2e%2e", "farm/x/"] {
            assert!(granted(&User::Farm("x".into()), &[&format!("repository:{name}:pull")]).is_empty(), "{name}");
        }
    }

    #[test]
    fn a_token_lives_five_minutes_and_has_one_audience() {
        let issuer = Issuer::new(Arc::from(*b"key")).unwrap();
        let token = issuer.sign(None, &[], Timestamp::from_second(1000).unwrap()).unwrap();
        let claims = BASE64_URL_SAFE_NO_PAD.decode(token.split('.').nth(1).unwrap()).unwrap();
        let claims: serde_json::Value = bko_base::json::from_slice(&claims).unwrap();
        assert_eq!((&claims["exp"], &claims["aud"], &claims["access"]), (&json!(1300), &json!(SERVICE), &json!([])));
    }
}
