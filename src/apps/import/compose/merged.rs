//! One key of the Compose model, with each place that defines it: a service that is extended, the file, and its
//! override file. The places stay apart, so that a note names the right one. Pure.

use indexmap::IndexMap;

use super::super::Node;

const RESET: &str = "!reset";
const OVERRIDE: &str = "!override";

#[derive(Clone)]
struct Layer<'a> {
    node: Node<'a>,
    /// It belongs to another service, where it may still count.
    is_inherited: bool,
}

impl Layer<'_> {
    fn replaced(&self) {
        if !self.is_inherited {
            self.node.needless("a later value replaces it");
        }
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
        if tag.is_some() {
            self.0.drain(..).for_each(|layer| layer.replaced());
        }
        match tag {
            Some(RESET) => node.needless("it removes an earlier value"),
            Some(tag) => self.push(node.get(tag), is_inherited),
            None if node.exists() => self.0.push(Layer { node, is_inherited }),
            None => {}
        }
    }

    pub(super) fn extending(&self, base: &Self) -> Self {
        let inherited = base.nodes().map(|node| Layer { node: node.clone(), is_inherited: true });
        Self(inherited.chain(self.0.iter().cloned()).collect())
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

    /// Of a list.
    pub(super) fn items(&self) -> Vec<Node<'a>> {
        self.nodes().flat_map(Node::items).collect()
    }

    /// Of a mapping.
    pub(super) fn entries(&self) -> Vec<(String, Self)> {
        let mut all = IndexMap::<String, Self>::new();
        for layer in &self.0 {
            for entry in layer.node.entries() {
                all.entry(entry.key().to_owned()).or_default().push(entry, layer.is_inherited);
            }
        }
        all.into_iter().filter(|(_, value)| value.exists()).collect()
    }

    /// Of a mapping or a list of `NAME=value`: each name with its place, and with its value if it has one.
    pub(super) fn pairs(&self) -> Vec<(String, Node<'a>, Option<String>)> {
        let mut all = IndexMap::<String, (Layer<'a>, Option<String>)>::new();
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
                if let Some((earlier, _)) = all.shift_remove(&name) {
                    earlier.replaced();
                }
                if is_reset {
                    node.needless("it removes an earlier value");
                } else {
                    all.insert(name, (Layer { node, is_inherited: *is_inherited }, value));
                }
            }
        }
        all.into_iter().map(|(name, (layer, value))| (name, layer.node, value)).collect()
    }

    /// The places to name: a whole service does not speak for the one that it extends.
    fn named(&self) -> impl Iterator<Item = &Node<'a>> {
        let has_own = self.0.iter().any(|layer| !layer.is_inherited);
        self.0.iter().filter(move |layer| !has_own || !layer.is_inherited).map(|layer| &layer.node)
    }

    pub(super) fn take(&self) {
        self.nodes().for_each(Node::take);
    }

    pub(super) fn leave(&self, advice: &str) {
        self.named().for_each(|node| node.leave(advice));
    }

    pub(super) fn needless(&self, why: &str) {
        self.named().for_each(|node| node.needless(why));
    }
}
