//! What keeps mounted code from running although the importer has copied it into an image. Pure.

use super::super::super::build::Build;
use super::super::member::{Kind, Member};
use super::super::{File, obstacles};
use super::image;
use crate::import::{Folder, Plan};

struct Language {
    /// The words in the names of its images.
    images: &'static str,
    /// The files that list dependencies.
    manifests: &'static str,
    /// A manifest without this text needs nothing.
    marker: &'static str,
    /// The commands that install dependencies, with commas between them. The first is the usual one.
    installers: &'static str,
}

/// An unknown image has the first language whose manifest the folder has. Many projects also have a `package.json`.
const LANGUAGES: [Language; 6] = [
    Language {
        images: "php frankenphp laravel composer",
        manifests: "composer.json",
        marker: "\"require\"",
        installers: "composer install,composer update,composer.phar install",
    },
    Language { images: "ruby", manifests: "Gemfile", marker: "gem", installers: "bundle install,bundle" },
    Language {
        images: "python pypy uv",
        manifests: "requirements.txt pyproject.toml Pipfile",
        marker: "",
        installers: "pip install -r requirements.txt,pip install,pip3 install,poetry install,pipenv install,uv sync,uv run",
    },
    Language { images: "elixir", manifests: "mix.exs", marker: "", installers: "mix deps.get,deps.get" },
    Language {
        images: "node nodejs bun",
        manifests: "package.json",
        marker: "ependencies\"",
        installers: "npm install,npm ci,npm i,yarn install,yarn,pnpm install,pnpm i,bun install,bun i",
    },
    // These fetch dependencies when they run.
    Language { images: "golang rust deno maven gradle", manifests: "", marker: "", installers: "" },
];

impl Language {
    fn manifest(&self, path: &str, folder: &Folder<'_>) -> Option<&'static str> {
        let place = |name: &str| if path == "." { name.to_owned() } else { format!("{path}/{name}") };
        self.manifests.split_whitespace().find(|name| folder.has_text(&place(name), self.marker))
    }

    fn is_installed_by(&self, script: &str) -> bool {
        script.split(['\n', ';', '&', '|']).any(|step| {
            let all = step.split([' ', '\t', '"', '\'', ',', '[', ']', '\\']).filter(|word| !word.is_empty());
            let all = Vec::from_iter(all.map(|word| word.rsplit("bin/").next().unwrap_or(word)));
            let is_global = all.iter().any(|word| ["-g", "--global"].contains(word));
            let line = format!(" {} ", Vec::from_iter(all.into_iter().filter(|word| !word.starts_with('-'))).join(" "));
            // A program's name alone installs only if no other command follows it.
            let is_run = |command: &str| match command.contains([' ', '.']) {
                true => line.contains(&format!(" {command} ")),
                false => ["", " RUN", " sh", " bash"].iter().any(|start| line == format!("{start} {command} ")),
            };
            !is_global && self.installers.split(',').any(is_run)
        })
    }

    /// A step of the Dockerfile installs nothing unless it has a manifest.
    fn is_in_image(&self, build: &Build) -> bool {
        let has_manifest = |source: &str| {
            self.manifests.split(' ').filter_map(|name| name.split('.').next()).any(|stem| source.contains(stem))
        };
        let mut copies = build.stage.iter().flat_map(|stage| &stage.copies);
        copies.any(|copied| has_manifest(&copied.source)) && self.is_installed_by(&build.text)
    }
}

/// Reports the copied code of a member if nothing starts it, or if nothing installs its dependencies.
pub(in crate::import::compose::stack) fn name_unready(member: &Member<'_, '_>, file: &File<'_, '_>, plan: &mut Plan) {
    let (service, program) = (member.service, member.service.program().0);
    let Some(build) = &service.build else { return };
    let is_code = image::is_runtime(service) || !(build.is_of_image() || image::is_web_server(service));
    let is_named = |name: &str| program.split('-').any(|word| word == name);
    let of_image = LANGUAGES.iter().find(|language| language.images.split(' ').any(is_named));
    for mount in member.mounts.iter().filter(|mount| is_code && matches!(mount.kind, Kind::Code(_))) {
        let Some((path, _)) = build.mounted.iter().find(|(_, target)| *target == mount.target) else { continue };
        // The official images of languages start a prompt, but for those with a server.
        let starts_prompt = !["/", "fpm", "apache"].iter().any(|part| service.image.contains(part));
        if build.is_of_image() && starts_prompt && member.command.is_none() && member.entrypoint.is_none() {
            plan.lose(&mount.from, "nothing starts this code; give the process a `command`");
        }
        let language = of_image.or_else(|| LANGUAGES.iter().find(|it| it.manifest(path, file.folder).is_some()));
        let Some((language, manifest)) = language.and_then(|it| Some((it, it.manifest(path, file.folder)?))) else {
            continue;
        };
        if !language.is_in_image(build) && !language.is_installed_by(&obstacles::start_lines(member, file).join("\n")) {
            let usual = language.installers.split(',').next().unwrap_or_default();
            let advice = format!(
                "this code is copied into the image, but nothing installs the dependencies of its {manifest}; add a \
                 step such as `RUN {usual}` to `build.dockerfileInline`"
            );
            plan.lose(&mount.from, &advice);
        }
    }
}
