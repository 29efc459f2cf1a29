//! Pull requests and branch protection at a real Gitea.

use anyhow::bail;
use bko_testkit::eventually;
use bko_testkit::gitea::{Gitea, USER};
use serde_json::{Value, json};

use super::tree::{DEV, DIGESTS, Tree};

/// Gitea learns of a push, and whether a request can be merged, in the background.
fn until_accepted(method: &str, path: &str, body: Value) -> Value {
    let gitea = Gitea::shared();
    let look = async || match gitea.api(method, path, body.clone()).await? {
        (200..300, answer) => Ok(answer),
        other => bail!("{other:?}"),
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(eventually(&format!("{method} {path}"), look)).unwrap()
}

fn hosted(name: &str) -> Tree {
    let (tree, gitea) = (Tree::new(""), Gitea::shared());
    until_accepted("POST", "user/repos", json!({"name": name, "private": true, "default_branch": "main"}));
    tree.write("../login", &format!("username={USER}\npassword={}\n", gitea.token()));
    tree.sh("git config credential.helper \"!cat $HOME/login #\"");
    tree.publish(&format!("{}/{USER}/{name}.git", gitea.url()));
    until_accepted("GET", &format!("repos/{USER}/{name}/pulls"), Value::Null);
    tree
}

fn token(scope: &str) -> String {
    let made = until_accepted("POST", &format!("users/{USER}/tokens"), json!({"name": scope, "scopes": [scope]}));
    made["sha1"].as_str().unwrap().to_owned()
}

#[test]
fn a_protected_branch_takes_a_promotion_by_one_pull_request() {
    let (tree, repository, all) = (hosted("reviewed"), format!("repos/{USER}/reviewed"), Gitea::shared().token());
    until_accepted("POST", &format!("{repository}/branch_protections"), json!({"rule_name": "main"}));
    tree.pkg("promote sales/totals 1.0.0 --to dev --git").fails(5, &["\"main\" is protected", "--pr"]);

    let promote = |token: &str, version: &str| {
        let line = format!("promote sales/totals {version} --to dev --pr --forge gitea -o json");
        let outcome = tree.script(&format!("GIT_TRACE=$HOME/trace GITEA_TOKEN={token} bko-install pkg {line}"));
        assert!(!format!("{outcome:?}{}{}", tree.read("../trace"), tree.read(".git/config")).contains(token));
        outcome
    };
    promote(&token("read:user"), "1.0.0").fails(1, &["needs the scope \"write:repository\""]);
    promote(&token("write:repository"), "1.0.0").fails(0, &["pulls/1 is open", "needs the scope \"write:issue\""]);
    let commit = promote(all, "2.0.0").ok().json()["commit"].clone();
    assert_eq!(promote(all, "2.0.0").ok().json()["commit"], commit);

    let requests = until_accepted("GET", &format!("{repository}/pulls?state=all"), Value::Null);
    let [request] = &requests.as_array().unwrap()[..] else { panic!("{requests}") };
    assert_eq!(request["title"], "Promote totals to dev/c0: 2.0.0");
    let labels: Vec<_> = request["labels"].as_array().unwrap().iter().map(|label| &label["name"]).collect();
    assert_eq!(labels, ["cell:c0", "env:dev", "package:totals", "promotion"]);

    until_accepted("POST", &format!("{repository}/pulls/1/merge"), json!({"do": "merge", "head_commit_id": commit}));
    tree.sh("git pull -q");
    assert!(tree.read(DEV).contains(&DIGESTS[1]));
    assert_eq!(promote(all, "2.0.0").ok().json()["pullRequest"], Value::Null);
}

#[test]
#[ignore = "make test-full PART=variants"]
fn in_variants_promotions_at_once_all_land() {
    hosted("crowded").race("gitea", 20);
}
