# SPDX-License-Identifier: Apache-2.0
"""Sources that are planned by unit, damaged files, and trials with head=."""

import io
import json
import os
import random
import shutil
import signal
import subprocess
import sys
import tarfile
import threading
from pathlib import Path

import pandas as pd
import pytest
from processes import wait_until
from source_bucket import SourceBucket, to_tar
from test_batch_histories import is_anybody_in

import volley

# The mailbox is a secret, so that its files do not count for reuse.
SCRIPT = """
import json, os, signal, sys
import volley

FACTOR = int(sys.argv[1])

def measure(batch):
    mailbox = os.environ["MAILBOX"]
    photos = batch["jpg" if "jpg" in batch else "bytes"]
    names = batch["__key__" if "jpg" in batch else "file"]
    with open(f"{mailbox}/calls", "a") as calls:
        calls.write("".join(f"{name} " for name in names))
    for name, photo in zip(names, photos):
        if photo == b"bad":
            raise ValueError("a bad photo")
        if os.path.exists(order := f"{mailbox}/kill-{name}"):
            os.unlink(order)
            os.kill(os.getppid(), signal.SIGKILL)
            os.kill(os.getpid(), signal.SIGKILL)
    return {"size": [FACTOR * len(photo or b"") for photo in photos], "members": [" ".join(batch)] * len(photos)}

job = volley.map_batches(measure, sys.argv[2], to="output", concurrency=2, secrets=["MAILBOX"], **json.loads(sys.argv[3]))
print(job.progress.total)
"""
# With this shard, a source is too large to be copied at submit.
BALLAST = to_tar({"ballast.jpg": b"1", "ballast.raw": bytes(65 << 20)})
MANY = 21_000


def to_parquet(columns):
    content = io.BytesIO()
    pd.DataFrame(columns).to_parquet(content, compression=None, row_group_size=2, write_statistics=False)
    return content.getvalue()


class Project:
    def __init__(self, bucket, mailbox):
        self.bucket = bucket
        self.mailbox = mailbox
        self.shards = {}
        self.ending = "tar"
        self.rules = {}
        Path("label.py").write_text(SCRIPT)

    def put_shard(self, name, photos, **columns):
        self.shards[name] = photos
        if self.ending == "tar":
            self.bucket.put(name, to_tar({f"{key}.jpg": photo for key, photo in photos.items()}))
        else:
            self.bucket.put(name, to_parquet({"__key__": list(photos), "jpg": list(photos.values()), **columns}))

    def add_shards(self, count, ballast=True):
        if ballast and self.ending == "parquet":
            self.put_shard("~.parquet", {"ballast": b"1"}, raw=[bytes(65 << 20)])
        elif ballast:
            self.shards["~.tar"] = {"ballast": b"1"}
            self.bucket.put("~.tar", BALLAST)
        for _ in range(count):
            number = len(self.bucket.objects) + 100
            self.put_shard(f"{number}.{self.ending}", {f"{number}-{n}": b"x" * (number + n) for n in range(5)})

    def start(self, source="s3://photos/", factor=1, **options):
        (self.mailbox / "calls").write_text("")
        self.bucket.bytes_read.clear()
        command = [sys.executable, "label.py", str(factor), source, json.dumps({"warnings": self.rules} | options)]
        return subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)

    def run(self, *args, status=0, **options):
        script = self.start(*args, **options)
        self.output, self.errors = script.communicate(timeout=200)
        assert status is None or script.returncode == status, self.errors
        wait_until(lambda: not is_anybody_in(Path.cwd()))
        return self.list_calls()

    def list_calls(self):
        return sorted((self.mailbox / "calls").read_text().split())

    def lose_state(self):
        for folder in Path(".volley"), Path.home() / ".cache":
            subprocess.run(["chmod", "-R", "u+w", folder], stderr=subprocess.DEVNULL)
            shutil.rmtree(folder, ignore_errors=True)

    def check_table(self, factor=1):
        table = pd.read_parquet("output")
        wanted = [(key, factor * len(photo)) for photos in self.shards.values() for key, photo in photos.items() if photo != b"bad"]
        assert sorted(zip(table["__key__"], table["size"], strict=True)) == sorted(wanted)


