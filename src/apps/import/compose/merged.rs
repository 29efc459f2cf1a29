//! One key of the Compose model, with each place that defines it: a service that is extended, an included
//! file, the file, and those that override it. The places stay apart, so that a note names the right one. Pure.

use std::collections::BTreeMap;

use indexmap::IndexMap;

use super::super::Node;

pub(super) const RESET: &str = "!reset";
pub(super) const OVERRIDE: &str = "!override";
/// The length of the path `services.NAME`.
const SERVICE_DEPTH: usize = 2;

#[derive(Clone)]
struct Layer<'a> {
    node: Node<'a>,
    /// It is a copy from a service that is extended, where it may still count.
    is_inherited: bool,
}

impl Layer<'_> {
    fn replaced(&self) {
        if self.is_inherited { self.node.take() } else { self.node.needless("a later value replaces it") }
    }
}

/// The later place wins.
#[derive(Clone, Default)]
pub(super) struct Merged<'a>(Vec<Layer<'a>>);

impl<'a> Merged<'a> {
    pub(super) fn of(nodes: impl IntoIterator<Item = Node<'a>>) -> Self {
        Self(nodes.into_iter().map(|node| Layer { node, is_inherited: false }).collect())
    }

    fn push(&mut self, node: Node<'a>, is_inherited: bool) {
        let tag = [RESET, OVERRIDE].into_iter().find(|tag| node.peek().get(tag).is_some());
        // A command without a value brings back that of the image.
        let is_null = !node.exists() && node.says_something() && ["command", "entrypoint"].contains(&node.key());
        if tag.is_some() || is_null {
            self.0.drain(..).for_each(|layer| layer.replaced());
        }
        match tag {
            Some(RESET) => node.needless("it removes an earlier value"),
            Some(tag) => self.push(node.get(tag), is_inherited),
            None if node.exists() => self.0.push(Layer { node, is_inherited }),
            None => {}
        }
    }

