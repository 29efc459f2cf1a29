//! Makes a role's rules for each kind of add-on. Roles are constants, so this runs in the compiler.

use super::Rule;
use crate::bindings::AddonKind;

/// In place of a rule's resource: every kind of add-on, and the status of every kind.
pub(super) const ADDONS: &str = "{addons}";
pub(super) const ADDON_STATUSES: &str = "{addons}/status";

/// These rules, with one for each kind in place of those that name [`ADDONS`] or [`ADDON_STATUSES`].
macro_rules! role {
    ($($rule:expr),* $(,)?) => {{
        const SHORT: &[Rule] = &[$($rule),*];
        const COUNT: usize = role::expand(SHORT, &mut []);
        const ALL: [Rule; COUNT] = {
            let mut all = [SHORT[0]; COUNT];
            role::expand(SHORT, &mut all);
            all
        };
        &ALL
    }};
}
pub(super) use role;

/// Fills `all` as far as it has room, and returns how many rules there are.
pub(super) const fn expand(mut short: &[Rule], all: &mut [Rule]) -> usize {
    let (mut count, mut kind) = (0, 0);
    while let [(group, resource, verbs), rest @ ..] = short {
        let (resource, is_for_each) = match resource.as_bytes() {
            b"{addons}" => (AddonKind::ALL[kind].plural(), true),
            b"{addons}/status" => (AddonKind::ALL[kind].status(), true),
            _ => (*resource, false),
        };
        if count < all.len() {
            all[count] = (*group, resource, *verbs);
        }
        (count, kind) = (count + 1, kind + 1);
        if !is_for_each || kind == AddonKind::ALL.len() {
            (short, kind) = (rest, 0);
        }
    }
    count
}
