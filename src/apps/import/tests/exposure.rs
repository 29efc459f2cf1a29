//! Which service gets requests, on which port, and from whom.

use super::{Request, compose, has, import, import_service, request, with};

#[test]
fn the_published_service_is_the_app_and_another_stays_private() {
    for keys in [
        "ports: ['80:8080']",
        "environment: [SERVICE_URL_CHAT_8080]",
        "environment: {URL: $SERVICE_FQDN_CHAT}",
        "environment: {VIRTUAL_HOST: chat.example}",
        "labels: [traefik.enable=true]",
        "deploy: {labels: {traefik.enable: true, traefik.http.middlewares.gzip.compress: true}}",
        "labels: {caddy.reverse_proxy: '{{upstreams 80}}'}",
    ] {
        let api = "api: {image: api, expose: [80], depends_on: [db], environment: {CHAT: $SERVICE_URL_CHAT}}";
        let text = format!("services: {{{api}, db: {{image: redis}}, chat: {{image: chat, {keys}}}}}");
        let files = [("compose.yaml", text.as_str())];
        let chat = with(&request(), &files).unwrap();
        let summary = chat.summary.unwrap();
        let public = Vec::from_iter(summary.hosts.iter().map(|host| summary.images[&host.process].as_str()));
        assert_eq!((public, chat.text.contains("exposure")), (vec!["chat"], false), "{keys}");
        let api = with(&Request { service: Some("api"), ..request() }, &files).unwrap().summary.unwrap();
        assert!(api.images.contains_key("api") && api.hosts.is_empty(), "{keys}: {api:?}");
    }
}

#[test]
fn a_service_that_not_everybody_reached_stays_private() {
    for keys in [
        "expose: [80]",
        "ports: ['127.0.0.1:80:80']",
        "ports: ['[::1]:80:80']",
        "ports: ['${ADDRESS}:80:80']",
        "ports: ['${LISTEN:?}:80']",
        "environment: {VIRTUAL_HOST: wiki.lan}",
        "labels: [traefik.enable=true, traefik.http.routers.a.rule=Host(`wiki.home.arpa`)]",
        "ports: [{target: 80, host_ip: 192.168.1.2}]",
        "ports: ['1025:1025'], expose: [8025]",
        "labels: [traefik.enable=false, traefik.http.routers.a.rule=Host(`a`)]",
        "labels: [traefik.enable=true, traefik.tcp.routers.a.tls=true]",
        "labels: [traefik.enable=true, traefik.http.routers.a.middlewares=staff@file]",
        "labels: [traefik.enable=true, traefik.http.routers.a.rule=PathPrefix(`/hooks`)]",
        "labels: [traefik.http.middlewares.gzip.basicauth.users=a], environment: [SERVICE_URL_WEB]",
    ] {
        let (file, notes) = compose(&format!("web: {{image: shop, {keys}}}"));
        assert_eq!(file["exposure"], "internal", "{keys}");
        has(&notes, &["the app stays private"]);
    }
    let render = |source: &str| {
        let text = format!("services: [{{type: web, name: a, runtime: docker, ipAllowList: [{{source: {source}}}]}}]");
        import(&[("render.yaml", &text)]).0["exposure"] == "internal"
    };
    assert_eq!([render("203.0.113.0/24"), render("0.0.0.0/0")], [true, false]);
    let fly = "processes = {admin = 'serve'}\nhttp_service = {internal_port = 80, processes = ['app']}";
    assert_eq!(import(&[("fly.toml", fly)]).0["exposure"], "internal");
}

#[test]
fn a_service_behind_a_proxy_is_public_only_if_the_proxy_forwards_everything() {
    let text = "services: {web: {build: .}, front: {image: nginx, ports: ['443:443'], volumes: ['./site:/etc/site']}}";
    for (site, is_public) in [
        ("location / { proxy_pass http://web:8000; }", true),
        ("shop.example { reverse_proxy web:8000 }", true),
        ("location / { auth_basic staff; proxy_pass http://web:8000; }", false),
        ("location / { root /srv; } location /hooks { proxy_pass http://web:8000; }", false),
        ("", false),
    ] {
        assert_eq!(
            import_service("web", &[("compose.yaml", text), ("site", site)]).0["exposure"].is_null(),
            is_public,
            "{site}"
        );
    }
}

