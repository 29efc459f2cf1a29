//! Reads the settings of an App that takes them from the `shpyrd.yaml` in its source. IO: reads that file.

use std::io;
use std::path::Path;

use bko_apps_core::api::{BuildFailure, Source};
use bko_apps_core::foreign_files;
use bko_apps_core::settings_file::source::{SourceFile, join};
use bko_apps_core::settings_file::{self, NAMES};
use bko_base::text;

use crate::declared;
use crate::tree::{Tree, invalid};

/// The file in `folder`, or else the nearest one above whose `subPath` names that folder. `say` gets what the command
/// line would print of it.
pub(crate) fn read(whole: &Tree, folder: &str, say: impl Fn(&str)) -> Result<Option<SourceFile>, BuildFailure> {
    let names_folder = |above: &Path| {
        let way = declared::in_folder(whole, above).ok().flatten().and_then(|found| found.outline.sub_path);
        way.and_then(|way| join(&above.to_string_lossy(), &way)).as_deref() == Some(folder)
    };
    let own = Path::new(folder);
    for folder in own.ancestors().filter(|above| *above == own || names_folder(above)) {
        let (file, notes) = settings_file::find(folder, |name| load(whole, &folder.join(name))).map_err(invalid)?;
        notes.iter().for_each(|note| say(note));
        if let Some(mut file) = file {
            let read_bytes = |path: &str| whole.bytes(&folder.join(path).to_string_lossy());
            file.read_sources(|path| read_bytes(path).map_err(|failure| io::Error::other(failure.cause)).transpose())
                .map_err(|fault| invalid(fault.to_string()))?;
            say(&format!("using the settings of {}", file.place));
            file.warnings.iter().for_each(|warning| say(&format!("warning: {warning}")));
            return SourceFile::new(&folder.to_string_lossy(), file).map(Some).map_err(invalid);
        }
    }
    say(&format!("the source has no {}, so the app's settings stay as they are", own.join(NAMES[0]).display()));
    foreign_files::warning(|name| load(whole, &own.join(name))).iter().for_each(|warning| say(warning));
    Ok(None)
}

/// Why no image is built for a file that this build does not serve.
///
/// An app without an image of its own keeps no source, so it could not follow a repository.
pub(crate) fn why_not_built(file: &SourceFile, source: &Source) -> Result<String, BuildFailure> {
    let place = &file.place;
    if !settings_file::has_only_process_images(&file.settings) {
        return Ok(format!("{place} changes the build settings, so a new build will use them"));
    }
    let why = format!("every process in {place} has its own image, so there is nothing to build");
    match source.git {
        None => Ok(why),
        Some(_) => Err(invalid(format!(
            "{why}, and the app cannot follow a repository; use `git push` to the platform, or run \
             `bko-install app deploy` in a checkout"
        ))),
    }
}

/// None if nothing has that name.
pub(crate) fn load(whole: &Tree, path: &Path) -> Option<io::Result<String>> {
    whole.root().join(path).symlink_metadata().ok()?;
    Some(match whole.bytes(&path.to_string_lossy()) {
        Ok(Some(bytes)) => text::of_file(bytes),
        Ok(None) => Err(io::Error::other("it is a folder, or a link that does not point to a file in the source")),
        Err(failure) => Err(io::Error::other(failure.cause)),
    })
}

#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "makes a source")]
mod tests {
    use super::*;

    fn place(files: &[(&str, &str)], folder: &str) -> Result<Option<String>, String> {
        let root = tempfile::tempdir().unwrap();
        std::fs::create_dir(root.path().join("web")).unwrap();
        files.iter().for_each(|(name, text)| std::fs::write(root.path().join(name), text).unwrap());
        let found = read(&Tree::open(root.path(), "").unwrap(), folder, |_| ());
        found.map(|file| file.map(|file| file.place)).map_err(|failure| failure.cause)
    }

    #[test]
    fn a_file_above_counts_only_if_it_names_the_folder() {
        let (own, pointing) = (("web/app.yaml", "name: web"), ("shpyrd.yaml", "subPath: ./web"));
        assert_eq!(place(&[own, pointing], "web"), Ok(Some("web/app.yaml".into())));
        assert_eq!(place(&[("web/app.yaml", "runtime: go122"), pointing], "web"), Ok(Some("shpyrd.yaml".into())));
        assert_eq!(place(&[("shpyrd.yaml", "name: other")], "web"), Ok(None));
        assert_eq!(place(&[("shpyrd.yaml", "a: [")], "web"), Ok(None));
        assert_eq!(place(&[own], ""), Ok(None));
    }

    #[test]
    fn a_source_without_our_file_names_the_one_to_import() {
        let (root, said) = (tempfile::tempdir().unwrap(), std::cell::RefCell::new(String::new()));
        std::fs::write(root.path().join("fly.toml"), "").unwrap();
        read(&Tree::open(root.path(), "").unwrap(), "", |line| said.borrow_mut().push_str(line)).unwrap();
        assert!(said.borrow().contains("warning: a deploy does not read fly.toml"), "{said:?}");
    }

    #[test]
    fn a_fault_is_told_as_the_command_line_tells_it() {
        let want = "shpyrd.yaml:2: proceses: unknown key; did you mean \"processes\"?";
        assert_eq!(place(&[("shpyrd.yaml", "subPath: web\nproceses: {}")], "web"), Err(want.into()));
    }

    #[test]
    fn a_stack_gets_its_files_from_the_source_and_cannot_follow_a_repository() {
        let root = tempfile::tempdir().unwrap();
        std::fs::create_dir(root.path().join("web")).unwrap();
        let text = "processes: {web: {image: nginx, files: [{path: /a, source: a.conf}]}}";
        std::fs::write(root.path().join("web/shpyrd.yaml"), text).unwrap();
        let found = || read(&Tree::open(root.path(), "").unwrap(), "web", |_| ());
        assert!(found().unwrap_err().cause.contains("\"a.conf\" is not a file"));
        std::fs::write(root.path().join("web/a.conf"), "listen 80;").unwrap();
        let file = found().unwrap().unwrap();
        assert_eq!(file.settings.processes["web"].files[0].content, "listen 80;");

        assert!(why_not_built(&file, &Source::default()).unwrap().ends_with("nothing to build"));
        let repository = Source { git: Some(Default::default()), ..Source::default() };
        assert!(why_not_built(&file, &repository).unwrap_err().cause.contains("cannot follow a repository"));
    }
}
