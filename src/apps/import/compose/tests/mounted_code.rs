//! Code that Compose only mounts, and Dockerfiles that are no file of their context.

use serde_json::{Value, json};

use crate::import::folder::relative;
use crate::import::tests::{has, lines, request, with};
use crate::import::{Imported, Request};

const PACKAGE: (&str, &str) = ("app/package.json", r#"{"dependencies": {"express": "5"}}"#);

fn imported(services: &str, files: &[(&str, &str)]) -> Imported {
    let text = format!("services: {{{services}}}");
    let list =
        |folder: &str| Vec::from_iter(files.iter().filter_map(|(path, _)| Some(relative(folder, path)?.to_owned())));
    let request = Request { list: Some(&list), ..request() };
    with(&request, &[&[("compose.yaml", text.as_str())], files].concat()).unwrap()
}

/// The file, and what is lost.
fn convert(services: &str, files: &[(&str, &str)]) -> (Value, String) {
    let imported = imported(services, files);
    (bko_base::document::parse_value(&imported.text).unwrap(), imported.summary.unwrap().unsupported.join("\n"))
}

fn node(keys: &str, files: &[(&str, &str)]) -> (Value, String) {
    let mount = "working_dir: /app, volumes: ['./app:/app'], ports: ['80:3000']";
    convert(&format!("web: {{image: 'node:22', {mount}, {keys}}}"), files)
}

#[test]
fn an_inline_dockerfile_is_carried_without_the_escapes_of_compose() {
    let (file, lost) = convert(r#"web: {build: {dockerfile_inline: "FROM a\nEXPOSE 4000\nRUN echo $$HOME"}}"#, &[]);
    assert_eq!(file["build"], json!({"dockerfileInline": "FROM a\nEXPOSE 4000\nRUN echo $HOME\n"}));
    assert_eq!((lost.as_str(), &file["processes"]["web"]["port"]), ("", &json!(4000)));
}

#[test]
fn a_dockerfile_outside_its_context_is_built() {
    let files = [("docker/api", "FROM node\nCOPY . /app")];
    let (file, lost) = convert("web: {build: {context: api, dockerfile: ../docker/api}}", &files);
    let want = json!({"context": "api", "dockerfile": "../docker/api"});
    assert_eq!((lost.as_str(), &file["processes"]["web"]["build"]), ("", &want));
}

#[test]
fn code_on_a_pulled_image_is_copied_for_the_user_that_writes_to_it() {
    let command = "command: sh -c 'npm install && node .'";
    let (file, lost) = node(command, &[PACKAGE]);
    let want = "FROM node:22\nCOPY --chown=1000:1000 --exclude=**/.git . /app\nWORKDIR /app\n";
    assert_eq!(
        (lost.as_str(), &file["subPath"], &file["build"]["dockerfileInline"]),
        ("", &json!("app"), &json!(want))
    );
    assert!(file["processes"]["web"]["image"].is_null() && file["processes"]["web"]["volumes"].is_null(), "{file}");
    let (file, _) = node(&format!("{command}, user: node"), &[PACKAGE]);
    has(file["build"]["dockerfileInline"].as_str().unwrap(), &["--chown=node ", "RUN chown node /app\nUSER node"]);
}

#[test]
fn code_that_cannot_run_is_lost() {
    has(&node("command: yarn start", &[PACKAGE]).1, &["nothing installs the dependencies of its package.json"]);
    has(&node("restart: always", &[PACKAGE]).1, &["nothing starts this code"]);
    has(&node("command: node .", &[]).1, &["has no files here"]);
    let nginx = "web: {image: nginx, ports: ['80:80'], volumes: ['./dist:/usr/share/nginx/html']}";
    has(&convert(nginx, &[]).1, &["has no files here"]);
    let (file, lost) = convert(nginx, &[("dist/logo.png", "\0"), (".gitignore", "dist/")]);
    assert!(!lost.is_empty() && file["build"].is_null(), "{file}");
}

#[test]
fn a_served_folder_lacks_secrets() {
    let nginx = "web: {image: nginx, ports: ['80:80'], volumes: ['.:/usr/share/nginx/html:ro']}";
    let (file, lost) = convert(nginx, &[("index.html", ""), ("logo.png", "\0")]);
    assert_eq!(lost, "");
    let text = file["build"]["dockerfileInline"].as_str().unwrap();
    has(text, &["FROM nginx\n", "=**/.git ", "=**/.env* ", "=**/shpyrd.y*ml "]);
}

#[test]
fn a_document_root_gets_no_private_file_as_files() {
    let nginx = "web: {image: nginx, ports: ['80:80'], volumes: ['./site:/usr/share/nginx/html:ro']}";
    let names = ["index.html", ".well-known/a.txt", ".env", ".git/HEAD", ".npmrc", "a.php", "compose.yml", "tls.key"];
    let paths = names.map(|name| format!("site/{name}"));
    let files = Vec::from_iter(paths.iter().map(|path| (path.as_str(), "text")));
    let (file, lost) = convert(nginx, &files);
    let sources = Vec::from_iter(file["processes"]["web"]["files"].as_array().unwrap().iter().map(|it| &it["source"]));
    assert_eq!(sources, ["site/.well-known/a.txt", "site/index.html"]);
    assert_eq!(lost, "");
    has(&lines(&imported(nginx, &files)), &["left out: .env, .npmrc, a.php, compose.yml, tls.key"]);
}

#[test]
fn no_mount_gets_the_files_of_git() {
    let files = [("conf/a.txt", "a"), ("conf/.git/HEAD", "a"), (".git/HEAD", "a")];
    let (file, lost) = convert("job: {image: job, volumes: ['./conf:/conf:ro', './.git:/repo:ro']}", &files);
    assert_eq!(file["processes"]["job"]["files"], json!([{"path": "/conf/a.txt", "source": "conf/a.txt"}]));
    has(&lost, &["`.git` is never deployed"]);
}

#[test]
fn the_image_of_a_server_lacks_keys_and_has_php_only_if_it_runs_it() {
    let nginx = "web: {image: nginx, ports: ['80:80'], \
                 volumes: ['./site:/var/www:ro', './a.conf:/etc/nginx/conf.d/a.conf:ro']}";
    let site = [("site/a.png", "\0"), ("site/a.php", ""), ("site/DUMP.SQL", ""), ("site/tls.key", "")];
    for (settings, is_static, named) in [
        ("server { listen 80; }", true, "left out: DUMP.SQL, a.php, tls.key"),
        ("server { listen 80; location / { fastcgi_pass php:9000; } }", false, "left out: tls.key"),
    ] {
        let result = imported(nginx, &[site.as_slice(), &[("a.conf", settings)]].concat());
        has(&result.text, &["--exclude=**/*.key"]);
        for flag in ["--exclude=**/*.php", "--exclude=**/*.sqlite*", "--exclude=DUMP.SQL"] {
            assert_eq!(result.text.contains(flag), is_static, "{flag}: {}", result.text);
        }
        has(&lines(&result), &[named]);
    }
}

#[test]
fn an_env_file_that_brings_a_secret_into_the_image_is_named() {
    let bot = "bot: {image: 'node:22', command: node bot.js, volumes: ['./app:/app']}";
    for (text, ignored, is_named) in
        [("API_SECRET=s3cr3t", "", true), ("API_SECRET=s3cr3t", ".env", false), ("A=b", "", false)]
    {
        let notes = lines(&imported(bot, &[PACKAGE, ("app/.env", text), (".gitignore", ignored)]));
        assert_eq!(notes.contains("app/.env seems to contain a secret"), is_named, "{notes}");
    }
}

#[test]
fn a_dockerfile_gets_the_code_that_it_does_not_copy() {
    let dockerfile = "FROM ruby AS base\nCOPY Gemfile /app/\nRUN bundle install\nFROM base AS other";
    let files = [("docker/Dockerfile", dockerfile), ("docker/Gemfile", ""), ("app/Gemfile", "gem 'rack'")];
    let services = "web: {build: {context: docker, target: base}, command: rackup, volumes: ['./app:/app']}";
    let (file, lost) = convert(services, &files);
    let steps = "FROM base\nCOPY --chown=1000:1000 --exclude=**/.git app /app\n";
    let want = format!("{}\n{steps}", dockerfile.replace("COPY Gemfile", "COPY docker/Gemfile"));
    assert_eq!(
        (lost.as_str(), &file["build"], &file["subPath"]),
        ("", &json!({"dockerfileInline": want}), &Value::Null)
    );

    let (file, lost) =
        convert(services, &[files.as_slice(), &[(".dockerignore", "app"), ("app/logo.png", "\0")]].concat());
    assert!(file["build"]["dockerfileInline"].is_null() && !lost.is_empty(), "{file}");
}

#[test]
fn a_dockerfile_that_copies_a_part_of_the_code_gets_all_of_it() {
    for (step, is_added) in [("bin/yarn bin/", true), ("app app", true), ("app app\nCOPY lib lib", false)] {
        let dockerfile = format!("FROM ruby\nWORKDIR /srv\nCOPY {step}");
        let files = [("Dockerfile", dockerfile.as_str()), ("app/a.rb", ""), ("lib/b.rb", "")];
        let (file, _) = convert("web: {build: ., command: rackup, volumes: ['.:/srv']}", &files);
        assert_eq!(file["build"]["dockerfileInline"].is_string(), is_added, "{step}");
    }
}

#[test]
fn settings_with_which_own_code_does_not_work_are_lost() {
    let web = |keys: &str| format!("web: {{build: ., ports: ['80:80'], {keys}}}, db: {{image: mysql}}");
    let plain = ("Dockerfile", "FROM a\nCOPY . .");
    has(&convert(&web("command: rails s"), &[plain]).1, &["Rails runs for development"]);
    assert_eq!(convert(&web("command: rails s, environment: [RAILS_ENV=production]"), &[plain]).1, "");
    has(&convert(&web("depends_on: [db], environment: [DB_CONNECTION=sqlite]"), &[plain]).1, &["chooses SQLite"]);
    let cached = ("Dockerfile", "FROM a\nRUN php artisan config:cache");
    has(&convert(&web("command: serve"), &[cached]).1, &["Laravel ignores its variables"]);
    let pages = [plain, ("package.json", "{}"), (".env.example", "VITE_API=http://localhost:8000")];
    has(&convert(&web("command: serve"), &pages).1, &["nothing sets VITE_API"]);
}
