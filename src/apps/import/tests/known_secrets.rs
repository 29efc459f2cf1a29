//! No public service has a secret that the repository shows, and no S3 server takes the place of the app.

use serde_json::{Value, json};

use super::{has, import};

const SHOP: &str = "shop: {image: a/shop, ports: ['8300:8300']}";

fn stack(services: &str) -> (Value, String) {
    import(&[("compose.yaml", &format!("services: {{{services}}}"))])
}

#[test]
fn an_s3_server_is_not_web_beside_an_app() {
    for image in ["rustfs/rustfs", "chrislusf/seaweedfs", "dxflrs/garage", "minio/minio"] {
        for way in ["ports: ['80:9000']", "labels: [traefik.enable=true]"] {
            let store = format!("files: {{image: {image}, {way}, environment: {{ROOT_SECRET_KEY: $KEY}}}}");
            let (file, _) = stack(&format!("{store}, {SHOP}"));
            assert_eq!(file["processes"]["web"]["image"], "a/shop", "{store}");
            assert_eq!(file["config"]["KEY"]["required"], true, "{store}");
            let (file, _) = stack(&format!("{store}, shop: {{image: a/shop}}"));
            assert_eq!(file["processes"]["files"]["image"], image, "{store}");
        }
    }
}

#[test]
fn a_service_whose_known_login_cannot_be_replaced_stays_private() {
    for (keys, why) in [
        ("image: chrislusf/seaweedfs", "no variable sets the password"),
        ("image: a/files, command: serve --password opensesame", "shows a secret in its command"),
    ] {
        let (file, notes) = stack(&format!("files: {{{keys}, ports: ['8333:8333']}}, {SHOP}"));
        let files = &file["processes"]["files"];
        assert!(files.is_object() && files["sites"].is_null() && files["publicPorts"].is_null(), "{file}");
        has(&notes, &[why, "so it is not published"]);
    }
    let (file, _) = stack("files: {image: rustfs/rustfs, ports: ['9000:9000']}, web: {build: ., ports: ['80:80']}");
    assert!(file["processes"]["files"]["sites"].is_null(), "{file}");
}

#[test]
fn the_known_secret_of_a_public_service_is_asked_for_and_its_clients_follow() {
    for written in ["s3cr3t", "${RUSTFS_SECRET_KEY:-s3cr3t}"] {
        let (file, notes) = stack(&format!(
            "files: {{image: rustfs/rustfs, ports: ['9000:9000'], environment: {{RUSTFS_SECRET_KEY: '{written}'}}}}, \
             shop: {{image: a/shop, ports: ['80:80'], environment: {{S3_HOST: files, S3_SECRET: '{written}'}}}}"
        ));
        assert_eq!(file["config"]["RUSTFS_SECRET_KEY"]["required"], true);
        assert_eq!(file["processes"]["web"]["env"]["S3_SECRET"], "${RUSTFS_SECRET_KEY}");
        has(&format!("{file}{notes}"), &["RUSTFS_SECRET_KEY of a public service must be secret"]);
    }
}

#[test]
fn only_the_login_for_a_private_server_stays_in_a_public_service() {
    let (file, _) = stack(
        "shop: {image: a/shop, ports: ['80:80'], environment: {ADMIN_PASSWORD: same, DB_PASS: same, JWT_SECRET: abc}}, \
         db: {image: mysql, environment: {MYSQL_ROOT_PASSWORD: same}}",
    );
    let want = json!({"ADMIN_PASSWORD": "${ADMIN_PASSWORD}", "DB_PASS": "same", "JWT_SECRET": "${JWT_SECRET}"});
    assert_eq!(file["processes"]["web"]["env"], want);
    assert_eq!(file["config"]["JWT_SECRET"]["generate"], true);
}

#[test]
fn the_known_default_of_a_template_is_asked_for() {
    let coolify = "# port: 80\nservices: {shop: {image: a/shop, environment: \
                   [SERVICE_URL_SHOP, 'ADMIN_PASSWORD=${ADMIN_PASSWORD:-admin}', 'JWT_SECRET=${JWT_SECRET:-abc}']}}";
    let dokploy = "services: {shop: {image: a/shop, env_file: .env}}";
    let template = "[[config.domains]]\nserviceName = 'shop'\nport = 80\n\
                    [config.env]\nADMIN_PASSWORD = 'admin'\nJWT_SECRET = 'abc'";
    for files in [vec![("compose.yaml", coolify)], vec![("compose.yaml", dokploy), ("template.toml", template)]] {
        let (file, _) = import(&files);
        assert_eq!(file["processes"]["web"]["env"]["ADMIN_PASSWORD"], "${ADMIN_PASSWORD}", "{file}");
        assert_eq!(file["config"]["ADMIN_PASSWORD"]["required"], true, "{file}");
        assert_eq!(file["config"]["JWT_SECRET"]["generate"], true, "{file}");
    }
}

