//! Values against those who judge them: Helm, the API server, and the record of an installation.

use bko_testkit::tools::Tools;
use k8s_openapi::api::networking::v1::NetworkPolicy;

use super::*;

async fn show(args: &[&str]) -> anyhow::Result<Run> {
    Run::of(bko_install().args(["profile", "show", "--image", IMAGE, "--output=json"]).args(args).output()).await
}

/// The values of `profile show` that come from one source.
fn from(source: &str, run: &Run) -> anyhow::Result<BTreeMap<String, Value>> {
    let shown: Value = serde_json::from_str(&run.out)?;
    let values = shown["values"].as_array().into_iter().flatten().filter(|value| value["source"] == source);
    Ok(values.filter_map(|value| Some((value["name"].as_str()?.to_owned(), value["value"].clone()))).collect())
}

pub(crate) async fn set_gives_the_values_that_helm_gives(_: Arc<Cluster>) -> anyhow::Result<()> {
    let sets = [
        "server.nodeSelector.disk=ssd,server.replicas=3,",
        r"server.podAnnotations.example\.org/team=a\,b,server.podAnnotations.c=d=e",
        "gateway.domains={a.test,b.test},mirror.enabled=true",
        r"proxy.noProxy={a\,b,c},clusterDomain=corp\.local",
        "imagePullSecrets[1]=b,imagePullSecrets[0]=a",
        "imagePullSecrets[1]=c",
        "server.tolerations[0].effect=NoExecute,server.tolerations[0].tolerationSeconds=5",
        "server.tolerations[0].key=ci,server.tolerations[0].value=1.10",
        r"registries.mirrors.docker\.io={a.test:5000,b.test}",
        r"daemon.scheduling.nodeSelector.a\.b/c=d,daemon.scheduling.tolerations[0].operator=Exists",
        "oidc.providers[0].type=github,s3.bucket=",
    ]
    .map(|set| format!("--set={set}"));
    let chart = tempfile::tempdir()?;
    std::fs::create_dir(chart.path().join("templates"))?;
    std::fs::write(chart.path().join("Chart.yaml"), "{apiVersion: v2, name: values, version: 0.1.0}")?;
    std::fs::write(chart.path().join("templates/values.yaml"), "values: {{ toJson .Values }}")?;
    let mut helm = Command::from(Tools::locate(&["helm4"])?.command("helm4"));
    let theirs = Run::of(helm.arg("template").arg(chart.path()).args(&sets).output()).await?.expect(0);
    let theirs: Value = serde_json::from_str(theirs.out.split_once("\nvalues: ").context("no values")?.1)?;

    let mut ours = json!({});
    for (name, value) in from("--set", &show(&sets.each_ref().map(String::as_str)).await?.expect(0))? {
        *name.split('.').fold(&mut ours, |group, key| &mut group[key]) = value;
    }
    assert_eq!(ours, theirs);
    Ok(())
}

