//! What is wrong with a process's own image, variables, user and files. No message repeats a value or a file's text.

use std::collections::BTreeMap;

use bko_base::value::syntax::{is_digest, split_image};
use bko_base::{dns, printable};

use super::{value, variable};
use crate::api::{MOST_PROCESS_TYPES, MountedFile, Process};
use crate::{quantity, template};

/// The size limit of a mounted file, in bytes.
pub(crate) const LARGEST_FILE: usize = 256 << 10;
/// The variables and files of all processes, in bytes. The App and each Release hold them, and a deploy's request may
/// have 1 MiB.
pub const LARGEST_TOTAL: usize = 512 << 10;
/// The variables of one process.
pub const MOST_VARIABLES: usize = 1000;
/// The mounted files of one process.
pub const MOST_FILES: usize = 100;
const MOST_TEMPORARY_FOLDERS: usize = 32;
const LONGEST_IMAGE: usize = 512;
const LONGEST_PATH: usize = 1024;
const LONGEST_USER: usize = 32;
/// The platform sets these only for processes that run the app's image.
const FREE_WITH_OWN_IMAGE: [&str; 2] = ["PORT", "REVISION"];

/// Checks the limits that hold for all processes together.
pub(super) fn check_total(processes: &BTreeMap<String, Process>) -> Result<(), String> {
    if processes.len() > MOST_PROCESS_TYPES {
        return Err(format!("expected at most {MOST_PROCESS_TYPES} process types"));
    }
    let variables = processes.values().flat_map(|process| &process.env).map(|(name, text)| name.len() + text.len());
    let files = processes.values().flat_map(|process| &process.files).map(|file| file.content.len());
    if variables.chain(files).sum::<usize>() > LARGEST_TOTAL {
        let most = LARGEST_TOTAL >> 10;
        return Err(format!("all env and files together exceed {most} KiB; put large files into an image or a volume"));
    }
    Ok(())
}

/// The fault begins with the name of its field.
pub(super) fn check(process: &Process) -> Result<(), String> {
    if !process.image.as_deref().is_none_or(is_image) {
        return Err(format!(
            "image: expected [HOST/]NAME[:TAG][@sha256:DIGEST] in up to {LONGEST_IMAGE} characters, with NAME in lower \
             case, and without a scheme, a password or a variable"
        ));
    }
    if !process.user.as_deref().is_none_or(is_user) {
        return Err("user: expected a name or a number, and optionally a group, such as root, 1000 or 33:33".into());
    }
    if !process.working_dir.as_deref().is_none_or(is_absolute) {
        return Err(format!("workingDir: expected a path that begins with /, in up to {LONGEST_PATH} characters"));
    }
    if !process.shared_memory.as_deref().is_none_or(|size| is_size(size, 1 << 20, 64 << 30)) {
        return Err("sharedMemory: expected 1Mi to 64Gi, such as 256Mi".into());
    }
    if !process.temporary_size.as_deref().is_none_or(|size| is_size(size, 256 << 20, 16 << 40)) {
        return Err("temporarySize: expected 256Mi to 16Ti, such as 8Gi".into());
    }
    let folders = &process.temporary_folders;
    if folders.len() > MOST_TEMPORARY_FOLDERS || !folders.iter().all(|folder| is_absolute(folder)) {
        return Err(format!("temporaryFolders: expected at most {MOST_TEMPORARY_FOLDERS} paths that begin with /"));
    }
    if !process.hostname.as_deref().is_none_or(dns::is_label) {
        return Err("hostname: expected up to 63 lower-case letters, digits and hyphens, without a dot".into());
    }
    check_env(process).map_err(|fault| format!("env: {fault}"))?;
    check_files(process).map_err(|fault| format!("files: {fault}"))
}