@pytest.fixture
def project(tmp_path_factory, monkeypatch):
    mailbox = tmp_path_factory.mktemp("mailbox")
    monkeypatch.setenv("MAILBOX", str(mailbox))
    with SourceBucket(monkeypatch) as bucket:
        yield Project(bucket, mailbox)


def test_each_shard_is_read_once(project):
    project.add_shards(12)
    project.put_shard("105-empty.tar", {})
    project.bucket.put("106-more.tar", to_tar({"more.jpg": b"12", "more.txt": b"a caption"}))
    project.shards["106-more.tar"] = {"more": b"12"}
    assert len(project.run()) == 62
    assert project.output.split() == ["62"]
    project.check_table()
    assert "late-column" in subprocess.check_output([os.environ["VOLLEY_BINARY"], "show", "1", "--output=json"], text=True)
    assert "txt" in pd.read_parquet("output").set_index("__key__")["members"]["more"]
    read_twice = [key for key, (content, _) in project.bucket.objects.items() if project.bucket.bytes_read[key] > len(content)]
    assert read_twice == ["101.tar"], "only the shard that tells the columns"

    project.lose_state()
    project.add_shards(1, ballast=False)
    assert len(project.run()) == 5
    assert list(project.bucket.bytes_read) == ["115.tar"]
    project.check_table()

    assert len(project.run(factor=2)) == 67
    project.check_table(factor=2)


def test_tasks_read_their_columns_of_parquet_once(project):
    project.ending = "parquet"
    project.add_shards(12)
    for name in "102.parquet", "103.parquet", "104.parquet":  # one of these is read to learn about the column
        project.put_shard(name, project.shards[name], raw=b"")
    unused = random.Random(1).randbytes(1 << 20)
    project.put_shard("105.parquet", {f"large{n}": bytes([n]) * (1 << 20) for n in range(4)}, raw=[unused + bytes([n]) for n in range(4)])
    columns = ["__key__", "jpg"]
    assert len(project.run(columns=columns)) == 60
    project.check_table()
    assert 4 << 20 < project.bucket.bytes_read["105.parquet"] < 4.5 * (1 << 20)

    project.lose_state()
    project.add_shards(1, ballast=False)
    assert len(project.run(columns=columns)) == 5
    assert project.bucket.bytes_read["113.parquet"] and not project.bucket.bytes_read["105.parquet"]
    project.check_table()

    project.bucket.refused = {"101.parquet", "113.parquet"}
    assert project.run(columns=columns) == []
    project.bucket.refused.clear()

    project.put_shard("107.parquet", project.shards["107.parquet"] | {"wrong": b"bad"})
    assert len(set(project.run(factor=2, columns=columns, errors="skip"))) == 66
    assert "__key__='wrong'" in project.errors
    project.check_table(factor=2)


def test_all_batches_of_parquet_have_all_columns_and_partitions(project):
    project.ending = "parquet"
    for day in range(8):
        more = {"note": ["late"]} if day == 6 else {"raw": [bytes(65 << 20)]} if day == 4 else {}
        project.put_shard(f"day={day}/part.parquet", {f"photo{day}": b"x" * day}, **more)
    project.run(keep=["__key__", "day", "note"])
    project.check_table()
    table = pd.read_parquet("output").sort_values("day")
    assert set(table["members"]) == {"__key__ jpg raw note day"}
    assert list(table["day"]) == list(range(8)) and list(table["note"].dropna()) == ["late"]


def test_rule_against_repeated_keys_sees_all_shards(project):
    project.add_shards(8)
    project.put_shard("107.tar", {"103-0": b"again"})
    project.run(status=1, key="__key__", warnings={"key-not-unique": "error"})
    assert "key-not-unique" in project.errors and project.list_calls() == []


