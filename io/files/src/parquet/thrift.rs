//! Walks a struct in Thrift's compact protocol without allocating for it, to find the sizes that it declares.

const MAX_DEPTH: usize = 32;

/// Calls `visit` with the path of field ids and the value of each integer or boolean field, and with `None` at the end of each struct.
/// Returns false if the struct is truncated or malformed.
pub(super) fn walk(bytes: &[u8], visit: impl FnMut(&[i64], Option<i64>)) -> bool {
    length(bytes, visit).is_some()
}

/// As [`walk`], but returns the encoded length of the struct.
pub(super) fn length(bytes: &[u8], visit: impl FnMut(&[i64], Option<i64>)) -> Option<usize> {
    let mut walker = Walker { bytes, path: vec![], visit, list_path: &[], lists: vec![] };
    walker.fields(0).map(|()| bytes.len() - walker.bytes.len())
}

/// A copy in which the list fields at a path, and the fields after them, have higher ids that a reader skips. `None` if there are none.
pub(super) fn hide_lists(bytes: &[u8], list_path: &[i64]) -> Option<Vec<u8>> {
    let mut walker = Walker { bytes, path: vec![], visit: |_: &[i64], _: Option<i64>| {}, list_path, lists: vec![] };
    walker.fields(0).filter(|()| !walker.lists.is_empty())?;
    let mut copy = bytes.to_vec();
    for from_end in walker.lists {
        copy[bytes.len() - from_end] |= 0xf0;
    }
    Some(copy)
}

/// Consumes an unsigned LEB128 integer.
pub(super) fn varint(bytes: &mut &[u8]) -> Option<u64> {
    let mut value = 0;
    for shift in (0..64).step_by(7) {
        let byte = *bytes.split_off_first()?;
        value |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(value);
        }
    }
    None
}

/// Consumes a signed integer.
pub(super) fn zigzag(bytes: &mut &[u8]) -> Option<i64> {
    varint(bytes).map(|value| (value >> 1) as i64 ^ -((value & 1) as i64))
}

struct Walker<'a, F> {
    bytes: &'a [u8],
    path: Vec<i64>,
    visit: F,
    list_path: &'a [i64],
    /// The headers of the list fields at `list_path`, as distances from the end.
    lists: Vec<usize>,
}

impl<F: FnMut(&[i64], Option<i64>)> Walker<'_, F> {
    fn byte(&mut self) -> Option<u8> {
        self.bytes.split_off_first().copied()
    }

    fn skip(&mut self, length: u64) -> Option<()> {
        self.bytes = self.bytes.get(usize::try_from(length).ok()?..)?;
        Some(())
    }

    fn varint(&mut self) -> Option<u64> {
        varint(&mut self.bytes)
    }

    fn zigzag(&mut self) -> Option<i64> {
        zigzag(&mut self.bytes)
    }

    fn fields(&mut self, depth: usize) -> Option<()> {
        let mut id = 0i64;
        loop {
            let header = self.byte()?;
            let (delta, kind) = (header >> 4, header & 0xf);
            if kind == 0 {
                (self.visit)(&self.path, None);
                return Some(());
            }
            id = if delta == 0 { self.zigzag()? } else { id.checked_add(delta.into())? };
            self.path.push(id);
            // The value of a boolean field is part of its header.
            if kind <= 2 {
                (self.visit)(&self.path, Some((kind == 1).into()));
            } else {
                if kind == 9 && delta != 0 && self.path == self.list_path {
                    self.lists.push(self.bytes.len() + 1);
                }
                self.value(kind, depth + 1)?;
            }
            self.path.pop();
        }
    }

    fn value(&mut self, kind: u8, depth: usize) -> Option<()> {
        match kind {
            _ if depth > MAX_DEPTH => None,
            // bool, i8
            1..=3 => self.skip(1),
            // i16, i32, i64
            4..=6 => self.zigzag().map(|value| (self.visit)(&self.path, Some(value))),
            // double
            7 => self.skip(8),
            // binary
            8 => self.varint().and_then(|length| self.skip(length)),
            // list, set
            9 | 10 => {
                let header = self.byte()?;
                let count = if header >> 4 == 0xf { self.varint()? } else { u64::from(header >> 4) };
                (0..count).try_for_each(|_| self.value(header & 0xf, depth + 1))
            }
            // map
            11 => {
                let count = self.varint()?;
                let kinds = if count == 0 { 0 } else { self.byte()? };
                (0..count).try_for_each(|_| self.value(kinds >> 4, depth + 1).and_then(|()| self.value(kinds & 0xf, depth + 1)))
            }
            12 => self.fields(depth),
            // uuid
            13 => self.skip(16),
            _ => None,
        }
    }
}
