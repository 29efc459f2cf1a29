//! The reasons of conditions, Events and errors, as `reasons.yaml` explains them.

use serde::Deserialize;
use serde_json::{Map, Value};

use super::{Page, in_code};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Catalogue {
    sections: Vec<Section>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Section {
    title: String,
    about: String,
    /// Meanings by reasons, of which several have commas between them.
    #[serde(default)]
    reasons: Map<String, Value>,
    /// An enum of the console's API, which explains its own variants.
    schema: Option<String>,
}

fn catalogue() -> Catalogue {
    serde_yaml::from_str(include_str!("reasons.yaml")).unwrap()
}

/// Each variant with its meaning.
fn variants_of(schema: &str) -> Vec<[String; 2]> {
    let document = bko_api_server::document(bko_install::PARTS);
    let description = document["components"]["schemas"][schema]["description"].as_str().expect(schema);
    let items = description.lines().filter_map(|line| line.strip_prefix("- ")?.split_once(": "));
    items.map(|(name, meaning)| [name.to_owned(), meaning.to_owned()]).collect()
}

#[test]
fn the_page_has_every_reason() {
    let mut page = Page::new("reasons", "Reasons");
    page.paragraph(
        "A condition, an Event or an error names its cause in one word, which programs can compare. This page explains \
         those words. The message beside a reason has the details, and `kubectl describe` shows both.",
    );
    for section in catalogue().sections {
        page.block(&format!("## {}", section.title));
        page.paragraph(&section.about);
        let listed =
            section.reasons.iter().map(|(names, it)| [in_code(names.split(", ")), it.as_str().unwrap().into()]);
        page.table(["Reason", "Meaning"], section.schema.as_deref().into_iter().flat_map(variants_of).chain(listed));
    }
    page.is_current();
}

/// The variants of an enum. It does not compile while one is missing.
macro_rules! all {
    ($enum:ty: $($variant:ident),+ $(,)?) => {{
        type Enum = $enum;
        [$(Enum::$variant),+].map(|variant| match variant {
            $(Enum::$variant)|+ => variant,
        })
    }};
}

#[test]
fn the_reasons_of_certificates_and_of_the_gateway_are_those_of_their_enums() {
    let sections = catalogue().sections;
    let explained =
        |title: &str| Vec::from_iter(sections.iter().find(|it| it.title == title).unwrap().reasons.keys().cloned());
    let certificates = all!(bko_apps_certificates::Reason:
        InvalidCertificate, InvalidKey, KeyMismatch, WrongHost, NotYetValid, Expiring, Expired, ForeignHost,
        SecretMissing, InvalidAuthority, NotConfigured, Unreachable, Unavailable, Refused, RateLimited, WriteFailed,
        Stalled,
    );
    assert_eq!(explained("Certificates"), certificates.map(|reason| format!("{reason:?}")));
    let gateway = all!(bko_farm::gateway::RefusalReason:
        NotTls, Malformed, TooLarge, Timeout, NoSni, Unmatched, OverLimit, BackendDown, Draining,
    );
    assert_eq!(explained("The gateway"), gateway.map(|reason| reason.as_str()));
}
