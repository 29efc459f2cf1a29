//! Counts the rows of each table in the output of `mariadb-dump`, in constant memory.
//!
//! That program ends a line after each row, and escapes every line break in a value. Only the body of a trigger, a
//! routine or an event has free text, and it lies between two lines that change the delimiter.

use std::io::{self, BufRead, Read as _, Write};

use anyhow::ensure;
use bko_apps_data_core::postgres::OWNER;

use crate::counts::Counts;

/// How much of a line is held at a time. The start of a statement with the name of its table always fits.
const PIECE: u64 = 64 << 10;

#[derive(Default)]
pub(super) struct RowCounter {
    tables: Vec<(String, u64)>,
    is_in_body: bool,
    is_in_insert: bool,
    is_complete: bool,
}

impl RowCounter {
    /// Copies a dump, and counts its rows on the way.
    pub(super) fn copy(&mut self, from: &mut impl BufRead, to: &mut impl Write) -> io::Result<()> {
        let (mut piece, mut end, mut is_line_start) = (Vec::new(), [0; 3], true);
        while from.by_ref().take(PIECE).read_until(b'\n', &mut piece)? > 0 {
            to.write_all(&piece)?;
            if is_line_start && !self.is_in_insert {
                self.begin_line(&piece);
            }
            for &byte in &piece[piece.len().saturating_sub(end.len())..] {
                end = [end[1], end[2], byte];
            }
            is_line_start = piece.ends_with(b"\n");
            if self.is_in_insert && matches!(&end, b"),\n" | b");\n") {
                self.is_in_insert = end[1] == b',';
                if let Some((_, rows)) = self.tables.last_mut() {
                    *rows += 1;
                }
            }
            piece.clear();
        }
        Ok(())
    }

    fn begin_line(&mut self, line: &[u8]) {
        if let Some(delimiter) = line.strip_prefix(b"DELIMITER ") {
            self.is_in_body = delimiter != b";\n";
        } else if !self.is_in_body {
            self.is_in_insert = line.starts_with(b"INSERT INTO `");
            self.is_complete |= line.starts_with(b"-- Dump completed");
            let name = line.strip_prefix(b"CREATE TABLE `").and_then(|rest| rest.strip_suffix(b"` (\n"));
            self.tables.extend(name.map(|name| (String::from_utf8_lossy(name).replace("``", "`"), 0)));
        }
    }

    pub(super) fn finish(self) -> anyhow::Result<Counts> {
        ensure!(self.is_complete, "the output of mariadb-dump is incomplete");
        Ok(Counts::of_tables(OWNER, self.tables))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn count(sql: &str) -> anyhow::Result<Counts> {
        let (mut counter, mut copy) = (RowCounter::default(), Vec::new());
        counter.copy(&mut sql.as_bytes(), &mut copy).unwrap();
        assert!(copy == sql.as_bytes());
        counter.finish()
    }

    #[test]
    fn rows_are_counted_wherever_a_piece_ends_and_never_in_a_routine() {
        for length in PIECE - 8..PIECE {
            let long = "x".repeat(usize::try_from(length).unwrap());
            let sql = format!(
                "CREATE TABLE `a``b` (\n  `c` text,\n  KEY (`c`),\n);\n\
                 INSERT INTO `a``b` VALUES\n('{long}'),\n('),\\n');\n\
                 INSERT INTO `a``b` (`c`) VALUES ('y');\nCREATE TABLE `empty` (\n);\n\
                 DELIMITER ;;\nCREATE TABLE `no` (\nINSERT INTO `no` VALUES\n(1);\n;;\nDELIMITER ;\n-- Dump completed\n"
            );
            let wanted = Counts::of_tables(OWNER, vec![("a`b".into(), 3), ("empty".into(), 0)]);
            assert_eq!(count(&sql).unwrap(), wanted);
        }
    }

    #[test]
    fn a_dump_without_its_last_line_is_refused() {
        assert!(count("CREATE TABLE `t` (\n);\n").is_err());
    }
}
