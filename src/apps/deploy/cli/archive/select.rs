//! What a build needs of a source, and what would make it fail at once. Reads a few files.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use bko_apps_core::api::{AppSpec, BuildSettings, ProcessBuilds, Strategy};
use bko_apps_core::static_site::{self, Files};
use bko_apps_core::{image, procfile, settings_file};
use bko_base::dockerignore::Rules;

use super::git::Entry;
use super::tree::Tree;

/// What `railpack prepare` writes.
const PLAN: &str = "railpack-plan.json";

/// Why nothing is uploaded. The reason is the one that a Build would have.
#[derive(Debug)]
pub(crate) struct Refusal {
    pub(crate) reason: String,
    pub(crate) message: String,
}

fn refuse<T>(reason: &str, message: String) -> Result<T, Refusal> {
    Err(Refusal { reason: reason.into(), message })
}

/// What the build of one image reads.
struct Context {
    /// Without links.
    folder: PathBuf,
    rules: Option<Rules>,
    dockerfile: Option<PathBuf>,
    /// Whether the settings have the text of the Dockerfile.
    is_inline: bool,
    /// These are read whatever the rules say.
    always: Vec<PathBuf>,
}

impl Context {
    /// `app` has the default Dockerfile and the Procfile.
    fn of(
        tree: &Tree,
        folder: &Path,
        app: &Path,
        settings: &BuildSettings,
        builder: Option<&str>,
    ) -> Result<Self, Refusal> {
        let wanted = settings.dockerfile.as_ref().map_or_else(|| app.join("Dockerfile"), |name| folder.join(name));
        let is_inline = settings.dockerfile_inline.is_some();
        let dockerfile =
            Some(wanted.clone()).filter(|path| !is_inline && takes_dockerfile(settings) && tree.is_file(path));
        // That of the Dockerfile replaces that of the context.
        let own = dockerfile.iter().filter_map(|file| tree.resolve(file));
        let own = own.map(|(file, _)| PathBuf::from(format!("{}.dockerignore", file.display())));
        let ignore_file = own.chain([folder.join(".dockerignore")]).find(|path| tree.is_file(path));
        let rules = ignore_file.as_ref().and_then(|path| Rules::parse(&tree.text(path)?.ok()?));
        let always =
            [app.join("Procfile"), app.to_owned()].into_iter().chain(dockerfile.clone()).chain(ignore_file).collect();
        let folder = tree.resolve(folder).map_or_else(|| folder.to_owned(), |(path, _)| path);
        let context = Self { folder, rules, dockerfile, is_inline, always };

        let is_needed =
            |path: &Path| app.starts_with(path) || (path.starts_with(&context.folder) && !context.ignores(path));
        let absent = tree.entries.iter().filter(|(path, entry)| matches!(entry, Entry::Absent) && is_needed(path));
        let absent = Vec::from_iter(absent.map(|(path, _)| path.clone()));
        if !absent.is_empty() {
            return refuse("InvalidSource", not_checked_out(&absent));
        }
        can_be_built(tree, app, &wanted, settings, builder).map(|()| context)
    }

    fn ignores(&self, path: &Path) -> bool {
        match (&self.rules, path.strip_prefix(&self.folder)) {
            (Some(rules), Ok(inner)) if path != self.folder => rules.ignore(&inner.to_string_lossy()),
            _ => false,
        }
    }

    /// Without a Dockerfile, the build looks at files before any rule applies.
    fn needs(&self, path: &Path) -> bool {
        path.starts_with(&self.folder) && ((self.dockerfile.is_none() && !self.is_inline) || !self.ignores(path))
    }
}

/// Takes out of the tree what Docker would send to no build. `builder` is that of the installation, if that is known.
pub(crate) fn select(tree: &mut Tree, spec: &AppSpec, builder: Option<&str>) -> Result<(), Refusal> {
    let source = spec.source.clone().unwrap_or_default();
    let sub_path = PathBuf::from(source.sub_path.unwrap_or_default());
    let app = source.app_path.map_or(sub_path.clone(), |path| sub_path.join(path));
    let (builds, mut contexts) = (ProcessBuilds::of(spec), Vec::new());
    if !builds.skips_app_image {
        let context = Context::of(tree, &sub_path, &app, &spec.build, builder)?;
        context.dockerfile.iter().try_for_each(|file| check_procfile(tree, &app.join("Procfile"), file))?;
        contexts.push(context);
    }
    for image in &builds.images {
        let named = |Refusal { reason, message }| Refusal { reason, message: format!("{}: {message}", image.name()) };
        let Some((folder, _)) = tree.resolve(&app.join(image.context())) else {
            let why = format!("build.context \"{}\" points outside the source", image.context());
            return refuse("InvalidSource", why).map_err(named);
        };
        let mut context = Context::of(tree, &folder, &folder, &image.build.settings, builder).map_err(named)?;
        context.always.push(app.join(image.context()));
        contexts.push(context);
    }

    // The build reads how open these let the app be.
    let settings = Vec::from_iter(app.ancestors().flat_map(|above| settings_file::NAMES.map(|name| above.join(name))));
    let settings = settings.into_iter().filter(|path| tree.is_file(path));
    let always = contexts.iter().flat_map(|context| context.always.clone()).chain(settings).chain([app]);
    let always = always.filter_map(|path| tree.resolve(&path));
    let always = BTreeSet::from_iter(always.flat_map(|(path, links)| links.into_iter().chain([path])));
    // An app with one image uploads what lies beside its `subPath` too.
    let is_kept = |context: &Context, path: &Path| {
        context.needs(path) || (builds.images.is_empty() && !path.starts_with(&context.folder))
    };
    tree.entries.retain(|path, _| always.contains(path) || contexts.iter().any(|context| is_kept(context, path)));
    Ok(())
}

