//! The bodies that lead to a release ↔ the [`Order`]s that they stand for. Pure.
//!
//! The console has more rights than its callers. So a body has only what a verb can say: no `id`, no annotation, and no
//! address of an archive.

use std::collections::BTreeMap;

use bko_apps_core::api::{AppSpec, Blob, Git, Source};
use bko_apps_core::rollback::ConfigChoice;
use bko_apps_core::settings_file::{has_only_process_images, protections};
use bko_apps_core::validate;
use bko_base::printable;
use bko_base::value::strict;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::deploy::ops::deploy::{Deploy, Settings};
use crate::deploy::ops::order::Order;
use crate::ops::{Outcome, usage};
use crate::settings::ops::config::Changes;

/// Process types or hosts in one request.
pub(crate) const MOST_NAMED: usize = 100;
/// Characters of a note, a path, a name of an image and the like.
pub(crate) const LONGEST_TEXT: usize = 4096;
const MOST_INSTANCES: i32 = 1000;

/// What to release: one of `image`, `git` and `blob`, or only `settings` in which every process has its own `image`.
#[derive(Debug, Default, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct Deployment {
    /// An image to run as it is.
    pub image: Option<String>,
    /// A repository to build.
    pub git: Option<Repository>,
    /// An archive to build, which this project has uploaded.
    pub blob: Option<Archive>,
    /// The folder of the source to build. Without `settings`, its `shpyrd.yaml` counts, and may name another.
    pub sub_path: Option<String>,
    /// The app's own folder inside of that one.
    pub app_path: Option<String>,
    /// Replaces `build`, `processes`, `env`, `config`, `compatibility`, `rollout`, `domains`, `tls`, `edge`, `volumes`
    /// and `allow`. Without it, the `shpyrd.yaml` in the source does, and without that the app keeps them.
    /// `access`, `exposure`, `bindings`, `globals`, HSTS and the protections of `rehearsal` stay unless they are named.
    /// Changing `access` or ending `exposure: internal` needs the right to manage the project. Bound add-ons that do
    /// not exist are made.
    #[schemars(with = "Option<AppSpec>")]
    pub settings: Option<Value>,
    /// The add-ons that may take over variables which another add-on or a config var gives now. A deploy that would
    /// move a variable to any other add-on is refused.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub switch_to: Vec<String>,
    /// The file that they come from, for errors. Without it, the build warns of a `shpyrd.yaml` that is not read.
    pub settings_file: Option<String>,
    /// What the list of releases calls it, such as the subject of a commit.
    pub subject: Option<String>,
    /// The author of the commit that `blob.ref` names. With it, `subject` is recorded as that commit's.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub author: Option<String>,
    /// Whether the release is first rehearsed on copies of the app's databases. Default: as `rehearsal.enabled` says.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rehearse: Option<bool>,
    /// A note for the release.
    pub note: Option<String>,
}

/// The app whose image is released.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Promote {
    /// Its name.
    pub from: String,
    /// The release that must still be live there. Default: whichever is.
    pub release: Option<u32>,
    /// A note for the release.
    pub note: Option<String>,
}

/// The app whose image would be released.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct PromotionQuery {
    /// Default: that of the last promotion.
    pub from: Option<String>,
}

/// Where the settings of a deploy come from.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct DeployQuery {
    /// Whether the `shpyrd.yaml` in the source counts, and that of each new commit. Beside `settings`, it does from the
    /// next commit on. Default: only without `settings`.
    pub settings_from_source: Option<bool>,
}

/// Where the settings of a deploy come from, and how it is built.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct DeployOptions {
    /// Whether the `shpyrd.yaml` in the source counts, and that of each new commit. Beside `settings`, it does from the
    /// next commit on. Default: only without `settings`.
    pub settings_from_source: Option<bool>,
    /// Whether this one build runs without the cache, on freshly pulled base images.
    pub no_cache: Option<bool>,
}

/// A Git repository.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct Repository {
    /// Its URL, without credentials.
    pub url: String,
    /// A branch, a tag or a whole commit hash. Default: `HEAD`.
    pub revision: Option<String>,
    /// A Secret of the project whose key `token` opens it.
    pub credentials_secret: Option<String>,
}

/// An archive of the source store.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Archive {
    /// Its SHA-256 in hex.
    #[schemars(pattern("^[0-9a-f]{64}$"))]
    pub sha256: String,
    /// The revision that it was made of.
    pub r#ref: Option<String>,
}

/// A rollback.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Rollback {
    /// The release to run again. Default: the one that was live before.
    pub release: Option<u32>,
    /// Whether processes that have their own image and write to a volume return to their older image too.
    #[serde(default)]
    pub images: bool,
    /// It is required if a config var has changed since that release.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub config: Option<ConfigChoice>,
    /// A note for the new release.
    pub note: Option<String>,
}

