//! On real repositories.
#![expect(clippy::disallowed_methods, reason = "tests write files")]

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::os::unix::fs::{PermissionsExt as _, symlink};

use serde_json::{Value, json};
use tempfile::TempDir;

use super::*;

fn folder(files: &[(&str, &str)]) -> TempDir {
    let root = tempfile::tempdir().unwrap();
    for (name, text) in files {
        std::fs::create_dir_all(root.path().join(name).parent().unwrap()).unwrap();
        std::fs::write(root.path().join(name), text).unwrap();
    }
    root
}

fn run(folder: &Path, args: &[&str]) {
    let settings = ["user.name=a", "user.email=a@example.com", "commit.gpgsign=false", "protocol.file.allow=always"];
    git::answer(folder, &[settings.map(|setting| ["-c", setting]).as_flattened(), args].concat()).unwrap();
}

fn commit(folder: &Path) {
    for args in [&["init"][..], &["add", "."], &["commit", "-m", "The first\n\nIts body."]] {
        run(folder, args);
    }
}

fn committed(folder: &Path) -> Tree {
    Tree::of(folder, Some(&Commit::of(folder).unwrap())).unwrap()
}

/// The content of each file and the target of each link, and what was said.
fn packed(tree: &Tree) -> (BTreeMap<String, String>, String) {
    let said = RefCell::new(String::new());
    let archive = pack(tree, &|line| said.borrow_mut().push_str(line)).unwrap();
    let (mut tar, mut files) = (tar::Archive::new(flate2::read::GzDecoder::new(archive.file)), BTreeMap::new());
    for entry in tar.entries().unwrap().map(Result::unwrap).filter(|entry| !entry.header().entry_type().is_dir()) {
        let name = entry.path().unwrap().display().to_string();
        let link = entry.link_name().unwrap().map(|target| format!("-> {}", target.display()));
        let mark = if entry.header().mode().unwrap() == 0o755 { "*" } else { "" };
        files.insert(name + mark, link.unwrap_or_else(|| io::read_to_string(entry).unwrap()));
    }
    (files, said.take())
}

/// The files that go along, or why none does.
fn selected(mut tree: Tree, spec: Value, builder: Option<&str>) -> String {
    match select(&mut tree, &bko_base::json::from_value(&spec).unwrap(), builder) {
        Ok(_) => Vec::from_iter(packed(&tree).0.into_keys()).join(" "),
        Err(Refusal { reason, message }) => format!("{reason}: {message}"),
    }
}

fn on_disk(root: &TempDir) -> Tree {
    Tree::of(root.path(), None).unwrap()
}

#[test]
fn a_working_tree_is_deterministic_and_without_ignored_files() {
    let one = folder(&[(".gitignore", "*.key"), ("a.key", "1"), ("src/b", "b"), ("a", "a")]);
    let two = folder(&[("a", "a"), ("src/b", "b"), ("a.key", "2"), (".gitignore", "*.key")]);
    std::fs::File::open(two.path().join("a")).unwrap().set_modified(std::time::UNIX_EPOCH).unwrap();
    let hash = |root| pack(&on_disk(root), &|_| {}).unwrap().sha256;
    assert_eq!(hash(&one), hash(&two));
    assert_eq!(Vec::from_iter(packed(&on_disk(&one)).0.into_keys()), [".gitignore", "a", "src/b"]);
    assert!(within(20, &on_disk(&one), &|_| {}).is_err());
}

