//! What belongs to a family stays together, and leaves no trace when the family is off.

use std::collections::BTreeMap;

use bko_backup_cluster::LOCAL_FOLDER;
use bko_core::bundle::{Bundle, embedded};
use bko_core::manifest::{self, Rendered};
use bko_core::profile::{self, Request};
use bko_install::PLATFORM;

pub(crate) fn rendered(profile: &str, set: Vec<String>) -> Rendered {
    let bundle = crate::rendering::lean_bundle();
    let (profile, values) = profile::resolve(bundle, &Request { set, ..Request::named(profile, "i:1") }).unwrap();
    manifest::render(bundle, &profile, &values).unwrap()
}

/// The name of the family that embeds a folder.
fn owner(folder: &str) -> Option<&'static str> {
    let mut families = PLATFORM.families().into_iter();
    families.find(|family| family.folders.iter().any(|(path, _)| *path == folder)).map(|family| family.name)
}

#[test]
fn every_component_is_embedded_by_the_family_that_it_names() {
    let bundle = PLATFORM.bundle().unwrap();
    for folder in
        std::fs::read_dir("manifests").unwrap().map(|entry| entry.unwrap().path()).filter(|path| path.is_dir())
    {
        let folder = folder.to_str().unwrap();
        let component = bundle.components.get(&folder["manifests/".len()..]);
        let component = component.unwrap_or_else(|| panic!("nobody embeds {folder}"));
        assert_eq!(component.family.as_deref(), owner(folder), "{folder}");
    }
}

#[test]
fn every_profile_and_certificate_is_embedded_once() {
    let embedded = embedded::files(PLATFORM.families().iter().flat_map(|family| family.folders));
    for file in ["profiles", "certs"].into_iter().flat_map(|folder| std::fs::read_dir(folder).unwrap()) {
        let file = file.unwrap().path().display().to_string();
        assert_eq!(embedded.iter().filter(|(path, _)| *path == file).count(), 1, "list {file} in its family");
    }
}

#[test]
fn no_prefix_of_values_is_shared_by_two_families() {
    let mut prefixes = BTreeMap::new();
    for (name, declared) in &PLATFORM.bundle().unwrap().values {
        let Some(family) = owner(&format!("manifests/{}", declared.owner)) else { continue };
        assert_eq!(*prefixes.entry(name.split('.').next().unwrap()).or_insert(family), family, "{name}");
    }
    assert_eq!(prefixes["gateway"], "farm");
}

#[test]
fn definitions_and_rights_of_a_group_come_with_its_family() {
    for family in PLATFORM.families().iter().filter(|family| !family.group.is_empty()) {
        let mut kinds = Vec::new();
        let objects = rendered("apps", vec![format!("{}.enabled=true", family.name)]).objects;
        // The console serves them all. Its own tests hold its rights to those that are installed.
        for object in objects.into_iter().filter(|object| object.component != "console") {
            let rules = object.body["rules"].as_array().into_iter().flatten();
            let granted = rules.flat_map(|rule| rule["apiGroups"].as_array().unwrap());
            if granted.chain([&object.body["spec"]["group"]]).any(|group| group == family.group) {
                assert_eq!(owner(&format!("manifests/{}", object.component)), Some(family.name), "{}", object.id);
                kinds.push(object.id.kind);
            }
        }
        assert!(kinds.contains(&"CustomResourceDefinition".to_owned()) && kinds.len() > 1, "{kinds:?}");
    }
}

#[test]
fn families_that_are_off_leave_only_the_namespace_of_the_record() {
    let off: Vec<_> = PLATFORM.families().iter().map(|family| format!("{}.enabled=false", family.name)).collect();
    for profile in PLATFORM.bundle().unwrap().profiles.keys() {
        let left = rendered(profile, off.clone());
        let objects: Vec<_> = left.objects.iter().map(|object| object.id.to_string()).collect();
        assert_eq!(objects, ["Namespace buildkit-operator"], "{profile}");
        assert!(left.families.is_empty() && left.certificates.is_empty(), "{profile}");
        assert!(left.generated.is_empty() && left.expected.is_empty(), "{profile}");
    }
}

#[test]
fn a_family_is_refused_without_one_that_it_needs() {
    let said = bko_core::family::bundle(&[bko_apps::APPS.family]).unwrap_err().to_string();
    assert_eq!(said, "apps: needs the family farm: add it to the executable");
    let said = crate::rendering::embedded("apps", &["farm.enabled=false"]).unwrap_err().to_string();
    assert_eq!(said, "values: apps.enabled needs the family farm: set farm.enabled=true");
}

