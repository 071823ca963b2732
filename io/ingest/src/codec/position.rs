//! Positions in files.

use stoa_schema::ingest_capnp::file_position::{self as wire, resume, state};

use crate::position::{Edges, FilePosition, Fingerprint, RecordPosition, Resume, State};

pub(super) fn write_position(FilePosition { prefix, resume }: &FilePosition, mut to: wire::Builder<'_>) {
    to.set_bytes(prefix.bytes);
    to.set_is_summed(prefix.whole.is_some());
    to.set_whole(prefix.whole.unwrap_or(0));
    if let Some(edges) = prefix.edges {
        let mut to = to.reborrow().init_edges();
        to.set_head_bytes(edges.head_bytes);
        to.set_head(edges.head);
        to.set_tail(edges.tail);
    }
    let at = match resume {
        Resume::At(at) => at,
        Resume::AfterLoaded => return to.init_resume().set_after_loaded(()),
        Resume::AfterSkipped => return to.init_resume().set_after_skipped(()),
    };
    to.set_text(at.text);
    to.set_lines(at.lines);
    to.set_needs_header(at.needs_header);
    let mut to = to.init_state();
    match at.state {
        State::Records => to.set_records(()),
        State::Ignoring(lines) => to.set_ignoring(lines),
        State::InArray => to.set_in_array(()),
        State::Unterminated => to.set_unterminated(()),
    }
}

pub(super) fn read_position(from: wire::Reader<'_>) -> capnp::Result<FilePosition> {
    let edges = from.get_edges()?;
    let edges =
        from.has_edges().then(|| Edges { head_bytes: edges.get_head_bytes(), head: edges.get_head(), tail: edges.get_tail() });
    let state = match from.get_state().which()? {
        state::Records(()) => State::Records,
        state::Ignoring(lines) => State::Ignoring(lines),
        state::InArray(()) => State::InArray,
        state::Unterminated(()) => State::Unterminated,
    };
    let resume = match from.get_resume().which()? {
        resume::At(()) => Resume::At(RecordPosition {
            text: from.get_text(),
            lines: from.get_lines(),
            state,
            needs_header: from.get_needs_header(),
        }),
        resume::AfterLoaded(()) => Resume::AfterLoaded,
        resume::AfterSkipped(()) => Resume::AfterSkipped,
    };
    let prefix = Fingerprint { bytes: from.get_bytes(), edges, whole: from.get_is_summed().then(|| from.get_whole()) };
    Ok(FilePosition { prefix, resume })
}
