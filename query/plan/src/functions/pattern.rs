//! Functions of regular expressions. `.` matches line breaks too; flags are `i` (any case), `g` (all matches), `n`, `s`, `p`, `w`, `x`, `q`.

use super::{Gives, family};

family! {
    /// Functions of regular expressions.
    PatternFunction {
        Like "regexp_like" (text: Text, pattern: Text; flags: Text) -> Gives::BOOLEAN, [fallible],
            "True if the pattern matches anywhere in the string.", "regexp_like('Stoa', 'OA$', 'i')" => "true";
        Replace "regexp_replace" (text: Text, pattern: Text, replacement: Text; flags: Text) -> Gives::TEXT, [fallible],
            "Replaces the first match, or all matches with flag `g`. `\\1` to `\\9` insert capture groups and `\\&` the whole match.",
            "regexp_replace('2024-05', '(.*)-(.*)', '\\2/\\1')" => "05/2024", "regexp_replace('banana', 'a', 'o', 'g')" => "bonono";
        Count "regexp_count" (text: Text, pattern: Text; start: Integer, flags: Text) -> Gives::BIGINT, [fallible],
            "Number of matches, searching from position `start`.", "regexp_count('banana', 'an')" => "2";
        Position "regexp_instr"
            (text: Text, pattern: Text; start: Integer, nth: Integer, end: Integer, flags: Text, group: Integer) -> Gives::BIGINT, [fallible],
            "Position of the nth match, searching from `start`; 0 if there is no match. If `end` is 1, the position after the match.",
            "regexp_instr('banana', 'n')" => "3", "regexp_instr('banana', 'n', 1, 2)" => "5";
        Substring "regexp_substr" (text: Text, pattern: Text; start: Integer, nth: Integer, flags: Text, group: Integer) -> Gives::TEXT, [fallible],
            "Returns the nth match or one of its capture groups, searching from `start`; NULL if there is no match.",
            "regexp_substr('order 17 of 20', '[0-9]+')" => "17", "regexp_substr('order 17 of 20', '[0-9]+', 1, 2)" => "20";
        Groups "regexp_match" (text: Text, pattern: Text; flags: Text) -> Gives::JSON, [fallible],
            "Array of the capture groups of the first match, or of the whole match if there are no groups; NULL if there is no match.",
            "regexp_match('2024-05-31', '(\\d+)-(\\d+)')" => "[\"2024\",\"05\"]", "(regexp_match('order 17', '\\d+'))[1]" => "17";
        Extract "regexp_extract" (text: Text, pattern: Text; group: Integer, flags: Text) -> Gives::TEXT, [fallible],
            "Returns the first match or one of its capture groups; an empty string if there is no match.",
            "regexp_extract('2024-05-31', '-([0-9]+)-', 1)" => "05";
        All "regexp_extract_all" (text: Text, pattern: Text; group: Integer) -> Gives::JSON, [fallible],
            "Array of all matches, or of one capture group from each match.",
            "regexp_extract_all('2024-05-31', '[0-9]+')" => "[\"2024\",\"05\",\"31\"]";
    }
}
