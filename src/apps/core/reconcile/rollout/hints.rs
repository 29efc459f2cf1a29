//! What to change or to type after a failure.

use k8s_openapi::api::core::v1::Pod;

use super::container;
use crate::api::label;
use crate::reconcile::context::label;
use crate::root;

const EXECUTABLE: &str = "make the file executable with `chmod +x`, commit that, and deploy again";
/// What programs say when their user has too few rights. s6-overlay has words of its own.
const NEEDS_ROOT: [&str; 7] = [
    "permission denied",
    "eacces",
    "operation not permitted",
    "must be run as root",
    "must be root",
    "belongs to uid 0",
    "s6-overlay-suexec: fatal",
];
/// A database or an SSH server that says no. Root would not help.
const DENIED_ELSEWHERE: [&str; 3] = ["permission denied for ", "permission denied to ", "permission denied ("];
/// What PostgreSQL says to a client that expects to own the whole server.
const NEEDS_SUPERUSER: [&str; 4] = [
    "permission denied to create role",
    "permission denied to create database",
    "must be superuser",
    "no pg_hba.conf entry",
];
/// What the launcher of buildpacks says before the error of a program that it cannot start.
pub(super) const LAUNCH_FAILED: &str = "failed to launch: path lookup: ";

/// For a failure of which no more is known than its reason.
pub(super) fn of_reason(reason: &str) -> Option<String> {
    let hint = match reason {
        "QuotaExceeded" => {
            "free up quota with `bko-install app scale` or `bko-install app resize`, or ask for a higher quota"
        }
        "ImagePull" => {
            "run `bko-install cluster check` to see whether each node can pull images, and then `bko-install app \
             retry`"
        }
        "Misconfigured" | "WriteRefused" => "fix the problem in the message, or show it to the cluster's administrator",
        "DeadlineExceeded" => "if the app only needs more time, raise rollout.deadline in shpyrd.yaml",
        "ReleaseCommandFailed" => "`bko-install app retry` runs the release command again",
        "RunOnceFailed" => "fix what its log says; `bko-install app retry` runs the process again",
        "RestorePointFailed" => {
            "`bko-install app backups` shows the state of each backup; fix the cause and run `bko-install app \
             retry`, or deploy without a restore point by setting rollout.backup to false in shpyrd.yaml"
        }
        _ => return None,
    };
    Some(hint.into())
}

pub(super) fn memory(name: &str) -> String {
    format!(
        "give the process more memory with `bko-install app resize {name}=SIZE`, or with processes.{name}.size in \
         shpyrd.yaml"
    )
}

pub(super) fn room(name: &str) -> String {
    format!(
        "choose a smaller size with `bko-install app resize {name}=SIZE`, run fewer instances, or add a node; a \
             rollout needs capacity for new instances beside the old ones"
    )
}

pub(super) fn unhealthy(name: &str) -> String {
    format!("find out why the process hangs, or relax processes.{name}.healthCheck in shpyrd.yaml")
}

/// For a process that ends with 0.
pub(super) fn done(name: &str) -> String {
    format!(
        "keep the command running in the foreground; if it is a one-off task for `bko-install app run`, remove \
             it from the Procfile or set processes.{name}.replicas to 0 in shpyrd.yaml"
    )
}

fn not_found(name: &str) -> String {
    format!("install the program in the image, or fix its name in the Procfile, CMD or processes.{name}.command")
}

/// What the runtime means, and a hint, if it is about the command.
pub(in crate::reconcile) fn of_start_error(said: &str, name: &str) -> Option<(String, String)> {
    // The first is runc's way to name it, and the second is crun's.
    let named = |before: &str, after: char| said.split_once(before)?.1.split_once(after);
    let (program, why) = named("exec: \"", '"').or_else(|| named("executable file `", '`'))?;
    if why.contains("permission denied") || why.contains("is a directory") {
        return Some((format!("\"{program}\" is not executable"), EXECUTABLE.into()));
    }
    let hint = match program.rsplit('/').next() {
        Some("sh" | "bash") => format!(
            "a command line needs a shell: build on an image that has one, or give processes.{name}.command in \
             shpyrd.yaml as a list of words"
        ),
        _ => not_found(name),
    };
    let is_missing = why.contains("not found") || why.contains("no such file");
    is_missing.then(|| (format!("the image does not contain \"{program}\""), hint))
}