def test_local_shards_are_left_to_the_tasks(project):
    project.add_shards(8, ballast=False)
    os.mkdir("shards")
    for name, (content, _) in project.bucket.objects.items():
        Path("shards", name).write_bytes(content)
    member = tarfile.TarInfo("ballast.raw")
    member.size = 1100 << 20
    Path("shards/~.tar").write_bytes(to_tar({"ballast.jpg": b"1"})[:1024] + member.tobuf())
    os.truncate("shards/~.tar", member.size + 2560)
    project.shards["~.tar"] = {"ballast": b"1"}
    for calls, unread in (41, 8), (0, 0):
        assert len(project.run("shards", columns=["__key__", "jpg"])) == calls
        shown = subprocess.check_output([os.environ["VOLLEY_BINARY"], "show", "batches-output", "--output=json"])
        assert json.loads(shown)["spec"]["space"]["map"]["data"]["units"]["unread"] == unread
        project.check_table()


@pytest.mark.parametrize("rules", [{}, {"all": "ignore"}, {"all": "warn"}, {"late-column": "ignore"}])
def test_function_reads_a_member_that_the_first_shard_lacks(project, rules):
    project.rules = rules
    project.add_shards(6)
    Path("label.py").write_text(SCRIPT.replace('" ".join(batch)', 'str(len(batch["raw"]))'))
    project.run()
    project.check_table()


def test_failed_record_is_tried_once_if_no_column_is_late(project):
    project.add_shards(6)
    project.put_shard("101.tar", {"first": b"x"})
    project.bucket.put("101.tar", to_tar({"first.jpg": b"x", "first.raw": b""}))
    project.put_shard("102.tar", {"wrong": b"bad"})
    assert project.run(errors="skip", batch=1).count("wrong") == 1
    assert project.bucket.bytes_read["~.tar"] == len(BALLAST)
    project.check_table()


def list_results(*flags):
    listed = subprocess.check_output([os.environ["VOLLEY_BINARY"], "results", "batches-output", "--output=jsonl", *flags])
    return [json.loads(line) for line in listed.splitlines()]


def test_results_are_in_the_order_of_the_source(project):
    project.add_shards(8)
    for _ in range(2):  # the second run knows the old shards, and finds the new ones later
        project.run(errors="skip")
        keys = [key for name in sorted(project.shards) for key in project.shards[name]]
        assert [(row["index"], row["__key__"]) for row in list_results()] == list(enumerate(keys))
        assert [row["__key__"] for row in list_results("--limit=7")] == keys[:7]
        for name in "0", "101-more", "104-more", "z":
            project.put_shard(f"{name}.tar", {f"{name}-good": b"x", f"{name}-bad": b"bad"})
    assert [keys[row["index"]] for row in list_results("--failed")] == [key for key in keys if key.endswith("bad")]


def test_days_are_added_and_store_their_files(project):
    for day in "monday", "tuesday":
        project.bucket.put(f"{day}/~.tar", BALLAST)
        for n in range(5):
            project.bucket.put(f"{day}/{n}.tar", to_tar({f"{day}{n}.jpg": b"x"}))
    Path("label.py").write_text(SCRIPT.replace('" ".join(batch)', 'b"small"'))
    options = {"add": True, "to_files": {"members": "thumbs/{__key__}.jpg"}}
    for day, rows, calls in ("monday", 6, 6), ("tuesday", 12, 6), ("*", 12, 0):
        assert len(project.run(f"s3://photos/{day}/*.tar", **options)) == calls
        assert len(pd.read_parquet("output")) == rows
    os.unlink("thumbs/monday3.jpg")
    assert project.run("s3://photos/monday/*.tar", **options) == ["monday3"]
    assert len(pd.read_parquet("output")) == 12 and len(os.listdir("thumbs")) == 11


@pytest.mark.parametrize("add", [False, True])
def test_trial_leaves_the_shards_to_the_tasks(project, add):
    project.add_shards(12)
    assert len(project.run(head=7)) == 7
    for name in "105.tar", "108.tar", "110.tar":
        project.put_shard(name, project.shards[name] | {f"bad{name[:3]}": b"bad"})
    assert len(set(project.run(errors="skip", maxFailures="10%", add=add))) == 64 - 7
    assert project.bucket.bytes_read["~.tar"] == len(BALLAST)
    project.check_table()


