//! A mounted folder, and stores that answer otherwise than Amazon's.
#![expect(clippy::disallowed_methods, reason = "tests make files")]

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::sync::Mutex;

use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpListener;

use super::*;

const EMPTY: &str = "<ListBucketResult/>";

type Heads = Arc<Mutex<Vec<String>>>;

/// A store on loopback that answers the head of each request with a status, further headers and a body.
async fn store(answer: fn(&str, usize) -> (u16, &'static str, &'static str)) -> (Place, Heads) {
    let (listener, heads) = (TcpListener::bind("127.0.0.1:0").await.unwrap(), Heads::default());
    let (endpoint, seen) = (Some(format!("http://{}", listener.local_addr().unwrap())), heads.clone());
    tokio::spawn(async move {
        for earlier in 0.. {
            let (mut stream, mut head) = (BufReader::new(listener.accept().await.unwrap().0), String::new());
            while stream.read_line(&mut head).await.unwrap() > 2 {}
            let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
            stream.read_exact(&mut vec![0; length.unwrap_or(0)]).await.unwrap();
            let (status, headers, body) = answer(&head, earlier);
            seen.lock().unwrap().push(head);
            let length = body.len();
            let text =
                format!("HTTP/1.1 {status} X\r\nconnection: close\r\ncontent-length: {length}\r\n{headers}\r\n{body}");
            stream.write_all(text.as_bytes()).await.unwrap();
        }
    });
    let (credentials, addressing) = (Credentials::new("id", "secret"), Addressing::Auto);
    let settings = S3Settings { endpoint, region: None, ca_bundle: Vec::new(), addressing, credentials };
    (Place::s3("s3://safe/prod", settings).unwrap(), heads)
}

fn count(heads: &Heads, text: &str) -> usize {
    heads.lock().unwrap().iter().filter(|head| head.contains(text)).count()
}

#[tokio::test]
async fn a_store_that_refuses_conditions_with_400_is_asked_for_one_only_once() {
    let (place, heads) = store(|head, _| match head.contains("if-none-match: *") {
        true => (400, "", "<Error><Code>NotImplemented</Code></Error>"),
        false => (200, "", EMPTY),
    })
    .await;
    place.put("a", b"1").await.unwrap();
    place.below("b").unwrap().put("c", &vec![0; 17 << 20]).await.unwrap();
    assert_eq!([count(&heads, "if-none-match: *"), count(&heads, "PUT "), count(&heads, "POST ")], [1, 3, 0]);
}

#[tokio::test]
async fn the_parts_of_a_large_object_are_larger() {
    let (place, heads) = store(|head, _| match &head[..4] {
        "POST" => (200, "", "<Result><UploadId>u</UploadId></Result>"),
        _ => (200, "etag: e\r\n", EMPTY),
    })
    .await;
    let mut sink = place.create("large").await.unwrap();
    assert!(sink.reserve(6 << 40).unwrap_err().to_string().contains("larger than 4.7 TiB"));
    sink.reserve(157 << 30).unwrap();
    sink.write(&vec![0; (17 << 20) + 5]).await.unwrap();
    sink.commit().await.unwrap();
    assert_eq!([17 << 20, 5].map(|size| count(&heads, &format!("content-length: {size}\r"))), [1, 1]);
}

#[tokio::test]
async fn patience_outlasts_an_outage_of_more_than_eight_seconds() {
    let outage = |_: &str, earlier: usize| if earlier < 6 { (503, "", "") } else { (200, "", EMPTY) };
    let ((hasty, _), (patient, heads)) = (store(outage).await, store(outage).await);
    let patient = patient.with_patience(Duration::from_secs(300));
    let (hasty, patient) = tokio::join!(hasty.list(), patient.list());
    assert!(format!("{:#}", hasty.unwrap_err()).contains("responded with 503"));
    assert_eq!((patient.unwrap(), count(&heads, "GET ")), (Vec::new(), 7));
}

#[tokio::test]
async fn a_bucket_that_keeps_versions_for_ever_is_named() {
    let (place, _) = store(|head, earlier| match (&head[..3], earlier) {
        ("DEL", 0) => (204, "", ""),
        ("DEL", _) => (204, "x-amz-delete-marker: true\r\n", ""),
        (_, 2) => (404, "", "<Error><Code>NoSuchLifecycleConfiguration</Code></Error>"),
        (_, 3) => (403, "", ""),
        _ => (200, "", "<Rules><Rule><Status>Enabled</Status><NoncurrentVersionExpiration/></Rule></Rules>"),
    })
    .await;
    place.delete("a").await.unwrap();
    assert!(place.versions_warning().await.is_none());
    place.below("archives").unwrap().delete("a").await.unwrap();
    assert!(place.versions_warning().await.unwrap().message.contains("no lifecycle rule expires them"));
    assert!(place.versions_warning().await.unwrap().message.contains("rules cannot be read"));
    assert!(place.versions_warning().await.is_none());
}

#[tokio::test]
async fn a_folder_that_is_not_mounted_is_neither_empty_nor_written() {
    let folder = tempfile::tempdir().unwrap();
    for root in [folder.path().to_owned(), folder.path().join("absent")] {
        let place = Place::mounted(root, "/mnt/nas").below("archives").unwrap();
        let errors = [
            place.list().await.err(),
            place.has("a").await.err(),
            place.read("a").await.err(),
            place.put("a", b"1").await.err(),
            place.delete("a").await.err(),
        ];
        for error in errors.map(Option::unwrap) {
            assert!(is_unmounted(&error) && format!("{error:#}").contains("/mnt/nas is not mounted"), "{error:#}");
        }
    }
    assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 0);
}

#[tokio::test]
async fn a_folder_that_cannot_be_read_is_not_called_unmounted() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let error = Place::mounted(file.path(), "/mnt/nas").list().await.unwrap_err();
    let said = format!("{error:#}");
    assert!(is_unmounted(&error) && said.contains("/mnt/nas cannot be read") && !said.contains("mounted"), "{said}");
}

#[tokio::test]
async fn what_is_written_into_a_mounted_folder_has_its_permissions() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join(MARKER), "").unwrap();
    fs::set_permissions(folder.path(), fs::Permissions::from_mode(0o770)).unwrap();
    let place = crate::S3Flags::default().place(folder.path().to_str().unwrap()).unwrap().below("a/b").unwrap();
    place.put("c", b"abcdef").await.unwrap();
    let mode = |path| fs::metadata(folder.path().join(path)).unwrap().permissions().mode() & 0o777;
    assert_eq!(["a", "a/b", "a/b/c"].map(mode), [0o770, 0o770, 0o660]);
    assert_eq!(Place::mounted(folder.path(), "/mnt/nas/").below("a").unwrap().locate("c"), "/mnt/nas/a/c");
}
