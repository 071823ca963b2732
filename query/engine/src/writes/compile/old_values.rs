//! Has the source of a point UPDATE yield the old values of the columns that may change, so that no row is read again to count the
//! unchanged ones. A larger update does without them, because only MySQL clients ask for that count.

use stoa_columnstore::TableDef;
use stoa_plan::write::is_point_write;
use stoa_plan::{ColumnId, DataType, ExchangeKind, Expr, Field, Node, Plan, Query, ScanColumn};

use super::may_change;

/// Appends the old values to the output, and returns the ordinals of their columns. `None` leaves the query as it is.
pub(super) fn append(query: &mut Query, def: &TableDef, assigned: &[String]) -> Option<Vec<usize>> {
    let (address, free) = (query.output.first().filter(|_| is_point_write(query))?.id, query.next_column());
    let ordinals = (0..def.columns.len() as u32).filter(|ordinal| may_change(def, assigned, &[*ordinal]));
    let column = |ordinal: u32| {
        let own = &def.columns[ordinal as usize];
        let ty = DataType::from_arrow(&own.ty).filter(|ty| !ty.is_nested() && ty.to_arrow() == own.ty)?;
        Some(ScanColumn {
            ordinal,
            field: Field { id: ColumnId(free.0 + ordinal), name: own.name.clone(), ty, nullable: own.nullable },
        })
    };
    let wanted: Vec<ScanColumn> = ordinals.map(column).collect::<Option<_>>()?;
    query.output.extend(expose(&mut query.root, address, &wanted)?);
    Some(wanted.iter().map(|column| column.ordinal as usize).collect())
}

/// Makes a plan yield columns of the scan that its row addresses come from.
fn expose(plan: &mut Plan, address: ColumnId, wanted: &[ScanColumn]) -> Option<Vec<Field>> {
    stoa_plan::stack::recurse(|| match &mut plan.node {
        Node::Exchange { input, kind: ExchangeKind::Gather } | Node::Filter { input, .. } => expose(input, address, wanted),
        Node::Project { input, exprs } => {
            let fields = expose(input, exprs.iter().find(|(field, _)| field.id == address)?.1.as_column()?, wanted)?;
            for field in &fields {
                if exprs.iter().all(|(own, _)| own.id != field.id) {
                    exprs.push((field.clone(), Expr::Column(field.id, field.ty)));
                }
            }
            Some(fields)
        }
        Node::Scan(scan) if scan.columns.iter().any(|column| column.field.id == address) => {
            let field = |wanted: &ScanColumn| {
                if let Some(read) = scan.columns.iter().find(|read| read.ordinal == wanted.ordinal) {
                    return read.field.clone();
                }
                let filtered = scan.filter_columns.iter().position(|read| read.ordinal == wanted.ordinal);
                scan.columns.insert(0, filtered.map_or_else(|| wanted.clone(), |at| scan.filter_columns.remove(at)));
                scan.columns[0].field.clone()
            };
            Some(wanted.iter().map(field).collect())
        }
        _ => None,
    })
}
