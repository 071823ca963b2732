//! Operations on registers, reductions and records against plain loops.

use stoa_kernels::lanes::{Combine, Kind, Lanes, Mask, Op, Positions, Records, Register, apply, look_up, reduce};

use crate::{Numbers, is_set, levels};

const ROWS: [usize; 4] = [1, 64, 130, 1024];

fn register(kind: Kind, mut value: impl FnMut() -> i64) -> Register {
    match kind {
        Kind::Mask => Register::Mask(Box::new(std::array::from_fn(|_| value() as u64))),
        Kind::Narrow => Register::Narrow(Box::new(Lanes(std::array::from_fn(|_| value() as i32)))),
        Kind::Wide => Register::Wide(Box::new(Lanes(std::array::from_fn(|_| value())))),
    }
}

fn lane(register: &Register, row: usize) -> i64 {
    match register {
        Register::Empty => 1,
        Register::Mask(mask) => is_set(&mask[..], row).into(),
        Register::Narrow(lanes) => lanes.0[row].into(),
        Register::Wide(lanes) => lanes.0[row],
    }
}

fn wrap(kind: Kind, value: i64) -> i64 {
    if kind == Kind::Narrow { (value as i32).into() } else { value }
}

fn block_mask(numbers: &mut Numbers, rows: usize, of_16: u64) -> Mask {
    let words = numbers.mask(rows, of_16);
    std::array::from_fn(|at| words.get(at).copied().unwrap_or(0))
}

/// Doubles are small integers, whose sums are exact in any order.
fn values(numbers: &mut Numbers, kind: Kind, combine: Combine) -> Register {
    register(kind, || match combine {
        Combine::FloatSum => f64::from(numbers.draw() as i16).to_bits() as i64,
        _ => numbers.draw() as i64,
    })
}

fn check(op: Op, (a, b, out): (Kind, Option<Kind>, Kind), expected: &dyn Fn(i64, i64) -> i64) {
    let mut numbers = Numbers(1);
    let combine = if matches!(op, Op::FloatAdd | Op::FloatSub | Op::FloatMul) { Combine::FloatSum } else { Combine::Sum };
    let [a, b] = [Some(a), b].map(|kind| kind.map_or(Register::Empty, |kind| values(&mut numbers, kind, combine)));
    for (isa, rows) in levels().flat_map(|isa| ROWS.map(|rows| (isa, rows))) {
        let mut result = Register::new(out);
        apply(isa, op, [&a, &b], &mut result, rows);
        for row in 0..rows {
            assert_eq!(lane(&result, row), wrap(out, expected(lane(&a, row), lane(&b, row))), "{op:?} {isa:?} {row}");
        }
    }
}

#[test]
fn operations_match_scalar_arithmetic() {
    let (mask, narrow, wide) = (Kind::Mask, Kind::Narrow, Kind::Wide);
    for (a, b, out) in
        [(narrow, narrow, narrow), (narrow, narrow, wide), (narrow, wide, wide), (wide, narrow, wide), (wide, wide, wide)]
    {
        for k in [0, 1, -1, 8, -77, 1 << 31, 1 << 40, i64::MIN] {
            check(Op::Fill(k), (a, None, out), &|_, _| k);
            check(Op::Affine(k, -5), (a, None, out), &|x, _| x.wrapping_mul(k).wrapping_sub(5));
            check(Op::Keep(k), (a, Some(mask), out), &|x, flag| if flag == 1 { x } else { k });
            check(Op::MulAdd(k, 9), (a, Some(b), out), &|x, y| y.wrapping_mul(k).wrapping_add(x).wrapping_add(9));
            check(Op::Product(k, 3), (a, Some(b), out), &|x, y| {
                wrap(a, x.wrapping_add(k)).wrapping_mul(wrap(b, y.wrapping_add(3)))
            });
        }
    }
    check(Op::High, (wide, None, wide), &|x, _| x.div_euclid(1 << 32));
    check(Op::Low, (wide, None, wide), &|x, _| x.rem_euclid(1 << 32));
    check(Op::Flags, (mask, None, narrow), &|x, _| x);
    check(Op::And, (mask, Some(mask), mask), &|x, y| x & y);
    check(Op::AndNot, (mask, Some(mask), mask), &|x, y| x & !y);
    check(Op::Or, (mask, Some(mask), mask), &|x, y| x | y);
    let (float, bits) = (|x: i64| f64::from_bits(x as u64), |x: f64| x.to_bits() as i64);
    check(Op::FloatAdd, (wide, Some(wide), wide), &|x, y| bits(float(x) + float(y)));
    check(Op::FloatSub, (wide, Some(wide), wide), &|x, y| bits(float(x) - float(y)));
    check(Op::FloatMul, (wide, Some(wide), wide), &|x, y| bits(float(x) * float(y)));
    check(Op::FloatOrder, (wide, None, wide), &|x, _| match x {
        _ if float(x).is_nan() => bits(f64::NAN),
        ..0 => -1 - bits(-float(x)),
        _ => x,
    });
}

