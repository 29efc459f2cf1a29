//! Makes the image of a fetched source on one daemon. IO: reads the source; the builds.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io::Read as _;
use std::path::Path;

use bko_apps_core::api::{BuildFailure, BuildPhase};
use bko_apps_core::job::Report;
use bko_apps_core::{image, procfile, validate};

use crate::choose::{Choice, choose};
use crate::farm::{Farm, option};
use crate::push::{NO_CACHE, push};
use crate::registry::EarlyLogin;
use crate::report::{self, broken, failure};
use crate::tree::Tree;
use crate::{buildpacks, index, static_site, user};

/// What the builds of all architectures share.
pub(crate) struct Recipe {
    pub(crate) choice: Choice,
    pub(crate) tree: Tree,
    /// The flags that offer `build.secrets`.
    pub(crate) secrets: Vec<OsString>,
    /// What buildpacks have stored for the architecture before, so that a key which they draw is the same in all.
    pub(crate) stores: Option<BTreeMap<String, String>>,
    /// False for the image of a process, which runs its own command. Buildpacks read the Procfile in any case.
    pub(crate) uses_procfile: bool,
}

impl Recipe {
    /// Chooses how the source is built.
    pub(crate) fn new(farm: &mut Farm<'_>, tree: Tree) -> Result<Self, BuildFailure> {
        let (order, secrets) = (farm.order, secrets(farm)?);
        let choice = choose(order, &tree)?;
        if !order.settings.buildpacks.is_empty() && !matches!(choice, Choice::Buildpacks { .. }) {
            let cure = "to use them, set build.strategy to buildpacks";
            farm.log.say(&format!(
                "warning: build.buildpacks has no effect on a Dockerfile, a frontend or a static site; {cure}"
            ));
        }
        Ok(Self { choice, tree, secrets, stores: None, uses_procfile: true })
    }

    /// Builds and pushes for all architectures, and returns the digest.
    pub(crate) async fn make(mut self, farm: &mut Farm<'_>, report: &mut Report) -> Result<String, BuildFailure> {
        (report.strategy, farm.log.phase) = (Some(self.choice.strategy()), BuildPhase::Building);
        if farm.order.no_cache {
            farm.no_cache = true;
            farm.log.say("building without the cache, on freshly pulled base images");
        }
        match farm.order.settings.arch.len() {
            0 | 1 => self.build(farm, report).await,
            _ => index::build(farm, &mut self, report).await,
        }
    }

    /// Builds and pushes on the present daemon, and returns the digest.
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
        let uses_procfile = self.uses_procfile;
        let of_dockerfile = |farm: &Farm<'_>, file: &Path, report: &mut Report| -> Result<_, BuildFailure> {
            if uses_procfile {
                let declares = start_of(file)?.contains(image::PROCESSES);
                report.procfile = if declares { unused_procfile(farm, tree) } else { procfile(farm, tree)? };
            }
            Ok(own(file))
        };
        let words = match &self.choice {
            Choice::Dockerfile(file) => of_dockerfile(farm, file, report)?,
            Choice::Inline(text) => of_dockerfile(farm, &farm.write("inline/Dockerfile", text)?, report)?,
            Choice::Frontend { image, file } => {
                if self.uses_procfile {
                    report.procfile = procfile(farm, tree)?;
                }
                farm.log.say(&format!("with the frontend {image}"));
                // The frontend for Dockerfiles hands the whole build over, without parsing the file.
                [own(file), vec![option("--build-arg=BUILDKIT_SYNTAX", image)]].concat()
            }
            Choice::Buildpacks { builder } => {
                buildpacks::prepare(farm, builder, tree, secrets, &mut self.stores, report).await?
            }
            Choice::Static(site) => static_site::prepare(farm, site, tree, secrets)?,
        };
        let login = EarlyLogin::begin(farm);
        let pushed = push(farm, &name, &words, report).await;
        farm.registry = login.and_then(EarlyLogin::end);
        let is_generated = matches!(self.choice, Choice::Buildpacks { .. } | Choice::Static(_));
        let digest = if is_generated { pushed.map_err(buildpacks::explain) } else { pushed };
        user::give(farm, digest?).await
    }
}

/// The flags that offer the config vars of `build.secrets` as secrets.
fn secrets(farm: &mut Farm<'_>) -> Result<Vec<OsString>, BuildFailure> {
    let mut words = Vec::new();
    for name in farm.order.settings.secrets.iter().collect::<std::collections::BTreeSet<_>>() {
        validate::build_variable(name)
            .map_err(|fault| failure("InvalidVariable", format!("build.secrets: {fault}")))?;
        let path = farm.args.secrets_dir.join(name);
        if !path.exists() {
            let cause =
                format!("build.secrets lists \"{name}\", but that config var is not set; set it with `app config set`");
            return Err(failure("SecretMissing", cause));
        }
        farm.secret(&path)?;
        words.push(option(&format!("--secret=id={name},src"), path));
    }
    Ok(words)
}

/// A file of the source may be larger than the Job's memory.
pub(crate) fn start_of(path: &Path) -> Result<String, BuildFailure> {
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
