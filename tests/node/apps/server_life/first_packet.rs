//! The first connections of a new pod under kube-router, which learns of a pod only after it has started.

use anyhow::{Context as _, Result, ensure};
use bko_testkit::eventually;
use serde_json::json;

use bko_testkit::apps::world::{World, mentions, name, text, write};

const COPY: &str = "first-packet";

/// Connects at once, and only once, to the node's API server and to the app's own servers.
const PROBE: &str = r#"dial() { if busybox nc -w 3 $2 $3 -e true; then echo "$1 open"; else echo "$1 closed"; fi; }
dial node $KUBERNETES_SERVICE_HOST $KUBERNETES_SERVICE_PORT &
dial database $DATABASE_HOST $DATABASE_PORT &
dial store $REDIS_HOST $REDIS_PORT &
wait"#;
const WANTED: [&str; 3] = ["node closed", "database open", "store open"];

/// For a running app of `addons::deploy`, which stays as it is.
pub(crate) async fn a_new_pod_is_filtered_and_admitted_from_its_start(world: &World, app: &str) -> Result<()> {
    let run = format!("bko-install app run --no-input -- '{PROBE}'");
    let (of_run, of_instance) = tokio::try_join!(world.sh(app, &run), probe_as_an_instance(world, app))?;
    mentions(&of_run, &WANTED).context("a run")?;
    mentions(&of_instance, &WANTED).context("an instance")?;

    // The wait of the real instance has seen the policy, and has not merely run out.
    let instances = world.pods(app, "web").await?;
    let instance = name(instances.first().context("the app has no instance")?);
    let said = world.sh("", &format!("kubectl -n app-{app} logs {instance} -c 0-addons")).await?;
    ensure!(!said.contains("policyWaitSeconds"), "{said}");
    Ok(())
}

/// Runs the probe in a pod of the template of `web`. It lacks the labels, so that it gets no requests.
async fn probe_as_an_instance(world: &World, app: &str) -> Result<String> {
    let mut deployment = world.get(&format!("/apis/apps/v1/namespaces/app-{app}/deployments/{app}-web")).await?;
    let mut spec = deployment["spec"]["template"]["spec"].take();
    spec["restartPolicy"] = json!("Never");
    let container = spec["containers"][0].as_object_mut().context("the template has no container")?;
    container.retain(|field, _| !field.ends_with("Probe") && field != "lifecycle" && field != "args");
    container.insert("command".into(), json!(["sh", "-c", PROBE]));
    let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": COPY}, "spec": spec});
    write(&format!("{COPY}.json"), pod.to_string())?;
    world.sh("", &format!("kubectl -n app-{app} create -f {COPY}.json")).await?;
    eventually("the probe has ended", async || {
        let pod = world.get(&format!("/api/v1/namespaces/app-{app}/pods/{COPY}")).await?;
        ensure!(text(&pod["status"]["phase"]) == "Succeeded", "{}", pod["status"]);
        Ok(())
    })
    .await?;
    world.sh("", &format!("kubectl -n app-{app} logs {COPY} -c web; kubectl -n app-{app} delete pod {COPY}")).await
}
