//! Mosquitto on a public TCP port, with its own clients outside the cluster.

use anyhow::{Context as _, Result, ensure};
use bko_testkit::{eventually, load_balancer};

use super::stack::Stack;
use bko_testkit::apps::world::{mentions, text};

const MESSAGE: &str = "21 degrees";

pub(super) async fn story(broker: Stack<'_>) -> Result<()> {
    broker.deploy("mosquitto").await?;
    broker.stage("the port is closed without a grant", waits_for_a_grant(broker)).await?;
    let granted = async {
        broker.app(0, "grant-port 1883").await?;
        Client::of(broker, public_address(broker).await?).await?.publish(MESSAGE).await?;
        the_port_has_the_message(broker).await
    };
    broker.stage("a client outside publishes and subscribes", granted).await
}

async fn waits_for_a_grant(broker: Stack<'_>) -> Result<()> {
    let status = broker.world.app(broker.name).await?["status"].take();
    ensure!(status["ports"][0]["address"].is_null(), "it has an address: {status}");
    mentions(text(&status["ports"][0]["message"]), &["grant-port 1883"])
}

pub(super) async fn the_port_has_the_message(broker: Stack<'_>) -> Result<()> {
    Client::of(broker, public_address(broker).await?).await?.receives(MESSAGE).await
}

/// The name of the stack's only process.
pub(super) async fn process(broker: Stack<'_>) -> Result<String> {
    let app = broker.world.app(broker.name).await?;
    app["spec"]["processes"].as_object().and_then(|all| all.keys().next().cloned()).context("it has no process")
}

/// Plays the cloud that gives the port's load balancer an address, and waits until the app's status has it.
async fn public_address(broker: Stack<'_>) -> Result<&'static str> {
    let (world, service) = (broker.world, format!("tcp--{}", process(broker).await?));
    load_balancer::assign(world.node.client(), &broker.namespace(), &service, load_balancer::ADDRESS).await?;
    eventually("the status has the port's address", async || {
        let ports = world.app(broker.name).await?["status"]["ports"].take();
        ensure!(text(&ports[0]["address"]) == format!("{}:1883", load_balancer::ADDRESS), "{ports}");
        Ok(load_balancer::ADDRESS)
    })
    .await
}

pub(super) struct Client<'a> {
    broker: Stack<'a>,
    /// The flags that name the broker, the login and the topic.
    flags: String,
}

impl<'a> Client<'a> {
    pub(super) async fn of(broker: Stack<'a>, address: &str) -> Result<Self> {
        let process = process(broker).await?;
        let password = eventually("the broker runs", async || broker.exec(&process, "printenv MQTT_PASSWORD").await);
        Ok(Self { broker, flags: format!("-h {address} -u sensor -P '{}' -t kitchen", password.await?) })
    }

    async fn run(&self, command: &str) -> Result<String> {
        let world = self.broker.world;
        let folder = world.node.tools().file("mosquitto-clients");
        world.sh("", &format!("LD_LIBRARY_PATH={folder:?} timeout 10 {folder:?}/{command} {}", self.flags)).await
    }

    /// Publishes a message that the broker retains, and waits until that is on its volume.
    pub(super) async fn publish(&self, message: &str) -> Result<()> {
        let (publish, process) = (format!("mosquitto_pub -q 1 -r -m '{message}'"), process(self.broker).await?);
        eventually("the message is saved", async || {
            self.run(&publish).await?;
            let script = format!("case $(cat /mosquitto/data/mosquitto.db) in *'{message}'*) ;; *) exit 1 ;; esac");
            self.broker.exec(&process, &script).await.map(drop)
        })
        .await
    }

    pub(super) async fn receives(&self, message: &str) -> Result<()> {
        let retained = eventually("a retained message", async || self.run("mosquitto_sub -C 1").await).await?;
        ensure!(retained.trim_end() == message, "the broker has {retained:?}, want {message:?}");
        Ok(())
    }
}
