//! What the source of a mount is: a volume, a file, a folder of files, or a part of the node. Pure.

use bko_apps_core::validate::LONGEST_VARIABLE;

use super::super::super::service::Service;
use super::super::super::{build, volumes};
use super::super::process::NODE;
use super::super::variables::Variables;
use super::super::{File, databases, secrets, template};
use super::code::Served;
use super::{Kind, Provided, Written, code, image, is_path, served};
use crate::import::{Folder, Node};

pub(super) const NO_TEXT: &str =
    "the import has no such text file of up to 256 KiB; add it to the process's `files`, or to an image";
pub(super) const LARGEST_FILE: usize = 256 << 10;
/// The most files that one mounted folder may have.
pub(super) const MOST_FILES: usize = 50;
/// The folders of the node's own system.
const SYSTEM: [&str; 12] = [
    "/bin",
    "/boot",
    "/dev",
    "/etc",
    "/lib",
    "/proc",
    "/run",
    "/sys",
    "/usr",
    "/var/lib/docker",
    "/var/log",
    "/var/run",
];

pub(in crate::import::compose::stack) fn is_socket(source: &str) -> bool {
    ["docker.sock", "podman.sock", "containerd.sock"].iter().any(|name| source.ends_with(name))
}

pub(super) fn is_in(path: &str, folder: &str) -> bool {
    path.strip_prefix(folder).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

pub(super) fn last_part(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or_default()
}

pub(super) struct Sources<'r, 'a> {
    pub(super) service: &'r Service<'a>,
    pub(super) file: &'r File<'r, 'a>,
    pub(super) folder: &'r Folder<'r>,
    pub(super) provided: &'r Provided,
    pub(super) is_coolify: bool,
}

impl Sources<'_, '_> {
    /// What appears in the process, by its path.
    pub(super) fn resolve(&self, from: &Node<'_>, written: &Written) -> Vec<(String, Kind)> {
        let Written { source, target, .. } = written;
        let kind = if ["/etc/localtime", "/etc/timezone"].contains(&target.as_str()) && self.file(source).is_none() {
            Kind::Needless("a process has the time zone of its image; set TZ in its `env` for another")
        } else if source == "/dev/urandom" {
            Kind::Needless("every process has the kernel's random devices")
        } else if is_socket(source) {
            Kind::Lost(format!("the Docker socket is refused, because {NODE}; the process runs without it"))
        } else if source == "/" || SYSTEM.iter().any(|folder| is_in(source, folder)) {
            Kind::Lost(format!("this part of the node is not mounted, because {NODE}"))
        } else if let Some(kind) = code::kind(self.service, self.folder, written) {
            if image::hides_env(self.service, target) {
                served::name_left_out(from, &self.private_files(&self.below(source)));
            }
            kind
        } else if is_path(source) && served::is_in_git(source) {
            Kind::Lost("`.git` is never deployed; pass what the process needs from it in a variable".into())
        } else if !is_path(source) {
            self.volume(written)
        } else if let Some(file) = self.file(source) {
            file
        } else if self.folder.path(source).is_some_and(|path| self.folder.is_file(&path)) {
            Kind::Lost(NO_TEXT.into())
        } else {
            return self.folder(from, written);
        };
        vec![(target.clone(), kind)]
    }

    fn volume(&self, written: &Written) -> Kind {
        let anonymous = || format!("{}-{}", self.service.name, written.target.replace('/', "-"));
        let source = if written.source.is_empty() { anonymous() } else { written.source.clone() };
        let Written { is_read_only, starts_empty, .. } = *written;
        Kind::Volume { source, sub_path: written.sub_path.clone(), is_read_only, starts_empty }
    }

    /// A text file of the template or of the folder.
    pub(super) fn file(&self, source: &str) -> Option<Kind> {
        if let Some(text) = self.provided.get(source) {
            return Some(Kind::File { text: text.clone(), path: None });
        }
        let path = self.folder.path(source).filter(|_| source.starts_with('.'))?;
        let text = self.folder.mounted_text(&path).filter(|text| text.len() <= LARGEST_FILE)?;
        Some(Kind::File { text: template::literal(&text), path: (!self.folder.is_standalone).then_some(path) })
    }

    /// The file of a secret, which a fresh clone lacks. None if a config var cannot hold it.
    pub(super) fn secret(&self, from: &Node<'_>, name: &str, source: &str, variables: &mut Variables) -> Option<Kind> {
        if self.provided.contains_key(source) {
            return self.file(source);
        }
        let path = self.folder.path(source);
        let text = match path.as_deref().filter(|path| self.folder.exists(path)) {
            Some(path) => Some(self.folder.mounted_text(path).filter(|text| text.len() < LONGEST_VARIABLE)?),
            None => None,
        };
        Some(secrets::as_config_var(from, name, path.as_deref().unwrap_or(source), text.as_deref(), variables))
    }

    /// The paths, from a folder, of the files in it.
    fn below(&self, source: &str) -> Vec<String> {
        let provided = self.provided.keys().filter_map(|path| path.strip_prefix(source)?.strip_prefix('/'));
        let mut names = Vec::from_iter(provided.map(str::to_owned));
        if let Some((list, path)) = self.folder.list.zip(self.folder.path(source)) {
            names.extend(list(&path));
        }
        names.retain(|name| ![".gitkeep", ".gitignore", ".keep", ".DS_Store"].contains(&last_part(name)));
        names.retain(|name| !served::is_in_git(name));
        names.sort();
        names.dedup();
        names
    }

    /// The files among `names` that this service must not serve.
    fn private_files(&self, names: &[String]) -> Vec<String> {
        served::private_files(&served::private_patterns(self.service, self.folder, self.file.dotenv), names)
    }

    /// Whether a pulled image expects its code or its pages in this folder, and no other service may fill it.
    fn is_for_code(&self, Written { source, target, .. }: &Written) -> bool {
        let service = self.service;
        let is_start = service.keys.get("working_dir").nodes().last().is_some_and(|it| it.peek() == target.as_str());
        let is_code = image::is_runtime(service) && (is_start || target == "/var/www/html");
        let is_pages = image::is_web_server(service) && ["dist", "build", "out"].contains(&last_part(source));
        let is_writer = |other: &Service<'_>| {
            other.name != service.name && volumes::sources(other, self.file.dotenv).contains(source)
        };
        let is_listed = self.folder.list.is_some() && !self.folder.is_standalone && source.starts_with('.');
        is_listed && !service.is_built() && (is_code || (is_pages && !self.file.all.iter().any(is_writer)))
    }

    /// A folder of a few text files is mounted as those files, and one that is written to becomes a volume.
    fn folder(&self, from: &Node<'_>, written: &Written) -> Vec<(String, Kind)> {
        let Written { source, target, is_read_only, .. } = written;
        let lost = |advice: &str| vec![(target.clone(), Kind::Lost(advice.to_owned()))];
        let names = self.below(source);
        if self.service.is_proxy() && !names.is_empty() {
            let is_large =
                names.len() > MOST_FILES || names.iter().any(|name| self.file(&format!("{source}/{name}")).is_none());
            match code::of_proxy(self.service, self.file, written, is_large) {
                Some(Served::Written) => return vec![(target.clone(), self.volume(written))],
                Some(Served::Code(kind)) => return vec![(target.clone(), kind)],
                None => {}
            }
        }
        if names.is_empty() && !self.is_coolify && self.is_for_code(written) {
            return lost("the mounted folder has no files here; commit them, or build them in a Dockerfile");
        }
        let has_extension = |path: &str| {
            last_part(path).rsplit_once('.').is_some_and(|(stem, end)| !stem.is_empty() && !["", "d"].contains(&end))
        };
        // Coolify makes a folder of every source that has no `content`.
        if names.is_empty() && !self.is_coolify && has_extension(source) && has_extension(target) {
            return lost(NO_TEXT);
        }
        let is_database = databases::is_database(self.service) && target.starts_with("/var/lib/");
        let has_settings = !names.is_empty() && (is_in(target, "/etc") || target.starts_with("/docker-entrypoint"));
        if !is_read_only && !has_settings && (is_database || code::is_for_data(source) || code::is_for_data(target)) {
            // A mounted file is read-only, so the files of a folder that is written to cannot be mounted.
            let is_filled =
                self.service.build.as_ref().is_some_and(|it| code::is_in_image(it, self.folder, source, target));
            let left = names.first().filter(|_| !is_filled).map(|first| {
                let advice =
                    format!("the files of this folder, such as {first}, do not arrive; copy them into its volume");
                (String::new(), Kind::Lost(advice))
            });
            return [(target.clone(), self.volume(written))].into_iter().chain(left).collect();
        }
        if names.is_empty() && *is_read_only && !source.starts_with('.') {
            return lost("the host's folder does not exist here; mount a volume, and copy its files into that");
        }
        // Dokploy keeps a template's folders in `../files`.
        if names.is_empty() && is_in(source, "..") && !is_in(source, "../files") && self.folder.path(source).is_none() {
            let advice =
                "the mounted folder is outside the current one, so its files are not read; run `app init --from` there";
            return vec![(target.clone(), self.volume(written)), (String::new(), Kind::Lost(advice.into()))];
        }
        let is_served = build::locate(self.folder, source)
            .is_some_and(|path| served::is_document_root(self.service, &path, target, self.folder, self.file.dotenv));
        let private = if is_served { self.private_files(&names) } else { Vec::new() };
        let names = Vec::from_iter(names.into_iter().filter(|name| private.binary_search(name).is_err()));
        let file = |name: &String| Some((format!("{target}/{name}"), self.file(&format!("{source}/{name}"))?));
        let files = (names.len() <= MOST_FILES).then(|| names.iter().map(file).collect::<Option<Vec<_>>>()).flatten();
        let Some(files) = files else {
            // A copy is replaced with each image, so it only serves a folder that the process reads.
            let is_read = *is_read_only || last_part(source).contains("migrat");
            if is_read
                && !self.service.is_built()
                && !databases::is_database(self.service)
                && let Some(Served::Code(kind)) = code::of_proxy(self.service, self.file, written, true)
            {
                return vec![(target.clone(), kind)];
            }
            let dockerfile = if self.service.is_built() { "its Dockerfile" } else { "a Dockerfile FROM its image" };
            let except =
                private.first().map(|name| format!(", but leave out private files such as {name}")).unwrap_or_default();
            let advice = format!(
                "this folder has more than {MOST_FILES} files, or one that is large or no text; copy them into an \
                 image or a volume, such as with `COPY {source} {target}` in {dockerfile}{except}"
            );
            let volume = (!is_read_only).then(|| (target.clone(), self.volume(written)));
            return volume.into_iter().chain([(String::new(), Kind::Lost(advice))]).collect();
        };
        served::name_left_out(from, &private);
        let needs_volume = files.is_empty() || !(*is_read_only || target.starts_with("/docker-entrypoint"));
        needs_volume.then(|| (target.clone(), self.volume(written))).into_iter().chain(files).collect()
    }
}
