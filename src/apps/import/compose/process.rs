//! The instances of a service, and their limits. Pure.

use std::time::Duration;

use super::super::{Node, Plan, amounts};
use super::interpolation::Dotenv;
use super::merged::Merged;

const SECOND: Duration = Duration::from_secs(1);

pub(super) fn resources<'a>(keys: &Merged<'a>, process: &str, dotenv: &Dotenv, plan: &mut Plan) {
    let at = |key| ["processes", process, key];
    let deploy = keys.get("deploy");
    let limits = deploy.get("resources").get("limits");
    for (from, count) in [deploy.get("replicas"), keys.get("scale")].iter().filter_map(|key| dotenv.read(key)) {
        match count.parse::<u32>() {
            Ok(count) => plan.set(&from, &at("replicas"), count),
            Err(_) => from.leave("expected a number"),
        }
    }
    let limit = |key: &Merged<'a>| {
        let (from, amount) = dotenv.read(key)?;
        if amount.parse() == Ok(0.0_f64) {
            from.needless("0 means no limit, so the process has the default size");
            return None;
        }
        Some((from, amount))
    };
    for (from, size) in [limits.get("memory"), keys.get("mem_limit")].iter().filter_map(limit) {
        match amounts::size(&size, 1) {
            Some(size) => plan.set(&from, &at("memory"), size),
            None => from.leave("expected a size, such as 512m"),
        }
    }
    for (from, cpus) in [limits.get("cpus"), keys.get("cpus")].iter().filter_map(limit) {
        plan.set(&from, &at("cpu"), cpus);
        from.remark("the same amount is also reserved");
    }
    if let Some((from, time)) = dotenv.read(&keys.get("stop_grace_period")) {
        amounts::set_time(plan, &from, &at("stopTimeout"), Some(time), SECOND);
    }
    deploy.get("resources").get("reservations").nodes().for_each(Node::see);
}
