//! Flux's own controllers apply an export that lies below their root, from a Git server.

use std::net::Ipv4Addr;

use anyhow::{Result, ensure};
use bko_testkit::gitea::{Gitea, PASSWORD, USER};
use bko_testkit::process::{self, Process};
use bko_testkit::service;
use kube::api::{Patch, PatchParams};

use super::*;

const FOLDER: &str = "clusters/prod/farm";
const LEVELS: [&str; 5] = ["rc0", "rc1", "rc2", "rc3", "rc4"];

struct Flux {
    farm: Farm,
    tree: tempfile::TempDir,
    gitea: Gitea,
    controllers: Vec<Process>,
}

impl Drop for Flux {
    fn drop(&mut self) {
        self.controllers.iter().for_each(|controller| drop(controller.kill()));
    }
}

impl Flux {
    async fn start(farm: Farm) -> Result<Self> {
        let gitea = tokio::task::spawn_blocking(|| Gitea::start_on(Ipv4Addr::LOCALHOST)).await??;
        ensure!(gitea.api("POST", "user/repos", json!({"name": "infra"})).await?.0 == 201);
        let mut flux = Self { farm, tree: tempfile::tempdir()?, gitea, controllers: Vec::new() };
        for file in std::fs::read_dir(flux.farm.cluster.tools().file("crds"))? {
            let file = file?.path().display().to_string();
            if file.contains(".fluxcd.io_") {
                flux.farm.apply(&["-f", &file]).await?;
                flux.kubectl(&format!("wait --for=condition=Established -f {file}")).await?;
            }
        }
        let storage = format!("--storage-path={}/flux --storage-addr=127.0.0.1:9090", bko_testkit::ROOT);
        std::fs::create_dir_all(format!("{}/flux", bko_testkit::ROOT))?;
        for (name, flags) in [
            ("source-controller", format!("{storage} --storage-adv-addr=127.0.0.1:9090")),
            ("kustomize-controller", "--requeue-dependency=1s".to_owned()),
        ] {
            let mut command = service::program(name);
            command.args(["--metrics-addr=0", "--health-addr=0", "--max-retry-delay=5s"]).args(flags.split(' '));
            command.env("KUBECONFIG", flux.farm.cluster.kubeconfig());
            flux.controllers.push(Process::spawn(name, command)?);
        }
        std::fs::create_dir_all(flux.tree.path().join("clusters/prod"))?;
        let source = json!({"kind": "GitRepository", "name": "flux-system"});
        let own = [
            json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "flux-system"}}),
            json!({
                "apiVersion": "source.toolkit.fluxcd.io/v1", "kind": "GitRepository",
                "metadata": {"name": "flux-system", "namespace": "flux-system"},
                "spec": {"url": format!("{}/{USER}/infra.git", flux.gitea.url()), "ref": {"branch": "main"}, "interval": "2s"},
            }),
            json!({
                "apiVersion": "kustomize.toolkit.fluxcd.io/v1", "kind": "Kustomization",
                "metadata": {"name": "flux-system", "namespace": "flux-system"},
                "spec": {"sourceRef": source, "path": "./clusters/prod", "prune": true, "interval": "1h", "retryInterval": "2s"},
            }),
        ];
        // As `flux bootstrap` leaves it: the root follows the folder that holds its own objects.
        let file = flux.tree.path().join("clusters/prod/flux-system.yaml");
        std::fs::write(&file, own.iter().map(serde_yaml::to_string).collect::<Result<Vec<_>, _>>()?.join("---\n"))?;
        flux.git("init --initial-branch=main").await?;
        flux.push().await?;
        flux.farm.apply(&["-f", &file.display().to_string()]).await?;
        Ok(flux)
    }

    async fn kubectl(&self, args: &str) -> Result<String> {
        let run = self.farm.kubectl(&args.split(' ').collect::<Vec<_>>()).await?;
        ensure!(run.code == Some(0), "{args}: {}", run.err);
        Ok(run.out)
    }

    async fn git(&self, args: &str) -> Result<String> {
        let mut git = std::process::Command::new("git");
        git.current_dir(&self.tree).args(["-c", "user.name=test", "-c", "user.email=test@example.com"]);
        git.args(args.split(' '));
        process::output(git).await
    }

    async fn push(&self) -> Result<()> {
        self.git("add --all").await?;
        self.git("commit --allow-empty --message=change").await?;
        self.git(&format!("push http://{USER}:{PASSWORD}@{}/{USER}/infra.git main", self.gitea.host())).await.map(drop)
    }

    async fn export(&self) -> Result<PathBuf> {
        let folder = self.tree.path().join(FOLDER);
        self.farm.export(&folder, &["--format=flux", "--path", FOLDER, "--set=mirror.enabled=true"]).await?;
        Ok(folder)
    }

    /// Waits until a Kustomization is ready at the newest commit, and returns its inventory.
    async fn applied(&self, name: &str) -> Result<String> {
        let commit = self.git("rev-parse HEAD").await?;
        let path = format!("/apis/kustomize.toolkit.fluxcd.io/v1/namespaces/flux-system/kustomizations/{name}");
        let look = async || {
            self.end_jobs().await?;
            let object: Value = self.farm.client().request(http::Request::get(&path).body(Vec::new())?).await?;
            let status = &object["status"];
            let mut conditions = status["conditions"].as_array().into_iter().flatten();
            let is_current = status["lastAppliedRevision"].as_str().is_some_and(|at| at.ends_with(commit.trim()));
            ensure!(is_current && conditions.any(|c| c["type"] == "Ready" && c["status"] == "True"), "{status}");
            Ok(status["inventory"].to_string())
        };
        eventually(&format!("Flux has applied {name}"), look).await
    }

    async fn levels_applied(&self) -> Result<()> {
        for level in LEVELS {
            self.applied(&format!("buildkit-operator-{level}")).await?;
        }
        Ok(())
    }

    /// Says, as a kubelet would, that the pods of Jobs have succeeded.
    async fn end_jobs(&self) -> Result<()> {
        let pods: Api<Pod> = Api::namespaced(self.farm.client(), &self.farm.names.operator);
        for pod in pods.list(&ListParams::default().labels("job-name").fields("status.phase=Running")).await? {
            let ended = Patch::Merge(json!({"status": {"phase": "Succeeded", "conditions": []}}));
            pods.patch_status(&pod.name_any(), &PatchParams::default(), &ended).await?;
        }
        Ok(())
    }

    async fn suspend_levels(&self, suspend: bool) -> Result<()> {
        let names = LEVELS.map(|level| format!("buildkit-operator-{level}")).join(" ");
        let patch = json!({"spec": {"suspend": suspend}});
        self.kubectl(&format!(
            "-n flux-system patch kustomizations {names} --field-manager=test --type=merge -p {patch}"
        ))
        .await
        .map(drop)
    }

    async fn lose_folder(&self) -> Result<()> {
        std::fs::remove_dir_all(self.tree.path().join(FOLDER))?;
        self.push().await?;
        self.applied("flux-system").await?;
        let pruned = async || {
            let left = self.kubectl("-n flux-system get kustomizations -o name").await?;
            let deployments = self.kubectl(&format!("-n {} get deployments -o name", self.farm.names.operator)).await?;
            ensure!(left.lines().count() == 1 && deployments.is_empty(), "{left}{deployments}");
            Ok(())
        };
        eventually("the levels are pruned", pruned).await
    }

    /// Name, UID and time of deletion of all that holds data.
    async fn data(&self) -> Result<String> {
        let Namespaces { operator, builds, .. } = &self.farm.names;
        let columns = "-o custom-columns=N:.metadata.name,U:.metadata.uid,D:.metadata.deletionTimestamp";
        let mut all = String::new();
        for what in [
            format!("namespace/{operator} namespace/{builds}"),
            "crd -l app.kubernetes.io/managed-by=bko-install".to_owned(),
            format!("-n {builds} pvc/cache pvc/buildkit-operator-mirror secret/buildkit-daemon-certs"),
            format!("-n {operator} secret/buildkit-operator-ca secret/buildkit-operator-token"),
        ] {
            all += &self.kubectl(&format!("get {what} {columns}")).await?;
        }
        Ok(all)
    }
}

