//! The volumes that a one-off command, a release command or a cron job gets from the processes that always run. Pure.
//!
//! Such a run has the code of those processes, and expects their files at the same paths. It changes nothing in their
//! pods, so it is the run that goes to their node and takes their group.

use std::path::Path;

use crate::api::{Mount, Process, ReleaseSpec};
use crate::validate::{RELEASE, WEB};

/// A mount, and the process type whose settings have it.
#[derive(Clone, Copy)]
pub(crate) struct Mounted<'a> {
    pub(crate) process: &'a str,
    pub(crate) mount: &'a Mount,
}

/// Whether a process type is the release command or a cron job.
pub(crate) fn is_run(name: &str, process: &Process) -> bool {
    name == RELEASE || process.schedule.is_some()
}

/// The processes that always run and have the image of `run`, with `web` first.
pub(crate) fn peers<'a>(release: &'a ReleaseSpec, run: &Process) -> Vec<(&'a String, &'a Process)> {
    let is_peer = |(name, one): &(&String, &Process)| !is_run(name, one) && !one.once && one.image == run.image;
    let mut all = Vec::from_iter(release.processes.iter().filter(is_peer));
    all.sort_by_key(|(name, _)| *name != WEB);
    all
}

/// The mounts of a process type.
pub(crate) fn of_process<'a>(release: &'a ReleaseSpec, name: &'a str, process: &'a Process) -> Vec<Mounted<'a>> {
    if is_run(name, process) { of_run(release, name, process) } else { own(name, process) }
}

/// The mounts of a run with these settings: its own, and then those of its peers at the paths that are left.
pub(crate) fn of_run<'a>(release: &'a ReleaseSpec, name: &'a str, run: &'a Process) -> Vec<Mounted<'a>> {
    let mut all = own(name, run);
    let taken = run.volumes.iter().map(|mount| &mount.path);
    let taken = Vec::from_iter(taken.chain(run.files.iter().map(|file| &file.path)).chain(&run.temporary_folders));
    for mounted in peers(release, run).into_iter().flat_map(|(peer, process)| own(peer, process)) {
        let path = Path::new(&mounted.mount.path);
        let is_repeated = all.iter().any(|known| Path::new(&known.mount.path) == path);
        if !is_repeated && !taken.iter().any(|folder| path.starts_with(folder)) {
            all.push(mounted);
        }
    }
    all
}

fn own<'a>(name: &'a str, process: &'a Process) -> Vec<Mounted<'a>> {
    process.volumes.iter().map(|mount| Mounted { process: name, mount }).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn mounts(job: Value) -> Vec<String> {
        let mount = |name: &str, path: &str| json!({"name": name, "path": path});
        let processes = json!({
            "admin": {"volumes": [mount("other", "/data/"), mount("reports", "/reports")]},
            "db": {"image": "db:1", "volumes": [mount("rows", "/rows")]},
            "web": {"volumes": [mount("data", "/data")]},
            "job": job,
        });
        let release = ReleaseSpec { processes: bko_base::json::from_value(&processes).unwrap(), ..Default::default() };
        let all = of_process(&release, "job", &release.processes["job"]);
        all.iter().map(|one| format!("{} {}", one.mount.name, one.mount.path)).collect()
    }

    #[test]
    fn a_cron_job_gets_the_volumes_of_its_image_at_the_paths_that_it_leaves_free() {
        assert_eq!(mounts(json!({"schedule": "@daily"})), ["data /data", "reports /reports"]);
        assert_eq!(mounts(json!({"schedule": "@daily", "image": "db:1"})), ["rows /rows"]);
        assert_eq!(mounts(json!({"schedule": "@daily", "temporaryFolders": ["/reports"]})), ["data /data"]);
        let own = json!({"schedule": "@daily", "volumes": [{"name": "own", "path": "/data"}]});
        assert_eq!(mounts(own), ["own /data", "reports /reports"]);
        assert!(mounts(json!({})).is_empty() && mounts(json!({"once": true})).is_empty());
    }
}
