# SPDX-License-Identifier: Apache-2.0
"""Writes the answers of `items` into parts, for a job with `writer: tasks`."""

from __future__ import annotations

import atexit
import copy
from typing import Any

from .._exit import UnusableResult
from .._task import to_json
from .cell_files import drop_hidden, is_hidden
from .key_watch import KeyWatch
from .part_writer import PartWriter
from .reader import BatchReader
from .rows import Records, is_same_value, to_rows
from .stage_clock import StageClock


class ItemParts:
    """The program gets its records as JSON, as in any job. The table gets their columns with the types of the source."""

    def __init__(self) -> None:
        self._reader = BatchReader(wanted=())
        self._clock = StageClock("reading")
        self._writer = PartWriter(self._clock.take_times)
        self._key_watch = KeyWatch(self._reader, "`indexColumn: row` to `map`")
        self._held: dict[int, tuple[Records, list[dict[str, Any]], dict[int, str]]] = {}
        """By the first id of a batch: its readable records, all as the program got them, and the errors of the others by id."""
        atexit.register(self._writer.flush)

    def hold_batch(self, reply: dict[str, Any]) -> None:
        table, errors = self._reader.read(reply)
        first, given = reply["first"], [{name: _copy_value(value) for name, value in record.items()} for record in reply["records"]]
        ids = [first + position for position in range(len(given)) if position not in errors]
        records = Records(ids, table.select([*self._reader.default_keep(table.schema), *filter(is_hidden, table.column_names)]))
        self._held[first] = records, given, {first + position: str(error) for position, error in errors.items()}
        self._clock.add_callers("model", 1)

    def release_batch(self, first: int) -> None:
        del self._held[first]
        self._clock.add_callers("model", -1)

    def write_columns(self, first: int, columns: Any) -> None:
        records, _, errors = self._held[first]
        if errors:
            columns = {name: [values[number - first] for number in records.ids] for name, values in columns.items()}
        self._write_result(first, records, columns, errors)

    def write_answers(self, first: int, answers: list[list[Any]]) -> None:
        """Take answers as the member "done" of a line has them."""
        records, given, unreadable = self._held[first]
        found = {number: failure[0] if failure else _find_error(row, given[number - first]) for number, row, *failure in answers}
        errors = unreadable | {number: error for number, error in found.items() if error}
        records = records.take([position for position, number in enumerate(records.ids) if number not in errors])
        pairs = [(answers[number - first][1], given[number - first]) for number in records.ids]
        columns = {}
        for name in dict.fromkeys(name for row, _ in pairs for name in row):
            values = [row.get(name, record.get(name)) for row, record in pairs]
            if name not in records.table.column_names or not is_same_value(values, [record.get(name) for _, record in pairs]):
                columns[str(name)] = values
        self._write_result(first, records, columns, errors)

    def _write_result(self, first: int, records: Records, columns: Any, errors: dict[int, str]) -> None:
        try:
            rows = to_rows(records, columns, drop_hidden(records.table).column_names) if records.ids else None
            self._writer.fail(errors)
            self.release_batch(first)
            if rows:
                with self._clock.measure("writing"):
                    self._writer.add(self._key_watch.check_rows(records.table, records.table.column_names, rows))
        except UnusableResult as error:
            error.end_task()


def _copy_value(value: object) -> object:
    return copy.deepcopy(value) if isinstance(value, list | dict) else value


def _find_error(row: dict[str, Any], record: dict[str, Any]) -> str | None:
    """As in any map, a row with an "error" fails its record, unless it only repeats the record's own."""
    error = row.get("error")
    if not isinstance(error, str | dict) or error == record.get("error"):
        return None
    return error if isinstance(error, str) else to_json(error)
