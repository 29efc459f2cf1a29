//! What the judges of routes ask about the services of a file: labels, commands, files, ports and networks. Pure.

use std::cell::OnceCell;
use std::collections::BTreeMap;

use bko_apps_core::settings_file::source::join;
use serde_json::Value;

use super::super::interpolation::Dotenv;
use super::super::merged::Merged;
use super::super::service::Service;
use super::super::{ports, volumes};
use super::{Open, caddy, known, traefik};
use crate::import::Folder;

/// The folders of settings that the stock images have.
const FOLDERS: [&str; 3] = ["/etc/caddy", "/etc/nginx", "/etc/nginx/conf.d"];

/// Names and values, in lower case. A value that may have a path keeps its case.
pub(super) type Labels = BTreeMap<String, String>;

pub(super) struct Proxies<'s, 'a> {
    pub(super) all: &'s [Service<'a>],
    pub(super) folder: &'s Folder<'s>,
    pub(super) dotenv: &'s Dotenv,
    files: &'s Merged<'a>,
    labels: BTreeMap<&'s str, Labels>,
    /// What the file provider of each Traefik says, in the form of labels.
    file_labels: BTreeMap<&'s str, Result<Labels, String>>,
    /// The positions of the services that may be a proxy under another name.
    unknown: OnceCell<Vec<usize>>,
}

/// Something that a mount, a config or a Dockerfile puts into a container.
pub(super) struct Placed {
    pub(super) target: String,
    pub(super) content: Content,
    /// Whether it came with a whole folder.
    pub(super) is_listed: bool,
}

pub(super) enum Content {
    /// The file at this path of the folder.
    File(String),
    Text(String),
    Volume,
    /// It is missing, outside the folder, or made by a command.
    Unknown,
}

impl Placed {
    /// Its text. A file that cannot be read stops the import.
    pub(super) fn text(&self, folder: &Folder<'_>) -> Option<String> {
        match &self.content {
            Content::File(path) => folder.text(path),
            Content::Text(text) => Some(text.clone()),
            Content::Volume | Content::Unknown => None,
        }
    }

    pub(super) fn is_in(&self, folder: &str) -> bool {
        is_in(&self.target, folder)
    }
}

pub(super) fn is_in(path: &str, folder: &str) -> bool {
    std::path::Path::new(path).starts_with(folder)
}

fn labels_of(service: &Service<'_>, dotenv: &Dotenv) -> Labels {
    let pairs = [service.keys.get("labels").pairs(), service.keys.get("deploy").get("labels").pairs()].concat();
    let expanded = |text: &str| dotenv.expand(text).template.trim().to_owned();
    pairs.into_iter().map(|(name, _, value)| label(&expanded(&name), expanded(&value.unwrap_or_default()))).collect()
}

/// Whether a Dockerfile makes this folder, or one below it.
fn is_made(dockerfile: &str, folder: &str) -> bool {
    let commands = dockerfile.split(['\n', '&', ';']).filter(|command| command.contains("mkdir"));
    commands.flat_map(str::split_whitespace).any(|word| is_in(word, folder))
}

/// An entry of [`Labels`].
pub(super) fn label(name: &str, value: String) -> (String, String) {
    let name = name.to_lowercase();
    let has_path = name.ends_with(".rule") || name.ends_with(".prefixes") || caddy::site_of(&name).is_some();
    let value = if has_path { value } else { value.to_lowercase() };
    (name, value)
}

/// Whether a step of a Dockerfile only makes or deletes empty files and folders, or sets their modes.
fn writes_no_content(line: &str) -> bool {
    let commands = line.trim_start().get("RUN".len()..).unwrap_or_default().split(['&', ';']);
    let mut programs = commands.filter_map(|command| command.split_whitespace().next());
    !line.contains(['>', '|', '`', '$'])
        && programs.all(|program| ["rm", "mkdir", "touch", "chmod", "chown"].contains(&program))
}

