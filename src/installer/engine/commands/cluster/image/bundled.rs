//! `--bundle FILE` and `--registry` of `init`, `plan` and `restore`. Everything here only reads.

use std::sync::Arc;

use bko_base::VERSION;
use bko_base::error::{failed, usage};
use bko_core::manifest::Rendered;
use bko_core::profile::{ARCHITECTURES, IMAGE, Values};
use clap::{Arg, Args};
use serde_json::Value;

use super::ImageArgs;
use crate::airgap::{Archive, Contents, Image, canonical};
use crate::cli::bundle::BundleArgs;
use crate::cli::exit::{Code, Failure};
use crate::cli::{Global, push, session};
use crate::cluster::{Cluster, Event};
use crate::commands::bundle::registry;
use crate::commands::images::{self, ListedImage};
use crate::image::{self, DEFAULT_REPOSITORY};
use crate::install::image::bundled::{BundledImages, require_architectures};
use crate::install::image::nodes;

const REGISTRY: &str = "images.registry";

/// Where the images of a bundle go.
#[derive(Clone, Debug, Default, Args)]
pub(super) struct AirGapArgs {
    /// Let `init` push the images of --bundle there with Docker's credentials; sets images.registry [default: load them
    /// into the only node, which must be this machine]
    #[arg(long, value_name = "HOST[/PREFIX]", value_parser = registry, requires = "bundle", hide = true)]
    registry: Option<String>,
}

/// Shows both flags in a command that takes a file as `--bundle`. That flag's meaning for a folder stays hidden.
pub fn show_flags(arg: Arg) -> Arg {
    const HELP: &str = "Take all images from this file of `bundle create`, which is verified first";
    match arg.get_id().as_str() {
        "bundle" => arg.hide(false).value_name("FILE").help(HELP),
        "registry" => arg.hide(false),
        _ => arg,
    }
}

/// A verified bundle that has not been compared with the cluster yet.
pub struct AirGap {
    archive: Archive,
    registry: Option<String>,
    /// The name under which our own image is installed from the registry.
    own_copy: Option<String>,
}

impl AirGap {
    /// Verifies the file of `--bundle`, if there is one, and replaces the flag in `asked` with the values it stands for.
    pub fn open(own_image: &ImageArgs, asked: &mut BundleArgs) -> Result<Option<Self>, Failure> {
        let flags = &own_image.air_gap;
        let Some(file) = asked.bundle.take_if(|path| !path.is_dir()) else {
            if flags.registry.is_some() {
                return Err(usage("--registry needs a file as --bundle").hint("`bko-install bundle create` writes one"));
            }
            return Ok(None);
        };
        let (archive, mut own_copy) = (Archive::open(&file)?, None);
        if let Some(registry) = &flags.registry {
            let mut values = vec![format!("{REGISTRY}={registry}")];
            if asked.image.is_none()
                && own_image.push_image.is_none()
                && let Some(own) = own_in(&archive.contents, asked)?
            {
                let copy = format!("{}@{}", images::mirrored(&own.name.to_string(), registry), own.root.digest);
                let architectures = Vec::from_iter(archive.contents.architectures.iter().map(|arch| arch.as_str()));
                values.extend([format!("{IMAGE}={copy}"), format!("{ARCHITECTURES}=[{}]", architectures.join(","))]);
                own_copy = Some(copy);
            }
            // These flags win over both kinds of argument, and `--set-string` is read after `--set`.
            let last = if asked.set_string.is_empty() { &mut asked.set } else { &mut asked.set_string };
            last.extend(values);
        }
        Ok(Some(Self { archive, registry: flags.registry.clone(), own_copy }))
    }

    /// The part of [`check`](Self::check) that needs no cluster: the bundle has the images of these values.
    pub(in crate::commands::cluster) fn require_complete(
        &self,
        global: &Global,
        asked: &BundleArgs,
        (values, rendered): (&Values, &Rendered),
    ) -> Result<(), Failure> {
        let needed = self.needed(global, asked, values, rendered)?;
        require_images(&self.archive.contents, self.registry.as_deref(), &needed, true).map(drop)
    }

    fn needed(
        &self,
        global: &Global,
        asked: &BundleArgs,
        values: &Values,
        rendered: &Rendered,
    ) -> Result<Vec<ListedImage>, Failure> {
        let mut listed = images::all(asked.bundle(global)?, values, rendered);
        // The run itself pushes our image to the value `images.repository`.
        let is_pushed = values.repository().is_some();
        listed.retain(|image| !(image.is_own && is_pushed) && self.own_copy.as_ref() != Some(&image.reference));
        Ok(listed)
    }

