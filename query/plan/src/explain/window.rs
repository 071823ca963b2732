//! Windows as text.

use super::{Names, joined};
use crate::{Frame, FrameBound, FrameExclusion, FrameUnits, Literal, Window, WindowCall};

impl Names {
    pub(super) fn window(&self, window: &Window) -> (String, Vec<String>) {
        let mut title = "Window".to_owned();
        if !window.partition_by.is_empty() {
            title += &format!(" by {}", self.list(&window.partition_by));
        }
        if !window.order_by.is_empty() {
            title += &format!(" order {}", joined(window.order_by.iter().map(|key| self.sort_key(key))));
        }
        let mut lines: Vec<String> =
            window.calls.iter().map(|(field, call)| format!("{} = {}", self.column(field.id), self.window_call(call))).collect();
        if let Some(first) = &window.first {
            lines.push(format!("only rows with {}() <= {}", first.by.name(), first.rank));
        }
        (title, lines)
    }

    fn window_call(&self, call: &WindowCall) -> String {
        let distinct = if call.distinct { "DISTINCT " } else { "" };
        let is_count = call.args.is_empty() && matches!(call.function, crate::WindowFunction::Aggregate(_));
        let args = if is_count { "*".to_owned() } else { self.list(&call.args) };
        let nulls = if call.ignore_nulls { " IGNORE NULLS" } else { "" };
        let filter = call.filter.as_ref().map(|filter| format!(" FILTER (WHERE {})", self.expr(filter))).unwrap_or_default();
        let frame = if call.function.has_frame() { self.frame(&call.frame) } else { String::new() };
        format!("{}({distinct}{args}){nulls}{filter}{frame}", call.function.name())
    }

    fn frame(&self, frame: &Frame) -> String {
        let units = match frame.units {
            FrameUnits::Rows => "ROWS",
            FrameUnits::Range => "RANGE",
            FrameUnits::Groups => "GROUPS",
        };
        let exclude = match frame.exclude {
            FrameExclusion::NoOthers => "",
            FrameExclusion::CurrentRow => " EXCLUDE CURRENT ROW",
            FrameExclusion::Group => " EXCLUDE GROUP",
            FrameExclusion::Ties => " EXCLUDE TIES",
        };
        format!(" {units} BETWEEN {} AND {}{exclude}", self.bound(&frame.start), self.bound(&frame.end))
    }

    fn bound(&self, bound: &FrameBound) -> String {
        let offset = |offset: &Literal| self.expr(&crate::Expr::Literal(offset.clone()));
        match bound {
            FrameBound::UnboundedPreceding => "UNBOUNDED PRECEDING".to_owned(),
            FrameBound::Preceding(by) => format!("{} PRECEDING", offset(by)),
            FrameBound::CurrentRow => "CURRENT ROW".to_owned(),
            FrameBound::Following(by) => format!("{} FOLLOWING", offset(by)),
            FrameBound::UnboundedFollowing => "UNBOUNDED FOLLOWING".to_owned(),
        }
    }
}
