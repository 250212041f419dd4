# SPDX-License-Identifier: Apache-2.0
"""Runs an Optuna `objective(trial)` in tasks, under the study's own `optimize`.

A task on this machine gets a proxy of the script's trial. Any other cannot reach the script, and works on a copy of the study.
"""

from __future__ import annotations

import concurrent.futures
import contextlib
import copy
import functools
import inspect
import socket
from collections.abc import Callable
from multiprocessing.connection import Client
from multiprocessing.connection import Connection as Pipe
from typing import Any

from ._executor import Executor
from ._failure import Failure
from ._pickling import dumps, loads
from ._sending import name_function, scratch_folder
from ._worker import _await_result, unpack_outcome


def check_objective(objective: Callable[..., Any], metric: str | None) -> None:
    if metric is not None:
        raise TypeError("metric= needs a space: the value of an objective(trial) is what it returns")
    try:
        with contextlib.suppress(ValueError):  # it has no signature
            inspect.signature(objective, follow_wrapped=False).bind(None)
    except TypeError as error:
        raise TypeError(f"{name_function(objective)} cannot be called with a trial: {error}; give a space for its parameters") from None


def optimize_objective(study: Any, objective: Any, executor: Executor, trials: int, catch: Any) -> None:
    from optuna import TrialPruned

    run = _run_with_proxy if executor._is_warm else _run_on_copy
    catch = (catch,) if isinstance(catch, type) else tuple(catch)

    def run_trial(trial: Any) -> Any:
        try:
            return run(executor, objective, trial)
        except BaseException as error:
            if executor._broken or not isinstance(error, (TrialPruned, *catch)):
                study.stop()
                executor._abort(error)
            raise

    search = functools.partial(study.optimize, run_trial, n_trials=trials, n_jobs=executor._max_workers, catch=catch)
    with concurrent.futures.ThreadPoolExecutor(1) as thread:
        try:
            if executor._max_workers == 1:
                search()
            else:  # after Ctrl-C in its own thread, Optuna would wait for the running trials
                thread.submit(search).result()
        except BaseException as error:
            executor._abort(error)
    if executor._broken:  # the first cause, and not what it has done to other trials
        raise executor._broken


class _Proxy:
    """Stands in a task for the script's trial, or for its study or storage."""

    def __init__(self, address: str, path: tuple[str, ...], kind: type) -> None:
        self.__address, self.__path, self.__kind = address, path, kind

    @property  # type: ignore[misc]
    def __class__(self) -> type:
        return self.__kind

    def __reduce__(self) -> Any:
        return _Proxy, (self.__address, self.__path, self.__kind)

    def __getattr__(self, name: str) -> Any:
        if name.startswith("__"):
            raise AttributeError(name)
        if inspect.isfunction(getattr(self.__kind, name, None)):
            return lambda *args, **kwargs: self.__ask_script(name, (args, kwargs))
        return self.__ask_script(name, None)

    def __ask_script(self, name: str, arguments: object) -> Any:
        with Client(self.__address) as script:
            script.send_bytes(dumps(((*self.__path, name), arguments)))
            return unpack_outcome(script.recv_bytes(), "the script")


def _call_with_proxy(objective: Any, address: str) -> Any:
    from optuna import Trial

    return objective(_Proxy(address, (), Trial))


def _run_with_proxy(executor: Executor, objective: Any, trial: Any) -> Any:
    def wake_listener(_: object) -> None:
        with contextlib.suppress(OSError):  # it has seen the end
            Client(address).close()

    with scratch_folder("/tmp") as folder, socket.create_server(f"{folder}/trial", family=socket.AF_UNIX) as listener:
        address = listener.getsockname()
        future = executor.submit(_call_with_proxy, objective, address)
        future.add_done_callback(wake_listener)
        while not future.done():
            with contextlib.suppress(TimeoutError, EOFError, ConnectionError), listener.accept()[0] as connection:
                connection.settimeout(None)
                with Pipe(connection.detach()) as task:
                    task.send_bytes(_answer_proxy(trial, address, task.recv_bytes()))
    return future.result()


def _answer_proxy(trial: Any, address: str, request: bytes) -> bytes:
    try:
        path, arguments = loads(request)
        value = functools.reduce(getattr, path, trial)
        if arguments:
            return dumps(value(*arguments[0], **arguments[1]))
        return dumps(_Proxy(address, path, type(value)) if value is trial.study or value is trial.storage else value)
    except Exception as error:
        return dumps(Failure.capture(error))


def _run_on_copy(executor: Executor, objective: Any, trial: Any) -> Any:
    study, storage, trial_id = trial.study, trial.storage, trial._trial_id
    _ = trial.relative_params  # drawn here, where samplers such as CMA-ES and QMC keep their state
    detached = copy.copy(trial)
    detached.study = detached.storage = None
    settings = {name: getattr(study, name) for name in ("study_name", "directions", "sampler", "pruner")}
    attributes = study.user_attrs
    # As bytes, or the texts of all earlier trials would be searched for files to send.
    history = dumps((detached, study.get_trials(deepcopy=False), attributes))
    outcome, ended, new_attributes, is_stopped = executor.submit(_call_on_copy, objective, settings, history).result()
    for name, distribution in ended.distributions.items():
        storage.set_trial_param(trial_id, name, distribution.to_internal_repr(ended.params[name]), distribution)
    trial._cached_frozen_trial = copy.deepcopy(storage.get_trial(trial_id))  # for Optuna's log
    for step, value in ended.intermediate_values.items():
        trial.report(value, step)
    for name, value in ended.user_attrs.items():
        trial.set_user_attr(name, value)
    for name, value in ended.system_attrs.items():
        storage.set_trial_system_attr(trial_id, name, value)
    for name, value in new_attributes.items():
        if name not in attributes or repr(attributes[name]) != repr(value):
            study.set_user_attr(name, value)
    if is_stopped:
        study.stop()
    return unpack_outcome(outcome, f"trial {trial.number}")


def _call_on_copy(objective: Any, settings: dict[str, Any], history: bytes) -> tuple[bytes, Any, dict[str, Any], bool]:
    """Return the pickled outcome, the trial as it has ended, the study's attributes, and whether it was stopped."""
    import optuna

    trial, trials, attributes = loads(history)
    storage = optuna.storages.InMemoryStorage()
    verbosity = optuna.logging.get_verbosity()
    optuna.logging.set_verbosity(optuna.logging.WARNING)  # or each trial would announce a new study
    study = optuna.create_study(storage=storage, **settings)
    optuna.logging.set_verbosity(verbosity)
    ids = {earlier.number: storage.create_new_trial(study._study_id, earlier) for earlier in trials}
    for name, value in attributes.items():
        study.set_user_attr(name, value)
    trial.study, trial.storage, trial._trial_id = study, storage, ids[trial.number]
    trial._cached_frozen_trial._trial_id = trial._trial_id
    study.sampler.reseed_rng()  # all copies would draw the same numbers
    study._thread_local.in_optimize_loop = True  # allows study.stop()
    try:
        outcome = _await_result(objective(trial))
    except Exception as error:
        outcome = Failure.capture(error)
    return dumps(outcome), storage.get_trial(trial._trial_id), study.user_attrs, study._stop_flag