fn is_image(reference: &str) -> bool {
    let (name, tag, digest) = split_image(reference);
    let (host, path) =
        name.split_once('/').filter(|(host, _)| host.contains(['.', ':'])).unwrap_or(("localhost", name));
    reference.len() <= LONGEST_IMAGE
        && digest.is_none_or(is_digest)
        && tag.is_none_or(|tag| is_word(tag, "_.-"))
        && is_word(host, ".-:[]")
        && path.split('/').all(|part| is_word(part, "_.-") && !part.contains(char::is_uppercase))
}

/// Whether a text is not empty, and has only ASCII letters, digits and this punctuation.
fn is_word(text: &str, punctuation: &str) -> bool {
    !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || punctuation.contains(c))
}

fn is_user(user: &str) -> bool {
    user.splitn(2, ':').all(|part| {
        if part.bytes().all(|byte| byte.is_ascii_digit()) {
            // Kubernetes takes no larger number.
            return part.parse::<i32>().is_ok();
        }
        is_word(part, "_.-") && !part.starts_with('-') && part.len() <= LONGEST_USER
    })
}

fn is_absolute(path: &str) -> bool {
    path.starts_with('/') && path.len() <= LONGEST_PATH && !path.contains(char::is_control)
}

fn is_size(size: &str, least_bytes: i128, most_bytes: i128) -> bool {
    quantity::millis(size).is_some_and(|millis| (least_bytes..=most_bytes).contains(&(millis / 1000)))
}

fn check_env(process: &Process) -> Result<(), String> {
    if process.env.len() > MOST_VARIABLES {
        return Err(format!("expected at most {MOST_VARIABLES} variables"));
    }
    for (name, text) in &process.env {
        let is_free = process.has_own_image() && FREE_WITH_OWN_IMAGE.contains(&name.as_str());
        // Servers written in Java read names with hyphens, such as `management.metrics.export-enabled`.
        let is_hyphenated = name.contains('-') && variable(&name.replace('-', "_")).is_ok();
        if !is_free && !is_hyphenated {
            variable(name)?;
        }
        value(name, text.as_bytes())?;
        template::check(text).map_err(|fault| format!("{name}: {fault}"))?;
    }
    Ok(())
}

fn check_files(process: &Process) -> Result<(), String> {
    if process.files.len() > MOST_FILES {
        return Err(format!("expected at most {MOST_FILES} files"));
    }
    for (index, file) in process.files.iter().enumerate() {
        let other_files = process.files.iter().enumerate().filter(|(other, _)| *other != index);
        let other_files = other_files.map(|(_, other)| other.path.as_str());
        let others = other_files.chain(process.volumes.iter().map(|mount| mount.path.as_str()));
        check_file(file, others).map_err(|fault| format!("\"{}\": {fault}", printable::line(&file.path, 200)))?;
    }
    Ok(())
}

