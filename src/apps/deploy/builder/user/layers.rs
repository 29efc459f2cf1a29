//! Whether an image is given a user, what that user owns, and the Dockerfile that says so. Pure.

use std::collections::BTreeSet;

use serde_json::Value;

/// User and group. It is the same in every image, so the files of a volume stay the app's.
const ID: &str = "1000";
/// The steps ran as root, so this is where they have put what belongs in a home.
const HOME: &str = "/root";
/// Large, and seldom changed. Their layer comes from the cache when only the app's code is new.
const DEPENDENCIES: [&str; 4] = ["node_modules", ".venv", "venv", "vendor"];
/// What is not the app's when it works in `/`.
const SYSTEM: &str = "bin boot dev etc home lib lib32 lib64 libx32 media mnt nix opt proc run sbin srv sys tmp usr var";
/// Each is a layer.
const MOST_VOLUMES: usize = 8;
const FIRST_UNPRIVILEGED_PORT: u16 = 1024;

/// The user that an image gets. Paths have no `.`, no `..` and no `/` at their end, so the top is empty.
#[derive(Debug)]
pub(super) struct Owner {
    workdir: String,
    home: String,
    volumes: Vec<String>,
    /// Whether it has `ONBUILD`, which a build that starts from it would run.
    pub(super) has_triggers: bool,
}

impl Owner {
    /// None for an image that stays as it is. `root` is `build.root`.
    pub(super) fn of(config: &Value, root: Option<bool>) -> Option<Self> {
        let keys = |name: &str| config[name].as_object().into_iter().flat_map(|map| map.keys());
        let mut ports = keys("ExposedPorts").filter_map(|port| port.split(['/', '-']).next()?.parse::<u16>().ok());
        let user = config["User"].as_str().unwrap_or_default().split(':').next().unwrap_or_default();
        let is_given = match root {
            Some(root) => !root && (matches!(user, "" | "root") || user.parse() == Ok(0u32)),
            None => user.is_empty() && ports.all(|port| port >= FIRST_UNPRIVILEGED_PORT),
        };
        let mut env = config["Env"].as_array().into_iter().flatten().filter_map(Value::as_str);
        let home = env.rfind(|variable| variable.starts_with("HOME=")).and_then(|it| it.strip_prefix("HOME="));
        let home = home.filter(|home| home.starts_with('/') && !home.contains([':', '\n'])).map(clean);
        is_given.then(|| Self {
            workdir: clean(config["WorkingDir"].as_str().unwrap_or_default()),
            home: home.filter(|home| !home.is_empty()).unwrap_or_else(|| HOME.into()),
            volumes: keys("Volumes").map(|path| clean(path)).filter(|it| !it.is_empty()).take(MOST_VOLUMES).collect(),
            has_triggers: config["OnBuild"].as_array().is_some_and(|triggers| !triggers.is_empty()),
        })
    }

    pub(super) fn describe(&self) -> String {
        let workdir = if self.workdir.is_empty() { "the app's files in /" } else { &self.workdir };
        format!("the image will run as user {ID}, who owns {workdir} and the home {}", self.home)
    }

    /// `/etc/passwd` and `/etc/group` with that user. One who has the number already keeps name and shell.
    pub(super) fn accounts(&self, passwd: &str, group: &str) -> [String; 2] {
        let user = |name: &str, old: &[&str]| {
            format!("{name}:x:{ID}:{ID}::{}:{}", self.home, old.get(6).unwrap_or(&"/bin/sh"))
        };
        let own = |name: &str, old: &[&str]| if old.is_empty() { format!("{name}:x:{ID}:") } else { old.join(":") };
        [with_entry(passwd, user), with_entry(group, own)]
    }

    /// Its context has the folder `empty` and, with `accounts`, the files `passwd` and `group`.
    pub(super) fn dockerfile(&self, image: &str, accounts: bool) -> String {
        let mut lines = vec![format!("FROM {image} AS app"), "FROM app".into()];
        lines.extend(accounts.then(|| "COPY passwd group /etc/".into()));
        if self.home == HOME {
            lines.extend([format!("COPY --chown={ID}:{ID} empty {HOME}"), format!("ENV HOME={HOME}")]);
        }
        let folders: BTreeSet<_> = self.volumes.iter().chain([&self.home, &self.workdir]).cloned().collect();
        let dependencies = DEPENDENCIES.map(|name| format!("{}/{name}", self.workdir));
        lines.push(copy(&dependencies.each_ref().map(|path| pattern(path)), &[]));
        for folder in &folders {
            let inside = folders.iter().chain(&dependencies).filter(|path| path.starts_with(&format!("{folder}/")));
            let mut excluded: Vec<_> = inside.map(|path| pattern(path)).collect();
            if folder.is_empty() {
                excluded.extend(SYSTEM.split(' ').map(str::to_owned));
            }
            lines.push(copy(&[pattern(folder)], &excluded));
        }
        lines.push(format!("USER {ID}:{ID}\n"));
        lines.join("\n")
    }
}

