//! Each builder builds, with everything that can be asked of it.

use std::net::SocketAddr;
use std::os::unix::fs::MetadataExt as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::net::{TcpListener, TcpStream};

use super::farm::{Farm, KEY, RESULT, ends, ends_with, stderr};
use crate::router::memory::Step;
use bko_testkit::daemon::tools;

#[derive(Clone, Copy, Debug)]
enum Kind {
    Docker,
    Buildx,
    Buildctl,
}

impl Farm {
    fn only(self, kind: Kind) -> Self {
        match kind {
            Kind::Docker => self.remove_tool("buildctl"),
            Kind::Buildx => {
                self.remove_tool("docker");
                self.remove_tool("buildctl");
                self.tool("buildx", &tools().join("buildx"));
            }
            Kind::Buildctl => self.remove_tool("docker"),
        }
        self
    }
}

async fn builds_with(kind: Kind) {
    let farm = Farm::start().await.only(kind);
    farm.dockerfile("ARG WHO\nRUN echo hello $WHO > /result");
    // Tests of one process share a daemon, which may not name a step that another build has run.
    let who = format!("WHO=a farm with {kind:?}");
    let args = ["--output", "type=local,dest=out", "--build-arg", &who, "--label", "l=v", "--target", ""];
    let printed = ends_with(0, farm.build(&args)).await;
    let result = std::fs::read_to_string(farm.path("context/out/result")).unwrap();
    assert_eq!(result, format!("hello a farm with {kind:?}\n"));
    assert!(printed.contains("waiting for a daemon for github.com/acme/shop amd64\n"), "{printed}");
    assert!(printed.contains("[build 3/3] RUN echo hello"), "the builder's own output:\n{printed}");
    let seen = farm.memory.seen();
    assert_eq!((seen.persisted, seen.calls.get(&Step::End)), (1, Some(&1)), "{kind:?}");
    farm.is_clean();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and BuildKit; run make test"]
async fn docker_buildx_builds() {
    builds_with(Kind::Docker).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-full PART=variants"]
async fn in_variants_buildx_by_itself_builds() {
    builds_with(Kind::Buildx).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and BuildKit; run make test"]
async fn buildctl_builds() {
    builds_with(Kind::Buildctl).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and BuildKit; run make test"]
async fn the_builder_s_exit_code_is_ours() {
    for kind in [Kind::Docker, Kind::Buildctl] {
        let farm = Farm::start().await.only(kind);
        farm.dockerfile("RUN echo no >&2; exit 7");
        let printed = ends_with(1, farm.build(&[])).await;
        assert!(printed.contains("exit code: 7"), "{printed}");
        assert_eq!(farm.memory.seen().persisted, 1, "a build that fails by itself is not repeated");
        farm.is_clean();
    }
    let farm = Farm::start().await;
    let script = "#!/bin/sh\n[ \"$1\" = build ] || [ \"$2\" = build ] || exit 0\nexit 42\n";
    farm.remove_tool("docker");
    std::fs::write(farm.path("bin/docker"), script).unwrap();
    bko_testkit::executable::make_runnable(farm.path("bin/docker")).unwrap();
    ends_with(42, farm.build(&[RESULT])).await;
    farm.has_result("BuilderFailed", 42);
    farm.is_clean();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-full PART=variants"]
async fn in_variants_further_arguments_reach_the_builder() {
    let farm = Farm::start().await;
    // It is 125 through Docker's command, and 1 from buildx alone.
    let refusal = ends(farm.docker_buildx(&["build", "--no-such-flag"])).await.status.code().unwrap();
    assert_ne!(refusal, 0);
    let printed = ends_with(refusal, farm.build(&["--", "--no-such-flag"])).await;
    assert!(printed.contains("unknown flag: --no-such-flag"), "{printed}");
    ends_with(0, farm.build(&["--output", "type=local,dest=out", ".", "--", "--build-context", "other=."])).await;
    farm.is_clean();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and BuildKit; run make test"]
async fn no_builder_outlives_its_build_and_none_is_dialled_afterwards() {
    let (gateway, dialled) = counted().await;
    let farm = Farm::behind(gateway).await;
    for variables in [false, true] {
        let mut command = farm.build(&[]);
        if variables {
            farm.certificates_in_variables(&mut command);
        }
        ends_with(0, command).await;
        assert!(farm.builders().is_empty(), "{:?}", farm.builders());
    }
    farm.dockerfile("RUN exit 7");
    ends_with(1, farm.build(&[])).await;
    assert!(farm.builders().is_empty(), "{:?}", farm.builders());
    // Who lists the builders asks each of them, and so would wake its daemon.
    let before = dialled.load(Ordering::SeqCst);
    let listed = ends(farm.docker_buildx(&["ls"])).await;
    assert!(listed.status.success(), "{}", stderr(&listed));
    assert_eq!(dialled.load(Ordering::SeqCst), before, "{}", String::from_utf8_lossy(&listed.stdout));
    farm.is_clean();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-full PART=variants"]
async fn in_variants_builders_that_earlier_versions_and_killed_builds_left_are_forgotten_undialled() {
    let (gateway, dialled) = counted().await;
    let farm = Farm::start().await;
    let names =
        ["bko-2394217d915b54f3", "bko-build-2394217d915b54f3", "bko-build-a394217d915b54f3", "bko-mine", "other"];
    for name in names {
        let create = farm.docker_buildx(&["create", "--name", name, "--driver", "remote", &format!("tcp://{gateway}")]);
        let created = ends(create).await;
        assert!(created.status.success(), "{}", stderr(&created));
    }
    let instances = farm.path("docker/buildx/instances");
    let file = std::fs::File::options().write(true).open(instances.join(names[1])).unwrap();
    file.set_modified(std::time::SystemTime::now() - std::time::Duration::from_secs(25 * 60 * 60)).unwrap();
    // Whoever makes one dials it.
    let before = dialled.load(Ordering::SeqCst);
    let printed = ends_with(0, farm.build(&[])).await;
    for name in &names[..2] {
        assert!(printed.contains(name), "{printed}");
    }
    let mut left = farm.builders();
    left.sort();
    // That of a build that may still run, and those of somebody else, stay.
    assert_eq!(left, names[2..]);
    assert_eq!(dialled.load(Ordering::SeqCst), before);
    let printed = ends_with(0, farm.build(&[])).await;
    assert!(!printed.contains("left over from earlier builds"), "{printed}");
}

/// An address before the daemon that counts who dials it.
async fn counted() -> (SocketAddr, Arc<AtomicUsize>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let count = Arc::new(AtomicUsize::new(0));
    let dialled = count.clone();
    tokio::spawn(async move {
        while let Ok((mut client, _)) = listener.accept().await {
            count.fetch_add(1, Ordering::SeqCst);
            tokio::spawn(async move {
                let mut daemon = TcpStream::connect(bko_testkit::daemon::daemon().address).await.unwrap();
                let _ = tokio::io::copy_bidirectional(&mut client, &mut daemon).await;
            });
        }
    });
    (address, dialled)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and BuildKit; run make test"]
async fn builds_at_once_do_not_disturb_one_another() {
    let farm = Farm::start().await;
    let build = |name: &str, variables: bool| {
        let mut command = farm.build(&["--name", name, "--output", &format!("type=local,dest=out-{name}")]);
        if variables {
            farm.certificates_in_variables(&mut command);
        }
        ends_with(0, command)
    };
    // The same project twice, each way, and another one.
    tokio::join!(build("a", false), build("a", false), build("a", true), build("a", true), build("b", false));
    assert_eq!(farm.memory.seen().persisted, 5);
    farm.is_clean();
}

/// One address before two daemons: a client that asks for this name gets the second.
pub(super) async fn two_daemons(name: &'static str) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((mut client, _)) = listener.accept().await {
            tokio::spawn(async move {
                let mut hello = vec![0; 4096];
                let length = client.peek(&mut hello).await.unwrap();
                let second = String::from_utf8_lossy(&hello[..length]).contains(name);
                let daemon = if second { bko_testkit::daemon::second() } else { bko_testkit::daemon::daemon() };
                let mut daemon = TcpStream::connect(daemon.address).await.unwrap();
                let _ = tokio::io::copy_bidirectional(&mut client, &mut daemon).await;
            });
        }
    });
    address
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and BuildKit; run make test"]
async fn several_architectures_are_one_image_from_one_builder() {
    let farm = Farm::behind(two_daemons("buildkitd-p2611681bb1b2345e").await).await;
    // Nothing runs, so that one machine can play both.
    std::fs::write(farm.path("context/Dockerfile"), "FROM scratch\nCOPY Dockerfile /\n").unwrap();
    let args = ["--arch", "amd64,arm64", "--progress", "plain"];
    let printed = ends_with(0, farm.build(&args)).await;
    for arch in ["amd64", "arm64"] {
        let step = format!("[linux/{arch} 1/1] COPY Dockerfile /");
        assert!(printed.contains(&step), "no step for {arch}:\n{printed}");
    }
    let keys: Vec<_> = farm.memory.seen().projects.keys().cloned().collect();
    assert!(keys.len() == 2 && keys.contains(&KEY.to_owned()), "{keys:?}");
    farm.is_clean();
    assert!(farm.builders().is_empty(), "{:?}", farm.builders());
    farm.remove_tool("docker");
    let printed = ends_with(2, farm.build(&args)).await;
    assert!(printed.contains("several need `docker buildx`"), "{printed}");
    farm.is_clean();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and BuildKit; run make test"]
async fn the_lines_of_a_dry_run_make_one_builder_with_a_node_for_each_architecture() {
    let farm = Farm::start().await;
    let output = ends(farm.build(&["--dry-run", "--arch", "amd64,arm64"])).await;
    let printed = String::from_utf8(output.stdout).unwrap();
    let lines: Vec<&str> = printed.lines().filter(|line| line.starts_with("docker buildx ")).collect();
    let [create, append, build, remove] = lines[..] else { panic!("{printed}") };
    assert!(create.contains(" --platform linux/amd64 ") && append.contains(" create --append "), "{printed}");
    assert!(append.contains(" --platform linux/arm64 ") && build.contains(" --platform linux/amd64,linux/arm64"));
    for line in [create, append] {
        let mut shell = tokio::process::Command::new("/bin/sh");
        shell.args(["-c", line]).current_dir(farm.path("context"));
        farm.environment(&mut shell);
        ends_with(0, shell).await;
    }
    let [name] = &farm.builders()[..] else { panic!("{:?}", farm.builders()) };
    let made = std::fs::read_to_string(farm.path("docker/buildx/instances").join(name)).unwrap();
    let made: serde_json::Value = serde_json::from_str(&made).unwrap();
    let nodes: Vec<_> =
        made["Nodes"].as_array().unwrap().iter().map(|node| &node["Platforms"][0]["architecture"]).collect();
    assert_eq!(nodes, ["amd64", "arm64"]);
    let mut shell = tokio::process::Command::new("/bin/sh");
    shell.args(["-c", remove]);
    farm.environment(&mut shell);
    ends_with(0, shell).await;
    assert!(farm.builders().is_empty(), "{:?}", farm.builders());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-full PART=variants"]
async fn in_variants_a_stage_is_built_on_the_daemon_of_the_project_and_a_target_on_its_own() {
    let farm = Farm::start().await;
    farm.dockerfile("RUN echo staged > /result");
    for builder in crate::sample(["buildx", "buildctl"]) {
        let args = ["--builder", builder, "--stage", "build", "--output", "type=local,dest=stage"];
        ends_with(0, farm.build(&args)).await;
        assert!(farm.path("context/stage/bin/busybox").exists(), "{builder} built another stage");
        std::fs::remove_dir_all(farm.path("context/stage")).unwrap();
    }
    assert_eq!(farm.memory.seen().projects.keys().collect::<Vec<_>>(), [KEY]);
    // Both: the target says where, the stage what.
    ends_with(0, farm.build(&["--target", "web", "--stage", "build"])).await;
    assert_eq!(farm.memory.seen().projects.len(), 2);
    let printed = ends_with(1, farm.build(&["--stage", "biuld"])).await;
    assert!(printed.contains("hint: the Dockerfile has no such stage"), "{printed}");
    assert_eq!(farm.memory.seen().projects.len(), 2, "a mistyped stage makes no project");
    farm.is_clean();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and BuildKit; run make test"]
async fn a_build_that_fails_leaves_no_digest_of_an_earlier_one() {
    for kind in crate::sample([Kind::Buildctl, Kind::Docker]) {
        let farm = Farm::start().await.only(kind);
        let args = ["--output", "type=image,name=shop", "--digest-file", "digest", "--metadata-file", "metadata.json"];
        let files = ["context/digest", "context/metadata.json"].map(|file| farm.path(file));
        ends_with(0, farm.build(&args)).await;
        assert!(files.iter().all(|file| file.exists()));
        farm.dockerfile("RUN exit 7");
        ends_with(1, farm.build(&args)).await;
        assert!(files.iter().all(|file| !file.exists()), "{kind:?}");
        // Nor one that is refused a daemon.
        files.iter().for_each(|file| std::fs::write(file, "sha256:old").unwrap());
        let mut refused = farm.build(&args);
        refused.env("BUILDKIT_OPERATOR_TOKEN", "wrong");
        ends_with(1, refused).await;
        assert!(files.iter().all(|file| !file.exists()), "{kind:?}");
        // A dry run leaves them as they are.
        files.iter().for_each(|file| std::fs::write(file, "sha256:old").unwrap());
        ends_with(0, farm.build(&[&args[..], &["--dry-run"]].concat())).await;
        assert!(files.iter().all(|file| file.exists()), "{kind:?}");
        farm.is_clean();
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and BuildKit; run make test"]
async fn no_color_is_for_the_builder_too() {
    let farm = Farm::start().await;
    farm.remove_tool("docker");
    let script = "#!/bin/sh\n[ \"$2\" != build ] || echo \"<${NO_COLOR-unset}>\" >>\"$HOME/colour\"\n";
    std::fs::write(farm.path("bin/docker"), script).unwrap();
    bko_testkit::executable::make_runnable(farm.path("bin/docker")).unwrap();
    ends_with(0, farm.build(&[])).await;
    ends_with(0, farm.build(&["--no-color"])).await;
    assert_eq!(std::fs::read_to_string(farm.path("home/colour")).unwrap(), "<unset>\n<1>\n");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and BuildKit; run make test"]
async fn the_digest_is_what_the_builder_says() {
    for kind in [Kind::Buildctl, Kind::Docker] {
        let farm = Farm::start().await.only(kind);
        let args = ["--output", "type=image,name=shop", "--digest-file", "digest", "--metadata-file", "metadata.json"];
        ends_with(0, farm.build(&args)).await;
        let digest = std::fs::read_to_string(farm.path("context/digest")).unwrap();
        let metadata = std::fs::read_to_string(farm.path("context/metadata.json")).unwrap();
        assert!(digest.starts_with("sha256:") && metadata.contains(digest.trim()), "{digest}\n{metadata}");
        // As the umask has it, and not as buildctl does.
        let mode = |file: &str| farm.path(file).metadata().unwrap().mode() & 0o777;
        assert_eq!(mode("context/metadata.json"), mode("context/digest"));
        farm.is_clean();
    }
    let farm = Farm::start().await;
    let printed = ends_with(1, farm.build(&["--digest-file", "digest", "--", "--output", "out"])).await;
    assert!(printed.contains("nothing was exported as an image"), "{printed}");
    farm.is_clean();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and BuildKit; run make test"]
async fn the_repository_is_the_context_s_own_and_its_password_stays_at_home() {
    let farm = Farm::start().await;
    farm.tool("git", &super::farm::which("git"));
    for args in
        [&["init", "--quiet"][..], &["remote", "add", "origin", "https://oauth2:hunter2@github.com/Acme/Shop.git"]]
    {
        let status = std::process::Command::new("git").args(args).current_dir(farm.path("context")).status().unwrap();
        assert!(status.success());
    }
    let mut command = farm.build(&[]);
    command.env("BUILDKIT_OPERATOR_REPO", "");
    let printed = ends_with(0, command).await;
    assert!(farm.memory.seen().projects.contains_key(KEY), "{printed}");
    assert!(!printed.contains("hunter2"), "{printed}");
    std::fs::remove_dir_all(farm.path("context/.git")).unwrap();
    let mut command = farm.build(&[]);
    command.env_remove("BUILDKIT_OPERATOR_REPO");
    let printed = ends_with(2, command).await;
    assert!(printed.contains("cannot determine the repository") && printed.contains("--repo"), "{printed}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and BuildKit; run make test"]
async fn a_dry_run_prints_what_would_be_run_and_calls_nobody() {
    let farm = Farm::without_daemon().await;
    let args = ["--dry-run", "--arch", "amd64,arm64", "--tag", "r.example.org/shop:1", "--push"];
    for folder in [true, false] {
        let mut command = farm.build(&[&args[..], &["https://user:hunter2@github.com/acme/shop.git"]].concat());
        command
            .env("BUILDKIT_OPERATOR_CLIENT_CERTS", if folder { "../certs" } else { "" })
            .env("BUILDKIT_OPERATOR_BUILDD_URL", "https://api.builds.example.test:1234")
            .env("BUILDKIT_OPERATOR_GATEWAY_HOST", "builds.example.test")
            .env("BUILDKIT_OPERATOR_GATEWAY_IP", "")
            .env("BUILDKIT_OPERATOR_SECRETS", "npm=hunter2\n");
        let output = ends(command).await;
        assert_eq!(output.status.code(), Some(0), "{}", stderr(&output));
        let printed = String::from_utf8_lossy(&output.stdout).into_owned();
        assert!(!printed.contains("hunter2") && stderr(&output).is_empty(), "{printed}{}", stderr(&output));
        if folder {
            assert!(printed.contains("/context/../certs/ca.pem"), "{printed}");
        } else {
            insta::assert_snapshot!(printed);
        }
    }
    assert!(farm.memory.seen().calls.is_empty());
}

#[test]
fn each_daemon_of_one_build_is_dialled_with_the_pair_of_its_route() {
    use bko_farm::client::builder::{Builder, Job, Node, Spec};
    use bko_farm::client::{Certificates, Endpoint, Private};
    let [shared, amd, arm] =
        [(); 3].map(|()| Certificates::authority_only("-----BEGIN X", &Private::new().unwrap()).unwrap());
    let nodes = [("amd64", &amd), ("arm64", &arm)].map(|(arch, own)| Node {
        arch: arch.into(),
        endpoint: Endpoint::parse(&format!("tcp://{arch}:1")).unwrap(),
        cache: None,
        own: Some(own.clone()),
    });
    let commands = Builder::Buildx(vec![]).commands(&Job::Build(Spec::default()), &nodes, &shared.paths, "").unwrap();
    for (index, own) in [amd, arm].iter().enumerate() {
        let create = format!("{:?}", commands.create[index]);
        assert!(create.contains(&format!("key={}", own.paths.key.display())), "{create}");
    }
}
