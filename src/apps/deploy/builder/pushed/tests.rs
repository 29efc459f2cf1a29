//! Packs as the real Git makes them.

use std::os::unix::fs::MetadataExt as _;

use tempfile::TempDir;

use super::*;
use crate::unpack::LARGEST;

/// A developer's repository.
struct Work(TempDir);

impl Work {
    fn new(format: &str) -> Self {
        let work = Self(tempfile::tempdir().unwrap());
        work.shell(&format!("git init -q --object-format={format}"));
        work
    }

    fn shell(&self, script: &str) -> Vec<u8> {
        let mut command = Command::new("sh");
        command.args(["-ec", script]).current_dir(&self.0).env("GIT_CONFIG_GLOBAL", "/dev/null");
        for who in ["AUTHOR", "COMMITTER"] {
            command.env(format!("GIT_{who}_NAME"), "a").env(format!("GIT_{who}_EMAIL"), "a@example.org");
        }
        let output = command.output().unwrap();
        assert!(output.status.success(), "{script}: {}", String::from_utf8_lossy(&output.stderr));
        output.stdout
    }

    fn line(&self, script: &str) -> String {
        String::from_utf8(self.shell(script)).unwrap().trim().into()
    }

    fn commit(&self, script: &str) -> String {
        self.line(&format!("{script}; git add .; git commit -qm 'the subject'; git rev-parse HEAD"))
    }

    /// As a push makes it.
    fn pack(&self, revisions: &str) -> Vec<u8> {
        self.shell(&format!("printf '%s\\n' {revisions} | git pack-objects -q --revs --thin --stdout"))
    }
}

