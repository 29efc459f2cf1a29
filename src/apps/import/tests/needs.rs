//! What an app needs from its files, variables and builds is kept, asked for or reported, and nothing else is demanded.

use serde_json::{Value, json};

use super::{has, lines, request, with};
use crate::import::Request;

const COPIES: (&str, &str) = ("Dockerfile", "FROM node\nWORKDIR /app\nCOPY . .\nCMD node .");
const PAGES: (&str, &str) = ("Dockerfile", "FROM node AS b\nCOPY . .\nFROM nginx\nCOPY --from=b /dist /html");

struct Outcome {
    file: Value,
    lost: String,
    notes: String,
    required: Vec<String>,
    optional: Vec<String>,
}

fn convert(files: &[(&str, &str)]) -> Outcome {
    let list = |folder: &str| {
        let start = if folder == "." { String::new() } else { format!("{folder}/") };
        Vec::from_iter(files.iter().filter_map(|(path, _)| path.strip_prefix(&start)).map(str::to_owned))
    };
    let imported = with(&Request { list: Some(&list), ..request() }, files).unwrap();
    let (file, notes) = (bko_base::document::parse_value(&imported.text).unwrap(), lines(&imported));
    let summary = imported.summary.unwrap();
    assert_eq!(summary.whole, summary.unsupported.is_empty());
    Outcome { file, lost: summary.unsupported.concat(), notes, required: summary.required, optional: summary.optional }
}

/// A project whose public service `web` has these further keys, in flow style.
fn web(keys: &str, others: &[(&str, &str)]) -> Outcome {
    let text = format!("services: {{web: {{ports: ['80:80'], {keys}}}}}");
    convert(&[&[("compose.yaml", text.as_str())], others].concat())
}

#[test]
fn a_sqlite_file_in_mounted_code_gets_a_volume_or_is_lost() {
    let with = |value: &str| web(&format!("build: ., volumes: ['.:/app'], environment: {{DB: '{value}'}}"), &[COPIES]);
    for value in ["sqlite", "sqlite:///db.sqlite3", "file:./dev.db", "/app/shop.db", "Data Source=shop.db;Cache=Shared"]
    {
        has(&with(value).lost, &["its SQLite database lies in the code at /app"]);
    }
    let kept = with("sqlite:////app/data/shop.db");
    assert_eq!((kept.lost.as_str(), &kept.file["processes"]["web"]["volumes"][0]["path"]), ("", &json!("/app/data")));
    assert_eq!(with("/tmp/cache.db").lost + &with("postgres://shop.db").lost, "");
    let settings = ("shop/settings.py", "ENGINE = 'django.db.backends.sqlite3'");
    has(&web("build: ./shop, volumes: ['./shop:/app']", &[("shop/Dockerfile", COPIES.1), settings]).lost, &["SQLite"]);
}

