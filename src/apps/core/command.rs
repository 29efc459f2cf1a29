//! How a line is started, so that it goes through the image's `ENTRYPOINT` and gets SIGTERM.
//!
//! Commands are written for the kubelet, which replaces `$(NAME)` and halves `$$`.

use crate::api::ImageConfig;

pub(crate) const SHELL: &str = "/bin/sh";
/// Gives a command the environment that buildpacks have prepared.
pub(crate) const LAUNCHER: &str = "/cnb/lifecycle/launcher";
/// The folder with a link to the launcher for each process type. It comes first in the image's `PATH`.
pub(crate) const PROCESS_FOLDER: &str = "/cnb/process/";

const SHELLS: [&str; 4] = ["sh", "ash", "bash", "dash"];
/// They start a script in a shell that may hand no signal on, and then end without waiting for the script's program.
const SCRIPT_RUNNERS: [&str; 4] = ["npm", "npx", "pnpm", "yarn"];
/// Waits until the container has no other process.
const AFTER_ALL: &str = "while kill -0 -1 2>/dev/null; do sleep 1; done";

/// What only a shell can run.
const BUILT_IN: &str = "! . : { [ [[ alias case cd command echo eval exec exit export false for if printf pwd read set \
                        source test time trap true ulimit umask unset until wait while";

/// Words that the kubelet hands on as they are.
pub(crate) fn literal(words: &[String]) -> Vec<String> {
    words.iter().map(|word| word.replace('$', "$$")).collect()
}

/// A shell's line that the kubelet hands on as it is.
fn escaped(line: &str) -> String {
    line.replace("$$", "$$$$").replace("$(", "$$(")
}

/// The command that has a shell read a line.
pub fn shell(line: &str) -> Vec<String> {
    vec![SHELL.into(), "-c".into(), escaped(line)]
}

/// The line of `/bin/sh -c LINE`.
pub(crate) fn line(command: &[String]) -> Option<&str> {
    match command {
        [shell, flag, line] if shell == SHELL && flag == "-c" => Some(line),
        _ => None,
    }
}

/// The same for an image's own command, if its `CMD` or `ENTRYPOINT` has the shell form.
pub(crate) fn own_line(config: &ImageConfig) -> Option<String> {
    line(&config.entrypoint).or(line(&config.cmd)).map(escaped)
}

/// The image's own command as a list, if its program would miss SIGTERM: `["bash", "-c", LINE]` or `["npm", "start"]`.
pub(crate) fn own_list(config: &ImageConfig) -> Option<Vec<String>> {
    let (before, own) =
        if config.cmd.is_empty() { (&[][..], &config.entrypoint) } else { (&config.entrypoint[..], &config.cmd) };
    let started = match own.as_slice() {
        _ if !is_stock(before) => return None,
        [shell, flag, line] if is_shell(shell) && flag == "-c" => in_own_shell(shell, &escaped(line)),
        [program, ..] if SCRIPT_RUNNERS.contains(&program.as_str()) => {
            let line = escaped(&bko_base::shell::command_line(&[before, own].concat()));
            return Some(in_shell(&line));
        }
        _ => return None,
    };
    Some([literal(before), started].concat())
}

/// A shell that becomes the line's one command, or that supervises its several.
pub(crate) fn in_shell(line: &str) -> Vec<String> {
    in_own_shell(SHELL, line)
}

fn in_own_shell(shell: &str, line: &str) -> Vec<String> {
    let (rest, shell) = (without_exec(line), |script: String| vec![shell.into(), "-c".into(), script]);
    let is_simple = is_program(rest) && !rest.contains([';', '&', '|', '(', ')', '`', '\n']);
    let ends_in_exec = line.rsplit([';', '&', '|', '\n']).next().is_some_and(|last| last.trim().starts_with("exec "));
    // The inner shell of several commands puts its own end off until they have ended, since the container's end would
    // kill them.
    let several = "trap 'wait; exit 143' TERM; eval \"set --; $1\"";
    let (script, line) = match (is_simple, has_script_runner(rest)) {
        (true, false) => return shell(format!("exec {rest}")),
        (false, false) if ends_in_exec => return shell(line.into()),
        (false, false) => (supervisor("kill -TERM 0; wait $!; exit $?", several), line),
        (false, true) => {
            (supervisor(&format!("kill -TERM 0; wait $!; code=$?; {AFTER_ALL}; exit $code"), several), line)
        }
        (true, true) => (supervisor(&stop_child_first(), "eval \"set --; exec $1\""), rest),
    };
    [shell(script), vec!["sh".into(), line.into()]].concat()
}

