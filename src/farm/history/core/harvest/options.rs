//! What a client has asked of a build: BuildKit's frontend attributes. Pure.

use std::collections::BTreeMap;

use bko_base::buildkit::{DEPLOY_APP, DEPLOY_BY, DEPLOY_NUMBER};
use bko_base::dns;
use bko_base::mask::{Masker, variables};
use jiff::Timestamp;

use super::arguments::Fingerprints;
use crate::report::{Argument, Deploy, Warning};

/// The most arguments and platforms that are named.
const LISTED: usize = 100;

/// The longest name of an argument, a branch, a stage or a platform.
const NAME: usize = 200;

/// The options of a build. They hold secrets, so they cannot be printed.
#[derive(Default)]
pub struct Options(BTreeMap<String, String>);

impl FromIterator<(String, String)> for Options {
    fn from_iter<I: IntoIterator<Item = (String, String)>>(options: I) -> Self {
        Self(options.into_iter().collect())
    }
}

impl Options {
    pub(super) fn masker(&self) -> Masker {
        let given = self.build_arguments().flat_map(|(name, value)| variables::secrets(name, value));
        let secrets = given.chain(self.0.values().flat_map(|value| variables::secrets_of_urls(value)));
        // Its commit is shown anyway, and is often the tag of its image.
        let commit = self.commit().unwrap_or_default();
        Masker::new(secrets.filter(|secret| !commit.starts_with(secret)))
    }

    pub(super) fn arguments(&self, masker: &Masker, known: &mut Fingerprints, began: Timestamp) -> Vec<Argument> {
        let argument = |(name, value): (&str, &str)| {
            let name = masker.short(name, NAME);
            Argument { has_changed: known.note(&name, value, began), name }
        };
        self.build_arguments().take(LISTED).map(argument).collect()
    }

    /// The lint `SecretInBuildArg`.
    pub(super) fn leaks(&self, masker: &Masker) -> Vec<Warning> {
        let warning = |(name, _): (&str, &str)| Warning {
            rule: Some("SecretInBuildArg".to_owned()),
            message: format!(
                "the build argument `{}` contains a secret, which BuildKit keeps in its history and may write \
                     into the image; pass it with `--secret`, and read it with `RUN --mount=type=secret`",
                masker.short(name, NAME)
            ),
            line: None,
        };
        self.build_arguments()
            .filter(|(name, value)| variables::is_credential(name, value))
            .take(10)
            .map(warning)
            .collect()
    }

    pub(super) fn commit(&self) -> Option<String> {
        let of_context = || self.of_git_context(&["checksum", "commit", "ref"]).find_map(commit);
        let named = |option| self.get(option).and_then(commit);
        named("vcs:revision").or_else(of_context).or_else(|| named("label:org.opencontainers.image.revision"))
    }

    pub(super) fn branch(&self, masker: &Masker) -> Option<String> {
        let of_context = || self.of_git_context(&["branch", "tag", "ref"]).find(|revision| commit(revision).is_none());
        let branch = self.get("vcs:branch").or_else(|| self.get("vcs:ref")).or_else(of_context)?;
        let short = ["refs/heads/", "refs/tags/"].into_iter().find_map(|prefix| branch.strip_prefix(prefix));
        Some(masker.short(short.unwrap_or(branch), NAME))
    }

    pub(super) fn deploy(&self, masker: &Masker) -> Option<Deploy> {
        let app = self.get(DEPLOY_APP).filter(|app| dns::is_label(app))?.to_owned();
        let by = self.get(DEPLOY_BY).map(|by| masker.short(by, NAME));
        Some(Deploy { app, number: self.get(DEPLOY_NUMBER)?.parse().ok()?, by })
    }

    pub(super) fn target(&self, masker: &Masker) -> Option<String> {
        self.get("target").map(|target| masker.short(target, NAME))
    }