/// With `--link`, a layer stays in the cache until its own files change. With `--parents`, the folders above keep
/// their modes, and no link is followed.
fn copy(patterns: &[String], excluded: &[String]) -> String {
    let excluded: String = excluded.iter().flat_map(|pattern| [" --exclude=", pattern]).collect();
    let patterns: String = patterns.iter().flat_map(|pattern| [" /", pattern]).collect();
    format!("COPY --link --parents --from=app --chown={ID}:{ID}{excluded}{patterns} /")
}

/// Matches a path, with no character that a Dockerfile would read. It always has a wildcard, so that the path may be
/// missing.
fn pattern(path: &str) -> String {
    let Some(path) = path.strip_prefix('/') else { return "*".into() };
    let matching = |(at, c): (usize, char)| match c {
        _ if at == 0 && c.is_ascii_alphanumeric() => format!("[{c}]"),
        _ if at > 0 && (c.is_ascii_alphanumeric() || "/._-".contains(c)) => c.into(),
        _ => "?".into(),
    };
    path.char_indices().map(matching).collect()
}

fn clean(path: &str) -> String {
    let mut parts = Vec::new();
    for part in path.split('/') {
        match part {
            "" | "." => {}
            ".." => drop(parts.pop()),
            part => parts.push(part),
        }
    }
    parts.into_iter().flat_map(|part| ["/", part]).collect()
}

/// A file of accounts in which `entry` has written the line of [`ID`], from its name and the fields that it had.
fn with_entry(file: &str, entry: impl Fn(&str, &[&str]) -> String) -> String {
    let rows: Vec<Vec<&str>> = file.lines().map(|line| line.split(':').collect()).collect();
    let mut lines: Vec<_> = file.lines().map(str::to_owned).collect();
    match rows.iter().position(|row| row.get(2) == Some(&ID)) {
        Some(at) => lines[at] = entry(rows[at][0], &rows[at]),
        None if rows.iter().any(|row| row[0] == "app") => lines.push(entry(&format!("app{ID}"), &[])),
        None => lines.push(entry("app", &[])),
    }
    lines.join("\n") + "\n"
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_image_gets_a_user_unless_it_has_one_or_needs_root() {
        // With build.root not given, false and true.
        for (user, port, want) in [
            ("", "1024/tcp", [true, true, false]),
            ("", "80/tcp", [false, true, false]),
            ("", "53/udp", [false, true, false]),
            ("root", "8080/tcp", [false, true, false]),
            ("0:0", "8080/tcp", [false, true, false]),
            ("node", "8080/tcp", [false; 3]),
            ("1001:0", "80/tcp", [false; 3]),
        ] {
            let config = json!({"User": user, "ExposedPorts": {port: {}, "9000/tcp": {}}});
            let given = [None, Some(false), Some(true)].map(|root| Owner::of(&config, root).is_some());
            assert_eq!(given, want, "{user} {port}");
        }
    }

    #[test]
    fn other_accounts_stay_and_no_name_or_number_is_there_twice() {
        let owner = Owner::of(&json!({"Env": ["HOME=/srv/"]}), None).unwrap();
        assert_eq!(owner.accounts("", ""), ["app:x:1000:1000::/srv:/bin/sh\n", "app:x:1000:\n"]);
        assert_eq!(
            owner.accounts("root:x:0:0::/root:/bin/sh\nnode:x:1000:1000::/home/node:/bin/bash\n", "node:x:1000:a\n"),
            ["root:x:0:0::/root:/bin/sh\nnode:x:1000:1000::/srv:/bin/bash\n", "node:x:1000:a\n"]
        );
        assert_eq!(owner.accounts("", "app:x:7:")[1], "app:x:7:\napp1000:x:1000:\n");
    }

    #[test]
    fn no_path_gets_into_the_dockerfile_as_it_is() {
        let config = json!({"WorkingDir": "/x/../a $b\nRUN \"c\"/", "Env": ["HOME=/"]});
        let dockerfile = Owner::of(&config, None).unwrap().dockerfile("i", false);
        assert!(dockerfile.contains(" /[a]??b?RUN??c? /\n") && dockerfile.contains("ENV HOME=/root\n"), "{dockerfile}");
    }
}
