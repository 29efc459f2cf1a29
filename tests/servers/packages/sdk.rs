//! The SDK and the source of its example. `make sdk-example` compiles the same source outside the workspace.

#[path = "../../../examples/sdk/publish.rs"]
#[allow(dead_code, clippy::print_stdout, reason = "the example's `main` is not called here")]
mod example;

use bko_delivery::sdk::{self, Access, Options, Reason};
use bko_testkit::registries::{Kind, PASSWORD, Registry, USER};

use bko_testkit::desk::{Source, bko};

#[tokio::test]
async fn the_example_publishes_the_same_package_as_the_command_line() {
    let server = Registry::shared(Kind::Distribution2);
    let (prefix, authorities) = (server.prefix(), std::fs::read(server.ca().unwrap()).unwrap());
    let access = Access { login: Some((USER.into(), PASSWORD.into())), authorities, ..Access::default() };
    let (source, scratch) = (Source::new("by-sdk", "1.0.0"), tempfile::tempdir().unwrap());
    let layout = scratch.path().join("layout");
    let package = example::publish(source.path(), &layout, Some(prefix.as_str()), access.clone()).await.unwrap();
    assert_eq!((package.name(), package.version()), ("by-sdk", "1.0.0"));

    let mut command = bko();
    command.envs(server.environment());
    let pushed = source.push(command, &prefix, &[]);
    assert_eq!(pushed.digest, package.digest);

    let (registry, options) = (sdk::Registry::new(&prefix, access).unwrap(), Options::default());
    let again = registry.push(&layout, &options).await.unwrap();
    assert_eq!((again.reference, again.changed), (pushed.reference, false));

    source.write("semantic/model.yaml", "cubes: []\nviews: []\n");
    assert_eq!(registry.push(source.path(), &options).await.unwrap_err().reason, Reason::Refused);
    assert_eq!(registry.resolve(&format!("{}:1.0.0", pushed.repository)).await.unwrap().digest, package.digest);
    assert_eq!(registry.resolve(&pushed.repository).await.unwrap_err().reason, Reason::Invalid);
}

#[test]
fn bad_input_is_an_error_that_names_its_place() {
    let (source, scratch) = (Source::new("bad-sdk", "1.0.0"), tempfile::tempdir().unwrap());
    assert_eq!(sdk::read(&source.path().join("dk.yaml")).unwrap().metadata.name, "bad-sdk");
    let options = Options { package_version: Some("newest".into()), ..Options::default() };
    let error = sdk::build(source.path(), scratch.path(), None, &options).unwrap_err();
    assert!(error.reason == Reason::Invalid && error.error.contains("package_version"), "{error}");

    let source = Source::new("bad-sdk", "newest");
    let faults = sdk::validate(source.path()).faults;
    assert!(faults.iter().any(|fault| fault.place == "dk.yaml" && fault.line.is_some()), "{faults:?}");
    assert!(sdk::read(source.path()).unwrap_err().error.contains("dk.yaml:"));

    let error = sdk::Registry::new("https://user:canary@registry.example.com", Access::default()).err().unwrap();
    assert!(error.hint.is_some() && !error.line().contains("canary"), "{error}");
}
