//! Paths in Render's checkout → the same places in the image that is built here. Pure.

use std::path::Path;
use std::sync::LazyLock;

use bko_apps_core::mounts::{self, WORKSPACE};
use bko_apps_core::settings_file::source::join;
use regex::{Captures, Regex};

use super::super::Node;
use super::{runtime, text};

/// The checkout of a service without Docker, and what follows it in a path. Go has a place of its own.
#[expect(clippy::expect_used, reason = "a constant, which the tests use")]
static CHECKOUT: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"/opt/render/project/(?:go/src(?:/[\w.-]+){3}|src)([\w./-]*)").expect("it is valid"));

pub(super) struct Paths {
    /// Where the app lies here. None if Render runs its image, so that nothing moves.
    folder: Option<String>,
    /// The part of the checkout that is the app, as `/NAME`, or empty for all of it.
    root: String,
}

impl Paths {
    /// `dockerfile` is the text of the one that builds the app here.
    pub(super) fn of(service: &Node<'_>, dockerfile: Option<&str>) -> Self {
        let is_native = !matches!(runtime(service).peek().as_str(), Some("docker" | "image"));
        let mut lines = dockerfile.unwrap_or_default().lines().rev();
        let workdir =
            lines.find_map(|line| line.trim().strip_prefix("WORKDIR ")).map(|path| path.trim_matches([' ', '"']));
        let folder = workdir.filter(|path| path.starts_with('/') && !path.contains('$')).unwrap_or(WORKSPACE);
        let root = join("", text(service, "rootDir").trim_start_matches('/')).filter(|root| !root.is_empty());
        Self {
            folder: is_native.then(|| folder.trim_end_matches('/').to_owned()),
            root: root.map(|root| format!("/{root}")).unwrap_or_default(),
        }
    }

    fn moved(&self, text: &str) -> String {
        let Some(folder) = &self.folder else { return text.to_owned() };
        let replace = |found: &Captures<'_>| {
            let inside = found[1].strip_prefix(&self.root).filter(|rest| rest.is_empty() || rest.starts_with('/'));
            inside.map_or_else(|| found[0].to_owned(), |rest| format!("{folder}{rest}"))
        };
        CHECKOUT.replace_all(text, replace).into_owned()
    }

    /// A value or a command, with the paths that the app's files have here.
    pub(super) fn rewrite(&self, from: &Node<'_>, text: &str) -> String {
        let moved = self.moved(text);
        if let Some(folder) = self.folder.as_ref().filter(|_| moved != text) {
            from.remark(&format!(
                "the app is in {folder} here, so its path at Render is rewritten; change that path in the app's \
                     own files too"
            ));
        }
        moved
    }

    /// Where the disk of a service is mounted. Where that cannot be known the path stays, and a deploy refuses it.
    pub(super) fn of_disk(&self, service: &Node<'_>, from: &Node<'_>, path: &str) -> String {
        let Some(folder) = &self.folder else { return path.to_owned() };
        let moved = self.moved(path);
        if moved != path && Path::new(&moved) != Path::new(folder) {
            return self.rewrite(from, path);
        }
        let settings = ["envVars", "startCommand"].map(|key| self.moved(&service.peek()[key].to_string()));
        if Path::new(path).starts_with("/opt/render") && !settings.iter().any(|text| mounts::names_path(text, path)) {
            from.leave(&format!(
                "the app is in {folder} here and has another home folder, so it may be unable to write to this \
                     path; mount the volume on a folder below {folder}, or give the app the path in a variable"
            ));
        }
        path.to_owned()
    }
}
