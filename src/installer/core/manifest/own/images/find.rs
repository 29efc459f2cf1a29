//! Finds the references to images in an object that somebody else wrote. Pure.
//!
//! Only containers and image volumes name images by Kubernetes' schema. Operators also take them from arguments,
//! variables, ConfigMaps and custom resources, where the name of the setting and the form of the text must tell.

use std::collections::BTreeSet;
use std::ops::Range;

use bko_base::document;
use bko_base::value::syntax::{self, ImageProblem, split_image};
use serde_json::Value;

/// Hosts that serve nothing but registries. Their subdomains count too.
const PUBLIC_REGISTRIES: [&str; 9] = [
    "azurecr.io",
    "docker.io",
    "gcr.io",
    "ghcr.io",
    "mcr.microsoft.com",
    "pkg.dev",
    "public.ecr.aws",
    "quay.io",
    "registry.k8s.io",
];

/// Keys with documentation. Knative's webhook refuses a ConfigMap whose `_example` has changed.
const DOCUMENTATION: [&str; 3] = ["description", "example", "_example"];

/// Keys that take their meaning from the key above them, as in `image: {name: …}` and in a schema's `default`.
const NEUTRAL_KEYS: [&str; 5] = ["default", "name", "ref", "reference", "repository"];

const PICTURE_EXTENSIONS: [&str; 7] = [".gif", ".ico", ".jpeg", ".jpg", ".png", ".svg", ".webp"];

/// What a text is taken for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// Certainly an image.
    Image,
    /// The repository of a known image, whose tag is in another field.
    Repository,
    /// Perhaps an image.
    Doubtful,
}

/// A part of one string of an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Reference {
    /// The JSON pointer to the string.
    pub(super) pointer: String,
    /// The bytes within the string.
    pub(super) range: Range<usize>,
    pub(super) text: String,
    pub(super) kind: Kind,
}

/// The references of an object, in the order of its text. `known` are texts that are known to be images.
pub(super) fn references(body: &Value, known: &BTreeSet<String>) -> Vec<Reference> {
    let repositories = known.iter().map(|image| split_image(image).0).collect();
    let mut search = Search { known, repositories, found: Vec::new() };
    for (key, value) in body.as_object().into_iter().flatten() {
        if key != "metadata" && key != "binaryData" {
            search.value(value, &child(String::new(), key), key);
        }
    }
    search.found
}

struct Search<'a> {
    known: &'a BTreeSet<String>,
    repositories: BTreeSet<&'a str>,
    found: Vec<Reference>,
}

/// A word that has the syntax of an image, with its surroundings in the line.
struct Word<'a> {
    text: &'a str,
    /// The key, flag or variable that it is the value of.
    setting: &'a str,
    before: &'a str,
    after: &'a str,
}

impl Search<'_> {
    fn value(&mut self, value: &Value, pointer: &str, setting: &str) {
        match value {
            // Istio's webhook replaces the image `auto`.
            Value::String(text) if is_image_field(pointer) && (text == "auto" || !is_well_formed(text)) => {}
            Value::String(text) if is_image_field(pointer) => {
                let (pointer, range) = (pointer.to_owned(), 0..text.len());
                self.found.push(Reference { pointer, range, text: text.clone(), kind: Kind::Image });
            }
            Value::String(text) => self.text(text, pointer, setting),
            Value::Array(items) => {
                let mut flag = None;
                for (index, item) in items.iter().enumerate() {
                    self.value(item, &format!("{pointer}/{index}"), flag.unwrap_or(setting));
                    flag = item.as_str().filter(|text| text.starts_with('-') && !text.contains('='));
                }
            }
            Value::Object(map) => {
                for (key, inner) in map.iter().filter(|(key, _)| !DOCUMENTATION.contains(&key.as_str())) {
                    let inner_setting = match value["name"].as_str() {
                        Some(variable) if key == "value" => variable,
                        _ if NEUTRAL_KEYS.contains(&key.as_str()) || setting == "images" => setting,
                        _ => key.as_str(),
                    };
                    self.value(inner, &child(pointer.to_owned(), key), inner_setting);
                }
            }
            _ => {}
        }
    }

    /// A string may be one value, a command line, or a whole file.
    fn text(&mut self, text: &str, pointer: &str, setting: &str) {
        let embedded = images_of_embedded_pods(text);
        let mut line_start = 0;
        for line in text.split_inclusive('\n') {
            let is_comment = line.trim_start().starts_with('#');
            let mut setting = setting;
            for range in word_ranges(line).filter(|_| !is_comment) {
                let (before, after) = (&line[..range.start], &line[range.end..]);
                let word = Word { text: &line[range.clone()], setting, before, after };
                let is_container = setting == "image" && embedded.contains(word.text);
                if let Some(kind) = is_container.then_some(Kind::Image).or_else(|| self.classify(&word)) {
                    let range = line_start + range.start..line_start + range.end;
                    self.found.push(Reference { pointer: pointer.to_owned(), range, text: word.text.to_owned(), kind });
                } else if word.text.contains(|letter: char| letter.is_ascii_alphabetic()) {
                    setting = word.text.trim_end_matches(':');
                }
            }
            line_start += line.len();
        }
    }

    fn classify(&self, word: &Word<'_>) -> Option<Kind> {
        let (name, tag, digest) = split_image(word.text);
        let (has_version, has_path) = (tag.is_some() || digest.is_some(), name.contains('/'));
        if !(has_version || has_path || self.known.contains(word.text)) || !is_well_formed(word.text) {
            return None;
        }
        let setting: String = word.setting.chars().filter(char::is_ascii_alphanumeric).take(200).collect();
        let setting = setting.to_ascii_lowercase();
        let is_image_setting = ["image", "images", "imagename", "imageref"].iter().any(|end| setting.ends_with(end));
        let host = registry_host(name);
        let is_public = host.is_some_and(is_public_registry);
        if word.is_whole() {
            if self.known.contains(word.text) && (has_version || has_path || (is_image_setting && word.is_assigned())) {
                return Some(Kind::Image);
            }
            if !has_version && has_path && self.repositories.contains(name) {
                return Some(Kind::Repository);
            }
            let is_told_by_setting = is_image_setting || (setting.contains("image") && host.is_some());
            let is_told_by_form = (is_public || digest.is_some()) && word.is_value();
            if has_version && has_path && ((is_told_by_setting && word.is_assigned()) || is_told_by_form) {
                return Some(Kind::Image);
            }
        }
        let is_picture = PICTURE_EXTENSIONS.iter().any(|extension| word.text.ends_with(extension));
        let may_be_told = is_image_setting && word.is_assigned() && (has_version || has_path) && !is_picture;
        (may_be_told || is_public || (host.is_some() && has_version)).then_some(Kind::Doubtful)
    }
}

