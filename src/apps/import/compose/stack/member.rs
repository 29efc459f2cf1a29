//! A service of a stack with all its texts as templates, before they are written. Pure.

use std::collections::BTreeSet;

use indexmap::IndexMap;

use super::super::service::Service;
use super::template;
use crate::import::Node;

pub(super) struct Member<'s, 'a> {
    pub(super) service: &'s Service<'a>,
    pub(super) process: String,
    pub(super) env: IndexMap<String, (Node<'a>, String)>,
    pub(super) entrypoint: Option<Words<'a>>,
    pub(super) command: Option<Words<'a>>,
    /// The `test` of its health check, with `CMD` or `CMD-SHELL`.
    pub(super) check: Option<Words<'a>>,
    pub(super) mounts: Vec<Mount<'a>>,
    /// Whether it runs the app's image, and so gets all variables of the app.
    pub(super) has_app_image: bool,
    /// The variables that read an add-on now.
    pub(super) rewired: BTreeSet<String>,
    /// The ports that became public hosts: each on the host, and in the container.
    pub(super) published: Vec<(u16, u16)>,
}

pub(super) struct Words<'a> {
    pub(super) from: Node<'a>,
    /// Templates.
    pub(super) words: Vec<String>,
}

#[derive(Clone)]
pub(super) struct Mount<'a> {
    pub(super) from: Node<'a>,
    pub(super) target: String,
    pub(super) kind: Kind,
}

#[derive(Clone)]
pub(super) enum Kind {
    Volume {
        /// The name of a volume, or the path of a folder on the host.
        source: String,
        sub_path: Option<String>,
        is_read_only: bool,
        /// Whether it does not get the files that the image has at its path.
        starts_empty: bool,
    },
    File {
        /// A template.
        text: String,
        /// Its path in the app's folder, if a deploy can read it from there.
        path: Option<String>,
    },
    /// A folder of source code, by its path on the host, that the image has too.
    Code(String),
    /// A folder of code that a proxy mounts, and that the image of another service has at `path`.
    Copied {
        service: String,
        path: String,
    },
    /// A `VOLUME` of the image whose files need not be kept.
    Temporary,
    Needless(&'static str),
    Lost(String),
}

impl Mount<'_> {
    pub(super) fn text(&self) -> Option<&String> {
        match &self.kind {
            Kind::File { text, .. } => Some(text),
            _ => None,
        }
    }

    pub(super) fn set_text(&mut self, text: String) {
        self.kind = Kind::File { text, path: None };
    }
}

impl<'a> Member<'_, 'a> {
    /// A member that only has the same image.
    pub(super) fn without_settings(&self) -> Self {
        Self {
            service: self.service,
            process: self.process.clone(),
            env: IndexMap::new(),
            entrypoint: None,
            command: None,
            check: None,
            mounts: Vec::new(),
            has_app_image: self.has_app_image,
            rewired: BTreeSet::new(),
            published: Vec::new(),
        }
    }

    /// Whether it is a built web server with no start script, so that no code of the app reads its variables.
    pub(super) fn only_serves_files(&self) -> bool {
        let Some((build, stage)) = self.service.build.as_ref().and_then(|it| Some((it, it.stage.as_ref()?))) else {
            return false;
        };
        let line =
            |own: &Option<Words<'_>>, default: &str| own.as_ref().map_or(default.to_owned(), |it| it.words.join(" "));
        let line = format!("{} {}", line(&self.entrypoint, &stage.entrypoint), line(&self.command, &stage.command));
        let is_server = match line.split_whitespace().find(|word| *word != "npx") {
            Some(program) => ["nginx", "caddy", "serve", "http-server"].contains(&program),
            None => self.service.is_proxy(),
        };
        is_server && !line.contains('&') && !build.copies_to("/docker-entrypoint.d")
    }

    /// The words of its commands, and the contents of its files.
    pub(super) fn texts(&self) -> impl Iterator<Item = &String> {
        let commands = [&self.entrypoint, &self.command, &self.check].into_iter().flatten();
        commands.flat_map(|command| &command.words).chain(self.mounts.iter().filter_map(Mount::text))
    }

    /// The variables of the app that it reads.
    pub(super) fn variables(&self) -> Vec<String> {
        let values = self.env.values().map(|(_, value)| value);
        values.chain(self.texts()).flat_map(|text| template::names(text)).collect()
    }

    /// The names of the services in its `depends_on`, each with its place.
    pub(super) fn dependencies(&self) -> Vec<(String, Node<'a>)> {
        self.service.keys.get("depends_on").names()
    }
}
