//! Workbooks of Excel as tables.

use std::fs;

use crate::binary::fails;
use crate::place::Place;

/// A ZIP archive of files that are not compressed.
fn archive(files: &[(String, String)]) -> Vec<u8> {
    let (mut out, mut list) = (Vec::new(), Vec::new());
    for (name, text) in files {
        let mut crc = flate2::Crc::new();
        crc.update(text.as_bytes());
        let size = (text.len() as u32).to_le_bytes();
        let about =
            [&[20, 0, 0, 0, 0, 0, 0, 0, 0, 0][..], &crc.sum().to_le_bytes(), &size, &size, &[name.len() as u8, 0]].concat();
        list.extend([b"PK\x01\x02\x14\x00", &about[..], &[0; 12], &(out.len() as u32).to_le_bytes(), name.as_bytes()].concat());
        out.extend([b"PK\x03\x04", &about[..], &[0, 0], name.as_bytes(), text.as_bytes()].concat());
    }
    let (count, at) = ([files.len() as u8, 0], out.len() as u32);
    let end =
        [b"PK\x05\x06\0\0\0\0", &count[..], &count, &(list.len() as u32).to_le_bytes(), &at.to_le_bytes(), &[0, 0]].concat();
    [out, list, end].concat()
}

/// A workbook of these sheets, by name: rows of cells in XML without their places. Style 1 is a date, 2 a time of day.
fn workbook(sheets: &[(&str, &[&[&str]])]) -> Vec<u8> {
    let (office, package) =
        ("http://schemas.openxmlformats.org/officeDocument/2006/relationships", "http://schemas.openxmlformats.org/package/2006");
    let main = "xmlns=\"http://schemas.openxmlformats.org/spreadsheetml/2006/main\"";
    let formats = "<cellXfs><xf numFmtId=\"0\"/><xf numFmtId=\"14\"/><xf numFmtId=\"21\"/></cellXfs>";
    let mut files = vec![("xl/styles.xml".to_owned(), format!("<styleSheet {main}>{formats}</styleSheet>"))];
    let (mut names, mut links) = (String::new(), String::new());
    for (number, (name, rows)) in sheets.iter().enumerate() {
        let cell = |(at, cell): (usize, &&str)| cell.replacen("<c", &format!("<c r=\"{}ROW\"", char::from(b'A' + at as u8)), 1);
        let row = |(at, row): (usize, &&[&str])| {
            let cells = row.iter().enumerate().filter(|(_, cell)| !cell.is_empty()).map(cell).collect::<String>();
            format!("<row r=\"{0}\">{1}</row>", at + 1, cells.replace("ROW", &(at + 1).to_string()))
        };
        let rows: String = rows.iter().enumerate().map(row).collect();
        files.push((format!("xl/{number}.xml"), format!("<worksheet {main}><sheetData>{rows}</sheetData></worksheet>")));
        names += &format!("<sheet name=\"{name}\" sheetId=\"{0}\" r:id=\"r{0}\"/>", number + 1);
        links += &format!("<Relationship Id=\"r{}\" Type=\"{office}/worksheet\" Target=\"{number}.xml\"/>", number + 1);
    }
    links += &format!("<Relationship Id=\"styles\" Type=\"{office}/styles\" Target=\"styles.xml\"/>");
    let relationships = format!("<Relationships xmlns=\"{package}/relationships\">{links}</Relationships>");
    files.push(("xl/_rels/workbook.xml.rels".to_owned(), relationships));
    files.push((
        "xl/workbook.xml".to_owned(),
        format!("<workbook {main} xmlns:r=\"{office}\"><sheets>{names}</sheets></workbook>"),
    ));
    archive(&files)
}

#[test]
fn sheets_are_tables() {
    let (place, text) = (Place::new(), |text: &str| format!("<c t=\"inlineStr\"><is><t>{text}</t></is></c>"));
    let [title, day, city, sum, open, oslo, kiel] =
        ["Sales of 2024", "day", "city", "sum", "open", "Oslo", "Kiel, &quot;N&quot;"].map(text);
    let sales: &[&[&str]] = &[
        &[&title],
        &[],
        &[&day, &city, &sum, &open],
        &["<c s=\"1\"><v>45322</v></c>", &oslo, "<c><v>1234.5</v></c>", "<c t=\"b\"><v>1</v></c>"],
        &["<c s=\"1\"><v>45323</v></c>", &kiel, "<c><v>-7</v></c>", "<c t=\"b\"><v>0</v></c>"],
        &["<c s=\"1\"><v>45324</v></c>", "", "", "<c t=\"b\"><v>1</v></c>"],
    ];
    let hours: &[&[&str]] = &[&[&city, &open], &[&oslo, "<c s=\"2\"><v>0.4375</v></c>"]];
    let path = place.folder.path().join("x.xlsx");
    fs::write(&path, workbook(&[("Read me", &[&[&title]]), ("Sales", sales), ("Hours", hours)])).unwrap();
    let rows = "day,city,sum,open\n2024-01-31,Oslo,1234.5,true\n2024-02-01,\"Kiel, \"\"N\"\"\",-7.0,false\n2024-02-02,,,true\n";
    assert_eq!(place.csv("SELECT * FROM 'x.xlsx'"), rows);
    assert_eq!(place.csv("SELECT * FROM read_xlsx('x.xlsx', sheet := 'hours')"), "city,open\nOslo,10:30:00\n");
    assert!(place.csv("DESCRIBE 'x.xlsx'").contains("--sheet Sales"));
    place.csv("CREATE TABLE t (open BOOLEAN, sum DECIMAL(9,2)); COPY t FROM 'x.xlsx'");
    assert_eq!(place.csv("SELECT sum(sum) AS s, count(*) AS n FROM t WHERE open"), "s,n\n1234.50,2\n");
    fails(
        &place.run("SELECT * FROM read_xlsx('x.xlsx', sheet = 'x')"),
        "sheet 'x' does not exist: available sheets are 'Read me', 'Sales', 'Hours'",
    );
    fs::write(&path, archive(&[("a.txt".to_owned(), "a\n1\n".to_owned())])).unwrap();
    fails(&place.run("SELECT * FROM 'x.xlsx'"), "not an Excel workbook");
}

