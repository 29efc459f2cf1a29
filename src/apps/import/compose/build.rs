//! `build` of a service → what is built for production, and what its Dockerfile says. Pure.

use std::collections::BTreeMap;

use bko_apps_core::api::BuildSettings;
use bko_apps_core::ports::may_be_http;

use super::super::{Folder, words};
use super::dockerfile::{self, Copied, Stage};
use super::interpolation::Dotenv;
use super::merged::Merged;

/// The words in the names of stages and Dockerfiles that are for development.
const DEVELOPMENT: [&str; 6] = ["dev", "development", "devel", "develop", "local", "debug"];
/// The names of stages for production, the surest first.
const PRODUCTION: [&str; 7] = ["production", "prod", "release", "runner", "runtime", "final", "deploy"];
/// The ends of the names of files, and the names of folders, that an image copies to install its dependencies.
const MANIFESTS: &str = ".json .lock .txt .toml .yaml .yml .mod .sum .sh .conf .ini .cnf .xml .csproj .npmrc .md \
                         Gemfile Pipfile Caddyfile package composer. go. entrypoint start .lockb .gemspec -version .nvmrc .yarnrc \
                         mvnw gradlew";
const SETUP_FOLDERS: &str = "requirements docker .docker compose scripts patches prisma bin config .yarn .mvn gradle";

#[derive(Clone, Default)]
pub(super) struct Build {
    /// The folder that is built, from the current folder. It may begin with `..`.
    pub(super) context: String,
    /// From the context. It may begin with `..`, and is empty if the build only adds folders to a pulled image.
    pub(super) dockerfile: String,
    /// The content of the Dockerfile.
    pub(super) text: String,
    /// Whether no file has that content, so that `shpyrd.yaml` must.
    pub(super) is_inline: bool,
    /// The mounted folders that the importer has added steps for: each from the current folder, and in the image.
    pub(super) mounted: Vec<(String, String)>,
    /// The values of its build arguments.
    values: BTreeMap<String, String>,
    pub(super) target: Option<String>,
    /// Why the platform cannot build it.
    pub(super) obstacle: Option<&'static str>,
    /// None without a Dockerfile, or if that lacks the target.
    pub(super) stage: Option<Stage>,
    /// The stage or the Dockerfile for development that the file names, and that this build replaces.
    pub(super) replaces: Option<String>,
    /// The `ARG`s of its Dockerfile, each with whether it has a default.
    pub(super) arguments: BTreeMap<String, bool>,
    /// The lines of its `.dockerignore`.
    ignored: Vec<String>,
}

/// A relative path with `..` only at its start. The folder itself is `.`.
fn normalized(path: &str) -> String {
    let mut parts = Vec::new();
    for part in path.split('/').filter(|part| !["", "."].contains(part)) {
        if part == ".." && parts.last().is_some_and(|last| *last != "..") {
            parts.pop();
        } else {
            parts.push(part);
        }
    }
    if parts.is_empty() { ".".into() } else { parts.join("/") }
}

/// A path of the Compose file, from the current folder. None if it is no relative path.
pub(super) fn locate(folder: &Folder<'_>, path: &str) -> Option<String> {
    let whole = folder.beside(path);
    let is_relative = !path.starts_with(['/', '~']) && !whole.starts_with('/') && !path.contains([':', '$']);
    is_relative.then(|| normalized(&whole))
}

/// The way from a folder to a path in it, which is empty for the folder itself.
pub(super) fn inside<'p>(folder: &str, path: &'p str) -> Option<&'p str> {
    let rest = match folder {
        _ if folder == path => "",
        "." | "" => path,
        _ => path.strip_prefix(folder)?.strip_prefix('/')?,
    };
    (rest.split('/').next() != Some("..")).then_some(rest)
}

/// The text for `build.dockerfileInline`, if that can hold it.
fn as_inline(text: &str) -> Option<String> {
    let text = text.trim().replace("\r\n", "\n") + "\n";
    let is_text = !text.contains(|letter: char| letter.is_control() && !letter.is_ascii_whitespace());
    (is_text && (2..=BuildSettings::LONGEST_DOCKERFILE).contains(&text.len())).then_some(text)
}