/// A rollback of code and data.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct DataRollback {
    /// It is required if a config var has changed since the release whose code returns.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub config: Option<ConfigChoice>,
    /// A note for the new release.
    pub note: Option<String>,
}

/// A new release of the same content.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct Redeploy {
    /// Whether the source is built or the image resolved again.
    #[serde(default)]
    pub rebuild: bool,
    /// Whether the source is built again without the cache, on freshly pulled base images.
    #[serde(default)]
    pub no_cache: bool,
    /// A note for the release.
    pub note: Option<String>,
}

/// A restart of the live release.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Restart {
    /// A note for the release.
    pub note: Option<String>,
}

/// Numbers of instances.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Scale {
    /// From 0 to 1000, by process type.
    pub processes: BTreeMap<String, i32>,
    /// A note for the release, if one is made.
    pub note: Option<String>,
}

/// Sizes of instances.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Resize {
    /// A size of the catalog, by process type.
    pub processes: BTreeMap<String, String>,
    /// A note for the release.
    pub note: Option<String>,
}

/// Changes of config vars, which make one release. It has no `Debug`, since it holds their values.
#[derive(Default, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ConfigChange {
    /// Values by name.
    #[serde(default)]
    pub set: BTreeMap<String, String>,
    /// Names to remove.
    #[serde(default)]
    pub unset: Vec<String>,
    /// A note for the release.
    pub note: Option<String>,
}