/// A data directory beside `x.xlsx`, which has one sheet of these rows.
fn with_sheet(rows: &str) -> Place {
    let parts = [
        ("xl/workbook.xml", "<workbook><sheet name=\"s\" id=\"s\"/></workbook>"),
        ("xl/_rels/workbook.xml.rels", "<Relationship Id=\"s\" Type=\"worksheet\" Target=\"s.xml\"/>"),
        ("xl/s.xml", rows),
    ];
    let place = Place::new();
    fs::write(place.folder.path().join("x.xlsx"), archive(&parts.map(|(name, xml)| (name.to_owned(), xml.to_owned())))).unwrap();
    place
}

fn text_row(cells: &[&str]) -> String {
    format!("<row>{}</row>", cells.iter().map(|text| format!("<c t=\"str\"><v>{text}</v></c>")).collect::<String>())
}

#[test]
fn text_cells_stay_text() {
    let rows = [["a", "b", "c"], ["1.10", "TRUE", "a_x005F_x0041_b"], ["1.1", "FALSE", "_xD83C__xDF88__x"]];
    let place = with_sheet(&rows.map(|row| text_row(&row)).concat());
    assert_eq!(place.csv("SELECT * FROM 'x.xlsx'"), "a,b,c\n1.10,TRUE,a_x0041_b\n1.1,FALSE,\u{1f388}_x\n");
    place.csv("CREATE TABLE t (a DECIMAL(4,2), b BOOLEAN); COPY t FROM 'x.xlsx'");
    assert_eq!(place.csv("SELECT sum(a) AS s FROM t"), "s\n2.20\n");
    let place = with_sheet(&[text_row(&["a"]), "<row><c><v>1</v></c></row>".into(), text_row(&["2"])].concat());
    assert_eq!(place.csv("SELECT sum(a) AS s FROM 'x.xlsx'"), "s\n3\n");
    // The only text cell of the column comes after the rows that are sampled.
    let number = format!("<row><c><v>1.5</v></c><c t=\"str\"><v>{}</v></c></row>", "x".repeat(1000));
    let place = with_sheet(&[text_row(&["a", "b"]), number.repeat(1100), text_row(&["1.10", "y"])].concat());
    assert_eq!(place.csv("SELECT min(a) AS a FROM 'x.xlsx'"), "a\n1.10\n");
}

#[test]
fn oversized_sheets_are_refused() {
    for (rows, message) in [
        ("<row r=\"99999999999\"><c><v>1</v></c></row>".to_owned(), "at most 1048576 rows"),
        (text_row(&["a"]).repeat(7000) + "<row><c r=\"XFD7001\"><v>1</v></c></row>", "the last one in row 7001"),
        (text_row(&["a"; 16_385]), "beyond column XFD"),
        (text_row(&[&"a".repeat(5 << 20)]), "exceeds the limit"),
        ("<a>".repeat(100), "levels deep"),
    ] {
        fails(&with_sheet(&rows).run("SELECT count(*) FROM 'x.xlsx'"), message);
    }
}

#[test]
fn damaged_sheets_are_refused() {
    let rows = text_row(&["a"]).repeat(20);
    let size = (rows.len() as u32).to_le_bytes();
    let understated = [size, 10u32.to_le_bytes()].concat();
    for (from, to, message) in
        [(&[size, size].concat()[..], &understated[..], "larger than its declared"), (b"<row>", b"<ro\xe9>", "invalid utf-8")]
    {
        let place = with_sheet(&rows);
        let file = place.folder.path().join("x.xlsx");
        let mut bytes = fs::read(&file).unwrap();
        while let Some(at) = bytes.windows(from.len()).position(|window| window == from) {
            bytes[at..at + to.len()].copy_from_slice(to);
        }
        fs::write(file, bytes).unwrap();
        fails(&place.run("SELECT count(*) FROM 'x.xlsx'"), message);
    }
}
