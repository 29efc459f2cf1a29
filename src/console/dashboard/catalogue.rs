//! All pages, templates and assets. IO: in a debug build, a checkout that `BKO_DASHBOARD_SOURCE` names.
#![expect(clippy::disallowed_methods, reason = "a developer's files are read as they are now")]

use std::collections::BTreeMap;
use std::path::PathBuf;

use anyhow::Context as _;
use bko_api::Folder;
use bko_base::yaml;
use include_dir::include_dir;
use minijinja::syntax::SyntaxConfig;
use minijinja::{Environment, UndefinedBehavior};
use sha2::{Digest as _, Sha256};

use crate::filters;
use crate::page::{Expression, Page, placeholder};

static FRAME: Folder = ("src/console/dashboard/pages", include_dir!("$CARGO_MANIFEST_DIR/pages"));
static ASSETS: Folder = ("src/console/dashboard/assets", include_dir!("$CARGO_MANIFEST_DIR/assets"));
/// Other people's files, unchanged. They are served beside ours.
static VENDOR: Folder = ("src/console/dashboard/vendor", include_dir!("$CARGO_MANIFEST_DIR/vendor"));

/// A folder of pages. Its templates are known as `NAME/FILE`.
pub type Section = (&'static str, &'static Folder);

pub(crate) struct Catalogue {
    pub(crate) templates: Environment<'static>,
    /// Those with fewer parameters come first, so `/teams/new` is found before `/teams/{team}`.
    pub(crate) pages: Vec<Page>,
    pub(crate) assets: BTreeMap<String, String>,
    /// Of all assets. It is a folder in their address, so modules import each other by plain names.
    pub(crate) hash: String,
}

impl Catalogue {
    pub(crate) fn load(sections: &[Section]) -> anyhow::Result<Self> {
        let (mut templates, mut pages) = (Environment::new(), Vec::new());
        templates.set_syntax(SyntaxConfig::builder().trim_blocks(true).lstrip_blocks(true).build()?);
        templates.set_undefined_behavior(UndefinedBehavior::Chainable);
        // Its errors would quote the values of a page.
        templates.set_debug(false);
        filters::add_to(&mut templates);
        for (name, text) in files(&FRAME)? {
            templates.add_template_owned(name, text)?;
        }
        for (section, folder) in sections {
            for (name, text) in files(folder)? {
                if name.ends_with(".yaml") {
                    pages.extend(declared(section, &text).with_context(|| format!("{}/{name}", folder.0))?);
                } else {
                    let name = format!("{section}/{name}");
                    anyhow::ensure!(templates.get_template(&name).is_err(), "two templates are called {name}");
                    templates.add_template_owned(name, text)?;
                }
            }
        }
        for page in &pages {
            templates.get_template(&page.template)?;
        }
        pages.sort_by_cached_key(|page| {
            let is_parameter = Vec::from_iter(page.path.split('/').map(|segment| placeholder(segment).is_some()));
            (is_parameter.iter().filter(|it| **it).count(), is_parameter)
        });
        let mut assets = files(&VENDOR)?;
        assets.extend(files(&ASSETS)?);
        let hash = assets.values().fold(Sha256::new(), |hash, text| hash.chain_update(text)).finalize();
        Ok(Self { templates, pages, assets, hash: hex::encode(&hash[..6]) })
    }
}

fn declared(section: &str, text: &str) -> Result<Vec<Page>, yaml::Error> {
    let mut pages: Vec<Page> = yaml::from_str(text)?;
    for page in &mut pages {
        for template in [Some(&mut page.template), page.follows.as_mut().map(|it| &mut it.template)] {
            template.into_iter().for_each(|name| name.insert_str(0, &format!("{section}/")));
        }
    }
    Ok(pages)
}