/// A script that does `start` with the line in `$1`. A shell hands no signal on, so `stop` does. An image's
/// `STOPSIGNAL` may be another than SIGTERM.
fn supervisor(stop: &str, start: &str) -> String {
    format!("trap 'trap \"\" TERM; {stop}' TERM INT QUIT; ({start}) & wait $!")
}

/// Signals the child, and the other processes only once it has ended. If the child handles the signal or passes it on,
/// a second one would cut the program's drain short.
fn stop_child_first() -> String {
    format!("kill -TERM $!; wait $!; code=$?; kill -TERM 0; {AFTER_ALL}; exit $code")
}

fn list_supervisor() -> String {
    supervisor(&stop_child_first(), "exec \"$@\"")
}

/// Supervises `command` if `program`, which it starts, is a shell or a script runner. Any other program gets SIGTERM
/// itself, and its image may have no shell.
pub(crate) fn supervised(program: &str, command: Vec<String>) -> Vec<String> {
    let shell = match name(program) {
        // Unlike dash, bash passes on variables with a dot in their name.
        "bash" if program.starts_with('/') => program,
        "bash" => "/bin/bash",
        _ if is_shell(program) || is_script_runner(program) => SHELL,
        _ => return command,
    };
    [vec![shell.into(), "-c".into(), list_supervisor(), "sh".into()], command].concat()
}

/// A command as its author has written it, without the shells and the launcher that the platform puts before it, and
/// without the escapes for the kubelet.
pub fn as_written(mut command: &[String]) -> String {
    let is_supervisor = |script: &str| script.starts_with("trap 'trap \"\" TERM; ") && script.ends_with("& wait $!");
    let mut shown = Vec::new();
    loop {
        command = match command {
            [] => break,
            [launcher, dashes, rest @ ..] if launcher == LAUNCHER && dashes == "--" => rest,
            [_, flag, script, _, rest @ ..] if flag == "-c" && is_supervisor(script) => rest,
            [shell, flag, line] if shell == SHELL && flag == "-c" => {
                shown.push(without_exec(line));
                break;
            }
            // An entrypoint may stand before any of these.
            [word, rest @ ..] => {
                shown.push(word.as_str());
                rest
            }
        };
    }
    Vec::from_iter(shown.join(" ").split("$$").map(|part| part.replace("$(PORT)", "$PORT"))).join("$")
}

/// The words of a command without the shell that only supervises them.
pub(crate) fn without_supervisor(command: &[String]) -> &[String] {
    match command {
        [_, _, script, _, words @ ..] if *script == list_supervisor() => words,
        _ => command,
    }
}

pub(crate) fn is_shell(program: &str) -> bool {
    SHELLS.contains(&name(program))
}

pub(crate) fn is_script_runner(program: &str) -> bool {
    SCRIPT_RUNNERS.contains(&name(program))
}

/// The launcher cannot run twice, because it removes its own settings from the environment.
pub(crate) fn names_launcher(command: &[String]) -> bool {
    command.iter().any(|word| word.contains(LAUNCHER) || word.contains(PROCESS_FOLDER))
}

/// Whether a line is better under [`in_shell`], even if it needs no shell.
pub(crate) fn needs_supervisor(config: &ImageConfig, line: &str) -> bool {
    has_script_runner(line) && (config.buildpacks || is_stock(&config.entrypoint))
}

fn has_script_runner(line: &str) -> bool {
    line.split_whitespace().any(|word| SCRIPT_RUNNERS.contains(&word))
}

/// Any other entrypoint may look at its arguments, or have to be the first process.
fn is_stock(entrypoint: &[String]) -> bool {
    entrypoint.is_empty() || entrypoint == ["docker-entrypoint.sh"]
}

/// The words of a line that needs no shell, so that it runs in an image without one.
pub(crate) fn without_shell(line: &str, has_port: bool) -> Option<Vec<String>> {
    let mut rest = Some(without_exec(line)).filter(|rest| is_program(rest))?;
    let (mut words, mut word, mut quote) = (Vec::new(), None::<String>, None);
    while let Some(next) = rest.chars().next() {
        let mut length = next.len_utf8();
        match (quote, next) {
            (None | Some('"'), '$') if has_port => {
                length = port(rest)?;
                word.get_or_insert_default().push_str("$(PORT)");
            }
            (_, '$' | '`' | '\\' | '\n') => return None,
            (None, ' ' | '\t') => words.extend(word.take()),
            (None, '"' | '\'') => (quote, word) = (Some(next), Some(word.unwrap_or_default())),
            (Some(open), _) if open == next => quote = None,
            (None, _) if !next.is_alphanumeric() && !"-_./:=,@%+".contains(next) => return None,
            _ => word.get_or_insert_default().push(next),
        }
        rest = &rest[length..];
    }
    words.extend(word);
    quote.is_none().then_some(words)
}

