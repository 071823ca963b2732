#!/bin/sh
# Writes every fifth statement of the sqllogictest files into the corpus.
set -eu
cd "$(dirname "$0")"
mkdir -p corpus/bind
find ../../../cli/tests -name '*.slt' -exec cat {} + | awk '
    /^(statement|query)/ { if (count++ % 5 == 0) file = "corpus/bind/seed-" count; next }
    /^(----)?$/ { if (file) close(file); file = "" }
    file { print > file }
'
