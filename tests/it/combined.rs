//! Several profiles at once, and what the switch of apps brings.

use std::collections::BTreeMap;
use std::process::Command;

use bko_core::profile::{self, ProfileSource, Request, Values, kept_defaults};
use bko_install::PLATFORM;
use serde_json::{Value, json};

use crate::rendering::embedded;

const ON: &str = "apps.enabled=true";

fn resolved(request: &Request) -> Result<Values, String> {
    profile::resolve(PLATFORM.bundle().unwrap(), request).map(|(_, values)| values).map_err(|all| all.to_string())
}

fn request(profile: &str, set: &[&str]) -> Request {
    Request { set: set.iter().map(|text| (*text).to_owned()).collect(), ..Request::named(profile, "i:1") }
}

fn of_parts(parts: &[ProfileSource]) -> Result<Values, String> {
    resolved(&Request { profile: ProfileSource::combined(parts.to_vec()), ..request("", &[]) })
}

fn file(path: &str, text: &str) -> ProfileSource {
    ProfileSource::File { path: path.into(), text: text.into() }
}

fn source(values: &Values, name: &str) -> String {
    values.iter().find(|(other, _)| *other == name).unwrap().1.source.to_string()
}

#[test]
fn later_profiles_win_and_a_base_counts_once() {
    for (profiles, replicas) in
        [("ha,dev", 1), ("dev,ha", 3), ("ha,dev,ha", 3), ("local,ha,apps,local", 1), ("ha,default", 3)]
    {
        assert_eq!(resolved(&request(profiles, &[])).unwrap().tree()["server"]["replicas"], replicas, "{profiles}");
    }
    for cloud in crate::sample(["eks", "gke", "oci", "ovh"]) {
        let both = embedded(&format!("{cloud},apps"), &[]).unwrap();
        assert_eq!(both.profile, format!("{cloud},apps"));
        assert!(both.families.contains("apps"));
    }
    for (profiles, said) in [
        ("eks,aps", "did you mean \"apps\""),
        ("eks,", "--profile: unknown profile \"\""),
        ("eks,apps,gke", "--profile: profiles \"eks\" and \"gke\" are for different clouds"),
    ] {
        let faults = resolved(&request(profiles, &[])).unwrap_err();
        assert!(faults.contains(said), "{profiles}: {faults}");
    }
}

#[test]
fn files_win_over_names_and_keep_their_own_lines() {
    let mine =
        file("mine.yaml", "description: Mine\nvalues:\n  server.replicas: 5\n  oidc.providers: [{type: github}]\n");
    let more = file("more.yaml", "description: More\nextends: [eks, apps]\n");
    let values = of_parts(&[mine.clone(), ProfileSource::Named("ha".into()), more]).unwrap();
    let tree = values.tree();
    assert_eq!(json!([tree["server"]["replicas"], tree["cloud"]]), json!([5, "eks"]));
    assert_eq!(tree["oidc"]["providers"][0], json!({"type": "github"}));
    assert_eq!(tree["oidc"]["providers"][1]["audience"], "bko-route");
    assert_eq!(source(&values, "oidc.providers"), "mine.yaml:4 and apps.enabled");
    let faults = of_parts(&[mine, file("bad.yaml", "description: Bad\nvalues:\n  cloud: 1\n")]).unwrap_err();
    assert!(faults.starts_with("bad.yaml:3: value \"cloud\""), "{faults}");
}

#[test]
fn the_switch_gives_what_the_profile_gives_and_records_only_itself() {
    let switched = resolved(&request("eks", &[ON])).unwrap();
    assert_eq!(switched.tree(), resolved(&request("eks,apps", &[])).unwrap().tree());
    assert_eq!(json!(switched.overrides()), json!({"apps.enabled": true}));
    assert_eq!(source(&switched, "registries.ownAuthority"), "apps.enabled");
}

#[test]
fn the_users_own_entries_stay() {
    let own =
        "{type: kubernetes, audience: bko-route, rules: [{namespace: '*', serviceAccount: '*', repo: a.org/b/c}]}";
    let providers = format!("oidc.providers=[{{type: github}}, {own}]");
    let set = [
        ON,
        &providers,
        "oidc.repoAllowlist=github.com/acme/*",
        "registries.ownAuthority=r.example:5000",
        "projects.defaults=[{match: {repo: 'github.com/*'}, tier: hot}]",
    ];
    embedded("default", &set).unwrap();
    let tree = resolved(&request("default", &set)).unwrap().tree();
    let (providers, rules) = (&tree["oidc"]["providers"], &tree["projects"]["defaults"]);
    let known = &providers[1]["rules"];
    assert_eq!(json!([known[0]["namespace"], known[1]["namespace"], providers[2]]), json!(["app-*", "*", null]));
    assert_eq!(tree["oidc"]["repoAllowlist"], json!(["github.com/acme/*", "apps/*"]));
    assert_eq!(tree["registries"]["ownAuthority"], json!(["r.example:5000", "registry.bko-apps.svc:5000"]));
    assert_eq!(json!([rules[0]["tier"], rules[1]["match"]]), json!(["hot", {"repo": "apps/*"}]));

    let other = format!("oidc.providers=[{}]", own.replace("bko-route", "ci"));
    let said = embedded("default", &[ON, &other]).unwrap_err().to_string();
    assert!(said.contains("the audience bko-route"), "{said}");
}

