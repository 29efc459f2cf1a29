//! The guide to one server, the release workflow and the other pages set up a server with the same commands.

use std::fs::read_to_string;

use bko_core::preflight::facilities;
use bko_engine::k3s::installer::VERSION;
use serde_json::{Value, json};

use super::Host;

const GUIDE: &str = "docs/apps/server.md";

/// The first line of a page that contains these words.
fn line_with(page: &str, words: &str) -> String {
    read_to_string(page).unwrap().lines().find(|line| line.contains(words)).expect(page).to_owned()
}

#[test]
fn the_release_workflow_runs_the_command_of_the_guide_and_no_others() {
    let workflow: Value = serde_yaml::from_str(&read_to_string(".github/workflows/release.yaml").unwrap()).unwrap();
    let steps = workflow["jobs"]["k3s"]["steps"].as_array().unwrap();
    let lines = steps.iter().filter_map(|step| step["run"].as_str()).flat_map(str::lines);
    // These provide what the guide requires: the release's address, and free disk space.
    let requirements = ["#", "python3 -m http.server ", "curl -fsS --head ", "rm -rf /usr/", "df "];
    let run: Vec<String> = lines
        .map(|line| line.trim_start_matches("sudo ").trim_end_matches(" --yes"))
        .filter(|line| !requirements.iter().any(|start| line.starts_with(start)))
        .take_while(|line| !line.starts_with("bko-install cluster verify"))
        .map(|line| line.replace("\"$BKO_RELEASES_URL/install.sh\"", "ADDRESS/install.sh"))
        .map(|line| line.replace("sudo --preserve-env=BKO_RELEASES_URL ", ""))
        .collect();
    let pasted = line_with(GUIDE, "/install.sh");
    assert_eq!(run, [pasted.as_str(), "bko-install cluster setup"]);
    for page in ["README.md", "docs/operate/restore.md"] {
        assert!(line_with(page, "/install.sh").starts_with(&pasted), "{page}");
    }
}

#[test]
fn the_manual_and_the_commands_name_the_same_tested_k3s() {
    let command = line_with("docs/operate/k3s.md", "get.k3s.io");
    assert!(command.contains(&format!("INSTALL_K3S_VERSION={VERSION} ")), "{command}");
    Host::new().prepare(&["--dry-run"], 0, &command);
    let minor = VERSION.split('.').nth(1).unwrap();
    let finding = facilities::version(&json!({"major": "1", "minor": minor, "gitVersion": "tested"}), &[]);
    assert_eq!(finding.message, "tested");
}

/// The `install` of uutils, which Ubuntu 26.04 has, refuses a group that has a number but no name.
#[test]
fn the_backup_folder_is_made_without_install() {
    let text = read_to_string("docs/operate/backup-location.md").unwrap();
    assert!(text.contains("chgrp 65532 ") && !text.contains("install -d"));
}
