//! The SDK: reads and validates manifests, and builds, pushes and resolves packages as the `pkg` verbs do.
//!
//! In: folders and references. Out: values, or an [`Error`] with a reason and a hint. IO: files, registries.
//! Nothing here prints or reads the `DK_` variables. `docs/delivery/sdk.md` is the guide.

use std::path::{Path, PathBuf};

use anyhow::Context as _;
pub use bko_base::error::{Problem as Error, Reason};
pub use bko_base::fault::Fault;
use bko_delivery_core::manifest::check_version;
pub use bko_delivery_core::manifest::{Report, Transform};
pub use bko_delivery_core::package::Package;
use bko_delivery_core::package::tag;
use bko_registry::{Client, Credentials, Reference, Repository, Settings};

pub use crate::ops::build::Options;
pub use crate::ops::push::Pushed;
use crate::ops::push::{Prepared, Push};
use crate::ops::{self, Failure, failed, package_failure, registry_failure, usage};
use crate::package::layout::Layout;
use crate::package::source::{Source, folder_of};

/// Checks a package's folder, or the folder of a `dk.yaml`. Even a file that cannot be read is a fault in the report.
pub fn validate(path: &Path) -> Report {
    Source::read(&folder_of(path.to_owned())).report
}

/// Reads the `dk.yaml` of a valid package.
///
/// # Errors
/// [`validate`] finds faults. The message lists them all.
pub fn read(path: &Path) -> Result<Transform, Error> {
    let report = validate(path);
    ops::build::accept(&report, &|_| ()).map_err(Failure::into_problem)?;
    Ok(report.linted.contents.transform)
}

/// Builds a folder into the OCI layout `layout`, without a network. `registry` is the value of `${REGISTRY}`.
///
/// # Errors
/// The folder or the options are not valid, or `layout` holds something other than an earlier build.
pub fn build(folder: &Path, layout: &Path, registry: Option<&str>, options: &Options) -> Result<Package, Error> {
    let build = || -> Result<Package, Failure> {
        check(options)?;
        ops::build::build(folder, layout, registry, options, &|_| ())?;
        Ok(Layout::open(layout)?.package()?)
    };
    build().map_err(Failure::into_problem)
}

/// The checks that the command line makes while it parses its flags.
fn check(options: &Options) -> Result<(), Failure> {
    if let Some(version) = &options.package_version {
        check_version(version).map_err(|error| usage(format!("package_version: {error}")))?;
    }
    if options.git_stamp && options.revision.is_some() {
        return Err(usage("git_stamp and revision both name the commit").hint("set only one of them"));
    }
    Ok(())
}

/// How a registry is reached. The default is anonymous, over TLS. It has no `Debug`, since it holds a password.
#[derive(Clone, Default)]
pub struct Access {
    /// A user and a password or token. Only the registry's own host gets them.
    pub login: Option<(String, String)>,
    /// Docker's `config.json`, for other logins and credential helpers.
    pub docker_config: Option<PathBuf>,
    /// CA certificates in PEM to trust in addition to the system's.
    pub authorities: Vec<u8>,
    /// Whether the registry has no TLS.
    pub plain_http: bool,
}

/// A registry of packages. Its methods need a Tokio runtime, and clones share their connections.
#[derive(Clone)]
pub struct Registry {
    client: Client,
    prefix: String,
}

impl Registry {
    /// The registry `HOST[/PREFIX]`. No request is sent yet.
    ///
    /// # Errors
    /// The name or the authorities are not valid.
    pub fn new(prefix: &str, access: Access) -> Result<Self, Error> {
        Ok(Self { client: client(prefix, access).map_err(Failure::into_problem)?, prefix: prefix.to_owned() })
    }

    /// Publishes a package's folder, whose image it pins, or a layout from [`build`]. It packs on the calling thread.
    ///
    /// # Errors
    /// The package is not valid, its image does not exist, the registry fails, or the version exists with another
    /// digest ([`Reason::Refused`]).
    pub async fn push(&self, folder: &Path, options: &Options) -> Result<Pushed, Error> {
        self.publish(folder, options).await.map_err(Failure::into_problem)
    }

    async fn publish(&self, folder: &Path, options: &Options) -> Result<Pushed, Failure> {
        check(options)?;
        let scratch = tempfile::tempdir().context("cannot create a temporary folder")?;
        let (client, options) = (self.client.clone(), options.clone());
        let push = Push { client, prefix: &self.prefix, folder, options, context: None, scratch: scratch.path() };
        let Prepared::Ready(layout) = push.prepare(&|_| ()).await? else {
            return Err(failed("the package's image has not been built").hint("push the image first"));
        };
        push.publish(&layout).await
    }

    /// Fetches the digest, manifests and pinned image of `REPOSITORY:VERSION` or `REPOSITORY@DIGEST`.
    /// The repository begins with its host. It verifies digests, but no signature.
    ///
    /// # Errors
    /// The reference is not valid or names no package, or the registry fails.
    pub async fn resolve(&self, reference: &str) -> Result<Package, Error> {
        let reference = parse(reference).map_err(Failure::into_problem)?;
        crate::package::fetch(&self.client, &reference).await.map_err(|error| package_failure(error).into_problem())
    }
}

fn client(prefix: &str, access: Access) -> Result<Client, Failure> {
    // The text is not quoted, since a wrong one may contain a password.
    let repository = Repository::under(prefix, "any").map_err(|_| {
        usage("the registry must be HOST[/PREFIX] in lower case, without scheme or credentials")
            .hint("a host has a dot or a port, as in registry:5000 or docker.io/ACCOUNT")
    })?;
    let host = repository.host();
    let login = access.login.map(|(user, password)| Credentials::basic(host, &user, &password)).unwrap_or_default();
    let settings = Settings {
        authorities: bko_base::text::pem(access.authorities),
        plain_http: if access.plain_http { vec![host.to_owned()] } else { Vec::new() },
        ..Settings::default()
    };
    Client::new(settings, login.or_docker(access.docker_config, Vec::new())).map_err(registry_failure)
}

fn parse(text: &str) -> Result<Reference, Failure> {
    let reference = tag(text).parse::<Reference>().map_err(usage)?;
    if reference.tag.is_none() && reference.digest.is_none() {
        return Err(usage(format!("{text:?} names no version")).hint("append :VERSION or @DIGEST"));
    }
    // A name without a host would mean an account on Docker Hub, which anybody may own.
    let has_host = text.split_once('/').is_some_and(|(host, _)| Repository::under(host, "any").is_ok());
    if !has_host {
        return Err(usage(format!("{text:?} names no registry")).hint("begin the reference with HOST[/PREFIX]/"));
    }
    Ok(reference)
}

#[cfg(test)]
mod tests {
    use super::parse;

    #[test]
    fn a_reference_must_name_its_registry() {
        for text in ["orders:1.0.0", "orders:1", "sales/orders:1.0.0"] {
            assert!(parse(text).is_err(), "{text}");
        }
        for text in ["registry.example.com/orders:1.0.0+a", "localhost:5000/orders:1.0.0", "docker.io/a/orders:1.0.0"] {
            assert!(parse(text).is_ok(), "{text}");
        }
    }
}
