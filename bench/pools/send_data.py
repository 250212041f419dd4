# SPDX-License-Identifier: Apache-2.0
"""Sends a data folder to a bare SSH host with rsync, `volley run --on` and `submit --on`, and again after an edit of the script."""

import argparse
import os
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "internal/testing/hoststest"))

import hosts

SCRIPT = "date +%s.%N; find -L data -type f | wc -l\n"


def write_data(folder: Path, mib: int, files: int) -> None:
    """Writes random bytes, so that compression helps neither tool."""
    for i in range(files):
        path = folder / str(i // 1000) / f"{i}.bin"
        path.parent.mkdir(parents=True, exist_ok=True)
        with path.open("wb") as file:
            for left in range((mib << 20) // files, 0, -(1 << 20)):
                file.write(os.urandom(min(left, 1 << 20)))
        os.utime(path, (time.time() - 3600,) * 2)


def measure(lab: hosts.Lab, command: list[str], project: Path, files: int) -> tuple[float, float]:
    """Returns the seconds until the script began, and the MB that the host received."""
    env = {**os.environ, **lab.env, "XDG_CACHE_HOME": str(lab.dir / "client-cache")}
    os.sync()  # or this command would wait for what the last one has written
    before, began = lab.call("bytes_received", "gpu1"), time.time()
    done = subprocess.run(command, cwd=project, env=env, capture_output=True, text=True, timeout=1800, check=False)
    if done.returncode or done.stdout.split()[1:] != [str(files)]:
        sys.exit(f"{command} has not found {files} files:\n{done.stdout}{done.stderr}")
    return float(done.stdout.split()[0]) - began, (lab.call("bytes_received", "gpu1") - before) / 1e6


def measure_round(volley: str, project: Path, files: int) -> dict[str, tuple[float, float]]:
    on = ["--on", "ssh:gpu1 --worker-arg=--notices=none"]
    commands = {
        "rsync and ssh": ["sh", "-c", "rsync -a data task.sh gpu1: && ssh gpu1 sh task.sh"],
        "volley run": [volley, "run", "job.yaml", "--logs", *on],
        "volley submit": ["sh", "-ec", 'job=$("$0" submit job.yaml -o name "$@"); "$0" wait $job >&2; "$0" logs $job', volley, *on],
    }
    (project / "job.yaml").write_text("command: [sh, task.sh]\ninputs: [data]\n")
    (project / "empty.yaml").write_text("run: date +%s.%N; echo 0\n")
    figures = {}
    for tool, command in commands.items():
        shutil.rmtree(project / ".volley", ignore_errors=True)
        with hosts.Lab() as lab:
            lab.call("add_host", "gpu1")
            figures["Volley's program, once"] = measure(lab, [volley, "run", "empty.yaml", "--logs", *on], project, 0)
            for when in ("first run", "after an edit"):
                (project / "task.sh").write_text(f"{SCRIPT}# {when}\n")
                figures[f"{tool}, {when}"] = measure(lab, command, project, files)
    return figures


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--mib", type=int, default=2048)
    parser.add_argument("--files", type=int, default=16)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--volley", default=str(ROOT / "bin/volley"))
    args = parser.parse_args()
    if not shutil.which("rsync"):
        sys.exit("rsync is missing: `make bench-send` installs it on Debian")
    if missing := hosts.find_missing():
        sys.exit(missing)
    with tempfile.TemporaryDirectory() as project:
        write_data(Path(project, "data"), args.mib, args.files)
        rounds = [measure_round(os.path.abspath(args.volley), Path(project), args.files) for _ in range(args.rounds)]
    print(f"| {args.mib} MiB in {args.files} files, median (range) | until the task starts | sent |\n|---|---|---|")
    for name in rounds[0]:
        seconds, sent = zip(*(figures[name] for figures in rounds))
        print(f"| {name} | {statistics.median(seconds):.1f} s ({min(seconds):.1f} to {max(seconds):.1f}) | {max(sent):.2f} MB |")


if __name__ == "__main__":
    main()
