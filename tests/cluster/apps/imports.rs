//! From the files of other platforms to a release, by `app init` and `app deploy`.

mod templates;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use bko_apps_core::api::AppSpec;
use bko_apps_core::{image, procfile, project, settings_file};
use bko_base::{document, emit};
use bko_testkit::executable::executable;
use bko_testkit::garage::Garage;
use bko_testkit::{Cluster, ROOT, Test, process, test};
use futures::{StreamExt as _, stream};
use serde_json::{Value, json};

use crate::apps::buckets::serve_from;
use bko_testkit::apps::platform::{Platform, push_config};
use bko_testkit::apps::project::{Project, text};

const EXAMPLES: &str = "tests/apps/imports";

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![
        test!(each_import_writes_its_expected_file),
        test!(each_import_deploys).variant().serial().limit(Duration::from_secs(300)),
        test!(a_deploy_makes_an_app_only_if_an_imported_file_asks),
        test!(templates::each_template_of_a_folder_is_accepted).variant().serial().limit(templates::time_limit()),
    ]
}

/// The folder of an app, on the machine of an administrator.
struct Checkout<'a> {
    cluster: &'a Cluster,
    folder: PathBuf,
}

impl<'a> Checkout<'a> {
    async fn of(cluster: &'a Cluster, example: &str) -> Result<Self> {
        let folder = tempfile::tempdir_in(ROOT)?.keep().join(example);
        let mut copy = Command::new("cp");
        copy.arg("-R").arg(Path::new(EXAMPLES).join(example)).arg(&folder);
        process::output(copy).await?;
        Ok(Self { cluster, folder })
    }

    /// What `bko-install app WORDS` prints.
    async fn app(&self, words: &str) -> Result<String> {
        let mut command = Command::new(executable()?);
        command
            .env("KUBECONFIG", self.cluster.kubeconfig())
            .current_dir(&self.folder)
            .arg("app")
            .args(words.split(' '));
        process::combined_output(command).await
    }

    async fn refuses(&self, words: &str, parts: &[&str]) -> Result<()> {
        let said = format!("{:#}", self.app(words).await.err().with_context(|| format!("{words} succeeds"))?);
        ensure!(parts.iter().all(|part| said.contains(part)), "want {parts:?} in:\n{said}");
        Ok(())
    }

    /// Replaces each process's own image or build in `shpyrd.yaml`, and returns whether one runs the app's image.
    fn use_stand_in(&self, image: &str) -> Result<bool> {
        let mut settings = document::parse_value(&self.text("shpyrd.yaml")).map_err(anyhow::Error::msg)?;
        let mut is_built = false;
        for process in settings["processes"].as_object_mut().context("it has no process")?.values_mut() {
            let process = process.as_object_mut().context("a process is no mapping")?;
            if process.remove("build").or_else(|| process.remove("image")).is_some() {
                process.insert("image".into(), image.into());
            } else {
                is_built = true;
            }
            // The stand-in has no list of users in which a name could be found.
            process.retain(|key, user| key != "user" || text(user).split(':').all(|id| id.parse::<u32>().is_ok()));
        }
        std::fs::write(self.folder.join("shpyrd.yaml"), emit::to_yaml(&settings))?;
        Ok(is_built)
    }

    fn text(&self, name: &str) -> String {
        std::fs::read_to_string(self.folder.join(name)).unwrap_or_default()
    }
}

/// Runs it for one in `step` of the examples, and reports all failures.
async fn for_each_example(check: impl AsyncFn(&str) -> Result<()>) -> Result<()> {
    let mut names = Vec::new();
    for entry in std::fs::read_dir(EXAMPLES)? {
        let entry = entry?;
        names.extend(entry.path().is_dir().then(|| entry.file_name().to_string_lossy().into_owned()));
    }
    ensure!(names.len() >= 15, "want three of each format: {names:?}");
    names.sort();
    let mut checks = Vec::new();
    for name in &names {
        checks.push(check(name));
    }
    let outcomes: Vec<_> = stream::iter(checks).buffered(5).collect().await;
    let failed = names.iter().zip(outcomes).filter_map(|(name, it)| Some(format!("{name}: {:#}", it.err()?)));
    let failed = Vec::from_iter(failed);
    ensure!(failed.is_empty(), "{}", failed.join("\n\n"));
    Ok(())
}

/// To renew an example: `bko-install app init >expected.txt && mv shpyrd.yaml expected.yaml` in its folder.
async fn each_import_writes_its_expected_file(cluster: Arc<Cluster>) -> Result<()> {
    for_each_example(async |example| {
        let checkout = Checkout::of(&cluster, example).await?;
        let (said, written) = (checkout.app("init").await?, checkout.text("shpyrd.yaml"));
        ensure!(written == checkout.text("expected.yaml"), "it writes:\n{written}");
        ensure!(said.trim() == checkout.text("expected.txt").trim(), "it says:\n{said}");
        Ok(())
    })
    .await
}

