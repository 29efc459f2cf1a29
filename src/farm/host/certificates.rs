//! The farm's certificates in the state folder: an authority, the shared client
//! certificate, and one for each daemon. What to make, and when to renew, is
//! decided by [`bko_core::certificate`], as in a cluster.
#![expect(clippy::disallowed_methods, reason = "shell: reads and writes certificates")]

mod clients;
mod provided;

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::net::{IpAddr, Ipv4Addr};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bko_core::certificate::derived::DeriveError;
use bko_core::certificate::issue::{IssueError, LiveSecrets, materialise};
use bko_core::certificate::{CertificateSpec, Decision, LiveCertificate, LiveSecret, SecretData, Usage};
use bko_farm_core::certificates::{authority, leaf};
use bko_farm_core::key::ProjectKey;
use jiff::Timestamp;

use super::files;
use super::layout::Layout;
pub(super) use clients::{CLIENTS, accepted_folder};

/// Why certificates cannot be read or made.
#[derive(Debug, thiserror::Error)]
pub enum CertificatesError {
    /// A file cannot be read or written.
    #[error("certificate file \"{}\"", .0.display())]
    File(PathBuf, #[source] io::Error),
    /// Certificates are in use whose authority is not there: another would break all clients.
    #[error("the farm's CA in \"{}\" cannot be used: {why}", folder.display())]
    Authority {
        /// Its folder.
        folder: PathBuf,
        /// The reason.
        why: String,
    },
    /// No client would accept the certificate that the user provides.
    #[error("the daemons' certificate in \"{}\" cannot be used: {why}", folder.display())]
    Provided {
        /// Its folder.
        folder: PathBuf,
        /// The domain that it must cover.
        domain: String,
        /// The reason.
        why: String,
    },
    /// A certificate cannot be made.
    #[error(transparent)]
    Issue(#[from] IssueError),
    /// The CA of a daemon's clients, or a certificate of it, cannot be made.
    #[error(transparent)]
    Derive(#[from] DeriveError),
}

impl CertificatesError {
    /// How to mend it, where there is a way.
    pub fn hint(&self) -> Option<String> {
        if let Self::Provided { domain, .. } = self {
            return Some(format!("put cert.pem and key.pem for \"*.{domain}\" there, and the clients' CA as ca.pem"));
        }
        let Self::Authority { folder, .. } = self else { return None };
        let all = folder.parent().unwrap_or(folder).display();
        Some(format!(
            "restore the file from a backup; or move \"{all}\" away: all certificates are then recreated, and \
                 clients need new ones"
        ))
    }
}

const DAY: Duration = Duration::from_secs(86_400);

/// The certificates of one farm.
#[derive(Clone, Debug)]
pub struct Certificates {
    layout: Layout,
    /// The domain under which daemons are reached, besides their addresses.
    domain: Option<String>,
    /// Names of the routing API over TLS.
    api: Vec<String>,
    /// The folder with the certificate of all daemons, if the user provides one.
    provided: Option<PathBuf>,
}

impl Certificates {
    /// Makes what is missing of the authority and the clients' certificate.
    ///
    /// # Errors
    /// See [`CertificatesError`].
    pub fn open(layout: Layout, domain: Option<String>) -> Result<Self, CertificatesError> {
        let api = domain.iter().map(|domain| format!("api.{domain}")).collect();
        let certificates = Self { layout, domain, api, provided: None };
        certificates.client()?;
        Ok(certificates)
    }

    fn client(&self) -> Result<(), CertificatesError> {
        self.make(client(), &self.layout.certificate("client")).map(drop)
    }

    /// Renews the certificates of clients and of the routing API, if due. Keepers renew those of their daemons.
    ///
    /// # Errors
    /// See [`CertificatesError`].
    pub fn renew(&self) -> Result<(), CertificatesError> {
        self.client()?;
        self.api()?;
        self.trust_provided()
    }

    /// Makes or renews the certificate of a daemon, if need be. Returns it.
    ///
    /// # Errors
    /// See [`CertificatesError`].
    pub fn daemon(&self, key: &ProjectKey, address: Ipv4Addr) -> Result<Vec<u8>, CertificatesError> {
        let folder = self.layout.daemon(key.as_str()).join("certs");
        if let Some(provided) = &self.provided {
            return self.hand_out(provided, &folder);
        }
        let names = self.domain.iter().map(|domain| format!("{}.{domain}", key.daemon())).collect();
        let mut spec = leaf(&key.daemon(), "buildkitd", Usage::ServerAuth, names);
        spec.ip_addresses = vec![IpAddr::V4(address)];
        self.make(spec, &folder)
    }

    /// Makes or renews the certificate of the routing API, for those who reach it through the gateway.
    /// `None` without a domain.
    ///
    /// # Errors
    /// See [`CertificatesError`].
    pub fn api(&self) -> Result<Option<PathBuf>, CertificatesError> {
        if self.api.is_empty() {
            return Ok(None);
        }
        let folder = self.layout.certificate("api");
        self.make(leaf("api", "buildkit-operator API", Usage::ServerAuth, self.api.clone()), &folder)?;
        Ok(Some(folder))
    }

    /// When those end that clients depend on. One that is not there is left out.
    pub(super) fn ends(&self) -> Vec<(&'static str, Timestamp)> {
        let data = |name| read(&self.layout.certificate(name)).ok();
        let leaf = |name| Some((name, LiveCertificate::read_leaf(&data(name)?).ok()?.not_after));
        let authority = data("ca").and_then(|data| LiveCertificate::read_authority(&data).ok());
        [authority.map(|live| ("authority", live.not_after)), leaf("client"), leaf("api")]
            .into_iter()
            .flatten()
            .collect()
    }

    /// Whether the authority is there, once clients have certificates of it.
    fn check_authority(&self, ca: &Path) -> Result<(), CertificatesError> {
        if read(&self.layout.certificate("client"))?.get("cert.pem").is_none() {
            return Ok(());
        }
        let data = read(ca)?;
        let missing = ["ca.pem", "ca-key.pem"].into_iter().find(|name| data.get(name).is_none());
        let why = match (missing, LiveCertificate::read_authority(&data)) {
            (Some(name), _) => format!("\"{name}\" is missing"),
            (None, Err(why)) => why.to_string(),
            (None, Ok(_)) => return Ok(()),
        };
        Err(CertificatesError::Authority { folder: ca.to_owned(), why })
    }

    /// Makes one certificate, and the authority before it, where that is due.
    fn make(&self, spec: CertificateSpec, folder: &Path) -> Result<Vec<u8>, CertificatesError> {
        let authority = authority();
        let ca = self.layout.certificate("ca");
        self.check_authority(&ca)?;
        let mut live = LiveSecrets::new();
        for (spec, folder) in [(&authority, ca.as_path()), (&spec, folder)] {
            let data = read(folder)?;
            if data.keys().next().is_some() {
                live.insert(
                    (spec.namespace.clone(), spec.secret.clone()),
                    LiveSecret { data, ..LiveSecret::default() },
                );
            }
        }
        // The authority first: what it signed must never be there without it.
        let mut certificate = Vec::new();
        for outcome in materialise(&[authority, spec], &live, Timestamp::now())? {
            let folder = if outcome.spec.is_authority() { ca.as_path() } else { folder };
            let Some(data) = &outcome.data else { continue };
            if outcome.decision != Decision::Keep {
                write(folder, data)?;
            }
            certificate = data.get("cert.pem").unwrap_or_default().to_vec();
        }
        Ok(certificate)
    }
}

fn client() -> CertificateSpec {
    leaf("client", "client", Usage::ClientAuth, vec!["client".to_owned()])
}

const FILES: [&str; 4] = ["ca.pem", "ca-key.pem", "cert.pem", "key.pem"];

/// The files of one certificate, as far as they are there.
///
/// # Errors
/// One cannot be read.
pub fn read(folder: &Path) -> Result<SecretData, CertificatesError> {
    let mut data = SecretData::default();
    for name in FILES {
        let path = folder.join(name);
        match fs::read(&path) {
            Ok(content) => data.insert(name, content),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(CertificatesError::File(path, error)),
        }
    }
    Ok(data)
}

/// Keys before certificates: one without the other is made anew, but a key must
/// never be newer than a certificate that is in use.
fn write(folder: &Path, data: &SecretData) -> Result<(), CertificatesError> {
    files::make_private_folder(folder).map_err(|error| CertificatesError::File(folder.to_owned(), error))?;
    for name in data.keys() {
        let path = folder.join(name);
        replace(&path, data.get(name).unwrap_or_default()).map_err(|error| CertificatesError::File(path, error))?;
    }
    Ok(())
}

/// Writes a file that only its owner reads, whole or not at all.
pub(super) fn replace(path: &Path, content: &[u8]) -> io::Result<()> {
    let temporary = path.with_extension("tmp");
    // Remove the leftover of an interrupted run. Creating the file anew never follows a link.
    files::or_absent(fs::remove_file(&temporary))?;
    let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&temporary)?;
    file.write_all(content)?;
    file.sync_all()?;
    fs::rename(&temporary, path)?;
    path.parent().map_or(Ok(()), |folder| File::open(folder)?.sync_all())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn half_an_authority_is_refused_while_clients_trust_the_whole() {
        let folder = tempfile::tempdir().unwrap();
        let layout = Layout::new(folder.path().to_owned()).unwrap();
        let key: ProjectKey = "p41bd34a2227aca39".parse().unwrap();
        for name in ["ca.pem", "ca-key.pem"] {
            let certificates = Certificates::open(layout.clone(), None).unwrap();
            let path = layout.certificate("ca").join(name);
            let content = fs::read(&path).unwrap();
            fs::remove_file(&path).unwrap();
            let error = Certificates::open(layout.clone(), None).unwrap_err();
            assert!(error.to_string().contains(&format!("\"{name}\" is missing")), "{error}");
            assert!(error.hint().unwrap().contains("from a backup"));
            // Nor is another made behind the clients' back.
            assert!(certificates.daemon(&key, Ipv4Addr::new(127, 1, 2, 3)).is_err() && !path.exists());
            fs::write(&path, content).unwrap();
        }
        fs::write(layout.certificate("ca").join("ca.pem"), "no PEM").unwrap();
        assert!(matches!(Certificates::open(layout.clone(), None), Err(CertificatesError::Authority { .. })));
        // An authority that no client trusts yet is simply made again.
        fs::remove_dir_all(layout.certificate("client")).unwrap();
        Certificates::open(layout.clone(), None).unwrap();
        Certificates::open(layout, None).unwrap();
    }

    #[test]
    fn certificates_are_made_once_and_cover_where_a_daemon_is_reached() {
        let folder = tempfile::tempdir().unwrap();
        let layout = Layout::new(folder.path().to_owned()).unwrap();
        let key: ProjectKey = "p41bd34a2227aca39".parse().unwrap();
        let address = Ipv4Addr::new(127, 1, 2, 3);
        let certificates = Certificates::open(layout.clone(), None).unwrap();
        let first = certificates.daemon(&key, address).unwrap();
        let ca = fs::read(layout.certificate("ca").join("ca.pem")).unwrap();
        let again = Certificates::open(layout.clone(), None).unwrap();
        assert_eq!(again.daemon(&key, address).unwrap(), first);
        assert_eq!(fs::read(layout.certificate("ca").join("ca.pem")).unwrap(), ca);
        let live = LiveCertificate::read_leaf(&read(&layout.daemon(key.as_str()).join("certs")).unwrap()).unwrap();
        assert!(live.ip_addresses.contains(&IpAddr::V4(address)));
        assert!(live.is_signed_by(&live.trusted[0]));
        // A domain that comes later is taken up.
        let named = Certificates::open(layout.clone(), Some("builds.example.org".into())).unwrap();
        assert_ne!(named.daemon(&key, address).unwrap(), first);
        let live = LiveCertificate::read_leaf(&read(&layout.daemon(key.as_str()).join("certs")).unwrap()).unwrap();
        assert!(live.covers("buildkitd-p41bd34a2227aca39.builds.example.org"));
        assert!(named.api().unwrap().is_some() && again.api().unwrap().is_none());
        let mode = std::os::unix::fs::PermissionsExt::mode(
            &fs::metadata(layout.certificate("client").join("key.pem")).unwrap().permissions(),
        );
        assert_eq!(mode & 0o777, 0o600);
    }
}
