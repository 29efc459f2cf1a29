//! A part of a list.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::problem::{Problem, Reason};
use crate::valid;

/// The most items of a page.
pub const LONGEST_PAGE: u32 = 1000;

/// Some items of a list, in its order.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[schemars(rename = "{T}Page")]
pub struct Page<T> {
    /// The items.
    pub items: Vec<T>,
    /// The `after` of the next page. The last page has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}

/// Which page of a list is wanted, of which items and in which order.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PageQuery {
    /// Only the items that have all of these words, in any case, or the one with this uuid.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = valid::LONGEST_LINE))]
    pub q: Option<String>,
    /// The field to sort by, with `-` before it to descend.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sort: Option<String>,
    /// The `next` of the page before, which had the same `sort`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<String>,
    /// The most items, 100 by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = LONGEST_PAGE))]
    pub limit: Option<u32>,
}

impl PageQuery {
    /// The one of `fields` to sort by, if any is asked for, and whether the order descends.
    ///
    /// # Errors
    /// When it is none of them.
    pub fn order(&self, fields: &[&'static str]) -> Result<Option<(&'static str, bool)>, Problem> {
        let Some(sort) = &self.sort else { return Ok(None) };
        let name = sort.strip_prefix('-').unwrap_or(sort);
        let field = fields.iter().find(|field| **field == name).ok_or_else(|| {
            let error = format!("sort: expected one of {}, with a leading - for descending order", fields.join(", "));
            Problem::new(Reason::Invalid, error)
        })?;
        Ok(Some((field, name != sort)))
    }
}

/// How many items a page has.
///
/// # Errors
/// When the limit is out of range.
pub fn size(limit: Option<u32>) -> Result<u32, Problem> {
    valid::number("limit", limit.unwrap_or(100), LONGEST_PAGE)
}

impl<T> Page<T> {
    /// The first `size` of the items. One more tells that another page follows.
    pub fn of(mut items: Vec<T>, size: u32, key: impl Fn(&T) -> String) -> Self {
        let has_more = items.len() > size as usize;
        items.truncate(size as usize);
        Self { next: items.last().filter(|_| has_more).map(key), items }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_page_that_is_followed_names_the_next() {
        assert_eq!(Page::of(vec![1, 2, 3], 2, u8::to_string), Page { items: vec![1, 2], next: Some("2".into()) });
        assert_eq!(Page::of(vec![1, 2], 2, u8::to_string).next, None);
    }

    #[test]
    fn a_list_is_sorted_only_by_its_own_fields() {
        let order = |sort: &str| PageQuery { sort: Some(sort.into()), ..PageQuery::default() }.order(&["a", "b"]);
        assert_eq!([order("a").unwrap(), order("-b").unwrap()], [Some(("a", false)), Some(("b", true))]);
        for wrong in ["", "--a", "a; --"] {
            assert!(order(wrong).unwrap_err().error.starts_with("sort: expected one of a, b,"), "{wrong}");
        }
    }
}
