//! Repositories, clones, tokens and arguments as teams have them.

use bko_forge::Kind;
use bko_forge::address::Address;

use super::tree::{CANARY, DEV, DIGESTS, PROD, Tree, push, registry};
use bko_testkit::desk::{Source, bko};

#[test]
fn without_main_the_default_branch_is_taken() {
    let tree = Tree::new("requireRunIn: dev, evidence: git");
    let onwards = "promote totals --from dev --to prod";
    tree.sh("git branch -m master; bko-install pkg promote sales/totals 1.0.0 --to dev; git add .; git commit -qm 1");
    tree.pkg(&format!("{onwards} --dry-run")).ok();

    // The remote's HEAD names a branch that was never pushed.
    tree.sh("git init -q --bare ../remote; git remote add origin ../remote; git push -q origin master");
    assert!(tree.pkg("promote totals 2.0.0 --to dev --git").ok().stdout.contains("pushed to master"));
    tree.pkg(&format!("{onwards} --dry-run")).ok();
    tree.pkg(&format!("{onwards} --git --branch main")).fails(1, &["refs/heads/main", "--branch"]);
    tree.pkg(&format!("{onwards} --branch main")).fails(5, &["gate \"run\"", "--branch"]);

    tree.sh("git push -q origin master:trunk; git -C ../remote symbolic-ref HEAD refs/heads/trunk");
    assert!(tree.pkg(&format!("{onwards} --git")).ok().stdout.contains("pushed to trunk"));
    tree.sh("git push -q origin master:main");
    assert!(tree.pkg(&format!("{onwards} --git")).ok().stdout.contains("pushed to main"));
}

#[test]
fn the_reference_that_push_prints_is_promoted_and_rolled_back_to() {
    let (tree, registry) = (Tree::new("requireDigest: true"), registry());
    let [first, second] = [1, 2].map(|major| format!("{registry}/sales/totals:{major}.0.0@{}", DIGESTS[major - 1]));
    tree.pkg("promote totals 1.0.0 --to dev").fails(5, &["gate \"digest\"", "NAMESPACE/totals"]);
    for reference in [&first, &second] {
        tree.pkg(&format!("promote {reference} --to prod"))
            .fails(0, &["Flux or Argo CD", "`bko-install pkg export --env prod | kubectl apply -f -`"]);
        tree.sh("git add .; git commit -qm promote");
    }
    assert_eq!(tree.pkg(&format!("promote {second} 2.0.0 --to prod")).ok().stderr, "");
    tree.pkg(&format!("rollback {first} --to prod")).fails(0, &["a Job of 2.0.0 is not retried", "pkg status"]);
    assert!(tree.read(PROD).contains(&DIGESTS[0]));
    assert!(tree.read(&PROD.replace("values", "packagedeployment")).contains("namespace: \"sales\""));

    tree.pkg(&format!("promote {first} 2.0.0 --to dev")).fails(2, &["VERSION is 2.0.0", "has 1.0.0"]);
    tree.pkg(&format!("promote {first} --digest {} --to dev", DIGESTS[1])).fails(2, &["--digest", &DIGESTS[0]]);
    tree.pkg(&format!("promote {first} --from dev --to prod")).fails(2, &["--from"]);
    tree.pkg(&format!("promote {registry}-other/sales/totals:1.0.0 --to dev")).fails(2, &["not in any registry"]);
    tree.pkg(&format!("promote {registry}/totals:1.0.0 --to prod")).fails(5, &["a different package than totals"]);

    let built = Source::new("built", "1.0.0+7").push(bko(), &registry, &["--standard-types"]);
    assert!(tree.pkg(&format!("promote {} --to dev", built.reference)).ok().stdout.contains("1.0.0+7"));
}