    pub(super) fn nodes(&self) -> impl Iterator<Item = &Node<'a>> {
        self.0.iter().map(|layer| &layer.node)
    }

    /// The first place that is the service's own.
    pub(super) fn first(&self) -> Option<Node<'a>> {
        self.0.iter().find(|layer| !layer.is_inherited).map(|layer| layer.node.clone())
    }

    pub(super) fn exists(&self) -> bool {
        !self.0.is_empty()
    }

    pub(super) fn get(&self, key: &str) -> Self {
        self.map(|node| node.get(key))
    }

    /// The same for a key that the short syntax leaves out, as in `build: .`.
    pub(super) fn get_or_short(&self, key: &str) -> Self {
        self.map(|node| if node.peek().is_string() { node.clone() } else { node.get(key) })
    }

    fn map(&self, inner: impl Fn(&Node<'a>) -> Node<'a>) -> Self {
        let mut found = Self::default();
        for layer in &self.0 {
            found.push(inner(&layer.node), layer.is_inherited);
        }
        found
    }

    /// The value that counts.
    pub(super) fn last(&self) -> Option<Node<'a>> {
        let (last, earlier) = self.0.split_last()?;
        earlier.iter().for_each(Layer::replaced);
        Some(last.node.clone())
    }

    /// The items of a list. Each replaces an equal one of an earlier place, and a mount one with the same target.
    pub(super) fn items(&self) -> Vec<Node<'a>> {
        let mut all = Vec::<Option<Layer<'a>>>::new();
        let mut positions = BTreeMap::<String, usize>::new();
        for Layer { node: list, is_inherited } in &self.0 {
            let start = all.len();
            for node in list.items() {
                let earlier = if self.0.len() > 1 { positions.insert(identity(list, &node), all.len()) } else { None };
                if let Some(earlier) = earlier.filter(|at| *at < start).and_then(|at| all[at].take()) {
                    earlier.replaced();
                }
                all.push(Some(Layer { node, is_inherited: *is_inherited }));
            }
        }
        all.into_iter().flatten().map(|layer| layer.node).collect()
    }

    /// The entries of a mapping.
    pub(super) fn entries(&self) -> Vec<(String, Self)> {
        self.entries_extending(|_| Vec::new())
    }

    /// The entries of a mapping. `bases` gives the places that come right before an entry.
    pub(super) fn entries_extending(&self, bases: impl Fn(&Node<'a>) -> Vec<Node<'a>>) -> Vec<(String, Self)> {
        let mut all = IndexMap::<String, Self>::new();
        for layer in &self.0 {
            for entry in layer.node.entries() {
                let inherited = bases(&entry).into_iter().map(|node| Layer { node, is_inherited: true });
                let merged = all.entry(entry.key().to_owned()).or_default();
                merged.push(entry, layer.is_inherited);
                let own = merged.0.len().saturating_sub(1);
                merged.0.splice(own..own, inherited);
            }
        }
        all.into_iter().filter(|(_, value)| value.exists()).collect()
    }

    /// The names in a list, or in a mapping whose values may be null, each with its last place.
    pub(super) fn names(&self) -> Vec<(String, Node<'a>)> {
        let mut all = IndexMap::new();
        for node in self.nodes().flat_map(Node::children) {
            let name = node.peek().as_str().unwrap_or(node.key()).to_owned();
            all.insert(name, node.peek().get(RESET).is_none().then_some(node));
        }
        all.into_iter().filter_map(|(name, node)| Some((name, node?))).collect()
    }

    /// The names in a mapping or a list of `NAME=value`, each with its place, and with its value if it has one.
    pub(super) fn pairs(&self) -> Vec<(String, Node<'a>, Option<String>)> {
        let mut all = IndexMap::<String, Option<(Layer<'a>, Option<String>)>>::new();
        for Layer { node: parent, is_inherited } in &self.0 {
            let is_list = parent.peek().is_array();
            for node in if is_list { parent.items() } else { parent.entries() } {
                let is_reset = node.peek().get(RESET).is_some();
                let text = if node.peek().get(OVERRIDE).is_some() { node.get(OVERRIDE).text() } else { node.text() };
                let (name, value) = match text {
                    Some(line) if is_list => match line.split_once('=') {
                        Some((name, value)) => (name.to_owned(), Some(value.to_owned())),
                        None => (line, None),
                    },
                    None if is_list || (node.exists() && !is_reset) => continue,
                    value => (node.key().to_owned(), value),
                };
                if is_reset {
                    node.needless("it removes an earlier value");
                }
                let pair = (!is_reset).then_some((Layer { node, is_inherited: *is_inherited }, value));
                if let Some((earlier, _)) = all.insert(name, pair).flatten() {
                    earlier.replaced();
                }
            }
        }
        all.into_iter().filter_map(|(name, pair)| pair.map(|(layer, value)| (name, layer.node, value))).collect()
    }

    /// Names its places. A whole service does not speak for one that it extends.
    fn name(&self, note: impl Fn(&Node<'a>)) {
        for Layer { node, is_inherited } in &self.0 {
            if *is_inherited && node.origin().path.len() == SERVICE_DEPTH { node.take() } else { note(node) }
        }
    }

    pub(super) fn take(&self) {
        self.nodes().for_each(Node::take);
    }

    pub(super) fn leave(&self, advice: &str) {
        self.name(|node| node.leave(advice));
    }

    pub(super) fn needless(&self, why: &str) {
        self.name(|node| node.needless(why));
    }
}

/// What tells an item from the others of its list.
fn identity(list: &Node<'_>, item: &Node<'_>) -> String {
    let (path, value) = (list.origin().path, item.peek());
    let target = match path.iter().map(|step| step.name.as_str()).rfind(|key| *key != OVERRIDE) {
        Some("volumes" | "devices") => match value.as_str() {
            Some(line) => line.split(':').skip(1).find(|part| part.starts_with('/')).or(Some(line)),
            None => value["target"].as_str(),
        },
        Some("configs" | "secrets") => value.as_str().or(value["target"].as_str()).or(value["source"].as_str()),
        _ => None,
    };
    target.map_or_else(|| value.to_string(), |target| target.trim_end_matches('/').to_owned())
}
