//! The images of own components, in `images list` and under `images.registry`.

use std::path::Path;
use std::process::Command;

use serde_json::json;

use super::{PROFILE, export, exported, home, of_shop};

const OPERATOR: &str = include_str!("operator.yaml");
const MIRROR: [&str; 2] = ["--set", "images.registry=mirror.example/p"];

/// The output of `images list`, and its warnings.
fn list(home: &Path, more: &[&str]) -> (Vec<String>, String) {
    let args = ["images", "list", "--image", "registry.example.com/bko:1", "--profile", "mine.yaml"];
    let output = Command::new(crate::executable()).args(args).args(more).current_dir(home).output().unwrap();
    let [listed, said] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
    assert!(output.status.success(), "{said}");
    (listed.lines().map(str::to_owned).collect(), said)
}

fn config_map(data: &str) -> String {
    format!("apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: more}}\ndata: {data}\n")
}

#[test]
fn the_images_that_an_operator_starts_are_listed_and_moved() {
    let home = home(&[("shop/operator.yaml", OPERATOR)]);
    let (listed, said) = list(home.path(), &MIRROR);
    assert!(!said.contains("component \"shop\""), "{said}");
    let objects = exported(home.path(), &MIRROR);
    let text = json!(of_shop(&objects)).to_string();
    for name in ["rules", "operator", "engine", "solver", "reloader", "driver", "sidecar", "database"] {
        let copy = format!("mirror.example/p/acme/{name}:1");
        assert!(listed.contains(&copy) && text.contains(&copy), "{copy}: {listed:?}");
    }
    assert!(listed.iter().any(|image| image == "mirror.example/p/library/busybox"), "{listed:?}");
    assert!(!text.contains("one.example") && !text.contains("quay.io"), "{text}");
    let helper = objects.iter().find_map(|object| object["data"]["helper.yaml"].as_str()).unwrap();
    assert!(helper.starts_with("# The helper's pod\n"), "{helper}");
    assert!(helper.ends_with("- name: busybox\n      image: mirror.example/p/library/busybox\n"), "{helper}");
}

#[test]
fn a_doubtful_text_stays_with_a_warning_until_it_is_declared() {
    let more = config_map("{helper: 'one.example/acme/helper:1', branch: 'git.example/acme/shop:main'}");
    let data = |home: &Path| {
        let objects = exported(home, &MIRROR);
        objects.iter().find(|object| object["metadata"]["name"] == "more").unwrap()["data"].clone()
    };
    let undeclared = home(&[("shop/more.yaml", more.as_str())]);
    let (listed, said) = list(undeclared.path(), &[]);
    assert!(said.contains("\"one.example/acme/helper:1\" in ConfigMap kube-system/more"), "{said}");
    assert!(!listed.concat().contains("helper"));
    assert_eq!(data(undeclared.path())["helper"], "one.example/acme/helper:1");

    let keys = "    images: ['one.example/acme/helper:1', 'hidden:2']\n    notImages: ['git.example/acme/shop:main']\n";
    let profile = format!("{PROFILE}{keys}");
    let declared = home(&[("shop/more.yaml", more.as_str()), ("mine.yaml", profile.as_str())]);
    let expected = json!({"helper": "mirror.example/p/acme/helper:1", "branch": "git.example/acme/shop:main"});
    assert_eq!(data(declared.path()), expected);
    let (listed, said) = list(declared.path(), &MIRROR);
    assert!(listed.iter().any(|image| image == "mirror.example/p/library/hidden:2"), "{listed:?}");
    assert!(said.contains("the new names: mirror.example/p/library/hidden:2\n") && !said.contains("may be"), "{said}");
}

#[test]
fn a_default_image_in_an_operators_code_is_pointed_out() {
    let cluster = "apiVersion: postgresql.cnpg.io/v1\nkind: Cluster\nmetadata: {name: db}\nspec: {instances: 1}\n";
    let (_, said) = list(home(&[("shop/db.yaml", cluster)]).path(), &[]);
    assert!(said.contains("Cluster kube-system/db: has no spec.imageName"), "{said}");
}

#[test]
fn two_images_that_would_get_one_name_are_refused() {
    let (platform, _) = list(home(&[]).path(), &[]);
    let buildkit =
        platform.iter().find(|image| image.contains("/moby/buildkit:") && image.ends_with("-rootless")).unwrap();
    let digest = format!("@sha256:{}", "0".repeat(64));
    for (other, is_refused) in [
        ("two.example/acme/shop:latest".to_owned(), true),
        (format!("two.example/{}", buildkit.split_once('/').unwrap().1), true),
        (format!("two.example/acme/shop:latest{digest}"), false),
        ("mirror.example/p/acme/shop:latest".to_owned(), false),
    ] {
        let more = config_map(&format!("{{image: '{other}'}}"));
        let output = export(home(&[("shop/more.yaml", more.as_str())]).path(), &MIRROR);
        let said = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(if is_refused { 2 } else { 0 }), "{other}: {said}");
        assert_eq!(said.contains("would both become \"mirror.example/p/"), is_refused, "{other}: {said}");
    }
}

#[test]
fn an_installation_of_an_earlier_release_keeps_its_images_until_it_is_told() {
    let colliding = "apiVersion: v1\nkind: Pod\nmetadata: {name: more}\n\
                     spec: {containers: [{name: a, image: 'two.example/acme/operator:1'}]}\n";
    let home = home(&[("shop/operator.yaml", OPERATOR)]);
    let moves_solver = |more: &[&str]| {
        let text = json!(of_shop(&exported(home.path(), more))).to_string();
        assert!(text.contains("mirror.example/p/acme/operator:1"), "{text}");
        text.contains("mirror.example/p/acme/solver:1")
    };
    assert!(moves_solver(&MIRROR) && moves_solver(&[]));

    // An earlier release did not record this default.
    for path in home.path().join("out").read_dir().unwrap().map(|entry| entry.unwrap().path()) {
        let text = std::fs::read_to_string(&path).unwrap();
        std::fs::write(path, text.replace("components.mirrorAllImages", "components.unknown")).unwrap();
    }
    std::fs::write(home.path().join("shop/more.yaml"), colliding).unwrap();
    assert!(!moves_solver(&["--overwrite-edits"]));
    let said = String::from_utf8(export(home.path(), &[]).stderr).unwrap();
    assert!(said.contains("--set components.mirrorAllImages=true: ") && said.contains("acme/solver:1"), "{said}");
    assert!(said.contains("would both become"), "{said}");

    std::fs::remove_file(home.path().join("shop/more.yaml")).unwrap();
    assert!(moves_solver(&["--set", "components.mirrorAllImages=true"]));
}