    /// Checks that the bundle fits the nodes and the values. `is_lenient` lets pass what the nodes may handle by themselves.
    pub async fn check(
        self,
        (cluster, global): (&Cluster, &Global),
        (own_image, asked): (&ImageArgs, &BundleArgs),
        (values, rendered): (&Values, &Rendered),
        is_lenient: bool,
    ) -> Result<Arc<BundledImages>, Failure> {
        let mirror = values.get(REGISTRY).and_then(Value::as_str).unwrap_or_default();
        if self.registry.is_none() && !mirror.is_empty() {
            let error = format!("value \"{REGISTRY}\" is \"{mirror}\", so pods would not use images that are loaded");
            return Err(usage(error).hint(format!("pass `--registry {mirror}`, or `--unset {REGISTRY}`")));
        }
        let nodes = nodes(cluster).await.map_err(session::failure)?;
        require_architectures(&self.archive.contents.architectures, &nodes, is_lenient)?;
        let listed = self.needed(global, asked, values, rendered)?;
        for message in require_images(&self.archive.contents, self.registry.as_deref(), &listed, is_lenient)? {
            cluster.report(Event::Warning { message });
        }
        Ok(Arc::new(match &self.registry {
            Some(registry) => {
                let client = own_image.registry.client(push::settings(values))?;
                BundledImages::for_registry(self.archive, client, registry)?
            }
            None => BundledImages::for_server(self.archive, &nodes)?,
        }))
    }
}

/// The bundle's image of this executable. Another version's need not know the arguments that this one gives its pods.
fn own_in<'a>(contents: &'a Contents, asked: &BundleArgs) -> Result<Option<&'a Image>, Failure> {
    let named = |prefix: &str| contents.images.iter().find(|image| image.name.to_string().starts_with(prefix));
    let Some(any) = named(&format!("{DEFAULT_REPOSITORY}:")) else { return Ok(None) };
    let platforms = asked.executables.open()?.platforms().unwrap_or_default();
    let prefix = match platforms.iter().find(|platform| contents.architectures.contains(&platform.arch)) {
        Some(platform) => image::default_reference(&platform.executable)?,
        // On a machine of another kind than the nodes, only the version can be compared.
        None => format!("{DEFAULT_REPOSITORY}:{VERSION}-"),
    };
    named(&prefix).map(Some).ok_or_else(|| {
        failed(format!("the bundle has \"{}\", the image of another executable; nothing was written", any.name))
            .hint("install with the bko-install that created the bundle")
    })
}

/// Refuses a bundle that would leave a pod without its image. Returns warnings.
fn require_images(
    contents: &Contents,
    registry: Option<&str>,
    needed: &[ListedImage],
    is_lenient: bool,
) -> Result<Vec<String>, Failure> {
    let (mut missing, mut skipped, mut unmoved) = (Vec::new(), Vec::new(), Vec::new());
    for ListedImage { reference, used_by, .. } in needed {
        let name = canonical(reference).map_err(|error| Failure::new(Code::Usage, error))?;
        let copy = registry.map(|registry| images::mirrored(&name.to_string(), registry));
        match (contents.find(&name, registry), copy) {
            (None, _) if contents.skips(&name, registry) => skipped.push(reference.as_str()),
            (None, _) => missing.push(format!("{reference} ({})", used_by.join(", "))),
            (Some(_), Some(copy)) if copy != name.to_string() => unmoved.push(format!("{reference} instead of {copy}")),
            (Some(_), _) => {}
        }
    }
    if !missing.is_empty() {
        let error =
            format!("the bundle lacks images that these values use: {}; nothing was written", missing.join(", "));
        return Err(failed(error).hint("create the bundle with this executable, and with the same profile and values"));
    }
    let mut warnings = Vec::new();
    if !unmoved.is_empty() {
        let message = format!("pods would pull images from outside --registry: {}", unmoved.join(", "));
        if !is_lenient {
            return Err(failed(format!("{message}; nothing was written")).hint(
                "name the copy in the value, the patch or --image; if the nodes redirect these names, pass --skip-checks to `init`",
            ));
        }
        warnings.push(message);
    }
    if !skipped.is_empty() {
        warnings.push(format!("the bundle leaves out images, so pods may fail to pull them: {}", skipped.join(", ")));
    }
    Ok(warnings)
}

#[cfg(test)]
mod tests {
    use bko_registry::Descriptor;

    use super::*;

    #[test]
    fn every_needed_image_is_in_the_bundle_under_the_name_that_pods_use() {
        let image = Image { name: canonical("postgres:17").unwrap(), root: Descriptor::of("", b""), is_added: false };
        let skipped = vec![canonical("postgres:15").unwrap()];
        let contents = Contents { images: vec![image], skipped, ..Contents::default() };
        let check = |registry: Option<&str>, name: &str, is_lenient: bool| {
            let needed = [ListedImage { reference: name.into(), is_own: false, used_by: vec!["databases".into()] }];
            require_images(&contents, registry, &needed, is_lenient).map_err(|it| it.into_problem().error)
        };
        assert_eq!(check(None, "postgres:17", false), Ok(Vec::new()));
        assert_eq!(check(Some("r.example/a"), "r.example/a/library/postgres:17", false), Ok(Vec::new()));
        assert!(
            check(None, "postgres:18", true)
                .unwrap_err()
                .contains("lacks images that these values use: postgres:18 (databases)")
        );
        assert!(check(None, "postgres:15", false).unwrap()[0].contains("leaves out"));

        let unmoved = "postgres:17 instead of r.example/library/postgres:17";
        assert!(check(Some("r.example"), "postgres:17", false).unwrap_err().contains(unmoved));
        assert!(check(Some("r.example"), "postgres:17", true).unwrap()[0].contains(unmoved));
    }
}
