//! From settings to a bucket's URL, and the addresses that are never asked. IO: name resolution.

use std::net::IpAddr;

use anyhow::ensure;
use bko_base::error::{Problem, hinted};
use bko_base::network::{Networks, ranges};
use bko_base::printable;
use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use rusty_s3::{Bucket, Credentials, UrlStyle};
use url::{Host, Url};

const ON_THE_SERVER: &str = "an administrator can use such a bucket with `bko-install cluster backup-location`";

/// How a bucket is reached. An empty text is the same as none.
#[derive(Clone)]
pub struct S3Settings {
    /// The server's URL; Amazon's if there is none.
    pub endpoint: Option<String>,
    /// `us-east-1` if there is none.
    pub region: Option<String>,
    /// Further authorities, as PEM.
    pub ca_bundle: Vec<u8>,
    /// Where the bucket's name stands.
    pub addressing: Addressing,
    /// The key. It is never looked for anywhere else.
    pub credentials: Credentials,
}

/// Where a bucket's name stands in a URL.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum Addressing {
    /// In the host name for Amazon, and in the path for other servers
    #[default]
    Auto,
    /// In the path
    Path,
    /// In the host name
    Virtual,
}

impl Addressing {
    /// What the value `backup.addressing` says. A configuration that lacks it means `auto`.
    pub fn named(name: &str) -> Self {
        <Self as clap::ValueEnum>::from_str(name, false).unwrap_or_default()
    }
}

pub(super) fn locate(name: &str, settings: &S3Settings) -> anyhow::Result<Bucket> {
    let is_word = |text: &str| text.bytes().all(|c| c.is_ascii_alphanumeric() || b"-._".contains(&c));
    let given =
        |text: &Option<String>| text.as_deref().map(str::trim).filter(|text| !text.is_empty()).map(str::to_owned);
    ensure!(
        is_word(name) && (3..=255).contains(&name.len()),
        hinted("the bucket's name needs 3 to 255 letters, digits, dots or dashes", "write s3://BUCKET/PREFIX")
    );
    let region = given(&settings.region).unwrap_or_else(|| "us-east-1".to_owned());
    ensure!(
        is_word(&region),
        hinted(format!("{:?} is not a valid region", printable::line(&region, 80)), "write it like eu-central-1")
    );
    let endpoint = given(&settings.endpoint);
    let style = match settings.addressing {
        Addressing::Virtual => UrlStyle::VirtualHost,
        // Amazon's certificate does not cover a name with a dot.
        Addressing::Auto if endpoint.is_none() && !name.contains('.') => UrlStyle::VirtualHost,
        Addressing::Auto | Addressing::Path => UrlStyle::Path,
    };
    let china = if region.starts_with("cn-") { ".cn" } else { "" };
    let url = server(&endpoint.unwrap_or_else(|| format!("https://s3.{region}.amazonaws.com{china}")))?;
    Bucket::new(url, style, name.to_owned(), region).map_err(|error| {
        let message = format!("the bucket's name cannot be part of the server's host name: {error}");
        hinted(message, "use the addressing `path`").into()
    })
}

fn server(text: &str) -> anyhow::Result<Url> {
    let is_plain = |url: &Url| url.username().is_empty() && url.password().is_none() && url.query().is_none();
    let url = Url::parse(text).ok().filter(|url| matches!(url.scheme(), "http" | "https") && is_plain(url));
    let url = url.ok_or_else(|| {
        hinted(
            "the S3 endpoint is not a plain URL",
            "write https://HOST or https://HOST:PORT, with no user and no query",
        )
    })?;
    ensure!(!address(&url).is_some_and(is_metadata), metadata_refusal(&format!("the S3 endpoint \"{url}\" is")));
    Ok(url)
}

pub(super) fn address(url: &Url) -> Option<IpAddr> {
    match url.host()? {
        Host::Ipv4(address) => Some(address.into()),
        Host::Ipv6(address) => Some(address.into()),
        Host::Domain(_) => None,
    }
}

fn metadata_refusal(subject: &str) -> Problem {
    hinted(format!("{subject} a link-local address or a cloud's metadata service"), "use the S3 server's own address")
}

fn is_metadata(address: IpAddr) -> bool {
    ranges::contain(ranges::METADATA, address)
}

/// Which addresses a bucket may have. It is also the resolver, so only addresses that it has checked are dialled.
#[derive(Clone)]
pub(super) enum Guard {
    /// All but those of metadata services.
    NoMetadata,
    /// Those of the internet, except these networks.
    PublicOnly(Networks),
}