#[test]
#[ignore = "needs git; run make test"]
fn a_commit_gives_its_folder_as_a_checkout_has_it() {
    let attributes = "Dockerfile export-ignore\nversion export-subst\n*.bat eol=crlf\n*.big filter=twice\n";
    let pointer = format!("version https://git-lfs.github.com/spec/v1\noid sha256:{:064}\nsize 5000\n", 0);
    let long = format!("{}/é \"\n.txt", "d".repeat(120));
    let root = folder(&[
        (".gitattributes", attributes),
        ("web/Dockerfile", "FROM a"),
        ("web/version", "$Format:%H$"),
        ("web/a.bat", "a\n"),
        ("web/data/a.big", "a\n"),
        ("web/model.bin", &pointer),
        ("web/run", ""),
        (&format!("web/{long}"), "b"),
    ]);
    let web = root.path().join("web");
    symlink("/var/www/storage", web.join("storage")).unwrap();
    std::fs::set_permissions(web.join("run"), std::fs::Permissions::from_mode(0o700)).unwrap();
    commit(root.path());
    run(root.path(), &["config", "filter.twice.smudge", "sed p"]);
    assert!(!Commit::is_behind(&web));
    for name in ["Dockerfile", "new"] {
        std::fs::write(web.join(name), "changed").unwrap();
    }
    assert!(Commit::is_behind(&web));
    assert_eq!(Commit::of(&web).unwrap().subject, "The first");
    assert!(!Commit::of(&web).unwrap().author.is_empty());

    let tree = committed(&web);
    assert_eq!(tree.text(Path::new("Dockerfile")).unwrap().unwrap(), "FROM a");
    let (files, said) = packed(&tree);
    let want = json!({
        "Dockerfile": "FROM a", "a.bat": "a\r\n", "data/a.big": "a\na\n", long: "b", "model.bin": pointer, "run*": "",
        "storage": "-> /var/www/storage", "version": "$Format:%H$",
    });
    assert_eq!(json!(files), want);
    assert!(said.contains("warning: model.bin is a Git LFS pointer;"), "{said}");
}

#[test]
#[ignore = "needs git; run make test"]
fn submodules_are_packed_at_their_commit_or_named() {
    let (fonts, theme) = (folder(&[("font", "f")]), folder(&[("theme.css", "old")]));
    let root = folder(&[("Dockerfile", "")]);
    commit(fonts.path());
    for (outer, inner, name) in [(&theme, &fonts, "fonts"), (&root, &theme, "web/theme")] {
        run(outer.path(), &["init"]);
        run(outer.path(), &["submodule", "add", inner.path().to_str().unwrap(), name]);
        commit(outer.path());
    }
    let refusal = "InvalidSource: submodules are not checked out: web/theme/fonts; run `git submodule update";
    assert!(selected(committed(root.path()), json!({}), None).starts_with(refusal));

    run(root.path(), &["submodule", "update", "--init", "--recursive"]);
    std::fs::write(root.path().join("web/theme/theme.css"), "new").unwrap();
    commit(&root.path().join("web/theme"));
    let (files, _) = packed(&committed(&root.path().join("web")));
    assert_eq!((&*files["theme/theme.css"], &*files["theme/fonts/font"]), ("old", "f"));

    run(root.path(), &["submodule", "deinit", "--force", "--all"]);
    assert!(selected(on_disk(&root), json!({}), None).contains("not checked out: web/theme;"));
    let mut tree = committed(root.path());
    assert!(without_absent_submodules(&mut tree).unwrap().contains("not checked out: web/theme;"));
    assert_eq!(selected(tree, json!({}), None), ".gitmodules Dockerfile");
    std::fs::write(root.path().join(".dockerignore"), "web/theme\n.git*").unwrap();
    assert_eq!(selected(on_disk(&root), json!({}), None), ".dockerignore Dockerfile");
}

#[test]
fn the_settings_file_goes_along_although_it_is_ignored() {
    let root = folder(&[(".dockerignore", "*"), ("Dockerfile", ""), ("shpyrd.yaml", ""), ("other.yaml", "")]);
    assert_eq!(selected(on_disk(&root), json!({}), None), ".dockerignore Dockerfile shpyrd.yaml");
}

#[test]
fn dockerignore_leaves_out_all_but_what_the_build_itself_reads() {
    let root = folder(&[
        (".dockerignore", "*\n!lib"),
        ("lib/a", ""),
        ("large", ""),
        ("docker/real", ""),
        ("web/Procfile", "web: a"),
        ("web/other", ""),
        ("web/other.dockerignore", "lib\ndocker"),
    ]);
    symlink("../docker/real", root.path().join("web/Dockerfile")).unwrap();
    let files = |build| selected(on_disk(&root), json!({"source": {"appPath": "web"}, "build": build}), Some("b"));
    assert_eq!(files(json!({})), ".dockerignore docker/real lib/a web/Dockerfile web/Procfile");
    let own = ".dockerignore large web/Dockerfile web/Procfile web/other web/other.dockerignore";
    assert_eq!(files(json!({"dockerfile": "web/other"})), own);
    assert_eq!(files(json!({"strategy": "buildpacks"})).split(' ').count(), 8);

    let root = folder(&[("a", ""), ("web/.dockerignore", "a"), ("web/a", ""), ("web/Dockerfile", "")]);
    let files = selected(on_disk(&root), json!({"source": {"subPath": "./web/"}}), None);
    assert_eq!(files, "a web/.dockerignore web/Dockerfile");
}

