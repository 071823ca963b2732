//! The replies to administrative commands.

use stoa_schema::admin_capnp::{listing, said};

use super::AdminReply;
use crate::{Failure, FailureKind, Result};

/// Writes a reply where the interface has a text.
pub(super) fn write_text(reply: Result<AdminReply>, mut to: said::Builder<'_>) {
    match reply {
        Ok(AdminReply::Text(text)) => to.set_text(&text),
        Ok(AdminReply::Rows(_)) => Failure::new(FailureKind::Fatal, "the command returned rows").write(to.init_failure()),
        Err(failure) => failure.write(to.init_failure()),
    }
}

pub(super) fn read_text(from: said::Reader<'_>) -> Result<AdminReply> {
    match from.which().map_err(capnp::Error::from)? {
        said::Text(text) => Ok(AdminReply::Text(text?.to_string().map_err(capnp::Error::from)?)),
        said::Failure(failure) => Err(Failure::read(failure?)?),
    }
}

/// Writes a reply where the interface has rows.
pub(super) fn write_rows(reply: Result<AdminReply>, mut to: listing::Builder<'_>) {
    match reply {
        Ok(AdminReply::Rows(rows)) => to.set_rows(&rows),
        Ok(AdminReply::Text(text)) => Failure::new(FailureKind::Fatal, text).write(to.init_failure()),
        Err(failure) => failure.write(to.init_failure()),
    }
}

pub(super) fn read_rows(from: listing::Reader<'_>) -> Result<AdminReply> {
    match from.which().map_err(capnp::Error::from)? {
        listing::Rows(rows) => Ok(AdminReply::Rows(rows?.to_vec())),
        listing::Failure(failure) => Err(Failure::read(failure?)?),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::messages::round_trip;

    #[test]
    fn replies_come_back() {
        let failure = || Failure::new(FailureKind::User, "no such leaf");
        for reply in [Ok(AdminReply::Text("done".into())), Err(failure())] {
            assert_eq!(round_trip::<said::Owned, _>(|to| write_text(reply.clone(), to), read_text), reply);
        }
        for reply in [Ok(AdminReply::Rows(vec![1, 2])), Err(failure())] {
            assert_eq!(round_trip::<listing::Owned, _>(|to| write_rows(reply.clone(), to), read_rows), reply);
        }
    }
}