impl Deployment {
    pub(crate) fn new(deploy: &Deploy, note: Option<String>) -> Self {
        let Source { git, blob, sub_path, app_path } = deploy.source.clone().unwrap_or_default();
        Self {
            image: deploy.image.clone(),
            switch_to: deploy.switch_to.clone(),
            git: git.map(|Git { url, revision, credentials_secret }| Repository { url, revision, credentials_secret }),
            blob: blob.map(|blob| Archive { sha256: blob.sha256, r#ref: blob.r#ref }),
            sub_path,
            app_path,
            settings: deploy.settings.as_ref().map(covered),
            settings_file: deploy.settings.as_ref().map(|settings| settings.place.clone()),
            subject: deploy.subject.as_ref().map(|subject| printable::line(subject, LONGEST_TEXT)),
            author: deploy.author.as_ref().map(|author| printable::line(author, LONGEST_TEXT)),
            rehearse: deploy.rehearse,
            note,
        }
    }

    /// One that names nothing to release stands for an archive that is still to be packed, unless its settings need
    /// no source.
    pub(crate) fn read(self) -> Outcome<Deploy> {
        let Self { image, git, blob, sub_path, app_path, settings, switch_to, subject, author, rehearse, .. } = self;
        let is_source = git.is_some() || blob.is_some() || sub_path.is_some() || app_path.is_some();
        if (image.is_some() && is_source) || (git.is_some() && blob.is_some()) {
            return Err(usage("expected only one of image, git and blob, and no paths for an image"));
        }
        let git = git.map(|Repository { url, revision, credentials_secret }| Git { url, revision, credentials_secret });
        let blob = blob.map(|Archive { sha256, r#ref }| Blob { sha256, url: None, r#ref });
        blob.iter().try_for_each(|blob| check_sha256(&blob.sha256))?;
        let texts = [
            ("image", image.as_ref()),
            ("git.url", git.as_ref().map(|git| &git.url)),
            ("git.revision", git.as_ref().and_then(|git| git.revision.as_ref())),
            ("git.credentialsSecret", git.as_ref().and_then(|git| git.credentials_secret.as_ref())),
            ("blob.ref", blob.as_ref().and_then(|blob| blob.r#ref.as_ref())),
            ("subPath", sub_path.as_ref()),
            ("appPath", app_path.as_ref()),
            ("subject", subject.as_ref()),
            ("author", author.as_ref()),
        ];
        texts.into_iter().try_for_each(|(field, text)| check_text(field, text))?;
        if switch_to.len() > MOST_NAMED {
            return Err(usage(format!("switchTo: expected at most {MOST_NAMED} add-ons")));
        }
        let place = printable::line(self.settings_file.as_deref().unwrap_or(Settings::NO_FILE), LONGEST_TEXT);
        let settings = settings.map(read_settings).transpose()?.map(|spec| Settings { place, spec });
        let needs_source = !settings.as_ref().is_some_and(|settings| has_only_process_images(&settings.spec));
        let source =
            (image.is_none() && (is_source || needs_source)).then_some(Source { git, blob, sub_path, app_path });
        Ok(Deploy { image, switch_to, source, settings, subject, author, rehearse, ..Deploy::default() })
    }
}

/// The fields that count.
fn covered(settings: &Settings) -> Value {
    let mut fields = protections::to_json(&settings.spec);
    fields.as_object_mut().into_iter().for_each(|all| all.retain(|key, _| Settings::COVERED.contains(&key.as_str())));
    fields
}

/// The kinds pass over unknown fields, which here would be a silent misread.
fn read_settings(raw: Value) -> Outcome<AppSpec> {
    let fields = raw.as_object().ok_or_else(|| usage("settings: expected an object"))?;
    if let Some(other) = fields.keys().find(|key| !Settings::COVERED.contains(&key.as_str())) {
        let failure = usage(format!("settings: a deploy does not set \"{}\"", printable::line(other, 64)));
        return Err(failure.hint(format!("a deploy can set: {}", Settings::COVERED.join(", "))));
    }
    let mut said = raw.clone();
    drop_empty(&mut said);
    strict::read::<AppSpec>(&said).map_err(|why| usage(format!("settings.{why}")))?;
    let switched_off = protections::switched_off(&raw);
    let spec = bko_base::json::from_value(&raw).map_err(|why| usage(format!("settings: {why}")))?;
    Ok(AppSpec { switched_off, ..spec })
}

/// A kind does not write such fields back, so they would look unknown.
fn drop_empty(value: &mut Value) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(drop_empty),
        Value::Object(fields) => fields.retain(|key, field| {
            drop_empty(field);
            let is_default = key == "transport" && field.as_str() == Some("tcp");
            !is_default && ![Value::Null, json!(false), json!(""), json!([]), json!({})].contains(field)
        }),
        _ => {}
    }
}

impl Scale {
    pub(crate) fn order(&self) -> Outcome<Order> {
        if let Some((name, _)) = self.processes.iter().find(|(_, count)| !(0..=MOST_INSTANCES).contains(*count)) {
            let name = printable::line(name, 64);
            return Err(usage(format!("processes.{name}: expected 0 to {MOST_INSTANCES} instances")));
        }
        by_type(&self.processes).map(Order::Scale)
    }
}

impl Resize {
    pub(crate) fn order(&self) -> Outcome<Order> {
        self.processes.values().try_for_each(|size| check_text("processes", Some(size)))?;
        by_type(&self.processes).map(Order::Resize)
    }
}

fn by_type<T: Clone>(processes: &BTreeMap<String, T>) -> Outcome<Vec<(String, T)>> {
    if !(1..=MOST_NAMED).contains(&processes.len()) {
        return Err(usage(format!("processes: expected 1 to {MOST_NAMED} process types")));
    }
    processes.keys().try_for_each(|name| validate::process_type(name)).map_err(usage)?;
    Ok(processes.clone().into_iter().collect())
}

impl ConfigChange {
    pub(crate) fn new(changes: Changes, note: Option<String>) -> Self {
        let mut body = Self { note, ..Self::default() };
        for (name, value) in changes {
            match value {
                Some(value) => drop(body.set.insert(name, value)),
                None => body.unset.push(name),
            }
        }
        body
    }

    /// Names end up in the release's subject, so what is no name is refused, and not repeated.
    pub(crate) fn changes(&self) -> Outcome<Changes> {
        let is_key = |name: &String| {
            (1..=253).contains(&name.len()) && name.bytes().all(|is| is.is_ascii_alphanumeric() || b"_.-".contains(&is))
        };
        if !self.set.keys().chain(&self.unset).all(is_key) {
            return Err(usage("that is not a valid name for a config var").hint(
                "use up to 253 letters, digits, underscores and dots, and pass the value separately from the name",
            ));
        }
        if let Some(name) = self.unset.iter().find(|name| self.set.contains_key(*name)) {
            return Err(usage(format!("{name} is both set and unset")));
        }
        self.set.iter().try_for_each(|(name, value)| validate::value(name, value.as_bytes())).map_err(usage)?;
        let set = self.set.iter().map(|(name, value)| (name.clone(), Some(value.clone())));
        Ok(set.chain(self.unset.iter().map(|name| (name.clone(), None))).collect())
    }
}

pub(crate) fn check_text(field: &str, text: Option<&String>) -> Outcome {
    let fits = text.is_none_or(|text| text.chars().count() <= LONGEST_TEXT);
    if fits { Ok(()) } else { Err(usage(format!("{field}: expected at most {LONGEST_TEXT} characters"))) }
}

pub(crate) fn check_sha256(text: &str) -> Outcome {
    let is_hash = text.len() == 64 && text.bytes().all(|digit| matches!(digit, b'0'..=b'9' | b'a'..=b'f'));
    if is_hash { Ok(()) } else { Err(usage("sha256: expected 64 lowercase hexadecimal digits")) }
}

#[cfg(test)]
mod tests;
