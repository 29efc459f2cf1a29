//! The saved sign-in and the client's errors, against a server on loopback that answers as a test says.

use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::process::Stdio;
use std::sync::{Arc, Mutex};

use bko_api::need::ANYBODY;
use bko_api::{Lines, Operation};
use bko_api_client::{Client, is_temporary};
use bko_api_core::version::Version;
use futures::StreamExt as _;
use rustls::pki_types::PrivatePkcs8KeyDer;
use serde_json::{Value, json};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

use crate::within;

const READ: Operation<(), (), u8> = Operation::get("/api/a", "read", ANYBODY);
const CHANGE: Operation<(), Value, u8> = Operation::put("/api/a", "change", ANYBODY);
const STREAM: Operation<(), (), Lines<u8>> = Operation::get("/api/lines", "stream", ANYBODY);
const TOKEN: &str = "shp_1_canary";

/// Gets the whole request, and how many came before it.
type Answer = fn(&str, usize) -> String;

struct Mock {
    url: String,
    seen: Arc<Mutex<Vec<String>>>,
}

impl Mock {
    async fn start(answer: Answer) -> Self {
        Self::with(None, answer).await
    }

    async fn with(tls: Option<TlsAcceptor>, answer: Answer) -> Self {
        let (listener, seen) = (TcpListener::bind("127.0.0.1:0").await.unwrap(), Arc::<Mutex<_>>::default());
        let url = format!("{}://{}", if tls.is_some() { "https" } else { "http" }, listener.local_addr().unwrap());
        let mock = Self { url, seen: Arc::clone(&seen) };
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let _ = match &tls {
                    Some(tls) => async { serve(tls.accept(stream).await?, &seen, answer).await }.await,
                    None => serve(stream, &seen, answer).await,
                };
            }
        });
        mock
    }

    /// The requests since the last look.
    fn take(&self) -> Vec<String> {
        std::mem::take(&mut self.seen.lock().unwrap())
    }

    fn client(&self) -> Client {
        Client::new(self.url.parse().unwrap(), b"").unwrap()
    }
}

async fn serve(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    seen: &Mutex<Vec<String>>,
    answer: Answer,
) -> std::io::Result<()> {
    let mut request = String::new();
    while !request.ends_with("\r\n\r\n") {
        request.push(stream.read_u8().await?.into());
    }
    let length = request.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    (&mut stream).take(length.unwrap_or(0)).read_to_string(&mut request).await?;
    let before = seen.lock().unwrap().len();
    let answer = answer(&request, before);
    seen.lock().unwrap().push(request);
    stream.write_all(answer.as_bytes()).await?;
    stream.shutdown().await
}

fn reply(status: u16, kind: &str, body: &str) -> String {
    let head = format!("content-type: {kind}\r\ncontent-length: {}\r\nconnection: close", body.len());
    format!("HTTP/1.1 {status} X\r\nlocation: /elsewhere\r\nbko-version: {}\r\n{head}\r\n\r\n{body}", Version::own())
}

fn ok(body: &Value) -> String {
    reply(200, "application/json", &body.to_string())
}

fn problem(status: u16, reason: &str, error: &str) -> String {
    reply(status, "application/json", &json!({"error": error, "reason": reason}).to_string())
}

/// It knows one credential, and confirms a code at the second poll.
fn console(request: &str, before: usize) -> String {
    match request.split(' ').nth(1).unwrap() {
        "/api/cli/device" => ok(&json!({
            "deviceCode": "d", "userCode": "BCDF-GHJK", "verificationUri": "/auth/device", "expiresIn": 600, "interval": 1,
        })),
        "/api/cli/device/token" if before < 2 => problem(503, "DatabaseUnavailable", "it is away"),
        "/api/cli/device/token" => {
            ok(&json!({"status": "approved", "token": TOKEN, "email": "a@x.org", "expiresAt": "2100-01-01T00:00:00Z"}))
        }
        _ if !request.contains(&format!("authorization: Bearer {TOKEN}\r\n")) => {
            problem(401, "Unauthenticated", &format!("\x1b[2Jrefused: {request}"))
        }
        "/api/logout" => ok(&json!({})),
        "/api/me" => ok(&json!({"credential": "session", "email": "a@x.org", "name": "", "teams": [], "grants": []})),
        _ => problem(403, "Forbidden", "you may not"),
    }
}

/// A person's folder, which has no kubeconfig.
struct Home(tempfile::TempDir);

impl Home {
    fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    fn file(&self) -> PathBuf {
        self.0.path().join("bko-install/sign-in.json")
    }