impl<'s, 'a> Proxies<'s, 'a> {
    pub(super) fn new(
        all: &'s [Service<'a>],
        files: &'s Merged<'a>,
        folder: &'s Folder<'s>,
        dotenv: &'s Dotenv,
    ) -> Self {
        let labels = all.iter().map(|service| (service.name.as_str(), labels_of(service, dotenv))).collect();
        let mut proxies =
            Self { all, folder, dotenv, files, labels, file_labels: BTreeMap::new(), unknown: OnceCell::new() };
        let traefiks = all.iter().filter(|one| one.program().0 == traefik::PROGRAM);
        let read = traefiks.map(|proxy| (proxy.name.as_str(), traefik::file::labels(proxy, &proxies))).collect();
        proxies.file_labels = read;
        proxies
    }

    pub(super) fn file_labels(&self, proxy: &Service<'_>) -> Option<&Result<Labels, String>> {
        self.file_labels.get(proxy.name.as_str())
    }

    pub(super) fn labels(&self, service: &Service<'_>) -> &Labels {
        &self.labels[service.name.as_str()]
    }

    pub(super) fn all_labels(&self) -> impl Iterator<Item = &Labels> {
        self.labels.values().chain(self.file_labels.values().flatten())
    }

    /// The services that run this program for `service`. Without one, the proxy runs elsewhere on the host.
    pub(super) fn running(&self, program: &str, service: &Service<'_>) -> Result<Vec<&'s Service<'a>>, String> {
        let mut found = Vec::from_iter(self.all.iter().filter(|one| one.program().0 == program));
        if found.iter().any(|one| one.is_started(None, self.dotenv)) {
            found.retain(|one| one.is_started(None, self.dotenv));
        }
        if found.is_empty()
            && let Some(other) = self.unknown().find(|one| one.name != service.name)
        {
            return Err(format!("it is unknown which visitors {} admits", other.name));
        }
        for proxy in &found {
            known(!proxy.environment.lacks_file, || format!("a setting of {} in another file", proxy.name))?;
            if !proxy.is_on_host_network() && !proxy.networks().iter().any(|name| service.networks().contains(name)) {
                return Err(format!("it shares no network with {}", proxy.name));
            }
        }
        Ok(found)
    }

    fn unknown(&self) -> impl Iterator<Item = &Service<'a>> {
        let find = || Vec::from_iter((0..self.all.len()).filter(|at| self.may_be_proxy(&self.all[*at])));
        self.unknown.get_or_init(find).iter().map(|at| &self.all[*at])
    }

    /// Whether it may be a proxy that reads labels, under an image of another name.
    fn may_be_proxy(&self, service: &Service<'_>) -> bool {
        let watches_docker = volumes::sources(service, self.dotenv).iter().any(|source| source.ends_with(".sock"));
        let names = format!("{} {}", service.name, service.program().0);
        let is_named = ["proxy", "traefik", "caddy", "docker-gen"].iter().any(|word| names.contains(word));
        let listens = [80, 443].into_iter().any(|port| ports::is_listed(service, port, self.dotenv));
        let has_providers = self.command(service).iter().flatten().any(|word| word.starts_with("--providers."));
        has_providers || (watches_docker && (is_named || listens))
    }

    /// Fails unless anybody reaches one of these ports of a proxy.
    pub(super) fn publishes(&self, proxy: &Service<'_>, wanted: &[u16]) -> Open {
        let is_routed = |port: u16| {
            proxy.route.as_ref().is_some_and(|route| route.is_open_host() && route.port.unwrap_or(80) == port)
        };
        if wanted.iter().any(|port| ports::is_public(proxy, *port, self.dotenv) || is_routed(*port)) {
            return Ok(());
        }
        let wanted = Vec::from_iter(wanted.iter().map(u16::to_string)).join(" or ");
        Err(format!("{} does not publish port {wanted} on a public address", proxy.name))
    }

    /// Fails unless anybody reaches an address on which the proxy listens, such as `:80`, `[::]:80` or `80`.
    pub(super) fn publishes_address(&self, proxy: &Service<'_>, address: &str) -> Open {
        let (host, port) = address.rsplit_once(':').unwrap_or(("", address));
        match port.parse().ok().filter(|_| ["", "*", "0.0.0.0", "[::]"].contains(&host)) {
            Some(port) => self.publishes(proxy, &[port]),
            None => Err(format!("{} may listen only on a private address", proxy.name)),
        }
    }

    /// The words of its command. None if they cannot be read, or if it has an entrypoint of its own.
    pub(super) fn command(&self, service: &Service<'_>) -> Option<Vec<String>> {
        let (command, expanded) = (service.keys.get("command"), |text: &str| self.dotenv.expand(text).template);
        match command.nodes().last().map(|node| node.peek()) {
            _ if service.keys.get("entrypoint").exists() => None,
            None => Some(Vec::new()),
            Some(Value::Array(words)) => words.iter().map(|word| word.as_str().map(expanded)).collect(),
            Some(line) => shlex::split(&expanded(line.as_str()?)),
        }
    }

    /// Everything that its container has beside the files of a stock image.
    pub(super) fn placed(&self, service: &Service<'_>) -> Vec<Placed> {
        let mut mounts = self.copied(service);
        for mount in service.keys.get("volumes").items() {
            mounts.push(self.mounted(mount.peek()));
        }
        for (key, folder) in [("configs", ""), ("secrets", "/run/secrets")] {
            mounts.extend(service.keys.get(key).items().iter().map(|item| self.configured(key, folder, item.peek())));
        }
        mounts.extend(service.keys.get("volumes_from").exists().then(|| ("/".to_owned(), Content::Unknown)));
        mounts.into_iter().flat_map(|(target, content)| self.unfolded(target, content)).collect()
    }

    fn expanded(&self, value: &Value) -> String {
        self.dotenv.expand(value.as_str().unwrap_or_default()).template
    }

    fn file(&self, source: &str) -> Content {
        self.folder.path(source).map_or(Content::Unknown, Content::File)
    }

    fn mounted(&self, mount: &Value) -> (String, Content) {
        let line = self.expanded(mount);
        let (source, target) = match line.split_once(':') {
            _ if mount.is_object() => (self.expanded(&mount["source"]), self.expanded(&mount["target"])),
            Some((source, rest)) => (source.to_owned(), rest.split(':').next().unwrap_or_default().to_owned()),
            None => (String::new(), line.clone()),
        };
        let is_path = source.contains(['/', '$']) || source.starts_with('.') || mount["type"] == "bind";
        let content = match mount["content"].as_str() {
            Some(text) => Content::Text(text.to_owned()),
            None if is_path => self.file(&source),
            None => Content::Volume,
        };
        (target, content)
    }

    fn configured(&self, key: &str, folder: &str, item: &Value) -> (String, Content) {
        let name = item.as_str().or(item["source"].as_str()).unwrap_or_default();
        let target = item["target"].as_str().unwrap_or(name);
        let defined = self.files.get(key).get(name);
        let value = |key: &str| defined.get(key).nodes().last().map(|node| self.expanded(node.peek()));
        let text = || value("content").map_or(Content::Unknown, |text| Content::Text(text.replace("$$", "$")));
        let target = if target.starts_with('/') { target.to_owned() } else { format!("{folder}/{target}") };
        (target, value("file").map_or_else(text, |path| self.file(&path)))
    }

    /// What its Dockerfile copies. A step that names `/etc` and has another effect on files may write anything there.
    fn copied(&self, service: &Service<'_>) -> Vec<(String, Content)> {
        let Some(build) = &service.build else { return Vec::new() };
        let (context, text) = (&build.context, &build.text);
        let mut all = Vec::new();
        for line in text.replace("\\\r\n", " ").replace("\\\n", " ").lines() {
            let words = Vec::from_iter(line.split([' ', '\t', '[', ']', ',', '"']).filter(|word| !word.is_empty()));
            let Some((step, words)) = words.split_first() else { continue };
            match (step.to_ascii_uppercase().as_str(), words) {
                ("COPY" | "ADD", [sources @ .., target]) if target.starts_with('/') => {
                    for source in sources.iter().filter(|word| !word.starts_with("--")) {
                        let path = format!("{context}/{source}");
                        let path = join("", &path).filter(|plain| !plain.is_empty()).unwrap_or(path);
                        let is_here = !line.contains("--from") && self.folder.exists(&path);
                        let is_folder = target.ends_with('/') || FOLDERS.contains(target) || is_made(text, target);
                        let is_into = is_here && is_folder && self.folder.is_file(&path);
                        let name = source.rsplit('/').next().filter(|_| is_into).unwrap_or_default();
                        all.push((
                            format!("{}/{name}", target.trim_end_matches('/')),
                            if is_here { Content::File(path) } else { Content::Unknown },
                        ));
                    }
                }
                ("RUN", _) if writes_no_content(line) => {}
                ("RUN" | "WORKDIR" | "CMD" | "ENTRYPOINT", _) if line.contains("/etc") => {
                    all.push(("/etc".to_owned(), Content::Unknown));
                }
                _ => {}
            }
        }
        all
    }

    /// A folder becomes its files.
    fn unfolded(&self, target: String, content: Content) -> Vec<Placed> {
        let target = target.trim_end_matches('/').to_owned();
        let path = match content {
            Content::File(path) if !self.folder.is_file(&path) => path,
            content => return vec![Placed { target, content, is_listed: false }],
        };
        let names = self.folder.list.map(|list| list(&path)).unwrap_or_default();
        if names.is_empty() {
            return vec![Placed { target, content: Content::Unknown, is_listed: false }];
        }
        let path = if path == "." { String::new() } else { path + "/" };
        let file = |name: String| Placed {
            target: format!("{target}/{name}"),
            content: Content::File(format!("{path}{name}")),
            is_listed: true,
        };
        names.into_iter().map(file).collect()
    }
}
