//! `image --push`, with a registry that has TLS and a password.

use bko_testkit::registries::{Kind, PASSWORD, Registry};
use bko_testkit::service::{finish, program};

use super::*;

fn push(to: &str) -> Command {
    let mut command = Command::new(bko_testkit::executable::executable().unwrap());
    command.args(["image", "--json", "--push", to]).env_remove("SSL_CERT_FILE").env("DOCKER_CONFIG", "/nowhere");
    command
}

fn refusal(command: &mut Command, code: i32) -> String {
    let output = command.output().unwrap();
    let said = String::from_utf8(output.stderr).unwrap();
    assert!(output.status.code() == Some(code) && !said.contains(PASSWORD), "{said}");
    said
}

#[test]
#[ignore = "needs docker-registry; run make test"]
fn two_architectures_become_one_index_with_the_digest_of_the_archive() {
    let (fixture, registry) = (Fixture::new(), Registry::start(Kind::Distribution2).unwrap());
    let platforms = [fixture.executable(Arch::Amd64, b"one"), fixture.executable(Arch::Arm64, b"other")];
    let repository = format!("{}/bko-install", registry.prefix());
    let push = |to: &str| {
        let mut command = push(to);
        command.args(platforms.iter().map(|it| format!("--executable={}={}", it.arch, it.executable.display())));
        command
    };
    assert!(refusal(&mut push(&repository), 1).contains("hint: --registry-ca FILE"));
    let trusting = |to: &str| {
        let mut command = push(to);
        command.arg("--registry-ca").arg(registry.ca().unwrap());
        command
    };
    assert!(refusal(&mut trusting(&repository), 1).contains(&format!("`docker login {}`", registry.host())));

    let (archive, _) = image(&platforms, None);
    let own_tag = format!("{}-{}", bko_base::VERSION, &archive.digest[7..19]);
    for (to, tag) in
        [(repository.clone(), &*own_tag), (repository.clone(), &own_tag), (format!("{repository}:v1"), "v1")]
    {
        let printed = finish(trusting(&to).env("DOCKER_CONFIG", registry.docker_config())).unwrap();
        let printed: Value = serde_json::from_str(&printed).unwrap();
        assert_eq!(printed["reference"], format!("{repository}:{tag}@{}", archive.digest));
        assert_eq!(printed["architectures"], serde_json::json!(["amd64", "arm64"]));

        // oras verifies every blob that it copies.
        let folder = fixture.path(tag);
        let mut copy = program("oras");
        copy.envs(registry.environment()).args(["cp", "--to-oci-layout", &format!("{repository}:{tag}")]);
        finish(copy.arg(format!("{}:it", folder.display()))).unwrap();
        assert!(std::fs::read_to_string(folder.join("index.json")).unwrap().contains(&archive.digest));
    }
}

#[test]
fn what_is_no_repository_is_refused_before_any_request() {
    let pinned = format!("127.0.0.1:1/bko@sha256:{}", "0".repeat(64));
    for (to, want) in [
        ("registry.example.org", "expected a registry and a name"),
        ("localhost:5000", "expected a registry and a name"),
        ("https://127.0.0.1:1/bko", "expected a registry and a name"),
        ("127.0.0.1:1/Acme/bko", "in lower case"),
        (&pinned, "omit the digest"),
    ] {
        let said = refusal(&mut push(to), 2);
        assert!(said.contains(want), "{to}: {said}");
    }
}