impl Word<'_> {
    /// Whether no variable or pattern continues it, as in `tool:1-$(ARCH)`.
    fn is_whole(&self) -> bool {
        let ends = |next: Option<char>, marks: &str| next.is_none_or(|it| it.is_whitespace() || marks.contains(it));
        ends(self.before.chars().next_back(), "=\"',[") && ends(self.after.chars().next(), "\"',;]}\\")
    }

    /// Whether it begins its line or follows a `=`. A word in a sentence does not.
    fn is_value(&self) -> bool {
        let lead = self.lead();
        lead.ends_with('=') || (lead.is_empty() && self.after.trim_start().is_empty())
    }

    /// Whether it is the value of [`Self::setting`].
    fn is_assigned(&self) -> bool {
        self.is_value() || self.lead().ends_with(':') || self.setting.starts_with('-')
    }

    fn lead(&self) -> &str {
        self.before.trim_end_matches([' ', '\t', '"', '\''])
    }
}

/// The longest runs of the characters that an image's name can have.
fn word_ranges(line: &str) -> impl Iterator<Item = Range<usize>> {
    let is_separator = |byte: &u8| !(byte.is_ascii_alphanumeric() || b"._:/@-".contains(byte));
    let mut start = 0;
    let ranges = line.as_bytes().split(is_separator).map(move |word| {
        let range = start..start + word.len();
        start = range.end + 1;
        range
    });
    ranges.filter(|range| !range.is_empty())
}

fn child(pointer: String, key: &str) -> String {
    pointer + "/" + key.replace('~', "~0").replace('/', "~1").as_str()
}

/// Whether a pointer leads to the image of a container or a volume. A custom resource may have those anywhere.
fn is_image_field(pointer: &str) -> bool {
    let steps: Vec<&str> = pointer.rsplit('/').take(4).collect();
    matches!(
        steps.as_slice(),
        ["image", _, "containers" | "initContainers" | "ephemeralContainers", ..]
            | ["reference", "image", _, "volumes"]
    )
}

/// The images of the containers in a text that is itself a manifest, such as a helper pod in a ConfigMap.
fn images_of_embedded_pods(text: &str) -> BTreeSet<String> {
    let mut images = BTreeSet::new();
    if !text.contains("containers") || !text.contains("image") {
        return images;
    }
    let mut pending: Vec<Value> = document::parse("", text).0.into_iter().map(|document| document.value).collect();
    while let Some(value) = pending.pop() {
        let containers = ["containers", "initContainers"].into_iter().filter_map(|list| value[list].as_array());
        let named = containers.flatten().filter_map(|container| container["image"].as_str());
        images.extend(named.filter(|image| is_well_formed(image)).map(str::to_owned));
        match value {
            Value::Array(items) => pending.extend(items),
            Value::Object(map) => pending.extend(map.into_iter().map(|(_, inner)| inner)),
            _ => {}
        }
    }
    images
}

fn is_well_formed(text: &str) -> bool {
    syntax::image(text) != Err(ImageProblem::Malformed)
}

