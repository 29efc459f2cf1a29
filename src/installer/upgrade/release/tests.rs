//! Lists and archives in a folder and on a loopback server, from the signature to the running executable.
#![expect(clippy::disallowed_methods, reason = "the releases are files")]

use std::fs;
use std::sync::{Arc, Mutex};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_ASN1_SIGNING, EcdsaKeyPair, KeyPair as _};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;

use super::*;

const ARCHIVE: &str = "release.tar.gz";
const PROGRAM: &str = "#!/bin/sh\necho 'bko-install 1.2.3 (commit 0123456789ab)'\n";

/// A folder with release 1.2.3 and its signed list, and an empty folder for the executable.
struct Publisher {
    key: EcdsaKeyPair,
    folder: tempfile::TempDir,
    out: tempfile::TempDir,
}

impl Publisher {
    fn new(program: &str) -> Self {
        let (algorithm, random) = (&ECDSA_P256_SHA256_ASN1_SIGNING, SystemRandom::new());
        let der = EcdsaKeyPair::generate_pkcs8(algorithm, &random).unwrap();
        let key = EcdsaKeyPair::from_pkcs8(algorithm, der.as_ref(), &random).unwrap();
        let publisher = Self { key, folder: tempfile::tempdir().unwrap(), out: tempfile::tempdir().unwrap() };
        let mut tar = tar::Builder::new(flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast()));
        for (name, text) in [("README.md", "text"), ("bko-install", program)] {
            let mut header = tar::Header::new_gnu();
            header.set_size(text.len() as u64);
            tar.append_data(&mut header, format!("bko-install-1.2.3-x86_64-linux/{name}"), text.as_bytes()).unwrap();
        }
        fs::write(publisher.path(ARCHIVE), tar.into_inner().unwrap().finish().unwrap()).unwrap();
        publisher.publish(|_| {});
        publisher
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn keys(&self) -> Vec<String> {
        // What precedes the point in every P-256 public key.
        let header = hex::decode("3059301306072a8648ce3d020106082a8648ce3d030107034200").unwrap();
        vec![STANDARD.encode([header.as_slice(), self.key.public_key().as_ref()].concat())]
    }

    /// Writes the list with this change, and signs it.
    fn publish(&self, edit: impl FnOnce(&mut Value)) {
        let bytes = fs::read(self.path(ARCHIVE)).unwrap();
        let archive = json!({"url": ARCHIVE, "size": bytes.len(), "sha256": executable::sha256(&bytes[..]).unwrap()});
        let mut list = json!({"format": 1, "keys": self.keys(), "releases": [{
            "version": "1.2.3", "published": "2027-01-02T03:04:05Z", "upgradesFrom": "1.0.0", "notes": "A fix.",
            "archives": {(architecture()): archive},
        }]});
        edit(&mut list);
        let text = list.to_string();
        let signature = self.key.sign(&SystemRandom::new(), text.as_bytes()).unwrap();
        fs::write(self.path(LIST_FILE), text).unwrap();
        fs::write(self.path(SIGNATURE_FILE), STANDARD.encode(signature)).unwrap();
    }

    async fn read(&self) -> Result<Releases, Error> {
        Releases::fetch(self.folder.path().to_str().unwrap(), &self.keys()).await
    }

    /// Stages the newest release, and checks that its executable is all that appears, and only on success.
    async fn stage(&self, releases: &Releases) -> Result<(), Error> {
        let target = self.out.path().join("bko-install");
        let result = releases.stage(&releases.list.releases[0], &target).await;
        assert_eq!(fs::read_dir(self.out.path()).unwrap().count(), usize::from(result.is_ok()));
        if result.is_ok() {
            assert_eq!(fs::read_to_string(&target).unwrap(), PROGRAM);
            fs::remove_file(target).unwrap();
        }
        result
    }

    /// Serves the folder at `/files`, and returns the URL and the head of each request. As on GitHub, `/latest`
    /// redirects there. `/loop` redirects to itself, `/cut` breaks off, and `/list` has no archive.
    async fn serve(&self) -> (String, Arc<Mutex<Vec<String>>>) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let requests = Arc::new(Mutex::new(Vec::new()));
        let (seen, folder) = (Arc::clone(&requests), self.folder.path().to_owned());
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                let mut head = String::new();
                while !head.ends_with("\r\n\r\n") {
                    head.push(char::from(stream.read_u8().await.unwrap()));
                }
                let answer = answer(&folder, head.split(' ').nth(1).unwrap());
                seen.lock().unwrap().push(head);
                // The client hangs up on an answer that is too long.
                let _ = stream.write_all(&answer).await;
            }
        });
        (url, requests)
    }
}

