//! What a process brings of its own into its pods: variables, files, a working folder and shared memory.

use std::collections::BTreeMap;

use bko_workload::parts;
use k8s_openapi::api::core::v1::{
    EmptyDirVolumeSource, EnvVar, KeyToPath, PodSpec, SecretVolumeSource, Volume, VolumeMount,
};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;

use crate::api::{EPHEMERAL_STORAGE, Process, ReleaseSpec};
use crate::validate::RELEASE;
use crate::{command, template};

const FILES: &str = "bko-files";
const SHARED_MEMORY: &str = "bko-shm";

/// A text that goes into the Secret of a process.
pub(crate) struct SecretEntry<'a> {
    pub(crate) key: String,
    /// The name of the variable, or the path of the file.
    pub(crate) name: &'a str,
    pub(crate) text: &'a str,
    pub(crate) is_variable: bool,
    pub(crate) is_template: bool,
}

impl SecretEntry<'_> {
    /// The key under which the Secret holds it. No pod reads that of a variable that stays unset.
    pub(crate) fn stored_key(&self, value_of: &dyn Fn(&str) -> Option<String>) -> String {
        let is_unset = self.is_variable && template::handed_on(self.text).is_some_and(|name| value_of(name).is_none());
        if is_unset { format!("{}-unset", self.key) } else { self.key.clone() }
    }
}

/// A variable whose template `text` is expanded into a Secret.
fn secret_variable(name: &str, text: &str, secret: &str, key: &str) -> EnvVar {
    let mut variable = parts::secret_variable(name, secret, key);
    if let Some(reference) = variable.value_from.as_mut().and_then(|from| from.secret_key_ref.as_mut()) {
        reference.optional = template::handed_on(text).map(|_| true);
    }
    variable
}

/// What the Secret of a process is made of. A variable without `$` is no secret, since the App shows it.
pub(crate) fn secret_entries(process: &Process) -> Vec<SecretEntry<'_>> {
    let mut entries = Vec::new();
    for (index, (name, text)) in process.env.iter().enumerate().filter(|(_, (_, text))| is_template(text)) {
        entries.push(SecretEntry { key: variable_key(index), name, text, is_variable: true, is_template: true });
    }
    for (index, file) in process.files.iter().enumerate() {
        let (name, text) = (file.path.as_str(), file.content.as_str());
        entries.push(SecretEntry { key: file_key(index), name, text, is_variable: false, is_template: file.expand });
    }
    entries
}

/// A variable of the app, as a process of the app's image would see it. `stored` looks into the release's environment.
pub(crate) fn app_variable(
    release: &ReleaseSpec,
    stored: &dyn Fn(&str) -> Option<String>,
    name: &str,
) -> Option<String> {
    let plain = |name: &str| stored(name).or_else(|| release.default_env.shared.get(name).cloned());
    match release.default_env.from.get(name).filter(|_| stored(name).is_none()) {
        Some(from) => template::expand(from, &plain).ok(),
        None => plain(name),
    }
}

fn is_template(text: &str) -> bool {
    text.contains('$')
}

fn variable_key(index: usize) -> String {
    format!("variable-{index}")
}

fn file_key(index: usize) -> String {
    format!("file-{index}")
}

/// Whether the pods of a process go on through releases that do not change it, and so may not mention a release.
pub(super) fn outlasts_release(release: &ReleaseSpec, name: &str) -> bool {
    name != RELEASE && release.processes.get(name).is_some_and(Process::has_own_image)
}

