//! A release's `install.sh`, piped into dash and into BusyBox, with a tiny archive on a loopback server.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::{Command, Output};

use super::sh;

const PROGRAM: &str = r#"#!/bin/sh
if [ "$1" = --version ]; then echo 'bko-install 1.2.3 (commit 0123456789ab)'; exit; fi
printf '<%s>' "$@"
exit 7
"#;

const EARLIER: &str = "an earlier executable";
const CPU: &str = std::env::consts::ARCH;
const OTHER_CPU: &str = if cfg!(target_arch = "aarch64") { "x86_64" } else { "aarch64" };

/// dash with the machine's tools, and ash with only those of BusyBox. Both are run in the release's folder.
const SHELLS: [&str; 2] = ["dash", "PATH=$PWD/busybox ash"];

fn archive_name(cpu: &str) -> String {
    format!("bko-install-1.2.3-{cpu}-linux.tar.gz")
}

/// A whole HTTP response.
fn response(status: &str, body: &[u8]) -> Vec<u8> {
    let head = format!("HTTP/1.1 {status}\r\nContent-Length: {}\r\nConnection: close\r\n\r\n", body.len());
    [head.as_bytes(), body].concat()
}

/// Answers requests for this machine's archive with these bytes, and returns the release's address.
fn serve(answer: Vec<u8>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/v1.2.3", listener.local_addr().unwrap());
    let (wanted, not_found) = (format!("GET /v1.2.3/{} ", archive_name(CPU)), response("404 Not Found", b""));
    std::thread::spawn(move || {
        for mut stream in listener.incoming().map(Result::unwrap) {
            let lines = BufReader::new(&stream).lines().map(Result::unwrap);
            let head = Vec::from_iter(lines.take_while(|line| !line.is_empty()));
            // The script hangs up on an answer that is too long.
            stream.write_all(if head[0].starts_with(&wanted) { &answer } else { &not_found }).ok();
        }
    });
    url
}

/// A folder with a release in `dist`, an earlier executable in `bin`, and an empty `tmp`.
struct Release(tempfile::TempDir);

