# SPDX-License-Identifier: Apache-2.0
"""A process of `map_batches`. The main thread runs the model, while others read, prepare and write."""

from __future__ import annotations

import contextlib
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from .._errors import VolleyError
from .._exit import UnusableResult
from .._failure import Failure
from .._pickling import Classes
from .._task import Channel, announce_repeat, to_json
from .._worker import _await_result, _log_failure, get_writers, is_async
from .cell_files import drop_hidden
from .function import BatchOptions
from .key_watch import KeyWatch
from .part_writer import PartWriter
from .prefetcher import Prefetcher
from .preparer import Prepared, Preparer
from .reader import BatchReader
from .row_files import move_to_files
from .rows import Records, to_rows
from .stage_clock import StageClock

# By default an async function has at least so many batches and records in flight.
_BATCHES_IN_FLIGHT, _RECORDS_IN_FLIGHT = 4, 16


class BatchPipeline:
    """A batch on which the function raises is halved, until the record that causes it is alone."""

    def __init__(self, function: Any, prepare: Any, options: BatchOptions, classes: Classes, prepare_each: Any = None) -> None:
        self._function = function
        self._options = options
        self._classes = classes
        self._channel = Channel()
        self._open_requests = 0
        self._request = to_json({"next": options.batch, "references": True, "files": True})
        self._clock = StageClock("reading")
        self._reader = BatchReader(None if options.columns is None else [*options.columns, *(options.keep or ())])
        self._writer = PartWriter(self._clock.take_times)
        preparer = Preparer(prepare, prepare_each, options, self._clock, self._note_failure)
        threads = 0 if prepare is None and prepare_each is None else options.threads
        self._prefetcher = Prefetcher(self._fetch_records, preparer.prepare_batch, threads, self._clock)
        self._key_watch = KeyWatch(self._reader, 'index_column="row"')

    def run(self) -> None:
        if is_async(self._function):
            _await_result(self._run_concurrently())
        else:
            for pieces in iter(self._prefetcher.take_batch, None):
                self._compute_pieces(pieces)
        self._writer.flush()

    def _fetch_records(self, in_a_row: int) -> tuple[Records, float] | None:
        while True:
            if not self._open_requests:
                self._channel.send("\n".join([self._request] * in_a_row))
                self._open_requests = in_a_row
            reply = self._channel.receive()
            self._open_requests -= 1
            if "error" in reply:
                raise VolleyError(reply["error"])
            if "first" not in reply:
                return None
            started_at = time.monotonic()
            table, errors = self._reader.read(reply)
            ids = range(reply["first"], reply["first"] + (reply.get("count") or len(reply["records"])))
            self._writer.fail({ids[position]: str(error) for position, error in errors.items()})
            readable = [number for position, number in enumerate(ids) if position not in errors] if errors else ids
            if readable:
                self._check_columns(drop_hidden(table).schema.names)
                return Records(readable, table), time.monotonic() - started_at

    def _check_columns(self, present: list[str]) -> None:
        for name in [*(self._options.columns or ()), *(self._options.keep or ())]:
            if name not in present:
                raise UnusableResult(f"the source has no column {name!r}, only {present}")

    def _compute_pieces(self, pieces: list[Prepared]) -> None:
        while pieces:
            records, argument = pieces.pop(0)
            try:
                with self._clock.measure("model"), contextlib.ExitStack() as permits:
                    for limit in self._options.limits:
                        permits.enter_context(limit)
                    result = _await_result(self._function(argument))
                self._write_result(records, result)
                del result  # it may be on the GPU
                continue
            except Exception as error:
                is_split = self._note_failure(records, error)
            if is_split:  # only now has the traceback let go of the memory that may have run out
                pieces[:0] = self._prefetcher.prepare_halves(records)

    async def _await_pieces(self, pieces: list[Prepared]) -> None:
        import asyncio

        while pieces:
            records, argument = pieces.pop(0)
            try:
                with self._clock.measure("model"):
                    async with contextlib.AsyncExitStack() as permits:
                        for limit in self._options.limits:
                            await permits.enter_async_context(limit)
                        result = await self._function(argument)
                self._write_result(records, result)
                continue
            except Exception as error:
                is_split = self._note_failure(records, error)
            if is_split:
                pieces[:0] = await asyncio.to_thread(self._prefetcher.prepare_halves, records)

    async def _run_concurrently(self) -> None:
        import asyncio

        taker = ThreadPoolExecutor(1, "volley")  # the loop's own pool is the function's

        async def serve() -> None:
            while (pieces := await asyncio.wrap_future(taker.submit(self._prefetcher.take_batch))) is not None:
                await self._await_pieces(pieces)

        calls = self._options.in_flight or max(_BATCHES_IN_FLIGHT, _RECORDS_IN_FLIGHT // self._options.batch)
        await asyncio.gather(*(serve() for _ in range(calls)))

    def _write_result(self, records: Records, result: Any) -> None:
        get_writers().settle(self._writer.send)
        errors = {}
        if isinstance(result, list | tuple) and len(result) == len(records.ids):
            errors = {number: row for number, row in zip(records.ids, result, strict=True) if isinstance(row, Exception)}
            good = [position for position, row in enumerate(result) if not isinstance(row, Exception)]
            records, result = records.take(good), [result[position] for position in good]
        options = self._options
        keep = self._reader.default_keep(records.table.schema) if options.keep is None else options.keep
        with self._clock.measure("model"):  # the copy of a tensor waits for the GPU
            rows = to_rows(records, result, keep, options.format, options.explode) if records.ids else None
        if rows:
            with self._clock.measure("writing"):
                rows = move_to_files(records, rows, options.to_files)
        self._writer.fail({number: _log_failure(error, self._classes) for number, error in errors.items()})
        if rows:
            with self._clock.measure("writing"):
                self._writer.add(self._key_watch.check_rows(records.table, keep, rows), more_follow=self._prefetcher.is_in_burst())

    def _note_failure(self, records: Records, error: Exception) -> bool:
        """Return True if the records are to run again in parts. Otherwise they have failed."""
        if isinstance(error, UnusableResult):
            raise error
        if len(records.ids) > 1:
            summary = Failure.capture(error).summary
            is_split = announce_repeat(records.ids, summary)
            if is_split:
                print(f"a batch of {len(records.ids)} records is split after {summary}", file=sys.stderr)
                return True
        self._writer.fail(dict.fromkeys(records.ids, _log_failure(error, self._classes)))
        return False
