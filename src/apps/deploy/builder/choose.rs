//! Chooses what turns a source into an image. IO: looks for files.

use std::path::PathBuf;

use bko_apps_core::api::{BuildFailure, Strategy};
use bko_apps_core::job::Order;
use bko_apps_core::static_site::{self, Site};

use crate::report::failure;
use crate::static_site::with_files;
use crate::tree::Tree;

/// What `railpack prepare` writes.
const PLAN: &str = "railpack-plan.json";

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Choice {
    Dockerfile(PathBuf),
    Inline(String),
    Frontend { image: String, file: PathBuf },
    Buildpacks { builder: String },
    Static(Site),
}

impl Choice {
    pub(crate) fn strategy(&self) -> Strategy {
        match self {
            Self::Dockerfile(_) | Self::Inline(_) => Strategy::Dockerfile,
            Self::Frontend { .. } => Strategy::Frontend,
            Self::Buildpacks { .. } => Strategy::Buildpacks,
            Self::Static(_) => Strategy::Static,
        }
    }
}

pub(crate) fn choose(order: &Order, tree: &Tree) -> Result<Choice, BuildFailure> {
    let settings = &order.settings;
    if let Some(text) = &settings.dockerfile_inline {
        return Ok(Choice::Inline(text.clone()));
    }
    let named = settings.dockerfile.as_deref();
    let has = |name| tree.file(&tree.own(name)).map(|file| file.is_some());
    let file = |default| {
        let name = named.map_or_else(|| tree.own(default), str::to_owned);
        let cause = format!("the source has no file \"{name}\"; commit it, or set another file in build.dockerfile");
        tree.file(&name)?.ok_or_else(|| failure("NothingToBuild", cause))
    };
    let frontend = |file| Ok(Choice::Frontend { image: pinned(settings.builder.as_deref())?, file });
    let builder = settings.builder.as_ref().or(order.default_builder.as_ref()).filter(|builder| !builder.is_empty());
    let buildpacks = |otherwise: &str| match builder {
        Some(builder) => Ok(Choice::Buildpacks { builder: builder.clone() }),
        None => Err(failure("NothingToBuild", otherwise)),
    };
    let site = || {
        let site = with_files(tree, |files| static_site::plan(settings, files));
        site.map(Choice::Static).map_err(|fault| failure("InvalidSpec", fault))
    };
    let may_be_site = !order.prefers_buildpacks && !order.static_images.nginx.is_empty();
    match settings.strategy.unwrap_or_default() {
        Strategy::Dockerfile => file("Dockerfile").map(Choice::Dockerfile),
        Strategy::Frontend => frontend(file(if has(PLAN)? { PLAN } else { "Dockerfile" })?),
        Strategy::Buildpacks => buildpacks("buildpacks need a builder; set build.builder to its image"),
        Strategy::Static => site(),
        Strategy::Auto if static_site::is_chosen(settings) => site(),
        Strategy::Auto if named.is_some_and(|name| name.ends_with(PLAN)) => frontend(file(PLAN)?),
        Strategy::Auto if named.is_some() || has("Dockerfile")? => file("Dockerfile").map(Choice::Dockerfile),
        Strategy::Auto if settings.builder.is_some() && has(PLAN)? => frontend(file(PLAN)?),
        Strategy::Auto if may_be_site && with_files(tree, |files| static_site::is_detected(settings, files)) => site(),
        Strategy::Auto => buildpacks(
            "the source has no Dockerfile; commit one, set build.builder to a frontend or to a builder of buildpacks, \
             such as heroku/builder:24, or for a static site set build.strategy to static",
        ),
    }
}