def test_added_source_finds_a_tried_record_that_has_moved(project):
    project.add_shards(12)
    options = {"columns": ["__key__", "jpg"], "key": "__key__"}
    project.run(head=2, **options)
    project.put_shard("110.tar", project.shards["110.tar"] | {"101-0": project.shards["101.tar"].pop("101-0")})
    project.put_shard("101.tar", project.shards["101.tar"])
    assert "101-0" not in project.run(add=True, **options)
    project.check_table()


@pytest.mark.parametrize("ending", ["tar", "parquet"])
def test_one_slot_writes_the_rows_in_the_order_of_the_source(project, ending):
    project.ending = ending
    project.add_shards(64)
    Path("label.py").write_text(SCRIPT.replace("concurrency=2", "concurrency=1"))
    project.run()
    assert list(pd.read_parquet("output")["__key__"]) == [key for name in sorted(project.shards) for key in project.shards[name]]


def test_rerun_makes_a_deleted_table_again(project):
    project.add_shards(6)
    project.run()
    project.run()
    shutil.rmtree("output")
    subprocess.run([os.environ["VOLLEY_BINARY"], "rerun", "batches-output", "--all"], check=True)
    subprocess.run([os.environ["VOLLEY_BINARY"], "wait", "batches-output"], check=True)
    project.check_table()
    assert project.run() == []


def test_exact_and_unit_plans_share_rows(project):
    project.add_shards(6, ballast=False)
    assert len(project.run()) == 30
    project.add_shards(6)
    assert len(project.run()) == 31
    project.lose_state()
    del project.shards["~.tar"], project.bucket.objects["~.tar"]
    assert project.run() == []
    project.check_table()


def test_damaged_shards_fail_alone(project):
    project.add_shards(10)
    whole = dict(project.bucket.objects)
    project.bucket.put("103.tar", whole["103.tar"][0][:1700])
    project.bucket.refused.add("107.tar")
    project.run(status=1)
    assert all(text in project.errors for text in ("JobFailed", "103.tar", "107.tar")), project.errors
    assert len(pd.read_parquet("output")) == 41
    assert project.run(errors="skip") == []
    assert "103.tar" in project.errors and "107.tar" in project.errors

    project.bucket.objects.update(whole)
    project.bucket.refused.clear()
    project.bucket.put("104.tar", whole["104.tar"][0][:1700])
    del project.shards["106.tar"], project.bucket.objects["106.tar"]
    assert len(project.run(errors="skip")) == 10
    assert "104.tar" in project.errors
    project.check_table()


def test_damage_has_one_status_wherever_it_is_found(project):
    project.add_shards(6)
    for name in "105.tar", "101.tar":  # by a task, and by the script
        project.bucket.put(name, project.bucket.objects[name][0][:1700])
        with pytest.raises(volley.VolleyError, match=name) as refusal:
            volley.map_batches(lambda batch: {"size": list(map(len, batch["jpg"]))}, "s3://photos/", to=f"{name}-sizes", concurrency=1)
        assert refusal.value.status == 1


@pytest.mark.parametrize("action", ["ignore", "error"])
def test_rule_for_all_warnings_accepts_no_damage(project, action):
    project.add_shards(6)
    project.rules = {"all": action}
    project.bucket.put("105.tar", project.bucket.objects["105.tar"][0][:1700])
    project.run(status=1, errors="skip", columns=["__key__", "jpg"])
    assert "105.tar" in project.errors
    assert subprocess.run([os.environ["VOLLEY_BINARY"], "wait", "batches-output"], capture_output=True).returncode == 1


@pytest.mark.parametrize("errors", ["raise", "skip"])
def test_shard_that_goes_during_the_job_is_no_damage(project, errors):
    project.add_shards(6)

    class Vanishing(dict):
        def __contains__(self, key):  # which a listing does not ask
            return key != "106.tar" and super().__contains__(key)

    project.bucket.objects = Vanishing(project.bucket.objects)
    project.run(status=1 if errors == "raise" else 0, errors=errors)
    assert "106.tar" in project.errors and "[shard-missed]" in project.errors
    assert ("JobFailed" in project.errors) == (errors == "raise")
    del project.shards["106.tar"]
    project.check_table()