async fn each_import_deploys(cluster: Arc<Cluster>) -> Result<()> {
    let (platform, garage) = (Platform::shared(&cluster).await?, Garage::start()?);
    platform.publish_config().await?;
    serve_from(platform, Some(&garage)).await?;
    let outcome = for_each_example(async |example| Box::pin(deploy(&cluster, example)).await).await;
    serve_from(platform, None).await?;
    outcome
}

async fn deploy(cluster: &Cluster, example: &str) -> Result<()> {
    let checkout = Checkout::of(cluster, example).await?;
    let told: Value = serde_json::from_str(&checkout.app(&format!("init {example} --json")).await?)?;
    let project = Project::named(cluster, example).await?;
    let required = Vec::from_iter(told["required"].as_array().into_iter().flatten().filter_map(Value::as_str));
    if !required.is_empty() {
        checkout.app("create").await?;
        checkout.app(&format!("config set {}=x", required.join("=x "))).await?;
    }
    let image = stand_in(&project, &checkout.text("Procfile")).await?;
    let is_built = told["summary"].is_null() || checkout.use_stand_in(&image)?;
    let flag = if is_built { format!(" --image {image}") } else { String::new() };
    checkout.app(&format!("deploy --no-wait{flag}")).await?;

    let name = project::release(example, 1);
    let release = project.until("Release", &name, "/spec/number", json!(1)).await;
    let release = release.context(project.get("App", example).await?["status"].to_string())?;
    if release["spec"]["processes"]["release"].is_object() {
        project.end(&project::release_job(example, 1), 0, "").await?;
    }
    project.live(1).await?;
    let file = settings_file::parse("shpyrd.yaml", &checkout.text("shpyrd.yaml")).map_err(anyhow::Error::msg)?;
    has_all(&project, &file.settings).await
}

/// What a build of the folder would make: an image with the types of its Procfile.
async fn stand_in(project: &Project, procfile: &str) -> Result<String> {
    let labels = json!({image::PROCESSES: json!(procfile::parse(procfile.as_bytes())?.processes).to_string()});
    let (registry, config) = (&project.platform.public, json!({"User": "1000", "Cmd": ["/serve"], "Labels": labels}));
    let repository = format!("{}/{}", registry.prefix(), project.name);
    push_config(registry, &repository, "1", "amd64", config).await?;
    Ok(format!("{repository}:1"))
}

async fn has_all(project: &Project, spec: &AppSpec) -> Result<()> {
    let variables = project.get("Secret", &project::env_secret(&project.name, 1)).await?["data"].take();
    // What is made of other variables is put together in the pod.
    let (made, stored): (Vec<_>, Vec<_>) = spec.config.iter().partition(|(_, var)| var.from.is_some());
    let mut names = Vec::from_iter(stored.into_iter().map(|(name, _)| name.clone()));
    names.extend(spec.env.iter().map(|one| one.name.clone()));
    for binding in &spec.bindings {
        project.until(&binding.kind, &binding.name, "/status/phase", json!("Ready")).await?;
        names.extend(binding.variables());
    }
    names.retain(|name| variables.get(name).is_none());
    ensure!(names.is_empty(), "the release lacks {names:?}");
    for (name, volume) in &spec.volumes {
        let size = "/spec/resources/requests/storage";
        project.until("PersistentVolumeClaim", &project::claim(name), size, json!(volume.size)).await?;
    }
    for (name, process) in spec.processes.iter().filter(|(name, _)| *name != "release") {
        let kind = if process.schedule.is_some() { "CronJob" } else { "Deployment" };
        let workload = project.get(kind, &project.workload(name)).await?.to_string();
        let is_mounted = process.volumes.iter().all(|mount| workload.contains(&project::claim(&mount.name)));
        ensure!(is_mounted, "{name} lacks a volume: {workload}");
        ensure!(
            process.has_own_image() || made.iter().all(|(var, _)| workload.contains(*var)),
            "{name} lacks one of {made:?}: {workload}"
        );
    }
    Ok(())
}

async fn a_deploy_makes_an_app_only_if_an_imported_file_asks(cluster: Arc<Cluster>) -> Result<()> {
    let (checkout, project) =
        (Checkout::of(&cluster, "app-json-django").await?, Project::named(&cluster, "made").await?);
    project.platform.publish_config().await?;
    let deploy = format!("deploy --no-wait --image {}", project.image("1").await?);
    checkout
        .refuses(&format!("{deploy} -a made"), &["a deploy does not read app.json", "app \"made\" does not exist"])
        .await?;

    checkout.app("init made --blank").await?;
    ensure!(checkout.text("shpyrd.yaml").starts_with("name: made\n\n# Process types come from the Procfile."));
    checkout.refuses(&deploy, &["app \"", "\" does not exist"]).await?;

    std::fs::write(checkout.folder.join("shpyrd.yaml"), "name: made\ncreate: true\n")?;
    checkout.refuses(&format!("{deploy} -a misspelt"), &["app \"misspelt\" does not exist"]).await?;
    let said = checkout.app(&deploy).await?;
    ensure!(said.contains("Created app made") && !said.contains("app.json"), "{said}");
    project.live(1).await?;

    checkout.app("destroy --confirm made").await?;
    checkout.refuses(&deploy, &["was destroyed", "app create made"]).await
}