/// The host at the start of an image's name, without its port.
fn registry_host(name: &str) -> Option<&str> {
    let (first, _) = name.split_once('/')?;
    match first.split_once(':') {
        Some((host, port)) => port.parse::<u16>().is_ok().then_some(host),
        None => (first.contains('.') || first == "localhost").then_some(first),
    }
}

fn is_public_registry(host: &str) -> bool {
    let is_within = |domain: &str| host.strip_suffix(domain).is_some_and(|rest| rest.is_empty() || rest.ends_with('.'));
    PUBLIC_REGISTRIES.into_iter().any(is_within)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// The references of a `spec`, with `?` before the doubtful ones and `~` before repositories.
    fn found(spec: &Value, known: &[&str]) -> String {
        let body = json!({"spec": spec});
        let known = known.iter().map(|image| (*image).to_owned()).collect();
        let shown = |Reference { pointer, range, text, kind }| {
            assert_eq!(body.pointer(&pointer).unwrap().as_str().unwrap()[range], text);
            let mark = match kind {
                Kind::Image => "",
                Kind::Repository => "~",
                Kind::Doubtful => "?",
            };
            format!("{mark}{text}")
        };
        references(&body, &known).into_iter().map(shown).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn the_ways_in_which_operators_name_images_are_found() {
        let pinned = format!("a.example/queue@sha256:{}", "0".repeat(64));
        for (spec, expected) in [
            (json!({"pool": {"containers": [{"name": "busybox", "image": "busybox"}]}}), "busybox"),
            (json!({"volumes": [{"image": {"reference": "rules"}}]}), "rules"),
            (json!({"args": ["--solver-image=a.example/solver:1"]}), "a.example/solver:1"),
            (json!({"command": ["run", "--engine-image", "acme/engine:1", "acme/other:1"]}), "acme/engine:1"),
            (json!({"command": ["exec run --image acme/engine:1; exit"]}), "acme/engine:1"),
            (json!({"args": ["--reloader=quay.io/acme/reloader:1"]}), "quay.io/acme/reloader:1"),
            (json!({"env": [{"name": "OPERATOR_IMAGE_NAME", "value": "acme/operator:1"}]}), "acme/operator:1"),
            (json!({"env": [{"name": "RELATED_IMAGE_DB", "value": "a.example:5000/db:1"}]}), "a.example:5000/db:1"),
            (json!({"DB_IMAGES": "1.0=a.example/db:1\r\n2.0=a.example/db:2\r\n"}), "a.example/db:1 a.example/db:2"),
            (json!({"imageName": "a.example/postgresql:17"}), "a.example/postgresql:17"),
            (json!({"images": {"agent": "acme/agent:1"}}), "acme/agent:1"),
            (json!({"properties": {"image": {"default": "acme/db:1", "description": "quay.io/a/b:1"}}}), "acme/db:1"),
            (json!({"sidecar": pinned}), pinned.as_str()),
            (json!({"a/b.json": "{\"größe\": 1, \"image\":\"acme/db:1\"}"}), "acme/db:1"),
            (json!({"pod.yaml": "spec:\n  containers:\n  - name: busybox\n    image: busybox\n"}), "busybox"),
        ] {
            assert_eq!(found(&spec, &[]), expected, "{spec}");
        }
    }

    #[test]
    fn what_may_be_something_else_is_doubtful_or_ignored() {
        for (spec, expected) in [
            (json!({"args": ["--helper=a.example/helper:1"]}), "?a.example/helper:1"),
            (json!({"args": ["--image=quay.io/acme/tool:1-$(ARCH)"]}), "?quay.io/acme/tool:1-"),
            (json!({"image": "ubuntu:24.04"}), "?ubuntu:24.04"),
            (json!({"image": {"repository": "acme/db", "tag": "1"}}), "?acme/db"),
            (json!({"hub": "docker.io/acme"}), "?docker.io/acme"),
            (json!({"notes": "Pull the image quay.io/acme/db:1 first"}), "?quay.io/acme/db:1"),
            (json!({"args": ["--listen=0.0.0.0:8080", "--db=db.shop.svc:5432/shop", "--pull-image=true"]}), ""),
            (json!({"imageUrl": "https://a.example/a:1", "image": "assets/logo.png", "api": "a.example/v1"}), ""),
            (json!({"config": "# image: quay.io/acme/db:1\n", "_example": "image: quay.io/acme/db:1"}), ""),
            (json!({"containers": [{"image": "auto"}, {"image": "!*:latest"}]}), ""),
        ] {
            assert_eq!(found(&spec, &[]), expected, "{spec}");
        }
    }

    #[test]
    fn a_known_image_is_certain_wherever_it_is_a_whole_word() {
        let spec = json!({"a": "--x=redis:7,redis:70", "b": "acme/db", "command": ["busybox"], "image": "busybox"});
        assert_eq!(found(&spec, &["redis:7", "acme/db:1", "busybox"]), "redis:7 ~acme/db busybox");
    }
}
