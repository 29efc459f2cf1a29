//! `app credentials`. Shell.

use bko_apps_core::credentials::CredentialKind;
use bko_base::table;
use clap::{Subcommand, ValueEnum};

use crate::cli::session::{Cli, age, cell};
use crate::ops::{Outcome, usage};
use crate::repositories::api::credentials::{
    LIST_CREDENTIALS, NewCredential, REMOVE_CREDENTIAL, SET_CREDENTIAL, StoredCredential,
};
use crate::repositories::ops::credentials::check_host;

#[derive(Subcommand)]
pub(crate) enum CredentialVerb {
    /// List the hosts that have a credential
    List,
    /// Verify a token and store it for its host. The token is read from a prompt or from standard input
    Set {
        /// What the credential is for
        kind: Kind,
        /// The URL of a private repository, a registry such as ghcr.io, or an image in that registry
        address: String,
        /// The username for the token; required for a registry [default for git: x-access-token]
        #[arg(long, value_name = "NAME")]
        username: Option<String>,
    },
    /// Remove the credential for a host
    Remove {
        /// What the credential is for
        kind: Kind,
        /// The host, as shown by `app credentials list`
        host: String,
    },
}

#[derive(Clone, Copy, ValueEnum)]
pub(crate) enum Kind {
    Git,
    Registry,
}

impl From<Kind> for CredentialKind {
    fn from(kind: Kind) -> Self {
        match kind {
            Kind::Git => Self::Git,
            Kind::Registry => Self::Registry,
        }
    }
}

pub(crate) async fn run(cli: &Cli, verb: CredentialVerb) -> Outcome {
    match verb {
        CredentialVerb::List => {
            let all = cli.open().await?.call(LIST_CREDENTIALS, &[]).send().await?;
            let row = |one: &StoredCredential| {
                [one.kind.name().into(), one.host.clone(), cell(one.set_by.as_ref()), age(one.set_at.as_ref())]
            };
            let rows = table::plain(["KIND", "HOST", "SET BY", "AGE"], all.credentials.iter().map(row));
            cli.print(&all, rows.trim_end())
        }
        CredentialVerb::Set { kind: Kind::Registry, username: None, .. } => {
            Err(usage("a registry needs --username").hint("pass the username that you use for `docker login`"))
        }
        CredentialVerb::Set { kind, address, username } => {
            let app = cli.open().await?;
            let token = cli.invocation().secret("token").await?;
            let new = NewCredential { kind: kind.into(), address, username, token };
            let stored = app.call(SET_CREDENTIAL, &[]).json(&new).send().await?;
            let what = match kind {
                Kind::Git => "repositories",
                Kind::Registry => "images",
            };
            let said = format!("{} accepted the token. {} uses it for all {what} there.", stored.host, app.name());
            cli.print(&stored, &said)
        }
        CredentialVerb::Remove { kind, host } => {
            // A path is logged, and a URL that was typed for the host may hold a token.
            check_host(&host)?;
            let (app, kind) = (cli.open().await?, CredentialKind::from(kind).name());
            let removed = app.call(REMOVE_CREDENTIAL, &[kind, &host]).send().await?;
            cli.print(&removed, &format!("Removed the {kind} credential for {}.", removed.host))
        }
    }
}