fn answer(folder: &Path, path: &str) -> Vec<u8> {
    let (prefix, name) = path.rsplit_once('/').unwrap();
    let body = fs::read(folder.join(name)).ok().filter(|_| (prefix, name) != ("/list", ARCHIVE));
    let (status, length, body) = match (prefix, body) {
        ("/latest", _) => (format!("302 Found\r\nlocation: /files/{name}"), 0, Vec::new()),
        ("/loop", _) => (format!("302 Found\r\nlocation: {path}"), 0, Vec::new()),
        ("/cut", Some(body)) => ("200 OK".to_owned(), body.len() + 1, body),
        ("/files" | "/list", Some(body)) => ("200 OK".to_owned(), body.len(), body),
        ("/broken", _) => ("503 Service Unavailable".to_owned(), 0, Vec::new()),
        _ => ("404 Not Found".to_owned(), 0, Vec::new()),
    };
    [format!("HTTP/1.1 {status}\r\nconnection: close\r\ncontent-length: {length}\r\n\r\n").into_bytes(), body].concat()
}

#[track_caller]
fn assert_fails<T: std::fmt::Debug>(result: Result<T, Error>, kind: ErrorKind, words: &str) {
    let error = result.unwrap_err();
    assert!(error.kind == kind && error.problem.error.contains(words) && error.problem.hint.is_some(), "{error:?}");
    if ["it does not exist", "No such file"].iter().any(|end| error.problem.error.contains(end))
        && error.problem.error.starts_with("cannot read")
    {
        assert_eq!(error.problem.reason, bko_base::error::Reason::NotFound, "{error:?}");
    }
}

/// `release-list.sh` wrote these files with openssl, during a change of keys. Installed versions read this format, so
/// never change them.
#[tokio::test]
async fn format_1_is_read_with_the_old_key_and_with_the_new_one() {
    const OLD_KEY: &str = "MFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAEAPwHlG8+VxZSoX4onAtdufTuqAR4bfNrLIPu3FRwn5THUgV3JmBPUOBpRSQvSZ4DGFpKpLmL5FB3ZPydlMCA3g==";
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/vectors/releases");
    let releases = Releases::fetch(folder, &[OLD_KEY.to_owned()]).await.unwrap();
    assert!(releases.keys().len() == 1 && releases.keys()[0] != OLD_KEY);
    let pem = bko_base::pem::encode("PUBLIC KEY", &STANDARD.decode(&releases.keys()[0]).unwrap());
    Releases::fetch(folder, &[pem]).await.unwrap();

    let (installed, now) = (Version::new(0, 3, 0), "2027-02-01T00:00:00Z".parse().unwrap());
    let wanted =
        Wanted { installed: &installed, named: None, patches_only: false, min_age: Duration::ZERO, failed: &[], now };
    let Choice { release, goal } = releases.choose(&wanted).unwrap().unwrap();
    assert_eq!((&release.version, goal), (&Version::new(0, 4, 0), Some(&Version::new(0, 4, 1))));
    let Archive { url, size, sha256 } = &release.archives["arm64"];
    assert_eq!(url, "https://example.org/v0.4.0/bko-install-0.4.0-aarch64-linux.tar.gz");
    assert_eq!((*size, sha256), (14, &executable::sha256("0.4.0 aarch64\n".as_bytes()).unwrap()));
    let newest = &releases.list.releases[0];
    assert_eq!(
        releases.notes(&installed, newest),
        "0.4.1 (2027-01-05)\n\n- A fix.\n\n0.4.0 (2027-01-02)\n\n- A feature."
    );
    assert_eq!(releases.notes(&release.version, newest), "0.4.1 (2027-01-05)\n\n- A fix.");
}

#[tokio::test]
async fn requests_follow_redirects_and_say_nothing_about_the_installation() {
    let publisher = Publisher::new(PROGRAM);
    let (url, requests) = publisher.serve().await;
    let releases = Releases::fetch(&format!("{url}/latest"), &publisher.keys()).await.unwrap();
    publisher.stage(&releases).await.unwrap();
    let paths = [LIST_FILE, SIGNATURE_FILE, ARCHIVE].map(|name| [format!("/latest/{name}"), format!("/files/{name}")]);
    let (requests, host) = (requests.lock().unwrap().clone(), url.replace("http://", "host: "));
    assert_eq!(requests.len(), 6);
    for (head, path) in requests.iter().zip(paths.concat()) {
        let mut lines = Vec::from_iter(head.trim_end().lines());
        lines.sort_unstable();
        let first = format!("GET {path} HTTP/1.1");
        assert_eq!(lines, [first.as_str(), "accept: */*", host.as_str(), "user-agent: bko-install"]);
    }
}

