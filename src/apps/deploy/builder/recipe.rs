//! Makes the image of a fetched source on one daemon. IO: reads the source; the builds.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io::Read as _;
use std::path::Path;

use bko_apps_core::api::BuildFailure;
use bko_apps_core::job::Report;
use bko_apps_core::{image, procfile};

use crate::choose::Choice;
use crate::farm::{Farm, option};
use crate::push::{NO_CACHE, push};
use crate::registry::EarlyLogin;
use crate::report::{self, broken};
use crate::tree::Tree;
use crate::{buildpacks, user};

/// What the builds of all architectures share.
pub(crate) struct Recipe {
    pub(crate) choice: Choice,
    pub(crate) tree: Tree,
    /// The flags that offer `build.secrets`.
    pub(crate) secrets: Vec<OsString>,
    /// What buildpacks have stored for the architecture before, so that a key which they draw is the same in all.
    pub(crate) stores: Option<BTreeMap<String, String>>,
}

impl Recipe {
    /// Builds and pushes, and returns the digest.
    pub(crate) async fn build(&mut self, farm: &mut Farm<'_>, report: &mut Report) -> Result<String, BuildFailure> {
        let (order, name, tree, secrets) = (farm.order, farm.image.clone(), &self.tree, &self.secrets);
        let no_cache = farm.no_cache.then_some(NO_CACHE);
        let own = |file: &Path| {
            let variables = order.variables().map(|(name, value)| option("--build-arg", format!("{name}={value}")));
            let stage = order.settings.target.iter().map(|target| option("--stage", target));
            let last = [option("--file", file), tree.context().into()];
            Vec::from_iter(
                secrets.iter().cloned().chain(variables).chain(stage).chain(no_cache.map(OsString::from)).chain(last),
            )
        };
        let words = match &self.choice {
            Choice::Dockerfile(file) => {
                let declares = start_of(file)?.contains(image::PROCESSES);
                report.procfile = if declares { unused_procfile(farm, tree) } else { procfile(farm, tree)? };
                own(file)
            }
            Choice::Frontend { image, file } => {
                report.procfile = procfile(farm, tree)?;
                farm.log.say(&format!("with the frontend {image}"));
                // The frontend for Dockerfiles hands the whole build over, without parsing the file.
                [own(file), vec![option("--build-arg=BUILDKIT_SYNTAX", image)]].concat()
            }
            Choice::Buildpacks { builder } => {
                buildpacks::prepare(farm, builder, tree, secrets, &mut self.stores, report).await?
            }
        };
        let login = EarlyLogin::begin(farm);
        let pushed = push(farm, &name, &words, report).await;
        farm.registry = login.and_then(EarlyLogin::end);
        let has_buildpacks = matches!(self.choice, Choice::Buildpacks { .. });
        let digest = if has_buildpacks { pushed.map_err(buildpacks::explain) } else { pushed };
        user::give(farm, digest?).await
    }
}

/// A file of the source may be larger than the Job's memory.
fn start_of(path: &Path) -> Result<String, BuildFailure> {
    let mut bytes = Vec::new();
    let read = std::fs::File::open(path).and_then(|file| file.take(1 << 20).read_to_end(&mut bytes));
    read.map_err(|error| broken("read the Dockerfile", &error))?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// The process types of the app's Procfile, if it has one.
pub(crate) fn procfile(farm: &Farm<'_>, tree: &Tree) -> Result<BTreeMap<String, String>, BuildFailure> {
    let bytes = tree.bytes(&tree.own("Procfile"))?.unwrap_or_default();
    let procfile = procfile::parse(&bytes).map_err(report::refused)?;
    procfile.warnings.iter().for_each(|warning| farm.log.say(&format!("warning: {warning}")));
    Ok(procfile.processes)
}

/// The same where the image declares its own, so that a mistake is only a warning.
pub(crate) fn unused_procfile(farm: &Farm<'_>, tree: &Tree) -> BTreeMap<String, String> {
    procfile(farm, tree).inspect_err(|fault| farm.log.say(&format!("warning: {}", fault.cause))).unwrap_or_default()
}
