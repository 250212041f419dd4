# SPDX-License-Identifier: Apache-2.0
"""Runs a batch of Hydra's runs as one sweep. Calls and return values pass through the sweep's directory."""

import logging
import math
import os
import pickle
import re
import sys
import tempfile
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Any

from hydra.core.override_parser.overrides_parser import OverridesParser
from hydra.core.singleton import Singleton
from hydra.core.utils import JobReturn, JobStatus, configure_log, filter_overrides, setup_globals

import volley
from volley._edition import edition as check_edition
from volley._failure import Failure
from volley._job import start
from volley._pickling import dumps, loads
from volley._sending import name_function
from volley._settings import attach_settings, find_process_settings, find_settings
from volley._sources import find_sources, parse_source
from volley._survey import Survey
from volley._warnings import WarningLog, to_rules_by_kind

from . import VolleyLauncher
from ._script import find_read_variables, find_script, list_own_variables, list_script_classes, to_single_run_argv
from ._task import run_script, run_task

log = logging.getLogger(__name__)

# A task takes the script's sys.path before it imports anything.
_BOOTSTRAP = "import pickle, sys; f = open(sys.argv[1], 'rb'); sys.path = pickle.load(f); sys.exit(pickle.load(f)(f, int(sys.argv[2])))"
# No parameter can have these names, so their columns end in an underscore.
_RESERVED = ("index", "attempt", "job", "size", "records", "first", "count", "args", "job_num")

# A script that is started again gets only as far as its first sweep.
_first_launcher: VolleyLauncher | None = None


def run_batch(launcher: VolleyLauncher, batch: Sequence[Sequence[str]], first_number: int) -> list[JobReturn]:
    check_edition(launcher.settings.edition)
    setup_globals()
    hydra = launcher.config.hydra
    configure_log(hydra.hydra_logging, hydra.verbose)
    log.info("Launching %d jobs with Volley", len(batch))
    runs = {number: list(overrides) for number, overrides in enumerate(batch, first_number)}
    for number, overrides in runs.items():
        log.info("\t#%d : %s", number, " ".join(filter_overrides(overrides)))
    os.makedirs(hydra.sweep.dir, exist_ok=True)
    folder = Path(tempfile.mkdtemp(prefix=".launcher-", dir=hydra.sweep.dir)).absolute()
    settings = launcher.settings
    rules = to_rules_by_kind(settings.job.get("warnings")) | to_rules_by_kind(settings.warnings)
    with WarningLog(rules).collect():
        with open(folder / "batch", "wb") as file:  # volley would search a .pickle for files to watch
            pickle.dump(sys.path, file)
            data, variables = _pickle_runs(launcher, runs)
            file.write(data)
        job = start(_describe_sweep(launcher, file.name, runs, variables), fresh=True, on=settings.pool).wait(check=False)
    log.info("%s", job._summary_without_warnings().rstrip())
    return [_read_return(folder / f"{number}.pickle", runs[number], f"{job.id}:{number - first_number}") for number in runs]