#[tokio::test]
async fn an_archive_is_looked_for_beside_the_list_and_then_at_its_address() {
    let publisher = Publisher::new(PROGRAM);
    let (url, requests) = publisher.serve().await;
    let address = json!(format!("{url}/latest/{ARCHIVE}"));
    publisher.publish(|list| list["releases"][0]["archives"][architecture()]["url"] = address);
    for (folder, count) in [("files", 3), ("list", 5)] {
        let releases = Releases::fetch(&format!("{url}/{folder}"), &publisher.keys()).await.unwrap();
        publisher.stage(&releases).await.unwrap();
        assert_eq!(std::mem::take(&mut *requests.lock().unwrap()).len(), count, "{folder}");
    }
    fs::remove_file(publisher.path(ARCHIVE)).unwrap();
    assert_fails(publisher.stage(&publisher.read().await.unwrap()).await, ErrorKind::Unreachable, "does not exist");
    assert!(requests.lock().unwrap().is_empty(), "a local list led to the network");
}

#[tokio::test]
async fn a_server_that_fails_is_unreachable_and_a_list_has_a_limit() {
    let publisher = Publisher::new(PROGRAM);
    let ((url, _), keys) = (publisher.serve().await, publisher.keys());
    for (folder, words) in
        [("none", "not exist"), ("broken", "503"), ("loop", "many redirects"), ("cut", "cannot read")]
    {
        assert_fails(Releases::fetch(&format!("{url}/{folder}"), &keys).await, ErrorKind::Unreachable, words);
    }
    File::create(publisher.path(LIST_FILE)).unwrap().set_len(MAX_LIST_BYTES + 1).unwrap();
    assert_fails(Releases::fetch(&format!("{url}/files"), &keys).await, ErrorKind::InvalidList, "limit of 8");
}

#[tokio::test(start_paused = true)]
async fn a_silent_server_is_given_up() {
    let (publisher, listener) = (Publisher::new(PROGRAM), TcpListener::bind("127.0.0.1:0").await.unwrap());
    let url = format!("http://{}", listener.local_addr().unwrap());
    assert_fails(Releases::fetch(&url, &publisher.keys()).await, ErrorKind::Unreachable, "cannot read");
}

