//! Which clients a daemon accepts: those of its own CA, which is derived from the key of the farm's CA. With
//! `--data-path shared` it also accepts those of the farm's CA.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use bko_core::certificate::LiveCertificate;
use bko_core::certificate::derived::{ClientPair, Seed};
use bko_farm_core::config::DataPath;
use bko_farm_core::key::ProjectKey;
use jiff::Timestamp;

use super::{Certificates, CertificatesError, DAY, read, replace, write};
use crate::layout::Layout;

/// The file with the CAs of a daemon's clients. It is written only when the daemon starts, so it says what a running
/// daemon accepts.
pub(crate) const CLIENTS: &str = "clients.pem";

impl Certificates {
    /// The CAs whose clients a daemon accepts if it starts now. Its own certificate must have been made.
    pub(crate) fn client_authorities(&self, key: &ProjectKey, path: DataPath) -> Result<Vec<u8>, CertificatesError> {
        let mut authorities = self.seed()?.authority(key.as_str())?.into_bytes();
        if path == DataPath::Shared {
            authorities.extend(read(&folder(&self.layout, key.as_str()))?.get("ca.pem").unwrap_or_default());
        }
        Ok(authorities)
    }

    /// Gives them to a daemon that is about to start.
    pub(crate) fn accept(&self, key: &ProjectKey, authorities: &[u8]) -> Result<(), CertificatesError> {
        let file = folder(&self.layout, key.as_str()).join(CLIENTS);
        replace(&file, authorities).map_err(|error| CertificatesError::File(file, error))
    }

    /// A client certificate for one build; `None` if the running daemon accepts the shared one.
    pub(crate) fn pair(&self, key: &ProjectKey, lifetime: Duration) -> Result<Option<ClientPair>, CertificatesError> {
        let (seed, file) = (self.seed()?, folder(&self.layout, key.as_str()).join(CLIENTS));
        let accepted = match fs::read(&file) {
            // An earlier version has started this daemon.
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
            accepted => accepted.map_err(|error| CertificatesError::File(file, error))?,
        };
        let is_confined = accepted == seed.authority(key.as_str())?.as_bytes();
        Ok(is_confined.then(|| seed.client(key.as_str(), Timestamp::now(), lifetime)).transpose()?)
    }

    /// Makes or renews the client certificate with which this host reaches one daemon without a route.
    pub(crate) fn own_client(&self, key: &ProjectKey) -> Result<(), CertificatesError> {
        let (seed, now) = (self.seed()?, Timestamp::now());
        let folder = self.layout.daemon_client(key.as_str());
        let trusted = read(&self.layout.certificate("client"))?.remove("ca.pem").unwrap_or_default();
        let mut data = read(&folder)?;
        let has_trusted = data.get("ca.pem") == Some(trusted.as_slice());
        data.insert("ca.pem", seed.authority(key.as_str())?);
        let is_valid = |live: LiveCertificate| {
            live.not_before <= now && live.days_left(now) > 30 && live.trusted.iter().any(|ca| live.is_signed_by(ca))
        };
        if has_trusted && LiveCertificate::read_leaf(&data).is_ok_and(is_valid) {
            return Ok(());
        }
        let pair = seed.client(key.as_str(), now, 365 * DAY)?;
        let files = [("ca.pem", trusted), ("cert.pem", pair.cert.into_bytes()), ("key.pem", pair.key.into_bytes())];
        write(&folder, &files.into_iter().collect())
    }

    fn seed(&self) -> Result<Seed, CertificatesError> {
        let folder = self.layout.certificate("ca");
        let seed = Seed::all(&read(&folder)?).into_iter().next();
        seed.ok_or_else(|| CertificatesError::Authority { folder, why: "\"ca-key.pem\" is missing".to_owned() })
    }
}

fn folder(layout: &Layout, key: &str) -> PathBuf {
    layout.daemon(key).join("certs")
}

/// The folder with a client certificate that a running daemon accepts, even if an earlier version has started it.
pub(crate) fn accepted_folder(layout: &Layout, key: &str) -> PathBuf {
    let is_ours = folder(layout, key).join(CLIENTS).exists();
    if is_ours { layout.daemon_client(key) } else { layout.certificate("client") }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use bko_core::certificate::SecretData;

    use super::*;

    #[test]
    fn a_daemon_accepts_only_its_own_clients_unless_it_was_started_as_shared() {
        let root = tempfile::tempdir().unwrap();
        let layout = Layout::new(root.path().to_owned()).unwrap();
        let certificates = Certificates::open(layout.clone(), None).unwrap();
        let [shop, fork] = ["p41bd34a2227aca39", "forkp41bd34a2227aca39"].map(|key| key.parse::<ProjectKey>().unwrap());
        let start = |key: &ProjectKey, path| {
            certificates.daemon(key, Ipv4Addr::LOCALHOST).unwrap();
            certificates.own_client(key).unwrap();
            certificates.accept(key, &certificates.client_authorities(key, path).unwrap()).unwrap();
        };
        let accepts = |key: &ProjectKey, client: &SecretData| {
            let mut data = client.clone();
            data.insert("ca.pem", fs::read(folder(&layout, key.as_str()).join(CLIENTS)).unwrap());
            let live = LiveCertificate::read_leaf(&data).unwrap();
            live.trusted.iter().any(|ca| live.is_signed_by(ca))
        };
        assert!(certificates.pair(&shop, DAY).unwrap().is_none(), "a daemon of an earlier version has no such file");
        let shared = read(&accepted_folder(&layout, shop.as_str())).unwrap();

        start(&shop, DataPath::Project);
        start(&fork, DataPath::Project);
        let pair = certificates.pair(&shop, DAY).unwrap().unwrap();
        let routed: SecretData = [("cert.pem", pair.cert), ("key.pem", pair.key)].into_iter().collect();
        let own = read(&accepted_folder(&layout, shop.as_str())).unwrap();
        assert_eq!([&routed, &own, &shared].map(|client| accepts(&shop, client)), [true, true, false]);
        assert_eq!([&routed, &own, &shared].map(|client| accepts(&fork, client)), [false; 3]);

        start(&shop, DataPath::Shared);
        assert!(accepts(&shop, &shared) && accepts(&shop, &own) && certificates.pair(&shop, DAY).unwrap().is_none());
        assert_eq!(read(&layout.daemon_client(shop.as_str())).unwrap(), own, "it is made once");
    }
}