#[test]
fn reductions_are_exact() {
    let mut numbers = Numbers(2);
    let mut cases =
        vec![(Combine::Sum, Register::Empty), (Combine::FloatSum, values(&mut numbers, Kind::Wide, Combine::FloatSum))];
    for (kind, most) in [(Kind::Narrow, i32::MAX.into()), (Kind::Wide, i64::MAX)] {
        for combine in [Combine::Sum, Combine::Min] {
            cases.extend(
                [values(&mut numbers, kind, combine), register(kind, || most), register(kind, || !most)]
                    .map(|own| (combine, own)),
            );
        }
    }
    for (combine, values) in cases {
        for (rows, of_16) in ROWS.into_iter().flat_map(|rows| [(rows, 0), (rows, 7), (rows, 16)]) {
            let mask = block_mask(&mut numbers, rows, of_16);
            let selected = (0..rows).filter(|row| is_set(&mask, *row)).map(|row| lane(&values, row));
            let expected: i128 = match combine {
                Combine::Sum => selected.map(i128::from).sum(),
                _ => selected.fold(combine.identity(), |a, b| combine.of(a, b)).into(),
            };
            for isa in levels() {
                assert_eq!(
                    reduce(isa, combine, combine.identity().into(), &values, &mask, rows),
                    expected,
                    "{combine:?} {isa:?}"
                );
            }
        }
    }
}

#[test]
fn records_ignore_filtered_rows_and_invalid_groups() {
    let mut numbers = Numbers(3);
    for (isa, combine) in levels().flat_map(|isa| [Combine::Sum, Combine::FloatSum, Combine::Min].map(|combine| (isa, combine))) {
        for (groups, words) in [1, 6, 100, 700].into_iter().flat_map(|groups| (1..=4).map(move |words| (groups, words))) {
            let mut positions = Positions::new(groups);
            let (mut records, mut expected) =
                (Records::new(combine, words, &positions), vec![vec![combine.identity(); words]; groups]);
            for (rows, of_16) in [(1024, 16), (1024, 9), (130, 16), (64, 0)] {
                let ids = register(Kind::Narrow, || (numbers.draw() % (groups as u64 + 4)) as i64 - 2);
                let mask = block_mask(&mut numbers, rows, of_16);
                let columns: [Register; 4] = std::array::from_fn(|_| values(&mut numbers, Kind::Wide, combine));
                positions.locate(isa, &ids, &mask, rows);
                records.update(isa, &positions, columns.each_ref());
                for row in (0..rows).filter(|row| is_set(&mask, *row)) {
                    let record = expected.get_mut(lane(&ids, row) as usize).into_iter().flatten();
                    record.zip(&columns).for_each(|(total, column)| *total = combine.of(*total, lane(column, row)));
                }
            }
            for (group, record) in expected.iter().enumerate() {
                let found: Vec<i64> = (0..words).map(|word| records.get(&positions, group, word)).collect();
                assert_eq!(&found, record, "{combine:?} {isa:?} {groups}");
            }
        }
    }
}

#[test]
fn codes_become_entries() {
    let mut numbers = Numbers(4);
    for (isa, size) in levels().flat_map(|isa| [8, 16, 32, 64, 4096].map(|size| (isa, size))) {
        let entries: Vec<i32> = (0..size).map(|_| numbers.draw() as i32).collect();
        let mut codes = Lanes(std::array::from_fn(|_| numbers.draw() as i32));
        let expected = codes.0.map(|code| entries[code as usize % size]);
        look_up(isa, &entries, &mut codes);
        assert_eq!(codes.0, expected, "{isa:?} {size}");
    }
}
