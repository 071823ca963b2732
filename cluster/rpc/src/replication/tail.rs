//! The end of a copy's log, which a replica fetches before it becomes the master.

use stoa_schema::leaf_capnp::tail_part;

use super::Record;
use super::messages::{read_record, write_record};
use crate::{Failure, Result};

/// A reply of [`super::FedCopy::read_tail`]. Segment files precede the records that add them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TailPart {
    /// Records, or a part of one.
    Records(Vec<Record>),
    /// The next bytes of a segment file.
    File {
        /// Its name in the data directory.
        name: String,
        /// The bytes.
        data: Vec<u8>,
        /// The file ends with them.
        last: bool,
    },
}

pub(super) fn write_part(from: Result<Option<TailPart>>, mut to: tail_part::Builder<'_>) {
    match from {
        Ok(None) => to.set_end(()),
        Ok(Some(TailPart::Records(records))) => {
            let mut to = to.init_records(records.len() as u32);
            (0u32..).zip(&records).for_each(|(i, record)| write_record(record, to.reborrow().get(i)));
        }
        Ok(Some(TailPart::File { name, data, last })) => {
            let mut to = to.init_file();
            to.set_name(&name);
            to.set_data(&data);
            to.set_last(last);
        }
        Err(failure) => failure.write(to.init_failure()),
    }
}

pub(super) fn read_part(from: tail_part::Reader<'_>) -> Result<Option<TailPart>> {
    match from.which().map_err(capnp::Error::from)? {
        tail_part::End(()) => Ok(None),
        tail_part::Records(records) => {
            Ok(Some(TailPart::Records(records?.iter().map(read_record).collect::<capnp::Result<_>>()?)))
        }
        tail_part::File(file) => {
            let name = file.get_name()?.to_string().map_err(capnp::Error::from)?;
            Ok(Some(TailPart::File { name, data: file.get_data()?.to_vec(), last: file.get_last() }))
        }
        tail_part::Failure(failure) => Err(Failure::read(failure?)?),
    }
}
