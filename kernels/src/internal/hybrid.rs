//! Writes the hybrid of runs and bit packing that [`crate::hybrid`] reads.

/// Groups of a packed run whose header is one byte.
const MAX_GROUPS: usize = 63;

/// Appends values of `width` bits, at most 32. A group of 8 equal values starts a repetition.
pub fn encode(mut values: &[u32], width: u8, out: &mut Vec<u8>) {
    assert!(width <= 32, "width {width} is over 32");
    let is_run = |group: &[u32; 8]| group.iter().fold(0, |differs, value| differs | (value ^ group[0])) == 0;
    while let Some(&first) = values.first() {
        let (groups, tail) = values.as_chunks::<8>();
        let packed = groups.iter().take(MAX_GROUPS).take_while(|group| !is_run(group)).count();
        let taken = if groups.is_empty() && tail.iter().any(|value| *value != first) {
            out.push(1 << 1 | 1);
            pack_groups(&[std::array::from_fn(|at| tail.get(at).copied().unwrap_or(0))], width.into(), out);
            tail.len()
        } else if packed > 0 {
            out.push((packed << 1 | 1) as u8);
            pack_groups(&groups[..packed], width.into(), out);
            8 * packed
        } else {
            let count = values.iter().take_while(|value| **value == first).count();
            let mut header = count << 1;
            while header >= 0x80 {
                out.push(header as u8 | 0x80);
                header >>= 7;
            }
            out.push(header as u8);
            out.extend_from_slice(&first.to_le_bytes()[..usize::from(width).div_ceil(8)]);
            count
        };
        values = &values[taken..];
    }
}

/// Appends `width` bytes per group. Each store writes 16 bytes, whose excess the next one overwrites.
fn pack_groups(groups: &[[u32; 8]], width: usize, out: &mut Vec<u8>) {
    let (start, end) = (out.len(), out.len() + groups.len() * width);
    out.resize(end + 16, 0);
    for (number, group) in groups.iter().enumerate() {
        let into = &mut out[start + number * width..];
        let pair = |at: usize| u64::from(group[at]) | u64::from(group[at + 1]) << width;
        if width <= 16 {
            let (low, high) = (pair(0) | pair(2) << (2 * width), pair(4) | pair(6) << (2 * width));
            into[..16].copy_from_slice(&(u128::from(low) | u128::from(high) << (4 * width)).to_le_bytes());
        } else {
            let four = |at: usize| u128::from(pair(at)) | u128::from(pair(at + 2)) << (2 * width);
            into[..16].copy_from_slice(&four(0).to_le_bytes());
            // With an odd width, the halves share a byte.
            let second = four(4) << (width % 2 * 4) | u128::from(into[width / 2]);
            into[width / 2..][..16].copy_from_slice(&second.to_le_bytes());
        }
    }
    out.truncate(end);
}
