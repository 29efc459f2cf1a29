//! A change of sizes alone. After a rollback or a failed build, the App's spec has commands and ports that must not run.
//!
//! `basis.processes` is a list of words: a hash of all but the sizes, one of the size catalog, `@=HASH` of the request
//! to resize, and `TYPE=HASH` for each type that has a size of its own.

use std::collections::BTreeMap;

use bko_base::json;

use super::context::{Pass, hash};
use crate::api::{Basis, Process, ReleaseSpec, annotation};
use crate::config::{Config, reference_sizes};
use crate::fit::{DOES_NOT_FIT, Resize};
use crate::validate::{self, Problem};

const REQUEST: &str = "@";

/// The `basis.processes` of the App.
pub(super) fn basis(pass: &Pass<'_>) -> String {
    let (mut rest, mut words) = (Vec::new(), Vec::new());
    for (name, process) in &pass.app.spec.processes {
        if process.size.is_some() || process.resources.is_some() {
            words.push(format!("{name}={}", hash(&json::to_value(&(&process.size, &process.resources)))));
        }
        let process = Process { size: None, resources: None, ..process.clone() };
        // These apply at once, without a release.
        let process = Process { replicas: None, autoscale: None, sleep: None, ..process };
        rest.extend((process != Process::default()).then(|| json::to_value(&(name, &process))));
    }
    words.push(format!("{REQUEST}={}", hash(&json::to_value(&pass.annotation(annotation::RESIZED_AT)))));
    format!("{} {} {}", hash(&json::to_value(&rest)), catalog(pass.config), words.join(" "))
}

/// The reference's sizes count only once they are changed. Stored hashes lack them, and an upgrade makes no release.
fn catalog(config: &Config) -> String {
    let (mut sizes, stock) = (config.sizes.clone(), reference_sizes());
    sizes.retain(|name, size| stock.get(name) != Some(size));
    hash(&json::to_value(&(sizes, &config.default_size)))
}

/// Whether the processes of two bases differ in nothing but sizes.
pub(super) fn differ_alone(one: &Basis, other: &Basis) -> bool {
    one.processes.split(' ').next() == other.processes.split(' ').next()
}

/// Whether `app resize` was run since the older basis.
pub(super) fn are_requested(new: &Basis, old: &Basis) -> bool {
    word(&new.processes, REQUEST) != word(&old.processes, REQUEST)
}

fn word<'a>(basis: &'a str, name: &str) -> Option<&'a str> {
    basis.split(' ').find_map(|word| word.strip_prefix(name)?.strip_prefix('='))
}

/// The processes of a release, with the sizes that were asked for since it was made.
pub(super) fn resized(pass: &Pass<'_>, old: &ReleaseSpec) -> Result<BTreeMap<String, Process>, Problem> {
    let now = basis(pass);
    let has_changed = |name: &str| word(&now, name) != word(&old.basis.processes, name);
    // A size that the spec has already changes nothing there, so the request names its types.
    let (named, _) = pass.annotation(annotation::RESIZED_AT).split_once('@').unwrap_or_default();
    let mut all = old.processes.clone();
    for (name, process) in &mut all {
        if has_changed(name) || (has_changed(REQUEST) && named.split(',').any(|one| one == name)) {
            let given = pass.app.spec.processes.get(name).cloned().unwrap_or_default();
            let asked = Process { size: given.size, resources: given.resources, ..process.clone() };
            *process = validate::sized(name, asked, pass.config, old.image_defaults)?;
        }
    }
    Ok(all)
}

/// Fails if a process grows to a size that fits no node.
pub(super) fn check_fit(pass: &Pass<'_>, processes: &BTreeMap<String, Process>) -> Result<(), Problem> {
    let Some(capacity) = &pass.observed.capacity else { return Ok(()) };
    let live = pass.release(pass.status.live_release).map(|live| &live.spec.processes);
    let Some(resize) = Resize::between(pass.app, live, processes) else { return Ok(()) };
    resize.check(capacity.clone()).map(drop).map_err(|why| {
        let advice = "choose a smaller size or `default`, in shpyrd.yaml or with `bko-install app resize`";
        Problem::new(DOES_NOT_FIT, format!("{why}; nothing was stopped; {advice}"))
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_catalog_has_the_hash_that_stored_releases_have_until_a_size_changes() {
        let sizes = json!({
            "small": {"cpu": "250m", "memory": "256Mi"},
            "standard": {"cpu": "1", "memory": "512Mi"},
            "tiny": {"cpu": "100m", "memory": "64Mi"},
        });
        let (mut config, stored) = (Config::default(), hash(&json!([sizes, "standard"])));
        assert_eq!(catalog(&config), stored);
        config.sizes.get_mut("shared-m").unwrap().memory = "300Mi".into();
        assert_ne!(catalog(&config), stored);
    }
}
