//! `--daemon-certs`: one certificate of another authority for all daemons, so that its clients keep theirs.

use std::path::{Path, PathBuf};

use bko_core::certificate::{Authority, Decision, LiveCertificate, Reason, SecretData, Usage, decide_leaf};
use jiff::Timestamp;

use super::{Certificates, CertificatesError, leaf, read, write};

impl Certificates {
    /// Daemons show the certificate in this folder, and accept clients of its `ca.pem` beside the farm's own.
    ///
    /// # Errors
    /// See [`CertificatesError`].
    pub(crate) fn with_provided(self, provided: Option<PathBuf>) -> Result<Self, CertificatesError> {
        let Some(folder) = provided else { return Ok(self) };
        for fault in self.load(&folder)?.1 {
            tracing::warn!("the daemons' certificate in \"{}\": {fault}", folder.display());
        }
        let certificates = Self { provided: Some(folder), ..self };
        certificates.trust_provided()?;
        Ok(certificates)
    }

    /// Lets the farm's own clients believe the daemons.
    pub(super) fn trust_provided(&self) -> Result<(), CertificatesError> {
        let Some(provided) = &self.provided else { return Ok(()) };
        let (mut data, _) = self.load(provided)?;
        data.remove("cert.pem");
        data.remove("key.pem");
        update(&self.layout.certificate("client"), &data)
    }

    /// Copies the files to a daemon's folder. Returns what tells whether a running daemon has them.
    pub(super) fn hand_out(&self, provided: &Path, folder: &Path) -> Result<Vec<u8>, CertificatesError> {
        let (data, _) = self.load(provided)?;
        update(folder, &data)?;
        Ok(["cert.pem", "ca.pem"].map(|name| data.get(name).unwrap_or_default()).concat())
    }

    /// A daemon's files, with both authorities, and the faults that keep no client away.
    fn load(&self, folder: &Path) -> Result<(SecretData, Vec<Reason>), CertificatesError> {
        let (mut data, domain) = (read(folder)?, self.domain.clone().unwrap_or_default());
        // It often lies beside the others, and no daemon may have it.
        data.remove("ca-key.pem");
        let faults = faults(&data, &domain, Timestamp::now());
        let faults = faults.map_err(|why| CertificatesError::Provided { folder: folder.to_owned(), domain, why })?;
        let own = read(&self.layout.certificate("ca"))?;
        let [own, other] = [&own, &data].map(|data| data.get("ca.pem").unwrap_or_default().trim_ascii_end());
        let both = [own, b"\n", other, b"\n"].concat();
        data.insert("ca.pem", both);
        Ok((data, faults))
    }
}

/// Writes the files, unless the folder has them.
fn update(folder: &Path, data: &SecretData) -> Result<(), CertificatesError> {
    let live = read(folder)?;
    if data.keys().all(|name| live.get(name) == data.get(name)) { Ok(()) } else { write(folder, data) }
}

fn faults(data: &SecretData, domain: &str, now: Timestamp) -> Result<Vec<Reason>, String> {
    if let Some(name) = ["ca.pem", "cert.pem", "key.pem"].into_iter().find(|name| data.get(name).is_none()) {
        return Err(format!("\"{name}\" is missing"));
    }
    let spec = leaf("daemons", "buildkitd", Usage::ServerAuth, vec![format!("*.{domain}")]);
    let faults = match decide_leaf(&spec, Some(&LiveCertificate::read_leaf(data)), Authority::NotHeld, now) {
        Decision::Provided(faults) => faults,
        Decision::Blocked(why) | Decision::Issue(why) | Decision::Renew(why) => vec![why],
        Decision::Keep => vec![],
    };
    // A chain may lead to the authority, and a certificate that names no usage has all.
    let is_minor = |why: &Reason| matches!(why, Reason::Expiring(_) | Reason::OtherAuthority | Reason::UsageMissing(_));
    match faults.iter().find(|why| !is_minor(why)) {
        Some(why) => Err(why.to_string()),
        None => Ok(faults),
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::net::Ipv4Addr;

    use bko_farm_core::key::ProjectKey;

    use super::super::DAY;
    use super::*;
    use crate::layout::Layout;

    const ADDRESS: Ipv4Addr = Ipv4Addr::new(127, 1, 2, 3);

    /// A farm's certificates, and those of somebody else for `*.bko.local` in the folder `theirs`.
    fn farm(root: &Path, domain: &str) -> Certificates {
        let other = Certificates::open(Layout::new(root.join("other")).unwrap(), None).unwrap();
        let wildcard = leaf("daemons", "buildkitd", Usage::ServerAuth, vec!["*.bko.local".to_owned()]);
        other.make(wildcard, &root.join("theirs")).unwrap();
        fs::copy(root.join("other/certs/ca/ca-key.pem"), root.join("theirs/ca-key.pem")).unwrap();
        Certificates::open(Layout::new(root.join("ours")).unwrap(), Some(domain.to_owned())).unwrap()
    }

    #[test]
    fn daemons_show_the_provided_certificate_and_trust_its_authority_as_long_as_it_is_named() {
        let folder = tempfile::tempdir().unwrap();
        let (root, key) = (folder.path(), "p41bd34a2227aca39".parse::<ProjectKey>().unwrap());
        let live = |path: &str| LiveCertificate::read_leaf(&read(&root.join(path)).unwrap()).unwrap();
        let daemon = "ours/daemons/p41bd34a2227aca39/certs";
        let own = farm(root, "bko.local");
        let (ours, theirs) = (live("ours/certs/client").trusted, live("theirs").trusted);
        let before = own.daemon(&key, ADDRESS).unwrap();

        let provided = own.clone().with_provided(Some(root.join("theirs"))).unwrap();
        assert_ne!(provided.daemon(&key, ADDRESS).unwrap(), before, "a running daemon is outdated");
        provided.renew().unwrap();
        let both = [ours.clone(), theirs].concat();
        assert_eq!((live(daemon).der, live(daemon).trusted), (live("theirs").der, both.clone()));
        assert_eq!(live("ours/certs/client").trusted, both);
        assert!(!root.join(daemon).join("ca-key.pem").exists());

        own.daemon(&key, ADDRESS).unwrap();
        assert!(live(daemon).is_signed_by(&ours[0]) && live(daemon).trusted == ours);
    }

    #[test]
    fn a_certificate_that_no_client_would_accept_is_refused() {
        let folder = tempfile::tempdir().unwrap();
        let theirs = folder.path().join("theirs");
        let error = farm(folder.path(), "example.org").with_provided(Some(theirs.clone())).unwrap_err();
        assert!(error.to_string().contains("*.example.org") && error.hint().unwrap().contains("key.pem"), "{error}");

        let (mut data, now) = (read(&theirs).unwrap(), Timestamp::now());
        assert_eq!(faults(&data, "bko.local", now), Ok(vec![]));
        assert!(matches!(faults(&data, "bko.local", now + 350 * DAY).unwrap()[..], [Reason::Expiring(_)]));
        assert!(faults(&data, "bko.local", now + 366 * DAY).is_err());
        data.insert("key.pem", data.get("ca-key.pem").unwrap().to_vec());
        assert_eq!(faults(&data, "bko.local", now), Err(Reason::KeyDiffers.to_string()));
        data.remove("ca.pem");
        assert_eq!(faults(&data, "bko.local", now), Err("\"ca.pem\" is missing".to_owned()));
    }
}