/// `secret` is the name of the process's Secret.
pub(super) fn apply(pod: &mut PodSpec, process: &Process, secret: &str) {
    let Some(container) = pod.containers.first_mut() else { return };
    container.working_dir.clone_from(&process.working_dir);
    for (index, (name, text)) in process.env.iter().enumerate() {
        let env = container.env.get_or_insert_default();
        env.retain(|default| default.name != *name);
        env.push(match is_template(text) {
            true => secret_variable(name, text, secret, &variable_key(index)),
            false => parts::variable(name, text),
        });
    }
    let mut items = Vec::new();
    for (index, file) in process.files.iter().enumerate() {
        let mount = VolumeMount { sub_path: Some(file_key(index)), ..parts::read_only_mount(FILES, &file.path) };
        container.volume_mounts.get_or_insert_default().push(mount);
        let mode = Some(if file.executable { 0o755 } else { 0o644 });
        items.push(KeyToPath { key: file_key(index), path: file_key(index), mode });
    }
    if !items.is_empty() {
        let source = SecretVolumeSource { secret_name: Some(secret.into()), items: Some(items), ..Default::default() };
        pod.volumes.get_or_insert_default().push(Volume {
            name: FILES.into(),
            secret: Some(source),
            ..Volume::default()
        });
    }
    if let Some(size) = &process.shared_memory {
        container.volume_mounts.get_or_insert_default().push(parts::mount(SHARED_MEMORY, "/dev/shm"));
        let source = EmptyDirVolumeSource { medium: Some("Memory".into()), size_limit: Some(Quantity(size.clone())) };
        let volume = Volume { name: SHARED_MEMORY.into(), empty_dir: Some(source), ..Volume::default() };
        pod.volumes.get_or_insert_default().push(volume);
    }
}

/// The kubelet evicts a pod whose files outside its volumes exceed `size`, and leaves all other pods alone.
pub(super) fn limit_temporary_files(pod: &mut PodSpec, size: Option<String>) {
    let (Some(container), Some(size)) = (pod.containers.first_mut(), size) else { return };
    let resources = container.resources.get_or_insert_default();
    resources.limits.get_or_insert_default().insert(EPHEMERAL_STORAGE.into(), Quantity(size));
    // Without a request, each pod would reserve its whole limit of the node's disk.
    resources.requests.get_or_insert_default().insert(EPHEMERAL_STORAGE.into(), Quantity("0".into()));
}

/// The command of a health check. The kubelet would replace a `$(NAME)` whose value is in a Secret by nothing, so a
/// shell fills those in. The other pieces are the shell's arguments, and so need no quoting.
pub(super) fn check_command(words: Vec<String>, process: &Process) -> Vec<String> {
    let is_in_secret = |name: &str| {
        let is_for_shells = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
        is_for_shells && process.env.get(name).is_some_and(|text| is_template(text))
    };
    let (mut script, mut pieces) = ("exec".to_owned(), Vec::new());
    for word in &words {
        script.push_str(" \"");
        let mut rest = word.as_str();
        while let Some((before, name, after)) = split_at_reference(rest, &is_in_secret) {
            pieces.push(before.to_owned());
            script.push_str(&format!("${{{}}}${{{name}}}", pieces.len()));
            rest = after;
        }
        pieces.push(rest.to_owned());
        script.push_str(&format!("${{{}}}\"", pieces.len()));
    }
    if pieces.len() == words.len() {
        return words;
    }
    [command::SHELL.to_owned(), "-c".to_owned(), script, "sh".to_owned()].into_iter().chain(pieces).collect()
}

/// The text before the first `$(NAME)` with a wanted name, that name, and the text after it. `$$` starts none.
fn split_at_reference<'a>(word: &'a str, is_wanted: &dyn Fn(&str) -> bool) -> Option<(&'a str, &'a str, &'a str)> {
    let mut start = 0;
    loop {
        let at = start + word[start..].find('$')?;
        let reference = word[at..].strip_prefix("$(").and_then(|rest| rest.split_once(')'));
        if let Some((name, after)) = reference.filter(|(name, _)| is_wanted(name)) {
            return Some((&word[..at], name, after));
        }
        start = at + if word[at..].starts_with("$$") { 2 } else { 1 };
    }
}

