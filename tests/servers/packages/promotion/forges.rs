//! GitHub and GitLab, as stand-ins that hold every request against the vendor's description.

use serde_json::json;

use super::tree::{CANARY, DIGESTS, Tree, server};

#[test]
fn requests_follow_the_openapi_of_github() {
    one_request_stays_open("github", "GITHUB_TOKEN", "Pull requests: write");
}

#[test]
#[ignore = "make test-full PART=variants"]
fn in_variants_requests_follow_the_documentation_of_gitlab() {
    one_request_stays_open("gitlab", "GITLAB_TOKEN", "scope \"api\"");
}

fn one_request_stays_open(forge: &str, variable: &str, right: &str) {
    let tree = Tree::new("");
    tree.serve(forge);
    let line = |version| format!("promote sales/totals {version} --to dev --pr --forge {forge} -o json");
    let promote = |token: &str, version| tree.script(&format!("{variable}={token} bko-install pkg {}", line(version)));
    let state = || tree.script(&format!("curl -sS {}/state", server())).ok().json();
    let writes = || state()["writes"].as_array().unwrap().iter().filter(|write| *write == forge).count();
    let branches = || tree.sh("git ls-remote -q --heads").lines().count();

    promote("", "1.0.0").fails(2, &[variable]);
    promote("expired", "1.0.0").fails(1, &["401", variable]);
    promote(&format!("{CANARY}-read"), "1.0.0").fails(1, &["403", right]);
    assert_eq!(branches(), 1);

    let bob = tree.cloned_by("bob");
    tree.overtaken_by(&bob, "pre-commit", &line("1.0.0"));
    promote(CANARY, "2.0.0").fails(5, &["octocat proposed a promotion first", "dev/c0: 1.0.0"]);
    assert_eq!((branches(), &state()[forge][2]["open"]), (2, &json!(false)));

    tree.overtaken_by(&bob, "pre-commit", &line("3.0.0"));
    promote(CANARY, "2.0.0").fails(5, &["bob proposed a promotion first", "3.0.0"]);

    assert_eq!(promote(CANARY, "2.0.0").fails(0, &["replaces", "bob"]).json()["pullRequest"]["number"], 2);
    let request = &state()[forge][1];
    assert_eq!(request["title"], "Promote totals to dev/c0: 2.0.0");
    assert_eq!(request["labels"], json!(["promotion", "env:dev", "cell:c0", "package:totals"]));
    assert!(request["body"].as_str().unwrap().contains(&DIGESTS[1]), "{request}");

    let before = writes();
    assert_eq!(promote(CANARY, "2.0.0").ok().json()["changed"], false);
    assert_eq!(writes(), before);

    let branch = request["head"].as_str().unwrap();
    bob.sh(&format!("git fetch -q; git switch -qd origin/{branch}; touch smuggled; git add smuggled"));
    bob.sh(&format!("git commit -q --amend --no-edit; git push -qf origin HEAD:{branch}"));
    promote(CANARY, "2.0.0").fails(0, &["replaces"]);
    assert_eq!(bob.sh(&format!("git fetch -q; git ls-tree --name-only origin/{branch}")), "gitops");

    bob.sh(&format!("git switch -q {branch}; git commit -q --allow-empty -m 'More memory'; git push -q"));
    promote(CANARY, "3.0.0").fails(5, &["a commit by bob", "More memory"]);
}
