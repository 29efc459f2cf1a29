//! The package that a command names: by its name, or by the reference that `pkg push` printed. IO: none.

use std::str::FromStr;

use anyhow::anyhow;
use bko_delivery_core::package;
use bko_delivery_core::policy::{self, Environment, Policy};
use bko_delivery_core::promotion::PackageName;
use bko_engine::cli::exit::Failure;
use bko_registry::{Digest, Reference, Repository};

use super::usage;

/// `[NAMESPACE/]NAME`, or `REGISTRY/[NAMESPACE/]NAME[:VERSION][@DIGEST]`.
#[derive(Clone, Debug)]
pub(super) struct Named {
    pub(super) name: String,
    namespace: Option<String>,
    reference: Option<Reference>,
}

impl FromStr for Named {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if !text.contains([':', '@']) && !text.split_once('/').is_some_and(|(host, _)| host.contains('.')) {
            let PackageName { namespace, name } = text.parse::<PackageName>()?;
            return Ok(Self { name, namespace, reference: None });
        }
        // A version's `+` is `_` in its tag.
        let reference = text
            .replace('+', "_")
            .parse::<Reference>()
            .map_err(|error| format!("want NAME, NAMESPACE/NAME or a reference; {error}"))?;
        let last = reference.repository.path().rsplit('/').next().unwrap_or_default();
        Ok(Self { name: last.parse::<PackageName>()?.name, namespace: None, reference: Some(reference) })
    }
}

impl Named {
    pub(super) fn is_reference(&self) -> bool {
        self.reference.is_some()
    }

    /// Only a registry of the tree tells where a reference's prefix ends. That of the environment `to` comes first.
    pub(super) fn namespace(&self, policy: &Policy, to: &Environment) -> Result<Option<String>, Failure> {
        let Some(Reference { repository, .. }) = &self.reference else { return Ok(self.namespace.clone()) };
        let parent = repository.path().rsplit('/').nth(1);
        for Environment { registry, .. } in [to].into_iter().chain(&policy.environments) {
            for namespace in [None, parent] {
                let named = package::repository(registry, namespace, &self.name).parse::<Repository>();
                if named.as_ref() == Ok(repository) {
                    return Ok(namespace.map(str::to_owned));
                }
            }
        }
        let error = anyhow!("{repository} is in no registry of {}; {} has {}", policy::FILE, to.name, to.registry);
        Err(usage(error).hint("bring it there with `pkg copy`, or name it as NAMESPACE/NAME VERSION"))
    }

    /// The version and the digest, of the reference or of the other arguments.
    pub(super) fn pin(
        &self,
        version: Option<String>,
        digest: Option<Digest>,
    ) -> Result<(Option<String>, Option<Digest>), Failure> {
        let Some(reference) = &self.reference else { return Ok((version, digest)) };
        let tagged = reference.tag.as_ref().map(|tag| tag.replace('_', "+"));
        Ok((agreed("VERSION", tagged, version)?, agreed("--digest", reference.digest.clone(), digest)?))
    }
}

fn agreed<T: PartialEq + std::fmt::Display>(
    what: &str,
    own: Option<T>,
    given: Option<T>,
) -> Result<Option<T>, Failure> {
    match (own, given) {
        (Some(own), Some(given)) if own != given => {
            Err(usage(anyhow!("{what} is {given}, but the reference has {own}")).hint(format!("leave {what} out")))
        }
        (own, given) => Ok(own.or(given)),
    }
}
