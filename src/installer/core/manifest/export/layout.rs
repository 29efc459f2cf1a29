//! Reads the format of an earlier export, and the options of that format, back from its files.

use bko_base::document;
use bko_base::object::{Live, Runlevel};
use serde_json::Value;

use super::argocd::{self, Argo};
use super::flux::{self, Flux};
use super::{Format, kustomize};

/// The format of an export, whose files `earlier` reads. An empty folder counts as plain.
///
/// # Errors
/// The name of the file that should have the options of Flux or Argo CD, and does not.
pub fn earlier_format(earlier: impl Fn(&str) -> Option<String>) -> Result<Format, String> {
    for level in Runlevel::ALL {
        let file = format!("{}/{level}.yaml", flux::FOLDER);
        if let Some(text) = earlier(&file) {
            return flux_options(&text).map(Format::Flux).ok_or(file);
        }
    }
    let applications = Runlevel::ALL.map(|level| format!("{}/{level}.yaml", argocd::FOLDER));
    for file in applications.into_iter().chain([argocd::ROOT.to_owned()]) {
        if let Some(text) = earlier(&file) {
            return argo_options(&text).map(Format::Argo).ok_or(file);
        }
    }
    Ok(if earlier(kustomize::FILE).is_some() { Format::Kustomize } else { Format::Plain })
}

/// Whether any format writes files into this folder below the export. The export's own folder is `""`.
pub fn is_export_folder(folder: &str) -> bool {
    ["", flux::FOLDER, argocd::FOLDER].contains(&folder)
        || Runlevel::ALL.iter().any(|level| level.to_string() == folder)
}

fn flux_options(text: &str) -> Option<Flux> {
    let kustomization = first_object(text)?;
    let spec = &kustomization["spec"];
    let source: Vec<&str> =
        ["kind", "namespace", "name"].into_iter().filter_map(|key| spec["sourceRef"][key].as_str()).collect();
    Some(Flux {
        source: source.join("/").parse().ok()?,
        namespace: Live(&kustomization).namespace()?.to_owned(),
        path: parent(spec["path"].as_str()?),
    })
}

fn argo_options(text: &str) -> Option<Argo> {
    let application = first_object(text)?;
    let field = |pointer: &str| application.pointer(pointer).and_then(Value::as_str).map(str::to_owned);
    Some(Argo {
        repository: field("/spec/source/repoURL")?,
        revision: field("/spec/source/targetRevision")?,
        path: parent(&field("/spec/source/path")?),
        namespace: field("/metadata/namespace")?,
        project: field("/spec/project")?,
    })
}

fn first_object(text: &str) -> Option<Value> {
    document::parse("", text).0.into_iter().next().map(|document| document.value)
}

/// The path of the export, given that of one of its folders.
fn parent(path: &str) -> String {
    path.rsplit_once('/').map_or(".", |(parent, _)| parent).to_owned()
}
