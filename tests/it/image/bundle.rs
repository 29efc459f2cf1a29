//! `bundle create`, `verify` and `push`, with real registries.

use std::net::Ipv4Addr;
use std::process::Command;

use bko_base::arch::Arch;
use bko_registry::{Blob, Client, Credentials, Descriptor, IMAGE_INDEX, IMAGE_MANIFEST, Manifest, Reference, Settings};
use bko_testkit::http_proxy::{Fault, HttpProxy};
use bko_testkit::registries::{Kind, Registry};
use bko_testkit::service::{Service, finish, program};
use serde_json::{Value, json};

use super::Fixture;

const BASE: &str = "docker.io/library/base:1";
const DOCKER_MANIFEST: &str = "application/vnd.docker.distribution.manifest.v2+json";
const LAYER_SIZE: usize = 300_000;

/// A folder, and a registry behind a proxy that has every image of the default profile for two architectures.
struct Outside {
    fixture: Fixture,
    proxy: HttpProxy,
    registry: Service,
    /// The index of [`BASE`], and its layer for amd64.
    base: (Descriptor, Descriptor),
}

impl Outside {
    async fn start() -> Self {
        let mut registry = Service::reserve(Ipv4Addr::LOCALHOST).unwrap();
        let config = json!({
            "version": "0.1", "log": {"level": "error"}, "http": {"addr": registry.address().to_string()},
            "storage": {"filesystem": {"rootdirectory": registry.folder().join("data")}},
        });
        let config = registry.write("config.yaml", &config.to_string()).unwrap();
        registry.start(program("docker-registry").arg("serve").arg(config)).unwrap();
        let (proxy, host) =
            (HttpProxy::start(&format!("http://{}", registry.address())), registry.address().to_string());
        let listed = finish(Command::new(crate::executable()).args(["images", "list", "--image", BASE])).unwrap();
        for name in listed.lines().filter(|name| *name != BASE) {
            publish(&host, name, IMAGE_MANIFEST).await;
        }
        let base = publish(&host, BASE, DOCKER_MANIFEST).await;
        let fixture = Fixture::new();
        for arch in [Arch::Amd64, Arch::Arm64] {
            std::fs::rename(fixture.executable(arch, b"body").executable, fixture.path(arch.as_str())).unwrap();
        }
        Self { fixture, proxy, registry, base }
    }

    /// Runs a command that must end with this code, and returns its output, or else its errors.
    #[track_caller]
    fn run(&self, line: &str, code: i32) -> String {
        let mut command = Command::new(crate::executable());
        command.args(line.split(' ')).current_dir(self.fixture.path(""));
        let output = command.env("KUBECONFIG", "/nowhere").env("DOCKER_CONFIG", "/nowhere").output().unwrap();
        let [out, err] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
        assert_eq!(output.status.code(), Some(code), "{line}\n{out}{err}");
        if code == 0 { out } else { err }
    }

    #[track_caller]
    fn create(&self, words: &str, code: i32) -> String {
        let from = format!("--from-registry {0} --plain-http {0}", self.proxy.host());
        self.run(&format!("bundle create {words} --executable amd64=amd64 --add-image base:1 {from} --json"), code)
    }

    fn read(&self, file: &str) -> Vec<u8> {
        std::fs::read(self.fixture.path(file)).unwrap()
    }

    /// How many requests of a method have had this text in their path.
    fn requests(&self, method: &str, text: &str) -> usize {
        self.proxy.seen().iter().filter(|seen| seen.method == method && seen.path.contains(text)).count()
    }
}

fn layer(name: &str, arch: &str) -> Vec<u8> {
    format!("layer of {name} for {arch}\n").bytes().cycle().take(LAYER_SIZE).collect()
}

/// Pushes an index of two images. Returns it, and the layer for amd64.
async fn publish(host: &str, name: &str, media_type: &str) -> (Descriptor, Descriptor) {
    let settings = Settings { plain_http: vec![host.to_owned()], ..Settings::default() };
    let client = Client::new(settings, Credentials::default()).unwrap();
    let to: Reference = format!("{host}/{}", name.split_once('/').unwrap().1).parse().unwrap();
    let mut index = Manifest { media_type: Some(IMAGE_INDEX.into()), ..Manifest::default() };
    let (layer_type, config_type) = match media_type {
        DOCKER_MANIFEST => {
            ("application/vnd.docker.image.rootfs.diff.tar", "application/vnd.docker.container.image.v1+json")
        }
        _ => ("application/vnd.oci.image.layer.v1.tar", "application/vnd.oci.image.config.v1+json"),
    };
    for arch in ["amd64", "arm64"] {
        let platform = json!({"architecture": arch, "os": "linux"});
        let config = (platform.to_string().into_bytes(), config_type);
        let mut blobs = Vec::new();
        for (bytes, kind) in [(layer(name, arch), layer_type), config] {
            let blob = Descriptor::of(kind, &bytes);
            client.put_blob(&to.repository, &blob, Blob::Bytes(bytes.into())).await.unwrap();
            blobs.push(blob);
        }
        let config = blobs.pop();
        let bytes =
            Manifest { media_type: Some(media_type.into()), config, layers: blobs, ..Manifest::default() }.to_bytes();
        index.manifests.push(Descriptor { platform: Some(platform), ..Descriptor::of(media_type, &bytes) });
        client.put_manifest(&to.repository, None, media_type, bytes.into()).await.unwrap();
    }
    client.put_manifest(&to.repository, to.tag.as_deref(), IMAGE_INDEX, index.to_bytes().into()).await.unwrap();
    (Descriptor::of(IMAGE_INDEX, &index.to_bytes()), Descriptor::of(layer_type, &layer(name, "amd64")))
}

