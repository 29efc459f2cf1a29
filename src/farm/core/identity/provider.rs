//! What the claims of each provider mean. Pure; no IO.

use std::collections::BTreeSet;
use std::num::NonZeroU32;
use std::path::PathBuf;

use bko_identity_core::TokenRefusal;
use bko_identity_core::claims::Claims;
use bko_identity_core::url::Issuer;
use serde::Deserialize;
use serde_json::Value;

use super::accounts::{self, RawRule, Rule};
use super::verified::Verified;
use super::{gitlab, known};
use crate::key::{Repo, RepositoryIds};

/// The audience that clients ask for when nobody says otherwise.
pub const AUDIENCE: &str = "buildkit-operator";

/// Events of GitHub, Forgejo and Gitea that only somebody who may push can
/// cause, and whose jobs run on a branch or a tag of the repository itself. In
/// all others a stranger's proposal, comment or deployment may be what is built.
pub(crate) const TRUSTED_EVENTS: [&str; 7] =
    ["push", "workflow_dispatch", "schedule", "release", "merge_group", "repository_dispatch", "create"];

/// The issuer of github.com. Enterprises there may have a path of their own below it.
const GITHUB_ISSUER: &str = "https://token.actions.githubusercontent.com";

const GITHUB: &str = "github.com";

/// Stands for the own cluster in logs and metrics. Its API server tells the real issuer.
const OWN_CLUSTER: &str = "https://kubernetes.default.svc";

/// Most characters of an id.
const LONGEST_ID: usize = 64;

/// A provider as it is written down.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct RawProvider {
    #[serde(rename = "type")]
    kind: String,
    issuer: Option<String>,
    audience: Option<String>,
    repo_claim: Option<String>,
    host: Option<String>,
    #[serde(default)]
    strict_unprotected_refs: bool,
    #[serde(default)]
    allow_non_ascii: bool,
    ca_file: Option<PathBuf>,
    #[serde(default)]
    rules: Vec<RawRule>,
}

/// A provider whose tokens are accepted.
#[derive(Clone, Debug)]
pub struct Provider {
    kind: Kind,
    /// Its type: a known one in lower case, a custom one as it is written.
    name: String,
    /// The issuer that signs its tokens.
    pub issuer: Issuer,
    /// The audience that its tokens must have.
    pub audience: String,
    repo_claim: String,
    host: String,
    /// Whether the host is github.com only because none is given, although the issuer is another.
    host_assumed: bool,
    allow_non_ascii: bool,
    /// Authorities to trust for its TLS certificate, instead of the public ones.
    pub ca_file: Option<PathBuf>,
    /// Whether issuer and keys come from the API server of the cluster that the server runs in.
    pub own_cluster: bool,
    rules: Vec<Rule>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    /// GitHub, Forgejo and Gitea: the same claims.
    Actions,
    Gitlab {
        strict: bool,
    },
    Kubernetes,
    Custom,
}

impl TryFrom<RawProvider> for Provider {
    type Error = String;

    /// Says which field is wrong, and what is wanted.
    fn try_from(raw: RawProvider) -> Result<Self, String> {
        let name = known::name(&raw.kind)?;
        if name == "kubernetes" {
            return Self::kubernetes(raw);
        }
        if !raw.rules.is_empty() {
            return Err(format!("rules: only type kubernetes has rules, not {name:?}"));
        }
        let (kind, issuer, claim) = match name.as_str() {
            "github" => (Kind::Actions, Some(GITHUB_ISSUER), Some("repository")),
            "forgejo" | "gitea" => (Kind::Actions, None, Some("repository")),
            "gitlab" => {
                (Kind::Gitlab { strict: raw.strict_unprotected_refs }, Some("https://gitlab.com"), Some("project_path"))
            }
            "" => {
                return Err(
                    "type: expected github, gitlab, forgejo, gitea, kubernetes, or a name of your own".to_owned()
                );
            }
            _ => (Kind::Custom, None, None),
        };
        if raw.strict_unprotected_refs && name != "gitlab" {
            return Err(format!("strictUnprotectedRefs: only type gitlab has protected refs, not {name:?}"));
        }
        let text = |field: &str, given: Option<String>, default: Option<&str>| match given.as_deref().map(str::trim) {
            Some("") => Err(format!("{field}: is blank")),
            Some(text) => Ok(text.to_owned()),
            None => default.map(str::to_owned).ok_or_else(|| format!("{field}: is missing; type {name:?} needs it")),
        };
        let issuer: Issuer = text("issuer", raw.issuer, issuer)?.parse().map_err(|error| format!("issuer: {error}"))?;
        let host_assumed = name == "github" && raw.host.is_none() && !is_github(&issuer);
        let host = match name.as_str() {
            "github" => Some(GITHUB),
            "gitlab" | "forgejo" | "gitea" => Some(issuer.host()),
            _ => None,
        };
        let host = text("host", raw.host, host)?;
        if host.contains(['/', '@', '?', '#', ' ']) || Repo::normalize(&format!("{host}/x")).is_err() {
            return Err(format!("host: expected a host such as git.example.org, found {host:?}"));
        }
        Ok(Self {
            kind,
            audience: text("audience", raw.audience, Some(AUDIENCE))?,
            repo_claim: text("repoClaim", raw.repo_claim, claim)?,
            host,
            host_assumed,
            allow_non_ascii: raw.allow_non_ascii,
            ca_file: raw.ca_file,
            own_cluster: false,
            rules: Vec::new(),
            issuer,
            name,
        })
    }
}