#[test]
fn a_server_for_development_is_found_in_the_folder_that_the_dockerfile_copies() {
    for copy in ["COPY ui/ .", "COPY ui/package*.json ./", "COPY . /srv\nWORKDIR /srv/ui"] {
        let dockerfile = format!("FROM node\nWORKDIR /app\n{copy}\nCMD yarn run dev");
        let files =
            [("docker/Dockerfile", dockerfile.as_str()), ("ui/package.json", r#"{"scripts": {"dev": "vite"}}"#)];
        let keys = "build: {dockerfile: docker/Dockerfile}";
        has(&web(keys, &files).lost, &["refuses public host names"]);
        assert_eq!(web(keys, &[files[0], files[1], ("ui/vite.config.ts", "allowedHosts: true")]).lost, "");
    }
}

#[test]
fn a_placeholder_address_is_asked_for_or_lost() {
    for host in ["TU_IP_PUBLICA", "server-ip", "<server>", "api.example.com", "votre-domaine.fr"] {
        let url = format!("'http://{host}:3000'");
        assert_eq!(web(&format!("image: a/a, environment: {{A: {url}, B: {url}}}"), &[]).required, ["A", "B"]);
        has(
            &web(&format!("build: {{args: {{VITE_API: {url}}}}}"), &[PAGES]).lost,
            &["VITE_API has only a placeholder"],
        );
    }
    assert!(web("image: a/a, environment: {A: 'https://shop.org', FROM: a@example.com}", &[]).required.is_empty());
}

#[test]
fn a_list_of_allowed_hosts_gets_the_public_one() {
    for (name, list, want) in [
        ("DJANGO_ALLOWED_HOSTS", ".example.com", ".example.com,${SHPYRD_APP_HOST}"),
        ("AllowedHosts", "localhost", "localhost;${SHPYRD_APP_HOST}"),
        ("ALLOWED_HOSTS", r#"["shop.org"]"#, r#"["shop.org","${SHPYRD_APP_HOST}"]"#),
        ("WEBHOOK_ALLOWED_HOSTS", "shop.org", "shop.org"),
    ] {
        let file = web(&format!("image: a/a, environment: {{{name}: '{list}'}}"), &[]).file;
        assert_eq!(file["processes"]["web"]["env"][name], want);
    }
}

#[test]
fn built_pages_read_no_variables() {
    let local = web("build: ., environment: {REACT_APP_API: 'http://localhost/api'}", &[PAGES]);
    has(&local.lost, &["only the build reads REACT_APP_API"]);
    assert!(!local.notes.contains("gets the public address"), "{}", local.notes);
    assert_eq!(web("build: ., environment: {NODE_ENV: development}", &[PAGES]).lost, "");
    let angular = ("src/environments/environment.ts", "api: 'http://localhost:8100',");
    has(&web("build: .", &[PAGES, angular]).lost, &["environment.ts sends visitors to their own machine"]);
    assert_eq!(web("build: .", &[PAGES, angular, ("src/environments/environment.prod.ts", "api: '/api'")]).lost, "");
    let dockerfile = PAGES.1.replace("COPY . .", "COPY . .\nRUN npm run build:docker");
    let chosen = [("Dockerfile", dockerfile.as_str()), ("src/environments/environment.docker.ts", angular.1)];
    has(&web("build: .", &chosen).lost, &["environment.docker.ts sends visitors"]);
}

#[test]
fn an_empty_login_is_asked_for() {
    assert_eq!(web("build: ., environment: [AUTH_TOKEN=, LABEL=]", &[COPIES]).optional, ["AUTH_TOKEN"]);
    let text = "services: {job: {image: a/a, env_file: .env}, db: {image: 'mysql:8', env_file: .env}}";
    let required = |example: &str| convert(&[("compose.yaml", text), (".env.example", example)]).required;
    assert_eq!(required("MYSQL_USER=\nMYSQL_PASSWORD=\nMYSQL_ROOT_PASSWORD="), ["MYSQL_USER"]);
    assert_eq!(required("A=b"), ["MYSQL_ROOT_PASSWORD"]);
}

#[test]
fn a_file_that_only_adds_values_for_development_is_no_example() {
    let base = (".env", "A=b\nDATABASE_URL=postgres://a:s3cr3t@localhost/a");
    let outcome = web("image: a/a, env_file: .env.prod", &[base, (".env.dev", "C=d")]);
    assert_eq!(outcome.required, ["DATABASE_URL"]);
    has(&format!("{}{}", outcome.file, outcome.notes), &["the variables of .env are config vars"]);
}

#[test]
fn a_file_for_production_may_have_more_words_and_a_second_one_is_named() {
    let text = "services: {web: {image: a/a, ports: ['80:80']}}";
    let files = [("docker-compose.edge.dev.yml", text), ("docker-compose.edge.prod.yml", text)];
    has(&convert(&files).notes, &["docker-compose.edge.prod.yml is for production"]);
    let files = [("compose.prod.yml", text), ("compose.production.yml", text)];
    has(&convert(&files).notes, &["compose.prod.yml is for production too and is not read"]);
}

#[test]
fn a_driver_a_placeholder_and_an_algorithm_are_no_losses() {
    let env = "{QUEUE: 'doctrine://main', DB: 'postgres://HOST/shop', JWT_ALGO: '${JWT_ALGO}'}";
    let text = format!(
        "services: {{job: {{image: a/a, networks: [n], environment: {env}}}}}\nnetworks: {{n: {{external: true}}}}"
    );
    let outcome = convert(&[("compose.yaml", &text), (".env.example", "JWT_ALGO=HS256")]);
    assert_eq!((outcome.lost.as_str(), outcome.required), ("", vec!["DB".to_owned()]));
}

#[test]
fn an_image_with_only_a_tag_is_built() {
    let text = "services: {app_prod: {image: '${IMAGE:?}:prod', ports: ['80:80']}}";
    let outcome = convert(&[("compose.yaml", text), COPIES]);
    assert_eq!((outcome.lost.as_str(), &outcome.file["processes"]["web"]["image"]), ("", &Value::Null));
}

#[test]
fn frankenphp_and_a_script_that_changes_owners_need_root() {
    let script = ("start.sh", "set -e\nchown -R app /data");
    for dockerfile in ["FROM dunglas/frankenphp", "FROM node\nCOPY start.sh /\nCMD /start.sh"] {
        assert_eq!(web("build: .", &[("Dockerfile", dockerfile), script]).file["processes"]["web"]["user"], "root");
    }
}

#[test]
fn a_large_folder_is_copied_from_the_image_that_has_it() {
    let text = "services: {web: {build: ., ports: ['80:80']}, migrate: {image: a/dbmate, command: up, volumes: ['./sql:/sql:ro']}}";
    let names = Vec::from_iter((0..60).map(|number| format!("sql/{number}.sql")));
    let with = |dockerfile: &str| {
        let scripts = names.iter().map(|name| (name.as_str(), "select 1"));
        convert(&Vec::from_iter(scripts.chain([("compose.yaml", text), ("Dockerfile", dockerfile)])))
    };
    let copied = with(COPIES.1);
    assert_eq!((copied.lost.as_str(), &copied.file["processes"]["migrate"]["after"]), ("", &json!(["web-files"])));
    let own = with("FROM node\nCOPY src /src");
    let want = json!({"context": "sql", "dockerfileInline": "FROM a/dbmate\nCOPY --exclude=**/.git . /sql\n"});
    assert_eq!(own.lost, "");
    assert!(own.file["processes"].as_object().unwrap().values().any(|it| it["build"] == want), "{}", own.file);
}

#[test]
fn an_unset_build_argument_is_lost_unless_the_dockerfile_has_a_default() {
    let lost = |dockerfile: &str| web("build: {args: {API: '${API}'}}", &[("Dockerfile", dockerfile)]).lost;
    has(&lost("FROM node AS pages\nARG API\nFROM nginx"), &["API has no value and no default"]);
    for dockerfile in ["FROM node\nARG API=/api", "ARG API=\nFROM node\nARG API", "FROM node"] {
        assert_eq!(lost(dockerfile), "", "{dockerfile}");
    }
}

#[test]
fn a_build_for_production_gets_the_variables_that_the_server_for_development_read() {
    let keys = "build: {dockerfile: Dockerfile.dev}, environment: {VITE_TITLE: Shop, VITE_OTHER: a, MODE: slow}";
    let files = [("Dockerfile.dev", "FROM node"), ("Dockerfile", "FROM node\nARG VITE_TITLE\nARG MODE=fast\nCMD a")];
    assert_eq!(web(keys, &files).file["build"]["env"], json!({"VITE_TITLE": "Shop"}));
}

#[test]
fn each_form_of_a_local_address_gets_the_public_one() {
    for (name, value, want) in [
        ("PUBLIC_SOCKET", "ws://127.0.0.1:8000/live", "wss://${SHPYRD_SITE_API_HOST}/live"),
        ("PUBLIC_API", "localhost:8000", "${SHPYRD_SITE_API_HOST}"),
        ("PUBLIC_FILES", "http://localhost:${OUTER:-8000}/a", "${SHPYRD_SITE_API_URL}/a"),
        ("COOKIE_DOMAIN", "localhost:80", "${SHPYRD_SITE_API_HOST}"),
        ("SITE_DOMAIN", "${DOMAIN:-localhost}", "${DOMAIN:-${SHPYRD_SITE_API_HOST}}"),
        ("CORS", "http://localhost:5173,https://shop.org", "${SHPYRD_APP_URL},https://shop.org"),
        ("APP_HOST", "127.0.0.1:8000", "127.0.0.1:8000"),
        ("MAIL_DOMAIN", "localhost", "localhost"),
        ("APP_CACHE", "redis://localhost:8000", "redis://localhost:8000"),
    ] {
        let api = format!("image: a/api, ports: ['8000:8000'], environment: {{{name}: '{value}'}}");
        let text = format!("services: {{web: {{image: a/web, ports: ['80:80']}}, api: {{{api}}}}}");
        assert_eq!(convert(&[("compose.yaml", text.as_str())]).file["processes"]["api"]["env"][name], want);
    }
}

#[test]
fn a_command_stays_if_the_start_script_of_the_image_is_missing() {
    let dockerfile = ("Dockerfile", "FROM node\nWORKDIR /app\nCOPY . .\nCMD ./start.sh");
    let keys = "build: ., command: nodemon app.js";
    assert_eq!(web(keys, &[dockerfile]).file["processes"]["web"]["args"], json!(["nodemon", "app.js"]));
    assert_eq!(web(keys, &[dockerfile, ("start.sh", "node app.js")]).file["processes"]["web"]["args"], Value::Null);
}
