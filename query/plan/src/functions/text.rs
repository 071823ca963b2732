//! Functions of texts. Characters are Unicode's, and positions count from 1.

use super::{Gives, family};

family! {
    /// Functions of texts.
    TextFunction {
        Upper "upper" / "ucase" (text: Text; simple: Boolean) -> Gives::TEXT, [],
            "Converts to uppercase. With `simple`, each character maps to one character.", "upper('Größe')" => "GRÖSSE";
        Lower "lower" / "lcase" (text: Text; simple: Boolean) -> Gives::TEXT, [],
            "Converts to lowercase. With `simple`, each character maps to one character.", "lower('ÀB')" => "àb";
        Initcap "initcap" (text: Text) -> Gives::TEXT, [],
            "Capitalizes each word and lowercases its remaining letters.", "initcap('hello wORLD')" => "Hello World";
        Length "character_length" / "char_length" / "length" / "len" (text: Text) -> Gives::INT, [],
            "Length in characters.", "length('héllo')" => "5";
        OctetLength "octet_length" (text: Bytes) -> Gives::INT, [],
            "Length in bytes.", "octet_length('héllo')" => "6";
        BitLength "bit_length" (text: Bytes) -> Gives::INT, [],
            "Length in bits.", "bit_length('ab')" => "16";
        Trim "btrim" / "trim" (text: Text; characters: Text) -> Gives::TEXT, [],
            "Removes leading and trailing `characters` (default: spaces).", "btrim('xxaxx', 'x')" => "a";
        TrimStart "ltrim" (text: Text; characters: Text) -> Gives::TEXT, [],
            "Removes leading `characters` (default: spaces).", "ltrim('007', '0')" => "7";
        TrimEnd "rtrim" (text: Text; characters: Text) -> Gives::TEXT, [],
            "Removes trailing `characters` (default: spaces).", "rtrim('1.500', '0')" => "1.5";
        Substring "substr" / "substring" (text: Text, start: Integer; length: Integer) -> Gives::TEXT, [fallible],
            "Extracts a substring from position `start`. Positions below 1 lie before the string and count toward `length`.",
            "substr('Stoa', 2, 2)" => "to", "substr('Stoa', 0, 2)" => "S";
        Mid "mid" (text: Text, start: Integer; length: Integer) -> Gives::TEXT, [],
            "Extracts a substring. A negative `start` counts from the end.", "mid('Stoa', -3, 2)" => "to";
        Left "left" (text: Text, length: Integer) -> Gives::TEXT, [],
            "Returns the first `length` characters. A negative `length` removes that many from the end.",
            "left('héllo', 2)" => "hé", "left('héllo', -2)" => "hél";
        Right "right" (text: Text, length: Integer) -> Gives::TEXT, [],
            "Returns the last `length` characters. A negative `length` removes that many from the start.",
            "right('héllo', 3)" => "llo", "right('héllo', -4)" => "o";
        PadStart "lpad" (text: Text, length: Integer; fill: Text) -> Gives::TEXT, [fallible],
            "Left-pads to `length` with `fill` (default: spaces). Longer strings are truncated.", "lpad('7', 3, '0')" => "007";
        PadEnd "rpad" (text: Text, length: Integer; fill: Text) -> Gives::TEXT, [fallible],
            "Right-pads to `length` with `fill` (default: spaces). Longer strings are truncated.", "rpad('7', 3, '.')" => "7..";
        Repeat "repeat" (text: Text, count: Integer) -> Gives::TEXT, [fallible],
            "Repeats a string `count` times.", "repeat('ab', 3)" => "ababab";
        Space "space" (count: Integer) -> Gives::TEXT, [fallible],
            "Returns a string of `count` spaces.", "'a' || space(2) || 'b'" => "a  b";
        Reverse "reverse" (text: Text) -> Gives::TEXT, [],
            "Reverses a string.", "reverse('abc')" => "cba";
        Replace "replace" (text: Text, from: Text, to: Text) -> Gives::TEXT, [],
            "Replaces every occurrence of `from` with `to`.", "replace('banana', 'an', 'o')" => "booa";
        Translate "translate" (text: Text, from: Text, to: Text) -> Gives::TEXT, [],
            "Maps each character in `from` to its counterpart in `to`. Characters without a counterpart are removed.",
            "translate('12345', '143', 'ax')" => "a2x5";
        Overlay "overlay" (text: Text, new: Text, start: Integer; length: Integer) -> Gives::TEXT, [fallible],
            "Replaces the substring at `start` with `new`. Also written `OVERLAY(text PLACING new FROM start FOR length)`.",
            "overlay('Txxxxas', 'hom', 2, 4)" => "Thomas";
        Insert "insert" (text: Text, start: Integer, length: Integer, new: Text) -> Gives::TEXT, [],
            "Like `overlay`, with MySQL's argument order. Returns the string unchanged if `start` is out of range.",
            "insert('Quadratic', 3, 4, 'What')" => "QuWhattic";
        Concat "concat" (value: Text) -> Gives::TEXT, [repeats, own_nulls],
            "Concatenates the arguments, skipping NULLs.", "concat('a', NULL, 1)" => "a1";
        ConcatWithSeparator "concat_ws" (separator: Text, value: Text) -> Gives::TEXT, [repeats, own_nulls],
            "Concatenates the values with a separator, skipping NULLs.", "concat_ws('-', 'a', NULL, 'b')" => "a-b";
        Position "strpos" / "instr" / "position" (text: Text, part: Text) -> Gives::INT, [],
            "Position of the first occurrence of `part`; 0 if not found.", "strpos('Stoa', 'o')" => "3";
        Locate "locate" (part: Text, text: Text; start: Integer) -> Gives::INT, [],
            "Position of the first occurrence of `part` at or after `start`; 0 if not found.", "locate('a', 'banana', 3)" => "4";
        StartsWith "starts_with" (text: Text, start: Text) -> Gives::BOOLEAN, [],
            "True if the string has the given prefix.", "starts_with('Stoa', 'St')" => "true";
        EndsWith "ends_with" (text: Text, end: Text) -> Gives::BOOLEAN, [],
            "True if the string has the given suffix.", "ends_with('Stoa', 'oa')" => "true";
        Contains "contains" (text: Text, part: Text) -> Gives::BOOLEAN, [],
            "True if the string contains the substring `part`.", "contains('Stoa', 'to')" => "true";
        SplitPart "split_part" (text: Text, separator: Text, nth: Integer) -> Gives::TEXT, [fallible],
            "Splits at `separator` and returns the nth field. A negative `nth` counts from the end.",
            "split_part('a,b,c', ',', 2)" => "b";
        SubstringIndex "substr_index" / "substring_index" (text: Text, separator: Text, count: Integer) -> Gives::TEXT, [],
            "Returns the first `count` fields with their separators, or the last fields if `count` is negative.",
            "substring_index('a.b.c', '.', 2)" => "a.b", "substring_index('a.b.c', '.', -1)" => "c";
        FindInSet "find_in_set" (text: Text, list: Text) -> Gives::INT, [],
            "Index of a string in a comma-separated list; 0 if not found.", "find_in_set('b', 'a,b,c')" => "2";
        Ascii "ascii" / "ord" (text: Text) -> Gives::INT, [],
            "Unicode code point of the first character; 0 for an empty string.", "ascii('A')" => "65";
        Chr "chr" (number: Integer) -> Gives::TEXT, [fallible],
            "Returns the character with the given Unicode code point.", "chr(66)" => "B";
        StripAccents "strip_accents" / "unaccent" (text: Text) -> Gives::TEXT, [],
            "Removes accents (diacritics).", "strip_accents('Crème brûlée')" => "Creme brulee";
        Normalize "nfc_normalize" (text: Text) -> Gives::TEXT, [],
            "Converts to Unicode normalization form C (NFC).",
            "length(nfc_normalize('e' || chr(769)))" => "1";
        RegexpEscape "regexp_escape" (text: Text) -> Gives::TEXT, [],
            "Escapes regular expression metacharacters.", "regexp_escape('a.b')" => "a\\.b";
        Levenshtein "levenshtein" / "editdist3" (text: Text, other: Text) -> Gives::INT, [],
            "Edit distance: the minimum number of character insertions, deletions and substitutions.",
            "levenshtein('kitten', 'sitting')" => "3";
        DamerauLevenshtein "damerau_levenshtein" (text: Text, other: Text) -> Gives::INT, [],
            "Edit distance that also allows transposing adjacent characters.", "damerau_levenshtein('form', 'from')" => "1";
        Hamming "hamming" / "mismatches" (text: Text, other: Text) -> Gives::INT, [fallible],
            "Hamming distance between two strings of equal length.", "hamming('duck', 'luck')" => "1";
        Jaro "jaro_similarity" (text: Text, other: Text) -> Gives::DOUBLE, [],
            "Jaro similarity, from 0 to 1.", "round(jaro_similarity('martha', 'marhta'), 3)" => "0.944";
        JaroWinkler "jaro_winkler_similarity" (text: Text, other: Text) -> Gives::DOUBLE, [],
            "Jaro-Winkler similarity, from 0 to 1; favors a common prefix.",
            "round(jaro_winkler_similarity('martha', 'marhta'), 3)" => "0.961";
        Jaccard "jaccard" (text: Text, other: Text) -> Gives::DOUBLE, [],
            "Jaccard similarity of the sets of characters in two strings.", "jaccard('duck', 'luck')" => "0.6";
        Soundex "soundex" (text: Text) -> Gives::TEXT, [],
            "Soundex phonetic code, not truncated to four characters.", "soundex('Quadratically')" => "Q36324";
        Compare "strcmp" (text: Text, other: Text) -> Gives::INT, [],
            "Returns -1, 0 or 1 if `text` is less than, equal to or greater than `other`.", "strcmp('a', 'b')" => "-1";
        QuoteLiteral "quote_literal" (value: Text) -> Gives::TEXT, [],
            "Quotes a value as a SQL string literal.", "quote_literal('it''s')" => "'it''s'";
        Format "format" (number: Number, digits: Integer) -> Gives::TEXT, [fallible],
            "Formats a number with thousands separators and `digits` decimal places.", "format(1234567.891, 2)" => "1,234,567.89";
    }
}
