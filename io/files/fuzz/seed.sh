#!/bin/sh
# Writes a small file of each format into the corpus. Usage: seed.sh STOA
set -eu
corpus=$(dirname "$0")/corpus/read
work=$(mktemp -d)
trap 'rm -r "$work"' EXIT
mkdir -p "$corpus"

rows="SELECT i, i * 1.25 AS n, nullif(concat('a, \"', i % 3), 'a, \"0') AS s, DATE '2024-01-31' AS d, i > 2 AS b FROM generate_series(1, 9) g(i)"
for extension in csv tsv json jsonl csv.gz jsonl.zst parquet arrow; do
    "$1" sql --data "$work/data" -c "COPY ($rows) TO '$corpus/seed.$extension'"
done
"$1" sql --data "$work/data" -c "COPY ($rows) TO '$corpus/plain.parquet' (COMPRESSION 'none')"
printf 'Title\r\n\r\nday;sum;path\r\n31.01.2024;1.234,50;C:\\temp\r\n01.02.2024;(7,00);\\N\r\n;;\r\n' > "$corpus/spreadsheet.csv"

# The parts of the workbook are stored uncompressed, so that mutations reach the XML parser.
python3 - "$corpus/seed.xlsx" <<'PYTHON'
import sys
import zipfile

kinds = ["worksheet", "sharedStrings", "styles"]
with zipfile.ZipFile(sys.argv[1], "w") as book:
    book.writestr("xl/workbook.xml", '<workbook><sheet name="s" id="worksheet"/></workbook>')
    book.writestr("xl/_rels/workbook.xml.rels", "".join(f'<R Id="{k}" Type="{k}" Target="{k}"/>' for k in kinds))
    book.writestr("xl/sharedStrings", "<sst><si><t>a_x0041_&amp;</t></si></sst>")
    book.writestr("xl/styles", '<numFmt numFmtId="164" formatCode="[h]:mm"/><cellXfs><xf numFmtId="14"/></cellXfs>')
    book.writestr("xl/worksheet", '<row r="2"><c r="B2" t="s"><v>0</v></c><c s="0"><v>45322.5</v></c></row>')
PYTHON
