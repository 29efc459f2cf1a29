//! `build` or `image` of the app's services → how the app gets its image. Pure.

use super::super::{Folder, Plan, folder};
use super::interpolation::Dotenv;
use super::merged::Merged;
use super::service::Service;

/// The services have one origin, so one of them says it all.
pub(super) fn read(services: &[&Service<'_>], folder: &Folder<'_>, dotenv: &Dotenv, plan: &mut Plan) {
    let Some(first) = services.iter().min_by_key(|one| !one.keys.get("build").exists()) else { return };
    let build = first.keys.get("build");
    if build.exists() {
        paths(&build, folder, dotenv, plan);
        arguments(&build, dotenv, plan);
        if let Some((from, stage)) = dotenv.read(&build.get("target")).filter(|(_, stage)| !stage.is_empty()) {
            plan.set(&from, &["build", "target"], stage);
        }
    } else if let Some((from, reference)) = dotenv.read(&first.keys.get("image")) {
        plan.image(&from, &reference);
    }
    for keys in services.iter().map(|service| &service.keys) {
        let build = keys.get("build");
        if build.exists() {
            keys.get("image").needless("the platform names the image that it builds");
        }
        for key in ["cache_from", "cache_to", "pull", "tags", "labels"] {
            build.get(key).needless("the platform keeps the cache, and names the image");
        }
        build.get("dockerfile_inline").leave("write it into a Dockerfile");
        build.get("secrets").leave("set each secret as a config var, and list it in `build.secrets`");
        build.get("ssh").leave("a build has no SSH agent; use a token in `build.secrets`");
        build.get("platforms").leave("list them in `build.arch`, if they differ from the nodes' architecture");
    }
}

/// Whether the folder that is built has a Procfile, which then names the process types of the image.
pub(super) fn has_procfile(services: &[&Service<'_>], folder: &Folder<'_>, dotenv: &Dotenv) -> bool {
    let Some(build) = services.iter().map(|one| one.keys.get("build")).find(Merged::exists) else { return false };
    let context = dotenv.read(&build.get_or_short("context")).map_or_else(|| ".".to_owned(), |(_, path)| path);
    folder.path(&format!("./{context}/Procfile")).is_some_and(|path| folder.exists(&path))
}

fn paths(build: &Merged<'_>, folder: &Folder<'_>, dotenv: &Dotenv, plan: &mut Plan) {
    let (context, dockerfile) = (build.get_or_short("context"), build.get("dockerfile"));
    let read = dotenv.read(&context);
    let written = read.as_ref().map_or(".", |(_, path)| path.as_str());
    let is_remote = written.contains("://") || written.starts_with("git@");
    let Some(built) = folder.path(written).filter(|_| !is_remote) else {
        let advice = if is_remote {
            "`bko-install app deploy --git URL` builds a repository"
        } else {
            "this is outside the current folder; run `app init --from` there, or set it as `build.context`"
        };
        dockerfile.leave("set it as `build.dockerfile`, as a path in the context");
        return if context.exists() { context.leave(advice) } else { build.leave(advice) };
    };
    if let Some(from) = build.nodes().last().filter(|_| built != ".") {
        let from = read.as_ref().map_or_else(|| from.get("context"), |(from, _)| from.clone());
        plan.set(&from, &["subPath"], built.as_str());
    }
    let Some((from, file)) = dotenv.read(&dockerfile) else { return };
    let path = folder.path(&format!("{written}/{file}")).filter(|_| !file.starts_with('/'));
    match path.as_deref().and_then(|path| folder::relative(&built, path)) {
        Some(inside) => plan.set(&from, &["build", "dockerfile"], inside),
        None => from.leave("the Dockerfile is outside the folder that is built; move it into that folder"),
    }
}

fn arguments(build: &Merged<'_>, dotenv: &Dotenv, plan: &mut Plan) {
    for (name, from, written) in build.get("args").pairs() {
        let value = written.map(|written| dotenv.expand(&written)).or_else(|| dotenv.get(&name).cloned());
        if value.as_ref().is_some_and(|value| value.is_from_file && !value.has_secret) {
            from.remark("the value comes from .env, so review `build.env` before you commit");
        }
        match value.filter(|value| !value.has_secret).and_then(|value| value.plain()) {
            Some(value) => plan.build_variable(&from, &name, &value),
            None => from.leave("its value is secret or unknown; use `build.env`, or a config var in `build.secrets`"),
        }
    }
}
