//! Gives a pushed image that names no user one who is not root. IO: reads the registry; two small builds.
//!
//! The first build exports the image's accounts, and the second adds layers. Both only copy files, so the image
//! needs no shell, and nothing of it runs.

mod layers;

use std::ffi::OsString;

use bko_apps_core::api::BuildFailure;
use bko_apps_core::job::Report;

use crate::farm::{Farm, option};
use crate::push::push;
use crate::registry::{self, is_bundled};
use crate::report::{broken, failure};
use crate::tree::{Tree, make_folders, set_mode};
use layers::Owner;

/// The digest of the image that is to run: this one, or one that is made of it.
pub(crate) async fn give(farm: &mut Farm<'_>, digest: String) -> Result<String, BuildFailure> {
    let root = farm.order.settings.root;
    if root == Some(true) {
        return Ok(digest);
    }
    let image = registry::pinned(farm, &digest);
    let owner = match registry::image(farm, &image).await {
        Ok((_, config)) => Owner::of(&config["config"], root),
        // Only the daemon has to reach an external registry, and an image with a user needs nothing from here.
        Err(unread) if unread.reason == "RegistryUnavailable" && root.is_none() && !is_bundled(&image) => {
            farm.log.say(&format!("warning: the image's user is left unchanged: {}", unread.cause));
            None
        }
        Err(failure) => return Err(failure),
    };
    let Some(owner) = owner else { return Ok(digest) };
    if owner.has_triggers {
        let cause = "cannot set a user for an image with ONBUILD; end its Dockerfile with USER, or remove ONBUILD";
        return Err(failure("BuildFailed", cause));
    }
    farm.log.say(&owner.describe());
    farm.quiet = true;
    let given = add(farm, &image, &owner).await;
    farm.quiet = false;
    given.map_err(|failed| match failed.reason.as_str() {
        "BuildFailed" => {
            let fix = "end its Dockerfile with USER, or set build.root";
            failure("BuildFailed", format!("cannot set a user for the image; {fix}: {}", failed.cause))
        }
        _ => failed,
    })
}

async fn add(farm: &mut Farm<'_>, image: &str, owner: &Owner) -> Result<String, BuildFailure> {
    let accounts = accounts(farm, image).await?.map(|[passwd, group]| owner.accounts(&passwd, &group));
    let unwritten = |error| broken("write to the work folder", &error);
    for (name, text) in ["user/passwd", "user/group"].into_iter().zip(accounts.iter().flatten()) {
        set_mode(&farm.write(name, text)?, 0o644).map_err(unwritten)?;
    }
    make_folders(&farm.path("user/empty")).map_err(unwritten)?;
    let file = farm.write("user/Dockerfile", &owner.dockerfile(image, accounts.is_some()))?;
    // Some registries let no tag move.
    let name = format!("{}-user", farm.image);
    push(farm, &name, &[file.with_file_name("").into()], &mut Report::default()).await
}

/// `/etc/passwd` and `/etc/group`, empty where they are missing. None if they are no text files.
async fn accounts(farm: &mut Farm<'_>, image: &str) -> Result<Option<[String; 2]>, BuildFailure> {
    // A pattern may match nothing, if its folder is there; WORKDIR makes that.
    let text =
        format!("FROM {image} AS app\nWORKDIR /etc\nFROM scratch\nCOPY --from=app /etc/passw[d] /etc/grou[p] /\n");
    let (file, out) = (farm.write("look/Dockerfile", &text)?, farm.path("accounts"));
    let words: [OsString; 2] = [option("--output=type=local,dest", &out), file.with_file_name("").into()];
    match farm.build(&words).await?.result() {
        Ok(()) => {}
        Err(failed) if failed.step.as_ref().is_some_and(|step| step.contains(" /etc")) => return Ok(None),
        Err(failed) => return Err(failed),
    }
    let tree = Tree::open(&out, "")?;
    let text = |name| tree.text(name).ok().map(Option::unwrap_or_default);
    Ok(text("passwd").zip(text("group")).map(Into::into))
}
