use flate2::Compression;
use flate2::write::GzEncoder;

use super::*;

const COMPOSE: &[u8] = b"services:\n  web:\n    image: example/web:1\n";

fn pack(files: &[(&str, &[u8])]) -> Vec<u8> {
    let mut builder = tar::Builder::new(GzEncoder::new(Vec::new(), Compression::fast()));
    for (path, content) in files {
        let mut header = tar::Header::new_gnu();
        header.set_size(content.len() as u64);
        builder.append_data(&mut header, format!("top/{path}"), *content).unwrap();
    }
    builder.into_inner().unwrap().finish().unwrap()
}

fn unpack(files: &[(&str, &[u8])]) -> io::Result<Catalogue> {
    archive::read(pack(files).as_slice())
}

#[test]
fn both_layouts_are_read_and_their_text_stays_text() {
    let catalogue = unpack(&[
        ("README.md", b"other"),
        ("templates/compose/blog.yaml", b"# slogan: A \x1b[2Jblog\n# category: cms\n# tags: cms, Web\n\nservices: {}"),
        ("templates/compose/hidden.yml", b"# ignore: true\nservices: {}"),
        ("blueprints/wiki/docker-compose.yml", COMPOSE),
        ("blueprints/wiki/logo.png", b"\xff\x00"),
        ("blueprints/wiki/meta.json", br#"{"description": "Two\nlines", "tags": ["docs"]}"#),
        ("blueprints/wiki/template.toml", b"[config]"),
    ])
    .unwrap();
    assert_eq!(Vec::from_iter(catalogue.templates.keys()), ["blog", "wiki"]);
    assert!(catalogue.warnings.is_empty());
    let (blog, wiki) = (&catalogue.templates["blog"], &catalogue.templates["wiki"]);
    assert_eq!([&blog.about.description, &wiki.about.description], ["A \u{fffd}[2Jblog", "Two lines"]);
    assert_eq!(blog.about.tags, ["cms", "Web"]);
    assert_eq!(Vec::from_iter(wiki.files.keys()), ["docker-compose.yml", "template.toml"]);
    assert!(blog.about.matches(&["BLOG".into(), "web".into()]));
    assert!(!blog.about.matches(&["blog".into(), "docs".into()]));
}

#[test]
fn a_faulty_template_is_named_and_the_others_stay() {
    let large = vec![b'#'; (1 << 20) + 1];
    let catalogue = unpack(&[
        ("templates/compose/good.yaml", COMPOSE),
        ("templates/compose/a;b.yaml", COMPOSE),
        ("templates/compose/twice.yaml", COMPOSE),
        ("templates/compose/twice.yml", COMPOSE),
        ("blueprints/bare/template.toml", b""),
        ("blueprints/good/docker-compose.yml", COMPOSE),
        ("blueprints/large/template.toml", large.as_slice()),
        ("blueprints/large/docker-compose.yml", COMPOSE),
    ])
    .unwrap();
    assert_eq!(Vec::from_iter(catalogue.templates.keys()), ["good"]);
    let causes = ["letters, digits", "no docker-compose.yml", "the same name", "larger than 1 MiB", "two files"];
    assert_eq!(catalogue.warnings.len(), causes.len());
    for (warning, cause) in catalogue.warnings.iter().zip(causes) {
        assert!(warning.contains(cause), "{warning}");
    }
}

#[test]
fn an_archive_that_is_cut_empty_or_oversized_is_refused() {
    let whole = pack(&[("templates/compose/a.yaml", COMPOSE), ("templates/compose/b.yaml", COMPOSE)]);
    assert!(archive::read(&whole[..whole.len() / 2]).is_err());
    assert!(archive::read(&b"<html>Sign in</html>"[..]).is_err());
    assert!(unpack(&[("README.md", b"")]).unwrap_err().to_string().contains("neither"));
    let long_name = "a".repeat(100_000);
    assert!(unpack(&[(long_name.as_str(), b"")]).unwrap_err().to_string().contains("64 KiB"));
}

#[tokio::test]
async fn a_console_refuses_a_private_address_and_keeps_the_list_that_it_had() {
    let server = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    server.set_nonblocking(true).unwrap();
    let repository = format!("http://{}/team/templates", server.local_addr().unwrap());
    let source = CatalogueSource { repository, revision: String::new(), forge: "gitea".into() };
    let config = Config { catalogue: Some(source.clone()), ..Config::default() };

    let cache = CatalogueCache::default();
    let failure = cache.template("blog", &config, Asker::Console).await.unwrap_err();
    assert!(failure.into_problem().hint.unwrap().contains("apps.credentials.allowedNetworks"));

    let catalogue = Some(Arc::new(unpack(&[("templates/compose/blog.yaml", COMPOSE)]).unwrap()));
    let (tried_at, problem) = (instant() - RETRY_INTERVAL, Some(unreadable("earlier")));
    *cache.0.lock().await = Some(Cached { source, tried_at, catalogue, problem });
    let list = cache.list(&config, Asker::Console).await.unwrap();
    assert_eq!(list.templates.len(), 1);
    assert!(list.warnings[0].contains("out of date") && list.warnings[0].contains("private"), "{:?}", list.warnings);
    assert!(server.accept().is_err(), "the server was asked");
}