fn name(program: &str) -> &str {
    program.rsplit('/').next().unwrap_or(program)
}

fn without_exec(line: &str) -> &str {
    line.trim().strip_prefix("exec ").map_or(line.trim(), str::trim_start)
}

fn is_program(line: &str) -> bool {
    let is_built_in = |first| BUILT_IN.split(' ').any(|word| word == first);
    let first = line.split_whitespace().next();
    first.is_some_and(|first| !first.contains(['=', '<', '>']) && !first.starts_with(['#', '-']) && !is_built_in(first))
}

/// The length of `$PORT`, `${PORT}` or `${PORT:-5000}` at the start of a text.
fn port(text: &str) -> Option<usize> {
    if let Some(rest) = text.strip_prefix("$PORT") {
        return (!rest.starts_with(|next: char| next.is_ascii_alphanumeric() || next == '_')).then_some("$PORT".len());
    }
    let (inside, _) = text.strip_prefix("${PORT")?.split_once('}')?;
    let default = inside.strip_prefix(":-").or(inside.strip_prefix('-'));
    let is_plain = inside.is_empty() || default.is_some_and(|number| number.parse::<u16>().is_ok());
    is_plain.then_some("${PORT}".len() + inside.len())
}

/// Lets the kubelet replace `$PORT` in a list of words. A script after `-c` is left to its shell.
pub(crate) fn with_port(words: &[String]) -> Vec<String> {
    let replaced = |(at, word): (usize, &String)| {
        if at > 0 && words[at - 1].starts_with('-') && words[at - 1].ends_with('c') && word.contains(' ') {
            return word.clone();
        }
        let (mut done, mut rest) = (String::new(), word.as_str());
        while let Some(start) = rest.find('$') {
            let (before, from) = rest.split_at(start);
            let kept = if from.starts_with("$$") { "$$" } else { "$" };
            let (text, length) = port(from).map_or((kept, kept.len()), |length| ("$(PORT)", length));
            done.extend([before, text]);
            rest = &from[length..];
        }
        done + rest
    };
    words.iter().enumerate().map(replaced).collect()
}