def test_dry_run_knows_the_records_that_have_failed(project):
    project.add_shards(6)
    Path("label.py").write_text(SCRIPT.replace("job.progress.total", "*[getattr(job, name, '') for name in ('new', 'failed', 'changed')]"))
    project.run(errors="skip")
    project.put_shard("104.tar", {"wrong": b"bad"})
    project.run(errors="skip", dry_run=True)
    assert project.output.split() == ["1", "0", "0"]
    for _ in range(2):
        project.run(errors="skip")
        project.run(errors="skip", dry_run=True)
        assert project.output.split() == ["0", "1", "0"]
    project.run(factor=2, errors="skip", dry_run=True)
    assert project.output.split() == ["0", "0", "27"]


def test_all_damaged_shards_are_named(project):
    project.add_shards(6)
    names = [f"{n}-cut.tar" for n in range(200, 240)]
    for name in names:
        project.bucket.put(name, to_tar({"a.jpg": bytes(2000)})[:1700])
    project.run(errors="skip")
    assert [name for name in names if name not in project.errors] == []
    project.check_table()


@pytest.mark.parametrize("seed", [1, *(pytest.param(seed, marks=pytest.mark.long) for seed in range(2, 12))])
@pytest.mark.parametrize("ending", ["tar", "parquet"])
def test_history_of_shards(project, seed, ending):
    """Without `__url__` a record may move to any shard."""
    project.ending = ending
    chance = random.Random(seed)
    options = {"errors": "skip", "batch": 2} | ({"columns": ["__key__", "jpg"]} if seed % 2 or ending == "parquet" else {})
    project.add_shards(8)
    done = set()
    made = 0
    for step in range(5):
        edits = ["change", "repack", "delete", "add", "spoil", "lose", "kill"]
        for edit in chance.sample(edits, 3) if step else ["kill"]:
            name, other = chance.sample(sorted(set(project.shards) - {f"~.{ending}"}), 2)
            photos = project.shards[name]
            made += 1
            if edit in ("change", "spoil"):
                project.put_shard(name, photos | {chance.choice([*photos, f"new{made}"]): b"bad" if edit == "spoil" else b"y" * made})
            elif edit == "repack":
                samples = list((photos | project.shards.pop(other)).items())
                del project.bucket.objects[other]
                project.put_shard(name, dict(samples[::2]))
                project.put_shard(f"repacked{made}.{ending}", dict(samples[1::2]))
            elif edit == "delete":
                del project.shards[name], project.bucket.objects[name]
            elif edit == "add":
                for n in range(5):
                    project.put_shard(f"added{made}-{n}.{ending}", {f"added{made}-{n}": b"z"})
            elif edit == "lose":
                project.lose_state()
            else:
                project.put_shard(f"fatal{made}.{ending}", {f"fatal{made}": b"z"})
                (project.mailbox / f"kill-fatal{made}").touch()
                project.run(status=None, **options)
                assert not list(Path().glob("output/*.parquet")) or pd.read_parquet("output")["__key__"].is_unique
        calls = project.run(**options)
        project.check_table()
        records = {("columns" in options or name, *sample) for name, photos in project.shards.items() for sample in photos.items()}
        assert not {key for _, key, _ in records & done} & set(calls), "valid rows were computed again"
        done = {record for record in records if record[2] != b"bad"}


def put_objects(bucket):
    names = [f"{n * 7919 % 400:03}/{n:05}.jpg" for n in range(MANY)]
    for name in names:
        bucket.put(name, b"x" * (len(bucket.objects) % 7))
    bucket.put("007/Thumbs.db", b"litter")
    return sorted(names)


