//! Static sites that BuildKit builds, and that Debian's nginx serves from the files of their images.

use std::net::Ipv4Addr;
use std::process::Command;

use bko_apps_core::api::Strategy;
use bko_testkit::service::{Service, finish, program};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use crate::builder::world::{Built, SHELL, World};

/// Like Vite, it copies the targets of the links in `public`.
const NPM: &str = r#"#!/bin/sh -e
case $1 in
ci) echo "installing with ${#NPM_TOKEN} bytes" ;;
run) cp -rL public dist; cp index.html dist; echo "$VITE_API" >dist/api.txt ;;
esac
"#;
const FOREVER: &str = "cache-control: public, max-age=31536000, immutable";
const REVALIDATED: &str = "cache-control: no-cache";

/// Builds a source with one image in the place of both Node and nginx.
async fn build(world: &World, files: &[(&str, &str)], settings: &Value) -> Built {
    world.write("own/npm", NPM);
    let base = world.publish("static", &format!("{SHELL}COPY --chmod=755 npm /bin/\nRUN mkdir -p /etc/nginx\n")).await;
    let mut order = world.order(world.archive(files), settings.clone());
    order["staticImages"] = json!({"node": base, "nginx": base});
    let built = world.finish(&mut world.job(&order)).await.succeeded();
    assert_eq!(built.report.strategy, Some(Strategy::Static));
    built
}

/// Starts nginx with the image's site and configuration, whose paths are moved into the server's folder.
async fn serve(world: &World, built: &Built) -> Service {
    let mut nginx = Service::reserve(Ipv4Addr::LOCALHOST).unwrap();
    nginx.write("image", &world.run_in(built, "tar -c -C / site etc/nginx | base64").await).unwrap();
    finish(Command::new("sh").args(["-ec", "base64 -d image | tar -x; chmod 755 ."]).current_dir(nginx.folder()))
        .unwrap();
    let folder = nginx.folder().display().to_string();
    let conf = std::fs::read_to_string(nginx.folder().join("etc/nginx/nginx.conf")).unwrap();
    let conf = conf.replace(" /tmp/", &format!(" {folder}/")).replace("root /site", &format!("root {folder}/site"));
    let conf = nginx.write("nginx.conf", &conf.replace("/dev/stdout", &format!("{folder}/access.log"))).unwrap();
    nginx.write("listen.conf", &format!("listen {};", nginx.address())).unwrap();
    // The service ends with SIGKILL, which a worker would outlive.
    nginx.start(program("nginx").args(["-e", "stderr", "-g", "master_process off;", "-c"]).arg(conf)).unwrap();
    nginx
}

