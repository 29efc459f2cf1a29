//! Own components of a profile, read from folders by `export` and `profile show`.

mod images;

use std::io::Read as _;
use std::path::Path;
use std::process::{Command, Output};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize as _;
use serde_json::{Value, json};

const PASSWORD: &str = "correct-horse-battery";

const PROFILE: &str = "description: Ours
extends: dev
components:
  - name: shop
    path: ./shop
    runlevel: rc2
    namespace: kube-system
    readiness: [{group: example.org, kind: Widget, ready: [Ready]}]
    values: {size: 1}
";

/// As `helm template` writes it. Our own manifests could not have this image.
const CHART: &str = r#"---
# Source: shop/templates/empty.yaml
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: shop
  labels: {app.kubernetes.io/name: shop, app.kubernetes.io/managed-by: Helm}
spec:
  template:
    spec:
      containers: [{name: shop, image: "quay.io/acme/shop:latest", args: ["{{ .Values.raw }}"]}]
---
apiVersion: v1
kind: Secret
metadata: {name: shop}
stringData: {password: correct-horse-battery}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: shop, namespace: kube-system}
rules: []
"#;

const DEFINITION: &str = r#"{"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
 "metadata": {"name": "widgets.example.org"},
 "spec": {"group": "example.org", "scope": "Cluster", "names": {"kind": "Widget", "plural": "widgets"}}}"#;

const WIDGET: &str =
    "apiVersion: example.org/v1\nkind: Widget\nmetadata: {name: one}\nspec:\n  size: {{ values.size }}\n";

/// A profile with a component, and these files on top of it.
fn home(more: &[(&str, &str)]) -> tempfile::TempDir {
    let home = tempfile::tempdir().unwrap();
    let files = [
        ("mine.yaml", PROFILE),
        ("shop/all.yaml", CHART),
        ("shop/a-widget.yaml.j2", WIDGET),
        ("shop/crds/widget.json", DEFINITION),
        ("shop/README.md", "Not: [a manifest"),
    ];
    for (name, text) in files.iter().chain(more) {
        let path = home.path().join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    }
    home
}

fn export(home: &Path, more: &[&str]) -> Output {
    let args = ["export", "--image", "registry.example.com/bko:1", "--profile", "mine.yaml", "--dir", "out"];
    Command::new(crate::executable()).args(args).args(more).current_dir(home).output().unwrap()
}

/// The objects of an export, in the order of applying.
fn exported(home: &Path, more: &[&str]) -> Vec<Value> {
    let output = export(home, more);
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let mut paths: Vec<_> = home.join("out").read_dir().unwrap().map(|entry| entry.unwrap().path()).collect();
    paths.sort();
    let mut objects = Vec::new();
    for path in paths.iter().filter(|path| path.extension().is_some_and(|extension| extension == "yaml")) {
        let text = std::fs::read_to_string(path).unwrap();
        objects.extend(serde_yaml::Deserializer::from_str(&text).map(|document| Value::deserialize(document).unwrap()));
    }
    objects
}

fn of_shop(objects: &[Value]) -> Vec<&Value> {
    objects.iter().filter(|object| object["metadata"]["labels"]["bko-install/own-component"] == "shop").collect()
}

#[test]
fn a_rendered_chart_is_exported_as_it_is_and_without_its_secret() {
    let home = home(&[]);
    let objects = exported(home.path(), &["--set", "components.shop.size=3,images.registry=mirror.example"]);
    let own = of_shop(&objects);
    let kinds: Vec<&str> = own.iter().map(|object| object["kind"].as_str().unwrap()).collect();
    assert_eq!(kinds, ["CustomResourceDefinition", "ClusterRole", "Deployment", "Widget"]);
    let namespaces: Vec<_> = own.iter().map(|object| object["metadata"]["namespace"].as_str()).collect();
    assert_eq!(namespaces, [None, None, Some("kube-system"), None]);
    let container = json!({"name": "shop", "image": "mirror.example/acme/shop:latest", "args": ["{{ .Values.raw }}"]});
    assert_eq!(own[2]["spec"]["template"]["spec"]["containers"][0], container);
    let labels = &own[2]["metadata"]["labels"];
    assert_eq!([&labels["app.kubernetes.io/name"], &labels["app.kubernetes.io/managed-by"]], ["shop", "bko-install"]);
    assert_eq!(own[3]["spec"]["size"], 3);

    let part = objects.iter().find_map(|object| object["binaryData"]["part"].as_str()).unwrap();
    let mut copy = String::new();
    flate2::read::GzDecoder::new(STANDARD.decode(part).unwrap().as_slice()).read_to_string(&mut copy).unwrap();
    assert!(copy.contains("quay.io/acme/shop:latest"), "{copy}");
    let everything = format!("{}{copy}", json!(objects));
    assert!(!everything.contains(PASSWORD) && !everything.contains(&STANDARD.encode(PASSWORD)));

    // The copy alone gives the same objects, as it must when it comes from an archive.
    let elsewhere = tempfile::tempdir().unwrap();
    std::fs::write(elsewhere.path().join("mine.yaml"), copy).unwrap();
    let again = exported(elsewhere.path(), &["--set", "components.shop.size=3,images.registry=mirror.example"]);
    assert_eq!(again, objects);
}

