//! What stock Traefik answers with the rendered files, before and after it has read the Ingresses.

use bko_runtime::http_client::{self, Proxy, tls};
use bko_testkit::tools::Tools;
use serde_json::{Value, json};
use tokio::process::Command;

use super::{DOMAIN, file};
use crate::apps::{apps, body};
use crate::{reserved, until};

const HOSTS: [&str; 2] = ["shop.apps.example.org", "shpyrd.apps.example.org"];

/// Each host's status, or `None` without a connection. `is_loaded` adds the route of the Ingress `loaded`.
async fn statuses(is_loaded: bool) -> Vec<Option<u16>> {
    let (rendered, folder) = (apps(&[DOMAIN]), tempfile::tempdir().unwrap());
    let held = [(); 4].map(|()| reserved());
    let [web, secure, admin, no_console] = held.each_ref().map(|(_, address)| *address);
    let (mut settings, mut dynamic) = (file(&rendered, "static.yaml"), file(&rendered, "dynamic.yaml"));
    for (name, address) in [("web", web), ("websecure", secure), ("admin", admin)] {
        settings["entryPoints"][name]["address"] = Value::from(address.to_string());
    }
    settings.as_object_mut().unwrap().retain(|key, _| !matches!(key.as_str(), "experimental" | "accessLog"));
    assert_eq!(settings["providers"]["providersThrottleDuration"], "0s", "a throttled file may be applied too late");
    settings["providers"].as_object_mut().unwrap().remove("kubernetesIngress");
    settings["providers"]["file"]["filename"] = json!("dynamic.yaml");
    for service in ["console", "visitors"] {
        let servers = json!([{"url": format!("http://{no_console}")}]);
        dynamic["http"]["services"][service]["loadBalancer"]["servers"] = servers;
    }
    if is_loaded {
        let annotations = &body(&rendered, "Ingress bko-apps-edge/loaded")["metadata"]["annotations"];
        let names = annotations["traefik.ingress.kubernetes.io/router.entrypoints"].as_str().unwrap();
        let names = Vec::from_iter(names.split(','));
        let router = json!({"entryPoints": names, "rule": "Path(`/loaded`)", "service": "noop@internal"});
        dynamic["http"]["routers"]["loaded"] = router;
    }
    std::fs::write(folder.path().join("static.yaml"), settings.to_string()).unwrap();
    std::fs::write(folder.path().join("dynamic.yaml"), dynamic.to_string()).unwrap();
    let mut command = Command::from(Tools::locate(&["traefik"]).unwrap().command("traefik"));
    command.arg("--configFile=static.yaml").current_dir(folder.path()).env_clear().kill_on_drop(true);
    let _traefik = command.spawn().unwrap();

    let builder = http_client::builder(tls::any_certificate(), Proxy::Never);
    let client = HOSTS.iter().fold(builder, |builder, host| builder.resolve(host, secure)).build().unwrap();
    let status = async |url: String| client.get(url).send().await.ok().map(|answer| answer.status().as_u16());
    until("Traefik serves its file", async || status(format!("http://{admin}/api/version")).await == Some(200)).await;
    let mut statuses = Vec::new();
    for host in HOSTS {
        statuses.push(status(format!("https://{host}:{}/", secure.port())).await);
    }
    statuses
}

#[tokio::test]
#[ignore = "needs root and Traefik; run make test"]
async fn no_certificate_is_shown_until_the_ingresses_are_read() {
    assert_eq!(statuses(false).await, [None, None]);
    assert_eq!(statuses(true).await, [Some(404), Some(502)], "a host without a certificate is served");
}
