//! Numbers and strings in payloads: little-endian, with lengths of one to nine bytes.

use crate::{Error, Result};

/// NULL in a row of texts.
pub(crate) const NULL: u8 = 0xfb;

/// Writes a number in as few bytes as it takes.
pub(crate) fn put_length(out: &mut Vec<u8>, number: u64) {
    match number {
        0..0xfb => out.push(number as u8),
        0xfb..0x1_0000 => {
            out.push(0xfc);
            out.extend_from_slice(&(number as u16).to_le_bytes());
        }
        0x1_0000..0x100_0000 => {
            out.push(0xfd);
            out.extend_from_slice(&(number as u32).to_le_bytes()[..3]);
        }
        _ => {
            out.push(0xfe);
            out.extend_from_slice(&number.to_le_bytes());
        }
    }
}

/// Writes bytes behind their length.
#[inline]
pub(crate) fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    match bytes.len() {
        0 => return out.push(0),
        length @ ..0xfb => out.push(length as u8),
        length => put_length(out, length as u64),
    }
    out.extend_from_slice(bytes);
}

/// Reads a payload from its front.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Reader<'a>(pub &'a [u8]);

impl<'a> Reader<'a> {
    /// So many bytes.
    pub fn take(&mut self, count: usize) -> Result<&'a [u8]> {
        let (taken, rest) = self.0.split_at_checked(count).ok_or(Error::Malformed("it is truncated"))?;
        self.0 = rest;
        Ok(taken)
    }

    /// All that is left.
    pub fn rest(&mut self) -> &'a [u8] {
        std::mem::take(&mut self.0)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N]> {
        let mut array = [0; N];
        array.copy_from_slice(self.take(N)?);
        Ok(array)
    }

    pub fn u8(&mut self) -> Result<u8> {
        Ok(self.array::<1>()?[0])
    }

    pub fn u16(&mut self) -> Result<u16> {
        self.array().map(u16::from_le_bytes)
    }

    pub fn u32(&mut self) -> Result<u32> {
        self.array().map(u32::from_le_bytes)
    }

    pub fn u64(&mut self) -> Result<u64> {
        self.array().map(u64::from_le_bytes)
    }

    /// A number of one to nine bytes.
    pub fn length(&mut self) -> Result<u64> {
        match self.u8()? {
            0xfc => Ok(self.u16()?.into()),
            0xfd => {
                let [a, b, c] = self.array()?;
                Ok(u32::from_le_bytes([a, b, c, 0]).into())
            }
            0xfe => self.u64(),
            0xfb | 0xff => Err(Error::Malformed("invalid length prefix")),
            short => Ok(short.into()),
        }
    }

    /// Bytes behind their length.
    pub fn bytes(&mut self) -> Result<&'a [u8]> {
        let length = usize::try_from(self.length()?).map_err(|_| Error::Malformed("a length exceeds the packet size"))?;
        self.take(length)
    }

    /// Bytes up to a zero, or to the end.
    pub fn terminated(&mut self) -> &'a [u8] {
        let length = self.0.iter().position(|byte| *byte == 0).unwrap_or(self.0.len());
        let (text, rest) = self.0.split_at(length);
        self.0 = rest.get(1..).unwrap_or_default();
        text
    }
}

/// A text of a client; `what` names it in the error.
pub(crate) fn text<'a>(bytes: &'a [u8], what: &'static str) -> Result<&'a str> {
    std::str::from_utf8(bytes).map_err(|_| Error::NotUtf8(what))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lengths_take_as_few_bytes_as_they_can() {
        for (number, bytes) in
            [(0, 1), (250, 1), (251, 3), (0xffff, 3), (0x1_0000, 4), (0xff_ffff, 4), (1 << 24, 9), (u64::MAX, 9)]
        {
            let mut out = Vec::new();
            put_length(&mut out, number);
            assert_eq!((out.len(), Reader(&out).length()), (bytes, Ok(number)));
            assert!(Reader(&out[..bytes - 1]).length().is_err());
        }
        assert!(Reader(&[0xfb]).length().is_err());
    }

    #[test]
    fn bytes_beyond_the_end_are_refused() {
        assert_eq!(Reader(&[2, 7, 8, 9]).bytes(), Ok(&[7, 8][..]));
        assert!(Reader(&[4, 7, 8, 9]).bytes().is_err());
        assert!(Reader(&[0xfe, 255, 255, 255, 255, 255, 255, 255, 255, 1]).bytes().is_err());
        let mut reader = Reader(b"ada\0shop");
        assert_eq!([reader.terminated(), reader.terminated(), reader.terminated()], [&b"ada"[..], b"shop", b""]);
    }
}