fn is_for_development(name: &str) -> bool {
    name.to_ascii_lowercase().split(['.', '-', '_']).any(|word| DEVELOPMENT.contains(&word))
}

fn production_stage(stages: &[Stage]) -> Option<&Stage> {
    let is_called = |stage: &Stage, name: &str| {
        let own = stage.name.to_ascii_lowercase();
        own == name || own == format!("{name}-stage") || (name.starts_with("prod") && own.ends_with(name))
    };
    PRODUCTION.iter().find_map(|name| stages.iter().rev().find(|stage| is_called(stage, name)))
}

fn is_code(source: &str) -> bool {
    let is_manifest = MANIFESTS.split_whitespace().any(|end| source.ends_with(end));
    !is_manifest && !source.split('/').any(|part| SETUP_FOLDERS.split(' ').any(|name| name == part))
}

impl Build {
    pub(super) fn of(keys: &Merged<'_>, folder: &Folder<'_>, dotenv: &Dotenv) -> Self {
        let text = |key: Merged<'_>| Some(dotenv.expand(&key.last()?.text()?).template).filter(|text| !text.is_empty());
        let written = text(keys.get_or_short("context")).unwrap_or_else(|| ".".into());
        let file = text(keys.get("dockerfile")).unwrap_or_else(|| "Dockerfile".into());
        let mut context = locate(folder, &written);
        let path = context.as_ref().filter(|_| !file.starts_with('/')).map(|it| normalized(&format!("{it}/{file}")));
        // A Dockerfile that reads nothing from its context can be built in its own folder.
        if let Some((context, path)) = context.as_mut().zip(path.as_ref())
            && inside(context, path).is_none()
        {
            let stages = dockerfile::stages(&folder.mounted_text(path).unwrap_or_default(), &BTreeMap::new());
            if !stages.is_empty() && stages.iter().all(|stage| stage.copies.is_empty()) {
                *context = normalized(&format!("{path}/.."));
            }
        }
        let dockerfile = context.as_deref().zip(path.as_deref()).and_then(|(context, path)| {
            inside(context, path).map(str::to_owned).or_else(|| folder.is_file(path).then(|| normalized(&file)))
        });
        let inline = keys.get("dockerfile_inline").last().and_then(|from| from.text()).map(|it| dotenv.expand(&it));
        let inline = inline.map(|it| it.plain().filter(|_| !it.has_secret).and_then(|text| as_inline(&text)));
        let obstacle = match (&context, &dockerfile) {
            (None, _) => Some("its context is no folder of this repository; name its image in `image` instead"),
            (_, None) => Some("its Dockerfile is no file of this repository; move it into the folder that is built"),
            _ if inline == Some(None) => Some(
                "its `dockerfile_inline` uses a secret or an unset variable, or exceeds 32 KiB; write it into a \
                 Dockerfile",
            ),
            _ => None,
        };
        let mut build = Self {
            dockerfile: dockerfile.unwrap_or(file),
            is_inline: inline.is_some(),
            text: inline.flatten().unwrap_or_default(),
            context: context.unwrap_or(written),
            target: text(keys.get("target")).filter(|target| !target.contains('$')),
            obstacle,
            ..Self::default()
        };
        if obstacle.is_none() {
            let arguments = keys.get("args").pairs().into_iter();
            let arguments = arguments.filter_map(|(name, _, value)| Some((name, dotenv.expand(&value?).plain()?)));
            build.values = arguments.collect();
            build.read(folder);
        }
        build
    }

    /// That of the Dockerfile in a folder, if it has one.
    pub(super) fn of_folder(context: String, folder: &Folder<'_>) -> Option<Self> {
        let mut build = Self { context, dockerfile: "Dockerfile".into(), ..Self::default() };
        folder.mounted_text(&build.path(&build.dockerfile))?;
        build.read(folder);
        Some(build)
    }

    /// One that only names a pulled image.
    pub(super) fn of_image(image: &str, context: &str) -> Self {
        Self { context: context.to_owned(), text: format!("FROM {image}"), is_inline: true, ..Self::default() }
    }

    pub(super) fn is_of_image(&self) -> bool {
        self.dockerfile.is_empty()
    }

