//! The console's dashboard in a browser. The stories ask for their consoles, and for what a cluster would do.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use bko_testkit::story::Story;
use bko_testkit::{Cluster, Part, ROOT, Test, test};
use serde_json::{Value, json};

use crate::api::delivery;
use bko_testkit::api::actors::PASSWORD;
use bko_testkit::api::console::{Console, Setup, database};
use bko_testkit::api::installation::{ADMIN_TOKEN, Installation};
use bko_testkit::apps::platform::push;
use bko_testkit::apps::project::{Project, text};

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    let limit = Duration::from_secs(1200);
    vec![
        test!(every_page_of_the_dashboard_is_sound).variant().also_in(Part::Soak).limit(limit),
        test!(a_developer_uses_the_dashboard_by_keyboard).variant().limit(limit),
        test!(a_broken_image_on_a_volume_has_a_warning_and_a_way_back).variant().limit(limit),
        test!(the_dashboard_shows_each_role_only_its_own).variant().guard().limit(limit),
    ]
}

async fn every_page_of_the_dashboard_is_sound(cluster: Arc<Cluster>) -> Result<()> {
    tell(&cluster, "pages").await
}

async fn a_developer_uses_the_dashboard_by_keyboard(cluster: Arc<Cluster>) -> Result<()> {
    tell(&cluster, "keyboard").await
}

async fn a_broken_image_on_a_volume_has_a_warning_and_a_way_back(cluster: Arc<Cluster>) -> Result<()> {
    tell(&cluster, "way-back").await
}

async fn the_dashboard_shows_each_role_only_its_own(cluster: Arc<Cluster>) -> Result<()> {
    tell(&cluster, "roles").await
}

async fn tell(cluster: &Cluster, name: &str) -> Result<()> {
    let installation = Installation::shared(cluster).await?;
    let (settings, is_soak) = (&installation.settings, Part::is_soak());
    let given = json!({
        "adminToken": ADMIN_TOKEN,
        "password": PASSWORD,
        "settings": settings,
        "isSoak": is_soak,
    });
    let mut scene = Scene { cluster, installation, consoles: Vec::new(), projects: BTreeMap::new() };
    Story::new(name, &given)?.tell_with(async |what, with| Box::pin(scene.answer(&what, &with)).await).await
}

/// What runs for a story until it ends.
struct Scene<'a> {
    cluster: &'a Cluster,
    installation: &'static Installation,
    consoles: Vec<Console>,
    projects: BTreeMap<String, Project>,
}

impl Scene<'_> {
    async fn answer(&mut self, what: &str, with: &Value) -> Result<Value> {
        let (Installation { platform, logs, .. }, name) = (self.installation, text(&with["name"]));
        match what {
            "console" => return self.console(name, with).await,
            "image" => return Ok(platform.image(name, text(&with["tag"])).await?.into()),
            "move tag" => {
                let (repository, tag) = text(&with["image"]).rsplit_once(':').context("the image has no tag")?;
                push(&platform.public, repository, tag, "amd64", "1001").await?;
            }
            "kubernetes" => return platform.send(text(&with["method"]), text(&with["path"]), &with["body"]).await,
            "kubelet" => self.kubelet(name, with["isOn"] == true).await?,
            "print" => logs.print(text(&with["namespace"]), text(&with["text"])),
            "delivery" => delivery::deploy(platform).await?,
            _ => bail!("nobody answers that"),
        }
        Ok(Value::Null)
    }

    /// `settings` has the keys that differ from those of the installation.
    async fn console(&mut self, name: &str, with: &Value) -> Result<Value> {
        let mut setup = Setup::new(self.cluster, name).await?;
        for (key, value) in with["settings"].as_object().context("no settings")? {
            setup.settings[key] = value.clone();
        }
        setup.database = Some(database(&self.installation.postgres, name).await?);
        let console = setup.start().await?;
        let started = json!({"url": console.url, "log": format!("{ROOT}/logs/console-{name}.log")});
        self.consoles.push(console);
        Ok(started)
    }

    /// Whether the pods of a project become ready.
    async fn kubelet(&mut self, name: &str, is_on: bool) -> Result<()> {
        if !self.projects.contains_key(name) {
            self.projects.insert(name.into(), Project::named(self.cluster, name).await?);
        }
        let kubelet = &self.projects[name].kubelet;
        if is_on {
            kubelet.switch_on();
        } else {
            kubelet.switch_off();
        }
        Ok(())
    }
}