/// Whether an issuer signs for repositories of github.com.
fn is_github(issuer: &Issuer) -> bool {
    let rest = issuer.as_str().strip_prefix(GITHUB_ISSUER);
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// The host is part of every key, so each choice has a cost.
fn hosts(issuer: &Issuer) -> String {
    let host = issuer.host();
    let host = host.strip_prefix("token.actions.").unwrap_or(host);
    format!(
        "`host: {GITHUB}` keeps the keys, caches and repoAllowlist of an existing farm, but a repository of the \
             same name on {GITHUB} shares its cache; `host: {host}` keeps them apart, but starts every project with \
             an empty cache and needs that host in repoAllowlist"
    )
}

impl Provider {
    fn kubernetes(raw: RawProvider) -> Result<Self, String> {
        let foreign = [
            ("repoClaim", raw.repo_claim.is_some()),
            ("host", raw.host.is_some()),
            ("strictUnprotectedRefs", raw.strict_unprotected_refs),
            ("allowNonAscii", raw.allow_non_ascii),
            ("caFile", raw.ca_file.is_some() && raw.issuer.is_none()),
        ];
        if let Some((field, _)) = foreign.iter().find(|(_, given)| *given) {
            return Err(format!("{field}: has no effect on this provider of type kubernetes; remove it"));
        }
        let audience = raw.audience.as_deref().unwrap_or_default().trim();
        let issuer: Issuer =
            raw.issuer.as_deref().unwrap_or(OWN_CLUSTER).parse().map_err(|error| format!("issuer: {error}"))?;
        // A token for the API server would give the farm all rights of its account. Its audience is the issuer.
        if audience.is_empty() || audience.starts_with(OWN_CLUSTER) || issuer.is(audience) {
            return Err("audience: type kubernetes needs an audience that is unique to this farm, such as its address"
                .to_owned());
        }
        if raw.rules.is_empty() {
            return Err("rules: is missing; add at least one rule, with namespace, serviceAccount and repo".to_owned());
        }
        let rule =
            |(index, raw): (usize, RawRule)| Rule::try_from(raw).map_err(|what| format!("rules[{index}].{what}"));
        Ok(Self {
            kind: Kind::Kubernetes,
            name: "kubernetes".to_owned(),
            issuer,
            audience: audience.to_owned(),
            repo_claim: String::new(),
            host: String::new(),
            host_assumed: false,
            allow_non_ascii: false,
            ca_file: raw.ca_file,
            own_cluster: raw.issuer.is_none(),
            rules: raw.rules.into_iter().enumerate().map(rule).collect::<Result<_, _>>()?,
        })
    }

    /// Whether its own rules say who may build. Any other provider vouches for every repository that it hosts.
    pub(crate) fn has_rules(&self) -> bool {
        self.kind == Kind::Kubernetes
    }

    /// Whether it uses the default audience, so that its tokens also work on any other farm that does.
    pub fn has_default_audience(&self) -> bool {
        self.audience == AUDIENCE
    }

    /// What is allowed but risky about it, beginning with the field.
    pub fn warning(&self) -> Option<String> {
        if self.kind == Kind::Custom {
            return Some(format!(
                "type: {:?} is a custom type, so all its tokens are trusted, including those of pull requests; \
                     if the tokens come from github, gitlab or forgejo, use that type",
                self.name
            ));
        }
        self.host_assumed.then(|| {
            format!(
                "host: is missing, so the repositories of issuer {:?} are treated as repositories on {GITHUB}; {}",
                self.issuer.as_str(),
                hosts(&self.issuer)
            )
        })
    }

    /// Refuses an assumed host where the jobs of another provider could share its caches.
    pub(super) fn check_beside(&self, other: &Self) -> Result<(), String> {
        let shares = other.kind == Kind::Kubernetes || other.host.eq_ignore_ascii_case(GITHUB);
        if !self.host_assumed || !shares {
            return Ok(());
        }
        Err(format!(
            "host: is missing, and the issuer {:?} may sign for {GITHUB} too; {}",
            other.issuer.as_str(),
            hosts(&self.issuer)
        ))
    }

    /// Derives a job's identity from verified claims.
    pub(super) fn identity(
        &self,
        claims: &Claims,
        trusted_events: &BTreeSet<String>,
    ) -> Result<Verified, TokenRefusal> {
        let (repo, untrusted, pull_request) = match self.kind {
            Kind::Kubernetes => accounts::identify(&self.rules, claims)?,
            _ => (self.repo(claims)?, self.untrusted(claims, trusted_events), self.pull_request(claims)),
        };
        Ok(Verified {
            provider: self.name.clone(),
            subject: claims.text("sub").unwrap_or_default().chars().filter(|c| !c.is_control()).take(256).collect(),
            repo,
            untrusted,
            pull_request,
            ids: self.ids(claims)?,
        })
    }

    /// The name of a claim about the repository that the job works for.
    fn claim(&self, claims: &Claims, name: &str) -> String {
        match self.kind {
            Kind::Gitlab { .. } => gitlab::of_target(claims, name),
            _ => name.to_owned(),
        }
    }

    fn repo(&self, claims: &Claims) -> Result<Repo, TokenRefusal> {
        let claim = self.claim(claims, &self.repo_claim);
        let path = claims.need_text(&claim)?;
        let wrong = |why: &str| TokenRefusal::Claim(format!("{claim} {why}"));
        let no_path = || wrong("is not a repository path");
        if !path.is_ascii() && !self.allow_non_ascii {
            return Err(wrong("is not ASCII; set allowNonAscii on the provider to allow that"));
        }
        if path.chars().any(becomes_ascii) {
            return Err(wrong("has a letter that could be mistaken for an ASCII letter"));
        }
        let plain = |c: char| c.is_alphanumeric() || matches!(c, '-' | '_' | '.' | '~' | '+');
        let segment = |s: &str| !s.is_empty() && s != "." && s != ".." && s.chars().all(plain);
        if path.len() > 256 || !path.split('/').all(segment) {
            return Err(no_path());
        }
        let repo = Repo::normalize(&format!("{}/{path}", self.host)).map_err(|_| no_path())?;
        // `shop.git` would be taken for `shop`, which may be somebody else's. A path that a second
        // normalisation would change is ambiguous too.
        let ends = path.get(path.len().saturating_sub(4)..).is_some_and(|end| end.eq_ignore_ascii_case(".git"));
        if ends || Repo::normalize(repo.as_str()).as_ref() != Ok(&repo) {
            return Err(wrong("ends in .git, which is not part of a repository's name"));
        }
        Ok(repo)
    }

    /// The ids, which survive a rename of the repository and change when another one takes its name.
    fn ids(&self, claims: &Claims) -> Result<Option<RepositoryIds>, TokenRefusal> {
        let (repository, owner) = match self.kind {
            Kind::Actions => ("repository_id", "repository_owner_id"),
            Kind::Gitlab { .. } => ("project_id", "namespace_id"),
            Kind::Kubernetes | Kind::Custom => return Ok(None),
        };
        Ok(RepositoryIds::new(id(claims, &self.claim(claims, repository))?, id(claims, &self.claim(claims, owner))?))
    }

    /// A missing claim makes the job untrusted, and so does an unlisted event.
    fn untrusted(&self, claims: &Claims, trusted_events: &BTreeSet<String>) -> bool {
        match self.kind {
            Kind::Actions => {
                let event = claims.text("event_name").unwrap_or_default();
                let proposed = claims.text("ref").is_none_or(|name| name.starts_with("refs/pull/"));
                proposed || !(TRUSTED_EVENTS.contains(&event) || trusted_events.contains(event))
            }
            Kind::Gitlab { strict } => {
                let protected = claims.get("ref_protected").is_some_and(|it| it == "true" || *it == true);
                gitlab::is_from_fork(claims) || gitlab::may_be_from_fork(claims, protected) || (strict && !protected)
            }
            Kind::Kubernetes | Kind::Custom => false,
        }
    }

    fn pull_request(&self, claims: &Claims) -> Option<NonZeroU32> {
        let number = |claim: &str, prefix: &str| -> Option<NonZeroU32> {
            let (number, rest) = claims.text(claim)?.strip_prefix(prefix)?.split_once('/')?;
            let canonical = !number.starts_with(['0', '+']) && !rest.is_empty();
            canonical.then(|| number.parse().ok()).flatten()
        };
        match self.kind {
            Kind::Actions => number("ref", "refs/pull/"),
            Kind::Gitlab { .. } => number("ref_path", "refs/merge-requests/").or_else(|| gitlab::source(claims)),
            Kind::Kubernetes | Kind::Custom => None,
        }
    }
}

/// Whether a non-ASCII letter lowercases to ASCII, as U+212A, the Kelvin sign, does to `k`.
fn becomes_ascii(c: char) -> bool {
    !c.is_ascii() && c.to_lowercase().any(|small| small.is_ascii())
}

/// A claim that is an id: text or a whole number; absent and `null` are none.
fn id(claims: &Claims, name: &str) -> Result<Option<String>, TokenRefusal> {
    let id = match claims.get(name) {
        None | Some(Value::Null) => return Ok(None),
        Some(Value::String(text)) => text.clone(),
        Some(Value::Number(number)) if number.is_u64() => number.to_string(),
        Some(_) => return Err(TokenRefusal::Claim(format!("{name} is not a valid id"))),
    };
    let plain = |b: u8| b.is_ascii_alphanumeric() || matches!(b, b'-' | b'_');
    let fits = id.len() <= LONGEST_ID && id.bytes().all(plain);
    if fits {
        Ok(Some(id).filter(|id| !id.is_empty()))
    } else {
        Err(TokenRefusal::Claim(format!("{name} is not a valid id")))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn provider(yaml: &str) -> Result<Provider, String> {
        bko_base::yaml::from_str::<RawProvider>(yaml).map_err(|error| error.to_string())?.try_into()
    }

    fn identity(yaml: &str, claims: &Value, trusted: &[&str]) -> Result<(String, bool, Option<u32>), TokenRefusal> {
        let claims = Claims::parse(claims.to_string().as_bytes()).unwrap();
        let trusted = trusted.iter().map(|event| (*event).to_owned()).collect();
        let verified = provider(yaml).unwrap().identity(&claims, &trusted)?;
        Ok((verified.repo.to_string(), verified.untrusted, verified.pull_request.map(NonZeroU32::get)))
    }

    #[test]
    fn each_provider_says_whose_code_it_is() {
        let forgejo = "{type: forgejo, issuer: https://codeberg.org/api/actions}";
        let gitlab = "{type: gitlab, issuer: 'https://git.acme.example:8443'}";
        let strict = "{type: gitlab, strictUnprotectedRefs: true}";
        let custom = "{type: acme, issuer: https://ci.acme.example, repoClaim: repo, host: git.acme.example}";
        let push = json!({"repository": "Acme/Shop", "ref": "refs/heads/main", "event_name": "push"});
        let with = |key: &str, value: Value| {
            let mut claims = push.clone();
            claims[key] = value;
            claims
        };
        for (yaml, claims, want) in [
            ("{type: github}", push.clone(), ("github.com/acme/shop", false, None)),
            ("{type: github, host: ghe.acme.example}", push.clone(), ("ghe.acme.example/acme/shop", false, None)),
            (forgejo, push.clone(), ("codeberg.org/acme/shop", false, None)),
            (forgejo, with("ref", json!("refs/pull/7/head")), ("codeberg.org/acme/shop", true, Some(7))),
            ("{type: github}", with("ref", json!("refs/pull/7/merge")), ("github.com/acme/shop", true, Some(7))),
            ("{type: github}", with("ref", json!("refs/pull/07/merge")), ("github.com/acme/shop", true, None)),
            ("{type: github}", with("ref", json!("refs/pull/99999999999/merge")), ("github.com/acme/shop", true, None)),
            ("{type: github}", with("ref", json!("refs/pull/-1/merge")), ("github.com/acme/shop", true, None)),
            ("{type: github}", with("ref", json!(null)), ("github.com/acme/shop", true, None)),
            ("{type: github}", with("event_name", json!("pull_request_target")), ("github.com/acme/shop", true, None)),
            ("{type: github}", with("event_name", json!("issue_comment")), ("github.com/acme/shop", true, None)),
            ("{type: github}", with("event_name", json!("workflow_run")), ("github.com/acme/shop", true, None)),
            (
                gitlab,
                json!({"project_path": "a/b/c", "job_project_path": "a/b/c", "ref_protected": "false"}),
                ("git.acme.example/a/b/c", false, None),
            ),
            // Before GitLab 18.4, no claim tells a fork from a branch.
            (gitlab, json!({"project_path": "a/b", "ref_protected": "false"}), ("git.acme.example/a/b", true, None)),
            (gitlab, json!({"project_path": "a/b", "ref_protected": "true"}), ("git.acme.example/a/b", false, None)),
            (
                gitlab,
                json!({"project_path": "a/b", "ref_protected": "true", "pipeline_source": "merge_request_event"}),
                ("git.acme.example/a/b", true, None),
            ),
            (strict, json!({"project_path": "a/b", "ref_protected": "true"}), ("gitlab.com/a/b", false, None)),
            (strict, json!({"project_path": "a/b", "ref_protected": true}), ("gitlab.com/a/b", false, None)),
            (strict, json!({"project_path": "a/b"}), ("gitlab.com/a/b", true, None)),
            (
                custom,
                json!({"repo": "acme/shop", "ref": "refs/pull/7/merge"}),
                ("git.acme.example/acme/shop", false, None),
            ),
        ] {
            let got = identity(yaml, &claims, &[]).unwrap();
            assert_eq!((got.0.as_str(), got.1, got.2), want, "{yaml} {claims}");
        }
        // Only listed events are trusted. A missing or non-text event is not.
        for event in TRUSTED_EVENTS {
            assert!(!identity("{type: github}", &with("event_name", json!(event)), &[]).unwrap().1, "{event}");
            assert!(identity("{type: github}", &with("ref", json!("refs/pull/7/merge")), &[event]).unwrap().1);
        }
        for event in [
            json!(null),
            json!(["push"]),
            json!({"push": true}),
            json!(7),
            json!(""),
            json!("Push"),
            json!("push "),
            json!("issues"),
            json!("discussion_comment"),
            json!("deployment_status"),
            json!("pull_request"),
            json!("dynamic"),
        ] {
            for yaml in ["{type: github}", forgejo] {
                assert!(identity(yaml, &with("event_name", event.clone()), &[]).unwrap().1, "{yaml} {event}");
            }
        }
        let mut silent = push.clone();
        silent.as_object_mut().unwrap().remove("event_name");
        assert!(identity("{type: github}", &silent, &[]).unwrap().1, "no event at all");
        assert!(!identity("{type: github}", &with("event_name", json!("deployment")), &["deployment"]).unwrap().1);
        let target = with("event_name", json!("pull_request_target"));
        assert!(!identity("{type: github}", &target, &["pull_request_target"]).unwrap().1);
        assert!(identity("{type: github}", &target, &["workflow_run"]).unwrap().1);
    }

    #[test]
    fn gitlab_s_merge_requests_are_kept_apart_by_their_source() {
        let job = |yaml: &str, (id, path): (&str, &str), branch: &str| {
            let claims = json!({
                "project_id": id, "project_path": path, "namespace_id": format!("1{id}"),
                "job_project_id": "22", "job_project_path": "acme/shop", "job_namespace_id": "122",
                "pipeline_source": "merge_request_event", "ref": branch, "ref_path": format!("refs/heads/{branch}"),
                "ref_protected": (branch == "main").to_string(),
            });
            let claims = Claims::parse(claims.to_string().as_bytes()).unwrap();
            let verified = provider(yaml).unwrap().identity(&claims, &BTreeSet::new()).unwrap();
            assert_eq!(verified.repo.as_str(), "gitlab.com/acme/shop");
            assert_eq!(verified.ids.unwrap().to_string(), "repository 22 of owner 122");
            verified.pull_request.filter(|_| verified.untrusted).map(NonZeroU32::get)
        };
        let (lax, strict) = ("{type: gitlab}", "{type: gitlab, strictUnprotectedRefs: true}");
        let (own, ann, bob) = (("22", "acme/shop"), ("31", "ann/shop"), ("32", "bob/shop"));
        assert_eq!([job(lax, own, "fix"), job(strict, own, "main")], [None, None], "trusted");
        let members = [job(strict, own, "fix"), job(strict, own, "feature")].map(Option::unwrap);
        let strangers = [job(lax, ann, "fix"), job(lax, bob, "fix"), job(strict, ann, "main")].map(Option::unwrap);
        assert_eq!(members.iter().chain(&strangers).collect::<BTreeSet<_>>().len(), 5);
        assert!(members.iter().all(|n| *n < 2_000_000_000) && strangers.iter().all(|n| *n >= 2_000_000_000));
        assert_eq!(job("{type: gitlab, repoClaim: job_project_path}", ann, "fix"), Some(strangers[0]));
        let nameless = json!({"project_id": "31", "project_path": "ann/shop", "job_project_id": "22"});
        assert!(matches!(identity(lax, &nameless, &[]), Err(TokenRefusal::Claim(_))));
    }

    #[test]
    fn a_claim_that_is_no_path_gives_no_repository() {
        for repo in [
            "",
            " ",
            "acme//shop",
            "/acme",
            "acme/",
            "../secret",
            "a/./b",
            "a b/c",
            "a\u{0}/b",
            "u@h/x",
            "h:1/x",
            "a?b",
            "a#b",
            "a\\b",
            "https://x/y",
            "acme/shop.git",
            "acme/shop.GIT",
            "acme/shop.git.git",
            "acme/shop/.git",
            "acme/.git",
            "team/\u{212a}it",
            "\u{130}/shop",
            "acme/sh\u{f6}p",
        ] {
            let claims = json!({"repository": repo, "ref": "refs/heads/main"});
            assert!(matches!(identity("{type: github}", &claims, &[]), Err(TokenRefusal::Claim(_))), "{repo:?}");
        }
        // A provider may have letters of all alphabets; none of them becomes one of ASCII.
        let unicode = "{type: acme, issuer: https://ci.acme.example, repoClaim: repository, host: git.acme.example, \
                       allowNonAscii: true}";
        let claims = json!({"repository": "Acme/Sh\u{d6}p"});
        assert_eq!(identity(unicode, &claims, &[]).unwrap().0, "git.acme.example/acme/sh\u{f6}p");
        for repo in ["team/\u{212a}it", "\u{130}/shop", "acme/sh\u{f6}p.git"] {
            assert!(identity(unicode, &json!({"repository": repo}), &[]).is_err(), "{repo:?}");
        }
        for repo in [json!(null), json!(7), json!(["acme/shop"])] {
            let claims = json!({"repository": repo, "ref": "refs/heads/main"});
            assert!(identity("{type: github}", &claims, &[]).is_err(), "{repo}");
        }
    }

    #[test]
    fn what_is_missing_or_wrong_is_named() {
        for (yaml, want) in [
            ("{type: forgejo}", "issuer: is missing; type \"forgejo\" needs it"),
            ("{type: acme, issuer: https://ci.acme.example}", "host: is missing; type \"acme\" needs it"),
            ("{type: acme, issuer: https://a.b, host: a.b}", "repoClaim: is missing; type \"acme\" needs it"),
            ("{type: github, audience: ' '}", "audience: is blank"),
            ("{type: github, host: a/b}", "host: expected a host such as git.example.org, found \"a/b\""),
            (
                "{type: github, issuer: http://a.b}",
                "issuer: expected an https URL in ASCII with a lower-case host and without user, query or fragment, \
                 found \"http://a.b\"",
            ),
            (
                "{type: github, strictUnprotectedRefs: true}",
                "strictUnprotectedRefs: only type gitlab has protected refs, not \"github\"",
            ),
        ] {
            assert_eq!(provider(yaml).unwrap_err(), want, "{yaml}");
        }
        let enterprise = "{type: github, issuer: https://token.actions.githubusercontent.com/acme}";
        assert_eq!(provider(enterprise).unwrap().host, "github.com");
        assert!(provider("{type: github, isuer: x}").unwrap_err().contains("unknown field `isuer`"));
    }

    #[test]
    fn a_known_type_in_capitals_trusts_no_pull_request_and_a_custom_one_warns() {
        let pull = json!({"repository": "acme/shop", "ref": "refs/pull/7/merge", "event_name": "pull_request"});
        let of = |kind: &str| format!("{{type: {kind}, issuer: https://a.b, host: a.b, repoClaim: repository}}");
        for kind in ["Forgejo", "GitHub", "GITEA"] {
            assert_eq!(identity(&of(kind), &pull, &[]).unwrap(), ("a.b/acme/shop".to_owned(), true, Some(7)));
            assert_eq!(provider(&of(kind)).unwrap().warning(), None);
        }
        assert!(provider(&of("github-actions")).unwrap_err().contains("did you mean \"github\"?"));
        assert!(provider(&of("acme")).unwrap().warning().unwrap().contains("all its tokens are trusted"));
    }

    #[test]
    fn another_github_without_a_host_keeps_its_keys_and_is_told_both_choices() {
        for (issuer, host) in [
            ("https://ghes.acme.example/_services/token", "ghes.acme.example"),
            ("https://token.actions.acme.ghe.com", "acme.ghe.com"),
            ("https://token.actions.githubusercontent.com.other.example", "githubusercontent.com.other.example"),
        ] {
            let yaml = format!("{{type: github, issuer: {issuer}}}");
            assert_eq!(identity(&yaml, &json!({"repository": "acme/shop"}), &[]).unwrap().0, "github.com/acme/shop");
            let warning = provider(&yaml).unwrap().warning().unwrap();
            for part in
                ["`host: github.com` keeps the keys", &format!("`host: {host}`"), "every project with an empty cache"]
            {
                assert!(warning.contains(part), "{warning}");
            }
            assert_eq!(
                provider(&format!("{{type: github, issuer: {issuer}, host: github.com}}")).unwrap().warning(),
                None
            );
        }
        assert_eq!(provider("{type: github}").unwrap().warning(), None);
    }

    #[test]
    fn ids_are_those_of_the_tokens_repository() {
        let ids = |yaml: &str, claims: Value| {
            let mut all = json!({"repository": "acme/shop", "project_path": "acme/shop"});
            all.as_object_mut().unwrap().extend(claims.as_object().unwrap().clone());
            let claims = Claims::parse(all.to_string().as_bytes()).unwrap();
            let verified = provider(yaml).unwrap().identity(&claims, &BTreeSet::new());
            verified.map(|verified| verified.ids.map(|ids| ids.to_string()).unwrap_or_default())
        };
        let (github, gitlab) = ("{type: github}", "{type: gitlab}");
        let both = json!({"repository_id": "74", "repository_owner_id": "65"});
        assert_eq!(ids(github, both.clone()).unwrap(), "repository 74 of owner 65");
        assert_eq!(ids(github, json!({"repository_id": 74})).unwrap(), "repository 74");
        assert_eq!(ids(github, json!({"repository_id": null})).unwrap(), "");
        assert_eq!(ids(gitlab, json!({"project_id": "22", "namespace_id": "7"})).unwrap(), "repository 22 of owner 7");
        assert_eq!(ids(gitlab, both.clone()).unwrap(), "", "another provider's claims");
        assert_eq!(ids("{type: a, issuer: https://a.b, repoClaim: repository, host: a.b}", both).unwrap(), "");
        for odd in [json!([74]), json!(-1), json!(1.5), json!(true), json!("7 4"), json!("7".repeat(65))] {
            assert!(matches!(ids(github, json!({"repository_id": odd})), Err(TokenRefusal::Claim(_))), "{odd}");
        }
    }
}