pub(crate) async fn values_are_refused_where_the_api_server_refuses_them(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let required = "requiredDuringSchedulingIgnoredDuringExecution";
    let tolerates = |item: Value| json!({"tolerations": [item]});
    let nodes = |item: Value| json!({"affinity": {"nodeAffinity": {required: {"nodeSelectorTerms": [{"matchExpressions": [item]}]}}}});
    let avoids = |weight: u8, key: &str| {
        let term = json!({"weight": weight, "podAffinityTerm": {"topologyKey": key, "labelSelector": {"matchLabels": {"a": "b"}}}});
        json!({"affinity": {"podAntiAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": [term]}}})
    };
    let placements = [
        (true, json!({"nodeSelector": {"example.org/A_b": "", "c": "D.e-f"}})),
        (false, json!({"nodeSelector": {"a": "edge nodes"}})),
        (false, json!({"nodeSelector": {"a": "b-"}})),
        (false, json!({"nodeSelector": {"a": "b".repeat(64)}})),
        (false, json!({"nodeSelector": {"Example.org/a": "b"}})),
        (true, tolerates(json!({"operator": "Exists"}))),
        (true, tolerates(json!({"key": "a", "value": "b", "effect": "NoExecute", "tolerationSeconds": 5}))),
        (false, tolerates(json!({"key": "a", "operator": "Equals"}))),
        (false, tolerates(json!({"key": "a", "effect": "NoScheduling"}))),
        (false, tolerates(json!({"effect": "NoSchedule"}))),
        (false, tolerates(json!({"key": "a", "operator": "Exists", "value": "b"}))),
        (false, tolerates(json!({"key": "a", "tolerationSeconds": 5}))),
        (true, nodes(json!({"key": "a", "operator": "Gt", "values": ["4"]}))),
        (false, nodes(json!({"key": "a", "operator": "in", "values": ["b"]}))),
        (false, nodes(json!({"key": "a", "operator": "In"}))),
        (true, avoids(100, "kubernetes.io/hostname")),
        (false, avoids(101, "kubernetes.io/hostname")),
        (false, avoids(1, "")),
    ];
    let annotations = [
        (true, json!({"Example.org/a": "any text"})),
        (false, json!({"cost centre": "a"})),
        (false, json!({"a/b/c": "d"})),
    ];
    let block = |except: &str| json!({"to": [{"ipBlock": {"cidr": "10.0.0.0/8", "except": [except]}}]});
    let rules = [
        (true, block("10.1.0.0/16")),
        (false, block("11.1.0.0/16")),
        (false, block("10.0.0.0/8")),
        (true, json!({"ports": [{"port": "dns-tcp"}, {"port": 1, "endPort": 2}], "to": [{"podSelector": {}}]})),
        (false, json!({"ports": [{"port": "53"}]})),
        (false, json!({"ports": [{"port": 70_000}]})),
        (false, json!({"ports": [{"port": 2, "endPort": 1}]})),
        (false, json!({"to": [{}]})),
        (false, json!({"to": [{"namespaceSelector": {"matchLabels": {"a": "b c"}}}]})),
    ];

    let dry = PostParams { dry_run: true, ..PostParams::default() };
    let deployments = Api::<Deployment>::namespaced(cluster.client(), "default");
    let policies = Api::<NetworkPolicy>::namespaced(cluster.client(), "default");
    let pod = async |annotations: &Value, mut spec: Value| -> anyhow::Result<Result<(), kube::Error>> {
        spec["containers"] = json!([{"name": "a", "image": IMAGE}]);
        let template = json!({"metadata": {"labels": {"a": "b"}, "annotations": annotations}, "spec": spec});
        let spec = json!({"selector": {"matchLabels": {"a": "b"}}, "template": template});
        let deployment = serde_json::from_value(json!({"metadata": {"name": "judged"}, "spec": spec}))?;
        Ok(deployments.create(&dry, &deployment).await.map(drop))
    };
    let compare = async |good: bool, set: String, theirs: Result<(), kube::Error>| -> anyhow::Result<()> {
        let refused = matches!(&theirs, Err(kube::Error::Api(status)) if status.code == 422);
        assert!(if good { theirs.is_ok() } else { refused }, "{set}: {theirs:?}");
        let ours = show(&["--set", &set]).await?;
        assert_eq!(ours.code, Some(if good { 0 } else { 2 }), "{set}: {}", ours.err);
        Ok(())
    };
    for (good, spec) in placements {
        compare(good, format!("daemon.scheduling={spec}"), pod(&json!({}), spec.clone()).await?).await?;
    }
    for (good, map) in annotations {
        compare(good, format!("server.podAnnotations={map}"), pod(&map, json!({})).await?).await?;
    }
    for (good, rule) in rules {
        let policy = json!({"metadata": {"name": "judged"}, "spec": {"podSelector": {}, "egress": [rule]}});
        let policy = serde_json::from_value(policy)?;
        let theirs = policies.create(&dry, &policy).await.map(drop);
        compare(good, format!("networkPolicy.extraEgress=[{rule}]"), theirs).await?;
    }
    Ok(())
}

pub(crate) async fn remembered_values_are_listed_and_forgotten(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let farm = Farm::new(cluster, "forget");
    farm.init(&["--set=server.podAnnotations.team=ci,projects.idleSeconds=601,cache.sizeGi=21"]).await?.expect(0);
    let plan = farm.run("plan", &["--set=cache.sizeGi=21"]).await?.expect(0).out;
    assert!(
        plan.contains("--reset-values)\n  projects.idleSeconds: 601\n  server.podAnnotations: {\"team\": \"ci\"}\n"),
        "{plan}"
    );

    let (kubeconfig, place) = (farm.cluster.kubeconfig().display().to_string(), &farm.sets()[0]);
    let installed = show(&["--installed", "--kubeconfig", &kubeconfig, place]).await?.expect(0);
    assert_eq!(serde_json::from_str::<Value>(&installed.out)?["name"], "dev");
    assert_eq!(from("recorded", &installed)?["projects.idleSeconds"], 601);

    farm.init(&["--unset=server.podAnnotations"]).await?.expect(0);
    let plan: Value = serde_json::from_str(&farm.run("plan", &["--output=json"]).await?.expect(0).out)?;
    assert_eq!(plan["remembered"], json!({"cache.sizeGi": 21, "projects.idleSeconds": 601}));

    // Only the namespaces stay: without them this would be another installation.
    let reset = show(&["--installed", "--reset-values", "--kubeconfig", &kubeconfig, place]).await?.expect(0);
    assert_eq!(Vec::from_iter(from("recorded", &reset)?.keys()), ["namespaces.builds", "namespaces.system"]);
    farm.init(&["--reset-values"]).await?.expect(0);
    assert!(!farm.run("plan", &[]).await?.expect(0).out.contains("remembered"));
    Ok(())
}

pub(crate) async fn a_recorded_value_that_is_refused_today_stops_only_a_new_run(
    cluster: Arc<Cluster>,
) -> anyhow::Result<()> {
    let farm = Farm::new(cluster, "earlier");
    farm.init(&[]).await?.expect(0);
    let maps = Api::<ConfigMap>::namespaced(farm.client(), &farm.names.operator);
    let mut map = maps.get("bko-install").await?;
    let text = map.data.as_mut().and_then(|data| data.get_mut("record.json")).context("no record")?;
    let mut record: Value = serde_json::from_str(text)?;
    record["overrides"]["server.nodeSelector"] = json!({"pool": "edge nodes"});
    *text = record.to_string();
    maps.replace("bko-install", &PostParams::default(), &map).await?;
    farm.found("status", &[])
        .await?
        .expect(0)
        .says("recorded value \"server.nodeSelector\" is invalid in this version");
    farm.run("plan", &[]).await?.expect(2).says("--unset");
    Ok(())
}
