//! The files that a Job's pod has, and a way to run the Job and to look into its image.

use std::path::PathBuf;
use std::process::Output;
use std::sync::Arc;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bko_apps_core::api::BuildFailure;
use bko_apps_core::job::{self, Report};
use bko_testkit::registries::{Kind, Registry};
use bko_testkit::service::{finish, program};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use tokio::process::Command;

use crate::builder::servers::{IDENTITY, PASSWORD, STORE_TOKEN, Servers};
use bko_testkit::daemon::{daemon, tools};

/// Four lines and two steps of a Dockerfile that give it a shell.
pub(crate) const SHELL: &str =
    "FROM scratch\nCOPY busybox /bin/\nRUN [\"/bin/busybox\", \"--install\", \"-s\", \"/bin\"]\nENV PATH=/bin\n";

pub(crate) struct World {
    pub(crate) servers: Arc<Servers>,
    folder: tempfile::TempDir,
}

pub(crate) struct Built {
    pub(crate) report: Report,
    pub(crate) log: String,
}

impl Built {
    #[track_caller]
    pub(crate) fn succeeded(self) -> Self {
        assert!(self.report.digest.is_some() && self.report.failure.is_none(), "{}", self.log);
        self
    }

    #[track_caller]
    pub(crate) fn failed(&self, reason: &str) -> BuildFailure {
        let failure = self.report.failure.clone().filter(|failure| failure.reason == reason);
        failure.unwrap_or_else(|| panic!("want {reason}:\n{}", self.log))
    }
}

fn busybox() -> PathBuf {
    program("busybox").get_program().into()
}

fn registry() -> String {
    Registry::shared(Kind::Distribution3).host()
}

impl World {
    pub(crate) async fn start() -> Self {
        registry();
        let folder = tempfile::tempdir().unwrap();
        let world = Self { servers: Servers::start(folder.path().join("repository")).await, folder };
        let login = json!({"auth": BASE64_STANDARD.encode(format!("push-shop:{PASSWORD}"))});
        world.write("push/.dockerconfigjson", &json!({"auths": {world.servers.plain.to_string(): login}}).to_string());
        world.write("push/ca.pem", &daemon().authority.pem());
        world.write("push/token", STORE_TOKEN);
        world.write("identity", IDENTITY);
        daemon().authority.client_folder(&daemon().authority, &world.path("own"));
        world
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    pub(crate) fn write(&self, name: &str, text: &str) {
        std::fs::create_dir_all(self.path(name).parent().unwrap()).unwrap();
        std::fs::write(self.path(name), text).unwrap();
    }

    /// Puts busybox and these files into the store, all with the same time, and returns the source. A text that
    /// begins with `-> ` is the target of a link.
    pub(crate) fn archive(&self, files: &[(&str, &str)]) -> Value {
        let mut tar = tar::Builder::new(flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::none()));
        tar.append_path_with_name(busybox(), "busybox").unwrap();
        for (name, text) in files {
            let mut header = tar::Header::new_gnu();
            header.set_mode(0o644);
            if let Some(target) = text.strip_prefix("-> ") {
                header.set_entry_type(tar::EntryType::Symlink);
                header.set_size(0);
                tar.append_link(&mut header, name, target).unwrap();
                continue;
            }
            header.set_size(text.len() as u64);
            tar.append_data(&mut header, name, text.as_bytes()).unwrap();
        }
        let archive = tar.into_inner().unwrap().finish().unwrap();
        let sha256 = hex::encode(Sha256::digest(&archive));
        self.servers.state().archive = archive;
        json!({"blob": {"sha256": sha256, "url": format!("https://{}/sources/shop", self.servers.tls)}})
    }

    fn repository(&self) -> String {
        format!("apps/p{}", self.servers.plain.port())
    }

    pub(crate) fn order(&self, source: Value, settings: Value) -> Value {
        let routed = self.servers.state().routed;
        json!({
            "revision": source["git"].get("revision").or(source["blob"].get("ref")),
            "source": source,
            "settings": settings,
            "image": format!("{}/{}:b{routed}", self.servers.plain, self.repository()),
            "farmUrl": format!("https://{}", self.servers.tls),
            "repo": "apps/app-shop/build-shop",
        })
    }

