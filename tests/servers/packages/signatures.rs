//! `pkg sign` and `pkg verify` against real registries, and against cosign in both directions.

use std::fs;
use std::process::Command;

use bko_registry::{Blob, Descriptor, Digest, EMPTY_JSON, IMAGE_MANIFEST, Manifest, Reference, Repository};
use bko_testkit::http_proxy::{Fault, HttpProxy};
use bko_testkit::registries::{Kind, Registry};
use bko_testkit::service::program;
use tempfile::TempDir;

use bko_testkit::desk::{Outcome, Pushed, Source, bko, run};

const FORMS: [&str; 2] = ["bundle", "sig"];
const BUNDLE: &str = "application/vnd.dev.sigstore.bundle.v0.3+json";
const PASSWORD: &str = "canary pass";

/// A folder with the key pairs `a` and `b`, and a registry.
struct Desk {
    folder: TempDir,
    registry: &'static Registry,
}

impl Desk {
    fn new(kind: Kind) -> Self {
        let desk = Self { folder: TempDir::new().unwrap(), registry: Registry::shared(kind) };
        for name in ["a", "b"] {
            let pair = rcgen::KeyPair::generate().unwrap();
            desk.write(&format!("{name}.key"), &pair.serialize_pem());
            desk.write(&format!("{name}.pub"), &pair.public_key_pem());
        }
        desk
    }

    fn write(&self, file: &str, text: &str) {
        fs::write(self.folder.path().join(file), text).unwrap();
    }

    fn command(&self, mut command: Command, words: &str) -> Command {
        command.args(words.split_whitespace()).current_dir(&self.folder).envs(self.registry.environment());
        command.env("HOME", self.folder.path()).env("COSIGN_PASSWORD", PASSWORD);
        command
    }

    fn push(&self, name: &str, version: &str) -> Pushed {
        Source::new(&format!("signed-{name}"), version).push(self.command(bko(), ""), &self.registry.prefix(), &[])
    }

    fn pkg(&self, words: &str) -> Outcome {
        run(&mut self.command(bko(), &format!("pkg {words}")))
    }

    fn cosign(&self, words: &str) -> Outcome {
        run(&mut self.command(program("cosign"), words))
    }

    fn cosign_signs(&self, package: &str, key: &str, form: &str) {
        let flags = format!("--use-signing-config=false --tlog-upload=false --new-bundle-format={}", form == "bundle");
        self.cosign(&format!("sign --yes --key {key} {flags} {package}")).ok();
    }

    fn cosign_verifies(&self, package: &str, key: &str, form: &str) -> Outcome {
        let flags = format!("--insecure-ignore-tlog --new-bundle-format={}", form == "bundle");
        self.cosign(&format!("verify --key {key} {flags} {package}"))
    }

    /// Attaches any bytes as a bundle, as everybody can who may push.
    async fn attach(&self, repository: &Repository, digest: &Digest, bundle: &[u8], predicate: Option<&str>) {
        let client = self.registry.client();
        let (config, layer) = (Descriptor::of(EMPTY_JSON, b"{}"), Descriptor::of(BUNDLE, bundle));
        client.put_blob(repository, &config, Blob::Bytes("{}".into())).await.unwrap();
        client.put_blob(repository, &layer, Blob::Bytes(bundle.to_vec().into())).await.unwrap();
        let manifest = Manifest {
            media_type: Some(IMAGE_MANIFEST.into()),
            artifact_type: Some(BUNDLE.into()),
            config: Some(config),
            layers: vec![layer],
            subject: Some(Descriptor::new(IMAGE_MANIFEST, digest.clone(), 1)),
            annotations: predicate
                .into_iter()
                .map(|it| ("dev.sigstore.bundle.predicateType".into(), it.into()))
                .collect(),
            ..Manifest::default()
        };
        client.put_manifest(repository, None, IMAGE_MANIFEST, manifest.to_bytes().into()).await.unwrap();
    }
}

/// We sign before and after cosign, so each has to keep what the other stored.
#[test]
#[ignore = "make test-full PART=variants"]
fn in_variants_cosign_and_we_verify_each_other_in_both_forms_on_every_registry() {
    for kind in Kind::ALL {
        let desk = Desk::new(kind);
        desk.cosign("generate-key-pair").ok();
        for form in FORMS {
            let package = desk.push(&format!("both-{form}"), "1.0.0").reference;
            desk.pkg(&format!("sign {package} --key a.key --form {form}")).ok();
            desk.pkg(&format!("verify {package} --key cosign.pub")).fails(5, &["no trusted signature"]);
            desk.cosign_signs(&package, "cosign.key", form);
            assert_ne!(desk.cosign_verifies(&package, "b.pub", form).code, 0);
            desk.pkg(&format!("sign {package} --key b.key --form {form}")).ok();
            desk.cosign_verifies(&package, "b.pub", form).ok();
            for key in ["a.pub", "cosign.pub"] {
                assert_eq!(desk.pkg(&format!("verify {package} --key {key} -o json")).ok().json()["form"], form);
            }
        }
    }
}

