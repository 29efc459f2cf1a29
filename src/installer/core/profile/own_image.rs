//! What the values say of the image of our own pods.

use serde_json::Value;

use super::values::{Source, Values};
use super::{IMAGE, MAKE_PULL_SECRET, PULL_SECRET, REPOSITORY};

impl Values {
    /// Where the value `image` comes from.
    pub fn image_source(&self) -> Option<&Source> {
        self.entries.get(IMAGE).map(|entry| &entry.source)
    }

    /// The repository of the executable's image. There is none when another image is named.
    pub fn repository(&self) -> Option<&str> {
        let repository = self.get(REPOSITORY)?.as_str()?;
        (!repository.is_empty() && self.image_source() == Some(&Source::Executable)).then_some(repository)
    }

    /// Gives the executable's image its name in [`repository`](Self::repository), also in the lists to which a family
    /// has added it.
    pub fn pin_image(&mut self, reference: &str) {
        let Some(entry) = self.entries.get_mut(IMAGE) else { return };
        let unpinned = std::mem::replace(&mut entry.value, reference.into());
        let brought = self.entries.values_mut().filter(|entry| matches!(entry.source, Source::Brought { .. }));
        for item in brought.filter_map(|entry| entry.value.as_array_mut()).flatten() {
            if *item == unpinned {
                *item = reference.into();
            }
        }
    }

    /// Whether the installer makes [`PULL_SECRET`].
    pub fn makes_pull_secret(&self) -> bool {
        self.get(MAKE_PULL_SECRET) == Some(&Value::Bool(true))
    }

    /// Lets pods pull with the installer's own Secret, beside the user's.
    pub(super) fn add_pull_secret(&mut self) {
        if self.makes_pull_secret()
            && let Some(entry) = self.entries.get_mut("imagePullSecrets")
            && let Some(names) = entry.value.as_array_mut()
            && !names.contains(&PULL_SECRET.into())
        {
            names.push(PULL_SECRET.into());
        }
    }
}
