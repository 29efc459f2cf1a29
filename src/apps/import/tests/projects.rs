//! A project of several files. The values are those that `docker compose config` prints.

use serde_json::json;

use super::{Request, has, import, parsed, request, with};

fn error(files: &[(&str, &str)]) -> String {
    with(&request(), files).err().unwrap()
}

#[test]
fn an_included_project_has_its_own_folder_and_variables() {
    let main = "
include: [api/compose.yaml, {path: [parts/job.yaml, parts/more.yaml], project_directory: job, env_file: job.env}]
services: {site: {image: 'site:${TAG:-latest}', environment: {ZONE: $ZONE}}}
";
    let api = "
name: other
include: [../shared.yaml]
services:
  api:
    image: api:${TAG}
    env_file: api.env
    environment: [ZONE, TAG]
    volumes: ['./api.conf:/api.conf:ro', '../uploads:/uploads']
    secret: typo
";
    let files = [
        ("compose.yaml", main),
        (".env", "ZONE=eu"),
        ("api/compose.yaml", api),
        ("api/.env", "TAG=2\nZONE=us"),
        ("api/api.env", "A=1"),
        ("api/api.conf", "text"),
        ("shared.yaml", "services: {queue: {image: queue, volumes: ['./uploads:/uploads']}}"),
        ("parts/job.yaml", "services: {job: {image: 'job:$TAG', volumes: ['./${FILE:-job.conf}:/job.conf:ro']}}"),
        ("parts/more.yaml", "services: {job: {user: '7'}}"),
        ("job.env", "TAG=3"),
        ("job/job.conf", "text"),
    ];
    let (file, notes) = import(&files);
    let [site, api, job, queue] = ["site", "api", "job", "queue"].map(|name| &file["processes"][name]);
    assert_eq!(json!([site["image"], api["image"], job["image"]]), json!(["site:latest", "api:2", "job:3"]), "{notes}");
    assert_eq!(api["env"], json!({"A": "1", "ZONE": "eu", "TAG": "2"}));
    assert_eq!(json!([api["files"][0]["source"], job["files"][0]["source"]]), json!(["api/api.conf", "job/job.conf"]));
    assert!(api["volumes"][0]["name"] == "uploads" && queue["volumes"][0]["name"] == "uploads", "{file}");
    assert!(file["name"] == "shop" && job["user"] == "7", "{file}");
    has(&notes, &["api/compose.yaml: services.api.secret: this key is not recognized"]);
    assert_eq!(with(&request(), &files).unwrap().read.len(), 5);
}

#[test]
fn an_included_build_has_the_folder_of_its_project() {
    let files = [
        ("compose.yaml", "include: [api/compose.yaml]"),
        ("api/compose.yaml", "services: {web: {build: {target: live}, ports: ['80:80']}}"),
    ];
    let direct = [("compose.yaml", "services: {web: {build: {context: api, target: live}, ports: ['80:80']}}")];
    assert_eq!(import(&files).0, import(&direct).0);
}

#[test]
fn a_service_extends_one_of_another_file_with_the_paths_of_that_file() {
    let common = "
services:
  root: {image: app, environment: {A: 1, B: 1}, command: one, logging: {driver: local}}
  base: {extends: root, volumes: ['./app.conf:/app.conf:ro', {type: volume, source: old, target: /data}]}
  unused: {image: other, privileged: true}
";
    let main = "
services:
  job:
    extends: {file: common/base.yaml, service: base}
    environment: {B: 2}
    command: two
    volumes: ['new:/data']
    logging: {driver: none}
volumes: {new: null}
";
    let files = [("compose.yaml", main), ("common/base.yaml", common), ("common/app.conf", "text")];
    let want = json!({"job": {
        "image": "app", "args": ["two"], "env": {"A": "1", "B": "2"},
        "files": [{"path": "/app.conf", "source": "common/app.conf"}], "volumes": [{"name": "new", "path": "/data"}],
    }});
    assert_eq!(import(&files).0["processes"], want);
    let summary = with(&request(), &files).unwrap().summary.unwrap();
    assert!(summary.whole, "{:?}", summary.unsupported);
    let odd = common.replace("command: one", "comand: one");
    has(
        &import(&[files[0], ("common/base.yaml", &odd)]).1,
        &["common/base.yaml: services.root.comand: this key is not"],
    );
}

#[test]
fn any_number_of_files_are_merged_after_each_has_been_extended() {
    let files = [
        ("a.yaml", "services: {one: {image: a, user: '1', command: x, depends_on: [gone]}, gone: {image: a}}"),
        ("b.yaml", "services: {two: {extends: three}, three: {image: b, user: '2'}, gone: !reset null}"),
        ("c.yaml", "services: {three: {user: '3'}, one: {command: null, depends_on: {gone: !reset null}}}"),
    ];
    let from = files.map(|(name, _)| name.to_owned());
    let want = json!({
        "one": {"image": "a", "user": "1"}, "two": {"image": "b", "user": "2"}, "three": {"image": "b", "user": "3"},
    });
    let (file, notes) = parsed(&Request { from: &from, ..request() }, &files);
    assert_eq!(file["processes"], want, "{notes}");
    assert!(!notes.contains("has no service"), "{notes}");
}

#[test]
fn a_cycle_a_missing_file_and_a_path_outside_stop_the_import() {
    let other = ("b.yaml", "include: [compose.yaml]\nservices: {b: {extends: {file: compose.yaml, service: a}}}");
    for (text, want) in [
        ("include: [b.yaml]", "b.yaml: include[0]: the files include each other: compose.yaml → b.yaml → compose.yaml"),
        (
            "services: {a: {extends: {file: b.yaml, service: b}}}",
            "b.yaml: services.b.extends: the services extend each",
        ),
        ("services: {a: {extends: a}}", "compose.yaml: services.a.extends: the services extend each other"),
        ("services: {a: {extends: bases}, base: {image: a}}", "has no service bases; did you mean \"base\"?"),
        ("include: [none.yaml]", "include[0]: file none.yaml does not exist"),
        ("include: [../b.yaml]", "include[0]: ../b.yaml is outside the current folder"),
        ("include: [{path: b.yaml, env_file: /etc/app.env}]", "/etc/app.env is outside the current folder"),
        ("services: {a: {extends: {file: ~/b.yaml, service: b}}}", "is outside the current folder"),
        ("include: ['oci://example.com/a']", "a remote file is not read"),
        ("include: ['$PART']", "a variable that is not set"),
        ("include: [{paths: b.yaml}]", "expected a path"),
    ] {
        has(&error(&[("compose.yaml", text), other]), &[want]);
    }
}

#[test]
fn a_file_that_is_included_twice_counts_once_and_endless_ones_are_refused() {
    let shared = ("shared.yaml", "services: {job: {image: job, tmpfs: [/a]}}");
    let files = [("compose.yaml", "include: [a.yaml, shared.yaml]"), ("a.yaml", "include: [shared.yaml]"), shared];
    assert!(!import(&files).1.contains("replaces"));
    let load = |name: &str| {
        let number = if name == "compose.yaml" { 0 } else { name.strip_suffix(".part")?.parse::<u32>().ok()? };
        Some(Ok(format!("include: [{}.part]", number + 1).into_bytes()))
    };
    has(&crate::import::import(&request(), &load).err().unwrap(), &["includes more than 100 others"]);
}
