//! The objects of the target release, and the writes that make the live ones equal to them.

use bko_base::json;
use bko_base::object::Live;
use bko_workload::fields::MetadataExt as _;
use bko_workload::live::{self, LiveExt as _};
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::{Value, json};

use super::context::{POLL_INTERVAL, Pass, Step, ask, hash};
use super::{Question, Write, held_release, openness, policy_wait, quota, replicas, schedules, volumes};
use super::{host_names, once, prestart, revision, upstreams};
use crate::api::{Access, annotation, label};
use crate::config::RoutingMode;
use crate::render::Pace;
use crate::validate::{self, Problem, WEB};
use crate::{edge, project, render};

/// What sleep asks of the Deployment of `web`.
#[derive(Clone, Copy, Default)]
pub(super) struct Dormancy {
    /// It has no instance.
    pub(super) is_down: bool,
    /// It needs one, whatever a quota says of the others.
    pub(super) is_waking: bool,
    /// Its annotation [`edge::annotation::WOKEN`].
    pub(super) woken: Option<i64>,
}

/// The live object of the same kind and name.
pub(super) fn live<'a>(pass: &Pass<'a>, wanted: &Value) -> Option<&'a Value> {
    pass.observed.objects.iter().map(AsRef::as_ref).find(|live| live::is_same(live, wanted))
}

/// Whether two Deployments make pods of different releases. A release may leave a process with its own image alone.
pub(super) fn differ_in_release(one: &Value, other: &Value) -> bool {
    revision::of(one) != revision::of(other)
}

/// What the target release consists of, and what the App asks of it in vain.
pub(super) fn objects(pass: &mut Pass<'_>, of_web: Dormancy) -> Step<(Vec<Value>, Option<Problem>)> {
    let mut objects = Vec::new();
    pass.status.url = None;
    let first = prestart::release(pass).filter(|_| pass.status.target_release.is_none());
    let Some(release) = pass.release(pass.status.target_release).or(first) else {
        let lost = |number| {
            Problem::new("ReleaseMissing", format!("the running release v{number} was deleted: run `app redeploy`"))
        };
        return Ok((objects, pass.status.target_release.map(lost)));
    };
    let over = quota::check(pass, &release.spec.processes).err();
    for (name, (release, process)) in prestart::processes(pass) {
        if process.once {
            let is_run = replicas::wanted(pass, name, process) > 0;
            objects.extend(is_run.then(|| json::to_value(&once::wanted(pass, release, name))));
            continue;
        }
        let release = super::kept_images::release_of(pass, release, name);
        let process = release.spec.processes.get(name).unwrap_or(process);
        let metadata = render::labelled(pass.metadata(project::workload(pass.name, name)), label::PROCESS, name);
        // All processes of a preview sleep with `web`.
        let of_others = Dormancy { is_down: of_web.is_down && pass.preview.is_some(), ..Dormancy::default() };
        let dormancy = if name == WEB { of_web } else { of_others };
        let fenced = fenced(pass, &metadata, dormancy);
        if process.schedule.is_some() {
            let mut cron_job = render::cron_job(fenced, release, name, schedules::is_held(pass, name), pass.config);
            let pod = cron_job.spec.job_template.spec.as_mut().and_then(|job| job.template.spec.as_mut());
            volumes::colocate(pass, pod, release, name);
            objects.push(json::to_value(&super::priorities::cron_job(pass, cron_job)));
            continue;
        }
        let present = pass.deployment(name).and_then(|live| live.spec.as_ref()?.replicas);
        let (wanted, scale) = (replicas::wanted(pass, name, process), replicas::autoscale(pass, name, process));
        let count = match present {
            _ if dormancy.is_down => 0,
            Some(present) if scale.is_some() && present > 0 => present,
            Some(present) if over.is_some() => wanted.min(present.max(dormancy.is_waking.into())),
            _ => wanted,
        };
        let service = |port| render::service(metadata.clone(), pass.name, name, port, process.protocol);
        objects.extend(process.port.map(|port| json::to_value(&service(port))));
        let pace = match release.spec.rollout {
            _ if volumes::is_single(pass, process) => Pace::Recreate,
            Some(_) if quota::fits_twice(pass, &release.spec.processes) => Pace::Together,
            _ => Pace::OneByOne,
        };
        let mut deployment = render::deployment(fenced, release, name, count, pace);
        if let Some(template) = deployment.spec.as_mut().map(|spec| &mut spec.template) {
            volumes::colocate(pass, template.spec.as_mut(), release, name);
            if let Some(pod) = template.spec.as_mut().filter(|_| !release.spec.pod_defaults.contains_key(name)) {
                pod.hostname = pod.hostname.take().or_else(|| pass.recorded_host_name(name));
            }
            upstreams::pin(pass, template.spec.as_mut(), &release.spec, name, &mut objects)?;
            if process.has_own_image() {
                revision::stamp(template);
            }
        }
        policy_wait::add(pass, &mut deployment, release, name)?;
        super::priorities::deployment(pass, &mut deployment, name);
        objects.push(json::to_value(&deployment));
        objects.extend((count >= 2).then(|| json::to_value(&render::budget(metadata.clone(), pass.name, name))));
        objects.extend(scale.map(|scale| json::to_value(&render::autoscaler(metadata, scale))));
    }
    host_names::add(pass, &mut objects);
    if held_release::is_blocked(pass, pass.status.target_release) {
        let is_early =
            |object: &Value| Live(object).label(label::PROCESS).is_some_and(|it| prestart::is_early(pass, it));
        objects.retain(|object| Live(object).is("Service") || is_early(object));
    }
    let taken =
        if first.is_none() && release.spec.processes.contains_key(WEB) { route(pass, &mut objects)? } else { None };
    Ok((objects, over.or(taken)))
}