    /// The exit code, and both outputs. Standard input has the token, which no output may have.
    async fn run(&self, line: &str, variables: &[(&str, &str)]) -> (i32, String) {
        let (home, input) = (self.0.path(), self.0.path().join("input"));
        std::fs::write(&input, format!("{TOKEN}\n")).unwrap();
        let mut command = tokio::process::Command::new(crate::executable());
        command.args(line.split(' ')).env_clear().envs(variables.iter().copied()).current_dir(home);
        command.env("XDG_CONFIG_HOME", home).env("KUBECONFIG", home.join("none")).kill_on_drop(true);
        let output = within(command.stdin(Stdio::from(std::fs::File::open(input).unwrap())).output()).await.unwrap();
        let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(!said.contains("canary") && !said.contains('\x1b'), "{said}");
        (output.status.code().unwrap(), said)
    }

    async fn expect(&self, line: &str, variables: &[(&str, &str)], code: i32, words: &str) {
        let (got, said) = self.run(line, variables).await;
        assert!(got == code && said.contains(words), "{line}: want {code} and {words:?}, got {got}: {said}");
    }

    async fn signed_in(mock: &Mock) -> Self {
        let home = Self::new();
        home.expect(&format!("login {} --token-stdin", mock.url), &[], 0, "as a@x.org").await;
        mock.take();
        home
    }
}

