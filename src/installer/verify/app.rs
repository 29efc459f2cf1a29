//! The scratch app, from its source to its backups, by the operations of the verbs `app …`. Shell.

use std::io::{Seek as _, Write as _};
use std::time::Duration;

use bko_apps::api::Backend;
use bko_apps::deploy::ops::cause::Cause;
use bko_apps::deploy::ops::deploy::Deploy;
use bko_apps::deploy::ops::order::Order;
use bko_apps::ops::Context;
use bko_apps_core::api::{API_VERSION, Blob, Source, label};
use bko_apps_core::config::Config;
use bko_apps_core::settings_file;
use bko_apps_data_core::postgres::{DEFAULT_VERSION, newest_version};
use bko_base::error::failed;
use bko_workload::fields::is_pod_ready;
use bko_workload::parts::string_map;
use k8s_openapi::api::core::v1::Pod;
use kube::api::ObjectMeta;
use serde_json::Value;
use sha2::{Digest as _, Sha256};

use super::obstacles::Watched;
use super::scratch::Scratch;
use super::sources::{self, Files};
use super::trial::{Trial, persist};
use super::{Outcome, api, database, policies, rehearsal, volume, web};

pub(super) struct App<'a> {
    pub(super) trial: &'a Trial<'a>,
    pub(super) scratch: &'a Scratch,
    pub(super) context: Context,
    pub(super) backend: Backend,
    pub(super) config: Config,
    /// The major version of PostgreSQL.
    pub(super) version: String,
    /// What it is built on.
    pub(super) image: String,
}

pub(super) async fn verify(trial: &Trial<'_>, scratch: &Scratch) {
    if !trial.tries("apps") {
        return;
    }
    let mut made = None;
    let create = async {
        let app = App::new(trial, scratch).await?;
        app.backend.create(true, false).await?;
        let path = format!("/apis/{API_VERSION}/namespaces/{}/apps/{}", scratch.project(), scratch.app());
        let labels = Some(string_map(&[(label::SCRATCH, "true")]));
        api::patch_metadata(&trial.client, &path, ObjectMeta { labels, ..ObjectMeta::default() }).await?;
        made = Some(app);
        Ok(format!("created the app {}", scratch.app()))
    };
    trial.step("project", &[], create).await;
    let Some(app) = &made else { return };
    let watched = app.watched();
    let deploy = async {
        app.deploy(&sources::probe(&app.image)).await?;
        Ok(format!("built on {}, pushed, pulled and released", app.image))
    };
    tokio::join!(trial.step("deploy", &watched, deploy), database::create(app));
    let data = async {
        database::write(app).await;
        tokio::join!(policies::verify(app), database::back_up(app));
    };
    tokio::join!(Box::pin(web::app(app)), Box::pin(data));
    // A small server has room for one copy of the database at a time, and only the rehearsal removes its own.
    Box::pin(rehearsal::verify(app)).await;
    // Mounting the volume stops the instance that the steps above use.
    Box::pin(database::restore(app)).await;
    Box::pin(volume::verify(app)).await;
    if trial.args.builder {
        languages(app).await;
    }
}

/// One after the other, as new releases of the same app, so that the builder is pulled once.
async fn languages(app: &App<'_>) {
    let (trial, builder) = (app.trial, &app.config.builder);
    for (language, files) in sources::languages() {
        if !trial.needs(language, &["deploy"]) {
            continue;
        }
        let work = async {
            if builder.is_empty() {
                return Err(failed("the installation has no default builder").hint("set the value apps.builder"));
            }
            app.deploy(&files).await?;
            let answers = if trial.has_passed("https") { web::answer(app, language).await? } else { "listens".into() };
            Ok(format!("built by {builder}; it {answers}"))
        };
        trial.step(language, &app.watched(), work).await;
    }
}

/// For a failure without a hint of its own. A build names its base `image` when it cannot pull it.
fn advice(cause: &Cause, image: &str) -> &'static str {
    let name = image.split_once('@').map_or(image, |(name, _)| name);
    let names_image = cause.tail.iter().chain([&cause.message]).any(|output| output.contains(name));
    if cause.reason == "BuildFailed" && names_image {
        "if the daemons cannot pull the base image, choose another with --base-image, or set the value \
             registries.mirrors; --verbose shows the full log"
    } else {
        "--verbose shows the full log"
    }
}

