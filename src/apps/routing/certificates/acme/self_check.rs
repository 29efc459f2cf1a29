//! The request that the authority would make, made first by us: a failed challenge counts against its limits.
//! IO: DNS, and HTTP or HTTPS to the host.
#![expect(clippy::disallowed_methods, reason = "shell: a token that no cache has seen")]

use std::error::Error;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use bko_base::network::ranges;
use bko_dns::Resolver;
use bko_runtime::http_client::{self, Proxy, USER_AGENT};
use http::StatusCode;
use reqwest::Url;
use reqwest::redirect::Policy;

use crate::failure::{Failure, Reason};

const TIMEOUT: Duration = Duration::from_secs(5);
const LONGEST_ANSWER: usize = 256;

/// Whether a challenge for this host would be answered. The failure quotes nothing that the host has sent, and nothing
/// that differs from one try to the next.
pub(super) async fn run(host: &str, thumbprint: &str, resolvers: &[String]) -> Result<(), Failure> {
    ask(host, thumbprint, resolvers).await.map_err(|error| {
        let why = http_client::causes(&*error).last().map(ToString::to_string).unwrap_or_default();
        let what =
            format!("no certificate was requested, because a test request to http://{host}/ did not reach the edge: {why}");
        let hint = "point the host's DNS and port 80 to the edge; behind a CDN, set edge.cdn in shpyrd.yaml; if only pods \
             cannot reach its public address, set edge.certificates.acme.selfCheck=false";
        Failure::new(Reason::Unreachable, what, hint)
    })
}

async fn ask(host: &str, thumbprint: &str, resolvers: &[String]) -> Result<(), Box<dyn Error + Send + Sync>> {
    let servers = resolvers.iter().map(|text| bko_dns::server(text)).collect::<Result<Vec<_>, _>>()?;
    let found = Resolver::new(&servers)?.resolve(host).await?.addresses;
    // With the port 0, the scheme chooses it.
    let addresses: Vec<_> = found.into_iter().filter(|it| is_routed(*it)).map(|it| SocketAddr::new(it, 0)).collect();
    if addresses.is_empty() {
        return Err("the host has no DNS record".into());
    }
    let mut random = [0; 24];
    getrandom::fill(&mut random)?;
    let token = hex::encode(random);
    let redirects =
        Policy::custom(|step| if is_upgrade(step.previous(), step.url()) { step.follow() } else { step.stop() });
    // As an authority does when a challenge is redirected: the host may have no certificate yet.
    let client = http_client::builder(http_client::tls::any_certificate(), Proxy::FromEnvironment).redirect(redirects);
    let client = client.resolve_to_addrs(host, &addresses).user_agent(USER_AGENT).timeout(TIMEOUT).build()?;
    let request = client.get(format!("http://{host}/.well-known/acme-challenge/{token}"));
    let mut response = request.send().await.map_err(reqwest::Error::without_url)?;
    if response.status() != StatusCode::OK {
        return Err(format!("the response was {}", response.status()).into());
    }
    let body = http_client::read_bounded(&mut response, LONGEST_ANSWER).await.map_err(reqwest::Error::without_url)?;
    let is_ours = body.trim_ascii_end() == format!("{token}.{thumbprint}").as_bytes();
    if is_ours { Ok(()) } else { Err("a different server responded".into()) }
}

/// Whether a redirect is the first, and changes nothing but the scheme, as that of a CDN does.
fn is_upgrade(previous: &[Url], next: &Url) -> bool {
    matches!(previous, [first] if next.as_str() == first.as_str().replacen("http:", "https:", 1))
}

/// A project chooses its DNS, and must not make the controller call a cloud's metadata service.
fn is_routed(address: IpAddr) -> bool {
    !ranges::contain(ranges::METADATA, address) && !address.to_canonical().is_unspecified()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_redirect_to_https_at_the_same_place_is_followed() {
        let url = |text: &str| Url::parse(text).unwrap();
        let followed = |next: &str| is_upgrade(&[url("http://a.example/t")], &url(next));
        assert_eq!(["https://a.example/t", "https://A.example:443/t"].map(followed), [true; 2]);
        let others = ["https://b.example/t", "https://a.example:8443/t", "https://a.example/u", "http://a.example/t"];
        assert_eq!(others.map(followed), [false; 4]);
        assert!(!is_upgrade(&[url("http://a.example/t"), url("https://a.example/t")], &url("https://a.example/t")));
    }

    #[test]
    fn metadata_services_are_not_called() {
        let routed = |text: &str| is_routed(text.parse().unwrap());
        assert_eq!(["192.0.2.1", "2001:db8::1"].map(routed), [true; 2]);
        assert_eq!(
            ["169.254.0.1", "::ffff:169.254.0.1", "fe80::1", "168.63.129.16", "0.0.0.0"].map(routed),
            [false; 5]
        );
    }
}
