#!/bin/sh
# Writes every fifth statement of the sqllogictest files into a corpus. Usage: seed.sh FOLDER
set -eu
find "$(dirname "$0")"/../../../cli/tests -name '*.slt' -exec cat {} + | awk -v corpus="$1" '
    /^(statement|query)/ { if (count++ % 5 == 0) file = corpus "/seed-" count; next }
    /^(----)?$/ { if (file) close(file); file = "" }
    file { print > file }
'