#[tokio::test]
async fn a_code_outlasts_an_outage_and_leaves_a_private_sign_in_until_logout() {
    let (mock, home) = (Mock::start(console).await, Home::new());
    home.expect(&format!("login {}", mock.url), &[], 0, &format!("{}/auth/device?code=BCDF-GHJK", mock.url)).await;
    assert_eq!(std::fs::metadata(home.file()).unwrap().permissions().mode() & 0o777, 0o600);
    home.expect("app whoami --json", &[], 0, r#""email":"a@x.org""#).await;
    home.expect("logout", &[], 0, "Signed out").await;
    assert!(mock.take().pop().unwrap().starts_with("POST /api/logout ") && !home.file().exists());
    home.expect("whoami --json", &[], 8, r#""message":"you are not signed in""#).await;
}

#[tokio::test]
async fn a_credential_goes_only_to_its_own_console() {
    let (own, other) = (Mock::start(console).await, Mock::start(console).await);
    let home = Home::signed_in(&own).await;
    home.expect("whoami", &[("SHPYRD_URL", &other.url)], 8, "you are not signed in at").await;
    home.expect("whoami", &[("SHPYRD_TOKEN", TOKEN)], 2, "SHPYRD_URL is not").await;
    home.expect("people list --context production", &[], 2, "do not apply").await;
    assert_eq!([own.take().len(), other.take().len()], [0, 0]);
    // The variables come first. What the server repeats of the token is not shown.
    home.expect("whoami", &[("SHPYRD_URL", &other.url), ("SHPYRD_TOKEN", "a-canary")], 8, "set SHPYRD_TOKEN").await;
    assert_eq!([own.take().len(), other.take().len()], [0, 1]);
}

#[tokio::test]
async fn a_sign_in_that_is_refused_or_of_a_later_release_says_how_to_go_on() {
    let mock = Mock::start(console).await;
    let home = Home::signed_in(&mock).await;
    let saved = std::fs::read_to_string(home.file()).unwrap();
    std::fs::write(home.file(), saved.replace(TOKEN, "old-canary")).unwrap();
    home.expect("whoami", &[], 8, &format!("hint: sign in with `bko-install login {}`", mock.url)).await;
    std::fs::write(home.file(), saved.replace("\"version\": 1", "\"version\": 2")).unwrap();
    home.expect("app list", &[], 1, "the file has format version 2, which needs a newer bko-install").await;
    home.expect("logout", &[], 0, "Deleted a sign-in").await;
}

#[tokio::test]
async fn the_verbs_of_apps_use_the_sign_in_unless_a_flag_names_a_cluster() {
    let mock = Mock::start(console).await;
    let home = Home::signed_in(&mock).await;
    std::fs::write(home.0.path().join("shpyrd.yaml"), "name: shop").unwrap();
    for (line, start) in [
        ("app info", "GET /api/projects/shop"),
        ("app shell", "GET /api/projects/shop/shell "),
        ("app volumes shell data", "GET /api/projects/shop/volumes/data/shell "),
        ("app run true", "GET /api/projects/shop/run "),
        ("app members list", "GET /api/projects/shop/members?"),
        ("app -a blog members set a@x.org user", "POST /api/projects/blog/members "),
        ("members set ops platform-admin --platform", "POST /api/workspace/grants "),
        ("audit -a blog -n 5", "GET /api/projects/blog/audit?limit=5 "),
    ] {
        home.expect(line, &[], 6, "you may not").await;
        assert!(mock.take()[0].starts_with(start), "{line}");
    }
    home.expect("app info --kubeconfig absent", &[], 1, "absent").await;
    home.expect("app registry collect", &[], 2, "needs a kubeconfig").await;
    assert_eq!(mock.take().len(), 0);
}

#[tokio::test]
async fn an_authority_is_asked_for_and_then_remembered() {
    let own = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    let key = PrivatePkcs8KeyDer::from(own.signing_key.serialize_der());
    let tls = rustls::ServerConfig::builder_with_provider(rustls::crypto::ring::default_provider().into());
    let tls = tls.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
    let tls = tls.with_single_cert(vec![own.cert.der().clone()], key.into()).unwrap();
    let (mock, home) = (Mock::with(Some(Arc::new(tls).into()), console).await, Home::new());
    let (login, file) = (format!("login {} --token-stdin", mock.url), home.0.path().join("ca.pem"));
    home.expect(&login, &[], 1, "--ca-file").await;
    assert!(mock.take().is_empty() && !home.file().exists());
    std::fs::write(&file, own.signing_key.serialize_pem() + &own.cert.pem()).unwrap();
    home.expect(&format!("{login} --ca-file ca.pem"), &[], 0, "Signed in").await;
    std::fs::remove_file(file).unwrap();
    home.expect("whoami", &[], 0, "a@x.org").await;
    assert!(!std::fs::read_to_string(home.file()).unwrap().contains("PRIVATE KEY"));
}

#[tokio::test]
async fn an_answer_of_somebody_else_is_explained_and_no_redirect_is_followed() {
    let mock = Mock::start(|_, before| reply([200, 302, 403][before], "text/html", "<b>canary</b>")).await;
    let (home, variables) = (Home::new(), [("SHPYRD_URL", &*mock.url), ("SHPYRD_TOKEN", TOKEN)]);
    for words in [
        "200 OK with text/html, which is not a response of the console's API",
        "redirects are not followed",
        "403 Forbidden",
    ] {
        home.expect("whoami", &variables, 1, words).await;
    }
    assert_eq!(mock.take().len(), 3);
}

#[tokio::test]
async fn a_console_of_another_version_is_named_with_the_fix() {
    let mock = Mock::start(|_, before| {
        let (own, other) = (format!("bko-version: {}", Version::own()), ["0.1", "0.1", "99.0"][before]);
        problem(404, "NotFound", "there is no such path").replace(&own, &format!("bko-version: {other}"))
    });
    let (mock, home) = (mock.await, Home::new());
    let variables = [("SHPYRD_URL", &*mock.url), ("SHPYRD_TOKEN", TOKEN)];
    for words in [
        "is too new for this console, which runs 0.1",
        "use bko-install 0.1, or upgrade the cluster with `bko-install cluster init`",
        "is too old for this console, which runs 99.0",
    ] {
        home.expect("whoami", &variables, 5, words).await;
    }
    let agent = format!("user-agent: bko-install/{}\r\n", bko_base::VERSION);
    assert_eq!(mock.take().iter().filter(|request| request.contains(&agent)).count(), 3);
}

#[tokio::test]
async fn a_read_is_tried_again_and_a_change_is_not() {
    let mock = Mock::start(|_, before| if before == 0 { reply(502, "text/plain", "") } else { ok(&json!(7)) }).await;
    let client = mock.client();
    assert_eq!((client.call(READ, &[]).send().await.unwrap(), mock.take().len()), (7, 2));
    let change = client.call(CHANGE, &[]).version(Some("3".into())).json(&json!({"b": 1})).send().await;
    let seen = mock.take();
    assert!(is_temporary(&change.unwrap_err()) && seen.len() == 1);
    assert!(seen[0].contains("if-match: \"3\"\r\n") && seen[0].ends_with(r#"{"b":1}"#), "{seen:?}");
}

#[tokio::test]
async fn a_stream_that_is_cut_between_two_lines_has_not_ended() {
    let mock = Mock::start(|_, before| {
        let head = "content-type: application/x-ndjson\r\ntransfer-encoding: chunked\r\nconnection: close";
        format!("HTTP/1.1 200 OK\r\n{head}\r\n\r\n2\r\n7\n\r\n{}", ["0\r\n\r\n", ""][before])
    });
    let client = mock.await.client();
    for want in [&[Ok(7)][..], &[Ok(7), Err(true)]] {
        let lines = client.call(STREAM, &[]).lines().await.unwrap();
        let read: Vec<_> = within(lines.map(|line| line.map_err(|failure| is_temporary(&failure))).collect()).await;
        assert_eq!(read, want);
    }
}