/// Checks the status of each path, and a text in its answer, which is read in lower case.
async fn check(nginx: &Service, answers: &[(&str, u16, &str)]) {
    for (path, status, text) in answers {
        let (mut stream, mut answer) = (tokio::net::TcpStream::connect(nginx.address()).await.unwrap(), String::new());
        stream.write_all(format!("GET {path} HTTP/1.0\r\nHost: site.example\r\n\r\n").as_bytes()).await.unwrap();
        stream.read_to_string(&mut answer).await.unwrap();
        let answer = answer.to_lowercase();
        assert!(answer.starts_with(&format!("http/1.1 {status} ")) && answer.contains(text), "{path}:\n{answer}");
        // With the time of the source, a changed page of the same size would keep its ETag.
        assert!(!answer.contains("canary") && !answer.contains("jan 1970"), "{path}:\n{answer}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_folder_of_pages_is_served_without_root_and_without_its_private_files() {
    let world = World::start().await;
    let files = [
        ("index.html", "home page"),
        ("about.html", "about page"),
        ("blog/index.html", "blog page"),
        ("404.html", "lost page"),
        ("art/report-20270101.png", ""),
        (".well-known/security.txt", "contact"),
        (".env.production", "canary"),
        ("art/.keys", "canary"),
        ("id_rsa", "canary"),
        ("dump.sql", "canary"),
        ("shpyrd.yaml", "# canary\nname: shop\n"),
        ("env.txt", "-> .env.production"),
        ("start.html", "-> index.html"),
        (".dockerignore", "busybox"),
    ];
    let built = build(&world, &files, &json!({})).await;
    let config = world.inspect(&built, "--config")["config"].take();
    assert_eq!((&config["User"], &config["ExposedPorts"]), (&json!("101:101"), &json!({"8080/tcp": {}})));
    assert_eq!(world.run_in(&built, "grep -rl canary /site /etc; find /site -type l; [ ! -e /src ]").await, "");

    let nginx = serve(&world, &built).await;
    nginx.write("site/.env", "canary").unwrap();
    std::os::unix::fs::symlink(".env", nginx.folder().join("site/linked.txt")).unwrap();
    let answers = [
        ("/", 200, "home page"),
        ("/", 200, REVALIDATED),
        ("/start", 200, "home page"),
        ("/about?token=canary", 200, "about page"),
        ("/blog?page=2", 301, "location: ./blog/?page=2\r\n"),
        ("//other.example/../blog", 301, "location: ./blog/\r\n"),
        ("/blog/", 200, "blog page"),
        ("/art/report-20270101.png", 200, REVALIDATED),
        ("/.well-known/security.txt", 200, "contact"),
    ];
    check(&nginx, &answers).await;
    let missing = ["/missing", "/art", "/art/", "/.env", "/%2eenv", "/env.txt", "/linked.txt", "/shpyrd.yaml"];
    check(&nginx, &missing.map(|path| (path, 404, "lost page"))).await;
    let log = std::fs::read_to_string(nginx.folder().join("access.log")).unwrap();
    assert!(log.contains("GET /about 200") && !log.contains("canary"), "{log}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_single_page_app_keeps_its_dependencies_and_falls_back_only_for_pages() {
    let world = World::start().await;
    world.write("secrets/NPM_TOKEN", "canary-token");
    let settings = json!({"env": [{"name": "VITE_API", "value": "/a $b"}], "secrets": ["NPM_TOKEN"]});
    let mut files = vec![
        ("package.json", r#"{"scripts": {"build": "vite build"}, "devDependencies": {"vite": "7"}}"#),
        ("package-lock.json", "{}"),
        (".env", "canary"),
        ("public/env.txt", "-> ../.env"),
        ("public/assets/index-BxK3a9Zq.js", ""),
        ("public/assets/logo-DarkMode.svg", ""),
        ("public/static/main.3f2a9c1e.css", ""),
        ("index.html", "first page"),
    ];
    let cold = build(&world, &files, &settings).await;
    assert!(cold.log.contains("installing with 12 bytes"), "{}", cold.log);
    files.pop();
    files.push(("index.html", "other page"));
    let warm = build(&world, &files, &settings).await;
    assert!(!warm.log.contains("installing with"), "{}", warm.log);

    let answers = [
        ("/", 200, "other page"),
        ("/users/jane.doe", 200, "other page"),
        ("/users/", 200, REVALIDATED),
        ("/api.txt", 200, "/a $b"),
        ("/assets/index-BxK3a9Zq.js", 200, FOREVER),
        ("/assets/index-BxK3a9Zq.js", 200, "content-type: text/javascript"),
        ("/static/main.3f2a9c1e.css", 200, FOREVER),
        ("/assets/logo-DarkMode.svg", 200, REVALIDATED),
        ("/assets/index-Zq9a3KxB.js", 404, REVALIDATED),
        ("/env.txt", 404, ""),
        ("/.env", 404, ""),
        ("/package.json", 404, ""),
    ];
    check(&serve(&world, &warm).await, &answers).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_command_in_the_pushed_settings_leaves_the_source_to_buildpacks() {
    let world = World::start().await;
    let settings = "name: shop\nprocesses: {web: {command: [node, api.js]}}\n";
    let mut order = world.order(world.archive(&[("public/index.html", ""), ("shpyrd.yaml", settings)]), json!({}));
    order["settingsFolder"] = json!("");
    // This installation has no builder.
    let failure = world.finish(&mut world.job(&order)).await.failed("NothingToBuild");
    assert!(failure.cause.contains("builder of buildpacks"), "{}", failure.cause);
}
