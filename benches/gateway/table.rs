//! Samples in, a Markdown table out. No IO.

use crate::proxy::{Kind, Proxy};

/// Which way a row is better.
#[derive(Clone, Copy)]
pub(crate) enum Better {
    Higher,
    Lower,
}

pub(crate) struct Table<'a> {
    columns: &'a [Proxy],
    rows: Vec<Row>,
}

struct Row {
    name: String,
    better: Better,
    /// Of each column, sorted.
    samples: Vec<Vec<f64>>,
}

impl<'a> Table<'a> {
    pub(crate) fn new(columns: &'a [Proxy]) -> Self {
        Self { columns, rows: Vec::new() }
    }

    /// Adds a sample, if there is one. Rows stand in the order in which they were first named.
    pub(crate) fn put(&mut self, name: &str, better: Better, column: usize, sample: impl Into<Option<f64>>) {
        let number = self.rows.iter().position(|row| row.name == name).unwrap_or_else(|| {
            self.rows.push(Row { name: name.to_owned(), better, samples: vec![Vec::new(); self.columns.len()] });
            self.rows.len() - 1
        });
        let samples = &mut self.rows[number].samples[column];
        samples.extend(sample.into());
        samples.sort_by(f64::total_cmp);
    }

    pub(crate) fn render(&self, title: &str) -> String {
        let peers: Vec<&Proxy> = self.columns.iter().filter(|proxy| proxy.is_peer()).collect();
        let ours = self.columns.iter().position(|proxy| proxy.kind == Kind::Ours).filter(|_| !peers.is_empty());
        let measured = |column: &usize| self.rows.iter().any(|row| !row.samples[*column].is_empty());
        let shown: Vec<usize> = (0..self.columns.len()).filter(measured).collect();
        let mut head = vec![String::new()];
        head.extend(shown.iter().map(|column| self.columns[*column].name.clone()));
        head.extend(ours.map(|_| format!("ours ÷ {}", if let [peer] = peers[..] { &peer.name } else { "best peer" })));
        let mut lines = vec![format!("{title}\n"), line(&head), format!("{}|", "|---".repeat(head.len()))];
        for row in &self.rows {
            let mut cells = vec![row.name.clone()];
            cells.extend(shown.iter().map(|column| cell(&row.samples[*column])));
            cells.extend(ours.map(|ours| self.ratio(row, ours).map_or("–".to_owned(), |ratio| format!("{ratio:.2}"))));
            lines.push(line(&cells));
        }
        lines.join("\n")
    }

    fn ratio(&self, row: &Row, ours: usize) -> Option<f64> {
        let peers = self.columns.iter().zip(&row.samples).filter(|(proxy, _)| proxy.is_peer());
        let medians = peers.filter_map(|(_, samples)| median(samples));
        let best = match row.better {
            Better::Higher => medians.reduce(f64::max),
            Better::Lower => medians.reduce(f64::min),
        }?;
        let ours = median(&row.samples[ours])?;
        // A difference from the direct path can be noise below zero.
        (best > 0.0 && ours >= 0.0).then(|| ours / best)
    }
}

/// "1 round", "7 rounds".
pub(crate) fn counted(count: usize, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

fn line(cells: &[String]) -> String {
    format!("| {} |", cells.join(" | "))
}

fn median(sorted: &[f64]) -> Option<f64> {
    let last = sorted.len().checked_sub(1)?;
    Some(sorted[last / 2].midpoint(sorted[last.div_ceil(2)]))
}

fn cell(sorted: &[f64]) -> String {
    let Some(median) = median(sorted) else { return "–".to_owned() };
    let places = [100.0, 10.0, 1.0].iter().filter(|bound| median.abs() < **bound).count();
    match sorted {
        [min, .., max] => format!("{median:.places$} ({min:.places$}–{max:.places$})"),
        _ => format!("{median:.places$}"),
    }
}
