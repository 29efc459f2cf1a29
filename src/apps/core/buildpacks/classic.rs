//! Files that Heroku's classic buildpacks accept, and that its Cloud Native ones refuse or ignore. Pure.

const BUILD_HOOK: &str =
    "the Python buildpack does not run this file; move its steps to the release command or a Dockerfile";
const PROFILE: &str =
    "this file is not read when a process starts; set its variables in env, or source it in the Procfile";
/// Each file, and what to do about it.
const UNSUPPORTED: [(&str, &str); 9] = [
    ("runtime.txt", "the Python buildpack rejects this file; delete it, and put the version into .python-version"),
    ("bin/pre_compile", BUILD_HOOK),
    ("bin/post_compile", BUILD_HOOK),
    ("nltk.txt", "the Python buildpack downloads no NLTK data; commit the data, or write a Dockerfile"),
    (".profile", PROFILE),
    (".profile.d", PROFILE),
    ("Aptfile", "the packages in this file are not installed; list them in project.toml for heroku/deb-packages"),
    (".buildpacks", "this file is not read; list the buildpacks in build.buildpacks"),
    (".slugignore", "this file is not read; list those files in .dockerignore"),
];
const PYTHON_PACKAGES: [&str; 3] = ["requirements.txt", "poetry.lock", "uv.lock"];
const NODE_LOCKS: [&str; 3] = ["package-lock.json", "yarn.lock", "pnpm-lock.yaml"];

/// The files of a source that need a change, each with advice. `load` returns the text of a file, an empty text for a
/// folder, and `None` if nothing has that name.
pub fn differences(load: impl Fn(&str) -> Option<String>) -> Vec<(&'static str, &'static str)> {
    let exists = |name: &str| load(name).is_some();
    let mut found = Vec::from_iter(UNSUPPORTED.into_iter().filter(|(name, _)| exists(name)));
    if exists("Pipfile") && !PYTHON_PACKAGES.into_iter().any(exists) {
        let advice = "the Python buildpack does not support Pipenv; run `pipenv requirements > requirements.txt`";
        found.push(("Pipfile", advice));
    }
    let has_dependencies = load("package.json").is_some_and(|text| text.to_lowercase().contains("dependencies\""));
    if has_dependencies && !NODE_LOCKS.into_iter().any(exists) {
        let advice = "the Node.js buildpack installs nothing without package-lock.json, yarn.lock or pnpm-lock.yaml; \
                      commit one of them";
        found.push(("package.json", advice));
    }
    if load("Procfile").is_some_and(|text| names_classic_folder(&text)) {
        found.push((
            "Procfile",
            "a command refers to /app, but buildpacks put the app in /workspace; use a relative path",
        ));
    }
    found
}

fn names_classic_folder(procfile: &str) -> bool {
    let lines = procfile.lines().filter(|line| !line.trim_start().starts_with('#'));
    let mut words = lines.flat_map(|line| line.split([' ', '\t', '=', ':', ';', '"', '\'']));
    words.any(|word| word == "/app" || word.starts_with("/app/"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn named(files: &[(&str, &str)]) -> String {
        let found = differences(|name| files.iter().find(|file| file.0 == name).map(|file| file.1.to_owned()));
        Vec::from_iter(found.into_iter().map(|(name, _)| name)).join(" ")
    }

    #[test]
    fn only_files_that_need_a_change_are_named() {
        let (pipfile, package) = (("Pipfile", ""), ("package.json", r#"{"dependencies": {"express": "5"}}"#));
        let classic = [("runtime.txt", ""), (".profile", ""), pipfile, package, ("Procfile", "web: /app/bin/serve")];
        assert_eq!(named(&classic), "runtime.txt .profile Pipfile package.json Procfile");
        assert_eq!(named(&[pipfile, ("uv.lock", ""), package, ("yarn.lock", "")]), "");
        assert_eq!(named(&[("package.json", "{}"), ("Procfile", "# in /app\nweb: ./app dist/app /apple")]), "");
    }
}
