//! The free list against a byte map, and the heap under threads and sweeps.

use super::*;

fn random(state: &mut u64, below: usize) -> usize {
    *state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
    (*state >> 33) as usize % below
}

#[test]
fn spans_match_a_map_of_units() {
    #[derive(Clone, Copy, PartialEq, Debug)]
    enum Unit {
        Zero,
        Used,
        Dirty,
    }
    const UNIT: usize = CHUNK / 8;
    let units = |span: &Range<usize>| span.start / UNIT..span.end / UNIT;
    let sweep = |spans: &mut Spans, map: &mut [Unit]| {
        let mut release = |span| map[units(&span)].iter_mut().all(|unit| std::mem::replace(unit, Unit::Zero) != Unit::Used);
        let mut checked = |span| release(span) || panic!("a block was released");
        std::iter::successors(Some(0), |next| Some(spans.sweep(*next, &mut checked)? + 1)).count() - 1
    };
    let (mut spans, mut map, mut blocks, mut seed) = (Spans::new(32), [Unit::Zero; 256], Vec::<Range<usize>>::new(), 1);
    for _ in 0..20_000 {
        let (size, at) = ((1 + random(&mut seed, 24)) * UNIT, random(&mut seed, 24));
        match (random(&mut seed, 4), blocks.get(at).cloned()) {
            (0, _) => _ = sweep(&mut spans, &mut map),
            (1, Some(block)) => {
                let added = block.end..block.end + size;
                let fits = map.get(units(&added)).is_some_and(|units| !units.contains(&Unit::Used));
                assert_eq!(spans.extend(added.clone()), fits);
                blocks[at].end = if fits { added.end } else { block.end };
                map[units(&blocks[at])].fill(Unit::Used);
            }
            (_, Some(block)) => {
                map[units(&block)].fill(Unit::Dirty);
                spans.free(blocks.swap_remove(at));
            }
            (_, None) => match spans.take(size).map(|start| start..start + size) {
                Some(block) => {
                    let dirty = units(&spans.dirty(block.clone()));
                    assert!(units(&block).all(|at| map[at] == Unit::Zero || map[at] == Unit::Dirty && dirty.contains(&at)));
                    map[units(&block)].fill(Unit::Used);
                    blocks.push(block);
                }
                None => assert!(map.windows(size / UNIT).all(|units| units.contains(&Unit::Used))),
            },
        }
    }
    blocks.into_iter().for_each(|block| spans.free(block));
    assert_eq!(spans.take(32 * CHUNK), Some(0));
    spans.free(0..32 * CHUNK);
    assert_eq!([0; SWEEPS as usize].map(|_| sweep(&mut spans, &mut [Unit::Dirty; 256])), [0, 0, 0, 32]);
    assert!(spans.dirty(0..32 * CHUNK).is_empty());
}

#[test]
fn blocks_keep_their_bytes_across_threads_resizes_and_sweeps() {
    start(Duration::from_millis(2));
    assert_eq!(heap_of(vec![1u8; CHUNK].as_mut_ptr()).is_some(), system::reserve().is_some());
    let slots: [Mutex<Vec<u8>>; 16] = Default::default();
    let is_all = |bytes: &[u8], value| bytes.iter().step_by(509).chain(bytes.last()).all(|byte| *byte == value);
    let work = |mut seed: u64| {
        for _ in 0..400 {
            let (at, bits) = (random(&mut seed, slots.len()), 13 + random(&mut seed, 10));
            let (size, mut bytes) = (random(&mut seed, 1 << bits), slots[at].lock().unwrap());
            assert!(is_all(&bytes, !(at as u8)));
            if size % 2 == 0 {
                *bytes = std::hint::black_box(vec![0; size]);
                assert!(is_all(&bytes, 0));
                bytes.clear();
            }
            bytes.resize(size, !(at as u8));
            bytes.shrink_to_fit();
        }
    };
    std::thread::scope(|scope| (0..4).for_each(|seed| drop(scope.spawn(move || work(seed)))));
}
