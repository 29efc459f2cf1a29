//! Which statements commit together.

use crate::form::{Control, Session};
use crate::split::Piece;
use crate::{Effect, Problem, Statement};

/// A walk over the pieces of a file. Numbers are lines.
#[derive(Default)]
struct Walk {
    /// Each statement outside `BEGIN … COMMIT` runs by itself.
    is_apart: bool,
    /// The `BEGIN` that is not committed yet.
    open: Option<usize>,
    /// A `COMMIT` has ended the transaction that a tool would have begun. The next `BEGIN` is for that tool to end.
    has_left: bool,
    /// The next statement begins a transaction.
    begins: bool,
    isolation: Option<&'static str>,
    /// The first setting that ends with this transaction.
    setter: Option<usize>,
    /// The first statement that has left something in the session.
    keeper: Option<usize>,
    /// This transaction has a table that ends with it.
    has_fleeting: bool,
}

/// The statements, each with the way in which it runs.
pub(crate) fn arrange(pieces: Vec<Piece>, in_transaction: bool, faults: &mut Vec<Problem>) -> Vec<Statement> {
    let (mut walk, mut statements) = (Walk { is_apart: !in_transaction, ..Walk::default() }, Vec::new());
    for piece in pieces {
        match piece {
            Piece::Control(control, line) => walk.control(control, line),
            Piece::Statement(mut statement) => {
                walk.place(&mut statement);
                faults.extend(walk.judge(&statement));
                statements.push(*statement);
            }
        }
    }
    let unended = |line| Problem::at("TransactionControl", line, "this transaction is never committed; add COMMIT");
    faults.extend(walk.open.map(unended));
    statements
}

impl Walk {
    fn control(&mut self, control: Control, line: usize) {
        match control {
            Control::Begin(isolation) => {
                self.begins |= self.is_apart || isolation.is_some();
                self.isolation = isolation;
                self.open = (!std::mem::take(&mut self.has_left)).then_some(line);
            }
            Control::Commit => {
                self.has_left = self.open.take().is_none() && !self.is_apart;
                (self.begins, self.isolation, self.setter, self.has_fleeting) = (true, None, None, false);
            }
        }
    }

    fn place(&mut self, statement: &mut Statement) {
        let (form, is_apart) = (&mut statement.form, self.is_apart && self.open.is_none());
        let is_needed = self.open.or(self.setter).or(self.keeper).is_some() || self.has_fleeting;
        if is_apart && form.transactional && form.traits.session != Session::Sets {
            form.transactional = false;
            form.effect = if form.traits.is_procedural { Effect::Any } else { Effect::Atomic };
        } else if !is_apart && is_needed && form.traits.may_fit {
            form.transactional = true;
        }
        form.traits.isolation = form.traits.isolation.or(self.isolation.take());
        statement.begins = std::mem::take(&mut self.begins);
        if form.transactional {
            self.setter = self.setter.or(form.local.then_some(statement.line));
            self.has_fleeting |= form.traits.is_fleeting;
        } else {
            self.begins = true;
        }
    }

    fn judge(&mut self, statement: &Statement) -> Option<Problem> {
        let (line, is_alone) = (statement.line, !statement.form.transactional);
        let kept = self.keeper.take_if(|_| is_alone || statement.begins);
        self.keeper = self.keeper.or((statement.form.traits.session == Session::Keeps).then_some(line));
        if let Some(begin) = self.open.filter(|_| is_alone) {
            let message = format!(
                "this statement cannot run in a transaction; move it out of the transaction that begins at line \
                 {begin}"
            );
            return Some(Problem::at("TransactionControl", line, &message));
        }
        let message = match (self.setter.take_if(|_| is_alone), kept) {
            (Some(setter), _) => format!(
                "this statement ends the transaction, which resets the setting of line {setter}; write SET \
                     without LOCAL there, or move this statement and the following ones into a separate migration"
            ),
            (None, Some(keeper)) => format!(
                "this statement may run in a different session than line {keeper}, whose temporary table or \
                     setting is then gone; use an ordinary table or a plain SET there"
            ),
            (None, None) => return None,
        };
        Some(Problem::at("SessionState", line, &message))
    }
}
