# SPDX-License-Identifier: Apache-2.0
"""Reads the files of a map through the worker, which has their copies and the credentials for S3."""

from __future__ import annotations

import bisect
import io
import json
import threading
from collections import OrderedDict
from collections.abc import Iterable
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any

from .._errors import VolleyError
from .._task import Channel

_MAX_READ_BYTES = 16 << 20  # the worker's limit
# Of files in S3: a request has up to _BLOCK_BYTES, and includes gaps of up to _GAP_BYTES that nobody needs.
_BLOCK_BYTES, _GAP_BYTES = 2 << 20, 64 << 10
_DOWNLOADS, _BLOCKS_KEPT = 8, 32
_TAIL_BYTES = 256 << 10  # mostly holds the footer


class SourceError(VolleyError):
    """The worker cannot read the data."""


class DataClient:
    """Sends the lines {"read": …}, on one connection for each thread."""

    def __init__(self) -> None:
        self._own = threading.local()
        self._downloads = ThreadPoolExecutor(_DOWNLOADS, "volley-read")
        self._tails: dict[int, Future[bytes]] = {}

    def read(self, **request: Any) -> bytes:
        if not hasattr(self._own, "channel"):
            self._own.channel = Channel()
        channel: Channel = self._own.channel
        channel.send(json.dumps({"read": request}))
        reply = channel.receive()
        if "error" in reply:
            raise SourceError(reply["error"])
        return channel.receive_bytes(reply["size"])

    def start_read(self, file: int, offset: int, size: int) -> Future[bytes]:
        return self._downloads.submit(self.read, file=file, offset=offset, size=size)

    def read_tail(self, file: int, file_count: int) -> bytes:
        """Return the end of a file, and ask for those of the next files."""
        wanted = range(file, max(file + 1, min(file + _DOWNLOADS, file_count)))
        self._tails = {n: self._tails.get(n) or self.start_read(n, -_TAIL_BYTES, _TAIL_BYTES) for n in wanted}
        return self._tails.pop(file).result()


class SourceFile(io.RawIOBase):
    """A file of the map, for pyarrow. `tail` are its last bytes, if they are known."""

    def __init__(self, client: DataClient, number: int, size: int, tail: bytes = b"") -> None:
        self._client, self._number, self._size, self._tail = client, number, size, tail
        self._position, self._tail_start = 0, size - len(tail)
        self._starts: list[int] = []  # of the planned blocks
        self._ends: list[int] = []
        self._blocks: OrderedDict[int, Future[bytes]] = OrderedDict()  # the most recently used last
        self._ahead = self._kept = 0

    def plan_reads(self, groups: Iterable[list[tuple[int, int]]]) -> None:
        """Announce the starts and ends of what will be read: one group after the other, and its ranges side by side."""
        streams, ranges = 1, []
        for group in groups:
            streams = max(streams, sum(end - start > _BLOCK_BYTES for start, end in group))
            self._kept = max(self._kept, 2 * len(group), _BLOCKS_KEPT)
            ranges += group
        self._ahead = max(1, min(_DOWNLOADS, _BLOCKS_KEPT // streams - 2))
        for start, end in sorted((start, min(end, self._tail_start)) for start, end in ranges if start < self._tail_start):
            if self._ends and start - self._ends[-1] <= _GAP_BYTES and end - self._starts[-1] <= _BLOCK_BYTES:
                self._ends[-1] = end
                continue
            for block in range(start, end, _BLOCK_BYTES):
                self._starts.append(block)
                self._ends.append(min(block + _BLOCK_BYTES, end))

    def readable(self) -> bool:
        return True

    def seekable(self) -> bool:
        return True

    def seek(self, offset: int, whence: int = io.SEEK_SET) -> int:
        self._position = offset + (0, self._position, self._size)[whence]
        return self._position

    def read(self, size: int = -1) -> bytes:
        end, parts = self._size if size < 0 else min(self._position + size, self._size), []
        while self._position < end:
            parts.append(self._read_part(self._position, end))
            self._position += len(parts[-1])
        return b"".join(parts)

    def close(self) -> None:
        while self._blocks:
            self._blocks.popitem()[1].cancel()
        super().close()

    def _read_part(self, start: int, end: int) -> bytes | memoryview:
        if start >= self._tail_start:
            return self._tail[start - self._tail_start : end - self._tail_start]
        block = bisect.bisect_right(self._starts, start) - 1
        if block < 0 or start >= self._ends[block]:
            return self._client.read(file=self._number, offset=start, size=min(end - start, _MAX_READ_BYTES))
        for n in range(block, min(block + 1 + self._ahead, len(self._starts))):
            if n not in self._blocks:
                self._blocks[n] = self._client.start_read(self._number, self._starts[n], self._ends[n] - self._starts[n])
            self._blocks.move_to_end(n)
        while len(self._blocks) > self._kept:
            self._blocks.popitem(last=False)[1].cancel()
        return memoryview(self._blocks[block].result())[start - self._starts[block] : end - self._starts[block]]
