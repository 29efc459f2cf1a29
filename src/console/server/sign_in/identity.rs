//! What an app is told about its visitor: five headers and a JWT. Pure.

use std::collections::{BTreeSet, HashMap};

use axum::http::{HeaderMap, HeaderValue, header};
use bko_api::Caller;
use bko_api_core::rights::Role;
use bko_base::printable::line;
use serde_json::json;

use super::keys::Keys;

const JWT_SECONDS: i64 = 300;
const MOST_JWTS: usize = 4096;

/// The JWTs of the present minute, by their claims. So a changed role or team gives a new one at once.
#[derive(Default)]
pub(super) struct Jwts {
    minute: i64,
    signed: HashMap<String, String>,
}

impl Jwts {
    /// The headers that name a person in a project.
    pub(super) fn headers(&mut self, keys: &Keys, issuer: &str, person: &Caller, project: &str, now: i64) -> HeaderMap {
        let minute = now - now % 60;
        if minute != self.minute || self.signed.len() >= MOST_JWTS {
            *self = Self { minute, signed: HashMap::new() };
        }
        let (email, roles) = (person.email.as_deref().unwrap_or_default(), roles(person, project));
        let claims = json!({
            "iss": issuer, "aud": project, "sub": person.id, "iat": minute, "exp": minute + JWT_SECONDS,
            "email": email, "name": person.name, "project": project, "teams": person.teams, "roles": roles,
        });
        let jwt = self.signed.entry(claims.to_string()).or_insert_with_key(|claims| keys.sign(claims));
        let mut headers = HeaderMap::new();
        headers.insert("x-shpyrd-user", value(email));
        headers.insert("x-shpyrd-email", value(email));
        headers.insert("x-shpyrd-name", value(&line(&person.name, 200)));
        headers.insert("x-shpyrd-teams", value(&person.teams.join(",")));
        headers.insert("x-shpyrd-roles", value(&roles.join(",")));
        headers.insert(header::AUTHORIZATION, value(&format!("Bearer {jwt}")));
        headers
    }
}

/// In UTF-8. What a header cannot hold gives an empty one, and never the name of somebody else.
fn value(text: &str) -> HeaderValue {
    HeaderValue::from_bytes(text.as_bytes()).unwrap_or(HeaderValue::from_static(""))
}

/// The least first. A token's ceiling lowers each to the highest role that both allow.
fn roles(person: &Caller, project: &str) -> Vec<&'static str> {
    let ceiling = person.ceiling.as_ref().map_or(Role::Owner, |ceiling| ceiling.role);
    let within = |role: Role, most: Role| role <= most && role.rights().iter().all(|it| most.rights().contains(it));
    let lowered = |held: Role| Role::ALL.into_iter().rfind(|role| within(*role, held) && within(*role, ceiling));
    let held = person.grants.iter().filter(|grant| grant.project.as_deref().is_none_or(|own| own == project));
    let roles: BTreeSet<Role> = held.filter_map(|grant| lowered(grant.role)).collect();
    roles.into_iter().map(Role::as_str).collect()
}

#[cfg(test)]
mod tests {
    use base64::Engine as _;
    use bko_api_core::rights::Grant;
    use serde_json::Value;

    use super::*;

    fn ana() -> Caller {
        let grants = [(Role::Developer, Some("shop")), (Role::Admin, Some("blog")), (Role::PlatformViewer, None)];
        Caller {
            email: Some("ana@example.com".into()),
            name: "Ána\r\nX-Other: 1".into(),
            teams: vec!["ops".into(), "web".into()],
            grants: grants.map(|(role, project)| Grant { role, project: project.map(Into::into) }).into(),
            ..Caller::admin()
        }
    }

    #[test]
    fn an_app_hears_the_roles_in_its_project_and_no_more_than_a_token_may() {
        let of = |ceiling: Option<Role>| {
            roles(&Caller { ceiling: ceiling.map(|role| Grant { role, project: None }), ..ana() }, "shop")
        };
        assert_eq!(of(None), ["developer", "platform-viewer"]);
        assert_eq!(of(Some(Role::Admin)), ["viewer", "developer"]);
        assert_eq!(of(Some(Role::Deployer)), ["viewer", "deployer"]);
        assert_eq!(of(Some(Role::Reader)), ["reader"]);
    }

    #[test]
    fn a_name_stays_in_its_header_and_a_jwt_follows_the_time_and_the_roles() {
        let (keys, mut jwts) = (Keys::derive(&[1; 32]).unwrap(), Jwts::default());
        let mut headers = |person: &Caller, now| jwts.headers(&keys, "https://console.test", person, "shop", now);
        let claims = |headers: &HeaderMap| -> Value {
            let part = headers["authorization"].to_str().unwrap().split('.').nth(1).unwrap();
            bko_base::json::from_slice(&base64::engine::general_purpose::URL_SAFE_NO_PAD.decode(part).unwrap()).unwrap()
        };
        let first = headers(&ana(), 61);
        assert_eq!(first["x-shpyrd-name"].as_bytes(), "Ána X-Other: 1".as_bytes());
        assert_eq!(first["x-shpyrd-teams"], "ops,web");
        assert_eq!((&claims(&first)["aud"], &claims(&first)["exp"]), (&json!("shop"), &json!(360)));
        assert_eq!(claims(&headers(&Caller { grants: Vec::new(), ..ana() }, 62))["roles"], json!([]));
        assert_eq!(claims(&headers(&ana(), 120))["exp"], 420);
    }
}