#[test]
fn a_key_of_cosign_signs_with_its_password_only() {
    let desk = Desk::new(Kind::Referrers);
    desk.cosign("generate-key-pair").ok();
    let package = desk.push("encrypted", "1.0.0").reference;
    let mut sign = desk.command(bko(), &format!("pkg sign {package} --key cosign.key"));
    run(&mut sign).ok();
    desk.cosign_verifies(&package, "cosign.pub", "bundle").ok();
    let refused = run(sign.env("COSIGN_PASSWORD", "canary")).fails(2, &["password is wrong", "COSIGN_PASSWORD"]);
    assert!(!refused.stderr.contains("canary"));
}

#[test]
fn rsa_and_p384_keys_verify_and_do_not_sign() {
    let desk = Desk::new(Kind::Referrers);
    for (name, algorithm) in [("rsa", "RSA"), ("p384", "EC -pkeyopt ec_paramgen_curve:P-384")] {
        let package = desk.push(name, "1.0.0").reference;
        run(&mut desk.command(program("openssl"), &format!("genpkey -algorithm {algorithm} -out {name}.pem"))).ok();
        desk.pkg(&format!("sign {package} --key {name}.pem")).fails(2, &["not an ECDSA P-256 key"]);
        desk.cosign(&format!("import-key-pair --key {name}.pem --output-key-prefix {name}")).ok();
        desk.cosign_signs(&package, &format!("{name}.key"), "bundle");
        desk.pkg(&format!("verify {package} --key a.pub --key {name}.pub")).ok();
    }
}

#[test]
fn signing_again_writes_nothing() {
    let desk = Desk::new(Kind::Distribution3);
    let proxy = HttpProxy::start(&desk.registry.url());
    let package = desk.push("again", "1.0.0").reference;
    for form in FORMS {
        let sign = format!("sign {package} --key a.key --form {form} -o json");
        assert_eq!(desk.pkg(&sign).ok().json()["changed"], true);
        assert_eq!(desk.pkg(&sign.replace(&desk.registry.host(), &proxy.host())).ok().json()["changed"], false);
    }
    assert!(!proxy.seen().is_empty() && proxy.seen().iter().all(|seen| ["GET", "HEAD"].contains(&&*seen.method)));
}

#[test]
fn a_failed_lookup_is_neither_unsigned_nor_refused() {
    let desk = Desk::new(Kind::Referrers);
    let proxy = HttpProxy::start(&desk.registry.url());
    let package = desk.push("lookup", "1.0.0").reference.replace(&desk.registry.host(), &proxy.host());
    let verify = |failing: &'static str, status, key: &str| {
        proxy.set(move |seen| if seen.path.contains(failing) { Fault::Status(status) } else { Fault::None });
        let outcome = desk.pkg(&format!("verify {package} --key {key}"));
        proxy.clear();
        outcome
    };
    verify("nothing", 500, "a.pub").fails(5, &["is not signed"]);
    verify("/referrers/", 500, "a.pub").fails(1, &["cannot look up", "500"]);
    verify(".sig", 403, "a.pub").fails(1, &["cannot look up"]);
    desk.pkg(&format!("sign {package} --key a.key --form sig")).ok();
    verify("/blobs/", 503, "a.pub").fails(4, &["cannot look up"]);
    verify("/blobs/", 404, "a.pub").fails(5, &["its blob is missing"]);
    verify("/referrers/", 500, "b.pub").fails(1, &["cannot look up"]);
    verify("/referrers/", 500, "a.pub").ok();
}

#[tokio::test]
async fn a_stolen_or_broken_signature_is_refused_and_hides_no_good_one() {
    let desk = Desk::new(Kind::Referrers);
    let [good, evil] = ["1.0.0", "1.0.1"].map(|version| desk.push("stolen", version));
    let (client, repository) = (desk.registry.client(), good.repository.parse::<Repository>().unwrap());
    let verify = format!("verify {} --key a.pub", evil.reference);
    desk.pkg(&format!("sign {} --key a.key --form sig", good.reference)).ok();
    let [from, to] = [&good, &evil].map(|pushed| format!("{}.sig", pushed.digest.replace(':', "-")));
    let stolen = client.manifest(&repository.tagged(&from).unwrap()).await.unwrap().bytes;
    client.put_manifest(&repository, Some(&to), IMAGE_MANIFEST, stolen).await.unwrap();
    desk.pkg(&verify).fails(5, &["another digest", &good.digest]);

    for junk in [b"{".to_vec(), vec![b' '; (1 << 20) + 1]] {
        desk.attach(&repository, &evil.digest.parse().unwrap(), &junk, None).await;
    }
    desk.pkg(&verify).fails(5, &["cannot be read", "larger than 1 MiB"]);
    desk.pkg(&format!("sign {} --key a.key --form sig", evil.reference)).ok();
    desk.pkg(&verify).ok();
}