/// The metadata of a workload, with the numbers that keep a late controller from writing it.
fn fenced(pass: &Pass<'_>, metadata: &ObjectMeta, dormancy: Dormancy) -> ObjectMeta {
    let epoch = (annotation::EPOCH.into(), pass.status.epoch.to_string());
    let woken = dormancy.woken.map(|number| (edge::annotation::WOKEN.into(), number.to_string()));
    ObjectMeta { annotations: Some([epoch].into_iter().chain(woken).collect()), ..metadata.clone() }
}

/// Whether the app asks for a sign-in or a maintenance page, which no route in its project has.
pub(super) fn needs_edge(pass: &Pass<'_>) -> bool {
    pass.app.spec.access.unwrap_or_default() != Access::Public || pass.app.spec.maintenance
}

/// Notes where `web` is reached, and adds its route if that lies in the project.
fn route(pass: &mut Pass<'_>, objects: &mut Vec<Value>) -> Step<Option<Problem>> {
    let (routing, spec, service) = (&pass.config.routing, &pass.app.spec, project::workload(pass.name, WEB));
    let is_closed = routing.mode != RoutingMode::Edge && needs_edge(pass);
    if routing.mode == RoutingMode::None || openness::is_internal(pass) || is_closed {
        pass.status.url = Some(format!("http://{service}.{}.svc", project::namespace(pass.name)));
        return Ok(None);
    }
    let own = project::host(pass.name, pass.config);
    if routing.mode == RoutingMode::Edge {
        let port = Some(pass.config.edge.https_port).filter(|port| *port != 443).map(|port| format!(":{port}"));
        let is_taken = pass.name == edge::CONSOLE_LABEL || pass.config.bucket_host() == Some(own.as_str());
        pass.status.url = (!is_taken).then(|| format!("https://{own}{}", port.unwrap_or_default()));
        return Ok(None);
    }
    let mut hosts: Vec<String> =
        spec.domains.iter().filter(|host| validate::host(host, pass.config).is_ok()).cloned().collect();
    let taken = match &pass.observed.answers.taken_hosts {
        _ if hosts.is_empty() => &[][..],
        Some(taken) => taken,
        None => return ask(Question::Hosts(hosts)),
    };
    hosts.retain(|host| !taken.contains(host));
    hosts.insert(0, own);
    pass.status.url = Some(format!("http://{}", hosts[0]));
    objects.push(render::route(&pass.metadata(service), &hosts, &super::route::paths_in_project(pass, None), routing));
    Ok(taken.first().map(|host| Problem::host_taken(host, "belongs to another project")))
}

/// An annotation that is a number.
pub(super) fn number(object: &Value, name: &str) -> Option<i64> {
    Live(object).annotation(name)?.parse().ok()
}

/// Whether a live object is as we last wrote it, and that is what is wanted. Its content is not compared, since the
/// API server and webhooks add to it.
pub(super) fn is_current(live: &Value, wanted: &Value) -> bool {
    let is_untouched = Live(live).generation() <= number(live, annotation::GENERATION);
    is_untouched && Live(live).annotation(annotation::HASH) == Some(hash(wanted).as_str())
}

/// Whether a workload was written by a later status than the one that this pass has read.
pub(super) fn is_outdated(pass: &mut Pass<'_>) -> bool {
    let own = pass.observed.objects.iter().filter(|live| Live(live).owner_uid() == pass.app.metadata.uid.as_deref());
    let is_outdated =
        own.filter_map(|live| number(live, annotation::EPOCH)).any(|epoch| epoch > pass.status.epoch.into());
    if is_outdated {
        pass.again(POLL_INTERVAL);
    }
    is_outdated
}

