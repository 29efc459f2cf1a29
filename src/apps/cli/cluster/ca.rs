//! `cluster ca`. Shell.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bko_apps_core::api::Issuer;
use bko_apps_core::config::NAMESPACE;
use bko_apps_core::edge::{self, AUTHORITY_SECRET};
use bko_base::error::not_ready;
use bko_base::printable;
use bko_core::certificate::{LiveCertificate, LiveSecret, SecretData};
use bko_engine::cli::{Global, Output, OutputArgs, block_on, connect, report};
use clap::Args;
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::Api;
use serde_json::json;
use sha2::{Digest as _, Sha256};

use crate::ops::{Outcome, POLL_INTERVAL, ask, failed, instant, settings};

const CERTIFICATE: &str = "tls.crt";
/// An installation may end before the controller leads, which takes longest when it waits for another's Lease.
const TIMEOUT: Duration = Duration::from_secs(20);

const TRUST: &str = r#"Whoever can read this authority's key in the cluster can pose as any site to a program that trusts it.
Trust it only if you trust the cluster's administrators that far, and remove it when the cluster is gone.

Save it with `bko-install cluster ca > bko-ca.crt`. Then:

  Debian, Ubuntu   sudo cp bko-ca.crt /usr/local/share/ca-certificates/ && sudo update-ca-certificates
  Fedora           sudo cp bko-ca.crt /etc/pki/ca-trust/source/anchors/ && sudo update-ca-trust
  macOS            sudo security add-trusted-cert -d -k /Library/Keychains/System.keychain bko-ca.crt
  Windows, WSL     certutil.exe -user -addstore Root bko-ca.crt
  Chrome on Linux  certutil -d sql:$HOME/.local/share/pki/nssdb -A -t C,, -n bko-ca -i bko-ca.crt
                   (with $HOME/.pki/nssdb instead, if that folder exists)
  Firefox          Settings, Privacy & Security, View Certificates, Authorities, Import
  curl             curl --cacert bko-ca.crt URL
  Node             export NODE_EXTRA_CA_CERTS="$PWD/bko-ca.crt"

Start the browser again afterwards."#;

#[derive(Args)]
pub(crate) struct CaArgs {
    #[command(flatten)]
    output: OutputArgs,
}

pub(super) fn run(args: &CaArgs, global: &Global) -> Outcome {
    let (LiveCertificate { der, trusted, subject, not_after, .. }, issuer) = block_on(read(global))?;
    // It is written anew, so a key that somebody has put beside the certificates is never printed.
    let certificate = String::from_iter(trusted.iter().map(|der| pem(der)));
    let fingerprint = Vec::from_iter(Sha256::digest(&der).iter().map(|byte| format!("{byte:02X}"))).join(":");
    if args.output.output == Output::Json {
        let json =
            json!({"certificate": certificate, "subject": subject, "sha256": fingerprint, "notAfter": not_after});
        return report::print(&printable::json(&json.to_string()));
    }
    report::print(&certificate)?;
    let subject = printable::line(&subject, 200);
    let scope = issuer.and_then(scope).unwrap_or_default();
    let details = format!("Subject  {subject}\nExpires  {not_after}\nSHA-256  {fingerprint}\n\n{scope}{TRUST}");
    report::message(global, &details);
    Ok(())
}

/// What to know before trusting it, where the installation has another issuer.
fn scope(issuer: Issuer) -> Option<String> {
    let name = match issuer {
        Issuer::Platform => return None,
        Issuer::Acme => "ACME",
        Issuer::CertManager => "cert-manager",
    };
    Some(format!(
        "This installation gets its certificates through {name}. This authority signs only hosts that were added\n\
         with `--issuer platform`. If you visit none of those, you need not trust it.\n\n"
    ))
}

/// The authority, and the installation's issuer if its settings can be read.
async fn read(global: &Global) -> Outcome<(LiveCertificate, Option<Issuer>)> {
    let client = connect::connect(global).await?;
    let issuer = settings(client.clone()).await.ok().map(|config| config.edge.issuer);
    let place = format!("Secret \"{NAMESPACE}/{AUTHORITY_SECRET}\"");
    let secrets = Api::<Secret>::namespaced(client.clone(), NAMESPACE);
    let look = async || -> Outcome<_> {
        let secret = ask(format!("read {place}"), secrets.get_opt(AUTHORITY_SECRET)).await?;
        Ok(secret.and_then(|secret| LiveSecret::from(secret).data.remove(CERTIFICATE)).filter(|text| !text.is_empty()))
    };
    let mut text = look().await?;
    if text.is_none() {
        // The empty Secret is installed in every routing mode.
        let maps = Api::<ConfigMap>::namespaced(client, edge::NAMESPACE);
        if ask("look for the edge proxy", maps.get_opt(edge::NAME)).await?.is_none() {
            return Err(failed("this cluster has no edge proxy, so it has no certificate authority").hint(
                "choose another cluster with --context, or enable the app platform's edge proxy: `bko-install \
                     cluster init --set apps.routing.mode=edge`",
            ));
        }
        report::message(global, "waiting for the controller to create the certificate authority");
    }
    let start = instant();
    while text.is_none() && start.elapsed() < TIMEOUT {
        tokio::time::sleep(POLL_INTERVAL).await;
        text = look().await?;
    }
    let Some(text) = text else {
        let error =
            not_ready(format!("the certificate authority has not been created yet: {place} has no \"{CERTIFICATE}\""));
        let hint = "the controller creates it at startup; `bko-install cluster status` shows whether the controller is \
             running";
        return Err(error.hint(hint));
    };
    let hint =
        "put your authority's certificate there in PEM format, or remove both keys to have a new authority created";
    let authority = LiveCertificate::read_authority(&SecretData::from_iter([(CERTIFICATE, text)]));
    Ok((authority.map_err(|why| failed(format!("{place}: {why}")).hint(hint))?, issuer))
}

fn pem(der: &[u8]) -> String {
    let lines = String::from_iter(der.chunks(48).map(|chunk| STANDARD.encode(chunk) + "\n"));
    format!("-----BEGIN CERTIFICATE-----\n{lines}-----END CERTIFICATE-----\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn beside_another_issuer_it_says_which_hosts_it_signs() {
        assert_eq!(scope(Issuer::Platform), None);
        assert!(scope(Issuer::Acme).unwrap().contains("`--issuer platform`"));
    }
}