/// `line` is in lower case.
fn is_denied(line: &str) -> bool {
    NEEDS_ROOT.iter().any(|words| line.contains(words)) && !DENIED_ELSEWHERE.iter().any(|words| line.contains(words))
}

/// For root in a user namespace whose log shows a denied operation. Without consent, that root has no capabilities.
pub(super) fn of_missing_capability(pod: &Pod, tail: &str) -> Option<String> {
    let spec = pod.spec.as_ref()?;
    let is_root = spec.security_context.as_ref()?.run_as_user == Some(0);
    let context = spec.containers.first()?.security_context.as_ref();
    let has_capabilities = context.and_then(|context| context.capabilities.as_ref()?.add.as_ref()).is_some();
    let tail = tail.to_lowercase();
    // No capability lets root start a file that is not executable.
    let is_not_executable =
        container::last_exit(pod).is_some_and(|exit| exit.exit_code == 126) && tail.contains("permission denied");
    if !is_root || has_capabilities || is_not_executable || !tail.lines().any(is_denied) {
        return None;
    }
    Some(format!(
        "the process runs as root without capabilities, so it cannot switch users or change other users' files: \
             have an administrator run `{}`, and then run `bko-install app redeploy`",
        root::consent(label(&pod.metadata, label::APP)?)
    ))
}

/// For a program that has ended by itself, from its exit code and its last lines.
pub(super) fn of_exit(pod: &Pod, tail: &str) -> String {
    let name = label(&pod.metadata, label::PROCESS).unwrap_or_default();
    let (code, tail) = (container::last_exit(pod).map(|exit| exit.exit_code), tail.to_lowercase());
    let context = pod.spec.as_ref().and_then(|spec| spec.security_context.as_ref());
    let is_unprivileged = context.is_some_and(|context| context.run_as_non_root == Some(true));
    let not_launched = tail.lines().find_map(|line| of_start_error(line.split_once(LAUNCH_FAILED)?.1, name));
    let lacks_interpreter = |line: &str| line.starts_with("exec ") && line.ends_with("no such file or directory");
    if tail.contains("exec format error") {
        "the program is for another architecture, or is a script without a `#!` line: fix that in the image".into()
    } else if tail.contains("error while loading shared libraries") {
        "the image lacks a library that the program needs: install the one that its last lines name".into()
    } else if tail.lines().any(lacks_interpreter) {
        "the image is missing the program's interpreter or C library, or the script has Windows line endings".into()
    } else if let Some(hint) = not_launched.map(|(_, hint)| hint).or_else(|| of_missing_capability(pod, &tail)) {
        hint
    } else if tail.contains("/8' does not appear to be an ipv4 or ipv6 address") {
        "gunicorn before 24.1 accepts no network in FORWARDED_ALLOW_IPS: upgrade it, or set that config var yourself"
            .into()
    } else if tail.contains("could not change permissions of directory") {
        format!(
            "PostgreSQL must own its data folder, and the top of a volume belongs to root: set PGDATA in \
             processes.{name}.env to a folder within the volume, such as /var/lib/postgresql/data/pgdata"
        )
    } else if NEEDS_SUPERUSER.iter().any(|words| tail.contains(words)) {
        "the login of a PostgreSQL add-on is no superuser, and has one database: if the app needs more, run the \
         server as a process, as `bko-install app init --as-process SERVICE` does for a Compose file"
            .into()
    } else if code == Some(127) {
        not_found(name)
    } else if code == Some(126) {
        EXECUTABLE.into()
    } else if is_unprivileged && tail.lines().any(is_denied) {
        "the process does not run as root: make its user the owner of those files in the Dockerfile, or, if the \
             image needs root, set `build.root: true` in shpyrd.yaml"
            .into()
    } else if tail.contains("heap out of memory") || tail.contains("outofmemoryerror") {
        memory(name)
    } else if tail.trim().is_empty() {
        "the process printed nothing: check its command, and make it log to standard output".into()
    } else {
        "fix the error in the last lines of output and deploy again, or add what is missing: a variable with \
             `bko-install app config set`, an add-on with `bko-install app attach`"
            .into()
    }
}
