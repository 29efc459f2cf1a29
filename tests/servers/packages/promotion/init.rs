//! `pkg init-tree`.

use std::sync::LazyLock;

use bko_delivery_core::policy::{FILE, Policy};

use super::tree::{DIGESTS, Tree, registry};
use bko_testkit::desk::{HEAD, Source};

#[test]
fn a_new_tree_takes_the_promotion_that_it_suggests() {
    let (tree, source) = (Tree::empty("ada"), Source::new("totals", "1.0.0"));
    LazyLock::force(&DIGESTS);
    tree.pkg("promote sales/totals 1.0.0 --to dev").fails(2, &["has no gitops/environments.yaml", "pkg init-tree"]);
    let team = "kind: Store\nmetadata: {name: lake, namespace: sales}\nspec: {connector: s3}\n";
    source.write("store/lake.yaml", format!("{HEAD}{team}"));
    let kept = "gitops/envs/prod/cells/east/stores/warehouse.yaml";
    tree.write(kept, "# Mine.\n");
    let flags = format!("--env dev --env prod --cell east --context 'kind #1' --package {}", source.path().display());
    let script = format!("DK_REGISTRY={}/ bko-install pkg init-tree {flags}", registry());
    let said = tree.script(&script).fails(0, &[&format!("kept ./{kept}"), "the context is set only for dev"]).stderr;
    assert_eq!(tree.read(kept), "# Mine.\n");
    let policy = Policy::parse(&tree.read(FILE)).unwrap();
    let read: Vec<_> = policy.environments.iter().map(|it| (&*it.name, it.context.as_deref())).collect();
    assert_eq!(read, [("dev", Some("kind #1")), ("prod", None)]);

    tree.sh(said.lines().find(|line| line.contains("pkg promote")).unwrap());
    let printed = tree.pkg("export --env dev").ok().stdout;
    assert!(printed.contains(&DIGESTS[0]) && printed.matches("namespace: \"dk-east\"").count() == 3, "{printed}");
    tree.script(&script).fails(5, &["environments.yaml\" already exists"]);
}

#[test]
fn bad_options_write_nothing_and_the_defaults_give_one_empty_cell() {
    let tree = Tree::empty("ada");
    for (flags, said) in [
        ("", "--registry"),
        ("--registry https://r.example.com", "expected HOST[/PREFIX]"),
        ("--registry r.example.com --env Dev", "a-z"),
        ("--registry r.example.com --env a --env a", "--env a is given twice"),
        ("--registry r.example.com --package none", "none/dk.yaml"),
    ] {
        tree.pkg(&format!("init-tree new {flags}")).fails(2, &[said]);
    }
    assert_eq!(tree.sh("ls"), "");
    tree.pkg("init-tree new --registry r.example.com").fails(0, &["pkg promote NAMESPACE/NAME VERSION --to dev"]);
    let files = "new/gitops/environments.yaml\nnew/gitops/envs/dev/cells/c0/stores/.gitkeep";
    assert_eq!(tree.sh("find new -type f | sort"), files);
    assert_eq!(tree.pkg("export --env dev --dir new").ok().stderr, "");
}
