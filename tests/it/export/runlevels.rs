//! Profiles whose `runlevels` leave an enabled component out.

use super::{export, files, objects, text};

/// The number of exported objects of a component, and the messages.
fn exported_with(runlevels: &str, set: &str, component: &str) -> (usize, String) {
    let dir = tempfile::tempdir().unwrap();
    let (profile, out) = (dir.path().join("mine.yaml"), dir.path().join("out"));
    std::fs::write(&profile, format!("extends: default\ndescription: mine\nrunlevels: {runlevels}\n")).unwrap();
    let output = export(&out, &["--profile", profile.to_str().unwrap(), "--set", set]);
    assert!(output.status.success(), "{}", text(&output.stderr));
    (objects(&files(&out), |name| name.ends_with(&format!("{component}.yaml"))).len(), text(&output.stderr))
}

#[test]
#[ignore = "make test-full PART=variants"]
fn in_variants_network_policies_stay_until_their_value_switches_them_off() {
    let without = "{rc1: [certificates, auth, rbac]}";
    let (count, said) = exported_with(without, "networkPolicy.enabled=true", "rc1-network-policies");
    assert_eq!(count, 4);
    assert!(said.contains("\"network-policies\" is enabled but in no runlevel, and is installed in rc1"), "{said}");
    let (count, said) = exported_with(without, "networkPolicy.enabled=false", "network-policies");
    assert!(count == 0 && !said.contains("warning"), "{said}");
    let moved = "{rc1: [certificates, auth, rbac], rc2: [network-policies]}";
    let (count, said) = exported_with(moved, "networkPolicy.enabled=true", "rc2-network-policies");
    assert!(count == 4 && !said.contains("warning"), "{said}");
}

#[test]
fn another_enabled_component_stays_out_with_a_warning() {
    let (count, said) = exported_with("{rc4: []}", "gateway.domains=builds.example.com", "gateway");
    assert!(count == 0 && said.contains("\"gateway\" is enabled but in no runlevel, and is not installed"), "{said}");
    let (_, said) = exported_with("{rc4: []}", "gateway.domains=[]", "gateway");
    assert!(!said.contains("warning"), "{said}");
}
