//! Functions of JSON. Places in a document are paths of MySQL (`$.a[0]`) or PostgreSQL (`{a,0}`), or keys one after the other.

use super::{Gives, family};

family! {
    /// Functions of JSON.
    JsonFunction {
        Parse "json_parse" / "parse_json" / "json" (text: Text) -> Gives::JSON, [fallible],
            "A text as JSON; an error if it is none.", "json_parse('[1, 2]')" => "[1, 2]";
        ToJson "to_json" / "to_jsonb" (value: Any) -> Gives::JSON, [],
            "A value as JSON: numbers and truth values as they are, all others as strings.", "to_json('a')" => "\"a\"", "to_json(1.5)" => "1.5";
        Extract "json_extract" / "json_extract_path" / "jsonb_extract_path" / "json_extract_json" / "json_query"
            (document: Json, path: Text) -> Gives::JSON, [repeats],
            "The value at a place of a document, as the operator `->`; NULL if there is none. Several paths with `$` give an array.",
            "json_extract('{\"a\": [1, 2]}', '$.a[1]')" => "2", "json_extract('{\"a\": [1, 2]}', 'a', 0)" => "1";
        Part "json_part" (document: Json; path: Text) -> Gives::JSON, [repeats],
            "As json_extract, but NULL for JSON's null: what `document.key` and the elements of `unnest` are.",
            "json_part('{\"a\": [1, 2]}', 'a')" => "[1, 2]", "json_part('{\"a\": null}', 'a') IS NULL" => "true";
        ExtractText "json_extract_string" / "json_extract_path_text" / "jsonb_extract_path_text" / "json_value"
            (document: Json; path: Text) -> Gives::TEXT, [repeats],
            "The same as a text, as the operator `->>`: that of a string without quotes, NULL for JSON's null.",
            "json_extract_string('{\"a\": \"x\"}', '$.a')" => "x";
        ExtractInteger "json_extract_bigint" / "json_extract_int" (document: Json; path: Text) -> Gives::BIGINT, [repeats, fallible],
            "The number at a place of a document, rounded; NULL for what is no number.", "json_extract_bigint('{\"a\": 7}', 'a')" => "7";
        ExtractDouble "json_extract_double" (document: Json; path: Text) -> Gives::DOUBLE, [repeats],
            "The number at a place of a document; NULL for what is no number.", "json_extract_double('{\"a\": 1.5}', 'a')" => "1.5";
        Exists "json_exists" (document: Json, path: Text) -> Gives::BOOLEAN, [repeats],
            "Whether a document has a place.", "json_exists('{\"a\": null}', '$.a')" => "true";
        ContainsPath "json_contains_path" (document: Json, how: Text, path: Text) -> Gives::BOOLEAN, [repeats, fallible],
            "Whether a document has `one` of several places, or `all`.", "json_contains_path('{\"a\": 1}', 'one', '$.a', '$.b')" => "true";
        Contains "json_contains" / "jsonb_contains" (document: Json, part: Json; path: Text) -> Gives::BOOLEAN, [],
            "Whether a document, or a place of it, has all that another one has, as the operator `@>`.",
            "json_contains('{\"a\": 1, \"b\": 2}', '{\"a\": 1}')" => "true", "json_contains('[1, 2]', '2')" => "true";
        Type "json_type" (document: Json; path: Text) -> Gives::TEXT, [],
            "OBJECT, ARRAY, STRING, INTEGER, DOUBLE, BOOLEAN or NULL.", "json_type('[1]')" => "ARRAY";
        TypeOf "json_typeof" / "jsonb_typeof" (document: Json) -> Gives::TEXT, [],
            "object, array, string, number, boolean or null.", "json_typeof('1')" => "number";
        Valid "json_valid" (text: Text) -> Gives::BOOLEAN, [],
            "Whether a text is JSON.", "json_valid('{\"a\": 1}')" => "true", "json_valid('{a: 1}')" => "false";
        Length "json_length" / "json_array_length" / "jsonb_array_length" / "cardinality" (document: Json; path: Text) -> Gives::BIGINT, [],
            "How many elements an array has, or keys an object; 1 for other values.", "json_length('[1, 2, 3]')" => "3";
        Keys "json_keys" (document: Json; path: Text) -> Gives::JSON, [],
            "The keys of an object as an array; NULL for what is no object.", "json_keys('{\"a\": 1, \"b\": 2}')" => "[\"a\",\"b\"]";
        Unquote "json_unquote" (text: Text) -> Gives::TEXT, [],
            "The text of a JSON string; other texts as they are.", "json_unquote('\"a\"')" => "a";
        Quote "json_quote" (text: Text) -> Gives::JSON, [],
            "A text as a JSON string.", "json_quote('a \"b\"')" => "\"a \\\"b\\\"\"";
        Array "json_array" / "json_build_array" / "jsonb_build_array" (; value: Json) -> Gives::JSON, [repeats, own_nulls],
            "An array of values.", "json_array(1, 'a', NULL)" => "[1,\"a\",null]";
        Object "json_object" / "json_build_object" / "jsonb_build_object" (; entry: Json) -> Gives::JSON, [repeats, own_nulls, fallible],
            "An object of keys and values, one after the other.", "json_object('a', 1, 'b', 'x')" => "{\"a\":1,\"b\":\"x\"}";
        Set "json_set" (document: Json, path: Json, value: Json) -> Gives::JSON, [repeats, own_nulls, fallible],
            "The document with other values at its places; what is missing at the end of a path is added.",
            "json_set('{\"a\":1}', '$.a', 2, '$.b', 'x')" => "{\"a\":2,\"b\":\"x\"}";
        Insert "json_insert" (document: Json, path: Json, value: Json) -> Gives::JSON, [repeats, own_nulls, fallible],
            "As json_set, but what is there stays.", "json_insert('{\"a\":1}', '$.a', 2, '$.b', 3)" => "{\"a\":1,\"b\":3}";
        Replace "json_replace" (document: Json, path: Json, value: Json) -> Gives::JSON, [repeats, own_nulls, fallible],
            "As json_set, but nothing is added.", "json_replace('{\"a\":1}', '$.a', 2, '$.b', 3)" => "{\"a\":2}";
        Remove "json_remove" (document: Json, path: Text) -> Gives::JSON, [repeats],
            "The document without the values at its places.", "json_remove('{\"a\":1,\"b\":2}', '$.a')" => "{\"b\":2}";
        Merge "json_merge_patch" (document: Json, patch: Json) -> Gives::JSON, [repeats],
            "The document with the keys of others; null takes a key away.", "json_merge_patch('{\"a\":1,\"b\":2}', '{\"b\":null,\"c\":3}')" => "{\"a\":1,\"c\":3}";
        Concat "jsonb_concat" (first: Json, second: Json) -> Gives::JSON, [],
            "Two arrays as one, or an object with the keys of another, as the operator `||`.", "jsonb_concat('[1]', '[2]')" => "[1,2]";
        Split "json_split" (text: Text, separator: Text) -> Gives::JSON, [],
            "The parts of a text between separators as an array: what `string_to_array` is where an array is asked for.",
            "json_split('a,b', ',')" => "[\"a\",\"b\"]";
        Join "array_to_string" / "array_join" (array: Json, separator: Text; null: Text) -> Gives::TEXT, [],
            "The elements of an array as one text. Without a text for them NULLs are left out.",
            "array_to_string(ARRAY[1, NULL, 2], '-')" => "1-2", "array_to_string(ARRAY[1, NULL], '-', '?')" => "1-?";
        Position "array_position" (array: Json, value: Json) -> Gives::BIGINT, [],
            "The place of the first element that equals a value, from 1; NULL without one.", "array_position(ARRAY['a', 'b'], 'b')" => "2";
        Sorted "array_sort" (array: Json) -> Gives::JSON, [],
            "The elements in order, NULLs last.", "array_sort(ARRAY[3, 1, 2])" => "[1,2,3]";
        Distinct "array_distinct" (array: Json) -> Gives::JSON, [],
            "Each element once, where it is first.", "array_distinct(ARRAY[1, 2, 1])" => "[1,2]";
        Reversed "array_reverse" (array: Json) -> Gives::JSON, [],
            "The elements in reverse order.", "array_reverse(ARRAY[1, 2, 3])" => "[3,2,1]";
        Slice "array_slice" (array: Json, first: Integer; last: Integer) -> Gives::JSON, [],
            "The elements from a place up to another, as `array[2:3]`; places below 0 count from the end.", "array_slice(ARRAY[1, 2, 3], 2, 3)" => "[2,3]";
        Without "array_remove" (array: Json, value: Json) -> Gives::JSON, [],
            "The array without the elements that equal a value.", "array_remove(ARRAY[1, 2, 1], 1)" => "[2]";
        Exchange "array_replace" (array: Json, old: Json, new: Json) -> Gives::JSON, [],
            "The array with another value in the place of those that equal one.", "array_replace(ARRAY[1, 2, 1], 1, 3)" => "[3,2,3]";
        Zip "array_zip" / "list_zip" (array: Json) -> Gives::JSON, [repeats, own_nulls, fallible],
            "An array for each place of several arrays; shorter ones have NULLs.", "array_zip(ARRAY[1, 2], ARRAY['a'])" => "[[1,\"a\"],[2,null]]";
        Sum "list_sum" / "array_sum" (array: Json) -> Gives::DOUBLE, [fallible],
            "The sum of the elements. Here and in the next functions NULLs do not count.", "list_sum(ARRAY[1, NULL, 2])" => "3.0";
        Average "list_avg" / "array_avg" (array: Json) -> Gives::DOUBLE, [fallible],
            "Their average.", "list_avg(ARRAY[1, NULL, 2])" => "1.5";
        Deviation "list_mad" (array: Json) -> Gives::DOUBLE, [fallible],
            "The median of their distances from their median.", "list_mad(ARRAY[1, 2, 4, 9])" => "1.5";
        Histogram "list_histogram" (array: Json) -> Gives::JSON, [fallible],
            "An object of the distinct elements, in order, and how often each is there.", "list_histogram(ARRAY['b', 'a', 'b'])" => "{\"a\":1,\"b\":2}";
        Entropy "list_entropy" (array: Json) -> Gives::DOUBLE, [fallible],
            "The entropy of these counts, in bits.", "list_entropy(ARRAY[1, 2, 3, 4])" => "2.0";
        MostFrequent "list_top_k" (array: Json, count: Integer) -> Gives::JSON, [fallible],
            "The most frequent elements; of equally frequent ones the smaller first.", "list_top_k(ARRAY[3, 1, 3, 2], 2)" => "[3,1]";
        DotProduct "list_dot_product" / "list_inner_product" / "array_dot_product" / "array_inner_product" / "dot_product"
            (array: Json, other: Json) -> Gives::DOUBLE, [fallible],
            "The sum of the products of two arrays of numbers, which have one length.", "list_dot_product(ARRAY[1, 2], ARRAY[3, 4])" => "11.0";
        Distance "list_distance" / "array_distance" / "euclidean_distance" (array: Json, other: Json) -> Gives::DOUBLE, [fallible],
            "Their distance as points.", "list_distance(ARRAY[0, 0], ARRAY[3, 4])" => "5.0";
        Cosine "list_cosine_similarity" / "array_cosine_similarity" (array: Json, other: Json) -> Gives::DOUBLE, [fallible],
            "The cosine of the angle between them.", "list_cosine_similarity(ARRAY[1, 0], ARRAY[3, 4])" => "0.6";
        Overlaps "json_overlaps" (document: Json, other: Json) -> Gives::BOOLEAN, [],
            "Whether two arrays have an element in common, as the operator `&&`, or two objects a key with its value.",
            "json_overlaps('[1, 2]', '[2, 3]')" => "true", "json_overlaps('{\"a\": 1}', '{\"a\": 2}')" => "false";
        HasKey "jsonb_exists" (document: Json, key: Text) -> Gives::BOOLEAN, [],
            "Whether an object has a key, or an array a string, as the operator `?`.", "jsonb_exists('{\"a\": 1}', 'a')" => "true";
        WithoutNulls "jsonb_strip_nulls" / "json_strip_nulls" (document: Json) -> Gives::JSON, [],
            "The document without the keys whose value is null.", "jsonb_strip_nulls('{\"a\":null,\"b\":[1,null]}')" => "{\"b\":[1,null]}";
        Pretty "json_pretty" / "jsonb_pretty" (document: Json) -> Gives::TEXT, [],
            "The document in lines.", "json_pretty('[]')" => "[]";
        Normal "json_normalize" (document: Json) -> Gives::JSON, [],
            "The document without blanks, with its keys in order: equal documents have one text.",
            "json_normalize('{\"b\": 1.0, \"a\": [1, 2]}')" => "{\"a\":[1,2],\"b\":1}";
        Key "json_sort_key" (document: Json) -> Gives::BINARY, [],
            "Bytes by which documents are ordered: null, numbers, strings, objects, arrays, then false and true.",
            "json_sort_key('9') < json_sort_key('10')" => "true";
    }
}
