//! What is wrong with the build of an app, or of one of its processes.

use bko_base::json;

use super::{ARCHITECTURES, LONGEST_VARIABLE, Problem, RESERVED, build_variable, invalid, is_inside};
use crate::api::{AppSpec, BuildSettings, Process, ProcessBuilds, Strategy};
use crate::quantity;

const LONGEST_CONTEXT: usize = 512;
const MOST_IMAGES: usize = 16;

/// Checks the limits that hold for the builds of all processes together.
pub(super) fn check_total(spec: &AppSpec) -> Result<(), Problem> {
    let builds = ProcessBuilds::of(spec);
    if builds.images.len() > MOST_IMAGES {
        return invalid(format!("processes: expected at most {MOST_IMAGES} different builds"));
    }
    // The order of the build's Job is one variable.
    let size = json::to_value(&(&builds, &spec.build)).to_string().len();
    if !builds.images.is_empty() && size > LONGEST_VARIABLE - (16 << 10) {
        return invalid("processes: all builds together exceed 112 KiB; put long values into files of the source");
    }
    Ok(())
}

/// `parent` is what precedes `build` in the path of the settings.
pub(super) fn check(parent: &str, build: &BuildSettings) -> Result<(), Problem> {
    let wrong = |field: &str, fault| Problem::new("InvalidVariable", format!("{parent}build.{field}: {fault}"));
    build.secrets.iter().try_for_each(|one| build_variable(one)).map_err(|fault| wrong("secrets", fault))?;
    let mut arguments = build.env.iter().filter(|one| !RESERVED.contains(&one.name.as_str()));
    arguments.try_for_each(|one| build_variable(&one.name)).map_err(|fault| wrong("env", fault))?;
    check_settings(build).or_else(|fault| invalid(format!("{parent}{fault}")))
}

fn check_settings(build: &BuildSettings) -> Result<(), String> {
    crate::buildpacks::check(&build.buildpacks).map_err(|fault| format!("build.buildpacks: {fault}"))?;
    if build.dockerfile.as_ref().is_some_and(|path| !is_inside(path)) {
        return Err("build.dockerfile: expected a file inside the source, without .. and without a leading /".into());
    }
    check_inline(build).map_err(|fault| format!("build.dockerfileInline: {fault}"))?;
    build.r#static.iter().try_for_each(crate::static_site::check)?;
    // They reach the build's Job in one variable, with the rest of its order.
    let inline = build.dockerfile_inline.as_ref().map_or(0, |text| json::to_value(text).to_string().len());
    if json::to_value(&build.env).to_string().len() + inline > LONGEST_VARIABLE - (8 << 10) {
        return Err("build.env: expected at most 120 KiB in all; put long values into files of the source".into());
    }
    if build.env.iter().any(|one| one.value.contains('\0')) {
        return Err("build.env: a value contains a null character, which environment variables cannot hold".into());
    }
    // A build holds one of the places that all projects share.
    if quantity::seconds(build.timeout.as_ref(), 0) > 7200 {
        return Err("build.timeout: expected at most 2h".into());
    }
    if ARCHITECTURES.iter().filter(|known| build.arch.iter().any(|arch| arch == *known)).count() < build.arch.len() {
        return Err("build.arch: expected [amd64], [arm64] or [amd64, arm64]".into());
    }
    let is_pinned = build.builder.as_ref().is_some_and(|image| image.parse::<bko_workload::pod::Image>().is_ok());
    if build.strategy == Some(Strategy::Frontend) && !is_pinned {
        return Err("build.builder: a frontend must be pinned by digest, as NAME@sha256:…".into());
    }
    Ok(())
}

fn check_inline(build: &BuildSettings) -> Result<(), &'static str> {
    let Some(text) = &build.dockerfile_inline else { return Ok(()) };
    let is_text = !text.contains(|letter: char| letter.is_control() && !letter.is_ascii_whitespace());
    if !is_text || text.trim().is_empty() || text.len() > BuildSettings::LONGEST_DOCKERFILE {
        return Err("expected the text of a Dockerfile, up to 32 KiB and without control characters");
    }
    if build.dockerfile.is_some() || build.r#static.is_some() {
        return Err("the build also has dockerfile or static; keep only one of them");
    }
    match build.strategy.unwrap_or_default() {
        Strategy::Auto | Strategy::Dockerfile => Ok(()),
        _ => Err("this needs the strategy auto or dockerfile"),
    }
}