    /// This build with more steps at its end, in its own context or in a folder that has that. None if the Dockerfile
    /// cannot be rewritten for that folder, or becomes too long.
    pub(super) fn extended(self, context: String, steps: &str, folder: &Folder<'_>) -> Option<Self> {
        let way = inside(&context, &self.context)?;
        let text = if way.is_empty() { self.text.clone() } else { dockerfile::with_sources_in(&self.text, way)? };
        // An older frontend lacks `COPY --exclude`.
        let is_syntax =
            |line: &str| line.starts_with('#') && line.contains("syntax") && line.contains("docker/dockerfile");
        let text = Vec::from_iter(text.lines().filter(|line| !is_syntax(line))).join("\n");
        let stage = self.target.as_ref().map(|target| format!("FROM {target}\n")).unwrap_or_default();
        let text = as_inline(&format!("{}\n{stage}{steps}", text.trim_end()))?;
        let dockerfile = match way {
            _ if self.is_of_image() => String::new(),
            way => normalized(&format!("{way}/{}", self.dockerfile)),
        };
        let stage = dockerfile::stages(&text, &self.values).pop();
        let mut build = Self { context, dockerfile, text, stage, is_inline: true, target: None, ..self };
        build.read_ignored(folder);
        Some(build)
    }

    /// The path of a file of the context, from the current folder.
    pub(super) fn path(&self, name: &str) -> String {
        normalized(&format!("{}/{name}", self.context))
    }

    fn read(&mut self, folder: &Folder<'_>) {
        let (parent, name) = self.dockerfile.split_at(self.dockerfile.rfind('/').map_or(0, |end| end + 1));
        let others = ["Dockerfile.prod", "Dockerfile.production", "prod.Dockerfile", "Dockerfile"];
        let mut siblings = others.into_iter().filter(|_| is_for_development(name)).map(|it| format!("{parent}{it}"));
        if let Some(sibling) = siblings.find(|path| folder.is_file(&self.path(path))) {
            self.replaces = Some(std::mem::replace(&mut self.dockerfile, sibling));
            self.target = None;
        }
        if !self.is_inline {
            self.text = folder.text(&self.path(&self.dockerfile)).unwrap_or_default();
        }
        self.arguments = dockerfile::arguments(&self.text);
        let stages = dockerfile::stages(&self.text, &self.values);
        let named = |name: &String| stages.iter().find(|stage| stage.name.eq_ignore_ascii_case(name));
        let mut stage = self.target.as_ref().map_or(stages.last(), named);
        if let Some(old) = stage.filter(|stage| is_for_development(&stage.name))
            && let Some(new) = production_stage(&stages)
        {
            self.replaces.get_or_insert_with(|| old.name.clone());
            (self.target, stage) = (Some(new.name.clone()), Some(new));
        }
        self.stage = stage.cloned();
        self.read_ignored(folder);
    }

    fn read_ignored(&mut self, folder: &Folder<'_>) {
        let ignored = folder.mounted_text(&self.path(".dockerignore")).unwrap_or_default();
        let patterns = ignored.lines().map(|line| line.trim().trim_start_matches("**/").trim_start_matches("./"));
        self.ignored = patterns.map(|line| line.trim_end_matches("/*").trim_matches('/').to_owned()).collect();
    }

    /// The port that its Dockerfile names.
    pub(super) fn port(&self) -> Option<u16> {
        let stage = self.stage.as_ref()?;
        let exposed = stage.ports.iter().copied().find(|port| may_be_http(*port));
        let of_command = words::port(&[format!("{} {}", stage.entrypoint, stage.command)]);
        let of_base = match stage.base.rsplit('/').next().and_then(|name| name.split(':').next()) {
            _ if stage.base.contains("fpm") => Some(9000),
            Some("nginx-unprivileged") => Some(8080),
            Some("nginx" | "httpd" | "caddy") => Some(80),
            _ => stage.base.contains("apache").then_some(80),
        };
        of_command.or(exposed).or(stage.stated_port()).or(of_base)
    }

