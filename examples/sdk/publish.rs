//! Validates and builds a package, and publishes it if a registry is given: `publish FOLDER LAYOUT [REGISTRY]`.

use std::path::Path;
use std::process::ExitCode;

use bko_delivery::sdk::{self, Access, Error, Options, Package, Registry};

#[tokio::main]
async fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let (folder, layout, registry) = match arguments.as_slice() {
        [folder, layout] => (folder, layout, None),
        [folder, layout, registry] => (folder, layout, Some(registry.as_str())),
        _ => {
            eprintln!("usage: publish FOLDER LAYOUT [REGISTRY]");
            return ExitCode::from(2);
        }
    };
    let docker_config = std::env::home_dir().map(|home| home.join(".docker/config.json"));
    let access = Access { docker_config, ..Access::default() };
    match publish(Path::new(folder), Path::new(layout), registry, access).await {
        Ok(package) => {
            println!("{}", package.digest);
            ExitCode::SUCCESS
        }
        Err(error) => {
            eprintln!("error: {}", error.line());
            ExitCode::FAILURE
        }
    }
}

/// Returns the package as the registry has it, or as it was built if there is no registry.
pub(crate) async fn publish(
    folder: &Path,
    layout: &Path,
    registry: Option<&str>,
    access: Access,
) -> Result<Package, Error> {
    for warning in sdk::validate(folder).warnings {
        eprintln!("warning: {warning}");
    }
    let manifest = sdk::read(folder)?;
    eprintln!("building {}", manifest.metadata.name);
    let options = Options::default();
    let built = sdk::build(folder, layout, registry, &options)?;
    let Some(registry) = registry else { return Ok(built) };

    // Pushing the folder pins its image. A layout can be pushed too, if its image already has a digest.
    let registry = Registry::new(registry, access)?;
    let pushed = registry.push(folder, &options).await?;
    eprintln!("pushed {}", pushed.reference);
    registry.resolve(&pushed.reference).await
}