/// `others` are the paths of the process's other files and of its volumes.
fn check_file<'a>(file: &MountedFile, mut others: impl Iterator<Item = &'a str>) -> Result<(), String> {
    if !is_absolute(&file.path) || file.path.split('/').skip(1).any(|part| ["", ".", ".."].contains(&part)) {
        return Err(format!(
            "expected the full path of a file, such as /etc/app.conf, without . and .. in up to {LONGEST_PATH} characters"
        ));
    }
    if others.any(|other| other.strip_prefix(&file.path).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))) {
        return Err("another file or a volume is mounted at this path or below it".into());
    }
    if file.content.len() > LARGEST_FILE {
        return Err(format!("the file is larger than {} KiB; put it into an image or a volume", LARGEST_FILE >> 10));
    }
    if file.content.contains('\0') {
        return Err("the file contains a null character, and only text can be mounted".into());
    }
    if file.expand { template::check(&file.content) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn checked(process: &Value) -> Result<(), String> {
        check(&bko_base::json::from_value(process).unwrap())
    }

    #[test]
    fn what_compose_files_say_is_accepted() {
        let pinned = format!("Registry.test:5000/a_b/c:V1.0@sha256:{}", "0a".repeat(32));
        for process in [
            json!({"image": "redis", "user": "root", "env": {"PORT": "80", "a.b-c": "${A:-b} $$"}}),
            json!({"image": pinned, "user": "www-data:33", "workingDir": "/", "sharedMemory": "1Gi"}),
            json!({"image": "[::1]:5000/a", "user": "0:0"}),
            json!({
                "volumes": [{"name": "data", "path": "/data"}],
                "files": [{"path": "/data/a", "content": "${"}, {"path": "/data/a.conf"}],
            }),
        ] {
            assert_eq!(checked(&process), Ok(()), "{process}");
        }
    }

    #[test]
    fn each_fault_names_its_field_and_repeats_no_secret() {
        let file = |path: &str| json!({"path": path});
        for (process, want) in [
            (json!({"image": ""}), "image: expected"),
            (json!({"image": "https://r.test/a"}), "image: expected"),
            (json!({"image": "me:canary@r.test/a"}), "image: expected"),
            (json!({"image": "redis:${TAG}"}), "image: expected"),
            (json!({"image": "Redis"}), "image: expected"),
            (json!({"user": "1000:"}), "user: expected"),
            (json!({"user": "-1"}), "user: expected"),
            (json!({"user": "4294967296"}), "user: expected"),
            (json!({"workingDir": "app"}), "workingDir: expected"),
            (json!({"sharedMemory": "256m"}), "sharedMemory: expected 1Mi to 64Gi"),
            (json!({"temporarySize": "2g"}), "temporarySize: expected 256Mi to 16Ti"),
            (json!({"temporaryFolders": ["data"]}), "temporaryFolders: expected"),
            (json!({"hostname": "mail.example.org"}), "hostname: expected"),
            (json!({"env": {"PORT": "80"}}), "env: PORT is set by the platform"),
            (json!({"image": "a", "env": {"SHPYRD_PROJECT": "a"}}), "env: SHPYRD_PROJECT is set"),
            (json!({"env": {"A=canary": ""}}), "env: \"A=\" is not a valid variable name"),
            (json!({"env": {"A": "canary\0"}}), "env: A contains a null character"),
            (json!({"env": {"A": "canary ${B"}}), "env: A: "),
            (json!({"files": [file("a")]}), "files: \"a\": expected the full path"),
            (json!({"files": [file("/a/")]}), "files: \"/a/\": expected the full path"),
            (json!({"files": [file("/a"), file("/a")]}), "files: \"/a\": another file"),
            (json!({"files": [file("/a/b"), file("/a")]}), "files: \"/a\": another file"),
            (json!({"files": [file("/a")], "volumes": [{"name": "a", "path": "/a/"}]}), "files: \"/a\": another file"),
            (json!({"files": [{"path": "/a", "content": "canary ${B", "expand": true}]}), "files: \"/a\": "),
            (json!({"files": [{"path": "/a", "content": "a".repeat(LARGEST_FILE + 1)}]}), "files: \"/a\": the file is"),
        ] {
            let said = checked(&process).unwrap_err();
            assert!(said.starts_with(want) && !said.contains("canary"), "{said}");
        }
    }

    #[test]
    fn all_processes_together_have_limits() {
        let total = |count: usize, bytes: usize| {
            let files = vec![MountedFile { content: "a".repeat(bytes), ..MountedFile::default() }];
            let process = Process { files, ..Process::default() };
            check_total(&(0..count).map(|index| (format!("p{index}"), process.clone())).collect())
        };
        assert_eq!([total(MOST_PROCESS_TYPES, 1), total(2, LARGEST_FILE)], [Ok(()), Ok(())]);
        assert!(total(MOST_PROCESS_TYPES + 1, 1).unwrap_err().contains("at most 64"));
        assert!(total(3, LARGEST_FILE).unwrap_err().contains("512 KiB"));
    }
}
