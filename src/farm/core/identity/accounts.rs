//! Maps Kubernetes service accounts to repositories. Pure; no IO.

use std::num::NonZeroU32;

use bko_base::dns;
use bko_identity_core::TokenRefusal;
use bko_identity_core::claims::Claims;
use glob::Pattern;
use serde::Deserialize;

use crate::key::Repo;

/// A rule as it is written down.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct RawRule {
    namespace: String,
    service_account: String,
    repo: String,
    #[serde(default)]
    untrusted: bool,
    #[serde(default)]
    forks: bool,
}

/// Which accounts build for which repository.
#[derive(Clone, Debug)]
pub(super) struct Rule {
    namespace: Pattern,
    service_account: Pattern,
    repo: String,
    untrusted: bool,
    /// Whether the account `fork.ACCOUNT` of `NAMESPACE-pr-N` builds pull request N for each account that it matches.
    forks: bool,
}

impl TryFrom<RawRule> for Rule {
    type Error = String;

    fn try_from(raw: RawRule) -> Result<Self, String> {
        let pattern = |field: &str, text: &str| {
            let pattern = Pattern::new(text).ok().filter(|_| dns::is_name(&text.replace('*', "x")));
            pattern.ok_or_else(|| format!("{field}: expected a name, in which * stands for any text, found {text:?}"))
        };
        if repo(&raw.repo, "a", "b").is_none() {
            return Err(format!(
                "repo: expected a repository in lower case such as github.com/acme/shop, in which {{namespace}} \
                     and {{serviceAccount}} may stand for whole segments of the path, found {:?}",
                raw.repo
            ));
        }
        Ok(Self {
            namespace: pattern("namespace", &raw.namespace)?,
            service_account: pattern("serviceAccount", &raw.service_account)?,
            repo: raw.repo,
            untrusted: raw.untrusted,
            forks: raw.forks,
        })
    }
}

/// Placeholders are whole segments: joined by a dash, `a-b` and `c` would be `a` and `b-c`.
fn repo(template: &str, namespace: &str, account: &str) -> Option<Repo> {
    let (host, path) = template.split_once('/')?;
    let segments = path.split('/').map(|segment| match segment {
        "{namespace}" => namespace,
        "{serviceAccount}" => account,
        other => other,
    });
    let text = format!("{host}/{}", segments.collect::<Vec<_>>().join("/"));
    // The account `shop.git` must not become the repository `shop`.
    Repo::normalize(&text).ok().filter(|repo| repo.as_str() == text && !text.contains(['{', '}', '*']))
}

/// The namespace and the account that this one would be a fork of, and its pull request.
fn forked<'a>(namespace: &'a str, account: &'a str) -> Option<(&'a str, &'a str, Option<NonZeroU32>)> {
    let (namespace, number) = namespace.rsplit_once("-pr-").filter(|(_, number)| !number.starts_with('0'))?;
    Some((namespace, account.strip_prefix("fork.")?, Some(number.parse().ok()?)))
}

/// The repository of the first rule that matches, whether its builds are untrusted, and their pull request.
pub(super) fn identify(rules: &[Rule], claims: &Claims) -> Result<(Repo, bool, Option<NonZeroU32>), TokenRefusal> {
    let names = claims.need_text("sub")?.strip_prefix("system:serviceaccount:").and_then(|rest| rest.split_once(':'));
    let names = names.filter(|(namespace, account)| dns::is_name(namespace) && dns::is_name(account));
    let (namespace, account) = names.ok_or_else(|| TokenRefusal::Claim("sub is not a service account".to_owned()))?;
    let refuse = |why: &str| TokenRefusal::Claim(format!("sub is the service account {namespace}/{account}, {why}"));
    let found = rules.iter().find_map(|rule| {
        let mut readings =
            forked(namespace, account).filter(|_| rule.forks).into_iter().chain([(namespace, account, None)]);
        Some((rule, readings.find(|it| rule.namespace.matches(it.0) && rule.service_account.matches(it.1))?))
    });
    let (rule, (namespace, account, request)) = found.ok_or_else(|| refuse(TokenRefusal::NO_RULE))?;
    let repo =
        repo(&rule.repo, namespace, account).ok_or_else(|| refuse("whose name does not map to a valid repository"))?;
    Ok((repo, rule.untrusted || request.is_some(), request))
}