    /// The container of a new pod.
    pub(crate) fn job(&self, order: &Value) -> Command {
        let _ = std::fs::remove_dir_all(self.path("work"));
        let _ = std::fs::remove_file(self.path("report"));
        let mut command = Command::new(bko_testkit::executable::executable().unwrap());
        command.args(["app-agent", "build", &format!("--store-url=https://{}", self.servers.tls)]);
        for name in ["work", "secrets", "git", "pull", "buildpacks"] {
            command.arg(format!("--{name}-dir")).arg(self.path(name));
        }
        for (flag, name) in [("--credentials-dir", "push"), ("--token-file", "identity"), ("--report-file", "report")] {
            command.arg(flag).arg(self.path(name));
        }
        command.env_clear().env("PATH", tools()).env(job::ORDER, order.to_string()).kill_on_drop(true);
        command
    }

    pub(crate) async fn build(&self, source: Value, settings: Value) -> Built {
        self.finish(&mut self.job(&self.order(source, settings))).await
    }

    pub(crate) async fn finish(&self, job: &mut Command) -> Built {
        self.judge(bko_testkit::in_time("the Job ends", job.output()).await.unwrap().unwrap())
    }

    /// Checks what holds for every Job.
    pub(crate) fn judge(&self, output: Output) -> Built {
        let log = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        let message = std::fs::read_to_string(self.path("report")).unwrap_or_else(|_| panic!("no report:\n{log}"));
        let report: Report = serde_json::from_str(&message).unwrap();
        assert_eq!(output.status.code(), Some(report.failure.is_some().into()), "{log}");
        // The images of processes are only in the printed report.
        let printed = job::printed_report(&log);
        let report = Report { images: printed.clone().unwrap_or_default().images, ..report };
        assert_eq!(printed.as_ref(), report.failure.is_none().then_some(&report), "{log}");
        let last = format!("{}{}\n", job::REPORT, serde_json::to_string(&report).unwrap());
        let log = log.strip_suffix(&last).unwrap_or(&log).to_owned();
        assert!(log.lines().all(|line| job::phase(line).is_some()), "{log}");
        assert!(!log.contains("canary") && !message.contains("canary") && !last.contains("canary"), "{log}{message}");
        let scene = self.servers.state();
        assert_eq!(scene.routed, scene.completed, "{log}");
        Built { report, log }
    }

    /// Builds the folder `own` on the daemon itself.
    async fn buildctl(&self, dockerfile: &str, output: &str) {
        self.write("own/Dockerfile", dockerfile);
        std::fs::copy(busybox(), self.path("own/busybox")).unwrap();
        let words = format!(
            "--addr=tcp://{} --tlscacert=ca.pem --tlscert=cert.pem --tlskey=key.pem build --frontend=dockerfile.v0 \
             --local=context=. --local=dockerfile=. --metadata-file=../built.json --output={output}",
            daemon().address
        );
        let mut buildctl = Command::new(tools().join("buildctl"));
        buildctl.current_dir(self.path("own")).env_clear().env("HOME", self.path("home"));
        let output = buildctl.args(words.split(' ')).output().await.unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    }

    /// Pushes an image that anybody may pull, and returns its name with its digest.
    pub(crate) async fn publish(&self, name: &str, dockerfile: &str) -> String {
        let name = format!("{}/{name}", registry());
        let both = self.servers.state().arm64.map_or("", |_| " --opt=platform=linux/amd64,linux/arm64");
        self.buildctl(dockerfile, &format!("type=image,name={name},push=true,compression-level=0{both}")).await;
        let built: Value = serde_json::from_slice(&std::fs::read(self.path("built.json")).unwrap()).unwrap();
        format!("{name}@{}", built["containerimage.digest"].as_str().unwrap())
    }

    pub(crate) fn image(&self, built: &Built) -> String {
        format!("{}/{}@{}", registry(), self.repository(), built.report.digest.as_ref().unwrap())
    }

    /// The manifest of the image that the registry has, or with `--config` its configuration.
    pub(crate) fn inspect(&self, built: &Built, flag: &str) -> Value {
        let image = format!("docker://{}", self.image(built));
        serde_json::from_str(
            &finish(program("skopeo").args(["inspect", "--raw", flag, "--tls-verify=false", &image])).unwrap(),
        )
        .unwrap()
    }

    /// What a command prints in the image that the registry has, as that image's user.
    pub(crate) async fn run_in(&self, built: &Built, command: &str) -> String {
        self.file_after(built, &format!("COPY --chmod=666 Dockerfile /said\nRUN ({command}) > /said"), "/said").await
    }

    /// A file of that image after these steps.
    pub(crate) async fn file_after(&self, built: &Built, steps: &str, path: &str) -> String {
        let image = self.image(built);
        let dockerfile = format!("FROM {image} AS image\n{steps}\nFROM scratch\nCOPY --from=image {path} /said\n");
        self.buildctl(&dockerfile, "type=local,dest=../out").await;
        std::fs::read_to_string(self.path("out/said")).unwrap()
    }
}
