# SPDX-License-Identifier: Apache-2.0
"""Writes a source that is an object of the script to Parquet, a chunk at a time."""

from __future__ import annotations

import contextlib
import functools
import itertools
import os
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

import pyarrow as pa
import pyarrow.parquet as pq

from .columns import copy_column, to_arrow, widen_table
from .libraries import is_instance
from .reader import is_encoded_media
from .stored_index import add_range_index

# A task decodes a row group from its start, so they are small.
_GROUP_BYTES, _GROUP_ROWS = 8 << 20, 16384
# The rows of a chunk: of dicts or media, which may be large, and of others.
_FEW_ROWS, _MANY_ROWS = 64, 2048

Columns = list[str] | None


def write_source(source: Any, columns: Columns, folder: str, named: Sequence[str]) -> None:
    """Write one file, and another whenever the chunks of a stream change their types. `named` is for add_range_index."""
    if isinstance(source, pa.Table | pa.RecordBatch):
        source = add_range_index(pa.table(source).to_batches, named)
    os.makedirs(folder)
    chunks = (_to_storable_table(chunk) for chunk in _read_chunks(source, columns) if chunk.num_rows)
    for number, (schema, alike) in enumerate(itertools.groupby(chunks, lambda chunk: chunk.schema)):
        path = os.path.join(folder, f"{number:06}.parquet")
        with pq.ParquetWriter(path, schema, use_dictionary=False, write_statistics=False) as writer:
            for group in _gather_groups(alike):
                writer.write_table(group, max(1, min(_GROUP_ROWS, _GROUP_BYTES * group.num_rows // (group.nbytes + 1))))
    if not os.listdir(folder):
        raise ValueError("the source has no records")


def _to_storable_table(chunk: pa.Table) -> pa.Table:
    """The copy of a column has a type whose nulls can be read from Parquet."""
    columns = [copy_column(column) if column.null_count and column.type.num_fields else column for column in chunk.columns]
    return pa.table(columns, chunk.column_names)


def _gather_groups(chunks: Iterable[pa.Table]) -> Iterator[pa.Table]:
    group, size, rows = [], 0, 0
    for chunk in chunks:
        group.append(chunk)
        size, rows = size + chunk.nbytes, rows + chunk.num_rows
        if size >= _GROUP_BYTES // 2 or rows >= _GROUP_ROWS:
            yield pa.concat_tables(group)
            group, size, rows = [], 0, 0
    if group:
        yield pa.concat_tables(group)


def read_arrow_files(paths: list[str], named: Sequence[str]) -> Iterator[pa.RecordBatch]:
    for path in paths:
        yield from add_range_index(functools.partial(_read_arrow_file, path), named)


def _read_arrow_file(path: str) -> Iterator[pa.RecordBatch]:
    with pa.OSFile(path) as file:
        is_stream = file.read(6) != b"ARROW1"
        file.seek(0)
        try:
            reader = pa.ipc.open_stream(file) if is_stream else pa.ipc.open_file(file)
            yield from reader if is_stream else map(reader.get_batch, range(reader.num_record_batches))
        except (pa.ArrowInvalid, OSError) as error:
            raise ValueError(f"{path} is not a whole file of Arrow: {error}") from None


def _choose_columns(names: Iterable[str], columns: Columns) -> list[str]:
    names = list(names)
    for name in columns or ():
        if name not in names:
            raise ValueError(f"the source has no column {name!r}; its columns are {', '.join(names)}")
    return columns or names


def _read_chunks(source: Any, columns: Columns) -> Iterator[pa.Table]:
    if is_instance(source, "pandas", "Series") or is_instance(source, "polars", "Series"):
        source = source.to_frame()
    if is_instance(source, "datasets", "Dataset", "IterableDataset"):
        return _read_hugging_face(source, columns)
    if is_instance(source, "pandas", "DataFrame"):
        return _read_pandas(source, columns)
    if is_instance(source, "polars", "DataFrame", "LazyFrame"):
        frame = source.select(_choose_columns(source.collect_schema(), columns))
        parts = frame.collect_batches() if hasattr(frame, "collect") else frame.iter_slices(_MANY_ROWS)
        return (part.to_arrow() for part in parts)
    if is_instance(source, "pyarrow.dataset", "Dataset"):
        names = _choose_columns(source.schema.names, columns)
        source = source.scanner(columns=names, batch_size=_MANY_ROWS, batch_readahead=1, fragment_readahead=1, use_threads=False)
    if hasattr(source, "to_batches"):
        source = source.to_batches()
    elif hasattr(source, "__arrow_c_stream__"):
        source = pa.RecordBatchReader.from_stream(source)
    if not isinstance(source, Iterable):
        raise TypeError(f"the source is of type {type(source).__name__}: want a path, a glob, a table or a list of dicts")
    return _read_items(source, columns)


def _read_items(source: Iterable[Any], columns: Columns) -> Iterator[pa.Table]:
    rest = iter(source)
    head = list(itertools.islice(rest, 1))
    items, types = itertools.chain(head, rest), dict[str, pa.DataType]()
    if head and isinstance(head[0], pa.RecordBatch | pa.Table):
        yield from (pa.table(item).select(_choose_columns(item.schema.names, columns)) for item in items)
        return
    if isinstance(source, list | tuple):  # so that the types of a record do not depend on its position
        for _ in _read_dicts(iter(source), columns, types):
            pass
    yield from _read_dicts(items, columns, types)


def _read_dicts(items: Iterator[Any], columns: Columns, types: dict[str, pa.DataType]) -> Iterator[pa.Table]:
    """It widens `types` so that they hold all records so far."""
    names = dict.fromkeys(types)
    while records := list(itertools.islice(items, _FEW_ROWS)):
        for record in records:
            if not isinstance(record, Mapping):
                raise TypeError(
                    f'a record of the source is of type {type(record).__name__}: want dicts, as in [{{"x": x}} for x in source]'
                )
            names |= dict.fromkeys(record)
        arrays = {}
        for name in columns or names:
            with _naming_column(name):
                arrays[str(name)] = _to_array(str(name), [record.get(name) for record in records], types.get(name))
            types[name] = arrays[str(name)].type
        yield pa.table(arrays)
    if names:
        _choose_columns(names, columns)


def _to_array(name: str, values: Any, known: pa.DataType | None) -> pa.ChunkedArray:
    """Return an array whose type holds the known one too."""
    table = pa.table({name: to_arrow(values)})
    return (table if known is None else widen_table(table, pa.schema({name: known})))[name]


@contextlib.contextmanager
def _naming_column(name: object) -> Iterator[None]:
    try:
        yield
    except (pa.ArrowException, OverflowError, TypeError, ValueError) as error:
        raise TypeError(
            f"the column {name!r} of the source has no type of Arrow: {error}. Convert it, or leave it out with columns="
        ) from None


def _read_pandas(frame: Any, columns: Columns) -> Iterator[pa.Table]:
    """An index is a column unless it only numbers the rows: then one more row would change all that follow."""
    series = {str(name): column for name, column in frame.items()}
    if len(series) < len(frame.columns):
        raise ValueError(f"the source has two columns of the same name: {list(frame.columns)}")
    for level, name in enumerate(frame.index.names):
        if name is not None or frame.index.dtype.kind not in "iu":
            unnamed = "index" if frame.index.nlevels == 1 else f"level_{level}"
            series.setdefault(unnamed if name is None else str(name), frame.index.get_level_values(level).to_series())
    types = dict.fromkeys(_choose_columns(series, columns))

    def convert_chunk(name: str, start: int) -> pa.Array:
        chunk = series[name].iloc[start : start + _MANY_ROWS]
        with _naming_column(name):
            if chunk.dtype != object:
                return pa.array(chunk, from_pandas=chunk.dtype.kind != "f")  # NaN stays NaN
            return _to_array(name, chunk, types[name])

    starts = range(0, len(frame), _MANY_ROWS)
    for name, start in itertools.product([name for name in types if series[name].dtype == object], starts):
        types[name] = convert_chunk(name, start).type
    return (pa.table({name: convert_chunk(name, start) for name in types}) for start in starts)


def _read_hugging_face(dataset: Any, columns: Columns) -> Iterator[pa.Table]:
    """Nothing is decoded, except for a transform. Media that are only paths get the content of their files."""
    from datasets.table import embed_table_storage

    has_transform = getattr(dataset, "format", {}).get("type") == "custom"
    if has_transform or dataset.features is None:  # the latter is a stream after map()
        yield from _read_items(dataset, columns)
        return
    dataset = dataset.with_format("arrow").select_columns(_choose_columns(dataset.features, columns))
    schema = dataset.features.arrow_schema
    has_media = any(is_encoded_media(column) for column in schema.types)
    for chunk in dataset.iter(_FEW_ROWS if has_media else _MANY_ROWS):
        yield (embed_table_storage(chunk.replace_schema_metadata(schema.metadata)) if has_media else chunk).combine_chunks()
