//! `pkg init`, `lint`, `build`, `push`, `inspect` and `pull`.

mod build;
mod datakit;
mod files;
mod fuzz;
mod hostile;
mod lint;
mod migrations;
mod push;

use std::path::Path;
use std::process::Command;

use bko_registry::{Blob, Descriptor, Digest, IMAGE_MANIFEST, Manifest, Reference};
use bko_testkit::registries::{Kind, Registry};

use bko_testkit::desk::{Outcome, bko, run};

/// `pkg` with arguments that have no spaces, in a folder.
fn command(folder: &Path, arguments: &str) -> Command {
    let mut command = bko();
    command.current_dir(folder).arg("pkg").args(arguments.split_whitespace());
    command
}

fn pkg(folder: &Path, arguments: &str) -> Outcome {
    run(&mut command(folder, arguments))
}

/// Runs a script in a folder. It can call `bko-install`, and `$REPOSITORY` is this repository.
#[track_caller]
fn shell(folder: &Path, script: &str) -> String {
    let executable = std::path::absolute(bko().get_program()).unwrap();
    let mut bash = Command::new("bash");
    bash.env_clear().env("PATH", std::env::var_os("PATH").unwrap()).env("HOME", folder).env("BKO", executable);
    bash.env("REPOSITORY", bko_testkit::repository()).current_dir(folder);
    run(bash.args(["-euxo", "pipefail", "-c", &format!("bko-install() {{ \"$BKO\" \"$@\"; }}\n{script}")])).ok().stdout
}

/// Pushes an image without layers. Each `author` gives another digest.
pub(crate) async fn image(registry: &Registry, reference: &str, author: &str) -> Digest {
    let (client, Reference { repository, tag, .. }) = (registry.client(), reference.parse().unwrap());
    let config = format!(r#"{{"architecture":"amd64","os":"linux","author":"{author}"}}"#);
    let descriptor = Descriptor::of("application/vnd.oci.image.config.v1+json", config.as_bytes());
    client.put_blob(&repository, &descriptor, Blob::Bytes(config.into())).await.unwrap();
    let manifest =
        Manifest { media_type: Some(IMAGE_MANIFEST.into()), config: Some(descriptor), ..Manifest::default() };
    client.put_manifest(&repository, tag.as_deref(), IMAGE_MANIFEST, manifest.to_bytes().into()).await.unwrap()
}

#[tokio::test]
async fn the_commands_of_the_guide_run() {
    let (registry, folder) = (Registry::shared(Kind::Distribution3), tempfile::tempdir().unwrap());
    let host = format!("{}/guide", registry.host());
    let digest = image(registry, &format!("{host}/data/images/sales/order-totals:0.1.0"), "guide").await;
    let guide = std::fs::read_to_string(bko_testkit::repository().join("docs/delivery/packages.md")).unwrap();
    let script: String = guide.split("```sh\n").skip(1).map(|rest| rest.split("```").next().unwrap()).collect();
    let printed = shell(folder.path(), &script.replace("registry.example.com", &host));
    assert!(printed.contains(&format!("{host}/data/images/sales/order-totals@{digest}")), "{printed}");

    let manifest = guide.split("```yaml\n").nth(1).unwrap().split("```").next().unwrap();
    std::fs::write(folder.path().join("order-totals/dk.yaml"), manifest).unwrap();
    pkg(folder.path(), "lint --strict order-totals").ok();
}

#[test]
fn the_example_keeps_the_password_out_of_the_arguments() {
    let folder = tempfile::tempdir().unwrap();
    for (login, want) in
        [("ada:a%40%2541%5C%C3%A9z%0A@", "ada@h:1/d a@%41\\éz\n"), ("ada:a@", "ada@h:1/d a"), ("", "h:1/d ")]
    {
        let script =
            r#"psql() { printf %s "$1 ${PGPASSWORD-}" >seen; exit 1; }; . "$REPOSITORY/examples/package/run.sh""#;
        let line = format!("DK_STORE_DSN_WAREHOUSE=postgresql://{login}h:1/d sh -c '{script}' || cat seen");
        assert_eq!(shell(folder.path(), &line), format!("postgresql://{want}"));
    }
}
