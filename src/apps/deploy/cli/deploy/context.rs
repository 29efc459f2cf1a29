//! `build.context`: the folders above an app that are built with it. Reads folders, and runs `git`.

use std::path::{Component, Path, PathBuf};

use bko_apps_core::api::ProcessBuilds;

use crate::deploy::cli::archive;
use crate::deploy::cli::file::File;
use crate::ops::{Outcome, usage};

#[derive(Debug, PartialEq)]
pub(super) struct Context {
    pub(super) folder: PathBuf,
    /// The way from there to the app.
    pub(super) app_path: String,
    /// The way from the top of the repository to there, if there is one.
    pub(super) prefix: Option<String>,
}

impl Context {
    /// None if the app's folder is all that is built.
    pub(super) fn of(app: &Path, file: &File) -> Outcome<Option<Self>> {
        let Some(named) = &file.context else { return Ok(None) };
        let wrong = |why: &str| usage(format!("{}: build.context: \"{named}\" {why}", file.place));
        let (app, folder) = (app.canonicalize()?, app.join(named).canonicalize());
        let folder = folder.map_err(|_| wrong("is not a folder"))?;
        let way = app.strip_prefix(&folder).ok().filter(|_| Path::new(named).is_relative()).ok_or_else(|| {
            wrong("is not a parent of the app's folder").hint("use a path such as ../..; for a subfolder, use subPath")
        })?;
        // A file that came with a clone must not upload what lies around the clone.
        if let Some(why) = too_wide(&app, &folder, std::env::home_dir().as_deref()).filter(|_| folder != app) {
            return Err(wrong(why).hint("the path is relative to the folder that is deployed"));
        }
        let (prefix, app_path) = (archive::prefix(&folder).filter(|way| !way.is_empty()), way.to_string_lossy());
        Ok((!app_path.is_empty()).then(|| Self { app_path: app_path.into_owned(), prefix, folder: folder.clone() }))
    }
}

/// The folder that holds all contexts, where that of a process is outside of the app's.
#[derive(Debug, PartialEq)]
pub(super) struct Top {
    pub(super) folder: PathBuf,
    /// The way from there to where the source would begin otherwise.
    pub(super) way: String,
}

impl Top {
    /// None if `context`, or else the deployed folder, holds them all.
    pub(super) fn of(deployed: &Path, file: &File, context: Option<&Context>) -> Outcome<Option<Self>> {
        let deployed = deployed.canonicalize()?;
        let base = context.map_or(&deployed, |context| &context.folder);
        let (app, mut folder) = (deployed.join(file.sub_path.as_deref().unwrap_or_default()), base.clone());
        // An absolute one is refused with the other settings.
        for image in
            ProcessBuilds::of(&file.settings).images.iter().filter(|image| Path::new(image.context()).is_relative())
        {
            // A build resolves the way step by step, so the source must hold each folder on it.
            let mut reached = PathBuf::new();
            for part in app.join(image.context()).components() {
                if part != Component::ParentDir {
                    reached.push(part);
                } else if reached.pop() && folder.starts_with(&reached) {
                    folder.clone_from(&reached);
                }
            }
            // A file that came with a clone must not upload what lies around the clone.
            if let Some(why) = too_wide(&deployed, &folder, std::env::home_dir().as_deref()).filter(|_| folder != *base)
            {
                let (name, named) = (image.name(), image.context());
                let failure = usage(format!("{}: processes.{name}.build.context: \"{named}\" {why}", file.place));
                return Err(failure.hint("the path is relative to the folder that is deployed"));
            }
        }
        let way = base.strip_prefix(&folder).unwrap_or(base).to_string_lossy().into_owned();
        Ok((!way.is_empty()).then_some(Self { folder, way }))
    }
}

/// Git is not asked, since it may be missing or may distrust the repository.
fn too_wide(app: &Path, context: &Path, home: Option<&Path>) -> Option<&'static str> {
    if let Some(top) = app.ancestors().find(|above| above.join(".git").exists()) {
        return (!context.starts_with(top)).then_some("is outside of the Git repository");
    }
    let home = home.and_then(|home| home.canonicalize().ok()).unwrap_or_else(|| "/".into());
    home.starts_with(context).then_some("would upload your home folder")
}

#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "tests write files")]
mod tests {
    use super::*;
    use crate::deploy::cli::file;

    #[test]
    #[ignore = "needs git; run make test"]
    fn the_context_is_above_the_app_and_inside_its_repository() {
        let root = tempfile::tempdir().unwrap();
        let top = root.path().canonicalize().unwrap();
        let app = top.join("apps/web");
        std::fs::create_dir_all(app.join("src")).unwrap();
        assert!(std::process::Command::new("git").args(["init", "--quiet"]).arg(&top).status().unwrap().success());
        let of = |context: &str| {
            std::fs::write(app.join("shpyrd.yaml"), format!("build:\n  context: {context}")).unwrap();
            Context::of(&app, &file::read(&app).unwrap().unwrap()).map_err(|why| why.error.unwrap().to_string())
        };
        assert_eq!(of("../../"), Ok(Some(Context { folder: top.clone(), app_path: "apps/web".into(), prefix: None })));
        let apps = Context { folder: top.join("apps"), app_path: "web".into(), prefix: Some("apps".into()) };
        assert_eq!((of(".."), of(".")), (Ok(Some(apps)), Ok(None)));
        for (context, want) in
            [("../../..", "outside"), ("src", "not a parent"), ("/", "not a parent"), ("x", "not a folder")]
        {
            assert!(of(context).unwrap_err().contains(want), "{context}");
        }
    }

    #[test]
    fn the_source_begins_above_all_contexts_and_inside_the_repository() {
        let root = tempfile::tempdir().unwrap();
        let top = root.path().canonicalize().unwrap().join("shop");
        let app = top.join("ops/prod");
        std::fs::create_dir_all(&app).unwrap();
        std::fs::create_dir(top.join(".git")).unwrap();
        let of = |one: &str, other: &str| {
            let text = format!("processes: {{a: {{build: {one}}}, b: {{build: {other}}}}}");
            let found = Top::of(&app, &bko_apps_core::settings_file::parse("f", &text).unwrap(), None);
            found.map(|found| found.map(|top| top.way)).map_err(|why| why.error.unwrap().to_string())
        };
        assert_eq!([of("web", "."), of("web", "../api")], [Ok(None), Ok(Some("prod".into()))]);
        assert_eq!(of("../../web", ".."), Ok(Some("ops/prod".into())));
        assert!(of(".", "../../../x").unwrap_err().contains("processes.b.build.context: \"../../../x\" is outside"));
    }

    #[test]
    fn without_an_answer_of_git_the_context_has_limits_too() {
        let root = tempfile::tempdir().unwrap();
        let home = root.path().canonicalize().unwrap();
        let (app, shop) = (home.join("src/shop/web"), home.join("src/shop"));
        std::fs::create_dir_all(&app).unwrap();
        let is_refused = |context: &Path| too_wide(&app, context, Some(&home)).is_some();
        assert_eq!([&shop, &home.join("src"), &home, Path::new("/")].map(is_refused), [false, false, true, true]);
        std::fs::create_dir(shop.join(".git")).unwrap();
        assert_eq!([&*shop, &home.join("src")].map(is_refused), [false, true]);
    }
}
