//! The Job of a build. It drives the farm, and runs no code of the project.

use bko_base::{json, printable};
use bko_workload::job::Limits;
use bko_workload::parts;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{
    Container, KeyToPath, PodSpec, ProjectedVolumeSource, SecretVolumeSource, ServiceAccountTokenProjection, Volume,
    VolumeProjection,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use super::{labelled, owned_by, requirements};
use crate::api::{Build, Git, Resources, annotation, label};
use crate::config::{AUDIENCE, Config, STORE};
use crate::job::{self, FileUse, Order};
use crate::no_cache;
use crate::quantity::{Amounts, millis, seconds};
use crate::{credentials, private_images, project, stores};

const USER: i64 = 1000;
/// What the build of one image is taken to need of the daemon's memory, in bytes.
const MEMORY_PER_IMAGE: i128 = 1280 << 20;
/// Each image has a client of the farm in the Job's pod, whose memory is fixed.
const MOST_PARALLEL_IMAGES: usize = 3;

fn parallel_images(config: &Config) -> usize {
    let fitting = millis(&config.daemon_memory).and_then(|limit| usize::try_from(limit / 1000 / MEMORY_PER_IMAGE).ok());
    fitting.map_or(MOST_PARALLEL_IMAGES, |count| count.clamp(1, MOST_PARALLEL_IMAGES))
}

/// What the pod takes of a project's quota. The steps run in the farm.
pub fn build_resources() -> Resources {
    Resources::of(Amounts { cpu: 50, memory: 64000 << 20 }, Amounts { cpu: 1000, memory: 256_000 << 20 })
}

/// In seconds.
pub(crate) fn build_timeout(build: &Build) -> i32 {
    seconds(build.spec.settings.timeout.as_ref(), 1800).max(1)
}

pub(super) fn order(build: &Build, id: &str, config: &Config) -> Order {
    let mut source = build.spec.source.clone();
    if let Some(blob) = &mut source.blob {
        blob.url.get_or_insert_with(|| format!("{STORE}{}", project::source_path(id, &blob.sha256)));
    }
    let cause = if build.spec.basis == job::RESTORED { "a restore" } else { "a new commit" };
    Order {
        app: build.spec.app.clone(),
        number: build.spec.number,
        started_by: if build.spec.automatic {
            Some(cause.into())
        } else {
            build.actor().map(|actor| printable::line(actor, 200))
        },
        source,
        revision: build.spec.revision.clone(),
        settings: build.spec.settings.clone(),
        processes: build.spec.processes.clone(),
        reusable: build.spec.reusable.clone(),
        parallel: parallel_images(config),
        default_builder: Some(config.builder.clone()).filter(|builder| !builder.is_empty()),
        static_images: config.static_images.clone(),
        prefers_buildpacks: crate::static_site::is_marked(&build.metadata),
        image: format!("{}:b{}", project::repository(config, id), build.spec.number),
        farm_url: config.farm_url.clone(),
        repo: project::farm_repo(&build.spec.app, id),
        file_use: match build.metadata.annotations.iter().any(|all| all.contains_key(annotation::SETTINGS_OF)) {
            _ if build.spec.basis == job::RESTORED => FileUse::Released,
            true => FileUse::Applied,
            false => FileUse::Unread,
        },
        settings_folder: build.settings_folder().cloned(),
        no_cache: no_cache::is_marked(build),
    }
}

/// The files `token` and `username` for a repository, if it has credentials.
fn git_login(git: &Git) -> Option<SecretVolumeSource> {
    let name = git.credentials_secret.as_ref()?;
    // All its keys, since the pod would not start with a named one that is missing.
    let whole = SecretVolumeSource { secret_name: Some(name.clone()), ..SecretVolumeSource::default() };
    if name != credentials::SECRET {
        return Some(whole);
    }
    // Of the project's Secret, only those for this server. If they were removed meanwhile, the build says so.
    let item = |part: &str| KeyToPath { key: credentials::git_key(&git.url, part), path: part.into(), mode: None };
    Some(SecretVolumeSource { items: Some(["token", "username"].map(item).into()), optional: Some(true), ..whole })
}

/// Each with the folder where it is mounted.
fn volumes(build: &Build) -> Vec<(&'static str, Volume)> {
    let named = |name: &str| Volume { name: name.into(), ..Volume::default() };
    let secret = |name: &str, secret: &str, keys: &[&str]| {
        let item = |key: &&str| KeyToPath { key: (*key).into(), path: (*key).into(), mode: None };
        let items = Some(keys.iter().map(item).collect::<Vec<_>>()).filter(|items| !items.is_empty());
        let source = SecretVolumeSource { secret_name: Some(secret.into()), items, ..SecretVolumeSource::default() };
        Volume { secret: Some(source), ..named(name) }
    };
    let (folder, file) = job::TOKEN.rsplit_once('/').unwrap_or_default();
    let audience = Some(AUDIENCE.into());
    let token = ServiceAccountTokenProjection { audience, expiration_seconds: Some(600), path: file.into() };
    let sources = Some(vec![VolumeProjection { service_account_token: Some(token), ..VolumeProjection::default() }]);
    let projected = Some(ProjectedVolumeSource { sources, default_mode: None });
    let mut all = vec![
        (job::WORK, parts::empty_dir("work", Some("8Gi"))),
        (folder, Volume { projected, ..named("identity") }),
        (job::CREDENTIALS, secret("push", project::PUSH_SECRET, &[])),
    ];
    let spec = &build.spec;
    let keys = Vec::from_iter(spec.secrets());
    let mut secrets = secret("secrets", &project::config_secret(&spec.app), &keys);
    // The file in the source may no longer name one that is missing.
    secrets.secret.iter_mut().for_each(|source| source.optional = build.settings_folder().map(|_| true));
    all.extend((!keys.is_empty()).then_some((job::SECRETS, secrets)));
    let git = spec.source.git.as_ref().and_then(git_login);
    all.extend(git.map(|login| (job::GIT, Volume { secret: Some(login), ..named("git") })));
    all.extend(spec.pull_secret.as_ref().map(|name| (job::PULL, secret("pull", name, &[".dockerconfigjson"]))));
    let mut kept = secret("buildpacks", stores::SECRET, &[]);
    kept.secret.iter_mut().for_each(|source| source.optional = Some(true));
    all.push((stores::FOLDER, kept));
    all
}

pub(crate) fn build_job(build: &Build, id: &str, config: &Config) -> Job {
    let (app, number, volumes) = (&build.spec.app, build.spec.number, volumes(build));
    let mount = |(path, volume): &(&str, Volume)| parts::mount(&volume.name, path);
    let container = |name: &str, image: &str, mounts: usize| Container {
        volume_mounts: Some(volumes.iter().take(mounts).map(mount).collect()),
        ..parts::restricted_container(name, image, &requirements(&build_resources()))
    };
    let bin = format!("{}/bin", job::WORK);
    // The kubelet would replace `$(NAME)` and halve `$$`.
    let order = json::to_value(&order(build, id, config)).to_string().replace('$', "$$");
    let mut env = vec![(job::ORDER, order.as_str())];
    // A farm with a gateway answers with names that lead out of the cluster.
    if let Some((domain, port)) = config.farm_daemons.split_once(':') {
        env.extend([("BUILDKIT_OPERATOR_GATEWAY_HOST", domain), ("BUILDKIT_OPERATOR_GATEWAY_PORT", port)]);
    }
    let main = Container {
        command: Some(vec![format!("{bin}/bko-install"), "app-agent".into(), "build".into()]),
        env: Some(env.into_iter().map(|(name, value)| parts::variable(name, value)).collect()),
        ..container(job::CONTAINER, &config.buildctl_image, volumes.len())
    };
    let args = Some(vec!["app-agent".into(), "install".into(), bin]);
    let install = Container { args, ..container("install", &config.image, 1) };
    let pod = PodSpec {
        init_containers: Some(vec![install]),
        image_pull_secrets: private_images::pull_secrets(&[config.image.as_str(), &config.buildctl_image], config),
        node_selector: config.addons.own_nodes(),
        priority_class_name: crate::priority::Rank::Build.class(config),
        service_account_name: Some(project::build_account(id)),
        volumes: Some(volumes.into_iter().map(|(_, volume)| volume).collect()),
        ..parts::restricted_pod(USER, Some(USER), vec![main])
    };
    let metadata = labelled(owned_by(build, app, project::build(app, number)), label::BUILD, number);
    let template = ObjectMeta { labels: metadata.labels.clone(), ..ObjectMeta::default() };
    let limits = Limits { deadline_seconds: Some(build_timeout(build).into()), ..Limits::default() };
    Job { metadata, spec: Some(bko_workload::job::spec(template, pod, &limits)), status: None }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::api::BuildSpec;

    #[test]
    fn the_kubelet_expands_nothing_in_an_inline_dockerfile() {
        let mut build = Build { metadata: ObjectMeta::default(), spec: BuildSpec::default(), status: None };
        build.spec.settings.dockerfile_inline = Some("RUN echo $(HOME) $$".into());
        let job = json!(build_job(&build, "id", &Config::default())).to_string();
        assert!(job.contains("RUN echo $$(HOME) $$$$"), "{job}");
    }

    #[test]
    fn the_pod_goes_only_to_nodes_that_can_run_our_image() {
        let build = Build { metadata: ObjectMeta::default(), spec: BuildSpec::default(), status: None };
        for (ours, want) in [(&["arm64"][..], json!("arm64")), (&["amd64", "arm64"], json!(null)), (&[], json!(null))] {
            let mut config = Config::default();
            config.addons.wait_architectures = ours.iter().map(|&arch| arch.into()).collect();
            let job = json!(build_job(&build, "id", &config));
            assert_eq!(job["spec"]["template"]["spec"]["nodeSelector"]["kubernetes.io/arch"], want);
        }
    }
}
