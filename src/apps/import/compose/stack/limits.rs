//! The limits of an app, checked before its settings are written, so that each gives one message. Pure.

use bko_apps_core::api::MOST_PROCESS_TYPES;
use bko_apps_core::validate::{LARGEST_TOTAL, MOST_VARIABLES};

use super::member::{Kind, Member};

/// Fails for too many services or variables. Of too many bytes of mounted files, the largest files are named as lost.
pub(super) fn check(members: &mut [Member<'_, '_>]) -> Result<(), String> {
    if members.len() > MOST_PROCESS_TYPES {
        return Err(format!(
            "{} services would be processes, and an app has at most {MOST_PROCESS_TYPES}; give some a profile",
            members.len()
        ));
    }
    if let Some(member) = members.iter().find(|member| member.env.len() > MOST_VARIABLES) {
        let (name, count) = (&member.service.name, member.env.len());
        return Err(format!("{name} has {count} variables, and a process has at most {MOST_VARIABLES}"));
    }
    let most = LARGEST_TOTAL >> 10;
    let variables = members.iter().flat_map(|member| &member.env).map(|(name, (_, value))| name.len() + value.len());
    let Some(mut free) = LARGEST_TOTAL.checked_sub(variables.sum()) else {
        return Err(format!("the variables of all services have more than {most} KiB, which is the limit of an app"));
    };
    let mut mounts = Vec::from_iter(members.iter_mut().flat_map(|member| &mut member.mounts));
    mounts.sort_by_key(|mount| mount.text().map(String::len));
    for mount in mounts {
        match free.checked_sub(mount.text().map_or(0, String::len)) {
            Some(rest) => free = rest,
            None => {
                let advice = format!(
                    "all variables and mounted files may have {most} KiB together; copy large files into an image"
                );
                mount.kind = Kind::Lost(advice);
            }
        }
    }
    Ok(())
}