#[tokio::test]
async fn nothing_of_a_list_is_read_without_the_signature_of_a_pinned_key() {
    let (publisher, other) = (Publisher::new(PROGRAM), Publisher::new(PROGRAM));
    let folder = publisher.folder.path().to_str().unwrap();
    Releases::fetch(folder, &[other.keys(), publisher.keys()].concat()).await.unwrap();
    assert_fails(Releases::fetch(folder, &other.keys()).await, ErrorKind::WrongSignature, "wrong signature");
    assert_fails(Releases::fetch(folder, &[]).await, ErrorKind::Local, "no key");
    assert_fails(Releases::fetch(folder, &["AAAA".to_owned()]).await, ErrorKind::Local, "upgrades.keys[0]");
    fs::write(publisher.path(LIST_FILE), r#"{"format": 2}"#).unwrap();
    assert_fails(publisher.read().await, ErrorKind::WrongSignature, "wrong signature");
    fs::remove_file(publisher.path(SIGNATURE_FILE)).unwrap();
    assert_fails(publisher.read().await, ErrorKind::WrongSignature, "no signature");
}

#[tokio::test]
async fn a_signed_list_may_have_unknown_fields_but_no_invalid_ones() {
    let publisher = Publisher::new(PROGRAM);
    publisher.publish(|list| {
        list["channel"] = json!("stable");
        list["releases"][0]["security"] = json!(true);
        list["releases"][0]["archives"]["riscv64"] =
            json!({"url": "a", "size": 1, "sha256": "0".repeat(64), "zstd": 1});
        list["releases"][0]["notes"] = json!("a\u{1b}[2J\nb");
    });
    let releases = publisher.read().await.unwrap();
    let notes = releases.notes(&Version::new(1, 0, 0), &releases.list.releases[0]);
    assert_eq!(notes, "1.2.3 (2027-01-02)\n\na\u{fffd}[2J\nb");

    let archive = format!("/releases/0/archives/{}", architecture());
    for (pointer, value, words) in [
        (String::new(), json!({"format": 2, "releases": {}}), "has format 2, but this version reads only format 1"),
        ("/keys".to_owned(), json!([]), "at least one public key"),
        ("/keys/0".to_owned(), json!("AAAA"), "keys[0]"),
        ("/releases/0/version".to_owned(), json!("../1"), "is not valid"),
        (format!("{archive}/sha256"), json!("abc"), "no SHA-256"),
        (format!("{archive}/size"), json!(list::MAX_ARCHIVE_BYTES + 1), "limit of 512"),
    ] {
        publisher.publish(|list| *list.pointer_mut(&pointer).unwrap() = value);
        assert_fails(publisher.read().await, ErrorKind::InvalidList, words);
    }
    publisher.publish(|list| list["releases"] = json!([list["releases"][0], list["releases"][0]]));
    assert_fails(publisher.read().await, ErrorKind::InvalidList, "1.2.3 twice");
}

#[tokio::test]
async fn an_archive_that_differs_from_the_list_is_damaged() {
    let publisher = Publisher::new(PROGRAM);
    let (releases, good) = (publisher.read().await.unwrap(), fs::read(publisher.path(ARCHIVE)).unwrap());
    // This byte is in gzip's timestamp, so only the digest reveals it.
    let mut changed = good.clone();
    changed[4] ^= 1;
    for (bytes, words) in
        [(changed, "its SHA-256 is"), (good[..9].to_vec(), "only 9 of"), (good.repeat(2), "more than")]
    {
        fs::write(publisher.path(ARCHIVE), bytes).unwrap();
        assert_fails(publisher.stage(&releases).await, ErrorKind::DamagedArchive, words);
    }
    for (bytes, version, words) in
        [(b"<html>".to_vec(), "1.2.3", "unpacked"), (good, "1.2.4", "contains release 1.2.3")]
    {
        fs::write(publisher.path(ARCHIVE), bytes).unwrap();
        publisher.publish(|list| list["releases"][0]["version"] = json!(version));
        assert_fails(publisher.stage(&publisher.read().await.unwrap()).await, ErrorKind::DamagedArchive, words);
    }
}

#[tokio::test]
async fn the_executable_must_start_as_the_listed_version() {
    for (program, kind, words) in [
        ("#!/bin/sh\necho no library >&2; exit 3\n", ErrorKind::DoesNotStart, "3) no library"),
        ("#!/no/such/loader\n", ErrorKind::DoesNotStart, "does not start"),
        ("#!/bin/sh\necho bko-install 1.2.30\n", ErrorKind::DamagedArchive, "1.2.30"),
    ] {
        let publisher = Publisher::new(program);
        assert_fails(publisher.stage(&publisher.read().await.unwrap()).await, kind, words);
    }
}

#[tokio::test]
async fn a_local_archive_is_recognised_by_its_digest() {
    let publisher = Publisher::new(PROGRAM);
    let (file, keys) = (publisher.path("renamed (1).tgz"), publisher.keys());
    assert_fails(Releases::beside_archive(&file, &keys).await, ErrorKind::Local, "cannot read");
    fs::rename(publisher.path(ARCHIVE), &file).unwrap();
    let (releases, version) = Releases::beside_archive(&file, &keys).await.unwrap();
    assert_eq!(version, Version::new(1, 2, 3));
    publisher.stage(&releases).await.unwrap();
    assert_fails(Releases::beside_bundle(&file, &keys).await, ErrorKind::Local, "is not a bundle");
    fs::write(&file, "another file").unwrap();
    assert_fails(Releases::beside_archive(&file, &keys).await, ErrorKind::DamagedArchive, "is no archive of the list");
}

#[test]
fn a_bundle_has_the_version_of_its_own_image() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let own = image::default_reference(file.path()).unwrap();
    assert_eq!(version_of_own_image(&own).unwrap().to_string(), bko_base::VERSION);
    let candidate = version_of_own_image("docker.io/library/bko-install:1.0.0-rc.1-0123456789ab");
    assert_eq!(candidate.unwrap().to_string(), "1.0.0-rc.1");
    assert_eq!(version_of_own_image("docker.io/library/postgres:17.1.0-alpine"), None);
}
