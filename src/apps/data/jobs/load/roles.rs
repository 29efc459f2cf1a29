//! The roles that a dump's policies name, without which it does not load. IO: the database.

use std::collections::BTreeSet;
use std::process::Command;

use serde_json::Value;

use crate::database::Database;
use crate::job::Job;
use crate::program::Program;

/// Lets a user who is no superuser make roles that can do nothing. Only the scratch server of a rehearsal has it.
pub(crate) const MAKER: &str = "
    CREATE FUNCTION pg_catalog.bko_make_roles(names jsonb) RETURNS jsonb
    LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
    DECLARE wanted text;
    BEGIN
      FOR wanted IN SELECT jsonb_array_elements_text(names) EXCEPT SELECT rolname::text FROM pg_roles LOOP
        EXECUTE format('CREATE ROLE %I NOLOGIN', wanted);
      END LOOP;
      RETURN names;
    END $$";

/// The role whose existence tells the scratch server of a rehearsal that the restore has succeeded.
pub(crate) const END_MARKER: &str = "bko_restored";
const MAKE: &str = "SELECT bko_make_roles(current_setting('bko.input')::jsonb);";

/// Makes [`END_MARKER`]. The server restarts as soon as this session ends, so no SQL may follow.
pub(crate) fn announce_end(database: &Database) -> anyhow::Result<()> {
    // The database now has the app's own timeouts.
    let database = database.with([("statement_timeout", "0"), ("lock_timeout", "0"), ("idle_session_timeout", "0")]);
    database.run::<Value>(MAKE, &[END_MARKER]).map(drop)
}

/// Makes the roles of the dump's policies, if the database has [`MAKER`].
pub(crate) fn make(job: &Job<'_>, database: &Database) -> anyhow::Result<()> {
    if database.ask("SELECT to_regproc('pg_catalog.bko_make_roles') IS NOT NULL;")?.trim() != "t" {
        return Ok(());
    }
    let mut print = Command::new("pg_restore");
    let script = Program::output(print.args(["--section=post-data", "--file=-"]), job.archive()?)?;
    database.run::<Value>(MAKE, &named(&script)).map(drop)
}

/// A name that is like a keyword stands in quotes.
fn named(script: &str) -> BTreeSet<String> {
    let policies = script.split("\nCREATE POLICY ").skip(1);
    let heads = policies.filter_map(|policy| policy.split(outside_quotes(&['(', ';'])).next());
    let roles = heads.flat_map(|head| {
        let words = head.split(outside_quotes(&[' ', ','])).filter(|word| !word.is_empty());
        words.skip_while(|word| *word != "TO").skip(1).take_while(|word| !["USING", "WITH"].contains(word))
    });
    let bare = roles.map(|role| role.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')).unwrap_or(role));
    bare.map(|role| role.replace("\"\"", "\"")).collect()
}

fn outside_quotes(signs: &'static [char]) -> impl FnMut(char) -> bool {
    let mut is_quoted = false;
    move |character| {
        is_quoted ^= character == '"';
        !is_quoted && signs.contains(&character)
    }
}

#[cfg(test)]
mod tests {
    use super::named;

    #[test]
    fn the_roles_of_policies_are_read_and_no_other_word() {
        let script = r#"
CREATE POLICY a ON public.t FOR SELECT TO reader, "Odd ""one"", (x);" USING ((note = ' TO "nobody'::text));
CREATE POLICY "b TO c" ON public."my t" AS RESTRICTIVE FOR INSERT TO "WITH", reader WITH CHECK (true);
CREATE POLICY everybody ON public.t USING ((note <> ' TO x'::text));
CREATE POLICY bare ON public.t TO clerk;
GRANT SELECT ON public.t TO other;
"#;
        assert_eq!(Vec::from_iter(named(script)), ["Odd \"one\", (x);", "WITH", "clerk", "reader"]);
    }
}
