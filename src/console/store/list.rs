//! Searches, sorts and pages the rows of a statement.

use bko_api_core::page::{self, Page, PageQuery};
use bko_api_core::valid::{self, LONGEST_LINE};
use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::Outcome;
use crate::transaction::{Parameter, Transaction};

/// Of the place that a page begins after, in characters.
const LONGEST_PLACE: usize = 1024;

/// What a list is searched and sorted by. It also has the columns `id`, and `key`, which is unique and its usual order.
pub(crate) struct Columns {
    pub(crate) searched: &'static str,
    pub(crate) sorted: &'static [&'static str],
}

#[derive(Deserialize)]
struct Placed<T> {
    place: String,
    #[serde(flatten)]
    item: T,
}

impl Transaction {
    pub(crate) async fn page<T: DeserializeOwned>(
        &self,
        sql: &str,
        parameters: &[&dyn Parameter],
        Columns { searched, sorted }: &Columns,
        query: &PageQuery,
    ) -> Outcome<Page<T>> {
        let (size, words) = (page::size(query.limit)?, query.q.as_deref().unwrap_or_default().trim());
        valid::line("q", words, LONGEST_LINE)?;
        valid::line("after", query.after.as_deref().unwrap_or_default(), LONGEST_PLACE)?;
        let order = query.order(sorted)?;
        // A time in UTC sorts as its text does.
        let place = order.map_or("key".into(), |(field, _)| format!(r#"concat(lower("{field}"::text), ' ', key)"#));
        let (beyond, direction) = if matches!(order, Some((_, true))) { ("<", "DESC") } else { (">", "ASC") };
        let [after, q, limit] = [1, 2, 3].map(|number| parameters.len() + number);
        let sql = format!(
            r#"SELECT * FROM (SELECT *, {place} COLLATE "C" AS place FROM ({sql}) list) placed
            WHERE (${after} IS NULL OR place {beyond} ${after}) AND (id::text = ${q} OR NOT EXISTS (
              SELECT FROM unnest(string_to_array(lower(${q}), ' ')) word
              WHERE strpos(lower(concat_ws(' ', {searched}) COLLATE "default"), word) = 0))
            ORDER BY place {direction} LIMIT ${limit}"#
        );
        let most = i64::from(size) + 1;
        let rows = self.all::<Placed<T>>(&sql, &[parameters, &[&query.after, &words, &most]].concat()).await?;
        let Page { items, next } = Page::of(rows, size, |row| row.place.clone());
        Ok(Page { items: items.into_iter().map(|row| row.item).collect(), next })
    }
}