def test_work_begins_during_the_listing_and_survives_a_kill(project):
    """The function reads no content, which would only take time."""
    names = put_objects(project.bucket)
    names += [f"z/{n:05}.jpg" for n in range(MANY)]
    for name in names[MANY:]:
        project.bucket.put(name, b"")
    Path("label.py").write_text(SCRIPT.replace('photos = batch["jpg" if "jpg" in batch else "bytes"]', 'photos = batch["file"]'))
    may_end = threading.Event()

    def hold_last_page(key):
        if key > "z/19":
            may_end.wait(150)

    project.bucket.before_listing = hold_last_page
    script = project.start("s3://photos/", columns=["file"])
    wait_until(lambda: list(Path().glob("output/*.parquet")))
    script.send_signal(signal.SIGKILL)
    script.communicate()
    wait_until(lambda: not is_anybody_in(Path.cwd()))
    may_end.set()
    at_kill = set(pd.read_parquet("output")["file"])
    computed = set(project.list_calls())

    project.bucket.before_listing = lambda key: key > "z/19" and 400
    assert not project.run("s3://photos/", status=1, columns=["file"])
    assert "the listing broke" in project.errors
    kept = set(pd.read_parquet("output")["file"])
    assert at_kill <= kept <= computed  # the parts of tasks that ended just before the kill may have arrived since

    project.bucket.before_listing = lambda key: None
    project.bucket.put(names[0], b"changed")
    del project.bucket.objects[names.pop(1)]
    again = {f"s3://photos/{name}" for name in names[1:]} & kept
    assert not again & set(project.run("s3://photos/", columns=["file"]))
    assert sorted(pd.read_parquet("output")["file"]) == [f"s3://photos/{name}" for name in names]


class HeldListing:
    """Holds the pages from a key on, while the context lasts."""

    def __init__(self, bucket, first_key):
        self.is_reached = threading.Event()
        self._may_end = threading.Event()
        self._first_key = first_key
        bucket.before_listing = self._hold_page

    def _hold_page(self, key):
        if key >= self._first_key:
            self.is_reached.set()
            self._may_end.wait(150)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self._may_end.set()


def put_days(project):
    """So many objects that a second run begins before the last day is listed."""
    for n in range(6 * MANY):
        project.bucket.put(f"{n // 1000:03}/{n:06}.jpg", b"x")
    Path("label.py").write_text(SCRIPT.replace('photos = batch["jpg" if "jpg" in batch else "bytes"]', 'photos = batch["file"]'))


def count_done_records():
    """Count those that the newest job has computed and reported."""
    shown = json.loads(subprocess.check_output([os.environ["VOLLEY_BINARY"], "show", "batches-output", "--output=json"]))
    return int(shown.get("job", shown)["records"].get("done", 0))


def read_names():
    return [url.removeprefix("s3://photos/") for url in sorted(pd.read_parquet("output")["file"])]


def test_later_runs_work_during_the_listing_and_drop_rows_after_it(project):
    put_days(project)
    bucket = project.bucket
    project.run(columns=["file"])
    before = read_names()
    bucket.put("003/003000.jpg", b"changed")
    bucket.put("112/112500.jpg", b"changed")
    bucket.put("113/new.jpg", b"")
    del bucket.objects["004/004000.jpg"], bucket.objects["114/114000.jpg"]
    with HeldListing(bucket, "124"):
        script = project.start(columns=["file"])
        wait_until(lambda: len(project.list_calls()) == 3)
        wait_until(lambda: count_done_records() == 3)
        script.send_signal(signal.SIGINT)
        script.communicate()
    wait_until(lambda: not is_anybody_in(Path.cwd()))
    assert read_names() == before
    assert b"run its script again" in subprocess.check_output([os.environ["VOLLEY_BINARY"], "why", "batches-output"])

    project.lose_state()
    bucket.put("125/late.jpg", b"")
    assert project.run(columns=["file"]) == ["s3://photos/125/late.jpg"] and not bucket.bytes_read
    assert "4 rows of the table will be dropped" in project.errors
    assert read_names() == sorted(bucket.objects) and project.output.split() == [str(len(bucket.objects))]


