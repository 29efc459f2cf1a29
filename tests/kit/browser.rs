//! As much of a browser as signing in needs: it keeps cookies, follows redirects and fills forms.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Mutex;

use anyhow::{Context as _, Result, bail, ensure};
use reqwest::header::{COOKIE, HeaderMap, LOCATION, SET_COOKIE};
use reqwest::{Client, Method, RequestBuilder, Url};

use crate::DEADLINE;

const MOST_REDIRECTS: usize = 20;

type Fields = Vec<(String, String)>;

pub struct Browser {
    client: Client,
    /// By host and name.
    cookies: Mutex<BTreeMap<(String, String), String>>,
}

/// Where a navigation has ended.
pub struct Page {
    pub url: Url,
    pub status: u16,
    pub body: String,
    /// Each request on the way, with its status.
    pub way: Vec<String>,
}

impl Browser {
    /// The client must follow no redirect.
    pub fn new(client: Client) -> Self {
        Self { client, cookies: Mutex::default() }
    }

    /// The names and values of a host's cookies.
    pub fn cookies(&self, host: &str) -> Fields {
        let all = self.cookies.lock().unwrap();
        all.iter().filter(|((of, _), _)| of == host).map(|((_, name), value)| (name.clone(), value.clone())).collect()
    }

    /// One request with its host's cookies, and no other header.
    pub fn request(&self, method: Method, url: &Url) -> RequestBuilder {
        let cookies = self.cookies(url.host_str().unwrap_or_default());
        let cookies: Vec<_> = cookies.iter().map(|(name, value)| format!("{name}={value}")).collect();
        let request = self.client.request(method, url.clone()).timeout(DEADLINE);
        if cookies.is_empty() { request } else { request.header(COOKIE, cookies.join("; ")) }
    }

    pub async fn open(&self, url: &str) -> Result<Page> {
        let url = Url::parse(url)?;
        self.navigate(self.request(Method::GET, &url)).await
    }

    /// Follows the first link whose address has this text.
    pub async fn click(&self, page: &Page, part: &str) -> Result<Page> {
        let link = tags(&page.body, "a").filter_map(|tag| attribute(tag, "href")).find(|href| href.contains(part));
        self.open(page.url.join(&link.with_context(|| format!("no link to {part} in {page}"))?)?.as_str()).await
    }

    /// Posts the form that has all these fields or buttons, with what else it holds.
    pub async fn submit(&self, page: &Page, typed: &[(&str, &str)]) -> Result<Page> {
        let has = |form: &str, name| {
            tags(form, "input").chain(tags(form, "button")).any(|tag| attribute(tag, "name").as_deref() == Some(name))
        };
        let mut forms = page.body.split("<form").skip(1).filter_map(|rest| rest.split("</form>").next());
        let form = forms.find(|form| typed.iter().all(|(name, _)| has(form, *name)));
        let form = form.with_context(|| format!("no form has {:?} in {page}", typed.first().map(|(name, _)| name)))?;
        let action = attribute(form.split('>').next().unwrap_or_default(), "action").unwrap_or_default();
        let action = page.url.join(&action)?;
        let (mut encoded, held) =
            (action.clone(), held(form).filter(|(name, _)| typed.iter().all(|(other, _)| other != name)));
        encoded.query_pairs_mut().clear().extend_pairs(held).extend_pairs(typed);
        let request = self
            .request(Method::POST, &action)
            .header("Origin", page.url.origin().ascii_serialization())
            .header("Content-Type", "application/x-www-form-urlencoded");
        self.navigate(request.body(encoded.query().unwrap_or_default().to_owned())).await
    }

    async fn navigate(&self, mut request: RequestBuilder) -> Result<Page> {
        let mut way = Vec::new();
        while way.len() <= MOST_REDIRECTS {
            let sent = request.header("Accept", "text/html").header("Sec-Fetch-Mode", "navigate").send().await;
            let answer = sent.with_context(|| format!("after {way:#?}"))?;
            let (url, status) = (answer.url().clone(), answer.status());
            way.push(format!("{} {url}", status.as_u16()));
            self.keep(&url, answer.headers())?;
            match answer.headers().get(LOCATION).filter(|_| status.is_redirection()) {
                Some(place) => request = self.request(Method::GET, &url.join(place.to_str()?)?),
                None => return Ok(Page { url, status: status.as_u16(), body: answer.text().await?, way }),
            }
        }
        bail!("the redirects do not end: {way:#?}")
    }

    fn keep(&self, url: &Url, headers: &HeaderMap) -> Result<()> {
        for header in headers.get_all(SET_COOKIE) {
            let parts: Vec<_> = header.to_str()?.split(';').map(str::trim).collect();
            let (name, value) = parts[0].split_once('=').context("a cookie has no name")?;
            let has = |wanted: &str| parts[1..].iter().any(|part| part.eq_ignore_ascii_case(wanted));
            ensure!(!has("Secure") || url.scheme() == "https", "a browser drops the cookie {name} of {url}");
            ensure!(!name.starts_with("__Host-") || has("Secure") && has("Path=/"), "a browser drops {name}");
            let (key, mut all) =
                ((url.host_str().unwrap_or_default().into(), name.into()), self.cookies.lock().unwrap());
            if has("Max-Age=0") {
                all.remove(&key);
            } else {
                all.insert(key, value.into());
            }
        }
        Ok(())
    }
}

impl Page {
    /// Fails unless it has this status.
    pub fn is(self, status: u16) -> Result<Self> {
        ensure!(self.status == status, "want {status}, got {self}");
        Ok(self)
    }
}

impl fmt::Display for Page {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let body = self.body.split_once("<body").map_or(self.body.as_str(), |(_, body)| body);
        write!(formatter, "{}\n{body:.2000}", self.way.join("\n"))
    }
}

/// What stands between `<NAME` and `>`.
fn tags<'a>(html: &'a str, name: &'a str) -> impl Iterator<Item = &'a str> {
    let rests = html.split('<').filter_map(move |tag| tag.strip_prefix(name));
    rests.filter(|rest| rest.starts_with(char::is_whitespace)).filter_map(|rest| rest.split('>').next())
}

fn attribute(tag: &str, name: &str) -> Option<String> {
    let tag = tag.replace(char::is_whitespace, " ");
    let value = tag.split_once(&format!(" {name}=\""))?.1.split('"').next()?;
    let entities = [("&#x2f;", "/"), ("&#43;", "+"), ("&quot;", "\""), ("&amp;", "&")];
    Some(entities.iter().fold(value.to_owned(), |value, (entity, text)| value.replace(entity, text)))
}

/// The fields of a form that have a value already.
fn held(form: &str) -> impl Iterator<Item = (String, String)> {
    tags(form, "input").filter_map(|tag| Some((attribute(tag, "name")?, attribute(tag, "value")?)))
}
