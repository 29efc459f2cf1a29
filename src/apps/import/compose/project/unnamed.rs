//! A file for production often pulls the repository's own images, under names that only its CI knows. Such a service
//! is built instead. Pure.

use serde_json::{Value, json};

use super::super::interpolation::Dotenv;
use super::paths::{inside, parent};
use super::{at, at_mut, defined, found};
use crate::import::Folder;
use crate::import::source::Source;

/// The services that the Dockerfile beside the file may be for.
const APPS: [&str; 5] = ["web", "app", "api", "server", "backend"];

/// Whether an unset variable leaves the image without a part of its name. One that only adds a suffix does not.
fn is_unnamed(image: &str, dotenv: &Dotenv) -> bool {
    let text = dotenv.expand(image);
    let mut pieces = text.template.split("${");
    let start = pieces.next().unwrap_or_default().to_owned();
    let known = pieces.fold(start, |known, piece| known + piece.split_once('}').map_or("", |(_, rest)| rest));
    let is_cut = |part: &str| part.is_empty() || part.starts_with(['-', '_', '.']);
    text.has_gap && (image.contains('?') || known.split(['/', ':', '@']).any(is_cut))
}

/// The value of one of the chosen files, with a `build` for each such service whose source is found.
pub(super) fn with_builds(
    source: &Source,
    chosen: &[Source],
    folder: &Folder<'_>,
    dotenv: &Dotenv,
    remarks: &mut Vec<String>,
) -> Value {
    let (mut value, place) = (source.value.clone(), parent(&source.file));
    let is_left = |name: &str| {
        let mut layers = chosen.iter().map(|one| at(at(&one.value, "services"), name));
        let image = layers.clone().rev().find_map(|keys| keys["image"].as_str());
        image.is_some_and(|image| is_unnamed(image, dotenv))
            && layers.all(|keys| keys["build"].is_null() && keys["extends"].is_null())
    };
    let unnamed = defined(&source.value, "services").filter_map(|(name, keys)| Some((name, keys["image"].as_str()?)));
    let unnamed = Vec::from_iter(unnamed.filter(|(name, _)| !folder.is_standalone && is_left(name)));
    // The paths of all chosen files are those of the first one's folder.
    if unnamed.is_empty() || chosen.iter().any(|one| parent(&one.file) != place) {
        return value;
    }
    let usual = found::usual_in(folder, &place);
    let usual = usual.and_then(|path| Source::parse_compose(&path, &folder.mounted_text(&path)?).ok());
    for (name, image) in &unnamed {
        let of_usual = usual.as_ref().map(|usual| at(at(at(&usual.value, "services"), name), "build").clone());
        // The variable is the image's own name, and not only its registry or its tag.
        let whole = dotenv.expand(image).template;
        let own_name = whole.rsplit('/').next().and_then(|last| last.split(':').next()).unwrap_or_default();
        let is_app = own_name.starts_with("${")
            && own_name.ends_with('}')
            && unnamed.iter().all(|(_, other)| other == image)
            && unnamed.iter().any(|(name, _)| name.split(['-', '_']).any(|word| APPS.contains(&word)));
        let mut contexts = [format!("./{name}")].into_iter().chain(is_app.then(|| ".".to_owned()));
        let own = contexts.find(|context| folder.is_file(&inside(&place, &format!("{context}/Dockerfile")[2..])));
        let build = of_usual.filter(|build| !build.is_null()).or(own.map(|context| json!(context)));
        let keys = at_mut(&mut value, "services").and_then(|all| at_mut(all, name));
        if let Some((build, keys)) = build.zip(keys) {
            keys["build"] = build;
            remarks.push(format!(
                "the image of {name} needs a variable that is not set, so it is built from this repository; to pull \
                 it, set the variable in {} and import again",
                dotenv.file()
            ));
        }
    }
    value
}