fn pinned(image: Option<&str>) -> Result<String, BuildFailure> {
    let by_digest = |image: &&str| {
        let digest = image.split_once("@sha256:").map(|(_, digest)| hex::decode(digest));
        matches!(digest, Some(Ok(bytes)) if bytes.len() == 32) && !image.contains(char::is_whitespace)
    };
    let cause =
        "a frontend controls the whole build, so it must be pinned by digest; set build.builder to IMAGE@sha256:…";
    image.filter(by_digest).map(str::to_owned).ok_or_else(|| failure("InvalidSpec", cause))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn chosen(files: &[&str], settings: &Value, default_builder: Option<&str>) -> Result<Strategy, String> {
        let root = tempfile::tempdir().unwrap();
        files.iter().for_each(|file| drop(std::fs::File::create(root.path().join(file)).unwrap()));
        let settings = bko_base::json::from_value(settings).unwrap();
        let order = Order { settings, default_builder: default_builder.map(Into::into), ..Order::default() };
        let choice = choose(&order, &Tree::open(root.path(), "").unwrap());
        choice.map(|choice| choice.strategy()).map_err(|failure| failure.reason)
    }

    #[test]
    fn the_default_dockerfile_is_the_app_s_and_a_named_one_is_seen_from_the_context() {
        let root = tempfile::tempdir().unwrap();
        std::fs::create_dir(root.path().join("web")).unwrap();
        let [top, own] = ["Dockerfile", "web/Dockerfile"].map(|name| root.path().join(name));
        let tree = Tree::open(root.path(), "").unwrap().with_app("web").unwrap();
        for (settings, want) in [(json!({}), own), (json!({"dockerfile": "Dockerfile"}), top)] {
            std::fs::File::create(&want).unwrap();
            let order = Order { settings: bko_base::json::from_value(&settings).unwrap(), ..Order::default() };
            assert_eq!(choose(&order, &tree), Ok(Choice::Dockerfile(want)));
        }
    }

    #[test]
    fn an_app_that_buildpacks_have_built_keeps_them_until_it_asks_for_a_static_site() {
        let root = tempfile::tempdir().unwrap();
        std::fs::File::create(root.path().join("index.html")).unwrap();
        for (strategy, want) in [(None, Strategy::Buildpacks), (Some(Strategy::Static), Strategy::Static)] {
            let mut order = Order { prefers_buildpacks: true, default_builder: Some("b".into()), ..Order::default() };
            order.settings.strategy = strategy;
            assert_eq!(choose(&order, &Tree::open(root.path(), "").unwrap()).unwrap().strategy(), want);
        }
    }

    #[test]
    fn the_first_that_applies_is_chosen() {
        let pinned = format!("front@sha256:{}", "0".repeat(64));
        for (files, settings, default, want) in [
            (&["Dockerfile", PLAN][..], json!({"builder": pinned}), Some("b"), Ok(Strategy::Dockerfile)),
            (&[PLAN], json!({"builder": pinned}), Some("b"), Ok(Strategy::Frontend)),
            (&[PLAN], json!({"builder": "front:1"}), None, Err("InvalidSpec")),
            (&[PLAN], json!({}), Some("b"), Ok(Strategy::Buildpacks)),
            (&[PLAN], json!({}), None, Err("NothingToBuild")),
            (&["index.html"], json!({}), None, Ok(Strategy::Static)),
            (&["index.html"], json!({}), Some("b"), Ok(Strategy::Static)),
            (&["index.html", "Dockerfile"], json!({}), Some("b"), Ok(Strategy::Dockerfile)),
            (&["index.html", "contact.php"], json!({}), Some("b"), Ok(Strategy::Buildpacks)),
            (&["Dockerfile", "Procfile"], json!({"static": {}}), Some("b"), Ok(Strategy::Static)),
            (&[], json!({"strategy": "static", "static": {"folder": ".."}}), None, Err("InvalidSpec")),
            (&["index.html"], json!({"dockerfileInline": "FROM a"}), None, Ok(Strategy::Dockerfile)),
            (&[], json!({"builder": "b"}), None, Ok(Strategy::Buildpacks)),
            (&["Dockerfile"], json!({"dockerfile": "Typo"}), Some("b"), Err("NothingToBuild")),
            (&[], json!({"strategy": "dockerfile"}), Some("b"), Err("NothingToBuild")),
            (&["Dockerfile"], json!({"strategy": "frontend"}), Some(&pinned), Err("InvalidSpec")),
            (&["Dockerfile"], json!({"strategy": "buildpacks"}), None, Err("NothingToBuild")),
        ] {
            assert_eq!(chosen(files, &settings, default), want.map_err(Into::into), "{files:?} {settings}");
        }
    }
}