#[test]
fn a_template_with_a_known_secret_in_its_command_stays_private() {
    let compose = "services: {shop: {image: a/shop, command: 'serve --password ${WORD:-opensesame}'}}";
    for (value, is_private) in [("admin", true), ("${password:16}", false)] {
        let template = format!("[[config.domains]]\nserviceName = 'shop'\nport = 80\n[config.env]\nWORD = '{value}'");
        let (_, notes) = import(&[("compose.yaml", compose), ("template.toml", &template)]);
        assert_eq!(notes.contains("so it is not published"), is_private, "{notes}");
    }
}

#[test]
fn an_s3_server_whose_command_reads_a_generated_password_is_published() {
    let compose = "# port: 9000\nservices: {files: {image: chrislusf/seaweedfs, environment: [SERVICE_URL_FILES], \
                   command: 'admin -adminPassword=$SERVICE_PASSWORD_FILES'}}";
    let (file, notes) = import(&[("compose.yaml", compose)]);
    assert!(file["processes"]["web"]["port"] == 9000 && !notes.contains("not published"), "{file}\n{notes}");
}

#[test]
fn a_secret_in_a_file_of_a_public_service_becomes_a_config_var() {
    let compose = "services: {shop: {image: a/shop, ports: ['80:80'], volumes: &files ['./app.conf:/app.conf:ro']}, \
                   worker: {image: a/shop, volumes: *files}, \
                   db: {image: mysql, environment: {MYSQL_ROOT_PASSWORD: inner}}}";
    for settings in [
        "admin:\n  password: s3cr3t # change it\ndb:\n  password: inner\n",
        "[admin]\npassword = \"s3cr3t\"\n[db]\npassword = inner\n",
        "{\"adminPassword\": \"s3cr3t\", \"dbPassword\": \"inner\"}",
        "<admin>\n  <password>s3cr3t</password>\n</admin>\n",
        "define('ADMIN_PASSWORD', 's3cr3t');\n",
    ] {
        let (file, notes) = import(&[("compose.yaml", compose), ("app.conf", settings)]);
        let content = settings.replace("s3cr3t", "${ADMIN_PASSWORD}");
        for process in ["web", "worker"] {
            let want = json!([{"path": "/app.conf", "expand": true, "content": content}]);
            assert_eq!(file["processes"][process]["files"], want, "{notes}");
        }
        assert_eq!(file["config"]["ADMIN_PASSWORD"]["required"], true, "{file}");
        has(&format!("{file}{notes}"), &["ADMIN_PASSWORD in this file must be secret"]);
    }
}

#[test]
fn a_setting_near_a_secret_is_not_asked_for() {
    let variables = "KEY_PREFIX: shop_cache, TOKEN_EXPIRY: '3600', JWT_KEY_PATH: /keys/jwt, TLS_KEY: ./tls/a.key, \
                     ADMIN_PASSWORD: '', COOKIE_FLOW: disable, AUTH_CLIENT_ID: dashboard, API_KEY_RATE_LIMIT: 60/minute, \
                     VAPID_PUBLIC_KEY: BEl62iUYgUivxIkv69yViEuiBIa40HI, HCAPTCHA_SITE_KEY: 10000000-ffff-ffff-ffff-000000000001";
    let settings = "key: title\nkey_prefix: shop_cache\ntoken_expiry: 3600\npassword: ''\napi_key: os.environ/KEY\n\
                    secret: ${SECRET}\nprivate_key: /keys/a\nproxy_pass backend;\n# password: example\n";
    let compose = format!(
        "services: {{shop: {{image: a/shop, ports: ['80:80'], environment: {{{variables}}}, volumes: ['./a.yml:/a.yml:ro']}}}}"
    );
    let (file, notes) = import(&[("compose.yaml", &compose), ("a.yml", settings)]);
    assert!(file["config"].is_null() && !notes.contains("seems to contain a secret"), "{file}\n{notes}");
    let dotenv = "COOKIE_FLOW=disable\nAUTH_CLIENT_ID=dashboard\nGOTRUE_JWT_AUD=authenticated";
    let (file, _) = import(&[("compose.yaml", "services: {job: {image: job, env_file: .env}}"), (".env", dotenv)]);
    assert!(file["config"].is_null(), "{file}");
}

#[test]
fn a_proxy_that_leads_to_a_known_secret_stays_private() {
    let one = "location / { proxy_pass http://files:8333; }";
    let several = "location /files { proxy_pass http://files:8333; } location / { proxy_pass http://shop:80; }";
    for (locations, command, is_private) in [
        (one, "serve --password opensesame", true),
        (several, "serve --password opensesame", true),
        (several, "serve", false),
    ] {
        let compose = format!(
            "services: {{front: {{image: nginx, ports: ['80:80'], volumes: ['./a.conf:/etc/nginx/conf.d/a.conf:ro']}}, \
             files: {{image: a/files, command: {command}}}, shop: {{image: a/shop}}}}"
        );
        let settings = format!("server {{ listen 80; {locations} }}");
        let (file, notes) = import(&[("compose.yaml", &compose), ("a.conf", &settings)]);
        assert_eq!(notes.contains("this proxy leads to files"), is_private, "{notes}");
        let is_public = file["processes"]["web"].is_object() && file["exposure"] != "internal";
        assert!(is_public != is_private && file["processes"]["front"]["sites"].is_null(), "{file}");
    }
}
