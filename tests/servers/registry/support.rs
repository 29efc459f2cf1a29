//! The server under test, and a client that shows each status.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, SystemTime};

use anyhow::Context as _;
use bko_apps_core::project::User;
use bko_testkit::pki::Authority;
use bko_testkit::process::answers;
use bko_testkit::service::{Service, program};
use reqwest::{Method, RequestBuilder};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use crate::registry::cluster::{self, Cluster};

pub(crate) const KEY: &[u8] = b"0123456789abcdef0123456789abcdef";
/// Distribution 2.8 and 3.
pub(crate) const VERSIONS: [&str; 2] = ["docker-registry", "registry"];
/// Two projects.
pub(crate) const SHOP: &str = "shop000000000000000000000";
pub(crate) const BLOG: &str = "blog000000000000000000000";
const IMAGE: &str = "application/vnd.oci.image.manifest.v1+json";
const INDEX: &str = "application/vnd.oci.image.index.v1+json";

pub(crate) fn hash(content: impl AsRef<[u8]>) -> String {
    hex::encode(Sha256::digest(content))
}

pub(crate) fn digest(content: &str) -> String {
    format!("sha256:{}", hash(content))
}

pub(crate) async fn until(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    bko_testkit::eventually(what, async || holds().await.then_some(()).context("it does not hold")).await.unwrap();
}

pub(crate) fn signal(pid: u32, signal: rustix::process::Signal) {
    rustix::process::kill_process(rustix::process::Pid::from_raw(pid as i32).unwrap(), signal).unwrap();
}

/// Makes a file, or a folder with all in it, so many days old.
pub(crate) fn age(path: &Path, days: u64) {
    for entry in std::fs::read_dir(path).into_iter().flatten() {
        age(&entry.unwrap().path(), days);
    }
    std::fs::File::open(path).unwrap().set_modified(SystemTime::now() - Duration::from_secs(days * 86400)).unwrap();
}

/// Writes a new authority and a certificate of it into `folder/tls`. Returns a client that trusts only that.
pub(crate) fn certify(folder: &Path) -> reqwest::Client {
    Authority::new(&folder.join("tls"), "ca").unwrap().sign("tls", ("", "registry"), &["127.0.0.1"]).unwrap();
    let mut roots = rustls::RootCertStore::empty();
    roots.add(CertificateDer::from_pem_file(folder.join("tls/ca.crt")).unwrap()).unwrap();
    let tls = rustls::ClientConfig::builder_with_provider(rustls::crypto::ring::default_provider().into());
    let tls = tls.with_safe_default_protocol_versions().unwrap().with_root_certificates(roots).with_no_client_auth();
    reqwest::Client::builder().tls_backend_preconfigured(tls).no_proxy().pool_max_idle_per_host(0).build().unwrap()
}

/// An image of one layer.
pub(crate) struct Image {
    pub(crate) layer: String,
    pub(crate) config: String,
    pub(crate) manifest: String,
}

fn descriptor(kind: &str, content: &str) -> Value {
    json!({"mediaType": kind, "digest": digest(content), "size": content.len()})
}

impl Image {
    pub(crate) fn of(layer: &str) -> Self {
        let rootfs = json!({"type": "layers", "diff_ids": [digest(layer)]});
        let config = json!({"architecture": "amd64", "os": "linux", "rootfs": rootfs}).to_string();
        let manifest = json!({
            "schemaVersion": 2, "mediaType": IMAGE,
            "config": descriptor("application/vnd.oci.image.config.v1+json", &config),
            "layers": [descriptor("application/vnd.oci.image.layer.v1.tar", layer)],
        });
        Self { layer: layer.into(), config, manifest: manifest.to_string() }
    }

    pub(crate) fn digest(&self) -> String {
        digest(&self.manifest)
    }

    pub(crate) fn index(&self) -> String {
        json!({"schemaVersion": 2, "mediaType": INDEX, "manifests": [descriptor(IMAGE, &self.manifest)]}).to_string()
    }
}

