//! The unset variables that cannot just be empty: `PORT`, and those in keys that no config var can change later. Pure.

use std::collections::BTreeSet;

use serde_json::Value;

use super::super::service::Service;
use super::member::Member;
use super::public::Host;
use super::variables::{UNSET_PORT, Variables};
use super::{File, template};

/// Each key with what it decides.
const FIXED: [(&str, &str); 4] = [("image", "image"), ("ports", "port"), ("expose", "port"), ("volumes", "mount")];

pub(super) fn name(service: &Service<'_>, file: &File<'_, '_>, variables: &mut Variables) {
    for (key, what) in FIXED.into_iter().filter(|(key, _)| *key != "image" || !service.is_built()) {
        let keys = service.keys.get(key);
        for from in if key == "image" { Vec::from_iter(keys.last()) } else { keys.items() } {
            // Coolify writes the `content` of a mount as it is.
            let fields = from.peek().as_object().into_iter().flatten().filter(|(field, _)| *field != "content");
            let texts = fields.map(|(_, value)| value).chain([from.peek()]).filter_map(Value::as_str);
            let gaps = BTreeSet::from_iter(texts.flat_map(|text| template::names(&file.dotenv.expand(text).template)));
            for name in gaps.iter().filter(|name| !["", "PWD"].contains(&name.as_str())) {
                if variables.value_or_default(name).is_none_or(|value| template::plain(&value).is_none()) {
                    from.remark(&format!(
                        "{name} is not set, and no config var can change this {what}; set it in {} and import \
                         again, or edit shpyrd.yaml",
                        file.dotenv.file()
                    ));
                }
            }
        }
    }
}

/// The port on which own code must listen, if anything leads to it.
fn listening_port(service: &Service<'_>, hosts: &[Host<'_, '_>]) -> Option<u16> {
    let build = service.build.as_ref().filter(|_| !service.is_proxy())?;
    let listens = hosts.iter().any(|host| host.reaches(service))
        || ["ports", "expose"].iter().any(|key| service.keys.get(key).exists());
    let of_host = hosts.iter().filter(|host| host.service.name == service.name).find_map(|host| host.port);
    of_host.or_else(|| build.port()).filter(|_| listens)
}

/// An empty `PORT` would hide the default of the image or the code. It becomes the port of the process if that is known,
/// and otherwise stays unset until the user sets its config var.
pub(super) fn fill_port(member: &mut Member<'_, '_>, hosts: &[Host<'_, '_>], variables: &mut Variables) {
    let port = listening_port(member.service, hosts);
    if let Some(port) = port {
        let commands = [&mut member.entrypoint, &mut member.command, &mut member.check].into_iter().flatten();
        let values = member.env.values_mut().map(|(_, value)| value);
        for text in commands.flat_map(|command| &mut command.words).chain(values) {
            *text = template::replace(text, |found| {
                if found.name == UNSET_PORT { port.to_string() } else { found.written.to_owned() }
            });
        }
    }
    let Some((_, value)) = member.env.get_mut("PORT") else { return };
    if template::with_defaults(value).is_empty() {
        *value = match (port, template::names(value).first()) {
            (Some(port), _) => port.to_string(),
            // A process of the app's image gets no `PORT` from its `env`.
            (None, Some(name)) if !member.has_app_image => variables.hand_on(name),
            (None, _) => String::new(),
        };
    }
}