impl Release {
    fn new() -> Self {
        let release = Self(tempfile::tempdir().unwrap());
        fs::write(release.path("program"), PROGRAM).unwrap();
        release.prepare("mkdir bin tmp busybox; busybox --install -s busybox");
        release.prepare("chmod +x program; \"$TOOLS/release-folder.sh\" program dist");
        fs::write(release.path("bin/bko-install"), EARLIER).unwrap();
        release
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn archive(&self, cpu: &str) -> Vec<u8> {
        fs::read(self.path("dist").join(archive_name(cpu))).unwrap()
    }

    /// Runs commands in the folder that must succeed, and returns what they print.
    fn prepare(&self, commands: &str) -> String {
        let folder = self.0.path().display();
        sh(&format!("unset BKO_RELEASES_URL; TOOLS=$PWD/tests/tools; cd '{folder}'; {commands}"))
    }

    /// Runs a command line that installs into `bin`. An empty `url` leaves the script's own address in force.
    fn run(&self, url: &str, line: &str) -> Output {
        let mut command = Command::new("sh");
        command.args(["-c", line]).current_dir(self.0.path()).env_clear().env("PATH", std::env::var("PATH").unwrap());
        command.env("BKO_RELEASES_URL", url).env("BKO_INSTALL_DIR", self.path("bin")).env("TMPDIR", self.path("tmp"));
        command.output().unwrap()
    }

    /// Checks the executable, and that no temporary file is left.
    #[track_caller]
    fn assert_holds(&self, executable: &str) {
        assert_eq!(fs::read_to_string(self.path("bin/bko-install")).unwrap(), executable);
        let count = |folder| fs::read_dir(self.path(folder)).unwrap().count();
        assert_eq!((count("bin"), count("tmp")), (1, 0));
    }

    /// Checks that both shells fail for this cause, change nothing and do not start `setup`.
    #[track_caller]
    fn assert_refuses(&self, url: &str, cause: &str) {
        for shell in SHELLS {
            let output = self.run(url, &format!("cat dist/install.sh | {shell} -s -- setup"));
            let said = String::from_utf8_lossy(&output.stderr);
            assert_eq!(output.status.code(), Some(1), "{shell}: {output:?}");
            assert!(said.contains(cause) && said.contains("\n\nhint: "), "{shell}: want {cause:?}: {said}");
            self.assert_holds(EARLIER);
        }
    }
}

#[test]
#[ignore = "needs curl and BusyBox; run make test"]
fn the_script_downloads_from_its_own_address_and_replaces_the_executable_with_a_new_file() {
    for shell in SHELLS {
        let release = Release::new();
        let url = serve(response("200 OK", &release.archive(CPU)));
        release.prepare(&format!("BKO_RELEASES_URL={url}/ \"$TOOLS/install-script.sh\" dist 1.2.3"));
        release.prepare("ln bin/bko-install running");
        let output = release.run("", &format!("umask 077; cat dist/install.sh | {shell}"));
        assert!(output.status.success(), "{shell}: {output:?}");
        release.assert_holds(PROGRAM);
        assert_eq!(release.path("bin/bko-install").metadata().unwrap().permissions().mode() & 0o777, 0o755);
        assert_eq!(fs::read_to_string(release.path("running")).unwrap(), EARLIER, "the old file was written to");
    }
}

#[test]
#[ignore = "needs curl and BusyBox; run make test"]
fn setup_gets_its_flags_and_gives_its_exit_status() {
    for shell in SHELLS {
        let release = Release::new();
        release.prepare("rm -r bin");
        let output = release.run("dist", &format!("cat dist/install.sh | {shell} -s -- setup --set 'a=b *' --yes"));
        assert_eq!(output.status.code(), Some(7), "{shell}: {output:?}");
        assert!(output.stdout.ends_with(b"\n<cluster><setup><--set><a=b *><--yes>"), "{shell}: {output:?}");
        release.assert_holds(PROGRAM);
    }
}

#[test]
#[ignore = "needs curl and BusyBox; run make test"]
fn a_damaged_archive_is_refused_and_nothing_is_changed() {
    let release = Release::new();
    let archive = release.archive(CPU);
    // This byte is of gzip's timestamp, so only the digest notices it.
    let mut flipped = archive.clone();
    flipped[4] ^= 1;
    let mut broken_off = response("200 OK", &archive);
    broken_off.pop();
    for (answer, cause) in [
        (response("200 OK", &flipped), "the archive is damaged"),
        (response("200 OK", &archive.repeat(1000)), "the archive is damaged"),
        (response("200 OK", &archive[..100]), "the archive is incomplete or another file: it has 100 of "),
        (broken_off, "the archive is incomplete"),
        (response("200 OK", b"\n<!DOCTYPE html>\n<title>Sign in</title>"), "is a web page, not an archive"),
        (response("404 Not Found", b"<html>Not found</html>"), "cannot download http://127.0.0.1:"),
    ] {
        release.assert_refuses(&serve(answer), cause);
    }
    let with_password = serve(response("404 Not Found", b"")).replace("://", "://mirror:secret@");
    release.assert_refuses(&with_password, "cannot download http://127.0.0.1:");
}

#[test]
#[ignore = "needs curl and BusyBox; run make test"]
fn an_archive_for_another_machine_is_refused_and_nothing_is_changed() {
    let release = Release::new();
    let (own, other) = (archive_name(CPU), archive_name(OTHER_CPU));
    let pack = |name: &str| {
        let tree = name.trim_end_matches(".tar.gz");
        release.prepare(&format!("mkdir {tree}; echo 'exit 126' >{tree}/bko-install; tar -czf dist/{name} {tree}"));
    };
    let write_script = || release.prepare("\"$TOOLS/install-script.sh\" dist 1.2.3");

    // The server has the other archive under this one's name.
    pack(&other);
    write_script();
    release.assert_refuses(&serve(response("200 OK", &release.archive(OTHER_CPU))), "or another file");

    // The release itself is wrong, so the digests agree.
    release.prepare(&format!("cp dist/{other} dist/{own}"));
    write_script();
    release.assert_refuses("dist", "cannot unpack");
    pack(&own);
    write_script();
    release.assert_refuses("dist", "does not run on this machine");

    release.prepare(&format!("rm dist/{own}"));
    write_script();
    release.assert_refuses("dist", &format!("without an archive for {CPU}"));
}

#[test]
#[ignore = "needs curl and BusyBox; run make test"]
fn a_script_that_is_cut_off_does_nothing() {
    let release = Release::new();
    let script = fs::read_to_string(release.path("dist/install.sh")).unwrap();
    let whole = script.trim_end().len();
    // After each line, and after each byte of the last lines, which start the work.
    let line_ends = script.match_indices('\n').map(|(at, _)| at).filter(|at| *at < whole);
    let lengths = Vec::from_iter(line_ends.chain(whole - 20..whole).map(|length| length.to_string())).join(" ");
    for shell in SHELLS {
        let output = release.run("dist", &format!("for n in {lengths}; do head -c $n dist/install.sh | {shell}; done"));
        assert!(output.stdout.is_empty(), "{shell}: {output:?}");
        release.assert_holds(EARLIER);
    }
}

#[test]
#[ignore = "needs curl and BusyBox; run make test"]
fn a_missing_or_unusable_address_and_a_wrong_argument_are_named() {
    let release = Release::new();
    release.assert_refuses("", "set BKO_RELEASES_URL");
    release.assert_refuses("ftp://127.0.0.1/v1.2.3", "unsupported scheme");
    assert_eq!(release.run("dist", "dash dist/install.sh --yes").status.code(), Some(2));
    release.assert_holds(EARLIER);
    for url in ["127.0.0.1/v1", "http://127.0.0.1/it's", "http://127.0.0.1/?a&b", "http://user:secret@127.0.0.1"] {
        let write = format!("! BKO_RELEASES_URL=\"{url}\" \"$TOOLS/install-script.sh\" dist 1.2.3 2>&1");
        assert!(release.prepare(&write).starts_with("error: BKO_RELEASES_URL is not a plain URL"), "{url}");
    }
}