#[test]
fn a_component_that_breaks_the_contract_is_refused() {
    let farm = bko_farm::FARM.family;
    for (declaration, fault) in [
        ("family: new", "its family needs a value \"new.enabled\" of type bool"),
        ("needs: [server]", "needs \"server\", which belongs to another family"),
        ("values: {x: {type: string, format: nope, default: '', description: d}}", "unknown format \"nope\""),
        ("values: {x: {type: int, format: label, default: 1, description: d}}", "is not for the type int"),
    ] {
        let mut files = embedded::files(farm.folders);
        files.push(("manifests/new/component.yaml".to_owned(), format!("description: d\n{declaration}\n")));
        let said = Bundle::parse(files, farm.formats).unwrap_err().to_string();
        assert!(said.contains(fault), "{said}");
    }
}

#[test]
fn a_folder_for_backups_needs_no_key_and_each_of_its_claims_has_a_volume() {
    let recipient = bko_backup::Identity::derive(&[7; 32]).recipient();
    let set = vec!["backup.url=/mnt/nas/bko".to_owned(), format!("backup.recipients=[{recipient}]")];
    let bundle = PLATFORM.bundle().unwrap();
    let (profile, values) = profile::resolve(bundle, &Request { set, ..Request::named("server", "i:1") }).unwrap();
    let rendered = manifest::render(bundle, &profile, &values).unwrap();
    assert!(rendered.expected.is_empty());
    let body = |kind: &str, namespace: Option<&str>, name: &str| {
        let mut all = rendered.objects.iter().filter(|it| it.id.kind == kind && it.id.name == name);
        &*all.find(|it| it.id.namespace.as_deref() == namespace).unwrap().body
    };
    let settings = body("ConfigMap", Some("bko-apps"), "bko-apps")["data"]["settings.json"].as_str().unwrap();
    let place = serde_json::from_str::<bko_apps_core::config::Config>(settings).unwrap().backup;
    assert!(place.log && place.volumes && place.images && place.patience_seconds == 300, "{place:?}");
    for (kind, namespace, name) in [
        ("CronJob", "buildkit-operator", "bko-backup"),
        ("Deployment", "buildkit-operator", "bko-backup-changes"),
        ("Deployment", "bko-backup", "bko-backup-reader"),
    ] {
        assert!(body(kind, Some(namespace), name).to_string().contains(&format!(r#""claimName":"{}""#, place.claim)));
        let claim = body("PersistentVolumeClaim", Some(namespace), &place.claim);
        let volume = &body("PersistentVolume", None, claim["spec"]["volumeName"].as_str().unwrap())["spec"];
        assert!(volume["hostPath"]["path"] == "/mnt/nas/bko" && volume["claimRef"]["namespace"] == namespace);
        assert_eq!(volume["persistentVolumeReclaimPolicy"], "Retain");
    }
}

#[test]
fn a_location_without_recipients_gets_a_key_whose_seed_no_data_job_can_mount() {
    let own = format!("backup.recipients=[{}]", bko_backup::Identity::derive(&[7; 32]).recipient());
    let made = ["buildkit-operator/bko-backup-identity", "bko-backup/bko-backup-recipient"];
    for (recipients, secrets) in [(None, &made[..]), (Some(own), &[][..])] {
        let set = Vec::from_iter(recipients.into_iter().chain([format!("backup.url={LOCAL_FOLDER}")]));
        let bundle = PLATFORM.bundle().unwrap();
        let (profile, values) = profile::resolve(bundle, &Request { set, ..Request::named("server", "i:1") }).unwrap();
        let rendered = manifest::render(bundle, &profile, &values).unwrap();
        let generated = rendered.generated.iter().filter(|secret| secret.component == "backup-place");
        assert_eq!(Vec::from_iter(generated.map(|secret| format!("{}/{}", secret.namespace, secret.name))), secrets);
        let map = rendered.objects.iter().find(|it| it.id.kind == "ConfigMap" && it.id.name == "bko-apps").unwrap();
        let settings = map.body["data"]["settings.json"].as_str().unwrap();
        let place = serde_json::from_str::<bko_apps_core::config::Config>(settings).unwrap().backup;
        assert_eq!(place.own_key, !secrets.is_empty());
    }
}

#[test]
fn the_reader_of_a_folder_tells_an_unreadable_one_from_one_that_is_not_mounted() {
    let template = include_str!("../../manifests/backup-reader/reader.yaml.j2");
    let lines = template.lines().filter_map(|line| line.strip_prefix("  '")?.strip_suffix("',"));
    let script = Vec::from_iter(lines).join("; ");
    let check = |folder: &std::path::Path| {
        let script = script.replace("/srv/folder", folder.to_str().unwrap());
        let mut shell = std::process::Command::new("sh");
        let output = shell.env("LC_ALL", "C").args(["-c", &script, "/mnt/nas"]).output().unwrap();
        (output.status.success(), String::from_utf8(output.stdout).unwrap())
    };
    let folder = tempfile::tempdir().unwrap();
    assert!(matches!(check(folder.path()), (false, said) if said.contains("/mnt/nas is not mounted")));
    let marker = tempfile::Builder::new().prefix("BKO-BACKUP").rand_bytes(0).tempfile_in(folder.path()).unwrap();
    assert_eq!(check(folder.path()), (true, String::new()));
    assert!(matches!(check(marker.path()), (false, said) if said.contains("/mnt/nas cannot be read")));
}

#[test]
fn apps_are_told_that_the_loss_of_the_server_is_not_covered_until_the_location_is_outside() {
    for (profile, url, said) in [
        ("server", "", Some("nothing is backed up")),
        ("server", LOCAL_FOLDER, Some("on its own disk")),
        ("server", "s3://backups/one", None),
        ("default", "", None),
    ] {
        let request = Request { set: vec![format!("backup.url={url}")], ..Request::named(profile, "i:1") };
        let (_, values) = profile::resolve(PLATFORM.bundle().unwrap(), &request).unwrap();
        let notices = PLATFORM.notices(&values).concat();
        assert!(said.map_or(notices.is_empty(), |said| notices.contains(said)), "{profile} {url}: {notices}");
    }
}

#[test]
fn the_nightly_backup_reads_secrets_in_the_installations_namespaces_and_in_no_other() {
    let recipient = bko_backup::Identity::derive(&[7; 32]).recipient();
    let set = [
        "backup.url=s3://backups/one",
        "backup.secret=s3",
        &format!("backup.recipients=[{recipient}]"),
        "delivery.enabled=true",
        r#"delivery.cells=[{"name": "c0", "namespace": "dk-c0"}]"#,
        "certs.extraClientNamespaces=[ci]",
    ];
    let (bundle, set) = (PLATFORM.bundle().unwrap(), set.map(str::to_owned).into());
    let (profile, values) = profile::resolve(bundle, &Request { set, ..Request::named("apps", "i:1") }).unwrap();
    let rendered = manifest::render(bundle, &profile, &values).unwrap();
    let reads = |object: &&bko_base::object::Object| object.body["rules"].to_string().contains("\"secrets\"");
    let roles = rendered.objects.iter().filter(|object| object.component == "backup").filter(reads);
    let granted: Vec<_> = roles.map(|role| role.id.namespace.as_deref().unwrap_or("the whole cluster")).collect();
    assert_eq!(bko_backup_cluster::homes(&rendered, &values), granted.iter().copied().collect());
    assert!(granted.contains(&"dk-c0") && !granted.contains(&"ci"), "{granted:?}");
}

/// Root's timer takes its address and its keys from the record, and the journal beside it can start a rollback.
#[test]
fn no_account_of_the_platform_can_write_the_record_or_the_state_of_upgrades() {
    let set = ["delivery.enabled=true", "console.enabled=true", "backup.url=/mnt/backups"].map(str::to_owned);
    let rendered = rendered("apps", set.into());
    let is_there = |object: &&bko_base::object::Object| {
        object.id.namespace.as_ref().is_none_or(|namespace| *namespace == rendered.operator_namespace)
    };
    let has = |list: &serde_json::Value, words: &[&str]| {
        list.as_array().into_iter().flatten().any(|item| words.iter().any(|word| item == word))
    };
    let mut rules_seen = 0;
    for binding in rendered.objects.iter().filter(is_there).filter(|object| object.id.kind.ends_with("RoleBinding")) {
        let named = &binding.body["roleRef"];
        let mut roles = rendered.objects.iter().filter(is_there);
        let role = roles.find(|role| named["kind"] == role.id.kind && named["name"] == role.id.name);
        for rule in role.and_then(|role| role.body["rules"].as_array()).into_iter().flatten() {
            let writes = has(&rule["verbs"], &["*", "create", "update", "patch", "delete", "deletecollection"]);
            let names = &rule["resourceNames"];
            let reaches = names.is_null() || has(names, &["bko-install", "bko-install-export", "bko-upgrade"]);
            assert!(!(writes && reaches && has(&rule["resources"], &["*", "configmaps"])), "{}: {rule}", binding.id);
            rules_seen += 1;
        }
    }
    assert!(rules_seen > 10, "{rules_seen}");
}
