//! Service account tokens of a real API server as identities.

use std::sync::Arc;

use anyhow::{Context, ensure};
use bko_farm_core::identity::config::check_providers;
use bko_farm_core::key::Project;
use bko_testkit::Cluster;
use bko_testkit::server::{self, Server};
use k8s_openapi::api::core::v1::ServiceAccount;
use kube::Api;
use kube::api::PostParams;
use serde_json::{Value, json};

use crate::farm::waiting::until_some;

/// Makes an account and returns a token of it.
async fn token(cluster: &Cluster, namespace: &str, name: &str, audiences: &[&str]) -> anyhow::Result<String> {
    let (accounts, params) = (Api::<ServiceAccount>::namespaced(cluster.client(), namespace), PostParams::default());
    accounts.create(&params, &serde_json::from_value(json!({"metadata": {"name": name}}))?).await?;
    let request = serde_json::from_value(json!({"spec": {"audiences": audiences}}))?;
    let answer = json!(accounts.create_token_request(name, &params, &request).await?);
    Ok(answer["status"]["token"].as_str().context("no token")?.to_owned())
}

pub(crate) async fn an_account_builds_for_the_repository_of_its_rule(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let names = cluster.namespaces("accounts");
    names.create(&cluster.client()).await?;
    server::define(&cluster).await?;
    let (ci, other) = (&names.system, &names.operator);
    let provider = json!({"type": "kubernetes", "audience": "farm", "rules": [
        {"namespace": ci, "serviceAccount": "review-*", "repo": "github.com/acme/shop", "untrusted": true},
        {"namespace": ci, "serviceAccount": "*", "repo": "github.com/acme/{serviceAccount}", "forks": true},
    ]});
    unsafe_settings_are_refused(&provider)?;
    let providers = json!([provider]).to_string();
    let flags = ["--namespace", &names.builds, "--leader-elect=false"];
    let server = Server::with(&cluster, &flags, &[("BUILDKIT_OPERATOR_OIDC_PROVIDERS", &providers)]).await?;
    let body = json!({"repo": "github.com/evil/other", "arch": "amd64"});
    let ask = async |token: &str| {
        let answer = async || Ok(Some(server.post_as(Some(token), "/prewarm", &body).await?).filter(|a| a.0 != 503));
        until_some("the server knows the cluster's keys", answer).await
    };
    let shop = token(&cluster, ci, "shop", &["farm"]).await?;
    let review = token(&cluster, ci, "review-7", &["farm"]).await?;
    for (token, untrusted) in [(&shop, false), (&review, true)] {
        let key = Project::new("github.com/acme/shop", "", "", "amd64", untrusted)?.key();
        let (status, answer) = ask(token).await?;
        ensure!(status == 202 && answer["key"] == key.as_str(), "expected {key}: {status} {answer}");
    }
    let of_request = format!("{ci}-pr-7");
    for name in [&of_request, &format!("{other}-pr-7")] {
        let namespace = serde_json::from_value(json!({"metadata": {"name": name}}))?;
        let all = Api::<k8s_openapi::api::core::v1::Namespace>::all(cluster.client());
        all.create(&PostParams::default(), &namespace).await?;
    }
    let key = format!("fork7-{}", Project::new("github.com/acme/shop", "", "", "amd64", false)?.key());
    let (status, answer) = ask(&token(&cluster, &of_request, "fork.shop", &["farm"]).await?).await?;
    ensure!(status == 202 && answer["key"] == key.as_str(), "expected {key}: {status} {answer}");
    for (what, token) in [
        ("a request's account that is no fork", token(&cluster, &of_request, "shop", &["farm"]).await?),
        ("a fork of another namespace", token(&cluster, &format!("{other}-pr-7"), "fork.shop", &["farm"]).await?),
        ("another namespace", token(&cluster, other, "shop", &["farm"]).await?),
        ("the API server's audience", token(&cluster, ci, "plain", &[]).await?),
        ("another audience", token(&cluster, ci, "vault", &["vault"]).await?),
        ("a name that normalises to another", token(&cluster, ci, "shop.git", &["farm"]).await?),
        ("another signature", format!("{}.{}", shop.rsplit_once('.').unwrap().0, review.rsplit_once('.').unwrap().1)),
    ] {
        let (status, answer) = ask(&token).await?;
        ensure!(status == 401, "{what}: {status} {answer}");
    }
    Ok(())
}

fn unsafe_settings_are_refused(provider: &Value) -> anyhow::Result<()> {
    for (field, value, want) in [
        ("/audience", json!(null), "audience: "),
        ("/audience", json!("https://kubernetes.default.svc.cluster.local"), "audience: "),
        ("/rules", json!([]), "rules: is missing"),
        ("/type", json!("github"), "rules: only type kubernetes"),
        ("/rules/1/namespace", json!(""), "rules[1].namespace: "),
        ("/rules/1/repo", json!("a.example/{namespace}-{serviceAccount}"), "rules[1].repo: "),
        ("/rules/1/repo", json!("{serviceAccount}/acme/shop"), "rules[1].repo: "),
    ] {
        let mut wrong = provider.clone();
        *wrong.pointer_mut(field).context(field)? = value;
        let faults = check_providers(&[wrong]).err().context(want)?;
        ensure!(faults[0].1.starts_with(want), "{faults:?}");
    }
    let mut wrong = provider.clone();
    (wrong["issuer"], wrong["audience"]) = (json!("https://oidc.example.org"), json!("https://oidc.example.org/"));
    let faults = check_providers(&[wrong]).err().context("the issuer is taken as audience")?;
    ensure!(faults[0].1.starts_with("audience: "), "{faults:?}");
    Ok(())
}
