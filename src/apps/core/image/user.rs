//! The names in an image's `USER`, and their numbers in its `/etc/passwd` and `/etc/group`.

use bko_workload::image_config::RunConfig;
use serde_json::Value;

use crate::api::Image;

/// Where users are named.
pub const PASSWD: &str = "/etc/passwd";
/// Where groups are named.
pub const GROUP: &str = "/etc/group";

fn parts(user: &str) -> (&str, &str) {
    user.split_once(':').unwrap_or((user, ""))
}

/// Kubernetes takes no larger one.
fn number(text: &str) -> Option<u32> {
    text.parse::<i32>().ok()?.try_into().ok()
}

/// What is known without the image's files.
pub(crate) fn numbers(user: &str) -> (Option<u32>, Option<u32>) {
    let known = |name| if name == "root" { Some(0) } else { number(name) };
    (known(parts(user).0), known(parts(user).1))
}

/// A name that has no number yet, and the file that would have it.
pub fn unknown(image: &Image) -> Option<(&str, &'static str)> {
    let ((user, group), config) = (parts(&image.user), image.config.as_ref()?);
    let named = [(user, config.uid, PASSWD), (group, config.gid, GROUP)];
    named.into_iter().find(|(name, id, _)| !name.is_empty() && id.is_none()).map(|(name, _, file)| (name, file))
}

/// Looks up what [`unknown`] names in the text of that file. `config` is the image's configuration.
/// Returns whether it is there.
pub fn resolve(image: &mut Image, config: &Value, text: &str) -> bool {
    let Some((name, file)) = unknown(image) else { return false };
    let mut entries = text.lines().map(|line| line.trim().split(':').collect::<Vec<_>>());
    let Some(entry) = entries.find(|entry| entry[0] == name) else { return false };
    let (id, has_group) = (|at: usize| number(entry.get(at)?), !parts(&image.user).1.is_empty());
    let Some(found) = &mut image.config else { return false };
    if file == GROUP {
        found.gid = id(2);
    } else {
        (found.uid, found.gid) = (id(2), if has_group { found.gid } else { id(3) });
        let home = entry.get(5).filter(|home| home.starts_with('/') && home.len() <= 256);
        found.home = home.filter(|_| RunConfig::of(config).variable("HOME").is_none()).map(|home| (*home).into());
    }
    id(2).is_some()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn ids(config: Value) -> Value {
        let passwd =
            "root:x:0:0::/root:/bin/sh\n\napple:x:7:7::/:\napp:x:1001:1002::/srv/app:/bin/sh\nbad:x:-1:1::/:\n";
        let config = json!({"config": config});
        let mut image = crate::image::describe("i".into(), &config, Vec::new());
        while let Some((_, file)) = unknown(&image) {
            if !resolve(&mut image, &config, if file == PASSWD { passwd } else { "app:x:1002:\nstaff:x:50:app\n" }) {
                return json!(file);
            }
        }
        json!(image.config)
    }

    #[test]
    fn names_become_the_numbers_of_the_image() {
        assert_eq!(ids(json!({"User": "app"})), json!({"uid": 1001, "gid": 1002, "home": "/srv/app"}));
        assert_eq!(ids(json!({"User": "app:staff", "Env": ["HOME=/data"]})), json!({"uid": 1001, "gid": 50}));
        assert_eq!(ids(json!({"User": "5:staff"})), json!({"uid": 5, "gid": 50}));
        assert_eq!(ids(json!({"User": "app:0"}))["gid"], 0);
        assert_eq!(["ap", "bad", "app:none"].map(|user| ids(json!({"User": user}))), [PASSWD, PASSWD, GROUP]);
    }
}
