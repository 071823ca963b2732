"""NULL and empty arguments of nested functions, against the system that each name comes from."""

import itertools
import json
import re
from pathlib import Path

import pytest

LISTS = ["NULL", "ARRAY[]", "ARRAY[NULL]", "ARRAY[1, NULL, 1]", "ARRAY[2, 1]"]
# The type and the values of each argument.
ARGUMENTS = {
    "a": ("INT[]", LISTS),
    "b": ("INT[]", LISTS),
    "x": ("INT", ["NULL", "1"]),
    "y": ("INT", ["NULL", "2"]),
    "s": ("TEXT", ["NULL", "''", "'p,q'"]),
    "d": ("TEXT", ["NULL", "''", "','"]),
    "f": ("BOOLEAN[]", ["NULL", "ARRAY[]", "ARRAY[TRUE, NULL]", "ARRAY[TRUE, FALSE]"]),
    "l": ("INT[][]", ["NULL", "[]", "[NULL, [], [1, NULL]]"]),
    "m": ("MAP(TEXT, INT)", ["NULL", "MAP {}", "MAP {'': NULL, ',': 1}"]),
    "n": ("MAP(TEXT, INT)", ["NULL", "MAP {}", "MAP {',': NULL}"]),
    "r": ("STRUCT(k INT)", ["NULL", "{'k': NULL}", "{'k': 1}"]),
    "v": ("DOUBLE[]", ["NULL", "[3, 4]"]),
    "w": ("DOUBLE[]", ["NULL", "[0, 1]"]),
}


def calls(names, arguments):
    return [f"{name}({arguments})" for name in names.split()]


POSTGRES = [
    *calls("array_append array_position array_positions array_remove array_length array_upper array_lower trim_array", "a, x"),
    *calls("array_length array_upper array_lower", "a, y"),
    *calls("string_to_array regexp_split_to_array regexp_match", "s, d"),
    *calls("cardinality array_to_json", "a"),
    *["array_cat(a, b)", "array_prepend(x, a)", "array_replace(a, x, y)", "array_to_string(a, d)", "array_to_string(a, d, s)"],
    *["a || b", "a || x", "x || a", "a || NULL", "a @> b", "a <@ b", "a && b", "x = ANY(a)", "x <> ALL(a)", "x < ALL(a)", "a[x]", "a[x:y]"],
]
DUCKDB = [
    *calls("len array_length list_distinct array_distinct list_unique list_sort list_reverse_sort list_grade_up list_reverse", "a"),
    *calls("list_count list_sum list_avg list_min list_max list_product list_median list_mad list_entropy list_histogram", "a"),
    *calls("list_var_samp list_var_pop list_stddev_samp list_stddev_pop list_first list_last list_any_value list_string_agg", "a"),
    *calls("array_pop_back array_pop_front", "a"),
    *calls("list_extract list_append array_push_back array_push_front list_position list_resize", "a, x"),
    *calls("list_concat list_cat array_concat list_has_any list_has_all list_intersect list_select map", "a, b"),
    *calls("list_slice list_resize", "a, y, x"),
    *calls("list_bool_and list_bool_or", "f"),
    *calls("string_split string_split_regex regexp_extract_all", "s, d"),
    *calls("map_keys map_values map_entries cardinality", "m"),
    *calls("map_extract map_extract_value", "m, d"),
    *calls("list_dot_product list_negative_dot_product list_distance list_cosine_similarity list_cosine_distance", "v, w"),
    *["list_value(x, y)", "list_prepend(x, a)", "flatten(l)", "list_where(a, f)", "len(list_zip(a, b))", "string_split(s, ',')[1]"],
    *["list_transform(a, lambda e: e + x)", "list_filter(a, lambda e: e > x)", "list_reduce(a, lambda e, g: e + g, x)"],
    *["map_concat(m, n)", "map_from_entries(map_entries(m))", "map_contains_entry(m, d, x)"],
    *["struct_pack(k := x)", "struct_extract(r, 'k')", "struct_insert(r, j := x)", "struct_concat(r, {'j': x})"],
]
# The remaining functions, with their meaning in DuckDB's SQL. The set functions follow Trino.
DISTINCT = "list_filter({0}, lambda e, i: list_position({0}, e) = i)"
EQUIVALENTS = {
    # As in DuckDB 1.4, a search for NULL gives NULL even in an empty list.
    "list_contains(a, x)": "CASE WHEN x IS NOT NULL THEN list_contains(a, x) END",
    "map_contains(m, d)": "CASE WHEN d IS NOT NULL THEN map_contains(m, d) END",
    "map_contains_value(m, x)": "CASE WHEN x IS NOT NULL THEN map_contains_value(m, x) END",
    # The smallest value wins a tie.
    "list_mode(a)": "list_mode(list_sort(a))",
    "list_range(x, y)": "range(x, y)",
    "list_series(x, y)": "generate_series(x, y)",
    "array_union(a, b)": f"CASE WHEN a IS NOT NULL AND b IS NOT NULL THEN {DISTINCT.format('list_concat(a, b)')} END",
    "list_except(a, b)": f"CASE WHEN b IS NOT NULL THEN list_filter({DISTINCT.format('a')}, lambda e: list_position(b, e) IS NULL) END",
    "list_top_k(a, y)": "list_sort(list_distinct(a))[1:y]",
    "l1_distance(v, w)": "abs(v[1] - w[1]) + abs(v[2] - w[2])",
    "vector_norm(v)": "sqrt(list_dot_product(v, v))",
    "l2_normalize(v)": "list_transform(v, lambda e: e / 5)",
}
ARGUMENT = re.compile(rf"\b[{''.join(ARGUMENTS)}]\b")


