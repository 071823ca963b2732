//! Workbooks of Excel (`.xlsx`): the cells of a sheet become delimited text, in which titles and header are found as in any other.
//! Exactly the text cells are quoted, so that type inference can distinguish them from numbers.

mod archive;
mod cells;
mod grid;
mod strings;
mod xml;

use std::io::{self, BufRead, Read};
use std::path::Path;

use tempfile::SpooledTempFile;

use self::archive::Archive;
use self::cells::Shared;
use self::grid::Grid;
use self::strings::SharedStrings;
use self::xml::{Step, attribute, walk};
use crate::input::Text;
use crate::{Error, Options, Result};

/// What workbooks begin with, as all ZIP archives do.
pub(crate) const MAGIC: &[u8] = b"PK\x03\x04";

/// Bytes of a workbook, of its uncompressed parts, and of the cells of a sheet.
const MAX_BYTES: u64 = 4 << 30;
/// Bytes of a part that lists sheets, relationships or styles.
const MAX_METADATA: u64 = 128 << 20;
/// Sheets and other parts of a workbook.
const MAX_PARTS: usize = 10_000;

const DAMAGED: &str = "the Excel workbook or ZIP archive is damaged or truncated";
const NO_SHEET: &str = "the workbook references a missing sheet";
const NO_WORKBOOK: &str = "this is a ZIP archive, not an Excel workbook (.xlsx): unpack it first, or save the sheet as CSV";

/// A sheet of a workbook.
struct Sheet {
    name: String,
    hidden: bool,
    link: String,
}

/// Another part of a workbook.
struct Link {
    id: String,
    /// The end of its type's name.
    kind: String,
    path: String,
}

/// The cells of the sheet that the options name, or of the first one with several columns that is not hidden.
pub(crate) fn open(input: impl Read, path: &Path, options: &Options) -> Result<Text> {
    let mut file = spool();
    if io::copy(&mut input.take(MAX_BYTES + 1), &mut file).map_err(Error::file(path))? > MAX_BYTES {
        return Err(Error::content(path, format!("the workbook exceeds the limit of {MAX_BYTES} bytes")));
    }
    let archive = Archive::open(file, &options.cancel).ok_or_else(|| Error::content(path, DAMAGED))?;
    let (sheet, grid) = sheet(archive, options.sheet.as_deref()).map_err(|what| Error::content(path, what))?;
    let text = Text::new(Box::new(grid.into_text().map_err(Error::file(path))?), path, None)?;
    Ok(Text { sheet: Some(sheet), ..text })
}

/// A buffer that moves to an unnamed temporary file when it grows large.
fn spool() -> SpooledTempFile {
    SpooledTempFile::new(16 << 20)
}

/// The name of a sheet and its cells.
fn sheet(mut archive: Archive, wanted: Option<&str>) -> std::result::Result<(String, Grid), String> {
    let book = archive.find("workbook.xml").ok_or(NO_WORKBOOK)?;
    let (folder, file) = book.rsplit_once('/').unwrap_or(("", &book));
    let links =
        archive.parse(&format!("{folder}/_rels/{file}.rels"), MAX_METADATA, |xml| links(xml, folder))?.unwrap_or_default();
    let mut shared = Shared::default();
    let sheets = archive.parse(&book, MAX_METADATA, |xml| sheets(xml, &mut shared))?.unwrap_or_default();
    let is_table = |sheet: &&Sheet| links.iter().any(|link| link.id == sheet.link && link.kind == "worksheet");
    let tables: Vec<&Sheet> = sheets.iter().filter(is_table).collect();
    let all_hidden = tables.iter().all(|sheet| sheet.hidden);
    let is_wanted =
        |sheet: &&&Sheet| wanted.map_or(all_hidden || !sheet.hidden, |wanted| sheet.name.eq_ignore_ascii_case(wanted));
    let found = tables.iter().filter(is_wanted);
    if let Some(link) = links.iter().find(|link| link.kind == "sharedStrings") {
        shared.strings = archive.parse(&link.path, MAX_BYTES, SharedStrings::parse)?.unwrap_or_default();
    }
    if let Some(link) = links.iter().find(|link| link.kind == "styles") {
        shared.styles = archive.parse(&link.path, MAX_METADATA, cells::styles)?.unwrap_or_default();
    }
    let mut first = None;
    for sheet in found {
        let link = links.iter().find(|link| link.id == sheet.link).ok_or(NO_SHEET)?;
        let grid = archive.parse(&link.path, MAX_BYTES, |xml| Grid::parse(xml, &shared))?.ok_or(NO_SHEET)?;
        // Notes may be in front of the first table.
        if grid.width() > 1 || wanted.is_some() {
            return Ok((sheet.name.clone(), grid));
        }
        first.get_or_insert_with(|| (sheet.name.clone(), grid));
    }
    first.ok_or_else(|| {
        let names: Vec<String> = tables.iter().map(|sheet| format!("'{}'", sheet.name)).collect();
        format!("sheet '{}' does not exist: available sheets are {}", wanted.unwrap_or_default(), names.join(", "))
    })
}

/// The parts that a workbook in a folder of its archive names.
fn links(xml: &mut dyn BufRead, folder: &str) -> std::result::Result<Vec<Link>, String> {
    let mut links = vec![];
    walk(xml, |step| {
        if let Step::Begin(tag) = step
            && let (Some(id), Some(kind), Some(target)) = (attribute(tag, "Id"), attribute(tag, "Type"), attribute(tag, "Target"))
        {
            let path = target.strip_prefix('/').map_or_else(|| format!("{folder}/{target}"), str::to_owned);
            links.push(Link { id, kind: kind.rsplit('/').next().unwrap_or_default().to_owned(), path });
        }
        check_count(links.len())
    })?;
    Ok(links)
}

/// The sheets of a workbook, and how it counts days.
fn sheets(xml: &mut dyn BufRead, shared: &mut Shared) -> std::result::Result<Vec<Sheet>, String> {
    let mut sheets = vec![];
    walk(xml, |step| {
        let Step::Begin(tag) = step else { return Ok(()) };
        match tag.local_name().as_ref() {
            "workbookPr" => shared.from_1904 = matches!(attribute(tag, "date1904").as_deref(), Some("1" | "true")),
            "sheet" => sheets.push(Sheet {
                name: attribute(tag, "name").unwrap_or_default(),
                hidden: attribute(tag, "state").is_some_and(|state| state != "visible"),
                link: attribute(tag, "id").unwrap_or_default(),
            }),
            _ => {}
        }
        check_count(sheets.len())
    })?;
    Ok(sheets)
}

fn check_count(parts: usize) -> std::result::Result<(), String> {
    if parts > MAX_PARTS { Err(format!("the workbook has more than {MAX_PARTS} parts")) } else { Ok(()) }
}
