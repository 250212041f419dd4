# SPDX-License-Identifier: Apache-2.0
import os
import subprocess
import sys
from pathlib import Path

import pytest

import volley

APP = """
import os, pickle, hydra, omegaconf, helper
omegaconf.OmegaConf.register_new_resolver("twice", lambda x: 2 * x)
helper.TOP = 8
class Net: pass

@hydra.main(config_path="conf", config_name="config", version_base="1.3")
def main(config):
    if config.x < 0:
        os._exit(9)
    open("model.txt", "w").write(config.net.size.name)
    pickle.dumps(hydra.utils.instantiate(config.net.kind))
    open(os.path.dirname(__file__) + "/conf/net/size/small.yaml", "w").write("name: edited")
    return helper.TOP / config.y

main()
"""


def run_app(*overrides):
    os.makedirs("src/conf/net/size")
    Path("src/conf/config.yaml").write_text("defaults: [net/size: small, _self_]\nx: 1\nz: 1\ny: ${twice:${x}}")
    Path("src/conf/net/size/small.yaml").write_text("name: small")
    Path("src/helper.py").write_text("TOP = 1")
    Path("src/app.py").write_text(APP)
    command = [sys.executable, "src/app.py", "-m", "hydra/launcher=volley", "hydra.job.chdir=true", *overrides]
    command += ["hydra.launcher.concurrency=1", "+net.kind._target_=__main__.Net"]
    return subprocess.run(command, capture_output=True, text=True)


@pytest.mark.parametrize("script", [True, False])
def test_multirun(script):
    ended = run_app(
        f"hydra.launcher.script={script}",
        "x=1,2",
        "net/size=small",
        "+list=[1,{a:b}]",
        "+text='a {b}'",
        "+index=inf",
        "+w=${x}",
        "~z",
        "+hydra.launcher.job.name=mine",
    )
    assert (ended.returncode, ended.stderr) == (0, "")
    assert [(row["x"], row["value"]) for row in volley.job("mine").results()] == [(1, 4), (2, 2)]
    (sweep,) = Path("multirun").glob("*/*")
    assert (sweep / "1/model.txt").read_text() == "small"


@pytest.mark.long
@pytest.mark.parametrize(("x", "message"), [(0, "helper.TOP / config.y"), (-1, "task 1:0 has returned nothing")])
def test_failed_run(x, message):
    ended = run_app(f"x={x},1")
    assert ended.returncode == 1
    assert message in ended.stderr
    assert [row["state"] for row in volley.job("app").results()] == ["FAILED", "SUCCEEDED"]


RANKS = """
import dataclasses, enum, os, subprocess, sys, threading, hydra
from hydra.core.config_store import ConfigStore
from hydra.core.hydra_config import HydraConfig
sys.argv = [word for word in sys.argv if word != "--own"]
os.environ["ROOT"], LOCK, SHELL_VALUE = "here", threading.Lock(), os.environ["FROM_SHELL"]
Color = enum.Enum("Color", "RED BLUE")
@dataclasses.dataclass
class Config:
    color: Color = Color.RED
    root: str = "${oc.env:ROOT}"
ConfigStore.instance().store("other", Config)

@hydra.main(version_base="1.3")
def main(config):
    run = HydraConfig.get()
    with LOCK, open(run.runtime.output_dir + "/seen", "a") as file:
        print(config.color is Color.BLUE, config.root, SHELL_VALUE, run.job.num, file=file)
    if "LOCAL_RANK" not in os.environ:
        os.environ["LOCAL_RANK"] = "0"
        subprocess.Popen([sys.executable, *sys.argv, f"hydra.run.dir='{run.run.dir}'"])

if __name__ == "__main__":
    main()
    print("after", file=open("ends", "a"))
"""


@pytest.mark.parametrize("start", [["ranks.py"], pytest.param(["-m", "ranks"], marks=pytest.mark.long)])
def test_run_is_a_script_that_can_start_itself_again(start, monkeypatch):
    monkeypatch.setenv("FROM_SHELL", "given")
    Path("ranks.py").write_text(RANKS)
    command = [sys.executable, *start, "--own", "-cn", "other", "-m", "hydra/launcher=volley", "hydra.sweep.dir=out", "color=BLUE"]
    ended = subprocess.run([*command, "hydra.launcher.script=true"], capture_output=True, text=True)
    assert (ended.returncode, ended.stderr) == (0, "")
    assert Path("out/0/seen").read_text() == "True here given 0\n" * 2
    assert Path("ends").read_text() == "after\n" * 2  # the launch and the second rank


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux tells which variables a script has set")
def test_top_of_script_runs_once_and_sets_variables_for_the_config():
    Path("once.py").write_text("""
import os, hydra
os.mkdir("fresh")
os.environ["ROOT"] = "fresh"
hydra.main(version_base="1.3")(lambda config: os.mkdir(config.root + "/seen"))()
""")
    command = [sys.executable, "once.py", "-m", "hydra/launcher=volley", "+root=${oc.env:ROOT}"]
    ended = subprocess.run(command, capture_output=True, text=True)
    assert (ended.returncode, ended.stderr) == (0, "")
    assert Path("fresh/seen").exists()


def test_variables_reach_the_runs(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SIZE", "huge")
    ended = run_app("net.size.name=${oc.env:SIZE}", "+hydra.launcher.warnings.all=error", "hydra.launcher.edition=2027")
    assert (ended.returncode, ended.stderr) == (0, "")
    assert [path.read_text() for path in Path("multirun").rglob("model.txt")] == ["huge"]
