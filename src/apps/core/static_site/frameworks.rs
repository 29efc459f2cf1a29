//! The frameworks that make static sites, and what their configuration says. Pure.

use serde_json::Value;

use super::{Files, INDEX, depends_on, is_path};

pub(super) struct Framework {
    pub(super) name: &'static str,
    /// The dependency by which it is recognised.
    package: &'static str,
    /// What builds a project without a script for that.
    pub(super) command: &'static str,
    /// The usual places of its output, as shell patterns.
    folders: &'static [&'static str],
    /// The names of its configuration without their extension.
    configs: &'static [&'static str],
    /// The key there that moves the output.
    folder_key: Option<&'static str>,
    is_single_page: bool,
}

const fn pages(
    name: &'static str,
    package: &'static str,
    command: &'static str,
    folders: &'static [&'static str],
) -> Framework {
    Framework { name, package, command, folders, configs: &[], folder_key: None, is_single_page: false }
}

const SVELTE_KIT: &str = "@sveltejs/kit";
const REACT_ROUTER: &str = "@react-router/dev";

/// The first that a project depends on counts, so those that build on Vite come before it.
static FRAMEWORKS: [Framework; 15] = [
    pages("Astro", "astro", "astro build", &["dist"]).configured(&["astro.config"], Some("outDir")),
    pages("Docusaurus", "@docusaurus/core", "docusaurus build", &["build"]),
    pages("Eleventy", "@11ty/eleventy", "eleventy", &["_site", "dist"])
        .configured(&["eleventy.config", ".eleventy"], Some("output")),
    pages("Gatsby", "gatsby", "gatsby build", &["public"]),
    pages("Hexo", "hexo", "hexo generate", &["public"]),
    pages("Next.js", "next", "next build", &["out"]).configured(&["next.config"], Some("distDir")),
    pages("Nuxt", "nuxt", "nuxt generate", &[".output/public"]),
    pages("SvelteKit", SVELTE_KIT, "vite build", &["build"]).configured(&["svelte.config"], Some("pages")),
    pages("React Router", REACT_ROUTER, "react-router build", &["build/client"])
        .configured(&["react-router.config"], None)
        .single_page(),
    pages("Angular", "@angular/cli", "ng build", &["dist/*/browser", "dist/browser", "dist", "dist/*"]).single_page(),
    pages("Create React App", "react-scripts", "react-scripts build", &["build"]).single_page(),
    pages("Vue CLI", "@vue/cli-service", "vue-cli-service build", &["dist"])
        .configured(&["vue.config"], Some("outputDir"))
        .single_page(),
    pages("Parcel", "parcel", "parcel build", &["dist"]).single_page(),
    pages("Vite", "vite", "vite build", &["dist", "build"]).configured(&["vite.config"], Some("outDir")).single_page(),
    // An app may have it only for its manual.
    pages("VitePress", "vitepress", "vitepress build", &[".vitepress/dist", "*/.vitepress/dist"]),
];

/// With these, an app of an unknown bundler has paths that are no files.
const ROUTERS: [&str; 4] = ["react-router", "react-router-dom", "vue-router", "@tanstack/react-router"];

pub(super) fn find(package: &Value) -> Option<&'static Framework> {
    FRAMEWORKS.iter().find(|framework| depends_on(package, framework.package))
}

/// The page that a single-page app shows for all its paths.
pub(super) fn fallback(framework: Option<&Framework>, files: &Files<'_>, package: &Value) -> Option<String> {
    match framework {
        Some(kit) if kit.package == SVELTE_KIT => kit.setting(files, "fallback").filter(|page| is_path(page)),
        Some(framework) => framework.is_single_page.then(|| INDEX.to_owned()),
        None => ROUTERS.iter().any(|router| depends_on(package, router)).then(|| INDEX.to_owned()),
    }
}

impl Framework {
    const fn configured(self, configs: &'static [&'static str], folder_key: Option<&'static str>) -> Self {
        Self { configs, folder_key, ..self }
    }

    const fn single_page(self) -> Self {
        Self { is_single_page: true, ..self }
    }

    pub(super) fn folders(&self, files: &Files<'_>) -> Vec<String> {
        let configured = self.folder_key.and_then(|key| self.setting(files, key)).filter(|folder| is_path(folder));
        configured.into_iter().chain(self.folders.iter().map(|folder| (*folder).to_owned())).collect()
    }

    /// Whether this project of the framework renders its pages in a server.
    pub(super) fn needs_server(&self, files: &Files<'_>, package: &Value) -> bool {
        match self.package {
            "astro" => self.setting(files, "adapter").is_some(),
            "next" => self.setting(files, "output").is_none_or(|output| output != "export"),
            "nuxt" => package["scripts"]["build"].as_str().is_none_or(|script| !script.contains("generate")),
            SVELTE_KIT => !self.config(files).contains("@sveltejs/adapter-static"),
            REACT_ROUTER => self.setting(files, "ssr").is_none_or(|ssr| ssr != "false"),
            _ => false,
        }
    }

    /// The text of the configuration, without the lines that are comments.
    fn config(&self, files: &Files<'_>) -> String {
        let with_extensions = |stem: &&str| ["js", "ts", "mjs", "mts", "cjs"].map(|end| format!("{stem}.{end}"));
        let text = self.configs.iter().flat_map(with_extensions).find_map(|name| files.own(&name)).unwrap_or_default();
        let is_comment = |line: &str| ["//", "/*", "*"].iter().any(|start| line.trim_start().starts_with(start));
        text.lines().filter(|line| !is_comment(line)).collect::<Vec<_>>().join("\n")
    }

    /// The first word after `key:` there, without quotes. The file is a program, so this only finds literals.
    fn setting(&self, files: &Files<'_>, key: &str) -> Option<String> {
        let (text, quotes) = (self.config(files), ['"', '\'', '`']);
        let value = text.split(key).skip(1).find_map(|rest| rest.trim_start_matches(quotes).strip_prefix(':'))?;
        let value = value.trim_start().trim_start_matches(quotes);
        value.split(|c: char| quotes.contains(&c) || c.is_whitespace() || ",}".contains(c)).next().map(str::to_owned)
    }
}
