//! Keeps a build from using the registry's image where Docker has a newer one of that name, such as a base image that
//! the command has just built.
//!
//! In: the command's `PATH`. Out: one that begins with wrappers of the Docker clients, which `docker.sh` explains.
//! IO: a folder.
#![expect(clippy::disallowed_methods, reason = "shell: finds programs, and writes their wrappers")]

use std::ffi::{OsStr, OsString};
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use bko_base::shell::quote;

const SCRIPT: &str = include_str!("docker.sh");
const CLIENTS: [&str; 3] = ["docker", "docker-compose", "buildx"];

/// The hint for a command that has failed, if one of its builds had a policy.
pub(super) const ADVICE: &str = "if a build failed because an image was \"denied by policy\" or its digest was not \
    found: the farm cannot use an image that only your Docker has. Push it first, link the builds with `contexts` in a \
    bake file, or build with --pull to use the registry's";

/// Writes the wrappers into a new folder, and returns the `PATH` that has them first.
pub(super) fn wrap_clients(folder: &Path) -> Result<OsString> {
    let path = std::env::var_os("PATH").unwrap_or_else(|| "/usr/bin:/bin".into());
    let failed = || format!("cannot write the wrappers of Docker's clients to \"{}\"", folder.display());
    write_wrappers(folder, &path).with_context(failed)?;
    Ok(std::env::join_paths([folder.join("bin")].into_iter().chain(std::env::split_paths(&path)))?)
}

/// Whether a build had a source policy.
pub(super) fn has_restricted(folder: &Path) -> bool {
    let mut entries = folder.read_dir().into_iter().flatten().flatten();
    entries.any(|entry| entry.file_name().to_string_lossy().starts_with("policy."))
}

fn write_wrappers(folder: &Path, path: &OsStr) -> std::io::Result<()> {
    fs::create_dir_all(folder.join("bin"))?;
    let quoted = |path: &Path| quote(&path.to_string_lossy());
    let docker = find("docker", path).unwrap_or_else(|| "false".into());
    for name in CLIENTS {
        let Some(program) = find(name, path) else { continue };
        let (program, docker, state) = (quoted(&program), quoted(&docker), quoted(folder));
        let file = folder.join("bin").join(name);
        fs::write(&file, format!("#!/bin/sh\nbko_program={program} bko_docker={docker} bko_folder={state}\n{SCRIPT}"))?;
        fs::set_permissions(&file, Permissions::from_mode(0o700))?;
    }
    Ok(())
}

fn find(name: &str, path: &OsStr) -> Option<PathBuf> {
    let is_program =
        |file: &PathBuf| file.metadata().is_ok_and(|it| it.is_file() && it.permissions().mode() & 0o111 != 0);
    std::env::split_paths(path).filter_map(|folder| std::path::absolute(folder.join(name)).ok()).find(is_program)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// A client that lists the file `images`, and prints the policy of any other command.
    const DOCKER: &str = r#"#!/bin/sh
        case "$1 $2" in
        'image ls') cat "${0%/*}/images" ;;
        *) cat "${EXPERIMENTAL_BUILDKIT_SOURCE_POLICY:-/dev/null}" ;;
        esac"#;

    fn workstation() -> tempfile::TempDir {
        let home = tempfile::tempdir().unwrap();
        // A file that this process had open for writing could be busy when another test forks.
        let script = "printf %s \"$1\" >\"$0\" && chmod 700 \"$0\"";
        let mut write = std::process::Command::new("sh");
        assert!(write.args(["-c", script]).arg(home.path().join("docker")).arg(DOCKER).status().unwrap().success());
        write_wrappers(&home.path().join("it's ours"), home.path().as_os_str()).unwrap();
        home
    }

    fn rules(home: &Path, line: &str) -> Value {
        let mut docker = std::process::Command::new("sh");
        let output = docker.arg(home.join("it's ours/bin/docker")).args(line.split(' ')).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        bko_base::json::from_slice::<Value>(&output.stdout).unwrap_or_default()["rules"].clone()
    }

    fn deny(image: &str) -> Value {
        json!({"selector": {"identifier": format!("docker-image://{image}")}, "action": "DENY"})
    }

    #[test]
    #[ignore = "needs cksum; run make test"]
    fn an_image_that_only_docker_has_is_denied_and_its_others_are_pinned() {
        let home = workstation();
        fs::write(home.path().join("images"), "<none>:<none> <none>\n").unwrap();
        assert_eq!(rules(home.path(), "build ."), Value::Null);
        assert!(!has_restricted(&home.path().join("it's ours")));

        fs::write(home.path().join("images"), "base:latest <none>\nacme/base:1 <none>\nr.test:5000/a:1 sha256:b\n")
            .unwrap();
        let pinned = json!({
            "selector": {"identifier": "docker-image://r.test:5000/a:1"},
            "action": "CONVERT",
            "updates": {"identifier": "docker-image://r.test:5000/a:1@sha256:b"},
        });
        let want = json!([deny("docker.io/library/base:latest"), deny("docker.io/acme/base:1"), pinned]);
        for line in ["build .", "buildx bake", "compose up"] {
            assert_eq!(rules(home.path(), line), want, "{line}");
        }
        assert!(rules(home.path(), "push a").is_null() && has_restricted(&home.path().join("it's ours")));
        assert_eq!(rules(home.path(), "build --pull ."), Value::Null);
    }

    #[test]
    #[ignore = "needs cksum; run make test"]
    fn without_an_engine_a_tag_is_denied_until_a_build_pushes_it() {
        let home = workstation();
        assert_eq!(rules(home.path(), "build -t acme/base ."), Value::Null);
        let denied = json!([deny("docker.io/acme/base:latest")]);
        assert_eq!(rules(home.path(), "build --push --tag=acme/base:latest ."), denied);
        assert_eq!(rules(home.path(), "build ."), Value::Null);
    }
}