def as_json(expression):
    return f"to_json({expression})::TEXT"


def parsed(text):
    return json.loads(text or "null", parse_float=lambda number: round(float(number), 9))


def with_values(expression, row):
    return ARGUMENT.sub(lambda name: f"({row[name[0]]})" if "[" in expression else row[name[0]], expression)


def answers(oracle, expression):
    """Each combination of arguments that the oracle accepts, and its result."""
    names = sorted(set(ARGUMENT.findall(expression)))
    for values in itertools.product(*(ARGUMENTS[name][1] for name in names)):
        row = {name: f"CAST({value} AS {ARGUMENTS[name][0]})" for name, value in zip(names, values, strict=True)}
        found = oracle.attempt(f"SELECT {as_json(with_values(EQUIVALENTS.get(expression, expression), row))}")
        if not isinstance(found, str):
            yield row, parsed(found[0][0])


def queries(expression, rows):
    """The calls with constants, with untyped NULLs, with columns, and with a JSON array in place of the first list."""

    def of_constants(rows):
        return "SELECT " + ", ".join(f"{as_json(with_values(expression, row))} AS c{at}" for at, row in enumerate(rows))

    def of_columns(expression):
        values = ", ".join(f"({at}, {', '.join(row.values())})" for at, row in enumerate(rows))
        return f"SELECT {as_json(expression)} FROM (VALUES {values}) AS t(id, {', '.join(rows[0])}) ORDER BY id"

    yield "constants", of_constants(rows)
    yield "columns", of_columns(expression)
    if re.match(r"(array|list)_\w+\(", expression):
        yield "untyped", of_constants([{name: "NULL" if value.startswith("CAST(NULL") else value for name, value in row.items()} for row in rows])
        yield "JSON", of_columns(re.sub(r"\ba\b", "a::TEXT::JSON", expression))


def differences(stoa, oracle, expression):
    rows, expected = zip(*answers(oracle, expression), strict=True)
    for setting in ("OFF", "ON"):
        stoa.rows(f"SET native_types = {setting}")
        for form, query in queries(expression, rows):
            found = stoa.attempt(query)
            if isinstance(found, str):
                yield f"{expression}: {found} ({setting}, {form})"
                continue
            for row, wanted, value in zip(rows, expected, map(parsed, itertools.chain(*found)), strict=True):
                # DuckDB does not define the order of a set.
                if re.search("distinct|intersect", expression) and value and wanted:
                    value, wanted = sorted(value, key=str), sorted(wanted, key=str)
                if value != wanted:
                    yield f"{with_values(expression, row)}: {value}, expected {wanted} ({setting}, {form})"


@pytest.mark.parametrize(("system", "expressions"), [("postgres", POSTGRES), ("duck", DUCKDB + list(EQUIVALENTS))])
def test_null_and_empty_arguments(request, stoa, system, expressions):
    oracle = request.getfixturevalue(system)
    found = [difference for expression in expressions for difference in differences(stoa, oracle, expression)]
    assert not found, "\n".join(found)


def test_every_nested_function_is_compared():
    source = (Path(__file__).parents[3] / "query/plan/src/functions/nested.rs").read_text()
    functions = [re.findall(r'"(\w+)"', names) for names in re.findall(r'^ +[A-Z]\w+ ((?:"\w+"[ /]*)+)', source, re.MULTILINE)]
    called = set(re.findall(r"(\w+)\(", " ".join([*POSTGRES, *DUCKDB, *EQUIVALENTS])))
    assert functions and [names for names in functions if called.isdisjoint(names)] == []