#[tokio::test]
async fn values_on_which_the_controller_would_stall_are_refused() {
    let (tree, image) = (Tree::new(""), format!("{}/stalling:1", registry()));
    let registries = bko_testkit::registries::Registry::shared(bko_testkit::registries::Kind::Referrers);
    crate::packages::package::image(registries, &image, "stalling").await;
    Source::batch("stalling", "1.0.0", &image).push(bko(), &registry(), &[]);
    let values = DEV.replace("totals", "stalling");
    for (line, want) in [
        ("mode: streaming", "values.yaml:2: mode is \"streaming\", but the package's dk.yaml says \"batch\""),
        ("schedule: {suspend: true}", "values.yaml:2: schedule.suspend needs a cron expression"),
    ] {
        tree.write(&values, &format!("# ours\n{line}\n"));
        tree.pkg("promote sales/stalling 1.0.0 --to dev").fails(2, &[want]);
        assert!(!tree.read(&values).contains("digest"));
    }
}

#[test]
fn files_in_utf16_are_read_from_the_folder_and_from_git() {
    let tree = Tree::new("");
    let save = |bytes: Vec<u8>| {
        std::fs::write(tree.root.join(DEV), bytes).unwrap();
        tree.sh("git add .; git commit -qm save; git push -q");
    };
    tree.write(DEV, "");
    tree.serve("encodings");
    save(b"# ours\n# caf\xe9\n".to_vec());
    for flag in ["--dry-run", "--git"] {
        tree.pkg(&format!("promote sales/totals 1.0.0 --to dev {flag}")).fails(2, &["values.yaml:2: ", "UTF-8"]);
    }
    save("\u{feff}# café\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect());
    for flag in ["--dry-run", "--git"] {
        tree.pkg(&format!("promote sales/totals 1.0.0 --to dev {flag}")).ok();
    }
    assert!(tree.read(DEV).starts_with("\u{feff}# café\r\nappVersion: 1.0.0\r\n"), "{}", tree.read(DEV));
}

fn propose(tree: &Tree, token: &str, package: &str) -> bko_testkit::desk::Outcome {
    tree.script(&format!("GITHUB_TOKEN={CANARY}{token} bko-install pkg promote {package} --to dev --pr --forge github"))
}

#[test]
fn the_token_of_actions_opens_a_request_without_its_labels() {
    let tree = Tree::new("");
    tree.serve("github-actions");
    push("unlabelled", "1.0.0");
    propose(&tree, "-actions", "sales/unlabelled 1.0.0").fails(1, &["Allow GitHub Actions to create"]);
    for _ in 0..2 {
        let opened = propose(&tree, "-pulls", "sales/unlabelled 1.0.0");
        assert!(opened.fails(0, &["warning", "cannot be labelled", "Issues: write"]).stdout.contains("proposed in"));
    }
}

#[test]
#[ignore = "make test-full PART=variants"]
fn in_variants_a_shallow_clone_refreshes_a_request_and_still_spares_a_foreign_commit() {
    let tree = Tree::new("");
    tree.serve("github-shallow");
    propose(&tree, "", "sales/totals 1.0.0").ok();
    let shallow = |commits| {
        tree.sh(&format!("for n in $(seq {commits}); do git commit -q --allow-empty -m $n; done; git push -q"));
        let clone = Tree::empty("ci");
        clone.sh(&format!("git clone -q --depth 1 \"$(git -C {} config remote.origin.url)\" .", tree.root.display()));
        clone
    };
    propose(&shallow(40), "", "sales/totals 2.0.0").fails(0, &["replaces", "1.0.0"]);

    let branch = tree.sh("git ls-remote -q --heads | grep -o 'promote/.*'");
    tree.sh(&format!("git fetch -q; git switch -q {branch}; git commit -q --allow-empty -m 'More memory'"));
    tree.sh("git push -q; git switch -q main");
    propose(&shallow(1), "", "sales/totals 3.0.0")
        .fails(5, &["would be lost if the pull request were updated: More memory"]);
}

/// See <https://github.com/actions/actions-sync/issues/164>.
#[test]
fn an_enterprise_at_ghe_com_has_its_api_at_a_host_of_its_own() {
    for remote in ["https://acme.ghe.com/a/b.git", "acme@acme.ghe.com:a/b.git"] {
        let address = Address::of_remote(remote).unwrap();
        assert_eq!((address.kind(), &*address.api(Kind::GitHub)), (Some(Kind::GitHub), "https://api.acme.ghe.com"));
    }
    assert_eq!(Address::of_remote("https://acme.ghe.com.test/a/b").unwrap().kind(), None);
}