#[test]
fn a_short_image_name_moves_to_where_a_bundle_pushes_it() {
    for image in crate::sample(["nginx:1.27", "docker.io/nginx:1.27", "docker.io/library/nginx:1.27"]) {
        let home = home(&[("shop/all.yaml", &CHART.replace("quay.io/acme/shop:latest", image))]);
        let objects = exported(home.path(), &["--set", "images.registry=mirror.example"]);
        let container = &of_shop(&objects)[2]["spec"]["template"]["spec"]["containers"][0];
        assert_eq!(container["image"], "mirror.example/library/nginx:1.27", "{image}");
    }
}

#[test]
fn a_patch_file_reaches_an_own_component() {
    let profile = format!("{PROFILE}patches:\n  - path: patches/two.yaml\n");
    let patch =
        "apiVersion: apps/v1\nkind: Deployment\nmetadata: {name: shop, namespace: kube-system}\nspec: {replicas: 2}\n";
    let home = home(&[("mine.yaml", profile.as_str()), ("patches/two.yaml", patch)]);
    assert_eq!(of_shop(&exported(home.path(), &[]))[2]["spec"]["replicas"], 2);
}

#[test]
fn a_secret_without_data_is_exported_for_its_operator_to_fill() {
    let empty = "apiVersion: v1\nkind: Secret\nmetadata: {name: hook, labels: {part: hook}}\ndata: {}\n";
    let home = home(&[("shop/hook.yaml", empty)]);
    let objects = exported(home.path(), &[]);
    let secrets = Vec::from_iter(of_shop(&objects).into_iter().filter(|object| object["kind"] == "Secret"));
    assert!(secrets.len() == 1 && secrets[0]["metadata"]["labels"]["part"] == "hook", "{secrets:?}");
    let note = std::fs::read_to_string(home.path().join("out/README.md")).unwrap();
    assert!(note.contains("- `kube-system/shop`: `password`") && !note.contains("kube-system/hook"), "{note}");
}

#[test]
fn a_patch_changes_the_standard_labels_of_an_own_object_but_not_the_installers() {
    let with_label = |key: &str| {
        let patch = format!("metadata: {{labels: {{app.kubernetes.io/{key}: v2}}}}");
        let profile = format!("{PROFILE}patches: [{{target: {{kind: Deployment, name: shop}}, patch: '{patch}'}}]\n");
        home(&[("mine.yaml", profile.as_str())])
    };
    let objects = exported(with_label("version").path(), &[]);
    assert_eq!(of_shop(&objects)[2]["metadata"]["labels"]["app.kubernetes.io/version"], "v2");
    let said = String::from_utf8(export(with_label("managed-by").path(), &[]).stderr).unwrap();
    assert!(said.contains("cannot change the label \"app.kubernetes.io/managed-by\""), "{said}");
}

#[test]
fn the_examples_of_the_manual_work_as_they_stand() {
    let page = std::fs::read_to_string("docs/operate/components.md").unwrap();
    let mut examples = page.split("```yaml\n").skip(1).map(|rest| rest.split("```").next().unwrap());
    let profile = examples.next().unwrap();
    let account = "apiVersion: v1\nkind: ServiceAccount\nmetadata: {name: metrics-server}\n";
    let objects = exported(home(&[("mine.yaml", profile), ("metrics-server.yaml", account)]).path(), &[]);
    assert!(objects.iter().any(|it| it["metadata"]["labels"]["bko-install/own-component"] == "metrics-server"));

    // Each of the others is part of a component's entry.
    let entry: String = examples.flat_map(str::lines).map(|line| format!("    {line}\n")).collect();
    let profile = profile.replace("./metrics-server.yaml", "./db.yaml.j2") + entry.as_str();
    let cluster = "apiVersion: postgresql.cnpg.io/v1\nkind: Cluster\nmetadata: {name: db}\nspec:\n  \
                   instances: {{ values.replicas }}\n  imageName: {{ values.image }}\n";
    let set = ["--set", "components.metrics-server.replicas=3,images.registry=mirror.example"];
    let objects = exported(home(&[("mine.yaml", profile.as_str()), ("db.yaml.j2", cluster)]).path(), &set);
    let cluster = objects.iter().find(|object| object["kind"] == "Cluster").unwrap();
    assert_eq!(cluster["spec"], json!({"instances": 3, "imageName": "mirror.example/shop:1.4"}));
}

