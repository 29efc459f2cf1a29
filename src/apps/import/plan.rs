//! What the readers want in `shpyrd.yaml`. Each wish remembers the key that it comes from, which is named if the wish
//! cannot be met.

mod counts;
mod names;
mod settle;
mod stack;

use std::collections::BTreeMap;

use bko_apps_core::api::Binding;
use bko_apps_core::bindings::AddonKind;
use bko_apps_core::{mounts, procfile, validate};
use bko_base::printable;
use serde_json::{Value, json};

use self::names::Names;
use super::Node;
use super::account::Part;
use super::choice::Database;
use super::note::{Kind, Note, Origin};
use super::secret::{Secrets, is_for_secret, is_secret};

const DEFAULT_VOLUME_SIZE: &str = "1Gi";
/// The limit for the names of apps, add-ons and volumes.
const LONGEST_NAME: usize = 40;
const LONGEST_PROCESS: usize = 20;

#[derive(Default)]
pub(super) struct Plan {
    files: Vec<String>,
    name: Option<String>,
    image: Option<String>,
    bindings: Vec<Binding>,
    edits: Vec<Edit>,
    /// By the name of their variable.
    descriptions: BTreeMap<String, String>,
    secrets: Secrets,
    names: Names,
    has_root: bool,
    is_stack: bool,
    /// What the account of a stack lists.
    parts: Vec<Part>,
    notes: Vec<Note>,
    /// The services that can run as a process or as an add-on.
    pub(super) databases: Vec<Database>,
    /// The config vars of a stack that have no value unless they are set.
    pub(super) optional: Vec<String>,
}

/// A volume of the foreign file.
pub(super) struct Volume<'a> {
    /// Mounts with the same identity share their files, and no others do.
    pub(super) identity: &'a str,
    /// A name or a path, of which its name here is made.
    pub(super) name: &'a str,
    pub(super) size: Option<&'a str>,
}

/// Changes that are made together or not at all.
struct Edit {
    origin: Origin,
    changes: Vec<Change>,
    /// What is said if they are made.
    note: Option<Note>,
}

struct Change {
    path: Vec<String>,
    value: Value,
    /// Whether the value joins a list.
    is_item: bool,
}

fn set(path: &[&str], value: impl Into<Value>) -> Change {
    Change { path: path.iter().map(|key| (*key).to_owned()).collect(), value: value.into(), is_item: false }
}

fn push(path: &[&str], value: impl Into<Value>) -> Change {
    Change { is_item: true, ..set(path, value) }
}

/// As near to `text` as the name of an object can be. It is empty if that has no letter.
fn label(text: &str) -> String {
    let lower = text.to_ascii_lowercase();
    let words = lower.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
    let joined = Vec::from_iter(words).join("-");
    let name = joined.trim_start_matches(|c: char| !c.is_ascii_alphabetic());
    name[..name.len().min(LONGEST_NAME)].trim_end_matches('-').to_owned()
}

fn label_or(text: &str, default: &str) -> String {
    Some(label(text)).filter(|name| !name.is_empty()).unwrap_or_else(|| default.into())
}

impl Plan {
    pub(super) fn new(files: &[String]) -> Self {
        Self { files: files.into(), ..Self::default() }
    }

    fn edit(&mut self, from: &Node<'_>, changes: Vec<Change>, note: Option<Note>) {
        from.take();
        self.edits.push(Edit { origin: from.origin(), changes, note });
    }

    fn say(&mut self, from: &Node<'_>, kind: Kind, advice: &str) {
        self.notes.push(from.origin().note(kind, advice));
    }

    fn refuse(&mut self, from: &Node<'_>, advice: &str) {
        from.take();
        self.say(from, Kind::Left, advice);
    }

    /// Any key, in the form that the file has. Mappings are merged.
    pub(super) fn set(&mut self, from: &Node<'_>, path: &[&str], value: impl Into<Value>) {
        let value = value.into();
        // They come with what is copied from a web page.
        let has_odd_space = value.to_string().contains(['\u{a0}', '\u{200b}', '\u{202f}']);
        let remark = "this contains a no-break or zero-width space, which a shell treats as a letter; type it again";
        self.edit(from, vec![set(path, value)], has_odd_space.then(|| from.origin().note(Kind::Remark, remark)));
    }

    /// The same for what follows from the format, and from no key.
    pub(super) fn assume(&mut self, path: &[&str], value: impl Into<Value>) {
        self.edits.push(Edit { origin: Origin::default(), changes: vec![set(path, value)], note: None });
    }