    fn is_ignored(&self, path: &str) -> bool {
        let matches = |pattern: &String, name: &str| match pattern.split_once('*') {
            Some((start, end)) => name.starts_with(start) && name.ends_with(end),
            None => inside(pattern, name).is_some(),
        };
        let mut patterns = self.ignored.iter().filter(|pattern| !["", ".", "*", "**"].contains(&pattern.as_str()));
        patterns.any(|pattern| matches(pattern, path) || path.split('/').any(|part| matches(pattern, part)))
    }

    fn copies(&self) -> &[Copied] {
        self.stage.as_ref().map_or(&[], |stage| stage.copies.as_slice())
    }

    /// Whether a folder is the whole context, or has it. `path` is from the current folder.
    pub(super) fn is_within(&self, path: &str) -> bool {
        inside(path, &self.context).is_some()
    }

    /// Whether the code in a folder goes into the image.
    pub(super) fn has_folder(&self, path: &str) -> bool {
        let Some(way) = inside(&self.context, path).or(self.is_within(path).then_some("")) else { return false };
        let overlaps = |Copied { source, .. }: &Copied| {
            inside(source, way).is_some() || (inside(way, source).is_some() && is_code(source))
        };
        // Without a Dockerfile, the whole folder is built.
        (self.stage.is_none() && way.is_empty()) || (self.copies().iter().any(overlaps) && !self.is_ignored(way))
    }

    /// Whether the Dockerfile copies files to this folder of the image, or into it.
    pub(super) fn copies_to(&self, folder: &str) -> bool {
        self.copies().iter().filter_map(|copied| copied.target.as_deref()).any(|place| inside(folder, place).is_some())
    }

    /// Where the image has a folder, if it is copied as a whole.
    pub(super) fn place_of(&self, path: &str) -> Option<String> {
        let way = inside(&self.context, path)?;
        self.copies().iter().rev().find_map(|copied| {
            let place = normalized(&format!("{}/{}", copied.target.as_ref()?, inside(&copied.source, way)?));
            (place != ".").then(|| format!("/{place}"))
        })
    }

    /// The folder whose `package.json` the image has in its working folder, from the current folder.
    pub(super) fn package_folder(&self, folder: &Folder<'_>) -> String {
        let start = self.stage.as_ref().map_or("", |stage| stage.folder.trim_matches('/'));
        let origin = |Copied { source, target }: &Copied| {
            let rest = match target.as_deref().map(|target| target.trim_matches('/')) {
                Some(target) => inside(target.trim_end_matches("/package.json"), start)?,
                None => "",
            };
            let is_manifest =
                source.rsplit('/').next().is_some_and(|it| it.starts_with("package") && it.ends_with("json"));
            let path = self.path(&format!("{source}/{}{rest}", if is_manifest { "../" } else { "" }));
            folder.is_file(&normalized(&format!("{path}/package.json"))).then_some(path)
        };
        self.copies().iter().rev().find_map(origin).unwrap_or_else(|| self.context.clone())
    }

    /// Whether the image has the file or the folder `path` at `target`.
    pub(super) fn has_at(&self, path: &str, target: &str) -> bool {
        let Some(way) = inside(&self.context, path).filter(|way| !self.is_ignored(way)) else { return false };
        self.copies().iter().any(|copied| {
            let (Some(rest), Some(place)) = (inside(&copied.source, way), &copied.target) else { return false };
            let name = way.rsplit('/').next().filter(|_| rest.is_empty() && place.ends_with('/'));
            [Some(rest), name]
                .into_iter()
                .flatten()
                .any(|end| normalized(&format!("{place}/{end}")) == normalized(target))
        })
    }

    /// The text files that the Dockerfile copies one by one into `/etc`, each with its path in the image.
    pub(super) fn settings(&self, folder: &Folder<'_>) -> Vec<(String, String)> {
        let read = |Copied { source, target }: &Copied| {
            let target = target.as_ref().filter(|target| target.starts_with("/etc/"))?;
            let is_folder = target.ends_with('/') || target.ends_with(".d");
            let name = source.rsplit('/').next().filter(|_| is_folder).unwrap_or_default();
            Some((format!("/{}", normalized(&format!("{target}/{name}"))), folder.mounted_text(&self.path(source))?))
        };
        self.copies().iter().filter_map(read).collect()
    }
}