def _pickle_runs(launcher: VolleyLauncher, runs: dict[int, list[str]]) -> tuple[bytes, set[str]]:
    """Return the function with its data, and the variables that it reads. Configs are composed now: they may change while runs wait."""
    global _first_launcher
    context, main, survey = launcher.hydra_context, vars(sys.modules["__main__"]), Survey()
    configs = {number: context.config_loader.load_sweep_config(launcher.config, overrides) for number, overrides in runs.items()}
    text = repr(configs)
    targets = re.findall(r"'_target_': '([\w.]+)", text)
    _first_launcher = _first_launcher or launcher
    script = find_script() if launcher.settings.script and launcher is _first_launcher else None
    classes = list_script_classes() if script else {}
    pickled = {
        number: (to_single_run_argv([*launcher.config.hydra.overrides.hydra, *runs[number]], number), dumps(config, classes))
        for number, config in configs.items()
    }
    if script:
        source = parse_source(script.file)
        data = pickle.dumps((script, name_function(launcher.task_function), dumps(context, classes), pickled))
        read = _find_variables(text + source.text, [*targets, *source.imported])
        return pickle.dumps(run_script) + data, read - script.environment.keys() - list_own_variables()
    # For `_target_: __main__.Model`. A spawned process imports the __file__.
    names = {name: main[name] for name in ("__file__", *re.findall(r"\b__main__\.(\w+)", text)) if name in main}
    survey.digest((launcher.task_function, names))
    modules = survey.modules.union(targets)
    # The script's top does not run in a task, but may have set variables for its config.
    variables = {name: os.environ[name] for name in list_own_variables().intersection(re.findall(r"oc\.env:\s*(\w+)", text))}
    read = _find_variables(text + survey.program(), modules) - variables.keys()
    parts = context, launcher.task_function, Singleton.get_state(), names, variables, pickled
    settings = find_settings(modules, survey.variables, survey.names) | find_process_settings(modules)
    return pickle.dumps(run_task) + dumps(attach_settings(parts, settings)), read


def _find_variables(text: str, modules: Iterable[str]) -> set[str]:
    """Return the variables of this process that a text or these modules read. volley cannot see that code."""
    texts = [text, *(source.text for source in find_sources(modules).values())]
    return {name for name in find_read_variables("\n".join(texts)) if name in os.environ and not name.startswith(("VOLLEY", "AWS_BATCH"))}


def _describe_sweep(launcher: VolleyLauncher, batch_file: str, runs: dict[int, list[str]], variables: set[str]) -> dict[str, Any]:
    settings = launcher.settings
    resources = {"cpu": settings.cpu, "gpu": settings.gpu, "memory": settings.memory}
    job = {
        "name": re.sub(r"[^A-Za-z0-9_.-]", "_", launcher.config.hydra.job.name).lstrip("_.-")[:128] or "hydra",
        # The task reads its overrides from the file. Those here are for `ps` and `volley show`.
        "command": [sys.executable, "-c", _BOOTSTRAP, batch_file, "{job_num}", "{args:hydra}"],
        "workdir": os.getcwd(),
        "sweep": {"sampler": "list", "points": [{**_to_params(overrides), "job_num": number} for number, overrides in runs.items()]},
        "resources": {name: amount for name, amount in resources.items() if amount},
        "concurrency": settings.concurrency,
        **settings.job,
    }
    paths = [name for name in ("PYTHONPATH", "LD_LIBRARY_PATH") if name in os.environ]
    passed = job.get("passEnv") or []
    job["passEnv"] = list(dict.fromkeys([*paths, *([passed] if isinstance(passed, str) else passed)]))
    listed = job.get("shellEnv", True)
    if variables and listed is not False:
        job["shellEnv"] = sorted(variables.union(listed if isinstance(listed, list) else ()))
    return job


def _to_params(overrides: list[str]) -> dict[str, Any]:
    """Return overrides as columns for `volley results`."""
    params = {}
    for override in OverridesParser.create().parse_overrides(list(filter_overrides(overrides))):
        if not override.is_delete():
            value = override.value()
            is_plain = isinstance(value, str | int) or (isinstance(value, float) and math.isfinite(value))
            name = override.get_key_element().lstrip("+")
            params[name + "_" if name in _RESERVED else name] = value if is_plain else override.get_value_string()
    return params


def _read_return(file: Path, overrides: list[str], task: str) -> JobReturn:
    try:
        returned: JobReturn = loads(file.read_bytes(), list_script_classes())
    except FileNotFoundError:
        returned = JobReturn(overrides=overrides, status=JobStatus.FAILED)
        returned.return_value = volley.VolleyError(f"task {task} has returned nothing: see `volley why {task}` and `volley logs {task}`")
    if isinstance(returned._return_value, Failure):
        returned.return_value = returned._return_value.to_exception(f"task {task}")
    return returned