/// Makes of an export what the release 6ca6f3f wrote: no marks, no checksums, and nothing that stops a scan.
fn as_of_the_last_release(folder: &Path) -> Result<()> {
    for name in ["kustomization.yaml", "kept.yaml"] {
        std::fs::remove_file(folder.join(name))?;
    }
    for level in LEVELS {
        for file in std::fs::read_dir(folder.join(level))? {
            let file = file?.path();
            let text = std::fs::read_to_string(&file)?.replace("fluxcd.io/prune", "example.com/unmarked");
            let lines = text.split_inclusive('\n').filter(|line| !line.starts_with("# bko-install checksum"));
            std::fs::write(&file, lines.collect::<String>())?;
        }
    }
    Ok(())
}

/// Owns the cluster: Flux's definitions and controllers are installed.
pub(crate) async fn flux_loses_the_folder_of_an_export_and_no_cache(cluster: Arc<Cluster>) -> Result<()> {
    let flux = Flux::start(Farm::new(Arc::clone(&cluster), "flux")).await?;
    let farm = &flux.farm;
    let _mirror = FakeKubelet::start(cluster.client(), &farm.names.builds, Duration::ZERO);
    flux.export().await?;
    flux.push().await?;
    let of_root = flux.applied("flux-system").await?;
    ensure!(of_root.contains("buildkit-operator-rc4") && !of_root.contains("Deployment"), "{of_root}");
    flux.levels_applied().await?;
    farm.bootstrap().await?.expect(0);
    let status = farm.found("status", &[]).await?.expect(0).out;
    ensure!(status.contains("installed from an export") && !status.contains("drift"), "{status}");
    let cache = json!({
        "metadata": {"name": "cache"},
        "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}},
    });
    let claims: Api<PersistentVolumeClaim> = Api::namespaced(farm.client(), &farm.names.builds);
    claims.create(&PostParams::default(), &serde_json::from_value(cache)?).await?;
    let data = flux.data().await?;
    flux.lose_folder().await?;
    assert_eq!(flux.data().await?, data);

    // The worst start for an upgrade: the root has applied every level itself, last, and is first at the new export.
    as_of_the_last_release(&flux.export().await?)?;
    flux.push().await?;
    flux.levels_applied().await?;
    flux.suspend_levels(true).await?;
    flux.push().await?;
    ensure!(flux.applied("flux-system").await?.contains("Deployment"));
    let namespace = Api::<Namespace>::all(farm.client()).get(&farm.names.builds).await?;
    assert_eq!(namespace.labels()["kustomize.toolkit.fluxcd.io/name"], "flux-system");
    ensure!(!namespace.annotations().contains_key("kustomize.toolkit.fluxcd.io/prune"));
    flux.export().await?;
    flux.push().await?;
    flux.applied("flux-system").await?;
    assert_eq!(flux.data().await?, data);
    flux.suspend_levels(false).await?;
    flux.levels_applied().await?;
    flux.lose_folder().await?;
    assert_eq!(flux.data().await?, data);
    Ok(())
}
