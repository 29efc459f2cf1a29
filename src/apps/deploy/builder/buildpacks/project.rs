//! What a `project.toml` asks of a build, in the schemas 0.1 and 0.2. Pure.

use std::collections::BTreeMap;

use bko_apps_core::api::Variable;
use bko_apps_core::{buildpacks, validate};
use serde::Deserialize;
use serde::de::IgnoredAny;

pub(super) const NAME: &str = "project.toml";
const MOST_VARIABLES: usize = 200;

#[derive(Debug, Default, PartialEq)]
pub(super) struct Project {
    /// The buildpacks that replace those which the builder would detect.
    pub(super) group: Vec<String>,
    /// Those that run before either.
    pub(super) pre: Vec<String>,
    /// Those that run after it.
    pub(super) post: Vec<String>,
    pub(super) env: Vec<Variable>,
    pub(super) builder: Option<String>,
    /// Whether it includes or excludes files.
    pub(super) selects_files: bool,
    /// The keys for a build that mean nothing, such as misspelt ones.
    pub(super) unread: Vec<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct File {
    #[serde(rename = "_")]
    about: About,
    io: Io,
    build: Option<Build>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
struct About {
    schema_version: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Io {
    buildpacks: Option<Section>,
}

/// `[io.buildpacks]` of the schema 0.2.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Section {
    group: Vec<Entry>,
    pre: Addition,
    post: Addition,
    build: Build,
    env: Env,
    builder: Option<String>,
    include: Vec<String>,
    exclude: Vec<String>,
    #[serde(flatten)]
    other: BTreeMap<String, IgnoredAny>,
}

/// `[build]` of the schema 0.1. The first text of 0.2 had the same keys in `[io.buildpacks.build]`.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Build {
    buildpacks: Vec<Entry>,
    env: Vec<Variable>,
    builder: Option<String>,
    include: Vec<String>,
    exclude: Vec<String>,
    #[serde(flatten)]
    other: BTreeMap<String, IgnoredAny>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Addition {
    group: Vec<Entry>,
}

/// `pack` takes `env.build` for `build.env`.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Env {
    build: Vec<Variable>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Entry {
    id: String,
    version: Option<String>,
    uri: Option<String>,
    script: Option<toml::Table>,
}

impl Entry {
    fn reference(self) -> String {
        match self {
            // No builder has it, whatever its ID.
            Self { id, script: Some(_), .. } => format!("inline:{id}"),
            Self { uri: Some(uri), .. } => uri,
            Self { id, version: Some(version), .. } => format!("{id}@{version}"),
            Self { id, .. } => id,
        }
    }
}

impl Project {
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let file: File = toml::from_str(text).map_err(|error| {
            let line = text.bytes().take(error.span().map_or(0, |span| span.start)).filter(|byte| *byte == b'\n');
            format!("line {}: {}", line.count() + 1, error.message())
        })?;
        if !matches!(file.about.schema_version.as_deref(), None | Some("0.1" | "0.2")) {
            return Err("schema-version: expected \"0.1\" or \"0.2\"".into());
        }
        let (above, section, replaced) = match file.io.buildpacks {
            Some(section) => ("io.buildpacks.", section, file.build.map(|_| "build".to_owned())),
            None => ("", Section { build: file.build.unwrap_or_default(), ..Section::default() }, None),
        };
        let Section { mut group, pre, post, build, env, builder, include, exclude, other } = section;
        let keys = other.into_keys().chain(build.other.into_keys().map(|key| format!("build.{key}")));
        let unread = Vec::from_iter(keys.map(|key| format!("{above}{key}")).chain(replaced));
        group.extend(build.buildpacks);
        let [group, pre, post] =
            [group, pre.group, post.group].map(|all| Vec::from_iter(all.into_iter().map(Entry::reference)));
        [&group, &pre, &post].into_iter().try_for_each(|references| buildpacks::check(references))?;
        let env = [env.build, build.env].concat();
        if env.len() > MOST_VARIABLES {
            return Err(format!("expected at most {MOST_VARIABLES} variables"));
        }
        env.iter().try_for_each(|variable| validate::build_variable(&variable.name))?;
        let selects_files = [include, exclude, build.include, build.exclude].iter().any(|paths| !paths.is_empty());
        Ok(Self { group, pre, post, env, builder: builder.or(build.builder), selects_files, unread })
    }

    /// The builder that it is written for, unless that is this one. A name without a version fits every version.
    pub(super) fn other_builder(&self, builder: &str) -> Option<&str> {
        let [named, used] = [self.builder.as_deref()?, builder].map(|name| name.trim_start_matches("docker.io/"));
        let is_same = used.strip_prefix(named).is_some_and(|rest| rest.is_empty() || rest.starts_with([':', '@']));
        self.builder.as_deref().filter(|_| !is_same)
    }

    pub(super) fn names_buildpacks(&self) -> bool {
        !(self.group.is_empty() && self.pre.is_empty() && self.post.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_schemas_name_buildpacks_and_variables() {
        let file = |top: &str, group: &str, env: &str| {
            format!(
                "{top}\nbuilder = 'b'\nexclude = ['spec/']\n[[{group}]]\nid = 'a/go'\nversion = '1.0'\n\
                 [[{group}]]\nuri = 'urn:cnb:builder:a/php'\n[[{group}]]\nid = 'a/own'\nscript.inline = 'make'\n\
                 [[{env}]]\nname = 'A'\nvalue = '1'\n[com.example]\nother = 1"
            )
        };
        let want = Project {
            group: ["a/go@1.0", "urn:cnb:builder:a/php", "inline:a/own"].map(Into::into).into(),
            env: vec![Variable { name: "A".into(), value: "1".into() }],
            builder: Some("b".into()),
            selects_files: true,
            ..Project::default()
        };
        let new = "[_]\nschema-version = '0.2'\n[io.buildpacks]";
        for text in [
            file("[project]\nid = 'shop'\n[build]", "build.buildpacks", "build.env"),
            file(new, "io.buildpacks.group", "io.buildpacks.build.env"),
            file(new, "io.buildpacks.group", "io.buildpacks.env.build"),
        ] {
            assert_eq!(Project::parse(&text).as_ref(), Ok(&want), "{text}");
        }
    }

    #[test]
    fn keys_for_a_build_that_mean_nothing_are_named() {
        let unread = |text: &str| Project::parse(text).unwrap().unread;
        assert_eq!(unread("[[build.buildpack]]\nid = 'a/go'"), ["build.buildpack"]);
        let mixed = "[[io.buildpacks.groups]]\n[[io.buildpacks.build.envs]]\n[[build.env]]\nname = 'A'";
        assert_eq!(unread(mixed), ["io.buildpacks.groups", "io.buildpacks.build.envs", "build"]);
    }

    #[test]
    fn a_builder_is_another_one_by_its_whole_name() {
        for (named, used, is_other) in [
            ("docker.io/heroku/builder:24", "heroku/builder:24", false),
            ("heroku/builder:24", "docker.io/heroku/builder:24@sha256:0a", false),
            ("heroku/builder", "heroku/builder:24", false),
            ("heroku/builder:22", "heroku/builder:24", true),
            ("paketobuildpacks/builder", "paketobuildpacks/builder-jammy-base", true),
        ] {
            let project = Project { builder: Some(named.into()), ..Project::default() };
            assert_eq!(project.other_builder(used), is_other.then_some(named), "{used}");
        }
    }

    #[test]
    fn a_fault_in_the_descriptor_of_buildpacks_is_named() {
        for (text, want) in [
            ("[build]\n\nbuildpacks = 1", "line 3: "),
            ("_.schema-version = '0.3'", "schema-version: "),
            ("[[build.buildpacks]]", "item 1 is not a valid buildpack name"),
            ("[[build.env]]\nname = '../order.toml'", "\"../order.toml\" is not a valid variable name"),
        ] {
            let fault = Project::parse(text).unwrap_err();
            assert!(fault.starts_with(want), "{fault}");
        }
    }
}