    /// The name that a process type has here.
    pub(super) fn process(&mut self, from: &Node<'_>, name: &str) -> String {
        let plain = procfile::process_type(name).or_else(|_| procfile::process_type(&label(name)));
        let plain = plain.unwrap_or_else(|_| if name == "run" { "run-1".into() } else { name.into() });
        if plain != name {
            self.say(from, Kind::Remark, &format!("the process type is called {plain}"));
        }
        plain
    }

    /// Names the process type of a service or a group, so that it is merged with no other.
    pub(super) fn separate_process(&mut self, from: &Node<'_>, name: &str) -> String {
        let wanted = self.process(from, name);
        for reserved in [validate::WEB, validate::RELEASE] {
            self.names.unique("process", reserved, reserved, LONGEST_PROCESS);
        }
        let unique = self.names.unique("process", &format!("{:?}", from.origin()), &wanted, LONGEST_PROCESS);
        if unique != wanted {
            self.say(from, Kind::Remark, &format!("runs as {unique}, since the name {wanted} is taken"));
        }
        unique
    }

    /// The app's name, unless the user has given one.
    pub(super) fn name(&mut self, from: &Node<'_>, name: &str) {
        let plain = label(name);
        if validate::name(&plain).is_err() {
            return self.refuse(from, "this is not a valid app name; choose one with `bko-install app init NAME`");
        }
        from.take();
        self.name = Some(plain);
    }

    /// A variable with a value. A secret is asked for instead of being written.
    pub(super) fn variable(&mut self, from: &Node<'_>, name: &str, value: &str) {
        if is_secret(name, value) {
            self.secret(from, name, value, Vec::new());
        } else if value.is_empty() && is_for_secret(name) {
            // It is not required, since an empty password may be what the app wants.
            let remark = format!(
                "{name} is empty; if the app needs this secret, remove it from `env` and set it with \
                     `bko-install app config set`"
            );
            self.edit(from, vec![set(&["env", name], value)], Some(from.origin().note(Kind::Remark, &remark)));
        } else {
            self.set(from, &["env", name], value);
        }
    }

    /// The same for the build.
    pub(super) fn build_variable(&mut self, from: &Node<'_>, name: &str, value: &str) {
        if is_secret(name, value) {
            self.secret(from, name, value, vec![push(&["build", "secrets"], name)]);
            let advice =
                format!("the build gets {name} as a secret, so read it with RUN --mount=type=secret,id={name}");
            self.say(from, Kind::Remark, &advice);
        } else {
            self.set(from, &["build", "env", name], value);
        }
    }

    /// Keeps the secret of a service that is not carried over out of all that is written.
    pub(super) fn conceal(&mut self, name: &str, value: &str) {
        if is_secret(name, value) {
            self.secrets.add(name, value);
        }
    }

    fn secret(&mut self, from: &Node<'_>, name: &str, value: &str, mut changes: Vec<Change>) {
        self.secrets.add(name, value);
        changes.insert(0, set(&["config", name, "required"], true));
        let advice = format!("the value of {name} looks secret; set it with `bko-install app config set`");
        // The account of a stack counts a required config var as carried over.
        let kind = if self.is_stack { Kind::Remark } else { Kind::Left };
        self.edit(from, changes, Some(from.origin().note(kind, &advice)));
    }

    /// A variable that the user must set.
    pub(super) fn required(&mut self, from: &Node<'_>, name: &str, description: Option<&str>) {
        self.set(from, &["config", name, "required"], true);
        if let Some(description) = description {
            self.describe(from, name, description);
        }
    }

    /// A variable whose value the platform makes up.
    pub(super) fn generated(&mut self, from: &Node<'_>, name: &str) {
        self.set(from, &["config", name, "generate"], true);
    }

    /// What a variable is for.
    pub(super) fn describe(&mut self, from: &Node<'_>, name: &str, text: &str) {
        from.take();
        // YAML has no way to write these into a comment.
        let text = printable::line(&text.replace(['\u{feff}', '\u{fffe}', '\u{ffff}'], ""), 1000);
        if !text.is_empty() {
            self.descriptions.insert(name.into(), text);
        }
    }

    /// Binds an add-on, and returns its name here.
    pub(super) fn addon(&mut self, from: &Node<'_>, kind: AddonKind, name: &str, prefix: Option<&str>) -> String {
        self.addon_of_version(from, kind, name, prefix, None)
    }