/// A call that a page makes, by the names that it uses.
#[derive(Debug)]
pub struct PageCall {
    /// The path of the page.
    pub page: String,
    /// The id of the operation.
    pub operation: String,
    /// The parameters that the page's path and the call give to the operation's path.
    pub parameters: Vec<String>,
    /// The names in the query.
    pub query: Vec<String>,
    /// The fields of the body.
    pub body: Vec<String>,
}

/// The calls of the pages of these sections, for a test that compares them with the operations.
///
/// # Errors
/// When a list of pages or a template cannot be read.
pub fn calls(sections: &[Section]) -> anyhow::Result<Vec<PageCall>> {
    let mut all = Vec::new();
    for page in &Catalogue::load(sections)?.pages {
        let of_page = Vec::from_iter(page.path.split('/').filter_map(placeholder).map(str::to_owned));
        all.extend(page.calls().map(|call| PageCall {
            page: page.path.clone(),
            operation: call.operation.clone(),
            parameters: [of_page.clone(), names(&call.path)].concat(),
            query: names(&call.query),
            body: names(&call.body),
        }));
    }
    Ok(all)
}

/// The keys of a map, or the items of a list.
fn names(expression: &Expression) -> Vec<String> {
    let keys = expression.as_object().into_iter().flat_map(|fields| fields.keys().map(String::as_str));
    let items = expression.as_array().into_iter().flatten().filter_map(Expression::as_str);
    keys.chain(items).map(str::to_owned).collect()
}

/// The checkout whose files are read for each request, so that an edit needs no compiler.
pub(crate) fn source() -> Option<PathBuf> {
    std::env::var_os("BKO_DASHBOARD_SOURCE").filter(|_| cfg!(debug_assertions)).map(PathBuf::from)
}

fn files((path, embedded): &Folder) -> anyhow::Result<BTreeMap<String, String>> {
    let Some(checkout) = source() else {
        let text = |file: &include_dir::File<'_>| Some((file.path().to_str()?.into(), file.contents_utf8()?.into()));
        return Ok(embedded.files().filter_map(text).collect());
    };
    let read = |entry: std::fs::DirEntry| {
        Ok((entry.file_name().to_string_lossy().into(), std::fs::read_to_string(entry.path())?))
    };
    std::fs::read_dir(checkout.join(path)).context(*path)?.map(|entry| read(entry?)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_chart_gives_each_alert_as_a_line_and_as_text_in_its_caption_and_its_table() {
        let page = r#"{% import "ui.html" as ui %}
            {% set rows = [{"at": "2026-01-01T10:00:00Z", "n": 1}, {"at": "2026-01-01T10:01:00Z", "n": 2}] %}
            {{ ui.line("Memory", rows, "at", [{"key": "n", "label": "N"}], "number", "%H:%M", [[0, "v2"]], ALERTS) }}"#;
        let mut templates = Catalogue::load(&[]).unwrap().templates;
        let mut render = |alerts: &str| {
            templates.add_template_owned("page.html", page.replace("ALERTS", alerts)).unwrap();
            templates.get_template("page.html").unwrap().render(minijinja::context! {}).unwrap()
        };
        let alert = |row: u8, time: &str| format!(r#"{{"row": {row}, "label": "Killed <b>", "time": "{time}"}}"#);
        let html = render(&format!("[{}, {}]", alert(0, "2026-01-01T09:59:30Z"), alert(1, "2026-01-01T10:00:30Z")));
        let at = |time: &str| format!(r#"<time datetime="2026-01-01T{time}:30Z" data-local="minute">{time}</time>"#);
        let caption = format!("Killed &lt;b&gt; at {}, {}</span></figcaption>", at("09:59"), at("10:00"));
        assert!(html.contains(&caption), "{html}");
        assert_eq!((html.matches("class=\"alert\"").count(), html.matches("class=\"tag\"").count()), (2, 3), "{html}");
        let html = render("[]");
        assert!(!html.contains("class=\"alert\"") && html.contains("<span class=\"tag\">v2</span>"), "{html}");
    }
}
