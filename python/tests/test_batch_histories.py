# SPDX-License-Identifier: Apache-2.0
"""After any history of edits, kills and bad records, the table of map_batches is that of a fresh run."""

import os
import random
import shutil
import subprocess
import sys
from pathlib import Path

import pandas as pd
import pytest

# The mailbox is a secret, so that its files do not count for reuse.
SCRIPT = """
import os, signal, sys
import numpy as np
import volley

FACTOR = int(sys.argv[1])

def obey_kill(mailbox, key):
    try:
        with open(f"{mailbox}/kill-{key}") as order:
            victim = order.read()
        os.unlink(order.name)
    except FileNotFoundError:
        return
    if victim != "task":
        os.kill(int(victim) or os.getppid(), signal.SIGKILL)
    os.kill(os.getpid(), signal.SIGKILL)

def detect(batch):
    mailbox = os.environ["MAILBOX"]
    with open(f"{mailbox}/calls", "a") as calls:
        calls.write("".join(f"{key} " for key in batch["id"]))
    for key, text in zip(batch["id"], batch["text"]):
        obey_kill(mailbox, key)
        if text == "raises":
            raise ValueError("a bad record")
        if text == "crashes":
            os._exit(9)
    return {"box": [np.arange(len(text) % 3 * 2, dtype="f4").reshape(-1, 2) + FACTOR * len(text) for text in batch["text"]],
            "note": [text if len(text) == 4 else None for text in batch["text"]]}

volley.map_batches(detect, "input", batch=int(sys.argv[2]), explode="box", concurrency=2, errors="skip", to="output",
                   secrets=["MAILBOX"])
"""
BAD = ("raises", "crashes")


class History:
    def __init__(self, seed, mailbox):
        self.random, self.mailbox = random.Random(seed), mailbox
        self.factor = 1
        self.texts = {key: self.draw_text() for key in range(300)}
        self.done = {}  # the records that must not run again, with their texts
        Path("detect.py").write_text(SCRIPT)

    def draw_text(self):
        return "x" * self.random.randrange(1, 30)

    def draw_keys(self, most):
        return self.random.sample(sorted(self.texts), self.random.randint(1, most))

    def change_records(self):
        self.texts |= {key: self.draw_text() for key in self.draw_keys(20)}

    def add_records(self):
        self.texts |= {self.random.randrange(1000): self.draw_text() for _ in range(40)}

    def remove_records(self):
        for key in self.draw_keys(30):
            del self.texts[key]

    def shuffle_records(self):
        self.texts = dict(self.random.sample(sorted(self.texts.items()), len(self.texts)))

    def spoil_records(self):
        self.texts |= dict.fromkeys(self.draw_keys(3), "raises") | dict.fromkeys(self.draw_keys(1), self.random.choice(BAD))

    def mend_records(self):
        self.texts |= {key: self.draw_text() for key, text in self.texts.items() if text in BAD}

    def switch_function(self):
        self.factor, self.done = 3 - self.factor, {}

    def delete_part(self):
        for part in sorted(Path("output").glob("*.parquet"))[:1]:
            for key in pd.read_parquet(part)["id"]:
                self.done.pop(key, None)
            part.unlink()

    def edit(self):
        edits = [self.change_records, self.add_records, self.remove_records, self.shuffle_records, self.spoil_records, self.mend_records]
        for edit in self.random.sample([*edits, self.switch_function, self.delete_part], 3):
            print(edit.__name__)
            edit()
        self.done = dict(self.done.items() & self.texts.items())
        shutil.rmtree("input", ignore_errors=True)
        os.mkdir("input")
        frame = pd.DataFrame(self.texts.items(), columns=["id", "text"])
        for first in range(0, len(frame), 130):
            frame[first : first + 130].to_parquet(f"input/{first}.parquet", index=False, row_group_size=50)

    def run(self, victim=None):
        """Return whether the script has succeeded. The victim is killed when some record is reached."""
        for file in self.mailbox.iterdir():
            file.unlink()
        calls = self.mailbox / "calls"
        calls.touch()
        command = [sys.executable, "detect.py", str(self.factor), str(self.random.choice([7, 16, 64]))]
        script = subprocess.Popen(command, env=os.environ | {"MAILBOX": str(self.mailbox)})
        try:
            if victim:
                key = self.random.choice(sorted(self.texts.keys() - self.done.keys()) or [0])
                print("kill the", victim, "at", key)
                (self.mailbox / "order").write_text({"task": "task", "volley": "0", "script": str(script.pid)}[victim])
                (self.mailbox / "order").rename(self.mailbox / f"kill-{key}")
            has_succeeded = script.wait(300) == 0
        finally:
            script.kill()
        assert not self.done.keys() & map(int, calls.read_text().split()), "records that were done have run again"
        return has_succeeded

    def check_table(self):
        self.done = {key: text for key, text in self.texts.items() if text not in BAD}
        want = [
            (key, text, [self.factor * len(text) + 2 * n + column for column in (0, 1)], text if len(text) == 4 else "")
            for key, text in self.done.items()
            for n in range(len(text) % 3)
        ]
        table = pd.read_parquet("output")
        assert sorted(zip(table["id"], table["text"], map(list, table["box"]), table["note"].fillna(""), strict=True)) == sorted(want)


@pytest.mark.parametrize("seed, rounds", [(0, 3), *(pytest.param(seed, 8, marks=pytest.mark.long) for seed in range(1, 13))])
def test_table_is_that_of_a_fresh_run(seed, rounds, tmp_path_factory):
    history = History(seed, tmp_path_factory.mktemp("mailbox"))
    for _ in range(rounds):
        history.edit()
        victim = history.random.choice(["task", "volley", "script"])
        if not history.run(victim):
            assert victim != "task"
            if history.random.random() < 0.5:
                history.edit()
            assert history.run()
        history.check_table()