pub(super) fn keep(pass: &mut Pass<'_>, objects: &[Value]) {
    if is_outdated(pass) {
        return;
    }
    for wanted in objects {
        let is_headless = |service: &Value| Live(service).cluster_ip() == Some("None");
        let write = match live(pass, wanted) {
            // A Service can neither gain nor lose its address, so the next pass creates it again.
            Some(live) if is_headless(live) != is_headless(wanted) && !Live(live).is_terminating() => {
                Some(deletion(live))
            }
            live => replacement(wanted, live),
        };
        pass.plan.writes.extend(write);
    }
}

/// The write that makes a live object the wanted one, if it needs any.
pub(super) fn replacement(wanted: &Value, live: Option<&Value>) -> Option<Write> {
    if live.is_some_and(|live| is_current(live, wanted) || Live(live).is_terminating()) {
        return None;
    }
    let old = live.map_or(Some(ObjectMeta::default()), |live| Live(live).decode_metadata())?;
    let with_class = live.and_then(|live| with_default_class(wanted, live));
    let written = with_class.as_ref().unwrap_or(wanted);
    // A generation above the one that this write leads to reveals an edit by somebody else.
    let stays = live.is_some_and(|live| live::keeps_generation(live, written));
    let generation = old.generation.unwrap_or(0) + i64::from(!stays);
    let mut metadata = live::merge_metadata(Live(wanted).decode_metadata()?, old);
    metadata.set_annotation(annotation::HASH, &hash(wanted));
    metadata.set_annotation(annotation::GENERATION, &generation.to_string());
    let new = live::with_metadata(written, &metadata);
    Some(if live.is_some() { Write::Update(new) } else { Write::Create(new) })
}

/// A project's Ingress that names no class, with the class of the live one. The API server fills in the cluster's
/// default only on creation, so an update without it would take the route from its controller.
fn with_default_class(wanted: &Value, live: &Value) -> Option<Value> {
    let is_in_project = Live(live).namespace() != Some(crate::edge::NAMESPACE);
    let class = live["spec"]["ingressClassName"].as_str().filter(|_| is_in_project)?;
    let mut ingress = wanted.clone();
    ingress["spec"].as_object_mut()?.entry("ingressClassName").or_insert(class.into());
    // If we wrote this very object, the class came from a setting that has since been cleared.
    (!is_current(live, &ingress)).then_some(ingress)
}

/// Deletes only this version of a live object.
pub(super) fn deletion(live: &Value) -> Write {
    let named =
        ["name", "namespace", "uid", "resourceVersion"].map(|field| (field.into(), live["metadata"][field].clone()));
    let metadata = Value::Object(named.into_iter().collect());
    Write::Delete(json!({"apiVersion": live["apiVersion"], "kind": live["kind"], "metadata": metadata}))
}

/// The names of the claims that a Deployment has to itself. Other kinds have none.
fn exclusive_claims(object: &Value) -> Vec<String> {
    let spec = json::from_value::<Deployment>(object).unwrap_or_default().spec.unwrap_or_default();
    let is_exclusive = spec.strategy.is_some_and(|strategy| strategy.type_.as_deref() == Some("Recreate"));
    let volumes = spec.template.spec.filter(|_| is_exclusive).and_then(|pod| pod.volumes);
    volumes.into_iter().flatten().filter_map(|volume| Some(volume.persistent_volume_claim?.claim_name)).collect()
}

/// Deletes what is not wanted. Process types that a release drops leave when it is live, unless another needs
/// their volume. A route that would open a closed app leaves at once.
pub(super) fn prune(pass: &mut Pass<'_>, wanted: &[Value]) {
    let target = pass.status.target_release;
    let is_settled = target == pass.status.live_release && (target.is_none() || pass.release(target).is_some());
    if is_outdated(pass) {
        return;
    }
    once::prune(pass, wanted);
    let is_claim_wanted = |claim: &String| wanted.iter().any(|object| exclusive_claims(object).contains(claim));
    for object in &pass.observed.objects {
        let is_own = Live(object).owner_uid() == pass.app.metadata.uid.as_deref();
        if !is_own || Live(object).is_terminating() || wanted.iter().any(|wanted| live::is_same(object, wanted)) {
            continue;
        }
        let is_opening = needs_edge(pass) && matches!(Live(object).kind(), Some("Ingress" | "HTTPRoute"));
        if is_settled || is_opening || exclusive_claims(object).iter().any(is_claim_wanted) {
            pass.write(deletion(object));
        }
    }
}