#[test]
fn what_would_be_misread_is_refused_with_its_place() {
    let profile = |old: &str, new: &str| ("mine.yaml", PROFILE.replace(old, new));
    let file = |name: &'static str, text: &str| (name, text.to_owned());
    let object = |kind: &str, metadata: &str| format!("apiVersion: v1\nkind: {kind}\nmetadata: {{{metadata}}}\n");
    for ((name, text), expected) in crate::sample([
        (file("shop/sub/kustomization.yaml", ""), "`kustomize build`"),
        (file("shop/more.yaml", "\n"), "shop/more.yaml: the file is empty"),
        (file("shop/Chart.yaml", ""), "is a Helm chart"),
        (file("shop/values.yaml", "replicas: 2"), "shop/values.yaml:1: object without apiVersion"),
        (file("shop/twice.yaml", CHART), "shop/twice.yaml:4: Deployment kube-system/shop: is in ./shop/all.yaml:4"),
        (file("shop/ns.yaml", &object("Namespace", "name: buildkit-operator")), "of component \"namespaces\" already"),
        (file("shop/r.yaml", &object("ConfigMap", "name: bko-install, namespace: buildkit-operator")), "creates this"),
        (file("shop/s.yaml.j2", &object("Secret", "name: s")), "shop/s.yaml.j2:2: a template cannot hold a Secret"),
        (file("shop/big.yaml", &"#".repeat(7 << 20)), "the limit of 6 MiB"),
        (profile("./shop", "./shoq"), "mine.yaml:4: component \"shop\": \"./shoq\" does not exist"),
        (profile("./shop", "./empty"), "\"./empty\" contains no manifest"),
        (profile("name: shop", "name: server"), "a built-in component has this name"),
        (profile("runlevel", "level"), "unknown field `level`"),
        (profile("    namespace: kube-system\n", ""), "shop/all.yaml:4: Deployment shop: has no namespace"),
        (profile("group: example.org, ", ""), "it has no Widget of group \"\""),
        (profile("values: {size: 1}", "images: [Big Image]"), "images: \"Big Image\" is not an image reference"),
        (profile("size: 1", "size: 1.5"), "value \"size\": expected a string, an integer"),
        (profile("extends: dev", "extends: dev\npatches: [{path: p.yaml}]"), "\"p.yaml\" does not exist"),
    ]) {
        let home = home(&[("empty/all.yaml", "# Nothing.\n"), (name, text.as_str())]);
        let output = export(home.path(), &[]);
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.code() == Some(2) && said.contains(expected), "{expected}: {said}");
        assert!(!said.contains(PASSWORD) && !home.path().join("out").exists());
    }
}

#[test]
fn profile_show_lists_an_own_component_and_its_values() {
    let home = home(&[]);
    let mut command = Command::new(crate::executable());
    command.args(["profile", "show", "mine.yaml", "--image", "registry.example.com/bko:1"]).current_dir(home.path());
    let shown = String::from_utf8(command.output().unwrap().stdout).unwrap();
    assert!(shown.contains("\nrc2  shop") && shown.contains("\ncomponents.shop.size: 1  # default\n"), "{shown}");
}

#[test]
fn an_export_names_the_file_that_a_remembered_relative_path_leads_to() {
    let (first, second) = (home(&[]), home(&[]));
    let named = export(first.path(), &[]);
    assert!(named.status.success() && !String::from_utf8_lossy(&named.stderr).contains("this run reads"));
    let mut command = Command::new(crate::executable());
    command.args(["export", "--dir"]).arg(first.path().join("out")).current_dir(second.path());
    let output = command.output().unwrap();
    let said = String::from_utf8(output.stderr).unwrap();
    let read = second.path().canonicalize().unwrap().join("mine.yaml");
    assert!(output.status.success() && said.contains(&format!("this run reads \"{}\"", read.display())), "{said}");
}
