//! Random plans over a few literal rows, in which the right sides of joins read columns of the left ones.

use stoa_plan::{
    Aggregate, AggregateCall, AggregateFunction, BinaryOp, ColumnId, DataType, Expr, Field, Join, JoinKind, Literal, Node, Phase,
    Plan, Side, SortKey, UnaryOp, Value, Values,
};

/// How deep plans nest.
const DEPTH: u32 = 4;

pub struct Plans {
    state: u64,
    next: u32,
}

fn column(field: &Field) -> Expr {
    Expr::Column(field.id, field.ty)
}

fn int(value: Option<i64>) -> Expr {
    Expr::Literal(Literal { ty: DataType::Int64, value: value.map_or(Value::Null, Value::Int) })
}

impl Plans {
    pub fn new(seed: u64) -> Plans {
        Plans { state: seed.wrapping_mul(0x9E37_79B9_7F4A_7C15), next: 0 }
    }

    pub fn plan(&mut self) -> Plan {
        self.rows(DEPTH, &[])
    }

    fn below(&mut self, limit: usize) -> usize {
        self.state = self.state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.state >> 33) as usize % limit
    }

    fn field(&mut self, ty: DataType) -> Field {
        self.next += 1;
        Field { id: ColumnId(self.next), name: format!("c{}", self.next), ty, nullable: true }
    }

    fn table(&mut self) -> Plan {
        let fields = vec![self.field(DataType::Int64), self.field(DataType::Int64)];
        let count = self.below(6);
        let rows =
            (0..count).map(|_| (0..2).map(|_| int(Some(self.below(4) as i64).filter(|value| *value > 0))).collect()).collect();
        Plan::new(Node::Values(Values { fields, rows }))
    }

    /// Numbers of a plan and of the rows around it.
    fn value(&mut self, own: &[Field], outer: &[Field]) -> Expr {
        let numbers = |fields: &[Field]| fields.iter().filter(|field| field.ty == DataType::Int64).cloned().collect::<Vec<_>>();
        let (own, outer) = (numbers(own), numbers(outer));
        let from = if !outer.is_empty() && (own.is_empty() || self.below(3) == 0) { outer } else { own };
        if from.is_empty() || self.below(8) == 0 {
            return int(Some(self.below(4) as i64));
        }
        let chosen = column(&from[self.below(from.len())]);
        if self.below(6) > 0 {
            return chosen;
        }
        Expr::Binary { op: BinaryOp::Add, left: Box::new(chosen), right: Box::new(int(Some(1))), ty: DataType::Int64 }
    }

    fn condition(&mut self, own: &[Field], outer: &[Field]) -> Expr {
        let binary = |op, left, right| Expr::Binary { op, left: Box::new(left), right: Box::new(right), ty: DataType::Bool };
        match self.below(8) {
            0 => {
                let op = if self.below(2) == 0 { BinaryOp::And } else { BinaryOp::Or };
                binary(op, self.condition(own, outer), self.condition(own, outer))
            }
            1 => Expr::Unary { op: UnaryOp::IsNull, input: Box::new(self.value(own, outer)) },
            2 => binary(BinaryOp::Lt, self.value(own, outer), self.value(own, outer)),
            3 => binary(BinaryOp::NotEq, self.value(own, outer), self.value(own, outer)),
            _ => binary(BinaryOp::Eq, self.value(own, outer), self.value(own, outer)),
        }
    }

    fn rows(&mut self, depth: u32, outer: &[Field]) -> Plan {
        if depth == 0 {
            return self.table();
        }
        match self.below(12) {
            0 => self.table(),
            1 | 2 => {
                let input = Box::new(self.rows(depth - 1, outer));
                let predicate = self.condition(&input.fields(), outer);
                Plan::new(Node::Filter { input, predicate })
            }
            3 => {
                let input = Box::new(self.rows(depth - 1, outer));
                let fields = input.fields();
                let exprs = (0..2).map(|_| (self.field(DataType::Int64), self.value(&fields, outer))).collect();
                Plan::new(Node::Project { input, exprs })
            }
            4 | 5 => self.aggregate(depth, outer),
            6 => self.union(depth, outer),
            7 => self.first(depth, outer),
            _ => self.join(depth, outer),
        }
    }

    fn aggregate(&mut self, depth: u32, outer: &[Field]) -> Plan {
        use AggregateFunction::{Count, Max, Min, Sum};
        let input = self.rows(depth - 1, outer);
        let fields = input.fields();
        let keys = (0..self.below(2)).map(|_| (self.field(DataType::Int64), self.value(&fields, outer))).collect();
        let calls = (0..2).map(|_| {
            let function = [Count, Count, Sum, Min, Max][self.below(5)];
            let args = if function == Count && self.below(2) == 0 { vec![] } else { vec![self.value(&fields, outer)] };
            let call = AggregateCall { function, args, distinct: false, filter: None, order_by: vec![], ty: DataType::Int64 };
            (self.field(DataType::Int64), call)
        });
        let calls = calls.collect();
        let (grouping_sets, grouping_id) = (vec![], None);
        Plan::new(Node::Aggregate(Box::new(Aggregate { input, keys, grouping_sets, grouping_id, calls, phase: Phase::Single })))
    }

    fn union(&mut self, depth: u32, outer: &[Field]) -> Plan {
        let inputs = (0..2).map(|_| {
            let input = Box::new(self.rows(depth - 1, outer));
            let fields = input.fields();
            let exprs: Vec<(Field, Expr)> = (0..2).map(|_| (self.field(DataType::Int64), self.value(&fields, outer))).collect();
            let ids = exprs.iter().map(|(field, _)| field.id).collect();
            (Plan::new(Node::Project { input, exprs }), ids)
        });
        let inputs = inputs.collect();
        let fields = vec![self.field(DataType::Int64), self.field(DataType::Int64)];
        Plan::new(Node::Union { inputs, fields })
    }

    /// The first rows in an order of all columns: rows that change places are equal.
    fn first(&mut self, depth: u32, outer: &[Field]) -> Plan {
        let input = Box::new(self.rows(depth - 1, outer));
        let numbers: Vec<Field> = input.fields().into_iter().filter(|field| field.ty == DataType::Int64).collect();
        let exprs: Vec<(Field, Expr)> = numbers.iter().map(|field| (field.clone(), column(field))).collect();
        let input = Box::new(Plan::new(Node::Project { input, exprs }));
        let key = |field: &Field| SortKey {
            expr: column(field),
            descending: field.id.0.is_multiple_of(2),
            nulls_first: field.id.0.is_multiple_of(3),
        };
        let keys = numbers.iter().map(key).collect();
        let (fetch, skip) = (Some(1 + self.below(2) as u64), self.below(2) as u64);
        Plan::new(Node::Sort { input, keys, fetch, skip })
    }

    fn join(&mut self, depth: u32, outer: &[Field]) -> Plan {
        let left = self.rows(depth - 1, outer);
        let kind = match self.below(8) {
            0 => JoinKind::LeftSemi,
            1 => JoinKind::LeftAnti,
            2 => JoinKind::LeftMark(Field { nullable: false, ..self.field(DataType::Bool) }),
            3 | 4 => JoinKind::Left,
            5 => JoinKind::Full,
            _ => JoinKind::Inner,
        };
        let ours = left.fields();
        let visible: Vec<Field> =
            if kind == JoinKind::Full { outer.to_vec() } else { outer.iter().chain(&ours).cloned().collect() };
        let right = self.rows(depth - 1, &visible);
        let theirs = right.fields();
        let on = if self.below(2) == 0 { vec![(self.value(&ours, &[]), self.value(&theirs, &[]))] } else { vec![] };
        let residual = (kind != JoinKind::Full && self.below(2) == 0).then(|| {
            let both: Vec<Field> = ours.iter().chain(&theirs).cloned().collect();
            self.condition(&both, outer)
        });
        let join = Join { kind, left, right, on, null_equals_null: false, residual, build: Side::Right, publishes: vec![] };
        Plan::new(Node::Join(Box::new(join)))
    }
}
