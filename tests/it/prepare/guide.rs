//! The guide to one server, the release workflow and the other pages set up a server with the same commands.

use std::fs::read_to_string;

use bko_core::preflight::facilities;
use serde_json::{Value, json};

use super::Host;

const GUIDE: &str = "docs/apps/server.md";

/// The lines of the first block of a page that installs k3s.
fn commands(page: &str) -> Vec<String> {
    let text = read_to_string(page).unwrap();
    let block = text.split("```").find(|block| block.starts_with("sh\n") && block.contains("get.k3s.io")).expect(page);
    block.trim().lines().skip(1).map(|line| line.trim().to_owned()).collect()
}

#[test]
fn the_release_workflow_runs_the_commands_of_the_guide_and_no_others() {
    let workflow: Value = serde_yaml::from_str(&read_to_string(".github/workflows/release.yaml").unwrap()).unwrap();
    let steps = workflow["jobs"]["k3s"]["steps"].as_array().unwrap();
    let lines = steps.iter().filter_map(|step| step["run"].as_str()).flat_map(str::lines);
    // These provide what the guide requires: the executable, and free disk space.
    let requirements =
        ["#", "sha256sum ", "tar ", "install bko-install-", "bko-install --version", "rm -rf /usr/", "df "];
    let run: Vec<&str> = lines
        .map(|line| line.trim_start_matches("sudo ").trim_end_matches(" --timeout 20m"))
        .filter(|line| !requirements.iter().any(|start| line.starts_with(start)))
        .take_while(|line| !line.starts_with("bko-install cluster verify"))
        .collect();
    let without_domain = commands(GUIDE).join("\n").replace(" --set apps.routing.domain=apps.example.com", "");
    assert_eq!(run.join("\n"), without_domain);
    assert_eq!(run[0], "bko-install cluster prepare");
}

#[test]
fn every_page_and_the_command_itself_name_the_same_tested_k3s() {
    let guide = commands(GUIDE);
    assert_eq!(commands("tests/tools/archive-readme.md"), guide);
    for page in ["docs/operate/restore.md", "docs/operate/k3s.md"] {
        assert_eq!(commands(page), guide[..2], "{page}");
    }
    Host::new().prepare(&["--dry-run"], 0, &guide[1]);
    let minor = guide[1].split_once("INSTALL_K3S_CHANNEL=v1.").unwrap().1.split(' ').next().unwrap();
    let finding = facilities::version(&json!({"major": "1", "minor": minor, "gitVersion": "tested"}), &[]);
    assert_eq!(finding.message, "tested");
}

/// The `install` of uutils, which Ubuntu 26.04 has, refuses a group that has a number but no name.
#[test]
fn the_backup_folder_is_made_without_install() {
    for page in [GUIDE, "docs/operate/backup-location.md"] {
        let text = read_to_string(page).unwrap();
        assert!(text.contains("chgrp 65532 ") && !text.contains("install -d"), "{page}");
    }
}
