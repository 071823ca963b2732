//! Functions of JSON. Places in a document are paths of MySQL (`$.a[0]`) or PostgreSQL (`{a,0}`), or keys one after the other.

use super::{Gives, family};

family! {
    /// Functions of JSON.
    JsonFunction {
        Parse "json_parse" / "parse_json" / "json" (text: Text) -> Gives::JSON, [fallible],
            "Parses a string as JSON. Invalid JSON is an error.", "json_parse('[1, 2]')" => "[1, 2]";
        ToJson "to_json" / "to_jsonb" (value: Any) -> Gives::JSON, [],
            "Converts a value to JSON. Scalars other than numbers and booleans become JSON strings.",
            "to_json('a')" => "\"a\"", "to_json(1.5)" => "1.5";
        Extract "json_extract" / "json_extract_path" / "jsonb_extract_path" / "json_extract_json" / "json_query"
            (document: Json, path: Text) -> Gives::JSON, [repeats],
            "Extracts the value at `path`, like `->`; NULL if the path does not exist. Multiple `$` paths return an array.",
            "json_extract('{\"a\": [1, 2]}', '$.a[1]')" => "2", "json_extract('{\"a\": [1, 2]}', 'a', 0)" => "1";
        Part "json_part" (document: Json; path: Text) -> Gives::JSON, [repeats],
            "Like `json_extract`, but returns SQL NULL for JSON null, as `document.key` and `unnest` do.",
            "json_part('{\"a\": [1, 2]}', 'a')" => "[1, 2]", "json_part('{\"a\": null}', 'a') IS NULL" => "true";
        ExtractText "json_extract_string" / "json_extract_path_text" / "jsonb_extract_path_text" / "json_value"
            (document: Json; path: Text) -> Gives::TEXT, [repeats],
            "Extracts the value at `path` as an unquoted string, like `->>`; NULL for JSON null.",
            "json_extract_string('{\"a\": \"x\"}', '$.a')" => "x";
        ExtractInteger "json_extract_bigint" / "json_extract_int" (document: Json; path: Text) -> Gives::BIGINT, [repeats, fallible],
            "Extracts the value at `path`, rounded to BIGINT; NULL if it cannot be read as a number.",
            "json_extract_bigint('{\"a\": 7}', 'a')" => "7";
        ExtractDouble "json_extract_double" (document: Json; path: Text) -> Gives::DOUBLE, [repeats],
            "Extracts the value at `path` as DOUBLE; NULL if it cannot be read as a number.",
            "json_extract_double('{\"a\": 1.5}', 'a')" => "1.5";
        Exists "json_exists" (document: Json, path: Text) -> Gives::BOOLEAN, [repeats],
            "True if `path` exists in the document.", "json_exists('{\"a\": null}', '$.a')" => "true";
        ContainsPath "json_contains_path" (document: Json, how: Text, path: Text) -> Gives::BOOLEAN, [repeats, fallible],
            "True if any path exists (`how` is `'one'`) or all paths exist (`'all'`).",
            "json_contains_path('{\"a\": 1}', 'one', '$.a', '$.b')" => "true";
        Contains "json_contains" / "jsonb_contains" (document: Json, part: Json; path: Text, same_depth: Boolean) -> Gives::BOOLEAN, [],
            "True if the document, or its value at `path`, contains `part`. `@>` and `jsonb_contains` require `same_depth`.",
            "json_contains('{\"a\": 1, \"b\": 2}', '{\"a\": 1}')" => "true", "json_contains('[1, 2]', '2')" => "true";
        Type "json_type" (document: Json; path: Text) -> Gives::TEXT, [],
            "MySQL-style type name: OBJECT, ARRAY, STRING, INTEGER, DOUBLE, BOOLEAN or NULL.", "json_type('[1]')" => "ARRAY";
        TypeOf "json_typeof" / "jsonb_typeof" (document: Json) -> Gives::TEXT, [],
            "PostgreSQL-style type name: object, array, string, number, boolean or null.", "json_typeof('1')" => "number";
        Valid "json_valid" (text: Text) -> Gives::BOOLEAN, [],
            "True if the string is valid JSON.", "json_valid('{\"a\": 1}')" => "true", "json_valid('{a: 1}')" => "false";
        Length "json_length" / "json_array_length" / "jsonb_array_length" / "cardinality" (document: Json; path: Text) -> Gives::BIGINT, [],
            "Number of array elements or object keys; 1 for a scalar.", "json_length('[1, 2, 3]')" => "3";
        Keys "json_keys" (document: Json; path: Text) -> Gives::JSON, [],
            "Returns the keys of an object as an array; NULL for other values.",
            "json_keys('{\"a\": 1, \"b\": 2}')" => "[\"a\",\"b\"]";
        Unquote "json_unquote" (text: Text) -> Gives::TEXT, [],
            "Unquotes a JSON string. Other input is returned unchanged.", "json_unquote('\"a\"')" => "a";
        Quote "json_quote" (text: Text) -> Gives::JSON, [],
            "Quotes and escapes a string as JSON.", "json_quote('a \"b\"')" => "\"a \\\"b\\\"\"";
        Array "json_array" / "json_build_array" / "jsonb_build_array" (; value: Json) -> Gives::JSON, [repeats, own_nulls],
            "Builds a JSON array from the arguments.", "json_array(1, 'a', NULL)" => "[1,\"a\",null]";
        Object "json_object" / "json_build_object" / "jsonb_build_object" (; entry: Json) -> Gives::JSON, [repeats, own_nulls, fallible],
            "Builds a JSON object from alternating keys and values.", "json_object('a', 1, 'b', 'x')" => "{\"a\":1,\"b\":\"x\"}";
        Set "json_set" (document: Json, path: Json, value: Json) -> Gives::JSON, [repeats, own_nulls, fallible],
            "Sets the value at each path, adding the last key or element of the path if it is missing.",
            "json_set('{\"a\":1}', '$.a', 2, '$.b', 'x')" => "{\"a\":2,\"b\":\"x\"}";
        Insert "json_insert" (document: Json, path: Json, value: Json) -> Gives::JSON, [repeats, own_nulls, fallible],
            "Like `json_set`, but does not overwrite existing values.",
            "json_insert('{\"a\":1}', '$.a', 2, '$.b', 3)" => "{\"a\":1,\"b\":3}";
        Replace "json_replace" (document: Json, path: Json, value: Json) -> Gives::JSON, [repeats, own_nulls, fallible],
            "Like `json_set`, but only overwrites existing values.",
            "json_replace('{\"a\":1}', '$.a', 2, '$.b', 3)" => "{\"a\":2}";
        Remove "json_remove" (document: Json, path: Text) -> Gives::JSON, [repeats],
            "Removes the value at each path.", "json_remove('{\"a\":1,\"b\":2}', '$.a')" => "{\"b\":2}";
        Merge "json_merge_patch" (document: Json, patch: Json) -> Gives::JSON, [repeats],
            "Merges each patch into the document recursively. A null value removes its key.",
            "json_merge_patch('{\"a\":1,\"b\":2}', '{\"b\":null,\"c\":3}')" => "{\"a\":1,\"c\":3}";
        Concat "jsonb_concat" (first: Json, second: Json) -> Gives::JSON, [],
            "Concatenates two arrays or merges two objects, like `||`.", "jsonb_concat('[1]', '[2]')" => "[1,2]";
        Split "json_split" (text: Text, separator: Text) -> Gives::JSON, [],
            "Splits a string into an array at each separator, like `string_to_array`.",
            "json_split('a,b', ',')" => "[\"a\",\"b\"]";
        Join "array_to_string" / "array_join" (array: Json, separator: Text; null: Text) -> Gives::TEXT, [],
            "Joins array elements with a separator. NULL elements are skipped unless a replacement (`null`) is given.",
            "array_to_string(ARRAY[1, NULL, 2], '-')" => "1-2", "array_to_string(ARRAY[1, NULL], '-', '?')" => "1-?";
        Position "array_position" (array: Json, value: Json) -> Gives::BIGINT, [],
            "1-based index of the first element equal to `value`; NULL if not found.",
            "array_position(ARRAY['a', 'b'], 'b')" => "2";
        Sorted "array_sort" (array: Json) -> Gives::JSON, [],
            "Sorts an array in ascending order, NULLs last.", "array_sort(ARRAY[3, 1, 2])" => "[1,2,3]";
        Distinct "array_distinct" (array: Json) -> Gives::JSON, [],
            "Removes duplicate elements, keeping the first occurrence.", "array_distinct(ARRAY[1, 2, 1])" => "[1,2]";
        Reversed "array_reverse" (array: Json) -> Gives::JSON, [],
            "Reverses an array.", "array_reverse(ARRAY[1, 2, 3])" => "[3,2,1]";
        Slice "array_slice" (array: Json, first: Integer; last: Integer) -> Gives::JSON, [],
            "Returns elements `first` through `last`, like `array[2:3]`. Negative indexes count from the end.",
            "array_slice(ARRAY[1, 2, 3], 2, 3)" => "[2,3]";
        Without "array_remove" (array: Json, value: Json) -> Gives::JSON, [],
            "Removes all elements equal to `value`.", "array_remove(ARRAY[1, 2, 1], 1)" => "[2]";
        Exchange "array_replace" (array: Json, old: Json, new: Json) -> Gives::JSON, [],
            "Replaces all elements equal to `old` with `new`.", "array_replace(ARRAY[1, 2, 1], 1, 3)" => "[3,2,3]";
        Zip "array_zip" / "list_zip" (array: Json) -> Gives::JSON, [repeats, own_nulls, fallible],
            "Combines arrays element by element, padding shorter arrays with NULL.",
            "array_zip(ARRAY[1, 2], ARRAY['a'])" => "[[1,\"a\"],[2,null]]";
        Sum "list_sum" / "array_sum" (array: Json) -> Gives::DOUBLE, [fallible],
            "Sum of the non-NULL elements.", "list_sum(ARRAY[1, NULL, 2])" => "3.0";
        Average "list_avg" / "array_avg" (array: Json) -> Gives::DOUBLE, [fallible],
            "Average of the non-NULL elements.", "list_avg(ARRAY[1, NULL, 2])" => "1.5";
        Deviation "list_mad" (array: Json) -> Gives::DOUBLE, [fallible],
            "Median absolute deviation of the non-NULL elements.", "list_mad(ARRAY[1, 2, 4, 9])" => "1.5";
        Histogram "list_histogram" (array: Json) -> Gives::JSON, [fallible],
            "Returns an object that maps each distinct non-NULL element, in sorted order, to its count.",
            "list_histogram(ARRAY['b', 'a', 'b'])" => "{\"a\":1,\"b\":2}";
        Entropy "list_entropy" (array: Json) -> Gives::DOUBLE, [fallible],
            "Shannon entropy of the non-NULL elements, in bits.", "list_entropy(ARRAY[1, 2, 3, 4])" => "2.0";
        MostFrequent "list_top_k" (array: Json, count: Integer) -> Gives::JSON, [fallible],
            "Returns the `count` most frequent non-NULL elements. Ties are in ascending order.",
            "list_top_k(ARRAY[3, 1, 3, 2], 2)" => "[3,1]";
        DotProduct "list_dot_product" / "list_inner_product" / "array_dot_product" / "array_inner_product" / "dot_product"
            (array: Json, other: Json) -> Gives::DOUBLE, [fallible],
            "Dot product of two numeric arrays of equal length.", "list_dot_product(ARRAY[1, 2], ARRAY[3, 4])" => "11.0";
        Distance "list_distance" / "array_distance" / "euclidean_distance" (array: Json, other: Json) -> Gives::DOUBLE, [fallible],
            "Euclidean distance between two numeric arrays of equal length.", "list_distance(ARRAY[0, 0], ARRAY[3, 4])" => "5.0";
        Cosine "list_cosine_similarity" / "array_cosine_similarity" (array: Json, other: Json) -> Gives::DOUBLE, [fallible],
            "Cosine similarity of two numeric arrays of equal length.",
            "list_cosine_similarity(ARRAY[1, 0], ARRAY[3, 4])" => "0.6";
        Overlaps "json_overlaps" (document: Json, other: Json) -> Gives::BOOLEAN, [],
            "True if two arrays share an element, like `&&`, or two objects share a key-value pair.",
            "json_overlaps('[1, 2]', '[2, 3]')" => "true", "json_overlaps('{\"a\": 1}', '{\"a\": 2}')" => "false";
        HasKey "jsonb_exists" (document: Json, key: Text) -> Gives::BOOLEAN, [],
            "True if `key` is a key of the object or a string element of the array, like `?`.",
            "jsonb_exists('{\"a\": 1}', 'a')" => "true";
        WithoutNulls "jsonb_strip_nulls" / "json_strip_nulls" (document: Json) -> Gives::JSON, [],
            "Removes object fields whose value is null.",
            "jsonb_strip_nulls('{\"a\":null,\"b\":[1,null]}')" => "{\"b\":[1,null]}";
        Pretty "json_pretty" / "jsonb_pretty" (document: Json) -> Gives::TEXT, [],
            "Pretty-prints a document.", "json_pretty('[]')" => "[]";
        Normal "json_normalize" (document: Json) -> Gives::JSON, [],
            "Returns the canonical form of a document, with sorted keys and no whitespace.",
            "json_normalize('{\"b\": 1.0, \"a\": [1, 2]}')" => "{\"a\":[1,2],\"b\":1}";
        Key "json_sort_key" (document: Json) -> Gives::BINARY, [],
            "Binary sort key of a document. The order is null, numbers, strings, objects, arrays, false, true.",
            "json_sort_key('9') < json_sort_key('10')" => "true";
        Format "json_format_mysql" (document: Json) -> Gives::JSON, [],
            "Formats a document with MySQL's spacing and key order.",
            "json_format_mysql('{\"b\":1,\"a\":2}')" => "{\"a\": 2, \"b\": 1}";
        Depth "json_depth" (document: Json) -> Gives::BIGINT, [],
            "Nesting depth; 1 for a scalar or an empty array or object.",
            "json_depth('[[1]]')" => "3";
        Search "json_search" (document: Json, how: Text, pattern: Text; escape: Text, path: Text)
            -> Gives::JSON, [repeats, own_nulls, fallible],
            "Path of the first string (`'one'`) or all strings (`'all'`) that match a case-sensitive LIKE pattern.",
            "json_search('[\"a\", \"bc\"]', 'one', 'b%')" => "\"$[1]\"";
        MergePreserve "json_merge_preserve" / "json_merge" (document: Json, other: Json) -> Gives::JSON, [repeats],
            "Merges documents, collecting the values of duplicate keys in arrays.",
            "json_merge_preserve('{\"a\":1}', '{\"a\":2}')" => "{\"a\":[1,2]}";
        ArrayAppend "json_array_append" (document: Json, path: Json, value: Json)
            -> Gives::JSON, [repeats, own_nulls, fallible],
            "Appends a value to the array at each path.",
            "json_array_append('{\"a\": [1]}', '$.a', 2)" => "{\"a\": [1,2]}";
        ArrayInsert "json_array_insert" (document: Json, path: Json, value: Json)
            -> Gives::JSON, [repeats, own_nulls, fallible],
            "Inserts a value before the array element at each path.",
            "json_array_insert('[1,3]', '$[1]', 2)" => "[1,2,3]";
        GetType "json_get_type" (document: Json) -> Gives::TEXT, [],
            "SingleStore-style type name: object, array, string, double, boolean or null.",
            "json_get_type('1')" => "double";
        DeleteKey "json_delete_key" (document: Json, key: Json) -> Gives::JSON, [repeats, fallible],
            "Removes the value at a sequence of keys and indexes.",
            "json_delete_key('{\"a\":[1,2]}', 'a', 0)" => "{\"a\":[2]}";
        SetJson "json_set_json" (document: Json, key: Json, value: Json) -> Gives::JSON, [repeats, own_nulls, fallible],
            "Sets a JSON value at a sequence of keys and indexes. The value is the last argument.",
            "json_set_json('{}', 'a', 'b', 'true')" => "{\"a\":{\"b\":true}}";
        SetString "json_set_string" (document: Json, key: Json, value: Json) -> Gives::JSON, [repeats, own_nulls, fallible],
            "Sets a string at a sequence of keys and indexes. The value is the last argument.",
            "json_set_string('{}', 'a', 'b', 'x')" => "{\"a\":{\"b\":\"x\"}}";
        SetDouble "json_set_double" (document: Json, key: Json, value: Json) -> Gives::JSON, [repeats, own_nulls, fallible],
            "Sets a number at a sequence of keys and indexes. The value is the last argument.",
            "json_set_double('{}', 'a', 'b', 2)" => "{\"a\":{\"b\":2}}";
        PushJson "json_array_push_json" (array: Json, value: Json) -> Gives::JSON, [own_nulls],
            "Appends a JSON value to an array; NULL for other documents.",
            "json_array_push_json('[1]', 'true')" => "[1,true]";
        PushString "json_array_push_string" (array: Json, value: Json) -> Gives::JSON, [own_nulls],
            "Appends a string to an array; NULL for other documents.",
            "json_array_push_string('[1]', 'x')" => "[1,\"x\"]";
        PushDouble "json_array_push_double" (array: Json, value: Json) -> Gives::JSON, [own_nulls],
            "Appends a number to an array; NULL for other documents.",
            "json_array_push_double('[1]', 2)" => "[1,2]";
        HasJson "json_array_contains_json" (array: Json, value: Json) -> Gives::BOOLEAN, [],
            "True if an element of the array equals a JSON value.",
            "json_array_contains_json('[true]', 'true')" => "true";
        HasString "json_array_contains_string" (array: Json, value: Json) -> Gives::BOOLEAN, [],
            "True if an element of the array equals a string.",
            "json_array_contains_string('[\"x\"]', 'x')" => "true";
        HasDouble "json_array_contains_double" (array: Json, value: Json) -> Gives::BOOLEAN, [],
            "True if an element of the array equals a number.",
            "json_array_contains_double('[2]', 2)" => "true";
    }
}

impl JsonFunction {
    /// Whether it requires plan version 2. These functions are at the end of the table.
    pub(crate) fn is_new(self) -> bool {
        self as usize > JsonFunction::Key as usize
    }
}
