//! Nothing secret that any test has used is where it does not belong.
//!
//! What tests choose begins with `canary-`. What the product makes is given to `keep`. Tests run in the order
//! of their names, and the name of this module makes its test the last of the console's.

use std::collections::BTreeSet;
use std::sync::Arc;

use anyhow::{Result, ensure};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use bko_testkit::api::actors::KEPT;
use bko_testkit::{Cluster, Part, ROOT, Test, test};
use serde_json::json;

use bko_testkit::api::console::Console;
use bko_testkit::apps::platform::path;

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![
        test!(no_secret_is_in_an_answer_a_log_an_event_or_the_database)
            .guard()
            .serial()
            .also_in(Part::Soak)
            .also_in(Part::Variants),
    ]
}

async fn no_secret_is_in_an_answer_a_log_an_event_or_the_database(cluster: Arc<Cluster>) -> Result<()> {
    let console = &Console::start(&cluster, "secrets").await?;
    console.explained(use_one_of_each_kind(&cluster, console).await)?;
    let mut secrets = KEPT.lock().unwrap().clone();
    secrets.push("canary".into());
    // As a Secret and a dump would have them.
    let forms = secrets.iter().flat_map(|secret| [secret.clone(), BASE64_STANDARD.encode(secret), hex::encode(secret)]);
    let any = regex::Regex::new(&Vec::from_iter(forms.map(|form| regex::escape(&form))).join("|"))?;
    let mut leaks = Vec::new();
    let places = places(console).await?;
    for (place, content) in &places {
        for form in BTreeSet::from_iter(any.find_iter(content).map(|found| found.as_str())) {
            let line = content.lines().find(|line| line.contains(form)).unwrap_or_default();
            leaks.push(format!("{place} holds {form}: {line:.1000}"));
        }
    }
    ensure!(leaks.is_empty(), "{}", leaks.join("\n"));
    for (place, part) in [("answers.log", "HIDDEN"), ("console-secrets.log", "audit"), ("secrets", "changeConfigVars")]
    {
        ensure!(
            places.iter().any(|(name, content)| name == place && content.contains(part)),
            "{place} was not searched"
        );
    }
    Ok(())
}

/// So that the test means something when it runs alone.
async fn use_one_of_each_kind(cluster: &Cluster, console: &Console) -> Result<()> {
    let ((project, _), person) = (console.project(cluster, "secrets").await?, console.person("sam").await?);
    console.grant("sam", "developer", "secrets").await?;
    let (token, _) = console.token(&person, json!({"name": "ci"})).await?;
    token.change(&project, "PUT secrets", json!({"set": {"HIDDEN": "canary-config-var"}})).await?;
    for wrong in [json!({"A=canary-in-a-name": ""}), json!({"A": ["canary-in-a-list"]}), json!({"A": "canary-\0"})] {
        token.refused("PUT /api/projects/secrets/secrets", json!({"set": wrong}), (400, "Invalid")).await?;
    }
    let long = json!({"set": {"BIG": "canary-long".repeat(30_000)}});
    token.refused("PUT /api/projects/secrets/secrets", long, (400, "Invalid")).await?;
    for part in ["", "/secrets", "/releases", "/releases/2", "/instances"] {
        token.get(&format!("/api/projects/secrets{part}")).await?;
    }
    Ok(())
}

/// The name and the content of each.
async fn places(console: &Console) -> Result<Vec<(String, String)>> {
    let (installation, mut places) = (console.installation, Vec::new());
    let databases = installation.postgres.sql("postgres", "SELECT datname FROM pg_database").await?;
    for file in std::fs::read_dir(format!("{ROOT}/logs"))? {
        let (file, ours) = (file?, ["answers", "commands", "console-", "apps", "sources"]);
        let name = file.file_name().to_string_lossy().into_owned();
        // With the audit trail.
        if let Some(database) = databases.lines().find(|database| name == format!("console-{database}.log")) {
            places.push((database.to_owned(), installation.postgres.rows(database).await?));
        }
        if ours.iter().any(|start| name.starts_with(start)) {
            places.push((name, String::from_utf8_lossy(&std::fs::read(file.path())?).into_owned()));
        }
    }
    for kind in ["Event", "App", "Release", "Deployment", "ConfigMap"] {
        places.push((kind.into(), format!("{:#}", installation.platform.get(&path(kind, "")).await?)));
    }
    Ok(places)
}