fn position(bytes: &[u8], text: &str) -> Option<usize> {
    bytes.windows(text.len()).position(|window| window == text.as_bytes())
}

fn images(summary: &str) -> Vec<(String, String)> {
    let summary: Value = serde_json::from_str(summary).unwrap();
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    summary["images"].as_array().unwrap().iter().map(|image| (text(&image["name"]), text(&image["digest"]))).collect()
}

#[tokio::test]
#[ignore = "needs docker-registry and skopeo; run make test"]
async fn a_bundle_has_the_images_that_an_own_operator_starts() {
    const PROFILE: &str = "extends: default\ncomponents:\n  - {name: own, path: own.yaml, runlevel: rc2, \
                           namespace: tools, images: ['one.example/acme/declared:1']}\n";
    const OWN: &str =
        "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: own}\ndata: {image: 'one.example/acme/found:1'}\n";
    let outside = Outside::start().await;
    std::fs::write(outside.fixture.path("mine.yaml"), PROFILE).unwrap();
    std::fs::write(outside.fixture.path("own.yaml"), OWN).unwrap();
    let wanted = ["one.example/acme/declared:1", "one.example/acme/found:1"];
    for name in wanted {
        publish(&outside.registry.address().to_string(), name, IMAGE_MANIFEST).await;
    }
    let bundled = images(&outside.create("own.tar --profile mine.yaml", 0));
    assert!(wanted.iter().all(|image| bundled.iter().any(|(name, _)| name == image)), "{bundled:?}");
}

#[tokio::test]
#[ignore = "needs docker-registry and skopeo; run make test"]
async fn a_bundle_has_the_listed_images_and_other_tools_read_it() {
    let outside = Outside::start().await;
    let created = outside.create("one.tar", 0);
    assert_eq!(outside.run("bundle verify one.tar --json", 0), created);
    let listed = outside.run("images list --executable amd64=amd64", 0);
    let mut wanted = Vec::from_iter(listed.lines().chain([BASE]));
    let mut names = Vec::from_iter(images(&created).into_iter().map(|(name, _)| name));
    wanted.sort_unstable();
    names.sort_unstable();
    assert_eq!(names, wanted);
    assert!(position(&outside.read("one.tar"), "base:1 for arm64").is_none());

    // The values of the installation behind the air gap give the same bundle.
    outside.create("two.tar --set images.registry=127.0.0.1:1/inside", 0);
    assert!(outside.read("one.tar") == outside.read("two.tar"));

    let (from, to) = (format!("oci-archive:one.tar:{BASE}"), "dir:copied");
    let mut skopeo = program("skopeo");
    skopeo.args(["--insecure-policy", "--override-arch=amd64", "--tmpdir"]).arg(outside.fixture.path(""));
    skopeo.args(["copy", from.as_str(), to]);
    finish(skopeo.current_dir(outside.fixture.path(""))).unwrap();
    assert!(outside.read(&format!("copied/{}", outside.base.1.digest.hex())) == layer(BASE, "amd64"));

    assert!(outside.create("no.tar --arch amd64,arm64", 2).contains("needs an executable for arm64"));
    assert!(outside.create("no.tar --skip-image nginx", 2).contains("matches no third-party image"));
    assert!(outside.create("no.tar --add-image absent:1", 1).contains("library/absent:1"));
    assert!(!outside.fixture.path("no.tar").exists());

    std::fs::write(outside.fixture.path("notes.txt"), "precious").unwrap();
    assert!(outside.create("notes.txt", 2).contains("exists and is not a bundle"));
    assert_eq!(outside.read("notes.txt"), b"precious");
    assert_eq!(outside.create("one.tar", 0), created);
}

