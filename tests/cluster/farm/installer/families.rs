//! Families are switched on and off, among them one that the engine has never heard of.

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::api::{DynamicObject, Patch, PatchParams};

use super::*;
use crate::farm::toy;

fn executable(farm: &Farm) -> Command {
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.env("BKO_TOY", "1").arg("--kubeconfig").arg(farm.cluster.kubeconfig()).kill_on_drop(true);
    command
}

pub(crate) async fn a_second_family_is_installed_runs_and_is_removed(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let farm = Farm::new(cluster, "toy");
    let namespace = &farm.names.operator;
    let run = async |line: String| Run::of(executable(&farm).args(line.split(' ')).output()).await;
    let values = format!("--image={IMAGE} {} --set=farm.enabled=false --set=toy.enabled=true", farm.sets().join(" "));

    run(format!("cluster init {values} --set=toy.answer=42")).await?.expect(2).says("expected one word");
    let check = run(format!("cluster check {values}")).await?.expect(0).out;
    assert!(check.contains("manners: the toy was asked") && !check.contains("storage-class"), "{check}");
    let init = run(format!("cluster init {values} --set=toy.answer=hi")).await?.expect(0).out;
    assert!(init.contains("installed profile default") && !init.contains("/route"), "{init}");
    let record = farm.record().await?.context("no record")?;
    assert_eq!(record["inventory"].as_array().unwrap().len(), 3, "namespace, definition, Deployment: {record:#}");

    // The role, started as its Deployment says, answers what the verb makes.
    run(format!("greet {namespace} first")).await?.expect(0);
    let listed = async || anyhow::Ok(run(format!("greetings {namespace}")).await?.expect(0).out);
    assert_eq!(listed().await?, "NAME   READY\nfirst  false\n");
    let deployment = Api::<Deployment>::namespaced(farm.client(), namespace).get("greeter").await?;
    let arguments = deployment.spec.unwrap().template.spec.unwrap().containers.remove(0).args.unwrap();
    let mut server = executable(&farm).args(arguments).arg("--metrics-addr=127.0.0.1:0").spawn()?;
    let answered = |greeting: Option<&DynamicObject>| greeting.is_some_and(|greeting| greeting.data["answer"] == "hi");
    until_object(toy::greetings(farm.client(), namespace), "first", "answered", answered).await?;

    // It reports a condition, and holds its Lease until it is told to end.
    let reported = |greeting: Option<&DynamicObject>| greeting.is_some_and(|it| it.data["status"].is_object());
    until_object(toy::greetings(farm.client(), namespace), "first", "reported", reported).await?;
    assert_eq!(listed().await?, "NAME   READY\nfirst  true\n");
    let leases = Api::<Lease>::namespaced(farm.client(), namespace);
    let holder = async || anyhow::Ok(leases.get("greeter").await?.spec.unwrap().holder_identity.unwrap());
    assert_ne!(holder().await?, "");
    let process = rustix::process::Pid::from_raw(server.id().unwrap().try_into()?).unwrap();
    rustix::process::kill_process(process, rustix::process::Signal::TERM)?;
    assert!(server.wait().await?.success());
    assert_eq!(holder().await?, "");

    // Its objects and its work are protected, and the farm's flag gives no consent for them.
    run(format!("greet {namespace} second")).await?.expect(0);
    run(format!("cluster init {values} --set=toy.enabled=false")).await?.expect(5).says("--confirm-prune");
    let refused = run(format!("cluster uninstall --namespace={namespace} --cut-builds")).await?.expect(5);
    refused.says(&format!("1 greetings run: Greeting {namespace}/second"));
    refused.says("--cut-greetings");

    // No controller would take this finalizer off.
    run("greet default held".to_owned()).await?.expect(0);
    let held = Patch::Merge(json!({"metadata": {"finalizers": ["toy.example.org/data"]}}));
    toy::greetings(farm.client(), "default").patch("held", &PatchParams::default(), &held).await?;
    run(format!("cluster uninstall --namespace={namespace} --cut-greetings")).await?.expect(0);
    let definitions = Api::<CustomResourceDefinition>::all(farm.client());
    assert!(definitions.get_opt("greetings.toy.example.org").await?.is_none());
    assert!(Api::<Namespace>::all(farm.client()).get_opt(namespace).await?.is_none());

    // Both families compose, and the toy is absent unless it is switched on.
    for on in [false, true] {
        let images =
            run(format!("images list --output=json --image={IMAGE} --set=toy.enabled={on}")).await?.expect(0).out;
        assert!(images.contains("/greeter") == on && images.contains("\"daemon\""), "{images}");
    }
    Ok(())
}

/// Owns the cluster: the definition is everybody's.
pub(crate) async fn switching_the_farm_off_needs_the_consents_of_an_uninstall(
    cluster: Arc<Cluster>,
) -> anyhow::Result<()> {
    let farm = Farm::alone(cluster, "off").await?;
    farm.init(&[]).await?.expect(0);
    let projects = super::reference::projects(&farm);
    let project = json!({
        "apiVersion": "buildkit-operator.socialgouv.github.io/v1alpha1", "kind": "BuildProject",
        "metadata": {"name": "p1"}, "spec": {"key": "p1", "arch": "amd64"},
    });
    projects.create(&PostParams::default(), &serde_json::from_value(project)?).await?;
    let inflight = json!({"status": {"inflight": [{"id": "b1", "since": "2026-01-01T00:00:00Z"}]}});
    projects.patch_status("p1", &PatchParams::default(), &Patch::Merge(inflight)).await?;
    let claims = Api::<PersistentVolumeClaim>::namespaced(farm.client(), &farm.names.builds);
    let labels = json!({"app.kubernetes.io/name": "buildkit-operator", "app.kubernetes.io/component": "buildkitd"});
    let cache = json!({
        "metadata": {"name": "cache", "labels": labels},
        "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}},
    });
    claims.create(&PostParams::default(), &serde_json::from_value(cache)?).await?;

    let flags = ["--set=farm.enabled=false", "--confirm-prune", "--cut-builds", "--delete-caches"];
    for given in 1..flags.len() {
        farm.init(&flags[..given]).await?.expect(5).says(flags[given]);
        assert!(projects.get_opt("p1").await?.is_some() && claims.get_opt("cache").await?.is_some());
    }
    farm.init(&flags).await?.expect(0);
    assert!(claims.get_opt("cache").await?.is_none());
    farm.init(&["--set=farm.enabled=true"]).await?.expect(0);
    Ok(())
}