    pub(super) fn platforms(&self, masker: &Masker) -> Vec<String> {
        let platforms = self.get("platform").into_iter().flat_map(|platforms| platforms.split(','));
        platforms.take(LISTED).map(|platform| masker.short(platform, NAME)).collect()
    }

    fn get(&self, option: &str) -> Option<&str> {
        self.0.get(option).map(String::as_str).filter(|value| !value.is_empty())
    }

    fn build_arguments(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().filter_map(|(option, value)| Some((option.strip_prefix("build-arg:")?, value.as_str())))
    }

    /// The revisions in `URL#REVISION:FOLDER` and in `URL?PARAMETER=REVISION`.
    fn of_git_context(&self, parameters: &[&str]) -> impl Iterator<Item = &str> {
        let context = self.get("context").unwrap_or_default();
        let (url, fragment) = context.split_once('#').unwrap_or((context, ""));
        let query = url.split_once('?').filter(|(url, _)| url.ends_with(".git")).map_or("", |(_, query)| query);
        let pairs = query.split('&').filter_map(|pair| pair.split_once('='));
        let named = pairs.filter(move |(parameter, _)| parameters.contains(parameter)).map(|(_, revision)| revision);
        named.chain(fragment.split(':').next()).filter(|revision| !revision.is_empty())
    }
}

/// A whole id of a commit. buildx marks that of a changed checkout.
pub(super) fn commit(revision: &str) -> Option<String> {
    let id = revision.strip_suffix("-dirty").unwrap_or(revision);
    (matches!(id.len(), 40 | 64) && id.bytes().all(|byte| byte.is_ascii_hexdigit())).then(|| id.to_ascii_lowercase())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_commit_is_no_secret_under_any_name() {
        let id = "0a1b".repeat(10);
        let options = [("vcs:revision", id.as_str()), ("build-arg:BUILD", &id[..8]), ("build-arg:FOO", "hunter22")];
        let options = Options::from_iter(options.map(|(name, value)| (name.to_owned(), value.to_owned())));
        assert_eq!(options.masker().text(&format!("app:{id} hunter22")), format!("app:{id} ***"));
    }

    #[test]
    fn commit_and_branch_come_from_the_client_or_from_a_git_context() {
        let id = "ab".repeat(20);
        for (option, value, has_commit, branch) in [
            ("vcs:revision", format!("{id}-dirty"), true, None),
            ("vcs:revision", "=cmd()".to_owned(), false, None),
            ("vcs:branch", "=cmd()".to_owned(), false, Some("=cmd()")),
            ("context", "https://me:hunter2@example.org/a.git#refs/heads/a/b:web".to_owned(), false, Some("a/b")),
            ("context", format!("git@example.org:a.git#{id}"), true, None),
            ("context", format!("https://example.org/a.git?tag=v1&checksum={id}"), true, Some("v1")),
            ("context", "https://example.org/a.tar?ref=x".to_owned(), false, None),
        ] {
            let options = Options::from_iter([(option.to_owned(), value.clone())]);
            assert_eq!(options.commit(), has_commit.then(|| id.clone()), "{value}");
            assert_eq!(options.branch(&options.masker()).as_deref(), branch, "{value}");
        }
    }

    #[test]
    fn a_deploy_needs_the_name_of_an_app_and_a_number() {
        let deploy = |app: &str, number: &str| {
            let options = [(DEPLOY_APP, app), (DEPLOY_NUMBER, number), (DEPLOY_BY, "grace@example.com")];
            let options = Options::from_iter(options.map(|(name, value)| (name.to_owned(), value.to_owned())));
            options.deploy(&options.masker())
        };
        let by = Some("grace@example.com".to_owned());
        assert_eq!(deploy("shop", "2"), Some(Deploy { app: "shop".into(), number: 2, by }));
        assert_eq!([deploy("../shop", "2"), deploy("shop", "two"), deploy("", "2")], [None, None, None]);
    }
}