pub(crate) struct Server {
    /// Its address is that of the probes.
    pub(crate) service: Service,
    ports: [Service; 2],
    pub(crate) http: reqwest::Client,
    pub(crate) cluster: Cluster,
}

impl Server {
    pub(crate) async fn start(distribution: Option<&str>) -> Self {
        Self::start_with(distribution, &[]).await
    }

    pub(crate) async fn start_with(distribution: Option<&str>, flags: &[String]) -> Self {
        Self::launch(distribution, flags, false).await
    }

    /// Its volume is a tmpfs of 10 MiB. Also returns the path by which the test reaches that volume.
    pub(crate) async fn start_on_small_disk(distribution: &str) -> (Self, PathBuf) {
        let server = Self::launch(Some(distribution), &[], true).await;
        let volume = format!("/proc/{}/root{}", server.starts()[0].2, server.path("data").display());
        (server, volume.into())
    }

    async fn launch(distribution: Option<&str>, flags: &[String], has_small_disk: bool) -> Self {
        let [service, store, registry] = [(); 3].map(|()| Service::reserve(Ipv4Addr::LOCALHOST).unwrap());
        let (cluster, kubeconfig) = cluster::start().await;
        let mut server = Self { http: certify(service.folder()), service, ports: [store, registry], cluster };
        let mut command = Command::new(bko_testkit::executable::executable().unwrap());
        if has_small_disk {
            let script = r#"mkdir "$0" && mount -t tmpfs -o size=10m tmpfs "$0" && exec "$@""#;
            let executable = command.get_program().to_owned();
            command = Command::new("unshare");
            command.args(["--map-root-user", "--mount", "sh", "-c", script]).arg(server.path("data")).arg(executable);
        }
        command.env("KUBECONFIG", server.service.write("kubeconfig", &kubeconfig).unwrap());
        // Distribution would take this as a setting.
        command.env("REGISTRY_HTTP_ADDR", "nowhere").args(["app-agent", "registry"]).args(flags);
        std::fs::write(server.path("key"), KEY).unwrap();
        for (flag, name) in
            [("--data", "data"), ("--scratch", "scratch"), ("--key-file", "key"), ("--certificates", "tls")]
        {
            command.arg(flag).arg(server.path(name));
        }
        command.arg(format!("--listen={}", server.store())).arg(format!("--metrics-addr={}", server.service.address()));
        if let Some(name) = distribution {
            command
                .arg("--distribution")
                .arg(server.wrap(name))
                .arg(format!("--realm=https://{}/token", server.store()));
            command.arg(format!("--registry-port={}", server.registry().port()));
        }
        server.service.start(&command).unwrap();
        until("ready", async || server.is_ready().await).await;
        server
    }

    /// Distribution notes its starts, dies with the server, and does not collect while the file `hold` is there.
    fn wrap(&self, name: &str) -> PathBuf {
        let (folder, real) = (self.service.folder().display(), program(name));
        let script = format!(
            "#!/bin/sh\necho $1 $$ $PPID >> '{folder}/starts'\n\
             while [ $1 = garbage-collect -a -e '{folder}/hold' ]; do sleep 0.1; done\n\
             exec setpriv --pdeathsig KILL '{}' \"$@\"\n",
            real.get_program().display()
        );
        let path = self.service.write("distribution", &script).unwrap();
        bko_testkit::executable::make_runnable(&path).unwrap();
        path
    }

    /// Verb, process and parent of each start of Distribution.
    pub(crate) fn starts(&self) -> Vec<(String, u32, u32)> {
        let start = |line: &str| {
            let words: Vec<_> = line.split(' ').collect();
            (words[0].to_owned(), words[1].parse().unwrap(), words[2].parse().unwrap())
        };
        std::fs::read_to_string(self.path("starts")).unwrap().lines().map(start).collect()
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.service.folder().join(name)
    }

    pub(crate) fn store(&self) -> SocketAddr {
        self.ports[0].address()
    }

