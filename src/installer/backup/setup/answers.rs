//! The answers to setup's questions: from flags, from an unfinished run, or from the terminal. They hold no secret.

use std::path::{Path, PathBuf};

use anyhow::Context as _;
use bko_backup::{Addressing, Credentials, S3Flags};
use bko_base::error::{Failure, usage};
use bko_engine::cli::report;
use serde::{Deserialize, Serialize};

use super::args::{self, SetupArgs};
use super::terminal;
use crate::family::is_place;
use crate::key;
use crate::location::Candidate;

/// `None` is an open question.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Answers {
    /// Empty for no domain.
    pub(super) domain: Option<String>,
    pub(super) location: Option<Location>,
    /// The recovery file to write.
    pub(super) recovery_file: Option<PathBuf>,
    /// The recovery file to restore from.
    pub(super) restore: Option<PathBuf>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Location {
    Local,
    Outside(Outside),
}

/// A bucket or a mounted folder.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Outside {
    pub(super) url: String,
    endpoint: Option<String>,
    region: Option<String>,
    ca_bundle: Option<String>,
    addressing: String,
}

impl Answers {
    /// The answers that the command line gives.
    pub(super) fn of(args: &SetupArgs) -> Result<Self, Failure> {
        let location = match &args.backup_url {
            Some(url) => Some(Location::Outside(Outside::new(url, &args.s3)?)),
            None => args.local_backups.then_some(Location::Local),
        };
        Ok(Self {
            domain: args.domain.clone().or_else(|| args.no_domain.then(String::new)),
            location,
            recovery_file: args.recovery_file.as_deref().map(absolute).transpose()?,
            restore: args.restore.as_deref().map(absolute).transpose()?,
        })
    }

    /// Fills the open questions with earlier answers.
    pub(super) fn or(self, earlier: Self) -> Self {
        Self {
            domain: self.domain.or(earlier.domain),
            location: self.location.or(earlier.location),
            recovery_file: self.recovery_file.or(earlier.recovery_file),
            restore: self.restore.or(earlier.restore),
        }
    }
}

/// A later run may start in another folder.
pub(super) fn absolute(path: &Path) -> Result<PathBuf, Failure> {
    if path == Path::new("-") {
        return Err(usage("`cluster setup` needs the recovery file as a file, not as -").hint("pass its path"));
    }
    Ok(std::path::absolute(path).context("cannot determine the path of the recovery file")?)
}

pub(super) async fn ask_domain() -> Result<String, Failure> {
    report::complain("Apps are served at NAME.DOMAIN, so the DNS record *.DOMAIN must lead to this server.");
    let parse = |text: &str| if text.is_empty() { Ok(String::new()) } else { args::domain(text) };
    terminal::ask("Domain, such as apps.example.com (empty for a trial without one)", parse).await
}

pub(super) async fn ask_location(given: &S3Flags) -> Result<Location, Failure> {
    report::complain("Backups survive the loss of this server only in a bucket, or in a folder on another disk.");
    let question = "Backup location, such as s3://BUCKET/PREFIX (empty for this server's own disk)";
    let parse = |text: &str| match text.is_empty() || is_place(text.trim_end_matches('/')) {
        true => Ok(text.to_owned()),
        false => Err("expected s3://BUCKET/PREFIX, or a folder's absolute path".to_owned()),
    };
    let (url, mut flags) = (terminal::ask(question, parse).await?, given.clone());
    if url.is_empty() {
        return Ok(Location::Local);
    }
    if url.starts_with("s3://") && flags.s3_endpoint.is_none() && flags.s3_region.is_none() {
        flags.s3_endpoint = terminal::ask_optional("URL of the S3 server (empty for Amazon)").await?;
        flags.s3_region = terminal::ask_optional("Region (empty for us-east-1)").await?;
    }
    Outside::new(&url, &flags).map(Location::Outside)
}

impl Outside {
    /// The texts are stored and printed, so none may have the form of a URL with a password.
    fn new(url: &str, flags: &S3Flags) -> Result<Self, Failure> {
        if flags.s3_endpoint.as_ref().is_some_and(|endpoint| endpoint.contains('@')) {
            return Err(usage("the URL of the S3 server contains a login")
                .hint("leave that out, and export AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"));
        }
        Ok(Self {
            url: crate::location::checked_url(url)?,
            endpoint: flags.s3_endpoint.clone(),
            region: flags.s3_region.clone(),
            ca_bundle: flags.s3_ca_bundle.clone(),
            addressing: format!("{:?}", flags.s3_addressing).to_lowercase(),
        })
    }

    /// The location with its key, which comes from the environment or else from the terminal.
    pub(super) async fn candidate(&self, is_interactive: bool) -> Result<Candidate, Failure> {
        let flags = S3Flags {
            s3_endpoint: self.endpoint.clone(),
            s3_region: self.region.clone(),
            s3_ca_bundle: self.ca_bundle.clone(),
            s3_addressing: Addressing::named(&self.addressing),
        };
        if !is_interactive || self.url.starts_with('/') || key::exported().is_some() {
            return Candidate::from_flags(&self.url, &flags);
        }
        let id = terminal::ask_optional(&format!("Access key ID for {}", self.url)).await?.unwrap_or_default();
        let secret = terminal::ask_secret("Secret access key (not shown)")?;
        Candidate::bucket(self.url.clone(), &flags, Credentials::new(id.as_str(), secret.as_str()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answers(line: &str) -> Answers {
        Answers::of(&args::parse(line.split_whitespace().map(str::to_owned).collect()).unwrap()).unwrap()
    }

    #[test]
    fn a_flag_replaces_a_stored_answer_and_the_others_stay() {
        let first = answers("--domain a.test --backup-url s3://acme/prod/ --s3-region eu-1 --s3-addressing virtual");
        let stored: Answers = serde_json::from_str(&serde_json::to_string(&first).unwrap()).unwrap();
        assert_eq!(answers("").or(stored.clone()), first);
        assert_eq!(answers("--no-domain").or(stored), Answers { domain: Some(String::new()), ..first.clone() });
        let Some(Location::Outside(outside)) = first.location else { panic!("{first:?}") };
        assert_eq!((outside.url.as_str(), outside.addressing.as_str()), ("s3://acme/prod", "virtual"));
    }
}