fn unpacked(all: &[Vec<u8>], commit: &str, most: Size) -> (TempDir, Result<Vec<String>, String>) {
    let earlier = all[..all.len() - 1].iter().map(|pack| pack.len() as u64).collect();
    let source = [Packs { is_shallow: false, earlier }.line().into_bytes(), all.concat()].concat();
    let (mut source, root, work) = (source.as_slice(), tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let packs = packs(&mut source).unwrap().unwrap();
    let done = Repository(work.path().join("git")).unpack(source, &packs, commit, root.path(), most);
    (root, done.map(|done| done.notes).map_err(|failure| format!("{}: {}", failure.reason, failure.cause)))
}

fn text(root: &TempDir, name: &str) -> String {
    std::fs::read_to_string(root.path().join(name)).unwrap()
}

#[test]
#[ignore = "needs git; run make test"]
fn a_commit_is_unpacked_as_a_checkout_has_it() {
    for format in ["sha1", "sha256"] {
        let work = Work::new(format);
        let commit = work.commit(
            "mkdir bin; echo '$Format:%H$' >bin/run; chmod 700 bin/run; ln -s bin/run link; echo a >a.bat; \
             printf 'bin export-ignore\\nbin/run export-subst\\n*.bat eol=crlf\\n' >.gitattributes",
        );
        let (root, notes) = unpacked(&[work.pack("HEAD")], &commit, LARGEST);
        assert_eq!(notes.unwrap(), [format!("commit {commit}: the subject")]);
        assert_eq!([text(&root, "link"), text(&root, "a.bat")], ["$Format:%H$\n", "a\r\n"]);
        let mode = |name| root.path().join(name).metadata().unwrap().mode() & 0o7777;
        assert_eq!(["bin", "bin/run", "a.bat"].map(mode), [0o755, 0o755, 0o644]);
        assert!(root.path().join("link").is_symlink());
        assert_eq!(root.path().read_dir().unwrap().count(), 4);
    }
}

#[test]
#[ignore = "needs git; run make test"]
fn a_later_pack_builds_on_the_earlier_ones() {
    let work = Work::new("sha1");
    let (first, second) = (work.commit("seq 5000 >numbers; echo same >same"), work.commit("echo more >>numbers"));
    let all = [work.pack(&first), work.pack(&format!("{second} ^{first}")), work.pack("HEAD ^HEAD")];
    assert!(all[1].len() < 1000, "the second is not thin");
    for (commit, end) in [(&second, "5000\nmore\n"), (&first, "5000\n")] {
        let (root, notes) = unpacked(&all, commit, LARGEST);
        notes.unwrap();
        assert!(text(&root, "numbers").ends_with(end) && text(&root, "same") == "same\n");
    }
}

#[test]
#[ignore = "needs git; run make test"]
fn a_shallow_clone_is_enough_and_what_a_push_cannot_bring_is_named() {
    let work = Work::new("sha1");
    let first = work.commit("echo a >a");
    let commit = work.commit(&format!(
        "echo 'version https://git-lfs.github.com/spec/v1' >big; touch .gitmodules; mkdir lib; \
         git update-index --add --cacheinfo 160000,{first},lib"
    ));
    work.shell("git rev-parse HEAD >.git/shallow");
    let (root, notes) = unpacked(&[work.pack("HEAD")], &commit, LARGEST);
    let notes = notes.unwrap();
    assert!(
        notes[1].contains("does not include submodules") && notes[2].contains("\"big\" is a Git LFS pointer"),
        "{notes:?}"
    );
    assert!(text(&root, "a") == "a\n" && root.path().join("lib").is_dir());
}

#[test]
#[ignore = "needs git; run make test"]
fn what_is_no_whole_commit_within_the_limits_is_refused() {
    let work = Work::new("sha1");
    let (first, commit) = (work.commit("seq 50000 >numbers"), work.commit("echo b >b"));
    let (tag, whole) = (work.line("git tag -am v1 v1; git rev-parse v1"), work.pack("v1"));
    let (absent, small) = ("1".repeat(40), Size { bytes: 1000, entries: 10 });
    for (pack, commit, most, want) in [
        (whole[..whole.len() / 2].to_vec(), commit.as_str(), LARGEST, "corrupted in transit"),
        (work.pack(&format!("HEAD ^{first}")), commit.as_str(), LARGEST, "git fsck"),
        (whole.clone(), absent.as_str(), LARGEST, "does not contain its commit"),
        (whole.clone(), tag.as_str(), LARGEST, "a tag was pushed"),
        (whole.clone(), "--help", LARGEST, "expected the full hash"),
        (whole.clone(), commit.as_str(), small, "more than 1000 bytes"),
    ] {
        let said = unpacked(&[pack], commit, most).1.unwrap_err();
        assert!(said.starts_with("InvalidSource: ") && said.contains(want), "want {want}: {said}");
    }
}

#[test]
fn nothing_is_taken_of_an_archive() {
    let mut source = &b"\x1f\x8b\n"[..];
    assert_eq!((packs(&mut source).unwrap(), source.len()), (None, 3));
}

#[test]
#[ignore = "needs git; run make test"]
fn the_history_that_a_release_has_stored_is_unpacked() {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../../tests/released/d646bee");
    let read = |file: &str| std::fs::read(format!("{folder}/{file}")).unwrap();
    let objects: Vec<serde_json::Value> = bko_base::json::from_slice(&read("objects.json")).unwrap();
    let app = objects.iter().find(|it| it["kind"] == "App" && it["metadata"]["name"] == "notes").unwrap();
    let commit = app["spec"]["source"]["blob"]["ref"].as_str().unwrap();

    let mut source = std::io::Cursor::new(read("pushed.packs"));
    let packs = packs(&mut source).unwrap().unwrap();
    assert_eq!(packs.earlier.len(), 1);
    let (root, work) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let done = Repository(work.path().join("git")).unpack(source, &packs, commit, root.path(), LARGEST);
    assert_eq!(done.err().map(|failure| failure.cause), None);
    assert_eq!(text(&root, "message.txt"), "The second push.\n");
    assert!(text(&root, "Procfile").starts_with("web:"), "the first push's files are missing");
}

#[test]
#[ignore = "needs git; run make test"]
fn a_push_and_a_checkout_both_give_the_subject_and_the_author() {
    let work = Work::new("sha1");
    work.commit("echo a >a");
    let amend = "git commit -q --amend --author 'Some One <one@example.org>' -m \"$(printf 'Fix \\033[2Jit')\" -m body";
    let id = work.line(&format!("{amend}; git rev-parse HEAD"));
    let want = Some(Commit { id: id.clone(), subject: "Fix \u{fffd}[2Jit".into(), author: "Some One".into() });

    let (root, folder) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let (pack, packs) = (work.pack("HEAD"), Packs { is_shallow: false, earlier: Vec::new() });
    let pushed = Repository(folder.path().join("git")).unpack(pack.as_slice(), &packs, &id, root.path(), LARGEST);
    assert_eq!(pushed.unwrap().commit, want);

    let checkout = folder.path().join("checkout");
    work.shell(&format!("git clone -q --depth=1 \"file://$PWD\" '{}'", checkout.display()));
    assert_eq!(Repository::take_from_checkout(&checkout).unwrap(), want);
    assert!(checkout.join("a").exists() && !checkout.join(".git").exists());
    assert_eq!(Repository::take_from_checkout(&checkout).unwrap(), None);
}