#[test]
fn an_installation_that_has_apps_keeps_its_values() {
    let defaults = kept_defaults(PLATFORM.bundle().unwrap(), &BTreeMap::new(), |_| true);
    let of_profile = resolved(&request("apps", &[])).unwrap();
    let by_hand = ["apps.enabled", "identity.dataPath", "oidc.providers", "registries.ownAuthority"];
    let by_hand = by_hand.map(|name| (name.to_owned(), of_profile.get(name).unwrap().clone()));
    let own_rules = [("projects.defaults".to_owned(), json!([{"tier": "hot"}]))];
    for (profile, recorded) in [("apps", &[][..]), ("apps", &own_rules[..]), ("eks", &by_hand[..])] {
        let recorded = recorded.iter().cloned().collect();
        let values = resolved(&Request { defaults: defaults.clone(), recorded, ..request(profile, &[]) }).unwrap();
        for name in ["identity.dataPath", "oidc.providers", "registries.ownAuthority"] {
            assert_eq!(values.get(name), of_profile.get(name), "{profile}: {name}");
        }
        assert_eq!(values.get("apps.routing.mode"), Some(&json!("none")), "{profile}");
    }
}

#[test]
fn a_farm_in_use_is_warned_when_the_switch_changes_its_daemons() {
    let warned = |before: &[&str], after: &[&str]| {
        let mut values = resolved(&request("default", after)).unwrap();
        values.warn_of_brought(&resolved(&request("default", before)).unwrap());
        values.warnings().iter().map(ToString::to_string).collect::<String>()
    };
    let start = "apps.enabled: changes value \"daemon.priorityClassName\" of this installation from";
    assert!(warned(&[], &[ON]).contains(&format!("{start} \"\" to \"bko-builds\"")));
    assert!(warned(&[ON], &[]).contains(&format!("{start} \"bko-builds\" to \"\"")));
    assert_eq!(warned(&[ON], &[ON]), "");
    assert_eq!(warned(&[], &[ON, "apps.builds.giveWay=false"]), "");
    assert_eq!(warned(&[], &[ON, "daemon.priorityClassName=low"]), "");
}

#[test]
fn the_command_line_shows_and_exports_names_with_files() {
    let folder = tempfile::tempdir().unwrap();
    for name in ["mine.yaml", "a,b.yaml"] {
        std::fs::write(folder.path().join(name), "description: Mine\nvalues: {server.replicas: 5}\n").unwrap();
    }
    let run = |line: &str| {
        let mut command = Command::new(crate::executable());
        let output = command.args(line.split(' ')).arg("--image=i:1").current_dir(folder.path()).output().unwrap();
        assert!(output.status.success(), "{line}: {output:?}");
        output.stdout
    };
    for (profiles, description) in [("eks,apps,mine.yaml", "a registry + Mine"), ("a,b.yaml", "Mine")] {
        let shown: Value = serde_json::from_slice(&run(&format!("profile show {profiles} --output=json"))).unwrap();
        assert_eq!(shown["name"], profiles);
        assert!(shown["description"].as_str().unwrap().ends_with(description), "{}", shown["description"]);
    }
    run("export --profile=eks,apps,mine.yaml --format=kustomize --dir=out");
    let first = std::fs::read_dir(folder.path().join("out/rc0")).unwrap();
    let first: String = first.map(|entry| std::fs::read_to_string(entry.unwrap().path()).unwrap()).collect();
    assert!(first.contains("eks,apps,mine.yaml") && first.contains("ebs.csi.aws.com") && first.contains("bko-apps"));
}

#[test]
fn a_switch_that_stays_is_not_blamed() {
    let domain = ["apps.routing.domain=apps.example.com"];
    let mut values = resolved(&request("apps", &domain)).unwrap();
    values.warn_of_brought(&resolved(&request("server", &domain)).unwrap());
    let said: String = values.warnings().iter().map(ToString::to_string).collect();
    assert!(said.contains("this run: changes value \"edge.certificates.issuer\""), "{said}");
    assert!(!said.contains("apps.enabled:"), "{said}");
}

#[test]
fn the_profile_that_switches_a_needed_family_off_is_named() {
    let said = embedded("delivery", &[ON]).unwrap_err().to_string();
    assert!(said.contains("needs the family farm, which profiles/delivery.yaml:"), "{said}");
}

#[test]
fn a_list_of_profiles_has_the_families_of_each() {
    let families = |values: Result<Values, String>| {
        let tree = values.unwrap().tree();
        ["farm", "delivery"].map(|family| tree[family]["enabled"] == true)
    };
    for profiles in ["eks,delivery", "delivery,ha", "default,delivery", "apps,delivery", "delivery,server"] {
        assert_eq!(families(resolved(&request(profiles, &[]))), [true, true], "{profiles}");
        assert_eq!(families(resolved(&request(profiles, &["farm.enabled=false"]))), [false, true], "{profiles}");
    }
    assert_eq!(families(resolved(&request("delivery", &[]))), [false, true]);
    for (rest, has_farm) in [
        ("extends: [eks, delivery]", true),
        ("extends: delivery", false),
        ("extends: [eks, delivery]\nvalues: {farm.enabled: false}", false),
    ] {
        let mine = file("mine.yaml", &format!("description: Mine\n{rest}\n"));
        assert_eq!(families(of_parts(&[mine])), [has_farm, true], "{rest}");
    }
}

#[test]
fn a_value_with_the_same_last_part_is_suggested() {
    let said = resolved(&request("apps", &["apps.domain=a.example.com"])).unwrap_err();
    assert!(said.contains("did you mean \"apps.routing.domain\"?"), "{said}");
}

#[test]
fn a_file_of_values_is_no_profile() {
    let said =
        of_parts(&[ProfileSource::Named("server".into()), file("v.yaml", "server: {replicas: 2}\n")]).unwrap_err();
    assert!(said.contains("\"server\" of a profile; pass a file of values with --values"), "{said}");
}
