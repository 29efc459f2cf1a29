#![expect(clippy::disallowed_methods, reason = "makes a source")]

use std::path::Path;
use std::process::Command;

use bko_apps_core::static_site::plan;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::*;
use crate::tree::symlink;

const VITE: (&str, &str) =
    ("package.json", r#"{"scripts": {"build": "vite build"}, "devDependencies": {"vite": "7"}}"#);

/// A text that begins with `-> ` is the target of a link.
fn source(files: &[(&str, &str)]) -> TempDir {
    let root = tempfile::tempdir().unwrap();
    for (name, text) in files {
        let path = root.path().join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        match text.strip_prefix("-> ") {
            Some(target) => symlink(target, path).unwrap(),
            None => std::fs::write(path, text).unwrap(),
        }
    }
    root
}

fn generated(files: &[(&str, &str)], app: &str, settings: &Value) -> Result<String, BuildFailure> {
    let root = source(files);
    let tree = Tree::open(root.path(), "").unwrap().with_app(app).unwrap();
    let settings = bko_base::json::from_value(settings).unwrap();
    let order = Order { settings, revision: Some("0a1b".into()), ..Order::default() };
    dockerfile(&order, &with_files(&tree, |files| plan(&order.settings, files)).unwrap(), &tree.own(""))
}

/// The files that `collect.sh` publishes with these arguments, or its error.
fn published(files: &[(&str, &str)], arguments: &[&str]) -> Result<String, String> {
    published_with_log(files, arguments).map(|(names, _)| names)
}

fn published_with_log(files: &[(&str, &str)], arguments: &[&str]) -> Result<(String, String), String> {
    let (root, out) = (source(files), tempfile::tempdir().unwrap());
    let (root, target) = (root.path().canonicalize().unwrap(), out.path().join("site"));
    let mut collect = Command::new("sh");
    collect.args(["-c", COLLECT, "collect.sh"]).args([&root, &target]).args(arguments).current_dir(&root);
    let output = collect.output().unwrap();
    if !output.status.success() {
        return Err(String::from_utf8(output.stderr).unwrap());
    }
    let listed = Command::new("find").args([".", "!", "-type", "d"]).current_dir(target).output().unwrap();
    let listed = String::from_utf8(listed.stdout).unwrap();
    let names = Vec::from_iter(BTreeSet::from_iter(listed.lines().map(|line| &line[2..]))).join(" ");
    Ok((names, String::from_utf8(output.stdout).unwrap()))
}

fn empty_files(names: &str) -> Vec<(&str, &str)> {
    names.split_whitespace().map(|name| (name, "")).collect()
}

#[test]
fn dependencies_are_installed_before_the_source_and_the_commit_are_seen() {
    let settings = json!({"env": [{"name": "VITE_API", "value": "/api"}], "secrets": ["NPM_TOKEN"]});
    let text = generated(&[VITE, ("package-lock.json", "")], "", &settings).unwrap();
    let steps =
        ["ARG VITE_API", "COPY ./package.json* ./package-lock.json* ./", "env=NPM_TOKEN", "npm ci", "COPY . /src"];
    let later = ["ARG REVISION", NONCE, "npm run build", "index.html first dist build", " AS image", "USER 101:101"];
    let places = Vec::from_iter(steps.iter().chain(&later).map(|step| text.find(step)));
    assert!(places[0].is_some() && places.is_sorted(), "{places:?}\n{text}");
}

#[test]
fn an_app_of_a_workspace_is_installed_at_its_root_and_built_in_its_folder() {
    let files = [("package.json", r#"{"workspaces": ["web"]}"#), ("yarn.lock", ""), ("web/package.json", VITE.1)];
    let text = generated(&files, "web", &json!({})).unwrap();
    assert!(text.contains("WORKDIR /src/\nCOPY . /src\nRUN --mount=type=cache"), "{text}");
    assert!(text.contains("WORKDIR /src/web/\nRUN [\"sh\",\"-c\",\"yarn run build\"]\n"), "{text}");
}

#[test]
fn no_setting_adds_a_line_to_the_dockerfile() {
    let text = generated(&[], "", &json!({"static": {"command": "cat <<END\nUSER 5 \\\nEND"}})).unwrap();
    assert!(text.contains(r#"RUN ["sh","-c","cat <<END\nUSER 5 \\\nEND"]"#), "{text}");
    for settings in [json!({"builder": "node\nUSER 5"}), json!({"env": [{"name": "A\nUSER 5"}]})] {
        assert!(generated(&[VITE], "", &settings).is_err(), "{settings}");
    }
}

#[test]
#[ignore = "needs find and sed; run make test"]
fn private_files_are_not_published_under_any_name() {
    let mut files = vec![
        ("index.html", ""),
        (".well-known/security.txt", ""),
        (".well-known/.hidden", ""),
        ("-a b/$c*.txt", ""),
        ("blog/.env.local", ""),
        (".git/config", ""),
        ("node_modules/own/index.js", ""),
        ("api/keys.php", ""),
        ("home.html", "-> index.html"),
        ("env.txt", "-> blog/.env.local"),
        ("chain.txt", "-> env.txt"),
        ("git", "-> .git"),
        ("settings.txt", "-> shpyrd.yaml"),
        ("above", "-> .."),
        ("blog/again", "-> ."),
        ("loop", "-> loop"),
    ];
    files.extend(bko_apps_core::settings_file::NAMES.map(|name| (name, "")));
    let want = "-a b/$c*.txt .well-known/security.txt home.html index.html";
    assert_eq!(published(&files, &["", "first", "public", "."]).as_deref(), Ok(want));
}

#[test]
#[ignore = "needs find and sed; run make test"]
fn the_apps_own_folder_gives_only_the_types_of_the_web_unless_it_is_named() {
    let web = ".well-known/token Logo.PNG app.js.gz cv.pdf data/a.json get.tar.gz index.html robots.txt";
    let others = "Dockerfile.prod api/app.py db.sqlite docker-compose.yml dump.sql dump.sql.gz package.json server.ts \
                  service-account.json terraform.tfstate tool.sh";
    let mut files = [empty_files(web), empty_files(others), vec![("rows.txt", "-> dump.sql")]].concat();
    let (names, log) = published_with_log(&files, &["", "first", "public", "."]).unwrap();
    assert_eq!((names.as_str(), log.matches("warning: ").count()), (web, 1), "{log}");
    assert!(["`build.static.folder: .`", "api/app.py, ", " and 2 more\n"].iter().all(|it| log.contains(it)), "{log}");

    let (names, log) = published_with_log(&files, &["", "named", "."]).unwrap();
    assert_eq!((names.split(' ').count(), log.as_str()), (files.len(), "serving the folder .\n"));
    files.push(("public", "-> ."));
    assert_eq!(published(&files, &["", "first", "public", "."]).as_deref(), Ok(web));
    let public = empty_files("public/db.sqlite public/index.html");
    assert_eq!(published(&public, &["", "first", "public", "."]).as_deref(), Ok("db.sqlite index.html"));
}

#[test]
#[ignore = "needs find and sed; run make test"]
fn no_folder_gives_php_or_keys_or_env_files() {
    let public = "env.js id_rsa.pub index.html index.php.html process.env/index.html public.pem";
    let private = "config.PHP config.php.bak config.php~ a.php5 a.phtml id_rsa a/id_ed25519 privkey.pem tls.KEY \
                   tls.key.old a.p12 prod.env prod.env.bak env.local";
    let files = [empty_files(public), empty_files(private), vec![("key.txt", "-> id_rsa")]].concat();
    let (names, log) = published_with_log(&files, &["", "named", "."]).unwrap();
    assert_eq!(names, public);
    assert!(log.contains("are never published: ") && log.contains(" and 5 more\n"), "{log}");
}

#[test]
#[ignore = "needs find and sed; run make test"]
fn the_folder_may_be_hidden_but_no_link_may_lead_to_a_hidden_one() {
    let files = [(".output/public/index.html", ""), (".output/public/art", "-> ../../art"), ("art/a.png", "")];
    assert_eq!(published(&files, &["", "named", ".output/public"]).as_deref(), Ok("art/a.png index.html"));
    let linked = [&files[..], &[("public", "-> .output/public")]].concat();
    for (arguments, want) in [
        (["", "first", "public"], "public is a link"),
        (["", "first", "art"], "no index.html in any of these folders: art"),
        (["", "named", "dist"], "there is no folder dist"),
        (["app.html", "named", "art"], "the fallback page app.html is not in art"),
    ] {
        let error = published(&linked, &arguments).unwrap_err();
        assert!(error.contains(want), "{error}");
    }
}

#[test]
fn a_build_tool_gets_no_link_to_a_private_file() {
    let root = source(&[
        (".env", "-> .env.production"),
        (".vitepress/public/logo.svg", "-> ../logo.svg"),
        ("public/logo.svg", "-> ../art/logo.svg"),
        ("public/[env].txt", "-> ../.env"),
        ("public/git", "-> ../.git"),
        ("public/outside", "-> ../../other"),
    ]);
    let found = links::to_private_files(root.path()).unwrap();
    assert_eq!(found, ["public/[env].txt", "public/git", "public/outside"].map(Path::new));
    assert_eq!(links::pattern(&found[0]), "public/?env?.txt");
}

#[test]
fn a_build_tool_gets_no_link_to_a_key_or_an_env_file() {
    let private = "id_rsa privkey.pem tls.KEY tls.key.old a.p12 prod.env env.local config.php5 service-account.json";
    for (names, is_left_out) in [(private, true), ("id_rsa.pub public.pem env.js index.php.html logo.svg", false)] {
        for name in names.split(' ') {
            let root = source(&[(name, ""), ("public/a.txt", &format!("-> ../{name}"))]);
            assert_eq!(links::to_private_files(root.path()).unwrap().len(), usize::from(is_left_out), "{name}");
        }
    }
    let root = source(&[
        (".git/config", ""),
        ("config/values", ""),
        (".env", "-> config/values"),
        ("dev.pem", "-> config/values"),
        ("public/chain.txt", "-> ../.env"),
        ("public/folder.key", "-> ../.git"),
    ]);
    let found = links::to_private_files(root.path()).unwrap();
    assert_eq!(found, ["public/chain.txt", "public/folder.key"].map(Path::new));
}