#[test]
fn what_cannot_be_built_is_told_before_the_upload() {
    let root = folder(&[("main.py", "")]);
    for (spec, builder, want) in [
        (
            json!({}),
            Some(""),
            "NothingToBuild: the source has no Dockerfile, and the installation has no buildpacks builder",
        ),
        (json!({"build": {"dockerfile": "Typo"}}), Some("b"), "NothingToBuild: the source has no file \"Typo\""),
        (json!({"build": {"strategy": "dockerfile"}}), None, "NothingToBuild: the source has no file \"Dockerfile\""),
        (json!({"source": {"subPath": "web"}}), Some("b"), "InvalidSource: \"web\" is not a folder"),
        (json!({"build": {"builder": "b"}}), Some(""), "main.py"),
        (json!({}), Some("b"), "main.py"),
        (json!({}), None, "main.py"),
        (json!({"build": {"strategy": "static"}}), Some(""), "main.py"),
    ] {
        let said = selected(on_disk(&root), spec, builder);
        assert!(said.starts_with(want), "{said}");
    }
    assert_eq!(selected(on_disk(&folder(&[("index.html", "")])), json!({}), Some("")), "index.html");
    assert_eq!(selected(on_disk(&folder(&[])), json!({}), Some("b")), "NothingToBuild: the source has no files");
}

#[test]
fn a_procfile_is_checked_where_it_counts() {
    let said = |dockerfile, build| {
        let root = folder(&[("Procfile", "web: a\njust words"), ("Dockerfile", dockerfile)]);
        selected(on_disk(&root), json!({"build": build}), None)
    };
    assert!(said("", json!({})).starts_with("InvalidProcfile: line 2 of the Procfile: expected TYPE: COMMAND"));
    assert_eq!(said("LABEL io.shpyrd.processes={}", json!({})), "Dockerfile Procfile");
    assert_eq!(said("", json!({"strategy": "buildpacks"})), "Dockerfile Procfile");
}

#[test]
fn each_context_of_a_process_goes_along_with_its_own_dockerignore() {
    let root = folder(&[
        ("ops/shpyrd.yaml", ""),
        ("ops/notes", ""),
        ("blog/a.md", ""),
        ("api/Dockerfile", ""),
        ("api/.dockerignore", "*.md"),
        ("api/a.md", ""),
        ("api/a.py", ""),
        ("web/Prod", ""),
        ("web/.dockerignore", "*.py"),
        ("web/a.md", ""),
        ("web/a.py", ""),
    ]);
    let of = |web: Value| {
        let processes = json!({"api": {"build": {"context": "../api"}}, "web": {"build": web}});
        selected(on_disk(&root), json!({"source": {"subPath": "ops"}, "processes": processes}), None)
    };
    let kept = of(json!({"context": "../web", "dockerfile": "Prod"}));
    let files = Vec::from_iter(kept.split(' ').filter(|path| path.trim_end_matches('/').contains('/'))).join(" ");
    assert_eq!(files, "api/.dockerignore api/Dockerfile api/a.py ops/shpyrd.yaml web/.dockerignore web/Prod web/a.md");
    assert!(
        of(json!({"context": "../web", "dockerfile": "X"}))
            .starts_with("NothingToBuild: web: the source has no file \"web/X\"")
    );
    assert!(of(json!({"context": "../wbe"})).starts_with("InvalidSource: web: \"wbe\" is not a folder"));
    assert!(of(json!({"context": "../.."})).starts_with("InvalidSource: web: build.context"));
}