fn not_checked_out(submodules: &[PathBuf]) -> String {
    let mend =
        "run `git submodule update --init --recursive`, or list them in .dockerignore if the build does not need them";
    format!("submodules are not checked out: {}; {mend}", super::some(submodules))
}

/// Makes an empty folder of each submodule that is not checked out. Returns a warning if there was one.
pub(crate) fn without_absent_submodules(tree: &mut Tree) -> Option<String> {
    let absent = tree.entries.iter().filter(|(_, entry)| matches!(entry, Entry::Absent));
    let absent = Vec::from_iter(absent.map(|(path, _)| path.clone()));
    tree.entries.extend(absent.iter().map(|path| (path.clone(), Entry::Folder)));
    (!absent.is_empty()).then(|| format!("warning: {}", not_checked_out(&absent)))
}

fn takes_dockerfile(settings: &BuildSettings) -> bool {
    match settings.strategy.unwrap_or_default() {
        Strategy::Dockerfile => true,
        Strategy::Auto if static_site::is_chosen(settings) => false,
        Strategy::Auto => !settings.dockerfile.as_ref().is_some_and(|name| name.ends_with(PLAN)),
        Strategy::Frontend | Strategy::Buildpacks | Strategy::Static => false,
    }
}

/// Its warnings come in the log of the build.
fn check_procfile(tree: &Tree, path: &Path, dockerfile: &Path) -> Result<(), Refusal> {
    let Some(Err(problem)) = tree.bytes(path).and_then(Result::ok).map(|bytes| procfile::parse(&bytes)) else {
        return Ok(());
    };
    // An image that names its process types has no use for a Procfile.
    let is_unused = tree.text(dockerfile).and_then(Result::ok).is_some_and(|text| text.contains(image::PROCESSES));
    if is_unused { Ok(()) } else { refuse(problem.reason, problem.message) }
}

fn can_be_built(
    tree: &Tree,
    app: &Path,
    file: &Path,
    settings: &BuildSettings,
    builder: Option<&str>,
) -> Result<(), Refusal> {
    let nothing = |message: String| refuse("NothingToBuild", message);
    if let Some((folder, _)) = tree.resolve(app).filter(|(folder, _)| !folder.as_os_str().is_empty())
        && !matches!(tree.entries.get(&folder), Some(Entry::Folder))
    {
        return refuse(
            "InvalidSource",
            format!("\"{}\" is not a folder in the source; is it committed?", app.display()),
        );
    }
    let (strategy, named) = (settings.strategy.unwrap_or_default(), settings.dockerfile.as_deref());
    let name = file.display();
    let has_builder = settings.builder.as_deref().or(builder).is_none_or(|builder| !builder.is_empty());
    match strategy {
        Strategy::Frontend => Ok(()),
        _ if settings.dockerfile_inline.is_some() => Ok(()),
        Strategy::Auto | Strategy::Dockerfile if tree.is_file(file) => Ok(()),
        Strategy::Auto | Strategy::Dockerfile if named.is_some() || strategy == Strategy::Dockerfile => {
            nothing(format!("the source has no file \"{name}\"; commit it, or set build.dockerfile to another file"))
        }
        _ if tree.files() == 0 => nothing("the source has no files".into()),
        _ if has_builder || static_site::is_chosen(settings) => Ok(()),
        Strategy::Auto if is_static_site(tree, app, settings) => Ok(()),
        _ => nothing(format!(
            "{}the installation has no buildpacks builder. Commit a Dockerfile, or add `build: {{builder: \
                 heroku/builder:24}}` to shpyrd.yaml; build.builder also accepts a frontend pinned by digest. For a \
                 static site, add `build: {{strategy: static}}`",
            if strategy == Strategy::Auto { "the source has no Dockerfile, and " } else { "" }
        )),
    }
}

fn is_static_site(tree: &Tree, app: &Path, settings: &BuildSettings) -> bool {
    let inside = tree.entries.keys().filter(|path| path.parent() == Some(app));
    let names = Vec::from_iter(inside.filter_map(|path| Some(path.file_name()?.to_string_lossy().into_owned())));
    let load = |name: &str| tree.text(&app.join(name)).map(Result::unwrap_or_default);
    static_site::is_detected(settings, &Files { app: "", names: &names, load: &load })
}
