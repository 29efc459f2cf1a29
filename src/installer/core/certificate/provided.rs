//! Checks certificates that the user provides, and gives the command that fixes each fault. Pure.

use jiff::Timestamp;

use super::decide::{Reason, provided_faults};
use super::issue::LiveSecrets;
use super::live::{Layout, LiveCertificate};
use super::{CertificateSpec, Role, Usage};

/// Something that is wrong with a Secret that the user provides.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SecretFault {
    /// `namespace/name` of the Secret.
    pub secret: String,
    /// What is wrong with it.
    pub why: String,
    /// The command that fixes it.
    pub hint: String,
    /// Whether the fault makes the Secret unusable.
    pub fatal: bool,
}

impl SecretFault {
    /// The Secret and its fault, without the hint.
    pub fn message(&self) -> String {
        format!("Secret \"{}\": {}", self.secret, self.why)
    }
}

/// All faults, in the order of the declarations. The authority is not checked: its owner keeps it.
pub fn provided(specs: &[CertificateSpec], live: &LiveSecrets, layout: Layout, now: Timestamp) -> Vec<SecretFault> {
    specs.iter().filter(|spec| !spec.is_authority()).flat_map(|spec| gaps(spec, live, layout, now)).collect()
}

/// Finds Secrets that another tool made although the installation makes its own certificates. Pods
/// would not find their keys, which have other names.
pub fn misplaced(specs: &[CertificateSpec], live: &LiveSecrets) -> Vec<SecretFault> {
    let leaves = specs.iter().filter(|spec| !spec.is_authority());
    let other = |spec: &&CertificateSpec| {
        let secret = live.get(&(spec.namespace.clone(), spec.secret.clone()));
        let read = secret.and_then(|secret| LiveCertificate::read_leaf(&secret.data).ok());
        read.is_some_and(|live| live.layout == Layout::Tls)
    };
    let gap = |spec: &CertificateSpec| SecretFault {
        secret: spec.secret_path(),
        why: "has cert-manager's key names, but certs.mode=self uses other names".into(),
        hint: "keep using the existing Secret with:\n  --set certs.mode=provided --set certs.layout=tls".into(),
        fatal: true,
    };
    leaves.filter(other).map(gap).collect()
}

fn gaps(spec: &CertificateSpec, live: &LiveSecrets, layout: Layout, now: Timestamp) -> Vec<SecretFault> {
    let gap = |why: &str, fatal: bool| SecretFault {
        secret: spec.secret_path(),
        why: why.into(),
        hint: format!("create it with:\n{}", commands(spec, layout)),
        fatal: fatal && !spec.optional,
    };
    let Some(secret) = live.get(&(spec.namespace.clone(), spec.secret.clone())) else {
        return if spec.optional { Vec::new() } else { vec![gap("is missing", true)] };
    };
    match LiveCertificate::read_leaf(&secret.data) {
        Err(why) => vec![gap(&why.to_string(), true)],
        Ok(live) if live.layout != layout => {
            let ([ca, cert, key], other) = (layout.leaf_keys(), live.layout);
            let (found, value) = match other {
                Layout::Tls => ("of cert-manager", "tls"),
                Layout::Pem => ("in the usual form", "pem"),
            };
            let why = format!("has keys {found} (certs.layout={value}); expected \"{ca}\", \"{cert}\" and \"{key}\"");
            vec![gap(&why, true)]
        }
        Ok(live) => {
            let fatal = |why: &Reason| {
                matches!(
                    why,
                    Reason::KeyUnreadable
                        | Reason::KeyDiffers
                        | Reason::KeyAbsent
                        | Reason::Expired(_)
                        | Reason::UsageMissing(_)
                )
            };
            provided_faults(spec, &live, now).iter().map(|why| gap(&why.to_string(), fatal(why))).collect()
        }
    }
}

/// The commands that make a certificate's Secret, except for the authority's signature.
fn commands(spec: &CertificateSpec, layout: Layout) -> String {
    let [ca, cert, key] = layout.leaf_keys();
    let dns = spec.dns_names.iter().map(|name| format!("DNS:{name}"));
    let ips = spec.ip_addresses.iter().map(|ip| format!("IP:{ip}"));
    let uris = spec.uris.iter().map(|uri| format!("URI:{uri}"));
    let names: Vec<String> = dns.chain(ips).chain(uris).collect();
    let usages = match &spec.role {
        Role::Authority => Vec::new(),
        Role::Leaf { usages, .. } => usages.iter().map(usage).collect(),
    };
    let (namespace, secret) = (&spec.namespace, &spec.secret);
    format!(
        "  openssl req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout {key} -subj '/CN={}' \
         -addext 'extendedKeyUsage={}' -addext 'subjectAltName={}' -out request.csr\n  \
         # have request.csr signed by your authority, as {cert}; its own certificate is {ca}\n  \
         kubectl create namespace {namespace} --dry-run=client --output=yaml | kubectl apply --server-side --filename=-\n  \
         kubectl --namespace {namespace} create secret generic {secret} --from-file={ca} --from-file={cert} \
         --from-file={key} --dry-run=client --output=yaml | kubectl apply --server-side --force-conflicts --filename=-",
        spec.common_name,
        usages.join(","),
        names.join(","),
    )
}

fn usage(usage: &Usage) -> &'static str {
    match usage {
        Usage::ServerAuth => "serverAuth",
        Usage::ClientAuth => "clientAuth",
    }
}
