//! `app registry`, and the upload of a source. Shell.

use std::io::Seek as _;
use std::path::PathBuf;

use bko_apps_core::config::REGISTRY;
use bko_apps_core::validate;
use bko_engine::airgap;
use bko_engine::cli::screen::line::Mark;
use clap::Subcommand;
use serde_json::json;

use super::archive::{Archive, Progress, size};
use super::follow::Live;
use crate::api::Backend;
use crate::cli::session::Cli;
use crate::deploy::api::changes::GET_SOURCE;
use crate::deploy::ops::store;
use crate::ops::{Event, Outcome, POLL_INTERVAL, StageKind, usage};

#[derive(Subcommand)]
pub(crate) enum RegistryVerb {
    /// Print a Docker configuration that can push to and pull from farm/NAME
    Login {
        /// A user or a team of the farm
        name: String,
    },
    /// Copy the base images of a bundle into the registry, for builds without internet access
    Import {
        /// A file that `bundle create --add-image` wrote
        file: PathBuf,
    },
    /// Delete an image under farm/, unless an app or a release uses it
    Rm {
        /// farm/NAME/IMAGE:TAG, or farm/NAME/IMAGE for all its tags and untagged images
        image: String,
    },
    /// Delete unused images and sources
    Collect {
        /// If the disk is at least 68% full, also delete the images and sources of old releases. You can then no longer
        /// roll back to them
        #[arg(long)]
        trim_releases: bool,
    },
}

pub(crate) async fn run(cli: &Cli, verb: RegistryVerb) -> Outcome {
    match verb {
        RegistryVerb::Login { name } => {
            // A wrong name needs no cluster.
            validate::name(&name).map_err(usage)?;
            let config = store::login(&cli.cluster("`app registry`").await?, &name).await?;
            cli.say(&format!("This login gives access to {REGISTRY}/farm/{name} and the repositories below it."));
            cli.show(&serde_json::from_str(&config)?, &config)
        }
        RegistryVerb::Import { file } => {
            let bundle = airgap::Archive::open(&file)?;
            let client = cli.cluster("`app registry`").await?;
            let mirrors = store::bundle::import(&client, &bundle, |line| cli.say(line)).await?;
            let values = json!({"registries": {"mirrors": mirrors}});
            cli.say("Builds use these images if the installation has these values:");
            cli.show(&values, &values.to_string())
        }
        RegistryVerb::Rm { image } => {
            let said = store::remove(&cli.cluster("`app registry`").await?, &image).await?;
            cli.show(&json!({"message": said}), &said)
        }
        RegistryVerb::Collect { trim_releases } => {
            let client = cli.cluster("`app registry`").await?;
            let said = if trim_releases { store::trim(&client).await? } else { store::collect(&client).await? };
            cli.show(&json!({"message": said}), &said)
        }
    }
}

/// Uploads an archive, unless the store has it.
pub(crate) async fn upload(cli: &Cli, app: &Backend, archive: &Archive) -> Outcome {
    let say = |line: &str| cli.say(line);
    if app.call(GET_SOURCE, &[&archive.sha256]).slow().send().await?.stored {
        say("The source is already uploaded");
        return Ok(());
    }
    let title = format!("Uploading the source, {}", size(archive.bytes));
    let Some(live) = Live::start(cli) else {
        say(&title);
        let mut progress = Progress::new(&say);
        let tell = |sent| progress.tell(|| format!("    uploaded {} of {}", size(sent), size(archive.bytes)));
        return send(app, archive, tell).await;
    };
    let show = live.events();
    show(Event::titled(StageKind::Other, &title));
    let show_sent = |sent| show(Event::stage(title.clone(), StageKind::Other, &title, &format!("{} sent", size(sent))));
    let sending = Box::pin(send(app, archive, show_sent));
    live.during(sending, |sent| if sent.is_ok() { Mark::Ready } else { Mark::Failed }).await
}

/// `tell` gets the bytes that are sent so far.
async fn send(app: &Backend, archive: &Archive, mut tell: impl FnMut(u64)) -> Outcome {
    let mut sending = std::pin::pin!(app.upload(&archive.sha256, archive.bytes, archive.file.try_clone()?));
    loop {
        if let Ok(answer) = tokio::time::timeout(POLL_INTERVAL, &mut sending).await {
            return answer;
        }
        // The body is read through a copy of this descriptor, and the two share their position.
        tell((&archive.file).stream_position()?);
    }
}
