# SPDX-License-Identifier: Apache-2.0
"""Fails the trials that a killed script has left RUNNING in a stored Optuna study.

Each trial is marked with its owner. A watchdog process acts when that dies. If the watchdog dies too, the next search
on the machine does.
"""

from __future__ import annotations

import contextlib
import copy
import math
import os
import pickle
import socket
import subprocess
import sys
import threading
import time
import uuid
from collections.abc import Iterator
from typing import Any, BinaryIO

# A system attribute of a trial: machine, process id, and a name for the search.
_OWNER = "volley:owner"
# It imports nothing of weight while the script lives.
_WATCHDOG = """import io, pickle, sys
told = io.BytesIO(sys.stdin.buffer.read())
sys.path = pickle.load(told)
pickle.load(told)(told)"""


@contextlib.contextmanager
def guard_trials(study: Any) -> Iterator[Any]:
    """Yield the study to ask for trials."""
    optuna = sys.modules.get("optuna")
    if not optuna or not isinstance(study, optuna.Study) or isinstance(study._storage, optuna.storages.InMemoryStorage):
        yield study
        return
    storage, owner = study._storage, [_name_machine(), os.getpid(), uuid.uuid4().hex]
    _fail_abandoned_trials(storage, study._study_id, owner)
    lock, asking_since = threading.Lock(), math.inf
    watchdog = subprocess.Popen([sys.executable, "-c", _WATCHDOG], stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, start_new_session=True)

    def tell_watchdog(*values: object) -> None:
        assert watchdog.stdin
        with contextlib.suppress(BrokenPipeError):
            watchdog.stdin.write(b"".join(map(pickle.dumps, values)))
            watchdog.stdin.flush()

    def ask_and_mark(*args: Any) -> Any:
        nonlocal asking_since
        with lock:
            asking_since = time.time()
            tell_watchdog(asking_since)
            trial = type(study).ask(guarded, *args)
            storage.set_trial_system_attr(trial._trial_id, _OWNER, owner)
            asking_since = math.inf
            tell_watchdog(asking_since)
        return trial

    guarded = copy.copy(study)  # the caller's own stays fit for pickle
    guarded.ask = ask_and_mark
    try:
        try:
            tell_watchdog(sys.path, _clean_up_after_script, (storage, study._study_id, owner))
        except (TypeError, AttributeError, pickle.PicklingError):  # such a storage is left to the next search
            watchdog.kill()
        yield guarded
    finally:
        watchdog.kill()
        watchdog.communicate()
        _fail_abandoned_trials(storage, study._study_id, owner, (asking_since, time.time()))


def _clean_up_after_script(told: BinaryIO) -> None:
    asking_since, died_at = math.inf, time.time()
    storage, study_id, owner = pickle.load(told)
    with contextlib.suppress(EOFError):
        while True:
            asking_since = pickle.load(told)
    _fail_abandoned_trials(storage, study_id, owner, (asking_since, died_at))


def _fail_abandoned_trials(storage: Any, study_id: int, owner: list[Any], asking: tuple[float, float] = (0, 0)) -> None:
    """Fail the trials of `owner` and of dead processes. `asking` is the time in which it may have begun one without a mark."""
    from optuna.exceptions import OptunaError
    from optuna.trial import TrialState

    for trial in storage.get_all_trials(study_id, deepcopy=False, states=(TrialState.RUNNING,)):
        mark = trial.system_attrs.get(_OWNER)
        if mark:
            is_abandoned = mark == owner or (mark[0] == owner[0] and not _is_alive(mark[1]))
        else:
            is_abandoned = trial.datetime_start and asking[0] <= trial.datetime_start.timestamp() <= asking[1]
        if is_abandoned:
            with contextlib.suppress(OptunaError, RuntimeError):  # another process was faster
                storage.set_trial_state_values(trial._trial_id, TrialState.FAIL)


def _name_machine() -> str:
    """Containers may share a host name, and not their process ids."""
    with contextlib.suppress(OSError):
        return f"{socket.gethostname()} {os.readlink('/proc/self/ns/pid')}"
    return socket.gethostname()


def _is_alive(pid: int) -> bool:
    try:
        os.kill(pid, 0)
    except OSError as error:
        return not isinstance(error, ProcessLookupError)
    return True