fn with_settings(settings: &Value) -> Outcome<Deploy> {
    let file = settings_file::parse("shpyrd.yaml", &settings.to_string()).map_err(failed)?;
    Ok(Deploy { settings: Some(file.into()), settings_from_source: Some(false), ..Deploy::default() })
}

impl<'a> App<'a> {
    async fn new(trial: &'a Trial<'a>, scratch: &'a Scratch) -> Outcome<Self> {
        let (context, config) = (trial.context(&scratch.app())?, trial.config().await?);
        let offered = |version: &str| config.addons.postgres.get(version).filter(|image| !image.is_empty()).cloned();
        let newest = newest_version(&config).filter(|_| offered(DEFAULT_VERSION).is_none());
        let version = newest.map_or(DEFAULT_VERSION, String::as_str).to_owned();
        let image = trial.args.base_image.clone().or_else(|| offered(&version)).ok_or_else(|| {
            failed("the installation has no PostgreSQL image")
                .hint("specify an image with perl and psql with --base-image")
        })?;
        Ok(Self { trial, scratch, backend: Backend::Cluster(context.clone()), context, config, version, image })
    }

    /// Its builds, its instances and its daemon. Nothing waits for a pod that stands by.
    pub(super) fn watched(&self) -> [Watched; 2] {
        let builds = self.trial.installation.text("namespaces.builds");
        let excluded = [label::POSTGRES, label::STANDBY, label::REHEARSAL].map(|key| format!("%21{key}"));
        [
            Watched::Labelled(self.scratch.project(), excluded.join(",")),
            Watched::Daemons(builds.into(), self.scratch.app_repo()),
        ]
    }

    async fn deploy(&self, files: &Files) -> Outcome {
        let (archive, mut file) = (sources::pack(files)?, tempfile::tempfile()?);
        file.write_all(&archive)?;
        file.rewind()?;
        let sha256 = hex::encode(Sha256::digest(&archive));
        self.backend.upload(&sha256, archive.len() as u64, file).await?;
        let deploy = Deploy {
            source: Some(Source { blob: Some(Blob { sha256, url: None, r#ref: None }), ..Source::default() }),
            ..with_settings(&sources::settings())?
        };
        self.release(Order::Deploy(Box::new(deploy))).await
    }

    /// A deploy of the image that the step `deploy` has built, which saves another build.
    pub(super) async fn same_image_with(&self, settings: &Value) -> Outcome<Deploy> {
        let (first, _) = self.backend.release(1).await?;
        Ok(Deploy { image: Some(first.spec.app_image().reference.clone()), ..with_settings(settings)? })
    }

    /// Follows a request to its end.
    pub(super) async fn release(&self, order: Order) -> Outcome {
        let submitted = self.backend.submit(order, Some("cluster verify".into())).await?;
        let Some(cause) = self.backend.follow(&submitted, &mut String::new()).await?.info.cause else { return Ok(()) };
        // The app is gone by the time that somebody reads a command about it.
        let hint = cause.hint.clone().filter(|hint| !hint.contains(self.backend.name()));
        let hint = hint.unwrap_or_else(|| advice(&cause, &self.image).into());
        Err(failed(cause).hint(hint))
    }

    /// The instance of the live release.
    pub(super) async fn pod(&self) -> Outcome<Pod> {
        let path = format!("/api/v1/namespaces/{}/pods?labelSelector={}%3Dweb", self.scratch.project(), label::PROCESS);
        let serves = |pod: &Pod| pod.metadata.deletion_timestamp.is_none() && is_pod_ready(pod);
        persist(Duration::from_secs(15), async || {
            let pods: Vec<Pod> = api::get(&self.trial.client, &path).await?.items()?;
            let newest = pods.into_iter().filter(serves).max_by_key(|pod| pod.metadata.creation_timestamp.clone());
            newest.ok_or_else(|| failed("no instance of the app is ready"))
        })
        .await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_base_image_that_is_not_pulled_has_its_own_hint() {
        let cause = |message: &str| Cause { reason: "BuildFailed".into(), message: message.into(), ..Cause::default() };
        let image = "postgres:17@sha256:00";
        let hint = advice(&cause("build 1: docker.io/library/postgres:17: not found"), image);
        assert!(hint.contains("--base-image") && hint.contains("registries.mirrors"), "{hint}");
        assert_eq!(advice(&cause("build 1: exit code: 1"), image), "--verbose shows the full log");
    }
}
