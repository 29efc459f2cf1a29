//! Whether people could sign in at the OpenID provider. IO: HTTPS to that provider.

use bko_api_server::Settings;
use bko_core::preflight::{Check, Finding};

const PROVIDER: Check = Check::new(420, "sign-in-provider");

/// Nothing if the console's settings name no provider. A fault is a warning, since perhaps only the cluster reaches it.
pub(super) async fn check(settings: &str) -> Option<Finding> {
    let oidc = Settings::parse(settings).ok()?.oidc?;
    Some(match oidc.check().await {
        Ok(()) => PROVIDER.ok(format!("{} answers as an OpenID provider", oidc.issuer)),
        Err(problem) => PROVIDER.warn(
            format!("signing in with {} would fail from here: {}", oidc.issuer, problem.error),
            "check console.oidc.issuer and console.oidc.caBundle; the dashboard's Installation page runs this \
                 check from inside the cluster",
        ),
    })
}

#[cfg(test)]
mod tests {
    use bko_core::preflight::CheckStatus;
    use bko_testkit::issuer::{DISCOVERY, Issuer, Key};
    use serde_json::json;

    use super::*;

    #[tokio::test]
    async fn a_provider_at_which_nobody_could_sign_in_is_warned_of() {
        let provider = Issuer::start(&[&Key::edwards("one")]).await;
        let (url, ca) = (&provider.url, tokio::fs::read_to_string(provider.ca_file.path()).await.unwrap());
        let finding = async |issuer: &str, ca: &str, named: &str| {
            let document = json!({
                "issuer": named, "authorization_endpoint": url, "token_endpoint": url, "jwks_uri": format!("{url}/keys"),
            });
            provider.change(|it| drop(it.paths.insert(DISCOVERY.into(), (200, String::new(), document.to_string()))));
            let oidc = json!({"issuer": issuer, "clientId": "console", "caBundle": ca});
            check(&json!({"url": "https://console.test", "oidc": oidc}).to_string()).await.unwrap()
        };
        let sound = finding(url, &ca, url).await;
        assert_eq!(sound.verdict, CheckStatus::Ok, "{sound:?}");
        for (found, words) in [
            (finding(&format!("{url}/realm"), &ca, url).await, "404"),
            (finding(url, "", url).await, "certificate"),
            (finding(url, &ca, "https://other.test").await, "other.test"),
        ] {
            assert!(found.verdict == CheckStatus::Warn && found.message.contains(words), "{found:?}");
        }
        assert_eq!(check("{}").await, None);
    }
}
