//! Functions of texts. Characters are Unicode's, and positions count from 1.

use super::{Gives, family};

family! {
    /// Functions of texts.
    TextFunction {
        Upper "upper" / "ucase" (text: Text) -> Gives::TEXT, [],
            "The text in capital letters.", "upper('Größe')" => "GRÖSSE";
        Lower "lower" / "lcase" (text: Text) -> Gives::TEXT, [],
            "The text in small letters.", "lower('ÀB')" => "àb";
        Initcap "initcap" (text: Text) -> Gives::TEXT, [],
            "The text with a capital letter at the beginning of each word.", "initcap('hello wORLD')" => "Hello World";
        Length "character_length" / "char_length" / "length" / "len" (text: Text) -> Gives::INT, [],
            "The number of characters.", "length('héllo')" => "5";
        OctetLength "octet_length" (text: Bytes) -> Gives::INT, [],
            "The number of bytes.", "octet_length('héllo')" => "6";
        BitLength "bit_length" (text: Bytes) -> Gives::INT, [],
            "The number of bits.", "bit_length('ab')" => "16";
        Trim "btrim" / "trim" (text: Text; characters: Text) -> Gives::TEXT, [],
            "The text without blanks, or the given characters, at both ends.", "btrim('xxaxx', 'x')" => "a";
        TrimStart "ltrim" (text: Text; characters: Text) -> Gives::TEXT, [],
            "The text without blanks, or the given characters, at its beginning.", "ltrim('007', '0')" => "7";
        TrimEnd "rtrim" (text: Text; characters: Text) -> Gives::TEXT, [],
            "The text without blanks, or the given characters, at its end.", "rtrim('1.500', '0')" => "1.5";
        Substring "substr" / "substring" (text: Text, start: Integer; length: Integer) -> Gives::TEXT, [fallible],
            "A part of the text. A start below 1 is before the text, which counts for the length.",
            "substr('Stoa', 2, 2)" => "to", "substr('Stoa', 0, 2)" => "S";
        Mid "mid" (text: Text, start: Integer; length: Integer) -> Gives::TEXT, [],
            "A part of the text; a start below 0 counts from the end.", "mid('Stoa', -3, 2)" => "to";
        Left "left" (text: Text, length: Integer) -> Gives::TEXT, [],
            "The first characters; for a length below 0 all but the last ones.",
            "left('héllo', 2)" => "hé", "left('héllo', -2)" => "hél";
        Right "right" (text: Text, length: Integer) -> Gives::TEXT, [],
            "The last characters; for a length below 0 all but the first ones.",
            "right('héllo', 3)" => "llo", "right('héllo', -4)" => "o";
        PadStart "lpad" (text: Text, length: Integer; fill: Text) -> Gives::TEXT, [fallible],
            "The text filled up at its beginning to a length, or cut to it.", "lpad('7', 3, '0')" => "007";
        PadEnd "rpad" (text: Text, length: Integer; fill: Text) -> Gives::TEXT, [fallible],
            "The text filled up at its end to a length, or cut to it.", "rpad('7', 3, '.')" => "7..";
        Repeat "repeat" (text: Text, count: Integer) -> Gives::TEXT, [fallible],
            "The text several times.", "repeat('ab', 3)" => "ababab";
        Space "space" (count: Integer) -> Gives::TEXT, [fallible],
            "A number of blanks.", "'a' || space(2) || 'b'" => "a  b";
        Reverse "reverse" (text: Text) -> Gives::TEXT, [],
            "The characters in reverse order.", "reverse('abc')" => "cba";
        Replace "replace" (text: Text, from: Text, to: Text) -> Gives::TEXT, [],
            "The text with every occurrence of a part replaced.", "replace('banana', 'an', 'o')" => "booa";
        Translate "translate" (text: Text, from: Text, to: Text) -> Gives::TEXT, [],
            "The text with each character of `from` replaced by the one at its place in `to`, or left out.",
            "translate('12345', '143', 'ax')" => "a2x5";
        Overlay "overlay" (text: Text, new: Text, start: Integer; length: Integer) -> Gives::TEXT, [fallible],
            "The text with the part from a start on replaced; also `OVERLAY(text PLACING new FROM start FOR length)`.",
            "overlay('Txxxxas', 'hom', 2, 4)" => "Thomas";
        Insert "insert" (text: Text, start: Integer, length: Integer, new: Text) -> Gives::TEXT, [],
            "As overlay, with MySQL's order of arguments; a start outside of the text changes nothing.",
            "insert('Quadratic', 3, 4, 'What')" => "QuWhattic";
        Concat "concat" (value: Text) -> Gives::TEXT, [repeats, own_nulls],
            "All values as one text, without those that are NULL.", "concat('a', NULL, 1)" => "a1";
        ConcatWithSeparator "concat_ws" (separator: Text, value: Text) -> Gives::TEXT, [repeats, own_nulls],
            "All values as one text with a separator between them, without those that are NULL.", "concat_ws('-', 'a', NULL, 'b')" => "a-b";
        Position "strpos" / "instr" / "position" (text: Text, part: Text) -> Gives::INT, [],
            "The position of the first occurrence of a part, 0 without one.", "strpos('Stoa', 'o')" => "3";
        Locate "locate" (part: Text, text: Text; start: Integer) -> Gives::INT, [],
            "The position of the first occurrence of a part from a start on, 0 without one.", "locate('a', 'banana', 3)" => "4";
        StartsWith "starts_with" (text: Text, start: Text) -> Gives::BOOLEAN, [],
            "Whether a text begins with another.", "starts_with('Stoa', 'St')" => "true";
        EndsWith "ends_with" (text: Text, end: Text) -> Gives::BOOLEAN, [],
            "Whether a text ends with another.", "ends_with('Stoa', 'oa')" => "true";
        Contains "contains" (text: Text, part: Text) -> Gives::BOOLEAN, [],
            "Whether a text has another in it.", "contains('Stoa', 'to')" => "true";
        SplitPart "split_part" (text: Text, separator: Text, nth: Integer) -> Gives::TEXT, [fallible],
            "The nth part of a text between separators; below 0 it counts from the end.", "split_part('a,b,c', ',', 2)" => "b";
        SubstringIndex "substr_index" / "substring_index" (text: Text, separator: Text, count: Integer) -> Gives::TEXT, [],
            "The text before the nth separator; below 0 the text behind the nth from the end.",
            "substring_index('a.b.c', '.', 2)" => "a.b", "substring_index('a.b.c', '.', -1)" => "c";
        FindInSet "find_in_set" (text: Text, list: Text) -> Gives::INT, [],
            "The place of a text in a list with commas, 0 if it is not there.", "find_in_set('b', 'a,b,c')" => "2";
        Ascii "ascii" / "ord" (text: Text) -> Gives::INT, [],
            "The Unicode number of the first character, 0 for an empty text.", "ascii('A')" => "65";
        Chr "chr" (number: Integer) -> Gives::TEXT, [fallible],
            "The character of a Unicode number.", "chr(66)" => "B";
        StripAccents "strip_accents" / "unaccent" (text: Text) -> Gives::TEXT, [],
            "The text without the accents on its letters.", "strip_accents('Crème brûlée')" => "Creme brulee";
        Normalize "nfc_normalize" (text: Text) -> Gives::TEXT, [],
            "The text in Unicode's composed form (NFC): a letter and its accent are one character.",
            "length(nfc_normalize('e' || chr(769)))" => "1";
        RegexpEscape "regexp_escape" (text: Text) -> Gives::TEXT, [],
            "The regular expression that matches just this text.", "regexp_escape('a.b')" => "a\\.b";
        Levenshtein "levenshtein" / "editdist3" (text: Text, other: Text) -> Gives::INT, [],
            "How many characters must be put in, left out or replaced to make one text the other.",
            "levenshtein('kitten', 'sitting')" => "3";
        DamerauLevenshtein "damerau_levenshtein" (text: Text, other: Text) -> Gives::INT, [],
            "The same where two neighbouring characters can be swapped too.", "damerau_levenshtein('form', 'from')" => "1";
        Hamming "hamming" / "mismatches" (text: Text, other: Text) -> Gives::INT, [fallible],
            "At how many places two texts of one length differ.", "hamming('duck', 'luck')" => "1";
        Jaro "jaro_similarity" (text: Text, other: Text) -> Gives::DOUBLE, [],
            "How similar two texts are by Jaro's measure, from 0 to 1.", "round(jaro_similarity('martha', 'marhta'), 3)" => "0.944";
        JaroWinkler "jaro_winkler_similarity" (text: Text, other: Text) -> Gives::DOUBLE, [],
            "The same where a common beginning counts more.", "round(jaro_winkler_similarity('martha', 'marhta'), 3)" => "0.961";
        Jaccard "jaccard" (text: Text, other: Text) -> Gives::DOUBLE, [],
            "The share of the distinct characters of two texts that both have.", "jaccard('duck', 'luck')" => "0.6";
        Soundex "soundex" (text: Text) -> Gives::TEXT, [],
            "A code that is the same for English words that sound alike.", "soundex('Quadratically')" => "Q36324";
        Compare "strcmp" (text: Text, other: Text) -> Gives::INT, [],
            "-1, 0 or 1 for a text that is smaller than another, equal or larger.", "strcmp('a', 'b')" => "-1";
        QuoteLiteral "quote_literal" (value: Text) -> Gives::TEXT, [],
            "The text as a literal of a statement.", "quote_literal('it''s')" => "'it''s'";
        Format "format" (number: Number, digits: Integer) -> Gives::TEXT, [fallible],
            "A number with commas between thousands and a number of digits behind the point.", "format(1234567.891, 2)" => "1,234,567.89";
    }
}
