//! The publisher of releases. A new one replaces the others, since the sandbox keeps them in memory.

use std::net::Ipv4Addr;
use std::path::{PathBuf, absolute};

use anyhow::{Context as _, Result};
use bko_base::VERSION;
use bko_testkit::ROOT;
use bko_testkit::executable::executable;
use bko_testkit::service::{Service, program};
use semver::Version;

use super::observe;
use super::patch::{self, Edit};
use bko_testkit::apps::world::World;

/// The server's executable, which an upgrade replaces.
pub(super) const INSTALLED: &str = "/usr/local/bin/bko-install";
/// Where an upgrade keeps its release until it ends.
pub(super) const DOWNLOADS: &str = "/usr/local/bin/.bko-install-upgrade";

/// The private key whose public key the installation has pinned, and another. Both are in the owner's home.
pub(super) const PINNED_KEY: &str = "release-key.pem";
pub(super) const UNKNOWN_KEY: &str = "unknown-key.pem";
/// A time of publication that `upgrades.minAge` allows.
pub(super) const OLD_ENOUGH: &str = "2 hours ago";

/// The files in the server's folder: the executable under test, and that of the release which is being packed.
const ORIGINAL: &str = "original";
const UNPACKED: &str = "bko-install";
const PUBLISHED: &str = "releases";

pub(super) struct Releases {
    server: Service,
    public_key: String,
}

impl Releases {
    /// Also installs a stripped copy of the executable under test, and leads the owner's search path to it.
    pub(super) async fn serve(world: &World) -> Result<Self> {
        let mut server = Service::reserve(Ipv4Addr::LOCALHOST)?;
        let (built, list) = (absolute(executable()?)?, absolute("tests/tools/release-list.sh")?);
        let original = server.folder().join(ORIGINAL);
        let script = format!(
            "strip -o {original:?} {built:?}; install -m 755 {original:?} {INSTALLED}
            ln -sfn {INSTALLED} bin/bko-install
            {list:?} new-key {UNKNOWN_KEY} >/dev/null; {list:?} new-key {PINNED_KEY}"
        );
        let printed = world.sh("", &script).await?;
        let public_key = printed.lines().next().context("no public key was printed")?.to_owned();
        let mut httpd = program("busybox");
        httpd.args(["httpd", "-f", "-p", &server.address().to_string(), "-h"]).arg(server.folder());
        server.start(&httpd)?;
        Ok(Self { server, public_key })
    }

    pub(super) fn url(&self) -> String {
        format!("http://{}/{PUBLISHED}", self.server.address())
    }

    /// The folder at that address.
    pub(super) fn folder(&self) -> PathBuf {
        self.path(PUBLISHED)
    }

    pub(super) fn public_key(&self) -> &str {
        &self.public_key
    }

    /// Publishes the executable under test with these edits as the next version, and returns that version.
    pub(super) async fn publish(&self, world: &World, edits: &[Edit]) -> Result<String> {
        let version = next_version(world).await?;
        self.withdraw(world).await?;
        self.add(world, &version, edits).await?;
        Ok(version)
    }

    /// Publishes the executable under test with these edits beside the other releases.
    pub(super) async fn add(&self, world: &World, version: &str, edits: &[Edit]) -> Result<()> {
        let make = async {
            let mut bytes = std::fs::read(self.path(ORIGINAL))?;
            patch::apply(&mut bytes, version, edits)?;
            std::fs::write(self.path(UNPACKED), bytes)?;
            self.pack(world, version, PINNED_KEY, OLD_ENOUGH).await
        };
        world.stage(&format!("release {version} is published"), make).await
    }

    /// Publishes a shell script as a release's executable, which is quicker where the release must not get far.
    /// `published` is a time as `date` reads it.
    pub(super) async fn publish_script(
        &self,
        world: &World,
        version: &str,
        script: &str,
        key: &str,
        published: &str,
    ) -> Result<()> {
        self.withdraw(world).await?;
        std::fs::write(self.path(UNPACKED), format!("#!/bin/sh\n{script}\n"))?;
        self.pack(world, version, key, published).await
    }

    pub(super) async fn withdraw(&self, world: &World) -> Result<()> {
        world.sh("", &format!("rm -rf {:?}", self.folder())).await.map(drop)
    }

    async fn pack(&self, world: &World, version: &str, key: &str, published: &str) -> Result<()> {
        let (pack, file) = (absolute("tests/tools/release-folder.sh")?, self.path(UNPACKED));
        let folder = self.folder();
        let script = format!(
            "export BKO_RELEASE_KEY={key} BKO_RELEASE_VERSION={version} BKO_RELEASE_UPGRADES_FROM={VERSION}
            chmod 755 {file:?}
            BKO_RELEASE_PUBLISHED='{published}' {pack:?} {file:?} {folder:?} 2>&1 | tee -a {ROOT}/logs/releases.log
            rm {file:?}"
        );
        world.ends(0, "", &script).await.map(drop)
    }

    fn path(&self, name: &str) -> PathBuf {
        self.server.folder().join(name)
    }
}

/// The version after all that the installation has heard of.
pub(super) async fn next_version(world: &World) -> Result<String> {
    let (state, real) = (observe::state(world).await?, VERSION.parse::<Version>()?);
    let known = state.events.iter().filter_map(|event| event.version.parse::<Version>().ok());
    version_after(&known.max().unwrap_or(real))
}

/// It has as many characters as the real version, so the patch after 9 is the next minor version.
pub(super) fn version_after(Version { major, minor, patch, .. }: &Version) -> Result<String> {
    let candidates = [format!("{major}.{minor}.{}", patch + 1), format!("{major}.{}.0", minor + 1)];
    let next = candidates.into_iter().find(|version| version.len() == VERSION.len());
    next.with_context(|| format!("no version after {major}.{minor}.{patch} is as long as {VERSION}"))
}
