//! Who a provider says that somebody is, after the ID token's signature, issuer, audience and times were checked. Pure.

use bko_api::{Outcome, Problem, Reason};
use bko_api_store::Identity;
use bko_identity_core::claims::Claims;
use serde_json::Value;

/// Whether the token was made for this very sign-in.
pub(super) fn is_for(token: &Claims, client: &str, nonce: &str) -> bool {
    token.text("nonce") == Some(nonce) && token.get("azp").is_none_or(|party| party == client)
}

/// Whether the token leaves out something that the userinfo endpoint may know.
pub(super) fn is_incomplete(token: &Claims, groups_claim: &str) -> bool {
    email(token).is_none() || (!groups_claim.is_empty() && claim(token, groups_claim).is_none())
}

/// A failure of the userinfo endpoint, with the way round it if it was asked only for groups. To go on without them
/// would take the person out of teams.
pub(super) fn without_userinfo(problem: Problem, token: &Claims, groups_claim: &str) -> Problem {
    if email(token).is_none() {
        return problem;
    }
    problem.hint(format!(
        "the console needs it only for the claim {groups_claim:?}; if no team uses groups, an administrator can \
             set console.oidc.groupsClaim=\"\" to do without it"
    ))
}

/// The token's claims count before those of the userinfo endpoint.
pub(super) fn identity(token: &Claims, userinfo: Option<&Claims>, groups_claim: &str) -> Outcome<Identity> {
    let refused = |why: &str| Problem::new(Reason::Forbidden, why);
    let subject = token.need_text("sub").map_err(|refusal| refused(&refusal.to_string()))?;
    if userinfo.is_some_and(|info| info.text("sub") != Some(subject)) {
        return Err(refused("the identity provider's userinfo describes another user"));
    }
    let sources = || [token].into_iter().chain(userinfo);
    let email = match sources().find_map(email) {
        Some((email, true)) => email.to_owned(),
        Some((_, false)) => {
            let hint = "verify the address at the provider, or contact an administrator: some providers, such as \
                 Authentik, send \"email_verified\" as false for everybody until they are configured for it";
            return Err(refused("the provider has not verified your email address").hint(hint));
        }
        None => {
            let hint = "an administrator must add them at the provider; for Entra ID, \"email\" and \"xms_edov\"";
            return Err(refused("the provider does not send the claims \"email\" and \"email_verified\"").hint(hint));
        }
    };
    let name = ["name", "preferred_username"].iter().find_map(|name| sources().find_map(|it| it.need_text(name).ok()));
    let groups = match sources().find_map(|claims| claim(claims, groups_claim)) {
        None | Some(Value::Null) => Vec::new(),
        Some(Value::String(group)) => vec![group.clone()],
        // Zitadel's roles are keys, each with the organisations that grant it.
        Some(Value::Object(roles)) if roles.values().all(Value::is_object) => roles.keys().cloned().collect(),
        Some(list) => bko_base::json::from_value(list).map_err(|_| {
            refused(&format!("the identity provider's claim {groups_claim:?} is not a list of names"))
                .hint("an administrator must correct console.oidc.groupsClaim")
        })?,
    };
    let name = name.unwrap_or_default().to_owned();
    let issuer = token.text("iss").unwrap_or_default().trim_end_matches('/').to_owned();
    Ok(Identity { issuer, subject: subject.to_owned(), email, name, groups })
}

/// The address, and whether it is verified. Entra ID says that with `xms_edov`, at times as "1", and Cognito as text.
fn email(claims: &Claims) -> Option<(&str, bool)> {
    let verified = claims.get("email_verified").or_else(|| claims.get("xms_edov"))?;
    Some((claims.text("email")?, verified == true || verified == "true" || verified == "1"))
}

/// By its name, or by a path such as Keycloak's `realm_access.roles`.
fn claim<'a>(claims: &'a Claims, name: &str) -> Option<&'a Value> {
    let mut path = name.split('.');
    claims.get(name).or_else(|| {
        let first = claims.get(path.next()?)?;
        path.try_fold(first, |value, step| value.get(step))
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn claims(value: &Value) -> Claims {
        Claims::parse(value.to_string().as_bytes()).unwrap()
    }

    #[test]
    fn only_a_verified_address_signs_in() {
        let signs_in = |name: &str, value| {
            identity(&claims(&json!({"sub": "1", "email": "ana@example.com", name: value})), None, "").is_ok()
        };
        assert!(signs_in("email_verified", json!(true)) && signs_in("email_verified", json!("true")));
        assert!(signs_in("xms_edov", json!(true)) && signs_in("xms_edov", json!("1")));
        assert!(!signs_in("xms_edov", json!("0")));
        assert!(!signs_in("email_verified", json!(false)) && !signs_in("email_verified", json!("false")));
        assert!(!signs_in("name", json!("Ana")));
    }

    #[test]
    fn userinfo_completes_a_token_of_the_same_subject() {
        let token = claims(&json!({"sub": "1", "email": "boss@example.com", "preferred_username": "ana"}));
        let info = |subject| {
            let realm = json!({"roles": ["ops"]});
            claims(&json!({"sub": subject, "email": "ana@example.com", "email_verified": true, "realm": realm}))
        };
        assert!(is_incomplete(&token, "") && is_incomplete(&info("1"), "groups") && !is_incomplete(&info("1"), ""));
        let Identity { email, name, groups, .. } = identity(&token, Some(&info("1")), "realm.roles").unwrap();
        assert_eq!((&*email, &*name, groups), ("ana@example.com", "ana", vec!["ops".to_owned()]));
        assert!(identity(&token, Some(&info("2")), "").err().unwrap().error.contains("another user"));
        assert!(identity(&token, Some(&info("1")), "realm").err().unwrap().error.contains("not a list"));
    }

    #[test]
    fn doing_without_groups_is_advised_only_if_the_token_has_the_rest() {
        let hint = |token| without_userinfo(Problem::new(Reason::Unavailable, "away"), &claims(&token), "groups").hint;
        assert!(
            hint(json!({"email": "ana@example.com", "email_verified": true})).unwrap().contains("groupsClaim=\"\"")
        );
        assert_eq!(hint(json!({"email": "ana@example.com"})), None);
    }

    #[test]
    fn a_token_of_another_sign_in_or_client_is_refused() {
        let fits = |token| is_for(&claims(&token), "console", "n");
        assert!(fits(json!({"nonce": "n"})) && fits(json!({"nonce": "n", "azp": "console"})));
        assert!(!fits(json!({})) && !fits(json!({"nonce": "m"})) && !fits(json!({"nonce": "n", "azp": "other"})));
    }
}
