//! Starts the scratch servers, which stand in for an app's add-ons during a rehearsal.
//!
//! In: the add-ons that the new or the live release is bound to. Out: a Secret with a password, and for each add-on a
//! Job with an empty database, key-value store or S3 server on the node's disk. IO: none.

use bko_apps_core::api::{RehearsalStep, Resources};
use bko_apps_core::bindings::AddonKind;
use bko_apps_core::quantity::Amounts;
use bko_workload::parts::{self, empty_dir, mount, strings};
use k8s_openapi::api::core::v1::{Container, PodSpec, Probe};

use super::planner::{Planner, StepResult, fail, is_database, no_copy};
use super::servers::{self, GATES, S3_KEY_ID, S3_PORT};
use super::update;
use crate::backups::dump::mariadb_disk_gibibytes;
use crate::jobs::pod::{USER, order_variable, tcp_probe};
use crate::rehearsal_agent::{FOLDER, ORDER, PASSWORD, SERVE};
use crate::size::{MI, requirements};
use crate::{bucket, mariadb, redis};

/// The end of the name of the Secret with the servers' password.
const SECRET: &str = "servers";
/// The name of the volume with a server's data.
const DATA_VOLUME: &str = "scratch";

/// Creates the Jobs of all scratch servers, with a deadline that covers the rest of the rehearsal.
pub(super) fn start(planner: &mut Planner<'_>) -> StepResult {
    let steps = [RehearsalStep::Restore, RehearsalStep::Migrate, RehearsalStep::Check];
    let deadline: i64 = steps.into_iter().map(|step| planner.step_timeout(step)).sum();
    planner.ensure_secret(SECRET, parts::string_map(&[("password", &planner.password())]));
    for (kind, name) in planner.addons() {
        let pod = match kind {
            AddonKind::Postgres => postgres_pod(planner, name)?,
            AddonKind::MariaDb => mariadb_pod(planner, name)?,
            AddonKind::Redis => redis_pod(planner, name)?,
            AddonKind::ObjectBucket => bucket_pod(planner, name),
        };
        planner.ensure_job(&servers::job_part(kind, name), pod, deadline, is_database(kind).then_some((GATES, "true")));
    }
    if planner.is_update() {
        update::start_name_server(planner, deadline);
    }
    Ok(())
}

/// A restricted container with minimal requests, and a memory limit in MiB.
pub(super) fn small_container(name: &str, image: &str, memory: i128) -> Container {
    let resources = Resources::of(Amounts { cpu: 10, memory: 32 * MI }, Amounts { cpu: 250, memory: memory * MI });
    parts::restricted_container(name, image, &requirements(&resources))
}

/// The pod around a server's container, which gets the password, a startup probe and a small volume.
fn pod(planner: &Planner<'_>, kind: AddonKind, mut server: Container) -> PodSpec {
    // The password comes first, because a variable can refer only to earlier ones.
    server.env.get_or_insert_default().insert(0, parts::secret_variable(PASSWORD, &planner.name(SECRET), "password"));
    // There is no later probe, which could mistake a busy server for a dead one.
    let probe = Probe { failure_threshold: Some(600), ..tcp_probe(servers::control_port(kind), 1) };
    let pod = parts::restricted_pod(USER, Some(USER), vec![Container { startup_probe: Some(probe), ..server }]);
    PodSpec { volumes: Some(vec![empty_dir(DATA_VOLUME, Some("1Gi"))]), ..pod }
}

/// A PostgreSQL with the size and settings of the real database. An init container installs our agent, which runs it.
fn postgres_pod<'a>(planner: &Planner<'a>, name: &'a str) -> StepResult<PodSpec> {
    let (to_copy, pass) = planner.database_to_copy(name)?;
    let spec = to_copy.temporary_server_spec(&pass).map_err(|why| no_copy(name, &why.message, why.hint.as_deref()))?;
    let container = |name: &str, image: &str| Container {
        volume_mounts: Some(vec![mount(DATA_VOLUME, FOLDER), mount("agent", "/agent")]),
        ..parts::restricted_container(name, image, &requirements(&spec.resources))
    };
    let mut install = container("install", &planner.config.image);
    install.args = Some(strings(&["app-agent", "install", "/agent/bin"]));
    let mut server = container("server", &spec.image);
    server.command = Some(strings(&["/agent/bin/bko-install", "app-agent", "rehearse", SERVE]));
    server.env = Some(vec![order_variable(ORDER, &spec.order)]);
    let disk_limit = format!("{}Gi", spec.disk_gibibytes);
    Ok(PodSpec {
        init_containers: Some(vec![install]),
        volumes: Some(vec![empty_dir(DATA_VOLUME, Some(&disk_limit)), empty_dir("agent", None)]),
        node_selector: planner.config.addons.own_nodes(),
        ..pod(planner, AddonKind::Postgres, server)
    })
}

/// A MariaDB with the version, size and settings of the real database.
fn mariadb_pod(planner: &Planner<'_>, name: &str) -> StepResult<PodSpec> {
    let real = planner.mariadb(name)?;
    let mut server =
        mariadb::temporary_server(real, planner.config).map_err(|why| no_copy(name, &why.message, None))?;
    server.volume_mounts = Some(vec![mount(DATA_VOLUME, FOLDER), mount("tmp", "/tmp")]);
    let disk_limit = format!("{}Gi", mariadb_disk_gibibytes(real));
    let volumes = Some(vec![empty_dir(DATA_VOLUME, Some(&disk_limit)), empty_dir("tmp", None)]);
    Ok(PodSpec { volumes, ..pod(planner, AddonKind::MariaDb, server) })
}

/// A Valkey or Redis with the image and modules of the real store, which saves nothing.
fn redis_pod(planner: &Planner<'_>, name: &str) -> StepResult<PodSpec> {
    let refuse = |why: &str| fail("ServerFailed", &format!("cannot start a temporary server for {name}: {why}"), None);
    let store = planner.observed.stores.iter().find(|store| store.metadata.name.as_deref() == Some(name));
    let spec = &store.ok_or_else(|| refuse("the add-on does not exist"))?.spec;
    let image = redis::image(spec, planner.config).map_err(|state| refuse(&state.message))?;
    let script = format!("{}; exec \"$@\"", redis::ADD_MODULES);
    let mut command = if redis::has_modules(spec) { strings(&["sh", "-c", &script, "sh"]) } else { Vec::new() };
    command.push(format!("{}-server", redis::engine(spec)));
    command.extend(strings(&["--requirepass", "$(PASSWORD)", "--save", "", "--dir", FOLDER]));
    let volume_mounts = Some(vec![mount(DATA_VOLUME, FOLDER)]);
    let server = Container { command: Some(command), volume_mounts, ..small_container("server", &image, 256) };
    Ok(pod(planner, AddonKind::Redis, server))
}

/// An S3 server with one empty bucket of the real bucket's name. rclone serves each folder of `/srv` as a bucket.
fn bucket_pod(planner: &Planner<'_>, name: &str) -> PodSpec {
    let mut server = small_container("server", &planner.config.backup.rclone_image, 256);
    let address = format!("--addr=:{S3_PORT}");
    server.command = Some(strings(&["rclone", "serve", "s3", "/srv", &address, "--config=/dev/null"]));
    server.volume_mounts = Some(vec![mount(DATA_VOLUME, &format!("/srv/{}", bucket::name(planner.namespace(), name)))]);
    server.env = Some(vec![parts::variable("RCLONE_AUTH_KEY", format!("\"{S3_KEY_ID},$(PASSWORD)\""))]);
    pod(planner, AddonKind::ObjectBucket, server)
}