    /// The same for one that a deploy creates in another version than the default.
    pub(super) fn addon_of_version(
        &mut self,
        from: &Node<'_>,
        kind: AddonKind,
        name: &str,
        prefix: Option<&str>,
        version: Option<String>,
    ) -> String {
        let name = self.names.unique(kind.verb(), name, &label_or(name, kind.verb()), LONGEST_NAME);
        let mut new = Binding {
            kind: kind.to_string(),
            name: name.clone(),
            prefix: prefix.map(str::to_ascii_uppercase),
            version,
        };
        let is_same =
            |old: &Binding| old.is_to(kind, &name) && (prefix.is_none() || old.variables() == new.variables());
        if self.bindings.iter().any(is_same) {
            from.take();
            return name;
        }
        if prefix.is_none() && self.bindings.iter().any(|old| old.variables() == new.variables()) {
            let own = name.to_ascii_uppercase().replace('-', "_");
            self.say(from, Kind::Remark, &format!("its variables begin with {own}_"));
            new.prefix = Some(own);
        }
        new.prefix.take_if(|prefix| prefix.as_str() == kind.prefix());
        self.edit(from, vec![push(&["bindings"], json!(new))], None);
        self.bindings.push(new);
        name
    }

    pub(super) fn has_addon(&self, kind: AddonKind) -> bool {
        self.bindings.iter().any(|binding| binding.kind == kind.to_string())
    }

    pub(super) fn has_volume(&self) -> bool {
        self.edits.iter().flat_map(|edit| &edit.changes).any(|change| change.path[0] == "volumes")
    }

    /// Mounts a volume, which the first deploy makes.
    pub(super) fn volume(&mut self, from: &Node<'_>, process: &str, volume: &Volume<'_>, path: &str) {
        let name = self.volume_name(volume);
        let changes = vec![
            set(&["volumes", &name, "size"], volume.size.unwrap_or(DEFAULT_VOLUME_SIZE)),
            push(&["processes", process, "volumes"], json!({"name": name, "path": path})),
        ];
        self.edit(from, changes, None);
    }

    fn volume_name(&mut self, volume: &Volume<'_>) -> String {
        // Long paths differ at their end.
        let mut end = volume.name;
        while let Some((_, rest)) = end.split_once(['/', '\\']).filter(|_| end.len() > LONGEST_NAME) {
            end = rest;
        }
        self.names.unique("volume", volume.identity, &label_or(end, "data"), LONGEST_NAME)
    }

    /// Asks for root if a pulled image has a volume in the home of root. A build gives that home to the user it adds.
    pub(super) fn root_for_volume(&mut self, from: &Node<'_>, path: &str) {
        if self.image.is_some() && mounts::is_in_root_home(path) {
            self.root(from, "only root can write to a volume in /root");
        }
    }

    /// Gives a process other than `web` its port. Returns false if `web` has that port already.
    pub(super) fn private_port(&mut self, from: &Node<'_>, process: &str, port: u16, web_port: Option<u16>) -> bool {
        if Some(port) == web_port {
            from.leave("only web gets requests, and it has this port; give this process another `port`");
            return false;
        }
        self.set(from, &["processes", process, "port"], port);
        from.remark(&format!("only web gets requests from outside; the app reaches this at APP-{process}:{port}"));
        true
    }

    /// Lets all processes run as root.
    pub(super) fn root(&mut self, from: &Node<'_>, why: &str) {
        self.has_root = true;
        self.assume(&["build", "root"], true);
        let remark = format!(
            "{why}, so `build.root` is set; ask an administrator to allow that with `bko-install app allow-root`"
        );
        self.say(from, Kind::Remark, &remark);
    }

    /// Gives the app no public address.
    pub(super) fn keep_private(&mut self, from: &Node<'_>, why: &str) {
        self.assume(&["exposure"], "internal");
        let remark = format!(
            "{why}, so the app stays private with `exposure: internal`; to publish it, change that to `external`, and \
             set `access` if visitors must sign in"
        );
        self.say(from, Kind::Remark, &remark);
    }

    /// The app runs this image, and is not built.
    pub(super) fn image(&mut self, from: &Node<'_>, reference: &str) {
        // It becomes a word of a command that the user copies.
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"./:@_-".contains(&byte);
        let is_word = reference.starts_with(|c: char| c.is_ascii_alphanumeric()) && reference.bytes().all(is_plain);
        if !is_word || reference.contains("://") {
            return self.refuse(from, "this is not a valid image name; pass one to `bko-install app deploy --image`");
        }
        if self.image.as_ref().is_some_and(|first| first != reference) {
            return self.refuse(from, "an app has only one image; deploy this one as a separate app");
        }
        from.take();
        self.image = Some(reference.into());
    }
}
