//! Newtypes at the borders: names that the rest of the program may trust.
//!
//! In: text. Out: validated names. IO: none.

use crate::dns;

/// Name of an installation, in labels and in the names of its shared objects. Existing installations have it.
pub const INSTALLATION: &str = "buildkit-operator";

/// Provisioners whose volumes are folders of the node's disk.
pub const FOLDER_PROVISIONERS: [&str; 5] = [
    "rancher.io/local-path",
    "microk8s.io/hostpath",
    "k8s.io/minikube-hostpath",
    "docker.io/hostpath",
    "openebs.io/local",
];

/// The ConfigMap that declares the Secrets of an installation.
pub const DECLARATIONS: &str = "buildkit-operator-secrets";

/// Field manager of the controller of an installation that was adopted.
pub const PREDECESSOR_MANAGER: &str = "buildd";

/// Field manager of everything the installer applies.
pub const INSTALLER_MANAGER: &str = "bko-install";

/// Field manager of what backups and restores write.
pub const BACKUP_MANAGER: &str = "bko-backup";

/// The annotation with which a restore of single projects keeps their controllers away from an object.
pub const RESTORING: &str = "bko-install/restoring";

/// The pod that tries whether a node can pull our image, and its pull Secret.
pub const IMAGE_TRIAL: &str = "bko-install-image-trial";

/// Field manager of everything the controller applies; never shared.
pub const CONTROLLER_MANAGER: &str = "bko-controller";

/// The label on every object of ours that names its component.
pub const COMPONENT_LABEL: &str = "bko-install/component";

/// Default namespace of the control plane.
pub const OPERATOR_NAMESPACE: &str = INSTALLATION;

/// Why a string is no DNS name.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
pub enum ParseDnsName {
    /// Not a label: a namespace, for example.
    #[error(
        "\"{0}\" is not a DNS label: expected 1 to 63 of a-z, 0-9 and -, starting and ending with a letter or digit"
    )]
    Label(String),
    /// Not the name of an object.
    #[error(
        "\"{0}\" is not a valid Kubernetes name: expected a-z, 0-9, - and ., starting and ending with a letter or \
         digit"
    )]
    Object(String),
    /// Not labels with dots between them.
    #[error(
        "\"{0}\" is not a domain: expected DNS labels of a-z, 0-9 and - with dots between them, such as \
             ci.example.org"
    )]
    Domain(String),
}

/// A DNS-1123 label, such as the name of a namespace.
///
/// # Errors
/// [`ParseDnsName::Label`].
pub fn dns_label(s: &str) -> Result<String, ParseDnsName> {
    if dns::is_label(s) { Ok(s.to_owned()) } else { Err(ParseDnsName::Label(s.to_owned())) }
}

/// The name of an object such as a Secret: DNS-1123 labels with dots between them.
///
/// # Errors
/// [`ParseDnsName::Object`].
pub fn object_name(s: &str) -> Result<String, ParseDnsName> {
    if dns::is_name(s) { Ok(s.to_owned()) } else { Err(ParseDnsName::Object(s.to_owned())) }
}

/// A domain, lower-cased, without the dot at its end; or nothing.
///
/// # Errors
/// [`ParseDnsName::Domain`].
pub fn domain_or_nothing(s: &str) -> Result<String, ParseDnsName> {
    let domain = s.trim().to_ascii_lowercase();
    let domain = domain.strip_suffix('.').unwrap_or(&domain);
    if domain.is_empty() || dns::is_name(domain) {
        Ok(domain.to_owned())
    } else {
        Err(ParseDnsName::Domain(s.to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn impossible_names_are_refused() {
        for good in ["buildkit-builds", "a", "0"] {
            assert_eq!(dns_label(good).as_deref(), Ok(good));
        }
        for bad in ["", "Bad_NS", "-a", "a-", "a.b", &"a".repeat(64)] {
            assert!(dns_label(bad).is_err(), "{bad:?}");
        }
        assert_eq!(object_name("a-b.c").as_deref(), Ok("a-b.c"));
        for bad in ["", "a/b", "A", "a..b", "../a", "a b", &"a.".repeat(127)] {
            assert!(object_name(bad).is_err(), "{bad:?}");
        }
        assert_eq!(domain_or_nothing(" Builds.Example.ORG. ").as_deref(), Ok("builds.example.org"));
        assert_eq!(domain_or_nothing("").as_deref(), Ok(""));
        for bad in ["bad host!", "a..b", "*.example.org", ".org"] {
            assert!(domain_or_nothing(bad).is_err(), "{bad:?}");
        }
    }
}
