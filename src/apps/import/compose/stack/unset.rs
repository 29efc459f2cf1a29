//! Names the unset variables in those keys of a service that no config var can change later. Pure.

use std::collections::BTreeSet;

use serde_json::Value;

use super::super::service::Service;
use super::variables::Variables;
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
