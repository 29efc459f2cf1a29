//! All PromQL. Nothing of a caller gets into it but the checked name of an app. IO: Prometheus.

use anyhow::Result;
use bko_apps_core::{edge, project, validate};
use futures::try_join;

use crate::prometheus::Prometheus;
use crate::series::{MINUTE, Series, Window};
use crate::traffic::Counters;
use crate::usage::Containers;

/// What the edge has counted for an app, and what its containers use.
pub(crate) async fn of_app(prometheus: &Prometheus, app: &str, window: &Window) -> Result<(Counters, Containers)> {
    validate::name(app).map_err(anyhow::Error::msg)?;
    let requests = async {
        let services = services(app);
        let found = counters(prometheus, &format!("service=~\"{services}\""), window).await?;
        if !found.requests.is_empty() {
            return Ok(found);
        }
        // A ServiceMonitor has a label `service` of its own, and renames Traefik's.
        counters(prometheus, &format!("exported_service=~\"{services}\""), window).await
    };
    try_join!(requests, containers(prometheus, app, window))
}

/// A pattern for the services of an app's `web` and of its sites, also former ones. A checked name has no character
/// that is special in a pattern, and Prometheus anchors both ends.
fn services(app: &str) -> String {
    let web = edge::service_name(app);
    format!("{web}|{}.+", edge::site_service_prefix(&web))
}

/// A router counts a request once, as its visitor saw it. A service counts each try, and no maintenance page.
async fn counters(prometheus: &Prometheus, service: &str, window: &Window) -> Result<Counters> {
    let (edge, step) = (format!("namespace=\"{}\"", edge::NAMESPACE), window.step / 1000);
    let starts = format!("process_start_time_seconds{{{edge}}}[{step}s]");
    let requests = format!("traefik_router_requests_total{{{edge},{service}}}[{step}s]");
    // A WebSocket or a stream of events lasts as long as its visitor likes.
    let buckets = format!(
        "traefik_router_request_duration_seconds_bucket{{{edge},{service},protocol!~\"websocket|sse\"}}[{step}s]"
    );
    let of = |(starts, requests, buckets)| Counters { starts, requests, buckets };
    let last = |samples: &str| prometheus.over(format!("last_over_time({samples})"), window);
    let mut counters = of(try_join!(last(&starts), last(&requests), last(&buckets))?);
    for end in counters.unclear_steps(window).into_iter().map(|index| window.end_of(index)) {
        let all = |samples: &str| prometheus.at(samples.into(), end);
        counters.refine(end, of(try_join!(all(&starts), all(&requests), all(&buckets))?));
    }
    Ok(counters)
}

async fn containers(prometheus: &Prometheus, app: &str, window: &Window) -> Result<Containers> {
    let own = format!("{{namespace=\"{}\",container!=\"\"}}", project::namespace(app));
    // A kubelet has the same figures at two paths, and some installations scrape both.
    let each = |function: &str, name: &str, millis: i64| {
        format!("max by (pod, container) ({function}(container_{name}{own}[{}s]))", millis / 1000)
    };
    let cpu = |millis| each("1000 * rate", "cpu_usage_seconds_total", millis);
    let memory = |function, millis| prometheus.over(each(function, "memory_working_set_bytes", millis), window);
    let (cpu, cpu_now, memory, peak) = try_join!(
        prometheus.over(cpu(window.step.max(2 * MINUTE)), window),
        prometheus.at(cpu(2 * MINUTE), window.end()),
        memory("last_over_time", MINUTE),
        memory("max_over_time", window.step),
    )?;
    Ok(Containers { cpu, cpu_now, memory, peak })
}

/// The bytes that each claim of a project uses, and those that it has.
pub(crate) async fn of_disks(prometheus: &Prometheus, app: &str, now: i64) -> Result<(Series, Series)> {
    validate::name(app).map_err(anyhow::Error::msg)?;
    let own = format!("{{namespace=\"{}\"}}", project::namespace(app));
    let each = |name: &str| {
        prometheus.at(format!("max by (persistentvolumeclaim) (kubelet_volume_stats_{name}_bytes{own})"), now)
    };
    try_join!(each("used"), each("capacity"))
}

/// The memory of every pod, and the used and the total bytes of every claim.
pub(crate) async fn of_pods_and_claims(prometheus: &Prometheus, now: i64) -> Result<(Series, Series, Series)> {
    let containers = "last_over_time(container_memory_working_set_bytes{container!=\"\"}[2m])";
    let pods = format!("sum by (namespace, pod) (max by (namespace, pod, container) ({containers}))");
    let claims = |name: &str| {
        prometheus.at(format!("max by (namespace, persistentvolumeclaim) (kubelet_volume_stats_{name}_bytes)"), now)
    };
    try_join!(prometheus.at(pods, now), claims("used"), claims("capacity"))
}

/// The millicores and the bytes that each node uses: a kubelet's by `node`, and a node exporter's by `instance`.
/// cAdvisor has them as those of the root cgroup, which kube-prometheus-stack drops.
pub(crate) async fn of_nodes(prometheus: &Prometheus, now: i64) -> Result<(Series, Series)> {
    let each = |function: &str, name: &str, exported: &str| {
        let own = format!("{function}(node_{name}[2m]) or {function}(container_{name}{{id=\"/\"}}[2m])");
        prometheus.at(format!("max by (node) ({own}) or max by (instance) ({exported})"), now)
    };
    let busy = "1000 * sum without (cpu, mode) (rate(node_cpu_seconds_total{mode!~\"idle|iowait|steal\"}[2m]))";
    let taken = "last_over_time(node_memory_MemTotal_bytes[2m]) - last_over_time(node_memory_MemAvailable_bytes[2m])";
    try_join!(
        each("1000 * rate", "cpu_usage_seconds_total", busy),
        each("last_over_time", "memory_working_set_bytes", taken),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pattern_has_web_and_the_sites_and_no_other_wildcard() {
        let pattern = services("shop");
        let (web, sites) = pattern.strip_suffix(".+").unwrap().split_once('|').unwrap();
        assert_eq!(web, edge::service_name("shop"));
        assert_eq!(sites, edge::site_service_prefix(web));
        assert!(web.chars().chain(sites.chars()).all(|it| it.is_ascii_alphanumeric() || "-@".contains(it)));
    }
}
