//! The zone maps of a segment's column in one order: that of its values, or of their collation keys.

use arrow::buffer::Buffer;

use super::{BlockZones, KeySpace, KeySpan, Zone};
use crate::Datum;
use crate::values::types::Domain;

/// See the module.
pub struct ZoneMaps {
    pub(crate) zone: Zone,
    pub(crate) segment_span: KeySpan,
    pub(crate) space: KeySpace,
    pub(crate) blocks: Option<BlockZones>,
    /// A predicate that this span does not decide is not decided by the zone map of any full block.
    pub(crate) overlap: Option<KeySpan>,
}

impl ZoneMaps {
    /// `Err` describes the damage.
    pub(crate) fn open(domain: Domain, zone: Zone, blocks: Option<Buffer>) -> Result<ZoneMaps, String> {
        let mut space = KeySpace::of_zone(domain, &zone);
        let blocks = blocks.map(|blocks| BlockZones::open(blocks, zone.rows as usize)).transpose()?;
        if let (Some(blocks), KeySpace::Bytes { prefix, exact }) = (&blocks, &mut space) {
            let (length, exact_keys) = blocks.string_keys();
            // The shared prefix of all values is a prefix of the smallest.
            match &zone.min {
                Some(Datum::Bytes(min)) if min.len() >= length => *prefix = min[..length].to_vec(),
                _ if length == 0 => prefix.clear(),
                _ => return Err("its block zone maps reference a missing prefix".into()),
            }
            *exact = exact_keys;
        }
        Ok(ZoneMaps {
            segment_span: space.span(&zone),
            overlap: blocks.as_ref().and_then(BlockZones::overlap),
            zone,
            space,
            blocks,
        })
    }

    /// The zone map of the segment.
    #[must_use]
    pub fn zone(&self) -> &Zone {
        &self.zone
    }

    /// The zone map of a block. String bounds are those of the first bytes, rounded outwards.
    #[must_use]
    pub fn block_zone(&self, block: usize) -> Zone {
        self.blocks.as_ref().map_or_else(|| self.zone.clone(), |blocks| self.space.zone(&blocks.get(block)))
    }

    #[inline]
    pub(crate) fn span(&self, block: usize) -> KeySpan {
        self.blocks.as_ref().map_or(self.segment_span, |blocks| blocks.get(block))
    }
}
