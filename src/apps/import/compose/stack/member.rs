//! A service of a stack with all its texts as templates, before they are written. Pure.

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
    },
    File {
        /// A template.
        text: String,
        /// Its path in the app's folder, if a deploy can read it from there.
        path: Option<String>,
    },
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
        let needed = self.service.keys.get("depends_on");
        let entries = needed.nodes().flat_map(Node::children);
        entries.map(|entry| (entry.peek().as_str().unwrap_or(entry.key()).to_owned(), entry)).collect()
    }
}
