//! Searches, sorts and pages a list that an operation gives whole. Pure.

use minijinja::value::Kwargs;
use minijinja::{Error, Value, context};

const PAGE: usize = 100;

/// `list|listing(query, search=[…], sort="name")`. It heeds `q`, `sort` (with `-` to descend) and `page`. What it
/// cannot heed, it says in `ignored`.
pub(crate) fn listing(list: &Value, query: &Value, options: Kwargs) -> Result<Value, Error> {
    let asked = |name| query.get_attr(name).ok().and_then(|value| value.as_str().map(str::to_owned));
    let searched: Vec<String> = options.get::<Option<_>>("search")?.unwrap_or_default();
    let usual: Option<String> = options.get("sort")?;
    let size = options.get::<Option<usize>>("size")?.unwrap_or(PAGE).max(1);
    options.assert_all_used()?;

    let words = asked("q").unwrap_or_default().to_lowercase();
    let mut rows: Vec<Value> = list.try_iter()?.collect();
    let mut ignored = Vec::new();
    let mut sort = asked("sort");
    let is_unknown = |sort: &mut String| rows.iter().all(|row| field(row, sort.trim_start_matches('-')).is_none());
    if let Some(unknown) = sort.take_if(is_unknown) {
        ignored.push(format!("cannot sort by `{}`, so the default order is used", unknown.trim_start_matches('-')));
    }
    let sort = sort.or(usual).unwrap_or_default();
    rows.retain(|row| {
        let text = Vec::from_iter(searched.iter().filter_map(|name| field(row, name)).map(|it| it.to_string()));
        let text = text.join(" ").to_lowercase();
        searched.is_empty() || words.split_whitespace().all(|word| text.contains(word))
    });
    let key = |row: &Value| {
        let value = field(row, sort.trim_start_matches('-'))?;
        Some(value.as_str().map_or_else(|| value.clone(), |text| text.to_lowercase().into()))
    };
    if sort.starts_with('-') {
        rows.sort_by_cached_key(|row| std::cmp::Reverse(key(row)));
    } else {
        rows.sort_by_cached_key(key);
    }
    let (total, pages) = (rows.len(), rows.len().div_ceil(size).max(1));
    let page = asked("page").and_then(|page| page.parse().ok()).unwrap_or(1).clamp(1, pages);
    if let Some(absent) = asked("page").filter(|asked| asked.parse() != Ok(page)) {
        ignored.push(format!("there is no page `{absent}`, so this is page {page}"));
    }
    let rows = Vec::from_iter(rows.into_iter().skip((page - 1) * size).take(size));
    Ok(context! { rows, total, page, pages, sort, ignored })
}

/// By a name such as `status.phase`.
fn field(row: &Value, name: &str) -> Option<Value> {
    let found = name.split('.').try_fold(row.clone(), |value, name| value.get_attr(name).ok());
    found.filter(|value| !value.is_undefined() && !value.is_none())
}

#[cfg(test)]
mod tests {
    use minijinja::Environment;

    use super::*;

    #[test]
    fn a_list_is_searched_then_sorted_then_paged() {
        let mut templates = Environment::new();
        templates.add_filter("listing", listing);
        let shown = |query: &str| {
            let rows = "[{'name': 'b-x', 'a': {'n': 10}}, {'name': 'C-x', 'a': {'n': 9}}, {'name': 'a'}]";
            let list = format!("{{% set it = {rows}|listing({query}, search=['name'], sort='name', size=2) %}}");
            let print = "{{ it.rows|map(attribute='name')|join(' ') }}; {{ it.total }}; {{ it.page }}";
            let print = format!("{print}{{% for note in it.ignored %}}; {{{{ note }}}}{{% endfor %}}");
            templates.render_str(&(list + &print), context! {}).unwrap()
        };
        assert_eq!(shown("{}"), "a b-x; 3; 1");
        assert_eq!(shown("{'page': '9'}"), "C-x; 3; 2; there is no page `9`, so this is page 2");
        assert_eq!(shown("{'page': '2'}"), "C-x; 3; 2");
        assert_eq!(shown("{'page': 'x'}"), "a b-x; 3; 1; there is no page `x`, so this is page 1");
        assert_eq!(shown("{'sort': '-z'}"), "a b-x; 3; 1; cannot sort by `z`, so the default order is used");
        assert_eq!(shown("{'sort': '-a.n'}"), "b-x C-x; 3; 1");
        assert_eq!(shown("{'q': 'X c'}"), "C-x; 1; 1");
    }
}