impl Guard {
    /// `subject` begins the error's sentence.
    fn check(&self, subject: &str, address: IpAddr) -> Result<(), Problem> {
        match self {
            _ if is_metadata(address) => Err(metadata_refusal(subject)),
            Self::PublicOnly(closed) if !ranges::is_public(address) || closed.contains(address) => {
                Err(hinted(format!("{subject} a private or in-cluster address"), ON_THE_SERVER))
            }
            _ => Ok(()),
        }
    }

    /// An address in a URL never reaches the resolver.
    pub(super) fn check_url(&self, url: &Url) -> Result<(), Problem> {
        if matches!(self, Self::PublicOnly(_)) && url.scheme() != "https" {
            return Err(hinted("the S3 endpoint does not begin with https://", ON_THE_SERVER));
        }
        address(url).map_or(Ok(()), |address| self.check("the S3 endpoint is", address))
    }
}

impl Resolve for Guard {
    fn resolve(&self, name: Name) -> Resolving {
        let guard = self.clone();
        Box::pin(async move {
            let found: Vec<_> = tokio::net::lookup_host((name.as_str(), 0)).await?.collect();
            let subject = format!("{:?} resolves to", name.as_str());
            if let Err(refusal) = found.iter().try_for_each(|found| guard.check(&subject, found.ip())) {
                // Only the text of a failed connection is passed on.
                return Err(refusal.line().into());
            }
            Ok(Box::new(found.into_iter()) as Addrs)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn url(name: &str, endpoint: &str, region: &str) -> Result<String, String> {
        addressed("", name, endpoint, region)
    }

    fn addressed(style: &str, name: &str, endpoint: &str, region: &str) -> Result<String, String> {
        let settings = S3Settings {
            endpoint: Some(endpoint.to_owned()),
            region: Some(region.to_owned()),
            ca_bundle: Vec::new(),
            addressing: Addressing::named(style),
            credentials: Credentials::new("key", "secret"),
        };
        locate(name, &settings)
            .map(|bucket| bucket.base_url().to_string())
            .map_err(|error| bko_base::error::one_line(&error))
    }

    #[test]
    fn the_bucket_is_in_the_host_at_amazon_only() {
        assert_eq!(url("safe", "", "").unwrap(), "https://safe.s3.us-east-1.amazonaws.com/");
        assert_eq!(url("sa.fe", "", "eu-west-1").unwrap(), "https://s3.eu-west-1.amazonaws.com/sa.fe/");
        assert_eq!(url("safe", "http://minio:9000", "").unwrap(), "http://minio:9000/safe/");
    }

    #[test]
    fn the_addressing_can_be_chosen() {
        assert_eq!(addressed("virtual", "safe", "https://oss.example", "").unwrap(), "https://safe.oss.example/");
        assert_eq!(addressed("path", "safe", "", "").unwrap(), "https://s3.us-east-1.amazonaws.com/safe/");
    }

    #[test]
    fn bad_settings_are_refused_without_quoting_a_password() {
        assert!(url("safe", "minio:9000", "").unwrap_err().contains("not a plain URL"));
        assert!(!url("safe", "https://me:hush@minio", "").unwrap_err().contains("hush"));
        assert!(url("safe", "", "x.example/").unwrap_err().contains("is not a valid region"));
        assert!(url("", "", "").unwrap_err().contains("s3://BUCKET/PREFIX"));
    }

    /// Only text is judged here: there is no client.
    #[test]
    fn link_local_endpoints_are_refused_in_every_spelling() {
        for host in ["169.254.0.1", "0xa9fe0001", "[::ffff:169.254.0.1]", "[fe80::1]"] {
            assert!(server(&format!("http://{host}")).unwrap_err().to_string().contains("link-local"), "{host}");
        }
        assert!(server("http://192.0.2.1").is_ok());
    }

    /// Only text is judged here: there is no client.
    #[test]
    fn a_visitors_endpoint_needs_tls_and_an_address_outside_the_cluster() {
        let public = Guard::PublicOnly("2600:1f00::/56".parse().unwrap());
        let passes = |guard: &Guard, url: &str| guard.check_url(&Url::parse(url).unwrap()).is_ok();
        for url in ["http://s3.example", "https://0x7f000001", "https://[::ffff:10.0.0.1]", "https://[2600:1f00::5]"] {
            assert!(!passes(&public, url) && passes(&Guard::NoMetadata, url), "{url}");
        }
        assert!(passes(&public, "https://s3.example") && passes(&public, "https://[2600:1f01::5]"));
    }
}
