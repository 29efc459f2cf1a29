//! An export into the folder of an earlier one.

use std::path::Path;

use super::{IMAGE, bko, exported, files, text};

/// Every format, with no option at its default.
const FORMATS: [&str; 4] = [
    "--format=plain",
    "--format=kustomize",
    "--format=flux --path=clusters/prod --flux-source=OCIRepository/infra/bko --flux-namespace=gitops",
    "--format=argocd --path=clusters/prod --repo=https://git.example.org/a.git --revision=1.10 \
     --argocd-namespace=gitops --argocd-project=infra",
];

/// All formats in the part `variants`, and otherwise the one with the most options.
fn formats() -> impl Iterator<Item = &'static str> {
    crate::sample(FORMATS.into_iter().rev())
}

fn words(line: &str) -> Vec<&str> {
    line.split_whitespace().collect()
}

/// Returns the messages. A run that fails must leave the folder as it was.
#[track_caller]
fn export(code: i32, dir: &Path, flags: &str) -> String {
    let before = files(dir);
    let output = bko(&[vec!["export", "--dir", dir.to_str().unwrap()], words(flags)].concat());
    let said = text(&output.stderr);
    assert_eq!(output.status.code(), Some(code), "{flags}: {said}");
    assert!(code == 0 || files(dir) == before, "{flags}");
    said
}

#[track_caller]
fn assert_same_as_fresh(dir: &Path, flags: &str) {
    assert!(files(dir) == exported(&words(flags)), "the folder differs from a first export with {flags}");
}

#[test]
fn the_export_of_a_release_is_remembered_and_its_edits_are_guarded() {
    let dir = tempfile::tempdir().unwrap();
    let packed = std::fs::File::open(format!("tests/released/{}/export.tar.gz", crate::released::LAST)).unwrap();
    tar::Archive::new(flate2::read::GzDecoder::new(packed)).unpack(&dir).unwrap();
    let server = dir.path().join("rc3/server.yaml");
    let original = std::fs::read_to_string(&server).unwrap();
    std::fs::write(&server, original.replace("replicas: 4", "replicas: 6")).unwrap();
    assert!(export(5, dir.path(), &format!("--image={IMAGE}")).contains("--overwrite-edits"));

    std::fs::write(&server, original).unwrap();
    let said = export(0, dir.path(), &format!("--image={IMAGE}"));
    for default in ["identity.dataPath=\"project\"", "snapshots.seedForks=false"] {
        assert!(said.contains(&format!("this export applies the safe default {default}")), "{said}");
    }
    assert_same_as_fresh(dir.path(), "--profile=dev --format=kustomize --set=server.replicas=4");
}

#[test]
fn the_profile_the_values_and_the_format_are_remembered() {
    for format in formats() {
        let dir = tempfile::tempdir().unwrap();
        let first = format!("{format} --profile=ha --set=gateway.domains=builds.example.com");
        export(0, dir.path(), &format!("{first} --image=old/image:1"));
        let said = export(0, dir.path(), &format!("--image={IMAGE} --set=server.replicas=5"));
        assert!(said.contains("(--unset forgets one): gateway.domains\n") && !said.contains("warning"), "{said}");
        assert_same_as_fresh(dir.path(), &format!("{first} --set=server.replicas=5"));
    }
}

#[test]
#[ignore = "make test-full PART=variants"]
fn in_variants_flags_replace_and_forget_what_is_remembered() {
    let dir = tempfile::tempdir().unwrap();
    let values = "--set=gateway.domains=builds.example.com --set=server.replicas=5";
    export(0, dir.path(), &format!("--image={IMAGE} --format=flux --path=a/b {values}"));
    let said = export(0, dir.path(), "--unset=gateway.domains --path=. --confirm-prune");
    assert!(said.contains("warning: this drops objects of") && said.contains("gateway ("), "{said}");
    assert!(said.contains(&format!("warning: image \"{IMAGE}\" is remembered")), "{said}");
    assert_same_as_fresh(dir.path(), "--format=flux --set=server.replicas=5");
    let said = export(0, dir.path(), &format!("--image={IMAGE} --reset-values --format=plain"));
    assert!(said.contains("warning: --format replaces an export for Flux"), "{said}");
    assert_same_as_fresh(dir.path(), "");
}

#[test]
fn dropping_a_family_needs_consent_in_every_format() {
    for format in formats() {
        let dir = tempfile::tempdir().unwrap();
        export(0, dir.path(), &format!("--image={IMAGE} {format} --set=delivery.enabled=true"));
        let said = export(5, dir.path(), "--profile=delivery");
        for part in
            ["server (", "Namespace buildkit-builds may contain data", "objects would be deleted", "--confirm-prune"]
        {
            assert!(said.contains(part), "{part}: {said}");
        }
        export(0, dir.path(), "--profile=delivery --confirm-prune");
        assert!(!files(dir.path()).keys().any(|name| name.ends_with("server.yaml")));
    }
}

#[test]
#[ignore = "make test-full PART=variants"]
fn in_variants_a_recipe_that_is_old_damaged_or_missing_is_not_guessed_at() {
    let dir = tempfile::tempdir().unwrap();
    let image = format!("--image={IMAGE}");
    export(0, dir.path(), &format!("{image} --format=kustomize --profile=ha"));
    let file = dir.path().join("rc0/namespaces.yaml");
    let whole = std::fs::read_to_string(&file).unwrap();
    let older = whole.replace(bko_base::VERSION, "0.0.1");
    std::fs::write(&file, &older).unwrap();
    assert!(export(5, dir.path(), "").contains("of version 0.0.1, and may not work with this executable"));
    let copy = dir.path().join("copy.yaml");
    std::fs::write(&copy, &whole).unwrap();
    assert!(export(5, dir.path(), &image).contains("there are several exports"));
    std::fs::remove_file(copy).unwrap();
    std::fs::write(&file, whole.replace("\ndata:", "\n<<<<<<< HEAD\ndata:")).unwrap();
    assert!(export(5, dir.path(), &image).contains("cannot be read"));
    std::fs::remove_file(file).unwrap();
    assert!(export(5, dir.path(), &image).contains("does not record its profile and values"));
    export(0, dir.path(), &format!("{image} --profile=ha"));
    assert_same_as_fresh(dir.path(), "--format=kustomize --profile=ha");
}
