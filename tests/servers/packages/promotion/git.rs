//! `--git` against a bare repository behind `git http-backend`.

use super::tree::{CANARY, DEV, DIGESTS, PROD, Tree, push};

#[test]
fn a_promotion_is_one_commit_of_its_user_and_leaves_the_clone_as_it_was() {
    let tree = Tree::new("");
    tree.sh("mkdir data; git mv gitops data; git commit -qm move");
    tree.serve("plain");
    tree.sh("git switch -qc work; git commit -q --allow-empty -m private; touch notes");
    let (line, state) =
        ("promote sales/totals 1.0.0 --to dev --git --dir data", "git status -sb; git log; git ls-remote -q");
    let before = tree.sh(state);

    assert!(tree.pkg(&format!("{line} --dry-run")).ok().stdout.contains("+appVersion: 1.0.0"));
    tree.hook("pre-commit", "echo not today; exit 1");
    tree.pkg(line).fails(1, &["git commit failed", "not today"]);
    tree.hook("pre-commit", "kill -TERM $(cut -d' ' -f4 /proc/$PPID/stat); exit 1");
    assert_ne!(tree.pkg(line).code, 0);
    assert_eq!(tree.sh(state), before);

    tree.sh("git add notes");
    tree.pkg(line).fails(5, &["dirty", "notes"]);
    tree.sh("git reset -q; ssh-keygen -q -t ed25519 -N '' -f ~/key; git config user.signingKey ~/key");
    tree.sh("git config gpg.format ssh; git config commit.gpgSign true");
    tree.pkg(line).ok();
    assert!(tree.pkg(line).ok().stdout.contains("unchanged"));
    let log = tree.sh("git log --format='%an: %s' origin/main");
    assert_eq!(log, "ada: Promote totals to dev/c0 at version 1.0.0\nada: move\nada: begin");
    assert!(tree.sh("git cat-file commit origin/main").contains("BEGIN SSH SIGNATURE"));
    assert_eq!(tree.sh("git status -sb"), "## work\n?? notes");

    tree.sh(&format!("git remote set-url origin http://{CANARY}@127.0.0.1:1/gone.git"));
    tree.pkg(line).fails(1, &["git fetch failed"]);
}

#[test]
fn a_lost_race_is_repeated_unless_it_was_about_the_same_package() {
    let tree = Tree::new("");
    tree.serve("race");
    let bob = tree.cloned_by("bob");
    push("other", "1.0.0");
    // Before the commit, Git itself sees that it is behind. After the push has begun, only the server does.
    tree.overtaken_by(&bob, "pre-push", "promote sales/other 1.0.0 --to dev --git");
    tree.pkg("promote sales/totals 1.0.0 --to dev --git").fails(0, &["trying again"]);
    tree.overtaken_by(&bob, "pre-commit", "promote totals 2.0.0 --to dev --git");
    tree.pkg("promote totals 3.0.0 --to dev --git")
        .fails(5, &["bob (commit", "changed the package first", &DIGESTS[1]]);
    tree.overtaken_by(&bob, "pre-commit", "promote totals 3.0.0 --to dev --git");
    assert!(tree.pkg("promote totals 3.0.0 --to dev --git").ok().stdout.contains("unchanged"));
    assert_eq!(tree.sh("git log --format=%an origin/main"), "bob\nbob\nada\nbob\nada");
}

#[test]
#[ignore = "make test-full PART=variants"]
fn in_variants_promotions_at_once_all_land() {
    let tree = Tree::new("");
    tree.serve("crowded");
    tree.race("bare", 20);
}

#[test]
fn git_is_evidence_only_of_what_was_merged_long_enough_ago() {
    let tree = Tree::new("requireRunIn: dev, minAge: 1h, evidence: git");
    tree.serve("evidence");
    let ago = |hours| format!("GIT_COMMITTER_DATE=\"$(date -R -d '{hours} hours ago')\"");
    let onwards = "promote totals --from dev --to prod --git";
    tree.pkg(onwards).fails(5, &["dev/c0 does not pin a digest"]);
    for (version, hours) in [("1.0.0", 9), ("2.0.0", 6)] {
        tree.sh(&format!("{} bko-install pkg promote sales/totals {version} --to dev --git", ago(hours)));
        tree.pkg(onwards).ok();
    }
    assert_eq!(tree.read(PROD), tree.read(DEV));

    tree.sh(&format!(
        "git switch -qc next; bko-install pkg promote totals 3.0.0 --to dev; {} git commit -qam 3",
        ago(3)
    ));
    tree.pkg("promote totals --from dev --to prod").fails(5, &["gate \"run\"", "not been merged in dev"]);
    tree.sh("git switch -q main; git merge -q --no-ff -m merge next; git push -q");
    tree.pkg(onwards).fails(5, &["gate \"age\"", "minAge is 1h"]);
    tree.pkg("rollback totals 3.0.0 --to prod --git").fails(5, &["no such version"]);

    for digest in [&DIGESTS[1], &DIGESTS[0]] {
        tree.pkg("rollback totals --to dev --git").fails(0, &["no completed run"]);
        assert!(tree.read(DEV).contains(digest));
    }
    tree.pkg("rollback totals --to dev --git").fails(5, &["no such version"]);
}

#[test]
fn a_stale_clone_is_no_evidence() {
    let tree = Tree::new("requireRunIn: dev, minAge: 1h, evidence: git");
    tree.serve("stale");
    let long_ago = "GIT_COMMITTER_DATE=\"$(date -R -d '9 hours ago')\" bko-install pkg promote sales/totals";
    let onwards = "promote totals --from dev --to prod --dry-run";
    tree.sh(&format!("{long_ago} 1.0.0 --to dev --git"));
    tree.pkg(onwards).ok();
    tree.cloned_by("bob").sh(&format!("{long_ago} 2.0.0 --to dev --git"));
    tree.pkg(onwards).fails(5, &["gate \"age\""]);

    for change in [format!("set-url origin http://{CANARY}@127.0.0.1:1/gone.git"), "rename origin upstream".into()] {
        tree.sh(&format!("git remote {change}"));
        tree.pkg(onwards).fails(5, &["gate \"run\"", "cannot verify a run", "git fetch failed"]);
    }
    tree.sh("git remote remove upstream");
    tree.pkg(onwards).ok();
}
