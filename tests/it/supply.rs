//! The supply chain: the release archive and its SBOM, and what `make audit` says of an advisory and without a network.
//! A mirror of the database is a git repository; here, one of the test's own.

use std::path::{Path, PathBuf};
use std::process::{Command, Output};

const ADVISORY: &str = r#"```toml
[advisory]
id = "RUSTSEC-2026-0999"
package = "adler2"
date = "2026-01-01"
url = "https://example.org/advisory"

[versions]
patched = ["PATCHED"]
```

# A rehearsal

It is not a real advisory.
"#;

fn git(folder: &Path, arguments: &[&str]) {
    let who = ["-c", "user.name=test", "-c", "user.email=test@example.org"];
    let status = Command::new("git").arg("-C").arg(folder).args(who).args(arguments).status().unwrap();
    assert!(status.success(), "git {arguments:?}");
}

/// A mirror with one advisory, of a crate that we use, mended by `patched`.
fn mirror(folder: &Path, patched: &str) -> String {
    std::fs::create_dir_all(folder.join("crates/adler2")).unwrap();
    let file = folder.join("crates/adler2/RUSTSEC-2026-0999.md");
    std::fs::write(file, ADVISORY.replace("PATCHED", patched)).unwrap();
    git(folder, &["init", "--quiet", "--initial-branch=main", "."]);
    git(folder, &["add", "--all"]);
    git(folder, &["commit", "--quiet", "--message=advisories"]);
    format!("file://{}", folder.display())
}

fn audit(cache: &Path, mirror: &str) -> Output {
    let tools = std::env::var_os("BKO_CACHE")
        .map_or_else(|| PathBuf::from(std::env::var_os("HOME").unwrap()).join(".cache/bko"), PathBuf::from);
    let path = std::env::join_paths(
        [tools.join("bin")].into_iter().chain(std::env::split_paths(&std::env::var_os("PATH").unwrap())),
    );
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/tools/audit.sh");
    Command::new(script).arg(mirror).env("PATH", path.unwrap()).env("BKO_CACHE", cache).output().unwrap()
}

#[test]
#[ignore = "make test-full PART=variants"]
fn in_variants_an_advisory_of_a_crate_that_we_use_fails_the_audit() {
    let (cache, folder) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let refused = audit(cache.path(), &mirror(folder.path(), ">= 99.0.0"));
    let said = String::from_utf8_lossy(&refused.stderr).into_owned() + &String::from_utf8_lossy(&refused.stdout);
    assert_eq!(refused.status.code(), Some(1), "{said}");
    assert!(said.contains("RUSTSEC-2026-0999") && said.contains("adler2"), "{said}");
}

#[test]
#[ignore = "make test-full PART=variants"]
fn in_variants_an_advisory_that_our_version_has_mended_does_not() {
    let (cache, folder) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let passed = audit(cache.path(), &mirror(folder.path(), ">= 1.0.0"));
    assert!(passed.status.success(), "{}", String::from_utf8_lossy(&passed.stderr));
}

#[test]
#[ignore = "needs git and cargo-deny; run make test"]
fn an_audit_without_its_database_is_no_audit() {
    let cache = tempfile::tempdir().unwrap();
    let failed = audit(cache.path(), "file:///nonexistent/advisory-db");
    let said = String::from_utf8_lossy(&failed.stderr);
    assert_eq!(failed.status.code(), Some(3), "{said}");
    assert!(said.contains("nothing was checked") && said.contains("ADVISORY_DB"), "{said}");
}

/// Runs a script that must succeed, with our scripts on its search path, and returns what it prints.
fn sh(folder: &Path, script: &str) -> String {
    let tools = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/tools");
    let mut command = Command::new("sh");
    command.args(["-ec", script]).current_dir(folder).env_clear().env("TOOLS", &tools);
    let output =
        command.env("PATH", format!("{}:{}", std::env::var("PATH").unwrap(), tools.display())).output().unwrap();
    assert!(output.status.success(), "{script}: {output:?}");
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

/// A program that answers what release.sh asks.
const PROGRAM: &str = r#"
    #include <stdio.h>
    #include <string.h>
    #include <unistd.h>
    int main(int count, char **words) {
        if (!strcmp(words[1], "man")) return chdir(words[2]) || !fopen("bko-install.1", "w");
        return puts(count == 3 ? words[2] : "bko-install 1.2.3 (commit 0123456789ab)") < 0;
    }"#;

#[test]
#[ignore = "needs the release tools; run make test"]
fn the_release_archive_is_complete_and_the_same_each_time() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    std::fs::write(folder.join("program.c"), PROGRAM).unwrap();
    sh(folder, "cc -static program.c -o program; echo notices >notices; echo sbom >sbom");
    sh(folder, "release.sh program notices sbom one");
    sh(folder, "umask 077; touch -d 2001-01-01 program sbom; TZ=Asia/Tokyo release.sh program notices sbom two");
    let name = format!("bko-install-1.2.3-{}-linux", std::env::consts::ARCH);
    let checked = sh(folder, "diff -r one two; cd one; cmp *.sha256 SHA256SUMS; sha256sum -c SHA256SUMS");
    assert_eq!(checked, format!("{name}.tar.gz: OK"));
    let files = sh(folder, &format!("tar -xzf one/*.gz; cd {name}; find * -type f -printf '%p %m\\n' | LC_ALL=C sort"));
    let want = "LICENSE-APACHE 644\nLICENSE-MIT 644\nREADME.md 644\nTHIRD-PARTY-LICENSES 644\nbko-install 755\n\
        bko-install.cdx.json 644\ncompletions/_bko-install 644\ncompletions/bko-install.bash 644\n\
        completions/bko-install.fish 644\nman/man1/bko-install.1 644";
    assert_eq!(files, want);
    assert_eq!(sh(&folder.join(&name), "cat THIRD-PARTY-LICENSES bko-install.cdx.json"), "notices\nsbom");
    let readme = sh(&folder.join(&name), "cat README.md");
    assert!(readme.starts_with("# bko-install 1.2.3 ") && !readme.contains('@') && !readme.contains("]("), "{readme}");
    sh(folder, "BKO_RELEASES_URL=one BKO_INSTALL_DIR=bin sh one/install.sh; cmp program bin/bko-install");

    // The sums are those of this version, for both architectures.
    let other = if cfg!(target_arch = "aarch64") { "x86_64" } else { "aarch64" };
    sh(folder, &format!("touch one/bko-install-1.2.3-{other}-linux.tar.gz one/bko-install-1.2.2-{other}-linux.tar.gz"));
    let checked = sh(folder, "release.sh program notices sbom one >/dev/null; cd one; sha256sum -c SHA256SUMS");
    assert_eq!(checked, "bko-install-1.2.3-aarch64-linux.tar.gz: OK\nbko-install-1.2.3-x86_64-linux.tar.gz: OK");

    let refused = sh(folder, "cc program.c -o dynamic; ! release.sh dynamic notices sbom three 2>&1");
    assert!(refused.contains("is dynamically linked") && refused.contains("hint: "), "{refused}");
    assert!(!folder.join("three").exists());
}

#[test]
#[ignore = "needs the release tools; run make test"]
fn the_list_of_releases_grows_across_a_change_of_keys_and_is_never_unsigned() {
    let folder = tempfile::tempdir().unwrap();
    let run = |script: &str| sh(folder.path(), script);
    let [old, new] = ["old", "new"].map(|name| run(&format!("release-list.sh new-key {name}")));
    run(
        "cat new old >both; mkdir dist; for v in 0.1.0 0.2.0 0.3.0; do echo a >dist/bko-install-$v-x86_64-linux.tar.gz; done",
    );
    assert_eq!(run("stat -c %a old"), "600");
    assert!(
        run("release-list.sh add dist 0.1.0 2>&1; ! test -e dist/releases.json").contains("BKO_RELEASE_KEY is not set")
    );

    run("BKO_RELEASE_KEY=old BKO_RELEASE_PUBLISHED=2020-02-03T04:05:06Z release-list.sh add dist 0.1.0");
    let refused = run("! BKO_RELEASE_KEY=new release-list.sh add dist 0.2.0 2>&1");
    assert!(refused.contains("has signed the earlier list"), "{refused}");
    let refused = run(&format!("! BKO_RELEASE_KEY=old BKO_RELEASE_PUBLIC_KEYS={new} release-list.sh sign dist 2>&1"));
    assert!(refused.contains("no key of BKO_RELEASE_PUBLIC_KEYS"), "{refused}");
    assert_eq!(
        run("jq -r '.keys[], .releases[].published' dist/releases.json"),
        format!("{old}\n2020-02-03T04:05:06Z")
    );

    run("BKO_RELEASE_KEY=both BKO_RELEASES_URL=https://example.org/v/ release-list.sh add dist 0.2.0");
    let (text, signatures) = (run("cat dist/releases.json") + "\n", run("cat dist/releases.json.sig"));
    for key in [&old, &new] {
        let mut trust = bko_signature::Trust::default();
        trust.add_key("key", &format!("-----BEGIN PUBLIC KEY-----\n{key}\n-----END PUBLIC KEY-----\n")).unwrap();
        assert_eq!(signatures.lines().filter(|line| trust.verifies_blob(text.as_bytes(), line)).count(), 1);
    }
    let list: serde_json::Value = serde_json::from_str(&text).unwrap();
    let added = &list["releases"][0];
    assert_eq!(list["keys"], serde_json::json!([new]));
    assert_eq!(list["releases"][1]["version"], "0.1.0");
    assert_eq!(added["upgradesFrom"], bko_core::plan::PREVIOUS_RELEASE.to_string());
    assert_eq!(added["archives"]["amd64"]["url"], "https://example.org/v/bko-install-0.2.0-x86_64-linux.tar.gz");
    assert_eq!(added["archives"]["amd64"]["sha256"], run("echo a | sha256sum | cut -c-64"));
    let notes = added["notes"].as_str().unwrap();
    assert!(include_str!("../../CHANGELOG.md").contains(&format!("## 0.2.0\n\n{notes}\n\n## 0.1.0")), "{notes}");

    let refused =
        run("sed -i s/2020/2019/ dist/releases.json; ! BKO_RELEASE_KEY=both release-list.sh add dist 0.3.0 2>&1");
    assert!(refused.contains("has signed the earlier list"), "{refused}");
}

/// What sbom.py makes of an SBOM as cargo-cyclonedx writes it, for the references of the package and of a member.
fn settled(root: &str, member: &str, run: u8) -> String {
    let folder = tempfile::tempdir().unwrap();
    let sbom = serde_json::json!({
        "serialNumber": format!("urn:uuid:{run}"),
        "metadata": {"timestamp": format!("2026-01-0{run}T00:00:00Z"), "component": {"bom-ref": root}},
        "components": [{"bom-ref": member}],
        "dependencies": [{"ref": root, "dependsOn": [member]}],
    });
    std::fs::write(folder.path().join("sbom"), sbom.to_string()).unwrap();
    sh(folder.path(), "echo @a/b 1.0.0 MIT file >npm; python3 \"$TOOLS/sbom.py\" sbom npm 1.95.0 2.36 2>&1 || true")
}

#[test]
#[ignore = "needs Python; run make test"]
fn the_sbom_is_the_same_in_any_folder_and_at_any_time() {
    let one = settled("path+file:///home/a%20b/shop#bko-install@1.2.3", "path+file:///home/a%20b/shop/src/a#b@1", 1);
    assert_eq!(one, settled("path+file:///bko-install#1.2.3", "path+file:///bko-install/src/a#b@1", 2));
    let sbom: serde_json::Value = serde_json::from_str(&one).expect(&one);
    let want =
        ["path+file://./src/a#b@1", "pkg:generic/glibc@2.36", "pkg:generic/rust-std@1.95.0", "pkg:npm/%40a/b@1.0.0"];
    assert_eq!(sbom["dependencies"][0]["dependsOn"], serde_json::json!(want));
    let another = settled("path+file:///a#bko-install@1.2.4", "path+file:///a/src/a#b@1", 1);
    assert!(!another.contains(sbom["serialNumber"].as_str().unwrap()), "{another}");
    let outside = settled("path+file:///a#bko-install@1.2.3", "path+file:///elsewhere#b@1", 1);
    assert!(outside.starts_with("error: the SBOM names a path"), "{outside}");
}