    pub(crate) fn registry(&self) -> SocketAddr {
        self.ports[1].address()
    }

    pub(crate) async fn is_ready(&self) -> bool {
        answers(&format!("http://{}/readyz", self.service.address())).await
    }

    pub(crate) fn call(&self, user: &User, method: Method, path: &str) -> RequestBuilder {
        self.http.request(method, format!("https://{}{path}", self.store())).header("X-Shpyrd-Token", user.token(KEY))
    }

    pub(crate) async fn collect(&self) -> (u16, String) {
        let answer = self.call(&User::Admin, Method::POST, "/collect").send().await.unwrap();
        (answer.status().as_u16(), answer.text().await.unwrap())
    }

    /// Asks for everything in these repositories, and works in the first.
    pub(crate) async fn session(&self, user: &User, repositories: &[&str]) -> Session<'_> {
        let scopes: Vec<_> =
            repositories.iter().map(|name| ("scope", format!("repository:{name}:pull,push"))).collect();
        let request = self.http.get(format!("https://{}/token", self.store())).query(&scopes);
        let answer = request.basic_auth(user.name(), Some(user.password(KEY))).send().await.unwrap();
        let token = answer.json::<Value>().await.unwrap()["token"].as_str().unwrap().to_owned();
        Session { server: self, repository: repositories[0].into(), token }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("{}", self.service.log());
        }
    }
}

pub(crate) struct Session<'a> {
    pub(crate) server: &'a Server,
    pub(crate) repository: String,
    pub(crate) token: String,
}

pub(crate) async fn status(request: RequestBuilder) -> u16 {
    request.send().await.unwrap().status().as_u16()
}

impl Session<'_> {
    pub(crate) fn request(&self, method: Method, path: &str) -> RequestBuilder {
        let url = format!("https://{}/v2/{}/{path}", self.server.registry(), self.repository);
        self.server.http.request(method, url).bearer_auth(&self.token).header("Accept", format!("{IMAGE}, {INDEX}"))
    }

    pub(crate) async fn get(&self, path: &str) -> u16 {
        status(self.request(Method::GET, path)).await
    }

    /// Like any client, it does not send what the registry says it has.
    pub(crate) async fn push_blob(&self, content: &str) -> Result<(), u16> {
        if status(self.request(Method::HEAD, &format!("blobs/{}", digest(content)))).await == 200 {
            return Ok(());
        }
        let begun = self.request(Method::POST, "blobs/uploads/").send().await.unwrap();
        let location = begun.headers().get("location").ok_or(begun.status().as_u16())?.to_str().unwrap();
        let put = self.server.http.put(format!("{location}&digest={}", digest(content))).bearer_auth(&self.token);
        created(status(put.body(content.to_owned())).await)
    }

    pub(crate) async fn push_manifest(&self, tag: &str, manifest: &str) -> Result<(), u16> {
        let kind = if manifest.contains(INDEX) { INDEX } else { IMAGE };
        let put = self.request(Method::PUT, &format!("manifests/{tag}")).header("Content-Type", kind);
        created(status(put.body(manifest.to_owned())).await)
    }

    pub(crate) async fn push(&self, tag: &str, image: &Image) -> Result<(), u16> {
        self.push_blob(&image.layer).await?;
        self.push_blob(&image.config).await?;
        self.push_manifest(tag, &image.manifest).await
    }

    /// Whether every byte of it can be pulled.
    pub(crate) async fn has(&self, image: &Image) -> bool {
        for (kind, content) in [("manifests", &image.manifest), ("blobs", &image.config), ("blobs", &image.layer)] {
            let answer = self.request(Method::GET, &format!("{kind}/{}", digest(content))).send().await.unwrap();
            if answer.text().await.unwrap() != *content {
                return false;
            }
        }
        true
    }
}

fn created(status: u16) -> Result<(), u16> {
    if status == 201 { Ok(()) } else { Err(status) }
}
