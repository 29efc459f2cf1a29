use super::*;

fn translate(dump: &str) -> Result<String, String> {
    let (chunk, is_last) = Translator::default().chunk(&mut dump.as_bytes(), usize::MAX)?;
    assert!(is_last);
    Ok(String::from_utf8(chunk).unwrap().strip_suffix("\nDELIMITER ;\n").unwrap().to_owned())
}

#[test]
fn what_only_mysql_or_its_administrator_can_run_is_translated() {
    for (dump, wanted) in [
        ("SET @@GLOBAL.GTID_PURGED=/*!80000 '+'*/ 'a:1,\nb:2';\nSET @@SESSION.SQL_LOG_BIN= 0;DO 1;", "\n\nDO 1;"),
        ("\u{feff}/*!40000 DROP DATABASE `a`*/;CREATE DATABASE a;USE `a`;use a;DO 1;", "DO 1;"),
        ("ALTER DATABASE `a` COLLATE utf8mb4_bin;", "ALTER DATABASE  COLLATE utf8mb4_bin;"),
        ("/*!50013 DEFINER=`a``b`@`%` SQL SECURITY DEFINER */;", "/*!50013  SQL SECURITY DEFINER */;"),
        ("DELIMITER $$\nCREATE DEFINER='a'@h EVENT; x$$", "DELIMITER $$\nCREATE  EVENT; x$$"),
        ("x /*!80023 INVISIBLE */, KEY (x) /*!80000 INVISIBLE */;", "x INVISIBLE, KEY (x) IGNORED;"),
    ] {
        assert_eq!(translate(dump).unwrap(), wanted);
    }
}

#[test]
fn the_database_gets_the_collation_that_the_dump_declares_or_else_that_of_most_tables() {
    let defaults = |dump: &str| {
        let sql = translate(dump).unwrap();
        assert_eq!(sql.lines().count(), dump.lines().count());
        Vec::from_iter(sql.split(';').filter_map(|one| one.strip_prefix("ALTER DATABASE ")).map(String::from))
    };
    let table = |options: &str| format!("CREATE TABLE t (\na text COLLATE ascii_bin) {options};\n");
    let (old, new) = (table("DEFAULT CHARSET=latin1"), table("CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci"));
    assert_eq!(defaults(&[&*old, &new, &new, &old].concat()), ["CHARACTER SET latin1", "COLLATE utf8mb4_0900_ai_ci"]);
    let declared = "CREATE DATABASE `a` /*!40100 DEFAULT CHARACTER SET utf8mb4 COLLATE utf8mb4_bin */;\n";
    assert_eq!(defaults(&format!("{declared}{new}")), ["COLLATE utf8mb4_bin"]);
    assert_eq!(defaults(&format!("ALTER DATABASE COLLATE utf8mb4_bin;\n{new}")), ["COLLATE utf8mb4_bin"]);
    assert_eq!(defaults(&table("COMMENT='COLLATE=x'")), [""; 0]);
    assert!(translate(&new).unwrap().ends_with(&new[..new.len() - 1]), "the names of MySQL 8 are kept");
}

#[test]
fn texts_names_and_comments_stay_as_they_are() {
    for dump in [
        "INSERT INTO t VALUES ('a\\';\nUSE b;\nDELIMITER x\n', \"it's\");",
        "CREATE TABLE `utf8mb4_0900_bin\\` (a int COMMENT 'DEFINER=a@b /*!80016 x */');",
        "/*M!999999\\- enable the sandbox mode */ \n-- it's; USE a\n# it's\n/* USE b; it's */ DO 1--1;",
    ] {
        assert_eq!(translate(dump).unwrap(), dump);
    }
}

#[test]
fn what_cannot_be_imported_is_named_with_its_line() {
    for (dump, wanted) in [
        ("\nCREATE TABLE t (\nCHECK (a) /*!80016 NOT ENFORCED */);", "line 2 of the dump: MariaDB does not have"),
        ("USE a;\nUSE `mysql`;", "line 2 of the dump: the dump has the databases a and mysql"),
        ("-- PostgreSQL database dump\n", "line 1 of the dump: this is a dump of PostgreSQL"),
        ("-- MySQL dump 10.13\nDO 1;\n", "the dump is incomplete: it lacks its last line"),
        (
            "DO 1;\nINSERT INTO t VALUES (1),(2)",
            "the dump is incomplete: it ends within the statement that begins in line 2",
        ),
    ] {
        let error = translate(dump).unwrap_err();
        assert!(error.starts_with(wanted), "{error}");
    }
}
