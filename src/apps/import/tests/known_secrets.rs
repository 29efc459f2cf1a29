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