#[test]
fn a_tool_with_a_domain_is_the_app() {
    let text = "services: {db: {image: mysql}, token: {image: curl}, ui: {image: phpmyadmin}}";
    let template = "[[config.domains]]\nserviceName = 'ui'\nport = 81";
    let imported = with(&request(), &[("compose.yaml", text), ("template.toml", template)]).unwrap();
    has(&imported.text, &["  web:\n    image: phpmyadmin", "port: 81"]);
}

#[test]
fn requests_go_to_the_port_that_speaks_http() {
    for (keys, want) in [
        ("ports: ['2222:22'], healthcheck: {test: [CMD, curl, -f, 'http://127.0.0.1:3000']}", Some(3000)),
        ("ports: ['53:53/tcp'], healthcheck: {test: 'wget -q localhost/admin'}", Some(80)),
        ("ports: ['7777:7777'], environment: [SERVICE_URL_WEB_8025]", Some(8025)),
        ("ports: ['1025:1025', '8025:8025']", Some(8025)),
        ("ports: ['25:2500', '9000:9000']", Some(9000)),
        ("ports: ['127.0.0.1:8080:8080', '9000:9000'], expose: [80]", Some(9000)),
        ("ports: [8081, 8080], healthcheck: {test: 'curl http://localhost:8081'}", Some(8080)),
        ("environment: [SERVICE_URL_SHOP, SERVICE_URL_METRICS_2112]", None),
        ("ports: [10022, 10880], environment: {SSH_LISTEN_PORT: 10022}", Some(10880)),
        ("ports: [2500, 9000], environment: {MAIL_SMTP_ADDR: '0.0.0.0:2500'}", Some(9000)),
        ("ports: [7000, 7001], environment: {WEBUI_PORT: 7001}", Some(7001)),
        ("ports: [7000], environment: {LDAP_ADMIN_PORT: 7000}", Some(7000)),
        ("ports: ['5678:5678']", Some(5678)),
        ("labels: [traefik.tcp.services.ssh.loadbalancer.server.port=22]", None),
    ] {
        assert_eq!(
            compose(&format!("web: {{image: shop, {keys}}}")).0["processes"]["web"]["port"].as_u64(),
            want,
            "{keys}"
        );
    }
    // Without a port for HTTP, no request reaches it, and its instances are checked on the first port.
    let (file, _) = compose("web: {image: shop, ports: ['22:22', '443:443']}");
    assert!(file["exposure"] == "internal" && file["processes"]["web"]["port"] == 22, "{file}");
    let web = &compose("web: {image: shop, ports: ['2222:22']}").0["processes"]["web"];
    assert_eq!(web["publicPorts"], serde_json::json!([{"port": 2222, "target": 22}]));
}

#[test]
fn a_port_is_not_published_from_internal_networks() {
    let networks = "networks: {default: {internal: true}, back: {internal: true}, front: {}, \
                    own: {driver_opts: {com.docker.network.bridge.host_binding_ipv4: 127.0.0.1}}}";
    for (joined, is_private) in
        [("[back]", true), ("{back: {}}", true), ("[]", true), ("[own]", true), ("[back, front]", false)]
    {
        let text = format!("services: {{web: {{image: a, ports: [80], networks: {joined}}}}}\n{networks}");
        assert_eq!(import(&[("compose.yaml", &text)]).0["exposure"] == "internal", is_private, "{joined}");
    }
}

#[test]
fn an_unset_variable_before_a_port_may_be_an_address() {
    for (port, is_private) in [("${LISTEN}:80", true), ("${WEB_PORT}:80", false), ("${LISTEN:-8080}:80", false)] {
        let text = format!("services: {{web: {{image: a, ports: ['{port}']}}, db: {{image: mongo}}}}");
        assert_eq!(import(&[("compose.yaml", &text)]).0["exposure"] == "internal", is_private, "{port}");
    }
}

#[test]
fn a_file_in_compose_file_that_closes_a_port_is_read() {
    let files = [
        ("compose.yaml", "services: {web: {image: a, ports: [80]}}"),
        ("compose.private.yaml", "services: {web: {ports: !override ['127.0.0.1:80:80']}}"),
        (".env", "COMPOSE_FILE=compose.yaml:compose.private.yaml"),
    ];
    let hosts = |request: &Request<'_>| with(request, &files).unwrap().summary.unwrap().hosts.len();
    assert_eq!((hosts(&request()), hosts(&Request { from: &["compose.yaml".into()], ..request() })), (0, 1));
    has(&with(&request(), &[files[0], files[2]]).err().unwrap(), &["COMPOSE_FILE", "does not exist", "--from"]);
}
