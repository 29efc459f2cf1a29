//! What an image says about running it, in pods that Pod Security admits.

use std::process::Command;
use std::sync::Arc;

use anyhow::{Result, ensure};
use bko_apps_core::config::{CONFIG_MAP, NAMESPACE};
use bko_registry::{Blob, Descriptor, IMAGE_MANIFEST, Manifest};
use bko_testkit::executable::executable;
use bko_testkit::{Cluster, Test, process, test};
use serde_json::{Value, json};

use bko_testkit::apps::platform::path;
use bko_testkit::apps::project::Project;

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![
        test!(a_named_user_is_found_in_the_topmost_layer_that_has_the_file).variant(),
        test!(root_waits_for_consent_and_ends_with_it).guard(),
        test!(a_volume_in_the_home_of_a_replaced_root_stops_the_deploy).variant(),
        test!(an_app_without_the_defaults_of_images_keeps_port_and_size).variant(),
    ]
}

/// Pushes an image whose layers have one file each, the lowest first.
async fn push(project: &Project, tag: &str, config: Value, files: &[(&str, &str)]) -> Result<String> {
    let name = format!("{}/{}", project.platform.public.prefix(), project.name);
    let (client, repository) = (project.platform.public.client(), name.parse()?);
    let put = async |kind: &str, bytes: Vec<u8>| {
        let described = Descriptor::of(&format!("application/vnd.oci.image.{kind}"), &bytes);
        client.put_blob(&repository, &described, Blob::Bytes(bytes.into())).await?;
        anyhow::Ok(described)
    };
    let mut layers = Vec::new();
    for (path, text) in files {
        let mut archive = tar::Builder::new(flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast()));
        let mut header = tar::Header::new_gnu();
        header.set_size(text.len() as u64);
        archive.append_data(&mut header, path, text.as_bytes())?;
        layers.push(put("layer.v1.tar+gzip", archive.into_inner()?.finish()?).await?);
    }
    let config = json!({"architecture": "amd64", "os": "linux", "config": config}).to_string();
    let config = Some(put("config.v1+json", config.into()).await?);
    let manifest = Manifest { media_type: Some(IMAGE_MANIFEST.into()), config, layers, ..Manifest::default() };
    client.put_manifest(&repository, Some(tag), IMAGE_MANIFEST, manifest.to_bytes().into()).await?;
    Ok(format!("{name}:{tag}"))
}

async fn a_named_user_is_found_in_the_topmost_layer_that_has_the_file(cluster: Arc<Cluster>) -> Result<()> {
    let project = Project::create(&cluster, "named").await?;
    let config = json!({"User": "app:staff", "ExposedPorts": {"3000/tcp": {}}});
    let mut files = vec![
        ("etc/group", "staff:x:50:\n"),
        ("etc/passwd", "app:x:999:999::/old:/bin/sh\n"),
        ("etc/passwd", "app:x:1001:1001::/srv:/bin/sh\n"),
        ("srv/index.html", "hello"),
    ];
    project.deploy(json!({"image": push(&project, "1", config.clone(), &files).await?})).await?;
    ensure!(project.live(1).await?["spec"]["runAs"] == json!({"uid": 1001, "gid": 50, "home": "/srv"}));
    let pod = project.pod("web", 1).await?["spec"].take();
    ensure!(pod["securityContext"]["runAsUser"] == 1001, "{pod}");
    ensure!(pod["containers"][0]["ports"][0]["containerPort"] == 3000, "{pod}");

    files.push(("etc/.wh.passwd", ""));
    project.deploy(json!({"image": push(&project, "2", config, &files).await?})).await?;
    project.fails("UnknownUser", &["\"app\"", "/etc/passwd"]).await?;

    project.deploy(json!({"image": push(&project, "3", json!({}), &[]).await?})).await?;
    project.live(2).await?;
    let pod = project.pod("web", 2).await?["spec"].take();
    ensure!(pod["securityContext"]["runAsUser"] == 1000 && pod["volumes"][0]["name"] == "home", "{pod}");
    project.configure("HOME", "/data").await?;
    ensure!(project.live(3).await?["spec"]["runAs"] == json!({"uid": 1000, "gid": 1000}));
    Ok(())
}

