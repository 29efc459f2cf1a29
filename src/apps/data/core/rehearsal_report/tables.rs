//! Describes what a release command did to one table, as a row of the rehearsal's report.
//!
//! In: the findings of a table. Out: the cells of its row. IO: none.

use bko_apps_core::api::{ColumnFindings, TableFindings};

use super::{format_count, format_millis, line, plural};

/// The report's cells for one table. `prefix` names the database if the app has several.
pub(super) fn row(prefix: &str, table: &TableFindings) -> [String; 5] {
    let (rows, change) = match (table.rows_before, table.rows_after) {
        (Some(before), Some(after)) if before == after => (format_count(before), None),
        (Some(before), Some(after)) => (format!("{} -> {}", format_count(before), format_count(after)), None),
        (Some(before), None) => (format!("{} -> 0", format_count(before)), Some("dropped")),
        (None, Some(after)) => (format_count(after), Some("new")),
        (None, None) => ("-".into(), table.view_dropped.then_some("view dropped")),
    };
    let mut changes = Vec::from_iter(change.map(str::to_owned));
    changes.extend(table.renamed_to.iter().map(|name| format!("renamed to {name}")));
    changes.extend(table.rewritten.then(|| "rewritten".to_owned()));
    if table.rows_missing > 0 {
        changes.push(format!("{} deleted or given another key", estimate(table, table.rows_missing, "row")));
    }
    changes.extend(table.columns.iter().map(|column| describe_column(table, column)));
    if table.omitted_columns > 0 {
        changes.push(format!("{} changed", plural(table.omitted_columns.into(), "more column")));
    }
    if table.rows_locked > 0 {
        let duration = (table.rows_locked_millis > 0).then(|| format_millis(table.rows_locked_millis));
        let duration = duration.map(|time| format!(" (longest transaction {time})")).unwrap_or_default();
        changes.push(format!("{} written or locked{duration}", plural(table.rows_locked, "row")));
    }
    let blocked = |millis: i64| if millis > 0 { format_millis(millis) } else { "-".into() };
    let (reads, writes) = (blocked(table.reads_blocked_millis), blocked(table.writes_blocked_millis));
    [format!("{prefix}{}", table.name), rows, reads, writes, changes.join(", ")].map(|cell| line(&cell))
}

/// All changes to a column, such as `column price narrowed from numeric to integer with 20 values changed`.
fn describe_column(table: &TableFindings, column: &ColumnFindings) -> String {
    let name = &column.name;
    if column.is_dropped() && table.rows_before.is_none() {
        return format!("column {name} removed from the view");
    } else if column.is_dropped() {
        return format!("column {name} dropped with {}", plural(column.values, "value"));
    }
    let renamed = column.renamed_to.as_ref().map(|new| format!("renamed to {new}"));
    let verb = if column.narrowed { "narrowed" } else { "converted" };
    let types = column.old_type.as_ref().zip(column.new_type.as_ref());
    let converted = types.map(|(old, new)| format!("{verb} from {old} to {new}"));
    let schema = Vec::from_iter(renamed.into_iter().chain(converted)).join(" and ");
    let counts = [(column.lost, "lost"), (column.changed, "changed")].into_iter().filter(|(count, _)| *count > 0);
    let values = Vec::from_iter(counts.map(|(count, what)| format!("{} {what}", estimate(table, count, "value"))));
    match (schema.as_str(), values.join(" and ").as_str()) {
        (schema, "") => format!("column {name} {schema}"),
        ("", values) => format!("column {name} has {values}"),
        (schema, values) => format!("column {name} {schema} with {values}"),
    }
}

/// A count from the comparison of a table's values, which is only approximate if that used a sample.
pub(crate) fn estimate(table: &TableFindings, count: i64, noun: &str) -> String {
    format!("{}{}", if table.rows_compared.is_some() { "about " } else { "" }, plural(count, noun))
}
