//! Promotion within a folder: the files, the gates, bad input, the export, and the commands of the guide.

use bko_testkit::http_proxy::{Fault, HttpProxy};
use bko_testkit::registries::{Kind, Registry};
use bko_testkit::service::program;

use super::tree::{CANARY, DEV, DIGESTS, PROD, Tree, push, registry};
use crate::packages::package::image;
use bko_testkit::desk::{HEAD, Source, bko, run};

#[test]
fn a_promotion_changes_two_lines_and_the_dry_run_is_that_diff() {
    let tree = Tree::new("");
    let line = "promote sales/totals 1.0.0 --to dev";
    tree.sh(&format!("bko-install pkg {line} --dry-run > ../diff; git apply --index ../diff; git commit -qm one"));
    assert_eq!(tree.pkg(&format!("{line} -o json")).ok().json()["changed"], false);
    let report = tree.pkg("promote totals 2.0.0 --to dev -o json").ok().json();
    assert_eq!([&report["previous"]["digest"], &report["digest"]], [&DIGESTS[0], &DIGESTS[1]]);
    assert_eq!(tree.sh("git diff --numstat | cut -f1,2"), "2\t2\n2\t2");
    tree.pkg("rollback totals --to dev").ok();
    assert_eq!(tree.sh("git status --short"), "");
}

#[test]
fn bad_input_is_named_and_writes_nothing() {
    let tree = Tree::new("requireDigest: true, requireRunIn: dev");
    tree.pkg("promote sales/totals 1.0.0 --to dev").ok();
    tree.sh("rm -r gitops/envs/prod; ln -s ~ gitops/envs/dev/cells/c0/apps/linked; git add .; git commit -qm one");
    let cases: &[(&str, i32, &[&str])] = &[
        ("promote totals 1.0.0 --to prd", 2, &["unknown environment", "did you mean \"prod\""]),
        ("promote totals 1.0.0 --to dev --cell c1", 2, &["unknown cell"]),
        ("promote totals 1.0.0 --to dev --dir ..", 2, &["has no gitops/environments.yaml"]),
        ("promote ../totals 1.0.0 --to dev", 2, &["NAMESPACE/NAME"]),
        ("promote linked 1.0.0 --to dev", 1, &["is a link"]),
        ("promote totals --to dev", 2, &["specify what to promote"]),
        ("promote totals --from prod --to dev", 2, &["does not come before"]),
        ("promote totals 2.0.0 --to dev --forge gitea", 2, &["--pr"]),
        ("promote totals 2.0.0 --to dev --apply", 2, &["dev has no context"]),
        ("promote hr/totals 1.0.0 --to dev", 5, &["a different package"]),
        ("promote totals 9.0.0 --to dev", 5, &["gate \"digest\"", "has no 9.0.0"]),
        (&format!("promote totals 2.0.0 --digest {} --to dev", DIGESTS[2]), 5, &["is totals 3.0.0"]),
        ("promote sales/totals 1.0.0 --to prod", 5, &["requireDigest"]),
        (
            "promote totals --from dev --to prod",
            5,
            &["gate \"run\"", "cannot verify a run", "gate \"stores\"", "warehouse"],
        ),
        ("export --env dev --revision main", 2, &["no effect"]),
        (&format!("export --env dev --format argocd --repo https://{CANARY}@h/r"), 2, &["contains credentials"]),
    ];
    for (line, code, words) in cases {
        tree.pkg(line).fails(*code, words);
    }
    assert_eq!(tree.sh("git status --short"), "");
}

#[test]
fn a_signature_is_required_or_warned_of_and_a_failed_lookup_is_no_refusal() {
    let (tree, digest) = (Tree::new(""), push("signed", "1.0.0"));
    let proxy = HttpProxy::start(&Registry::shared(Kind::Referrers).url());
    let set =
        |mode| tree.policy(&(proxy.host() + "/promotion"), &format!("signatures: {{mode: {mode}, keys: [ours.pub]}}"));
    let sign = |key: rcgen::KeyPair| {
        tree.write("../key", &key.serialize_pem());
        tree.pkg(&format!("sign {}/sales/signed@{digest} --key ../key", registry())).ok();
    };
    let (line, ours) = ("promote sales/signed 1.0.0 --to prod --dry-run", rcgen::KeyPair::generate().unwrap());
    tree.write("gitops/ours.pub", &ours.public_key_pem());
    set("warn");
    tree.pkg(line).fails(0, &["warning: the signature is not verified"]);
    set("require");
    tree.pkg(line).fails(5, &["gate \"signature\""]);
    sign(rcgen::KeyPair::generate().unwrap());
    tree.pkg(line).fails(5, &["gate \"signature\""]);
    sign(ours);
    tree.pkg(line).ok();
    proxy.set(|seen| if seen.path.contains("/referrers/") { Fault::Status(500) } else { Fault::None });
    tree.pkg(line).fails(1, &["500"]);
}

