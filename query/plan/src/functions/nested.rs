//! Functions of lists, maps, structs and vectors. List positions start at 1. Names that contain a space are internal.
//!
//! Some names also belong to a function of JSON arrays. The binder chooses by argument type, and plans add a prefix to the names here.

use std::collections::HashMap;
use std::sync::LazyLock;

use super::nested_types::{
    ELEMENT, ENTRIES, FIELD, HISTOGRAM, INTEGERS, KEYS, LIST, MAP, MAP_OF_ENTRIES, MERGED, SECOND, STRINGS, STRUCT, SUM, VALUE,
    VALUES, ZIPPED,
};
use super::{Gives, family};

family! {
    /// Functions of lists, maps, structs and vectors.
    NestedFunction {
        ListValue "list_value" / "list_pack" / "make_array" / "array_construct" / "array_value" (; value: Element) -> LIST,
            [repeats, own_nulls], "Builds a list, like `[a, b]`.", "list_value(1, 2)" => "[1,2]";
        ListExtract "list_extract" / "list_element" / "array_extract" (list: List, index: Integer) -> ELEMENT, [],
            "Returns the element at an index, like `list[index]`. Negative indexes count from the end.",
            "list_extract(['a', 'b'], 2)" => "b";
        ListSlice "list_slice" / "array_slice" (list: List, first: Integer; last: Integer, step: Integer) -> Gives::First, [fallible],
            "Returns elements `first` through `last`, like `list[2:3]`. Negative indexes count from the end.",
            "list_slice([1, 2, 3], 2, 3)" => "[2,3]", "list_slice([1, 2, 3], 3, 1, -2)" => "[3,1]";
        ListLength "list_length" / "array_length" / "array_size" / "cardinality" / "vector_dims" / "vector_num_elements"
            (list: Collection) -> Gives::BIGINT, [],
            "Number of elements of a list, map or vector, like `len`.", "list_length([1, NULL])" => "2";
        ListConcat "list_concat" / "list_cat" / "array_concat" / "array_cat" (list: CommonList) -> Gives::First, [repeats, own_nulls],
            "Concatenates lists.", "list_concat([1], [2, 3])" => "[1,2,3]";
        ConcatOperator "concatenate lists" (list: CommonList) -> Gives::First, [repeats],
            "The operator `||`, which returns NULL if a list is NULL.", "[1] || [2]" => "[1,2]";
        ListAppend "list_append" / "array_append" / "array_push_back" (list: CommonList, value: Element) -> Gives::First, [own_nulls],
            "Appends an element.", "list_append([1], 2)" => "[1,2]";
        ListPrepend "list_prepend" / "array_prepend" (value: Element, list: CommonList) -> SECOND, [own_nulls],
            "Prepends an element.", "list_prepend(1, [2])" => "[1,2]";
        ListContains "list_contains" / "list_has" / "array_contains" / "array_has" (list: CommonList, value: Element) -> Gives::BOOLEAN, [],
            "True if an element equals `value`.", "list_contains([1, 2], 2)" => "true";
        EqualsAny "equals any" (list: CommonList, value: Element) -> Gives::BOOLEAN, [own_nulls],
            "`value = ANY(list)`, which is NULL if no element matches and one is NULL.", "2 = ANY(list_value(1, NULL))" => "NULL";
        ListPosition "list_position" / "list_indexof" / "array_position" / "array_indexof"
            (list: CommonList, value: Element) -> Gives::BIGINT, [own_nulls],
            "Index of the first element equal to `value`; NULL if not found.", "list_position(['a', 'b'], 'b')" => "2";
        ListPositions "array_positions" (list: CommonList, value: Element) -> INTEGERS, [own_nulls],
            "Indexes of all elements equal to `value`.", "array_positions([1, 2, 1], 1)" => "[1,3]";
        ListRemove "array_remove" (list: CommonList, value: Element) -> Gives::First, [own_nulls],
            "Removes all elements equal to `value`.", "array_remove([1, 2, 1], 1)" => "[2]";
        ListReplace "array_replace" (list: CommonList, old: Element, new: Element) -> Gives::First, [own_nulls],
            "Replaces all elements equal to `old` with `new`.", "array_replace([1, 2, 1], 1, 3)" => "[3,2,3]";
        ListHasAny "list_has_any" / "array_has_any" / "array_overlap"
            (list: CommonList, other: CommonList; keep_nulls: Boolean) -> Gives::BOOLEAN, [],
            "True if the lists share an element, like `&&`.", "list_has_any([1, 2], [2, 3])" => "true";
        ListHasAll "list_has_all" / "array_has_all" (list: CommonList, other: CommonList; keep_nulls: Boolean) -> Gives::BOOLEAN, [],
            "True if `list` has every element of `other`, like `@>`.", "list_has_all([1, 2], [2, 3])" => "false";
        ListIntersect "list_intersect" / "array_intersect" (list: CommonList, other: CommonList; keep_nulls: Boolean) -> Gives::First,
            [own_nulls], "Distinct elements that occur in both lists.", "list_intersect([1, 2], [2, 3])" => "[2]";
        ListExcept "list_except" / "array_except" (list: CommonList, other: CommonList; keep_nulls: Boolean) -> Gives::First, [],
            "Distinct elements of `list` that do not occur in `other`.", "list_except([1, 2], [2, 3])" => "[1]";
        ListDistinct "list_distinct" / "array_distinct" (list: List; keep_nulls: Boolean) -> Gives::First, [],
            "Removes duplicate elements, keeping the first occurrence.", "list_distinct([1, 2, 1])" => "[1,2]";
        ListUnique "list_unique" / "array_unique" (list: List) -> Gives::BIGINT, [],
            "Number of distinct non-NULL elements.", "list_unique([1, 1, NULL])" => "1";
        ListSort "list_sort" / "array_sort" (list: List; order: Text, nulls: Text) -> Gives::First, [fallible],
            "Sorts a list. `order` is `'ASC'` (the default) or `'DESC'`; `nulls` is `'NULLS LAST'` (the default) or `'NULLS FIRST'`.",
            "list_sort([3, 1, 2])" => "[1,2,3]", "list_sort([1, NULL, 2], 'DESC', 'NULLS FIRST')" => "[null,2,1]";
        ListGradeUp "list_grade_up" / "array_grade_up" (list: List; order: Text, nulls: Text) -> INTEGERS, [fallible],
            "Like `list_sort`, but returns the indexes of the elements.", "list_grade_up([30, 10, 20])" => "[2,3,1]";
        ListReverse "list_reverse" / "array_reverse" (list: List) -> Gives::First, [],
            "Reverses a list.", "list_reverse([1, 2, 3])" => "[3,2,1]";
        Flatten "flatten" (lists: Lists) -> ELEMENT, [],
            "Concatenates a list of lists into one list.", "flatten([[1, 2], [3]])" => "[1,2,3]";
        ListResize "list_resize" / "array_resize" (list: CommonList, length: Integer; fill: Element) -> Gives::First, [own_nulls, fallible],
            "Truncates a list, or pads it with `fill` or NULL.", "list_resize([1], 3, 0)" => "[1,0,0]";
        ListSelect "list_select" / "array_select" (list: List, indexes: Integers) -> Gives::First, [],
            "Returns the elements at the given indexes.", "list_select([10, 20, 30], [3, 1])" => "[30,10]";
        ListWhere "list_where" / "array_where" (list: List, mask: Booleans) -> Gives::First, [],
            "Returns the elements for which `mask` is true.", "list_where([10, 20], [false, true])" => "[20]";
        ListZip "list_zip" / "array_zip" (list: List) -> ZIPPED, [repeats, own_nulls],
            "Combines lists element by element, padding shorter lists with NULL.", "len(list_zip([1, 2], ['a']))" => "2";
        Range "list_range" (start: Integer; stop: Integer, step: Integer) -> INTEGERS, [fallible],
            "The integers of `range` as a list: `stop` is excluded, and a single argument is `stop`.", "list_range(3)" => "[0,1,2]";
        Series "list_series" (start: Integer; stop: Integer, step: Integer) -> INTEGERS, [fallible],
            "The integers of `generate_series` as a list: `stop` is included.", "list_series(1, 5, 2)" => "[1,3,5]";
        ListCount "list_count" (list: List) -> Gives::BIGINT, [], "Number of non-NULL elements.", "list_count([1, NULL])" => "1";
        ListSum "list_sum" / "array_sum" / "vector_elements_sum" (list: Numbers) -> SUM, [fallible],
            "Sum of the non-NULL elements.", "list_sum([1.5, NULL, 2])" => "3.5";
        ListAverage "list_avg" / "array_avg" / "list_mean" (list: Numbers) -> Gives::DOUBLE, [fallible],
            "Average of the non-NULL elements.", "list_avg([1, NULL, 2])" => "1.5";
        ListMin "list_min" / "array_min" (list: List) -> ELEMENT, [], "Smallest non-NULL element.", "list_min([10, 9])" => "9";
        ListMax "list_max" / "array_max" (list: List) -> ELEMENT, [], "Largest non-NULL element.", "list_max(['a', 'b'])" => "b";
        ListProduct "list_product" (list: Doubles) -> Gives::DOUBLE, [],
            "Product of the non-NULL elements.", "list_product([2, 3])" => "6.0";
        ListMedian "list_median" (list: Doubles) -> Gives::DOUBLE, [], "Median of the non-NULL elements.", "list_median([1, 2])" => "1.5";
        ListMad "list_mad" (list: Doubles) -> Gives::DOUBLE, [],
            "Median absolute deviation of the non-NULL elements.", "list_mad([1, 2, 4, 9])" => "1.5";
        ListVarSamp "list_var_samp" (list: Doubles) -> Gives::DOUBLE, [], "Sample variance.", "list_var_samp([1, 3])" => "2.0";
        ListVarPop "list_var_pop" (list: Doubles) -> Gives::DOUBLE, [], "Population variance.", "list_var_pop([1, 3])" => "1.0";
        ListStddevSamp "list_stddev_samp" (list: Doubles) -> Gives::DOUBLE, [],
            "Sample standard deviation.", "list_stddev_samp([1, 3, 5])" => "2.0";
        ListStddevPop "list_stddev_pop" (list: Doubles) -> Gives::DOUBLE, [],
            "Population standard deviation.", "list_stddev_pop([1, 3])" => "1.0";
        ListBoolAnd "list_bool_and" (list: Booleans) -> Gives::BOOLEAN, [],
            "True if all non-NULL elements are true.", "list_bool_and([true, false])" => "false";
        ListBoolOr "list_bool_or" (list: Booleans) -> Gives::BOOLEAN, [],
            "True if any element is true.", "list_bool_or([true, false])" => "true";
        ListMode "list_mode" (list: List) -> ELEMENT, [],
            "Most frequent non-NULL element; the smallest one in a tie.", "list_mode([1, 2, 2])" => "2";
        ListEntropy "list_entropy" (list: List) -> Gives::DOUBLE, [],
            "Shannon entropy of the non-NULL elements, in bits.", "list_entropy([1, 2, 3, 4])" => "2.0";
        ListHistogram "list_histogram" (list: List) -> HISTOGRAM, [],
            "Maps each distinct non-NULL element, in sorted order, to its count.", "list_histogram(['b', 'a', 'b'])" => "{\"a\":1,\"b\":2}";
        ListTopK "list_top_k" (list: List, count: Integer) -> Gives::First, [fallible],
            "Returns the `count` most frequent non-NULL elements. Ties are in ascending order.", "list_top_k([3, 1, 3, 2], 2)" => "[3,1]";
        ListToString "array_to_string" / "array_join" (list: Texts, separator: Text; null: Text) -> Gives::TEXT, [],
            "Joins elements with a separator. NULL elements are skipped unless a replacement (`null`) is given.",
            "array_to_string([1, NULL, 2], '-')" => "1-2", "array_to_string([1, NULL], '-', '?')" => "1-?";
        StringToArray "string_to_array" (text: Text, separator: Text) -> STRINGS, [],
            "Splits a string at each separator. An empty string has no parts.", "string_to_array('a,b', ',')" => "[\"a\",\"b\"]";
        StringSplit "string_split" / "str_split" / "split" (text: Text, separator: Text) -> STRINGS, [],
            "Splits a string at each separator.", "string_split('a,b', ',')" => "[\"a\",\"b\"]";
        RegexpSplit "regexp_split_to_array" / "string_split_regex" / "str_split_regex" (text: Text, pattern: Text; flags: Text) -> STRINGS,
            [fallible], "Splits a string at each match of a regular expression.", "regexp_split_to_array('a1b', '[0-9]')" => "[\"a\",\"b\"]";
        RegexpMatch "regexp_match" (text: Text, pattern: Text; flags: Text) -> STRINGS, [fallible],
            "List of the capture groups of the first match, or of the whole match if there are no groups; NULL if there is no match.",
            "regexp_match('2024-05-31', '(\\d+)-(\\d+)')" => "[\"2024\",\"05\"]";
        RegexpExtractAll "regexp_extract_all" (text: Text, pattern: Text; group: Integer) -> STRINGS, [fallible],
            "List of all matches, or of one capture group from each match.", "regexp_extract_all('1 22', '[0-9]+')" => "[\"1\",\"22\"]";
        StructPack "struct_pack" (field: Value) -> STRUCT, [repeats, own_nulls],
            "Builds a struct from named arguments, like `{'a': 1}`.", "struct_pack(a := 1)" => "{\"a\":1}";
        StructExtract "struct_extract" (value: Struct, field: Integer) -> FIELD, [],
            "Returns a field by its name or position, like `value.field`.", "struct_extract({'a': 1}, 'a')" => "1";
        StructConcat "struct_concat" / "struct_insert" / "struct_update" (value: Struct) -> MERGED, [repeats, own_nulls],
            "Merges structs and named arguments. Only `struct_update` may replace a field.",
            "struct_insert({'a': 1}, b := 2)" => "{\"a\":1,\"b\":2}";
        MapFromLists "map" / "map_from_arrays" (keys: List, values: List) -> MAP, [fallible],
            "Builds a map from a list of keys and a list of values. Keys must be unique and not NULL.",
            "map(['a', 'b'], [1, 2])" => "{\"a\":1,\"b\":2}";
        MapFromEntries "map_from_entries" (entries: Entries) -> MAP_OF_ENTRIES, [fallible],
            "Builds a map from a list of structs with two fields.", "map_from_entries([{'k': 'a', 'v': 1}])" => "{\"a\":1}";
        MapExtract "map_extract_value" / "element_at" (map: Map, key: Element) -> VALUE, [],
            "Returns the value of a key, like `map[key]`; NULL if it is missing.", "map_extract_value(map(['a'], [1]), 'a')" => "1";
        MapLookUp "map_extract" (map: Map, key: Element) -> VALUES, [own_nulls],
            "Returns the value of a key in a list, which is empty if the key is missing.", "map_extract(map(['a'], [1]), 'a')" => "[1]";
        MapContains "map_contains" (map: Map, key: Element) -> Gives::BOOLEAN, [],
            "True if the map has the key.", "map_contains(map(['a'], [1]), 'a')" => "true";
        MapKeys "map_keys" (map: Map) -> KEYS, [], "Returns the keys as a list.", "map_keys(map(['a'], [1]))" => "[\"a\"]";
        MapValues "map_values" (map: Map) -> VALUES, [], "Returns the values as a list.", "map_values(map(['a'], [1]))" => "[1]";
        MapEntries "map_entries" (map: Map) -> ENTRIES, [],
            "Returns the entries as a list of structs.", "map_entries(map(['a'], [1]))" => "[{\"key\":\"a\",\"value\":1}]";
        MapConcat "map_concat" (map: CommonMap) -> Gives::First, [repeats, own_nulls],
            "Merges maps. The last value of a key wins.", "map_concat(map(['a'], [1]), map(['a'], [2]))" => "{\"a\":2}";
        DotProduct "list_dot_product" / "list_inner_product" / "array_dot_product" / "array_inner_product" / "dot_product" / "inner_product"
            (vector: Vector, other: Vector) -> Gives::DOUBLE, [fallible], "Dot product.", "dot_product([1, 2], [3, 4])" => "11.0";
        NegativeDotProduct "list_negative_dot_product" / "list_negative_inner_product" / "array_negative_dot_product"
            / "array_negative_inner_product" (vector: Vector, other: Vector) -> Gives::DOUBLE, [fallible],
            "Negated dot product.", "list_negative_dot_product([1, 2], [3, 4])" => "-11.0";
        Distance "list_distance" / "array_distance" / "euclidean_distance" / "l2_distance" (vector: Vector, other: Vector) -> Gives::DOUBLE,
            [fallible], "Euclidean distance.", "l2_distance([0, 0], [3, 4])" => "5.0";
        ManhattanDistance "l1_distance" (vector: Vector, other: Vector) -> Gives::DOUBLE, [fallible],
            "Manhattan distance.", "l1_distance([0, 0], [3, 4])" => "7.0";
        CosineSimilarity "list_cosine_similarity" / "array_cosine_similarity" / "cosine_similarity"
            (vector: Vector, other: Vector) -> Gives::DOUBLE, [fallible], "Cosine similarity.", "cosine_similarity([1, 0], [3, 4])" => "0.6";
        CosineDistance "list_cosine_distance" / "array_cosine_distance" / "cosine_distance" (vector: Vector, other: Vector) -> Gives::DOUBLE,
            [fallible], "One minus the cosine similarity.", "cosine_distance([1], [2])" => "0.0";
        Norm "vector_norm" / "l2_norm" (vector: Vector) -> Gives::DOUBLE, [fallible], "Euclidean norm.", "vector_norm([3, 4])" => "5.0";
        Normalize "l2_normalize" (vector: Vector) -> Gives::First, [fallible],
            "Scales a vector to norm 1. A zero vector is unchanged.", "l2_normalize([3, 4])" => "[0.6,0.8]";
    }
}

impl NestedFunction {
    /// The function of a name or alias in lower case.
    #[must_use]
    pub fn named(name: &str) -> Option<NestedFunction> {
        static NAMES: LazyLock<HashMap<&str, NestedFunction>> = LazyLock::new(|| {
            let names = |function: NestedFunction| super::Function::Nested(function).names().map(move |name| (name, function));
            NestedFunction::ALL.iter().copied().flat_map(names).collect()
        });
        NAMES.get(name).copied()
    }
}