#[tokio::test]
async fn a_large_attestation_leaves_a_package_unsigned() {
    for kind in [Kind::Referrers, Kind::Distribution3] {
        let desk = Desk::new(kind);
        let Pushed { reference, repository, digest } = desk.push("attested", "1.0.0");
        let (sbom, predicate) = (vec![b' '; (1 << 20) + 1], Some("https://cyclonedx.org/bom"));
        desk.attach(&repository.parse().unwrap(), &digest.parse().unwrap(), &sbom, predicate).await;
        desk.pkg(&format!("verify {reference} --key a.pub")).fails(5, &["is not signed"]);
    }
}

#[tokio::test]
async fn a_recorded_keyless_bundle_of_the_public_instance_is_verified() {
    const DIGEST: &str = "sha256:a0cfc71271d6e278e57cd332ff957c3f7043fdda354c4cbb190a30d56efa01bf";
    const ISSUER: &str = "https://token.actions.githubusercontent.com";
    const SUBJECT: &str = "https://github.com/sigstore-conformance/extremely-dangerous-public-oidc-beacon\
        /.github/workflows/extremely-dangerous-oidc-beacon.yml@refs/heads/main";
    let desk = Desk::new(Kind::Referrers);
    desk.write("root.json", include_str!("../../vectors/sigstore/trusted-root.json"));
    let package: Reference = format!("{}/keyless@{DIGEST}", desk.registry.prefix()).parse().unwrap();
    let bundle = include_bytes!("../../vectors/sigstore/provenance.json");
    desk.attach(&package.repository, &DIGEST.parse().unwrap(), bundle, Some("https://slsa.dev/provenance/v1")).await;
    let verify = |subject: &str, issuer: &str| {
        let identity = format!("--certificate-identity {subject} --certificate-oidc-issuer {issuer}");
        desk.pkg(&format!("verify {package} {identity} --trusted-root root.json -o json"))
    };
    assert_eq!(verify(SUBJECT, ISSUER).ok().json()["signer"]["subject"], SUBJECT);
    verify("somebody@example.com", ISSUER).fails(5, &["another identity"]);
    verify(SUBJECT, "https://gitlab.com").fails(5, &["another issuer"]);
}

#[test]
fn mistakes_are_named_and_no_key_is_printed() {
    let desk = Desk::new(Kind::Referrers);
    let Pushed { reference, repository, digest } = desk.push("mistakes", "1.0.0");
    desk.pkg(&format!("sign {reference} --key a.pub")).fails(2, &["a.pub", "pass the private key"]);
    desk.pkg(&format!("verify {reference} --key a.key")).fails(2, &["a.key", "PUBLIC KEY"]);
    desk.pkg(&format!("verify {reference}")).fails(2, &["--key"]);
    desk.pkg(&format!("verify {reference} --certificate-identity a@b")).fails(2, &["--trusted-root"]);
    desk.pkg(&format!("sign {repository} --key a.key")).fails(2, &["does not include a version"]);
    desk.pkg(&format!("verify {repository}-typo@{digest} --key a.pub")).fails(1, &["-typo"]);
    assert!(desk.pkg(&format!("sign {repository}:1.0.0 --key a.key")).ok().stderr.contains("a tag can move"));
    desk.pkg(&format!("verify {repository}:1.0.0 --key b.pub")).fails(5, &["not trusted: key sha256:", &digest]);

    let key = rcgen::KeyPair::generate().unwrap().serialize_pem();
    let pasted = run(bko().args(["pkg", "sign", &reference, "--key", &key])).fails(2, &["name of a file"]);
    assert!(!pasted.stderr.contains(key.lines().nth(1).unwrap()));
}

#[test]
fn the_commands_of_the_guide_run() {
    let desk = Desk::new(Kind::Distribution2);
    let package = desk.push("guide", "1.0.0").reference;
    let blocks = include_str!("../../../docs/delivery/signatures.md").split("```sh\n").skip(1);
    for line in blocks.flat_map(|block| block.split("```").next().unwrap().lines()) {
        let (name, words) = line.split_once(' ').unwrap();
        let command = if name == "bko-install" { bko() } else { program(name) };
        run(&mut desk.command(command, &words.replace("\"$PACKAGE\"", &package))).ok();
    }
    desk.pkg(&format!("verify {package} --key release.pub")).ok();
}