#[tokio::test]
async fn a_moved_tag_is_told_and_only_a_retained_digest_outlives_garbage_collection() {
    let (tree, registry) = (Tree::new(""), Registry::start(Kind::Distribution3).unwrap());
    tree.policy(&registry.prefix(), "");
    let (proxy, mut pushed) = (HttpProxy::start(&registry.url()), Vec::new());
    let latest = format!("{}/totals-image:latest", proxy.host());
    for (version, flag) in [("1.0.0", "--retain"), ("2.0.0", ""), ("3.0.0", ""), ("4.0.0", "")] {
        image(&registry, &latest, version).await;
        pushed.push(Source::batch("totals", version, &latest).push(bko(), &registry.prefix(), &[]));
        tree.sh(&format!(
            "bko-install pkg promote sales/totals {version} --to dev {flag}; git add .; git commit -qm next"
        ));
    }
    image(&registry, &latest, "next").await;
    proxy.set(|seen| if seen.method == "PUT" { Fault::Status(403) } else { Fault::None });
    tree.pkg("promote totals 4.0.0 --to dev --retain").fails(0, &["warning: the image", "is not retained"]);
    proxy.clear();

    let last = format!("{}@{}", pushed[3].repository, pushed[3].digest);
    run(program("oras").args(["tag", "--plain-http", &last, "1.0.0", "2.0.0", "3.0.0"])).ok();
    let both = [&*pushed[2].digest, &pushed[3].digest];
    tree.pkg(&format!("promote sales/totals --digest {} --to prod", both[0])).fails(5, &both);
    tree.pkg("rollback totals --to dev --retain").fails(0, &both);
    tree.pkg("promote totals 3.0.0 --to dev").fails(5, &both);

    registry.collect_garbage().unwrap();
    tree.pkg("promote totals --from dev --to prod").ok();
    assert!(tree.read(PROD).contains(both[0]));
    tree.pkg("rollback totals 2.0.0 --to dev").fails(5, &["gate \"digest\"", &pushed[1].digest]);
    tree.pkg("rollback totals 4.0.0 --to dev --retain").fails(5, &["gate \"digest\"", "totals-image@"]);
    tree.pkg("rollback totals 1.0.0 --to dev --retain").ok();
    assert!(tree.read(DEV).contains(&pushed[0].digest));
}

#[test]
fn an_export_refuses_values_that_are_not_rendered() {
    let tree = Tree::new("requireDigest: true");
    for path in [DEV, PROD] {
        tree.write(path, "appVersion: 1.10\nreplicas: 2\ntimeuot: 1h\n");
    }
    tree.pkg("export --env prod --render").fails(2, &["has no digest"]);
    tree.pkg("export --env dev").fails(2, &["packagedeployment.yaml: is out of date"]);
    let printed = tree.pkg("export --env dev --render").fails(0, &["values.yaml:3", "did you mean \"timeout\""]).stdout;
    assert!(
        ["kind: \"Store\"", "replicas: 2", "version: \"1.10\""].iter().all(|line| printed.contains(line)),
        "{printed}"
    );
    assert_eq!(tree.pkg("export --env dev").ok().stdout, printed);
}

#[test]
fn the_commands_of_the_guide_work() {
    let digests = ["1.0.0", "1.1.0"].map(|version| push("order-totals", version));
    let tree = Tree::empty("ada");
    tree.sh("git init -q; git commit -q --allow-empty -m begin");
    tree.serve("guide");
    let guide =
        include_str!("../../../../docs/delivery/promotion.md").replace("registry.example.com/data", &registry());
    for block in guide.split("```sh\n").skip(1) {
        tree.sh(block.split("```").next().unwrap());
    }
    let values = |path: &str| tree.sh(&format!("git show origin/main:{}", path.replace("totals", "order-totals")));
    assert!(values(DEV).contains(&digests[1]) && values(PROD).contains(&digests[0]));
}

#[test]
fn a_registry_without_a_host_is_not_taken_for_docker_hub() {
    let tree = Tree::new("");
    tree.pkg("init new --mode semantic").ok();
    for registry in ["harbor/data", &format!("https://ada:{CANARY}@r.io")] {
        for verb in ["push", "build --layout out"] {
            tree.pkg(&format!("{verb} new --registry {registry}")).fails(2, &["DK_REGISTRY: expected HOST"]);
        }
        tree.policy(registry, "");
        tree.pkg("promote sales/totals 1.0.0 --to dev").fails(2, &["environments.yaml:2", "registry: expected"]);
    }
    tree.pkg(&format!("inspect ada:{CANARY}@r.io")).fails(2, &["neither"]);
}

#[test]
fn a_copy_does_not_pass_for_the_package_of_another_namespace() {
    let tree = Tree::new("");
    tree.pkg(&format!("copy {0}/sales/totals:1.0.0 {0}/payroll/totals", registry())).ok();
    tree.pkg("promote payroll/totals 1.0.0 --to dev").fails(5, &["is sales/totals, not payroll/totals"]);
}

#[test]
fn a_malformed_store_and_an_object_without_values_are_faults() {
    let (tree, promote) = (Tree::new(""), "promote sales/totals 1.0.0 --to dev");
    let write = |kind: &str, spec: &str| {
        let text = format!("{HEAD}kind: {kind}\nmetadata: {{name: more}}\nspec: {{{spec}}}\n");
        tree.write(&format!("gitops/envs/dev/cells/c0/stores/{kind}.yaml"), &text);
    };
    for (field, said) in [("connection: {port: [1]}", "port: expected a string"), ("prob: tcp", "prob: unknown field")]
    {
        write("Store", &format!("connector: postgres, {field}"));
        for line in [promote, "export --env dev"] {
            tree.pkg(line).fails(2, &["Store.yaml:4", said]);
        }
    }
    write("Store", "connector: postgres, secrets: {}, connection: null");
    write("DataSet", "store: more, table: t, schema: [{name: a, type: int, pii: false}]");
    tree.pkg(promote).ok();
    tree.sh(&format!("rm {DEV}"));
    tree.pkg("export --env dev").fails(2, &[DEV, "delete its folder"]);
}
