//! What a build writes, that it always writes the same, and that the packages of `dk` can be read.

use std::collections::BTreeSet;

use serde_json::json;

use super::{pkg, shell};
use bko_testkit::desk::{HEAD, Source};

const CLONES: &str = r#"
cp -r "$REPOSITORY/examples/package" origin; cd origin; chmod +x run.sh
git init -q; git add .; GIT_COMMITTER_DATE='1700000000 +0200' git -c user.name=a -c user.email=a@b commit -qm a
commit=$(git rev-parse HEAD); cd ..
git clone -q origin first
(umask 077; git clone -q origin other/second; cd other/second; git checkout -qb other; git tag v9; touch -d 2001-01-01 * */*)
mkdir archive; git -C origin archive HEAD | tar -xC archive
build() { bko-install pkg build --registry registry.test --layout "$(mktemp -dp .)" "$@"; }
build first --git-stamp
build other/second --git-stamp
SOURCE_DATE_EPOCH=1700000000 build archive --revision "$commit"
build first
build archive
cd other
if [ "$(id -u)" = 0 ]; then chmod 755 ..; chown -R 4242:4242 .; as='setpriv --reuid 4242 --regid 4242 --clear-groups'; fi
TZ=Asia/Tokyo USER=other ${as:-} /proc/self/fd/3 pkg build second --registry registry.test --layout out 3<"$BKO"
"#;

#[test]
fn clones_and_the_archive_of_a_commit_give_one_digest() {
    let folder = tempfile::tempdir_in("/tmp").unwrap();
    let printed = shell(folder.path(), CLONES);
    let digests: Vec<_> = printed.lines().collect();
    assert_eq!(digests, [[digests[0]; 3], [digests[3]; 3]].concat());
    assert_ne!(digests[0], digests[3]);
    std::fs::write(folder.path().join("first/new"), "").unwrap();
    pkg(folder.path(), "build first --git-stamp --layout out").fails(2, &["clean folder", "new"]);
    shell(folder.path(), "echo new >first/.git/info/exclude");
    pkg(folder.path(), "build first --git-stamp --layout out").fails(2, &["what Git tracks", "new"]);
}

#[test]
fn files_that_git_ignores_are_refused_until_dkignore_decides() {
    let source = Source::new("a", "1.0.0");
    source.write(".gitignore", "*.local\n").write(".dkignore", "skipped.local\n");
    for path in ["skipped.local", "tracked.local", "untracked"] {
        source.write(path, "x");
    }
    let build = || pkg(source.path(), "build --layout out");
    let before = build().ok().stdout;
    shell(source.path(), "git init -q; git add -f tracked.local");
    assert_eq!(build().ok().stdout, before);

    source.write("conf/login.local", "x");
    build().fails(2, &["Git ignores: \"conf/login.local\"\n", ".dkignore"]);
    pkg(source.path(), "push --registry 127.0.0.1:1").fails(2, &["Git ignores: \"conf/login.local\""]);
    let without_git = r#"! PATH= "$BKO" pkg build --layout out 2>&1"#;
    assert!(shell(source.path(), without_git).contains("\"conf/login.local\""));
    for (line, is_packed) in [("conf/login.local", false), ("!conf/login.local", true), ("!conf/", true)] {
        source.write(".dkignore", format!("skipped.local\n{line}\n"));
        build().ok();
        let layers = shell(source.path(), "for blob in out/blobs/sha256/*; do tar -tf $blob 2>/dev/null || :; done");
        assert_eq!(layers.contains("conf/login.local"), is_packed, "{line}: {layers}");
    }
    source.write(".dkignore", "skipped.local\nconf/*\n!conf/log*\n");
    build().fails(2, &["Git ignores: \"conf/login.local\"\n"]);
    source.write(".dkignore", "skipped.local\nconf/*\n!conf/login.local\n");
    build().ok();

    source.write("nested/.gitignore", "customers.csv\n").write("nested/customers.csv", "x");
    shell(source.path(), "git -C nested init -q");
    build().fails(2, &["Git ignores: \"nested/customers.csv\"\n"]);
    source.write(".gitignore", "*\n");
    build().fails(2, &["\"untracked\""]);
    source.write(".dkignore", "!*\n");
    build().ok();
}

fn recorded(name: &str) -> tempfile::TempDir {
    let folder = tempfile::tempdir().unwrap();
    let unpack = format!("mkdir $part; tar -xf \"$REPOSITORY/tests/vectors/packages/{name}-$part.tar.gz\" -C $part");
    shell(folder.path(), &format!("for part in source layout; do {unpack}; done"));
    folder
}

/// If the snapshot changes, as it may with a new compressor, users can no longer repeat the push of a version.
#[test]
fn the_bytes_of_a_package_are_fixed() {
    let folder = recorded("invoice-rollup");
    let script = r#"seq 50000 >source/numbers
        digest=$(bko-install pkg build source --layout out --image "registry.test/a:1@sha256:$(printf %064d 0)")
        bko-install pkg inspect out; cd out/blobs/sha256; echo; cat "${digest#*:}"; echo
        for layer in $(grep -oE '[0-9a-f]{64}' "${digest#*:}" | tail -2); do echo; tar --utc -tvf "$layer"; done"#;
    insta::assert_snapshot!("bytes", shell(folder.path(), script));
}

#[test]
fn packages_of_dk_are_read_as_ours_are() {
    for (name, stores) in [("order-totals", vec!["warehouse"]), ("invoice-rollup", vec!["events-ch", "ledger-db"])] {
        let folder = recorded(name);
        pkg(folder.path(), "build source --registry registry.test --layout ours").fails(0, &["not pinned"]);
        let open = |name| bko_delivery::package::layout::Layout::open(&folder.path().join(name)).unwrap();
        let [ours, theirs] = ["ours", "layout"].map(|name| open(name).package().unwrap());
        assert_eq!(
            (&ours.transform, &ours.datasets, &ours.connectors),
            (&theirs.transform, &theirs.datasets, &theirs.connectors)
        );
        assert_eq!(ours.migrations.len(), theirs.migrations.len());
        assert_eq!(ours.migrations.last().unwrap().engine.as_deref(), Some("postgres"));
        assert_eq!(
            theirs.stores().iter().map(|(_, store)| store.as_str()).collect::<BTreeSet<_>>(),
            BTreeSet::from_iter(stores)
        );
        shell(
            folder.path(),
            "bko-install pkg pull layout out; diff -r out/dataset source/dataset; cmp out/dk.yaml source/dk.yaml",
        );
        pkg(folder.path(), "push layout --registry registry.test").fails(2, &["not pinned"]);
    }
}

#[test]
fn what_is_left_out_changes_nothing_and_a_layout_replaces_only_a_layout() {
    let source = Source::new("a", "1.0.0");
    source.write(".dkignore", "*.log\n!kept.log\ndata/\n");
    let build = || pkg(source.path(), "build --layout out").ok().stdout;
    let first = build();
    for path in
        ["a/b.log", "data/server.key", "a/node_modules/b", ".venv/a", "semantic/.env.local", "dk.yaml~", "store/a"]
    {
        source.write(path, "x");
    }
    assert_eq!(build(), first);
    source.write("kept.log", "x");
    assert_ne!(build(), first);
    assert_eq!(source.path().join("out/blobs/sha256").read_dir().unwrap().count(), 4);
    pkg(source.path(), "build --layout dataset").fails(2, &["neither empty"]);
    pkg(source.path(), "build --layout out --image a").fails(2, &["no effect"]);
}

#[test]
fn cloudquery_runs_the_plugin_of_its_connector() {
    let source = Source::batch("a", "1.0.0", "");
    shell(source.path(), "sed -i s/generic-go/cloudquery/ dk.yaml");
    pkg(source.path(), "lint").fails(0, &["warning", "has a plugin"]);
    pkg(source.path(), "push --registry 127.0.0.1:1").fails(2, &["has no image", "--image"]);
    let plugin = format!("registry.test:5000/source@sha256:{:064}", 0);
    let spec = json!({"type": "postgres", "plugin": {"source": plugin, "destination": "registry.test/other:1"}});
    source.write("connector/a.yaml", format!("{HEAD}kind: Connector\nmetadata: {{name: postgres}}\nspec: {spec}"));
    assert_eq!(pkg(source.path(), "build --layout out -o json").ok().json()["image"], plugin);
}