@pytest.mark.long
def test_rows_that_were_held_back_are_not_doubled_by_an_added_source(project):
    put_days(project)
    project.run(columns=["file"])
    with HeldListing(project.bucket, "124"):
        script = project.start(factor=2, columns=["file"])
        wait_until(project.list_calls)
        wait_until(count_done_records)
        script.send_signal(signal.SIGINT)
        script.communicate()
    wait_until(lambda: not is_anybody_in(Path.cwd()))
    project.bucket.put("more/1.jpg", b"")
    project.run("s3://photos/more/", columns=["file"], add=True)
    assert read_names() == sorted(project.bucket.objects)

    assert list(Path().glob("output/_volley/staged/*")), "the work of the stopped job is gone"

    del project.bucket.objects["120/120000.jpg"]
    assert project.run(columns=["file"], add=True) == []
    assert len(read_names()) == len(project.bucket.objects) + 1


@pytest.mark.long
def test_late_refusal_leaves_the_table_as_it_was(project):
    put_days(project)
    project.run(columns=["file"])
    before = read_names()
    project.bucket.objects = {f"x{name}": content for name, content in project.bucket.objects.items()}
    project.run(status=1, columns=["file"])
    assert "other-rows-dropped" in project.errors and read_names() == before


@pytest.mark.parametrize("seed", [1, *(pytest.param(seed, marks=pytest.mark.long) for seed in range(2, 8))])
def test_history_of_listings(project, seed):
    """After a trial, each run is killed at some page of its listing, and the next one goes on."""
    chance = random.Random(seed)
    bucket = project.bucket
    put_days(project)
    kept = set(project.run(columns=["file"], head=5))
    for step in range(2):
        with HeldListing(bucket, f"{chance.randrange(60 if step else 118, 125):03}") as listing:
            script = project.start(columns=["file"])
            assert listing.is_reached.wait(150)
            if step == 0:
                wait_until(project.list_calls)
            script.send_signal(chance.choice([signal.SIGKILL, signal.SIGINT]))
            script.communicate()
        wait_until(lambda: not is_anybody_in(Path.cwd()))
        rows = pd.read_parquet("output")["file"]
        assert rows.is_unique and kept <= set(rows) and not kept & set(project.list_calls())
        del bucket.objects[chance.choice(sorted(bucket.objects))]
        bucket.put(f"{chance.randrange(126):03}/new{step}.jpg", b"")

    assert not kept & set(project.run(columns=["file"]))
    assert read_names() == sorted(bucket.objects)


@pytest.mark.long
def test_second_script_joins_during_the_listing(project):
    names = put_objects(project.bucket)
    first = project.start("s3://photos/")
    wait_until(project.list_calls)
    second = subprocess.run(first.args, capture_output=True, text=True, check=True)
    assert second.stdout.split() == first.communicate()[0].split() == [str(MANY)]
    assert len(project.list_calls()) == len(names) == len(pd.read_parquet("output"))


@pytest.mark.long
def test_loose_objects_to_the_end(project):
    names = put_objects(project.bucket)
    project.bucket.put(names[-1], b"bad")
    assert set(project.run("s3://photos/**/*.jpg", errors="skip")) == {f"s3://photos/{name}" for name in names}
    assert names[-1] in project.errors and project.output.split() == [str(MANY)]
    assert [(row["index"], row["file"].removeprefix("s3://photos/")) for row in list_results()] == list(enumerate(names))
    project.lose_state()
    project.bucket.put(names[-1], b"mended")
    assert project.run("s3://photos/**/*.jpg") == [f"s3://photos/{names[-1]}"]
    assert len(pd.read_parquet("output")) == MANY


def count_bytes(batch):
    return {"size": [len(str(value)) for value in next(iter(batch.values()))]}


@pytest.mark.parametrize("kind", ["files", "csv", "parquet", "tar"])
def test_head_tries_the_first_records_and_drops_no_rows(kind):
    os.mkdir("data")
    for n in range(3):
        frame = pd.DataFrame({"id": [f"{n}-{row}" for row in range(3)], "score": [n or 1, 2, 2.5 if n == 2 else 3]})
        if kind == "files":
            for name in frame["id"]:
                Path(f"data/{name}.jpg").write_text(name)
        elif kind == "tar":
            Path(f"data/{n}.tar").write_bytes(to_tar({f"{name}.jpg": b"x" for name in frame["id"]}))
        elif kind == "csv":
            frame.to_csv(f"data/{n}.csv", index=False)
        else:
            frame.astype({"score": float}).to_parquet(f"data/{n}.parquet")
    column = {"files": "stem", "tar": "__key__"}.get(kind, "id")
    volley.map_batches(count_bytes, "data", to="output", head=4, concurrency=1)
    assert sorted(pd.read_parquet("output")[column]) == ["0-0", "0-1", "0-2", "1-0"]
    assert volley.map_batches(count_bytes, "data", to="output", concurrency=1).progress.reused == 4
    assert volley.map_batches(count_bytes, "data", to="output", head=2, concurrency=1).progress.total == 2
    assert len(pd.read_parquet("output")) == 9