/// A command behind the image's `ENTRYPOINT`, as `docker run` starts it. An entrypoint in shell form would ignore it,
/// and a command that begins with the entrypoint has it already.
pub(crate) fn entered(config: &ImageConfig, command: Vec<String>) -> Vec<String> {
    let mut entrypoint =
        if config.buildpacks { vec![LAUNCHER.into(), "--".into()] } else { literal(&config.entrypoint) };
    let is_shell_form = entrypoint.len() == 3 && entrypoint[1] == "-c" && entrypoint[0].ends_with("sh");
    let supervised = match command.as_slice() {
        [shell, _, _, zero, line] if shell == SHELL && zero == "sh" => Some(line.as_str()),
        _ => None,
    };
    let repeated =
        line(&command).or(supervised).map(|line| without_exec(line).split(' ').map(str::to_owned).collect::<Vec<_>>());
    let words = repeated.as_ref().unwrap_or(&command);
    if is_shell_form || words.starts_with(&entrypoint) || (config.buildpacks && names_launcher(&command)) {
        return command;
    }
    // `ENTRYPOINT ["python", "main.py"]` without a `CMD` is the program, and would take `python worker.py` as arguments.
    let program = |words: &[String]| words.first().map(|word| name(word).to_owned());
    if config.cmd.is_empty() && !entrypoint[0].ends_with("sh") && program(words) == program(&entrypoint) {
        return command;
    }
    // A shell such as `bash -l -c` takes one script, and then its arguments.
    if entrypoint[0].ends_with("sh") && entrypoint.last().is_some_and(|last| ["-c", "-lc"].contains(&last.as_str())) {
        entrypoint.extend(["exec \"$@\"".into(), "sh".into()]);
    }
    [entrypoint, command].concat()
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead as _, BufReader};
    use std::os::unix::process::CommandExt as _;
    use std::process::{Command, Stdio};

    use super::*;

    fn words(text: &str) -> Vec<String> {
        text.split_terminator('|').map(str::to_owned).collect()
    }

    #[test]
    fn a_simple_line_needs_no_shell() {
        for (line, want) in [
            ("exec  node server.js ", "node|server.js"),
            ("gunicorn 'app:make()' -b \"[::]:$PORT\" ''", "gunicorn|app:make()|-b|[::]:$(PORT)||"),
            ("rails s -p ${PORT:-3000} --pid=${PORT}.pid", "rails|s|-p|$(PORT)|--pid=$(PORT).pid"),
        ] {
            assert_eq!(without_shell(line, true), Some(words(want)), "{line}");
        }
        for line in ["a $PORTS", "a '$PORT'", "a *.jar", "a ~/b", "a 'b", "A=b c", "cd x", "a > b", "a # b", "a; b", ""]
        {
            assert_eq!(without_shell(line, true), None, "{line}");
        }
        assert_eq!(without_shell("a $PORT", false), None);
        assert_eq!(in_shell("java $OPTS -jar *.jar"), words("/bin/sh|-c|exec java $OPTS -jar *.jar"));
        assert_eq!(in_shell("migrate && exec serve"), words("/bin/sh|-c|migrate && exec serve"));
    }

    #[test]
    fn a_command_is_shown_as_it_was_written() {
        let entry = ImageConfig { entrypoint: words("/entry"), ..ImageConfig::default() };
        let packs = ImageConfig { buildpacks: true, ..ImageConfig::default() };
        for line in ["serve $A", "date; sleep $(cat n) $$", "npm start", "migrate && npm start", "a && exec b"] {
            let started = in_shell(&escaped(line));
            assert_eq!(as_written(&started), line);
            assert_eq!(as_written(&entered(&packs, started.clone())), line);
            assert_eq!(as_written(&entered(&entry, started)), format!("/entry {line}"));
        }
        assert_eq!(as_written(&supervised("npm", words("npm|run|web"))), "npm run web");
        assert_eq!(as_written(&without_shell("serve -p $PORT", true).unwrap()), "serve -p $PORT");
    }

    #[test]
    fn the_port_is_replaced_in_a_list() {
        let given = words("httpd|-p|$PORT|:${PORT}|$$PORT|$PORTS|$(PORT)|$|-c|echo '$PORT'");
        assert_eq!(with_port(&given), words("httpd|-p|$(PORT)|:$(PORT)|$$PORT|$PORTS|$(PORT)|$|-c|echo '$PORT'"));
    }

    #[test]
    fn a_command_goes_through_the_entrypoint_once() {
        for (entrypoint, command, want) in [
            ("", "a|b", "a|b"),
            ("/entry|$x", "a", "/entry|$$x|a"),
            ("python", "python|app.py", "python|app.py"),
            ("python", "/bin/sh|-c|exec python $A", "/bin/sh|-c|exec python $A"),
            ("/usr/bin/python|main.py", "python|worker.py", "python|worker.py"),
            ("python|manage.py", "rqworker", "python|manage.py|rqworker"),
            ("sh|/entry.sh", "sh|work.sh", "sh|/entry.sh|sh|work.sh"),
            ("/bin/sh|-c|serve", "a", "a"),
            ("bash|-l|-c", "a|b", "bash|-l|-c|exec \"$@\"|sh|a|b"),
        ] {
            let config = ImageConfig { entrypoint: words(entrypoint), ..ImageConfig::default() };
            assert_eq!(entered(&config, words(command)), words(want));
        }
        let npm = ImageConfig { entrypoint: words("npm"), cmd: words("start"), ..ImageConfig::default() };
        assert_eq!(entered(&npm, in_shell("npm run $TASK")), in_shell("npm run $TASK"));
    }

    #[test]
    fn sigterm_reaches_the_commands_of_a_compound_line_and_they_end_first() {
        for script in ["a; b", "npm start", "a; npm start"].map(|line| in_shell(line).remove(2)) {
            assert!(!script.contains("$$") && !script.contains("$("), "the kubelet would change {script}");
        }
        let start = |line: &str| {
            let command = in_shell(line);
            Command::new(&command[0]).args(&command[1..]).process_group(0).stdout(Stdio::piped()).spawn().unwrap()
        };
        assert_eq!(start("true && exit $((7 + $#))").wait().unwrap().code(), Some(7));
        let folder = std::env::temp_dir().join(format!("bko-drained-{}", std::process::id()));
        let server =
            format!("trap 'sleep 0.2; mkdir {}; exit' TERM; echo up; while :; do sleep 0.1; done", folder.display());
        let mut child = start(&format!("cd / && sh -c \"{server}\"; echo next"));
        let mut lines = BufReader::new(child.stdout.take().unwrap()).lines().map(Result::unwrap);
        assert_eq!(lines.next().unwrap(), "up");
        Command::new(SHELL).args(["-c", &format!("kill -TERM {}", child.id())]).status().unwrap();
        assert_eq!(child.wait().unwrap().code(), Some(143));
        std::fs::remove_dir(folder).expect("the server has drained before the end");
        assert_eq!(lines.next(), None);
    }
}
