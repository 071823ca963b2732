//! Binds the calls such as `NOW()` among the constant rows of an INSERT, once for each column.

use arrow::array::RecordBatch;
use stoa_plan::{DataType, Expr, Literal, Value};

use crate::bind::conversion::constant;
use crate::bind::lifting::is_temporal;
use crate::bind::scope::{Clause, Scope};
use crate::bind::{Binder, template};
use crate::lexeme::ClockCall;
use crate::literals::{LiteralRows, Origin};
use crate::{Catalog, Insert, syntax};

impl LiteralRows {
    /// The decoder of an INSERT of plain literals, and the rows that [`crate::bind_insert`]'s plan would yield. `None` if that has to decide.
    #[must_use]
    pub fn of(insert: &Insert, catalog: &dyn Catalog) -> Option<(LiteralRows, RecordBatch)> {
        let new_binder = || {
            let mut binder = Binder::new(catalog, insert.source.dialect());
            binder.settings.changes = true;
            binder.scopes.push(Scope::new(vec![], Clause::Rows("VALUES")));
            binder
        };
        let mut binder = None;
        LiteralRows::new(insert, catalog, &mut |call, ty| binder.get_or_insert_with(new_binder).clock_cell(call, ty))
    }
}

impl Binder<'_> {
    fn clock_cell(&mut self, call: ClockCall, ty: DataType) -> Option<Origin> {
        is_temporal(ty).then_some(())?;
        let written = match call.has_parentheses {
            true => {
                syntax::call(&call.name().to_lowercase(), Vec::from_iter(call.digits.map(|digits| syntax::number(digits.into()))))
            }
            false => template::expr(call.name(), &[]).ok()?,
        };
        let value = self.queries().expressions().value(&written).ok()?;
        let value = self.conversions().stored_later(value, ty);
        let time = constant(&value).filter(|time| time.value != Value::Null)?;
        let (time, mut parameter) = (Literal { ty: time.ty.stored(), value: time.value.clone() }, None);
        self.queries().expressions().lifter().lifted_cell(value, &written, ty).walk(&mut |part| {
            if let Expr::Parameter(id, _) = part {
                parameter = Some(*id);
            }
        });
        if let Some((lifting, id)) = self.lifting.as_ref().zip(parameter) {
            lifting.keep(id);
        }
        Some(Origin::Clock(time, parameter))
    }
}
