//! A local server for a release of the executable under test, with the real install script.

use std::net::Ipv4Addr;
use std::path::absolute;

use anyhow::Result;
use bko_testkit::executable::executable;
use bko_testkit::service::{Service, program};

use super::owner::at_a_terminal;
use bko_testkit::apps::world::World;

pub(super) struct Release(Service);

impl Release {
    /// Also takes the executable out of the user's search path, until the script has installed it.
    pub(super) async fn serve(world: &World) -> Result<Self> {
        let mut release = Self(Service::reserve(Ipv4Addr::LOCALHOST)?);
        let (built, pack) = (absolute(executable()?)?, absolute("tests/tools/release-folder.sh")?);
        let (folder, url) = (release.0.folder().to_owned(), release.url());
        // Like a real release it has no symbols, which are a third of a debug build.
        let script = format!(
            "ln -sfn /usr/local/bin/bko-install bin/bko-install; cd {folder:?}
            strip -o bko-install {built:?}; BKO_RELEASES_URL={url} {pack:?} bko-install .; rm bko-install
            mkdir damaged; cp *.tar.gz damaged
            printf 'flipped bits' | dd of=$(echo damaged/*) bs=1 seek=100000 conv=notrunc status=none"
        );
        world.sh("", &script).await?;
        let mut server = program("busybox");
        server.args(["httpd", "-f", "-p", &release.0.address().to_string(), "-h"]).arg(folder);
        release.0.start(&server)?;
        Ok(release)
    }

    fn url(&self) -> String {
        format!("http://{}", self.0.address())
    }

    /// The guide's command as a person pastes it into a terminal, with these flags of `cluster setup`.
    pub(super) fn pasted(&self, flags: &str) -> String {
        let line = format!("curl -fsSL {}/install.sh | sh -s -- setup {flags}", self.url());
        // A restore waits up to six hours for its apps.
        format!("timeout 15m {} | tee -a /run/bko/logs/setup.log", at_a_terminal(&line))
    }

    /// The pasted command, with a download of the archive that has some wrong bytes.
    pub(super) fn pasted_with_damage(&self, flags: &str) -> String {
        format!("export BKO_RELEASES_URL={}/damaged; {}", self.url(), self.pasted(flags))
    }

    /// The command that only installs the executable.
    pub(super) fn install_only(&self) -> String {
        format!("curl -fsSL {}/install.sh | sh", self.url())
    }
}