pub(super) fn check_process(name: &str, process: &Process) -> Result<(), Problem> {
    let Some(build) = &process.build else { return Ok(()) };
    let key = format!("processes.{name}.build");
    if process.image.is_some() {
        return invalid(format!("{key}: the process also names an image; keep one of the two"));
    }
    if !build.settings.arch.is_empty() || build.settings.timeout.is_some() {
        return invalid(format!("{key}: arch and timeout apply to all images; move them to the app's own build"));
    }
    let is_folder = |path: &str| {
        (1..=LONGEST_CONTEXT).contains(&path.len()) && !path.starts_with('/') && !path.contains(char::is_control)
    };
    if build.context.as_deref().is_some_and(|path| !is_folder(path) || path.contains("://")) {
        return invalid(format!(
            "{key}.context: expected a folder of the source, such as frontend or .., in up to {LONGEST_CONTEXT} \
             characters"
        ));
    }
    // Like the context, the Dockerfile may lie in a parent folder. The build refuses a path that leaves the source.
    let dockerfile = build.settings.dockerfile.as_ref().map(|path| path.trim_start_matches("../").to_owned());
    check(&format!("processes.{name}."), &BuildSettings { dockerfile, ..build.settings.clone() })
}

#[cfg(test)]
mod tests {
    use crate::config::Config;
    use crate::{settings_file, validate};

    fn checked(process: &str) -> Result<(), String> {
        let file = settings_file::parse("f", &format!("processes:\n  api: {process}")).map_err(|it| it.to_string())?;
        validate::spec(&file.settings, &Config::default()).map_err(|problem| problem.to_string())
    }

    #[test]
    fn a_process_has_the_keys_and_forms_of_the_apps_build() {
        let text =
            "processes:\n  a: {build: web}\n  b: {build: {context: .., target: prod, env: {N: 1}}}\n  c: {build: {}}";
        let processes = settings_file::parse("f", text).unwrap().settings.processes;
        let builds = Vec::from_iter(processes.values().map(|process| serde_json::json!(process.build).to_string()));
        let second = r#"{"context":"..","env":[{"name":"N","value":"1"}],"target":"prod"}"#;
        assert_eq!(builds, [r#"{"context":"web"}"#, second, "{}"]);
        assert_eq!(checked("{build: {dockerfile: api/Dockerfile}, env: {PORT: 80}}"), Ok(()));
    }

    #[test]
    fn a_dockerfile_may_be_a_text_or_lie_outside_the_context() {
        let inline = |length: usize| checked(&format!("{{build: {{dockerfileInline: {}}}}}", "a".repeat(length)));
        assert_eq!(inline(32 << 10), Ok(()));
        assert!(inline((32 << 10) + 1).unwrap_err().contains("up to 32 KiB"));
        assert_eq!(checked("{build: {context: api, dockerfile: ../docker/api}}"), Ok(()));
    }

    #[test]
    fn an_app_has_a_limit_of_images() {
        let of = |count: usize| {
            let others = String::from_iter((1..count).map(|at| format!("\n  p{at}: {{build: p{at}}}")));
            checked(&format!("{{build: api}}{others}"))
        };
        assert_eq!(of(16), Ok(()));
        assert!(of(17).unwrap_err().contains("at most 16 different builds"));
    }

    #[test]
    fn a_fault_names_the_process() {
        for (process, want) in [
            ("{build: ., image: redis}", "processes.api.build: the process also names an image"),
            ("{build: {arch: [arm64]}}", "processes.api.build: arch and timeout"),
            ("{build: /srv}", "processes.api.build.context: expected"),
            ("{build: 'https://example.org/a.git'}", "processes.api.build.context: expected"),
            ("{build: {dockerfile: /Dockerfile}}", "processes.api.build.dockerfile: expected"),
            ("{build: {dockerfile: ../a/../../Dockerfile}}", "processes.api.build.dockerfile: expected"),
            ("{build: {dockerfileInline: ' '}}", "processes.api.build.dockerfileInline: expected"),
            ("{build: {dockerfileInline: FROM a, dockerfile: a}}", "keep only one of them"),
            ("{build: {dockerfileInline: FROM a, strategy: static}}", "needs the strategy auto or dockerfile"),
            ("{build: {env: {a.b: c}}}", "processes.api.build.env: a.b contains a dot"),
            ("{build: {env: [A=b]}}", "processes.api.build.env: expected lines"),
            ("{build: {contxt: a}}", "processes.api.build.contxt: unknown key; did you mean"),
        ] {
            let said = checked(process).unwrap_err();
            assert!(said.contains(want), "{said}");
        }
    }
}
