//! A file that Compose mounts writable is read-only here. Tells whether the process is likely to notice. Pure.

use super::super::super::service::Service;
use super::source::{is_in, last_part};
use crate::import::Node;

/// The ends of the names of files in which a program keeps its state.
const STATE: [&str; 7] = [".db", ".sqlite", ".sqlite3", ".log", ".pid", "acme.json", "sentinel.conf"];
/// The ends of the names of files that may hold either settings or state.
const DATA: [&str; 6] = [".json", ".yaml", ".yml", ".txt", ".csv", ".dat"];
/// The images that change the files of a folder when they start, and that folder.
const REWRITERS: [(&str, &str); 3] =
    [("couchdb", "/opt/couchdb"), ("adguardhome", "/opt/adguardhome/conf"), ("zigbee2mqtt", "/app/data")];
/// The commands that fail on a read-only file.
const CHANGES: [&str; 3] = ["chmod", "chown", "sed -i"];

/// Remarks on the difference, or returns the advice for a file that the process changes.
pub(super) fn judge(from: &Node<'_>, target: &str, text: &str, service: &Service<'_>) -> Option<String> {
    let name = last_part(target);
    // An empty file is shipped so that Docker mounts a file, which the program then fills.
    let is_placeholder = ["", "{}", "[]"].contains(&text.trim()) && DATA.iter().any(|end| name.ends_with(end));
    let is_state = is_placeholder || STATE.iter().any(|end| name.ends_with(end));
    let is_rewritten = REWRITERS.iter().any(|(image, folder)| service.program().0 == *image && is_in(target, folder));
    if is_state || is_rewritten || is_changed_by_command(target, service) {
        return Some(format!(
            "{target} is read-only here, and the process changes it; put it into a volume, or copy it at the start"
        ));
    }
    from.remark("a mounted file is read-only here; if the process changes it, put it into a volume");
    None
}

fn is_changed_by_command(target: &str, service: &Service<'_>) -> bool {
    let commands = ["entrypoint", "command"].map(|key| service.keys.get(key));
    let line = String::from_iter(commands.iter().filter_map(|key| key.nodes().last()).map(|it| it.peek().to_string()));
    line.replace("\\n", ";").split([';', '&', '|']).any(|step| {
        let has_target =
            |text: &str| text.split([' ', '"', '\'', '\\']).any(|word| word.len() > 1 && is_in(target, word));
        let is_redirected = step.split_once('>').is_some_and(|(_, rest)| rest.contains(target));
        is_redirected || CHANGES.iter().any(|change| step.split_once(change).is_some_and(|(_, rest)| has_target(rest)))
    })
}
