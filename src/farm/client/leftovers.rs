//! Forgets builders that earlier builds left: each of them has its daemon woken
//! whenever somebody lists the builders.
#![expect(clippy::disallowed_methods, reason = "how old a builder is depends on the time")]

use std::fs::DirEntry;
use std::time::SystemTime;

use super::builder::stale::is_stale;
use super::execute;
use super::progress::ProgressPrinter;
use super::session::Build;

/// Removes stale builders. A failure does not affect this build.
pub(super) async fn remove(build: &Build, narrator: &ProgressPrinter) {
    let Some(entries) = build.builders.as_ref().and_then(|folder| folder.read_dir().ok()) else { return };
    let now = SystemTime::now();
    let names: Vec<String> = entries.flatten().filter_map(|entry| stale(&entry, now)).collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    let Some(command) = build.builder.forget(&names) else { return };
    if execute::quietly(&command, &build.surroundings).await.is_ok() {
        narrator.say(&format!("removed docker buildx builders left over from earlier builds: {}", names.join(", ")));
    }
}

fn stale(entry: &DirEntry, now: SystemTime) -> Option<String> {
    let name = entry.file_name().into_string().ok()?;
    let made = entry.metadata().and_then(|metadata| metadata.modified()).ok()?;
    // A creation time in the future counts as new.
    let age = now.duration_since(made).unwrap_or_default();
    is_stale(&name, age).then_some(name)
}
