//! The promotion of processes that have their own images, files, hosts and ports.

use std::collections::BTreeMap;

use crate::api::{Access, App, AppSpec, Process, ReleaseSpec, Site};
use crate::image_copy::digest;
use crate::update_point::{self, Pin};

/// A promoted process, corrected for what `own` has of its app's environment, and what no image of the app brings.
/// `own` is absent if the process is new here. `access` is that of the app.
pub(super) fn corrected(promoted: Process, own: Option<&Process>, theirs: &Process, access: Access) -> Process {
    let site = |(name, site): (&String, &Site)| {
        let (domains, access) = match own.and_then(|own| own.sites.get(name)) {
            Some(own) => (own.domains.clone(), own.access),
            // A domain belongs to one app, and a promotion opens nothing that the app's admin has closed.
            None => (Vec::new(), site.access.filter(|wanted| !wanted.is_more_open_than(access))),
        };
        (name.clone(), Site { domains, access, ..site.clone() })
    };
    let mut process = Process {
        sites: theirs.sites.iter().map(site).collect(),
        public_ports: own.unwrap_or(theirs).public_ports.clone(),
        ..promoted
    };
    if theirs.has_own_image() {
        (process.command, process.args) = (theirs.command.clone(), theirs.args.clone());
        // Without its volumes, a database would lose its data at each restart.
        if own.is_none() {
            process.volumes.clone_from(&theirs.volumes);
        }
    }
    process
}

/// Asks for the digests that the processes of a release run, and for the volumes that came with new processes.
/// `origin` is the App of that release. The volumes begin empty.
pub fn complete(release: &ReleaseSpec, origin: &AppSpec, app: &mut App) {
    let pin = |(name, process): (&String, &Process)| {
        let (image, digest) = (process.image.clone()?, digest(&release.image_of(name).reference)?.to_owned());
        Some((name.clone(), Pin { image, digest }))
    };
    update_point::pin_processes(app, &BTreeMap::from_iter(release.processes.iter().filter_map(pin)));
    let spec = &mut app.spec;
    for mount in spec.processes.values().filter(|one| one.has_own_image()).flat_map(|one| &one.volumes) {
        if let Some(request) = origin.volumes.get(&mount.name) {
            spec.volumes.entry(mount.name.clone()).or_insert_with(|| request.clone());
        }
    }
}

#[cfg(test)]
mod tests {
    use bko_base::json::{from_slice, from_value};
    use kube_core::ResourceExt as _;
    use serde_json::{Value, json};

    use super::*;
    use crate::api::annotation::PINNED_IMAGES;
    use crate::promotion::Promotion;

    fn database() -> Value {
        json!({
            "image": "hub.example/db:1", "command": ["db"], "args": ["--fast"], "env": {"A": "${B}"}, "user": "70",
            "workingDir": "/w", "files": [{"path": "/c", "content": "x"}], "sharedMemory": "1Gi", "hostNames": ["sql"],
            "volumes": [{"name": "rows", "path": "/rows"}], "publicPorts": [{"port": 5000}],
            "sites": {"admin": {"port": 81, "access": "public", "domains": ["staging.example"]}},
        })
    }

    fn promoted(own: Value) -> App {
        let origin = json!({"processes": {"db": database()}, "volumes": {"rows": {"size": "2Gi"}}});
        let origin: AppSpec = from_value(&origin).unwrap();
        let resolved = json!({"db": {"pinned": {"image": {"reference": "hub.example/db@sha256:1"}}}});
        let (processes, resolved) = (origin.processes.clone(), from_value(&resolved).unwrap());
        let release = ReleaseSpec { processes, resolved, ..ReleaseSpec::default() };
        let mut app = App::new("shop", from_value(&json!({"access": "authenticated", "processes": own})).unwrap());
        Promotion::new(&release, &app).write(&release, &origin.processes, &mut app).unwrap();
        complete(&release, &origin, &mut app);
        app
    }

    #[test]
    fn a_new_process_comes_whole_with_its_digest_but_without_domains_or_a_more_open_site() {
        let (app, mut want) = (promoted(json!({})), database());
        want["sites"] = json!({"admin": {"port": 81}});
        assert_eq!((json!(app.spec.processes["db"]), app.spec.volumes["rows"].size.as_str()), (want, "2Gi"));
        let pins: Value = from_slice(app.annotations()[PINNED_IMAGES].as_bytes()).unwrap();
        assert_eq!([&pins["db"]["image"], &pins["db"]["digest"]], ["hub.example/db:1", "sha256:1"]);
    }

    #[test]
    fn a_process_that_the_app_has_keeps_its_volumes_domains_and_public_ports() {
        let own = json!({
            "image": "hub.example/db:0", "volumes": [{"name": "live", "path": "/rows"}], "publicPorts": [{"port": 6000}],
            "sites": {"admin": {"port": 81, "access": "public", "domains": ["shop.example"]}},
        });
        let (app, mut want) = (promoted(json!({"db": own, "mail": {"image": "hub.example/mail:1"}})), database());
        ["volumes", "publicPorts", "sites"].into_iter().for_each(|field| want[field] = own[field].clone());
        assert_eq!(json!(app.spec.processes["db"]), want);
        assert!(app.spec.processes.contains_key("mail") && app.spec.volumes.is_empty());
    }
}