def describe_batch(batch):
    return {"seen": [" ".join(f"{name}:{column.dtype.kind}" for name, column in batch.items())] * len(batch["id"])}


@pytest.mark.parametrize("source", ["data", "s3://photos/"])
def test_head_sees_the_columns_of_the_whole_source(project, source):
    for shop, more in ("1", {}), ("2", {}), ("other", {"author": ["x"], "raw": [bytes(65 << 20 if ":" in source else 1)]}):
        content = to_parquet({"id": [shop], **more})
        project.bucket.put(f"shop={shop}/part.parquet", content)
        os.makedirs(f"data/shop={shop}")
        Path(f"data/shop={shop}/part.parquet").write_bytes(content)
    options = {"to": "output", "columns": ["id", "author", "shop"], "concurrency": 1}
    volley.map_batches(describe_batch, source, head=1, **options)
    assert volley.map_batches(describe_batch, source, **options).progress.reused == 1
    assert pd.read_parquet("output")["seen"].nunique() == 1


def test_head_leaves_a_table_to_its_running_job(project):
    project.add_shards(2, ballast=False)
    hold = project.mailbox / "hold"
    hold.touch()
    waiting = '    while os.path.exists(f"{mailbox}/hold"):\n        __import__("time").sleep(0.2)\n    for name, photo'
    Path("label.py").write_text(SCRIPT.replace("    for name, photo", waiting))
    full = project.start()
    wait_until(project.list_calls)
    trial = subprocess.run([*full.args[:-1], '{"head": 2}'], capture_output=True, text=True)
    hold.unlink()
    assert "job 1 is still writing this table" in trial.stderr
    assert full.communicate()[0].split() == ["10"]
    project.check_table()


def test_head_keeps_the_rows_of_equal_records():
    Path("votes.csv").write_text("text\nyes\nno\nyes\nmaybe\nyes\nno\n")
    for options in {}, {"head": 3}, {"head": 3, "reuse": {"version": "2"}}:
        volley.map_batches(count_bytes, "votes.csv", to="output", concurrency=1, **options)
        assert sorted(pd.read_parquet("output")["text"]) == ["maybe", "no", "no", "yes", "yes", "yes"]


def test_damaged_files_of_a_small_source():
    os.mkdir("data")
    for n in range(4):
        pd.DataFrame({"id": [n]}).to_parquet(f"data/{n}.parquet")
    volley.map_batches(count_bytes, "data/[0-2].parquet", to="output", concurrency=1)
    for n in 1, 2:
        os.truncate(f"data/{n}.parquet", 100)
    with pytest.raises(volley.VolleyError, match=r"(?s)1\.parquet.*2\.parquet"):
        volley.map_batches(count_bytes, "data/*.parquet", to="output", concurrency=1)
    assert len(pd.read_parquet("output")) == 3
    with pytest.raises(volley.VolleyError, match=r"(?s)1\.parquet.*2\.parquet") as refusal:
        volley.map_batches(count_bytes, "data/*.parquet", to="output", errors="skip", warnings="warn", concurrency=1)
    assert refusal.value.status == 1 and 'warnings={"damaged-file": "warn"}' in str(refusal.value)
    assert len(pd.read_parquet("output")) == 3
    job = volley.map_batches(count_bytes, "data/*.parquet", to="output", errors="skip", concurrency=1)
    assert "damaged-file" in [warning.kind for warning in job.warnings]
    assert sorted(pd.read_parquet("output")["id"]) == [0, 1, 2, 3]