async fn root_waits_for_consent_and_ends_with_it(cluster: Arc<Cluster>) -> Result<()> {
    let project = Project::running(&cluster, "consent", json!({})).await?;
    let allow = async |flags: &[&str]| {
        let mut command = Command::new(executable()?);
        command.env("KUBECONFIG", cluster.kubeconfig()).args(["app", "allow-root", "--app", "consent"]).args(flags);
        process::output(command).await
    };
    let nginx = push(&project, "nginx", json!({"ExposedPorts": {"80/tcp": {}}}), &[]).await?;
    project.deploy(json!({"image": nginx})).await?;
    project.fails("RootImage", &["port 80", "`bko-install app allow-root --app consent`"]).await?;
    // What runs can still be changed.
    project.configure("A", "1").await?;
    ensure!(project.release_is(2, "Live").await?["spec"]["runAs"]["uid"] == 1000);

    allow(&[]).await?;
    project.live(3).await?;
    let metadata = json!({"name": CONFIG_MAP, "namespace": NAMESPACE});
    let data = json!({"config.json": json!(project.platform.config).to_string()});
    project.platform.put(&json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data})).await?;
    let mut again = Command::new(executable()?);
    again.env("KUBECONFIG", cluster.kubeconfig()).args(["app", "create", "consent"]);
    process::output(again).await?;
    let namespace = project.platform.get(&format!("{}/{}", path("Namespace", ""), project.namespace)).await?;
    ensure!(namespace["metadata"]["labels"]["pod-security.kubernetes.io/enforce"] == "baseline", "{namespace}");
    let pod = project.pod("web", 3).await?["spec"].take();
    ensure!(pod["securityContext"]["runAsUser"] == 0 && pod["hostUsers"].is_null(), "{pod}");
    ensure!(pod["containers"][0]["securityContext"]["capabilities"]["add"][0] == "CHOWN", "{pod}");

    ensure!(allow(&["--revoke"]).await?.contains("new ones cannot start"));
    project.configure("A", "2").await?;
    ensure!(project.reaches("RootImage").await?["latestRelease"] == 3);
    let copy = json!({"metadata": {"name": "copy"}, "spec": pod});
    let pods = format!("{}?dryRun=All", path("Pod", &project.namespace));
    let refused = async || match project.platform.send("POST", &pods, &copy).await {
        Err(error) if format!("{error:#}").contains("violates PodSecurity") => Ok(()),
        other => anyhow::bail!("{other:?}"),
    };
    bko_testkit::eventually("a pod with root is refused", refused).await?;

    allow(&[]).await?;
    project.live(4).await?;
    project.delete("App", "consent").await?;
    project.put("App", "consent", json!({"spec": {"image": nginx}})).await?;
    project.reaches("RootImage").await.map(drop)
}

async fn a_volume_in_the_home_of_a_replaced_root_stops_the_deploy(cluster: Arc<Cluster>) -> Result<()> {
    let project = Project::running(&cluster, "moved-home", json!({})).await?;
    let mounting = |path: &str| json!({"web": {"volumes": [{"name": "flows", "path": path}]}});
    project.put("Volume", "flows", json!({"spec": {"size": "1Gi"}})).await?;
    let image = push(&project, "no-user", json!({}), &[]).await?;
    project.deploy(json!({"image": image, "processes": mounting("/root/.flows")})).await?;
    let status = project.fails("VolumeMisplaced", &["/root/.flows", "build.root: true", "app allow-root"]).await?;
    ensure!(status["latestRelease"] == 1, "{status}");

    // What runs can still be changed, and `HOME` alone does not open /root.
    project.configure("HOME", "/root").await?;
    ensure!(project.release_is(2, "Live").await?["spec"]["processes"]["web"]["volumes"].is_null());
    project.reaches("VolumeMisplaced").await?;

    project.deploy(json!({"processes": mounting("/root")})).await?;
    ensure!(project.live(3).await?["spec"]["runAs"] == json!({"uid": 1000, "gid": 1000}));
    Ok(())
}

async fn an_app_without_the_defaults_of_images_keeps_port_and_size(cluster: Arc<Cluster>) -> Result<()> {
    let project = Project::running(&cluster, "earlier", json!({})).await?;
    let mut release = project.live(1).await?;
    let cpu = |release: &Value| release["spec"]["processes"]["web"]["resources"]["requests"]["cpu"].clone();
    ensure!(cpu(&release) == "100m", "{release}");
    release["spec"]
        .as_object_mut()
        .unwrap()
        .retain(|name, _| !["imageDefaults", "rollout", "runAs"].contains(&&**name));
    (release["spec"]["number"], release["spec"]["envSecret"]) = (json!(2), json!("earlier-v2-env"));
    release["metadata"] = json!({"name": "earlier-v2", "ownerReferences": release["metadata"]["ownerReferences"]});
    project.platform.send("POST", &path("Release", &project.namespace), &release).await?;
    project.release_is(2, "Live").await?;

    let config = json!({"User": "1000", "ExposedPorts": {"80/tcp": {}}});
    project.deploy(json!({"image": push(&project, "2", config, &[]).await?})).await?;
    let release = project.live(3).await?;
    ensure!(release["spec"]["processes"]["web"]["port"] == 8080 && cpu(&release) == "1", "{release}");
    Ok(())
}