#[tokio::test]
#[ignore = "needs docker-registry; run make test"]
async fn two_architectures_and_a_pinned_digest_reach_a_registry_with_a_login() {
    let (outside, inside) = (Outside::start().await, Registry::start(Kind::Distribution2).unwrap());
    let pinned = &outside.base.0.digest;
    outside.create(&format!("one.tar --executable arm64=arm64 --add-image base@{pinned}"), 0);
    let push = format!("bundle push one.tar --json --registry {} --registry-ca", inside.prefix());
    let push = format!("{push} {}", inside.ca().unwrap().display());
    assert!(outside.run(&push, 1).contains(&format!("`docker login {}`", inside.host())));

    let pushed = outside.run(&format!("{push} --docker-config {}", inside.docker_config().display()), 0);
    let pushed = images(&pushed);
    assert!(pushed.iter().any(|(name, digest)| name.contains("/library/base:bundle-") && digest == pinned.as_str()));
    assert_eq!(pushed.iter().filter(|(name, _)| name.contains("/library/bko-install:")).count(), 2);
    for (name, digest) in pushed {
        let found = inside.client().manifest(&name.parse().unwrap()).await.unwrap();
        assert_eq!(found.descriptor.digest.as_str(), digest, "{name}");
        assert!(["amd64", "arm64"].iter().all(|arch| found.manifest.image_for(arch).is_some()), "{name}");
    }
}

#[tokio::test]
#[ignore = "needs docker-registry; run make test"]
async fn a_damaged_bundle_is_refused_before_a_cluster_or_a_registry_is_asked() {
    let outside = Outside::start().await;
    outside.create("good.tar", 0);
    let (good, asked) = (outside.read("good.tar"), outside.proxy.seen().len());
    let replaced = |old: &str, new: &str| {
        let (mut bytes, at) = (good.clone(), position(&good, old).unwrap());
        bytes[at..at + new.len()].copy_from_slice(new.as_bytes());
        bytes
    };
    let header = position(&good, &format!("blobs/sha256/{}", outside.base.1.digest.hex())).unwrap();
    let without_layer = [&good[..header], &good[header + 512 + LAYER_SIZE.next_multiple_of(512)..]].concat();
    for (bytes, want) in [
        (replaced("base:1 for amd64", "case"), "does not match its digest"),
        (replaced("library/base:1", "library/case:1"), "index.json does not match"),
        (replaced("bundle.format\":\"1", "bundle.format\":\"2"), "has format 2"),
        (good[..header + 1000].to_vec(), "truncated"),
        (good[..good.len() - 1].to_vec(), "truncated"),
        (without_layer, "image \"docker.io/library/base:1\" is incomplete"),
        (b"password: canary\n".repeat(100), "is not a bundle"),
    ] {
        std::fs::write(outside.fixture.path("bad.tar"), bytes).unwrap();
        let init = format!("cluster init --bundle bad.tar --registry {}", outside.proxy.host());
        for line in ["bundle verify bad.tar", init.as_str()] {
            let said = outside.run(line, 1);
            assert!(said.contains(want) && !said.contains("canary"), "{line}: {said}");
        }
    }
    assert!(outside.run("bundle verify /dev/zero", 2).contains("not a regular file"));
    assert_eq!(outside.proxy.seen().len(), asked);
}

#[tokio::test]
#[ignore = "make test-full PART=variants"]
async fn in_variants_an_interrupted_download_and_an_interrupted_push_continue() {
    let outside = Outside::start().await;
    outside.create("whole.tar", 0);
    let layer = outside.base.1.digest.hex().to_owned();
    let cut = layer.clone();
    outside.proxy.set(move |seen| match (seen.path.contains(&cut), seen.headers.contains_key("range")) {
        (true, false) => Fault::CutAfter(1000),
        (true, true) => Fault::Status(404),
        _ => Fault::None,
    });
    outside.create("one.tar", 1);
    assert!(!outside.fixture.path("one.tar").exists());
    outside.run("bundle verify one.tar.partial", 1);

    outside.proxy.clear();
    let before = outside.proxy.seen().len();
    outside.create("one.tar", 0);
    let again = Vec::from_iter(outside.proxy.seen().into_iter().skip(before).filter(|seen| seen.path.contains(&layer)));
    assert!(again.len() == 1 && again[0].headers["range"] == "bytes=1000-299999", "{again:?}");
    assert!(outside.read("one.tar") == outside.read("whole.tar") && !outside.fixture.path("one.tar.partial").exists());

    // After a power cut, the file may lack bytes that were reported as written.
    let mut spoiled = outside.read("whole.tar");
    let at = position(&spoiled, "base:1 for amd64").unwrap();
    spoiled[at] = 0;
    std::fs::write(outside.fixture.path("two.tar.partial"), spoiled).unwrap();
    let downloads = outside.requests("GET", "/blobs/");
    outside.create("two.tar", 0);
    assert_eq!(outside.requests("GET", "/blobs/"), downloads + 1);
    assert!(outside.read("two.tar") == outside.read("whole.tar"));

    let push = format!("bundle push one.tar --registry {0}/inside --plain-http {0}", outside.proxy.host());
    outside.proxy.set(|seen| match (seen.method.as_str(), seen.path.contains("/base/manifests/")) {
        ("PUT", true) => Fault::Status(403),
        _ => Fault::None,
    });
    outside.run(&push, 1);
    outside.proxy.clear();
    outside.run(&push, 0);
    assert_eq!(outside.requests("PUT", &layer), 1);
    let writes = outside.requests("PUT", "/");
    outside.run(&push, 0);
    assert_eq!(outside.requests("PUT", "/"), writes);
}