/// Lets a rehearsal's pod take its own variables and files from `secret`, since the process's Secret has the real
/// credentials. Returns what `secret` must hold, which is nothing if the process has no templates. `stored` looks into
/// the rehearsal's environment.
///
/// # Errors
/// The name of a variable, or the path of a file, that cannot be expanded.
pub fn expand_settings(
    pod: &mut PodSpec,
    release: &ReleaseSpec,
    secret: &str,
    stored: &dyn Fn(&str) -> Option<String>,
) -> Result<BTreeMap<String, String>, String> {
    let mut contents = BTreeMap::new();
    let Some(container) = pod.containers.first_mut() else { return Ok(contents) };
    let entries = release.processes.get(&container.name).map(secret_entries).unwrap_or_default();
    if !entries.iter().any(|entry| entry.is_template) {
        return Ok(contents);
    }
    for entry in entries {
        let text = match entry.is_template {
            true => template::expand(entry.text, &|name| app_variable(release, stored, name)).ok(),
            false => Some(entry.text.to_owned()),
        };
        for variable in container.env.iter_mut().flatten().filter(|it| entry.is_variable && it.name == entry.name) {
            *variable = secret_variable(entry.name, entry.text, secret, &entry.key);
        }
        let key = entry.stored_key(&|name| app_variable(release, stored, name));
        contents.insert(key, text.ok_or_else(|| entry.name.to_owned())?);
    }
    let files = pod.volumes.iter_mut().flatten().find(|volume| volume.name == FILES);
    if let Some(source) = files.and_then(|volume| volume.secret.as_mut()) {
        source.secret_name = Some(secret.into());
    }
    Ok(contents)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_health_check_gets_the_values_that_only_the_container_has() {
        let env = json!({"env": {"PASSWORD": "${DB_PASSWORD}", "USER": "app"}});
        let process: Process = bko_base::json::from_value(&env).unwrap();
        let plain = parts::strings(&["ping", "-u$(USER)", "$$(PASSWORD)"]);
        assert_eq!(check_command(plain.clone(), &process), plain);
        let wrapped = check_command(parts::strings(&["ping", "$(USER):$(PASSWORD)'"]), &process);
        let script = r#"exec "${1}" "${2}${PASSWORD}${3}""#;
        assert_eq!(wrapped, ["/bin/sh", "-c", script, "sh", "ping", "$(USER):", "'"]);
    }

    #[test]
    fn a_rehearsal_gets_no_credentials_from_the_secret_of_a_process() {
        let env = json!({"env": {"DB": "${DATABASE_URL}?key=${KEY}&ssl=${SSL:-off}", "USER": "app"}});
        let process: Process = bko_base::json::from_value(&env).unwrap();
        let mut pod: PodSpec = bko_base::json::from_value(&json!({"containers": [{"name": "web"}]})).unwrap();
        apply(&mut pod, &process, "own");
        let release = ReleaseSpec { processes: [("web".to_owned(), process)].into(), ..ReleaseSpec::default() };
        let stored = |name: &str| ["DATABASE_URL", "KEY"].contains(&name).then(|| name.to_lowercase());
        let contents = expand_settings(&mut pod, &release, "scratch", &stored).unwrap();
        assert_eq!(contents, [("variable-0".to_owned(), "database_url?key=key&ssl=off".to_owned())].into());
        let want = [parts::secret_variable("DB", "scratch", "variable-0"), parts::variable("USER", "app")];
        assert_eq!(pod.containers[0].env, Some(want.to_vec()));
        assert_eq!(expand_settings(&mut pod, &release, "scratch", &|_| None), Err("DB".to_owned()));
    }

    #[test]
    fn a_variable_that_is_handed_on_is_unset_until_its_config_var_is_set() {
        let env = [("A", "${A-}"), ("B", "${B:-}")].map(|(name, text)| (name.to_owned(), text.to_owned()));
        let process = Process { env: env.into(), ..Process::default() };
        let mut pod =
            PodSpec { containers: vec![k8s_openapi::api::core::v1::Container::default()], ..PodSpec::default() };
        apply(&mut pod, &process, "secret");
        let variables = pod.containers[0].env.iter().flatten();
        let references = variables.map(|it| it.value_from.clone().unwrap().secret_key_ref.unwrap());
        let read = Vec::from_iter(references.map(|it| (it.key, it.optional)));
        assert_eq!(read, [("variable-0".to_owned(), Some(true)), ("variable-1".to_owned(), None)]);
        let stored = |value: Option<&str>| {
            let entries = secret_entries(&process);
            Vec::from_iter(entries.iter().map(|entry| entry.stored_key(&|_| value.map(str::to_owned))))
        };
        assert_eq!(stored(None), ["variable-0-unset", "variable-1"]);
        assert_eq!(stored(Some("")), ["variable-0", "variable-1"]);
    }
}
