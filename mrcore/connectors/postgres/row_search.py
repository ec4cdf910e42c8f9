"""Writes the rows that the server accepts, and finds those that it refuses.

A PostgreSQL error aborts its whole statement, and most errors do not identify the row that caused them. So ranges of
rows are applied in order, each in a subtransaction, and a range that fails is bisected. The size of the ranges doubles
after each success, so k refused rows among n cost O(k log(n / k)) attempts. The search runs in the server, in temporary
functions: from the client, each attempt would cost several round trips.

Many committed subtransactions in one transaction slow down all sessions and replicas. So a search is rolled back, and
the ranges that have succeeded are applied again, which leaves at most two subtransactions for each call.
"""

from __future__ import annotations

from mrcore.connectors.postgres.copy_text import record_literal, split_rows
from mrcore.connectors.postgres.session import INPUT_FAULT, ROW_FAULT, Refusal
from mrcore.connectors.postgres.statements import NULL_KEY
from mrcore.connectors.postgres.tables import literal

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from mrcore.connectors.postgres.session import Session
    from mrcore.connectors.postgres.statements import Statements

CALL_ROWS_MAX = 4096
MAY_SEARCH = "select has_database_privilege(current_database(), 'temp') and has_language_privilege('plpgsql', 'usage')"

# A slice would copy the whole array.
_RANGE = "unnest(array(select $1[i] from generate_series($2, $3) i))"

# Deferred constraints are checked at the end of each range, as if it were a transaction.
_APPLY = """#variable_conflict use_column
begin
    if exists (select from {rows} s where {has_null_key}) then
        raise check_violation using constraint = '{null_key}';
    end if;
    set constraints all deferred;
    {apply};
    set constraints all immediate;
end"""

_REPORT = """get stacked diagnostics code = returned_sqlstate, message = message_text, detail = pg_exception_detail,
    violated = constraint_name, violated_schema = schema_name, violated_table = table_name;
message := left(message, 1000);
detail := left(detail, 1000);
return next"""

_SEARCH = """declare
    parsed {staging}[] := array[]::{staging}[];
    numbers int[];  -- of the parsed rows in the argument
    range_start int := 1;
    range_end int;
    range_size int := {range_size_max};
    failed_end int := 0;  -- of the last range that has failed
    starts int[];  -- of the ranges that have succeeded
    ends int[];
begin
    for i in 1 .. cardinality(literals) loop
        begin
            parsed := array_append(parsed, convert_from(literals[i], 'UTF8')::{staging});
            numbers := array_append(numbers, i);
        exception when others or assert_failure then
            if sqlstate || sqlerrm !~ '{input_fault}' then raise; end if;
            number := i;
            {report};
        end;
    end loop;
    begin
        while range_start <= cardinality(parsed) loop
            range_end := case when range_start <= failed_end then (range_start + failed_end) / 2
                else least(range_start + range_size - 1, cardinality(parsed)) end;
            begin
                perform pg_temp.mrcore_apply(parsed, range_start, range_end);
                starts := array_append(starts, range_start);
                ends := array_append(ends, range_end);
                range_start := range_end + 1;
                range_size := least(2 * range_size, {range_size_max});
            exception when others or assert_failure then
                if sqlstate || sqlerrm !~ '{row_fault}' then raise; end if;
                failed_end := range_end;
                if range_start = range_end then
                    number := numbers[range_start];
                    {report};
                    range_start := range_start + 1;
                    range_size := 1;
                end if;
            end;
        end loop;
        if cardinality(starts) > 1 then raise sqlstate 'MR001'; end if;
    exception when sqlstate 'MR001' then
        begin
            for i in 1 .. cardinality(starts) loop
                perform pg_temp.mrcore_apply(parsed, starts[i], ends[i]);
            end loop;
        exception when others or assert_failure then  -- another session has changed rows in between
            raise serialization_failure using message = sqlerrm;
        end;
    end;
end"""


def write_accepted_rows(
    session: Session, statements: Statements, pieces: Iterable[bytes]
) -> Iterator[tuple[int, Refusal]]:
    """Writes pieces of CSV, and yields the refused rows by ascending index. The staging table must exist."""
    session.run(_create_functions(statements))
    # Apply an empty range first, so that an error such as a statement trigger's is not blamed on a row.
    session.run("select pg_temp.mrcore_apply(null, 1, 0)")
    offset = 0
    for piece in pieces:
        rows = split_rows(piece)
        for start in range(0, len(rows), CALL_ROWS_MAX):
            literals = [record_literal(row, number) for number, row in enumerate(rows[start : start + CALL_ROWS_MAX])]
            for number, *fields in session.run("select * from pg_temp.mrcore_search(%b) order by 1", literals):
                yield offset + start + number - 1, Refusal(*fields)
        offset += len(rows)
    session.run("drop function pg_temp.mrcore_search, pg_temp.mrcore_apply")


def _create_functions(statements: Statements) -> str:
    """Returns the SQL that creates the temporary functions which apply ranges of rows and bisect failing ranges."""
    apply = _APPLY.format(
        rows=_RANGE, has_null_key=statements.has_null_key or "false", null_key=NULL_KEY, apply=statements.apply(_RANGE)
    )
    search = _SEARCH.format(
        staging=statements.staging,
        range_size_max=1 if statements.needs_single_rows else CALL_ROWS_MAX,
        input_fault=INPUT_FAULT,
        row_fault=ROW_FAULT,
        report=_REPORT,
    )
    return (
        f"create function pg_temp.mrcore_apply({statements.staging}[], int, int) returns void language plpgsql "
        f"as {literal(apply)}; create function pg_temp.mrcore_search(literals bytea[]) "
        "returns table (number int, code text, message text, detail text, violated text, violated_schema text, "
        "violated_table text) language plpgsql "
        f"set plan_cache_mode = force_generic_plan as {literal(search)}"
    )
