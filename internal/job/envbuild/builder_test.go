// SPDX-License-Identifier: Apache-2.0

package envbuild

import (
	"os"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/job/pyenv"
	"github.com/volley-batch/volley/internal/testing/wheeltest"
)

func TestBuildThatNeedsAnotherPackageAndGit(t *testing.T) {
	m := newMachines(t)
	m.giveNodeUv()
	for _, pkg := range []string{"setuptools", "wheel", "ext"} {
		name, wheel := wheeltest.Wheel(pkg, "1")
		m.write(m.home, files{"wheels/" + name: wheel})
	}
	m.write(m.project, files{
		"requirements.txt":   "./ext\nScorer==2",
		"ext/pyproject.toml": "[project]\nname = 'ext'\nversion = '1'\n[build-system]\nrequires = []\nbuild-backend = 'setup'\nbackend-path = ['.']\n[tool.setuptools_scm]",
		"ext/setup.py": "import glob, os, shutil, scorer\nassert 'Version: 1.2\\n' in open('PKG-INFO').read()\n" +
			"def build_wheel(to, *_): return os.path.basename(shutil.copy(glob.glob('" + m.home + "/wheels/ext*')[0], to))",
	})
	m.shell(nil, "git init -q; git -c user.name=a -c user.email=a@example.org commit -qm a --allow-empty; git tag v1.2")
	m.wantOutput(m.provide(m.request("run: python3 t.py")), "ext; scorer", "1 2")
}

func TestCondaActivation(t *testing.T) {
	m := newMachines(t)
	m.write(m.project, files{"environment.yml": "dependencies: [proj]\nvariables: {THREADS: 1, OWN: file}"})
	m.write(m.node, files{"conda": "#!/bin/sh\nd=$4/etc/conda/activate.d; mkdir -p $d; echo 'export PROJ_DATA=$CONDA_PREFIX/share OWN=conda' >$d/proj.sh"})
	r := m.request("run: proj\nenvironment: environment.yml\nenv: {OWN: job}")
	r.Env = append(r.Env, "MAMBA_EXE="+m.node+"/conda")
	env := m.provide(r)
	m.wantOutput(env, "echo $PROJ_DATA $OWN", env.Dir+"/share")
	got := files{}
	for _, v := range r.Spec.GetEnv() {
		got[v.GetName()] += v.GetValue()
	}
	if got["OWN"] != "job" || got["THREADS"] != "1" {
		t.Errorf("the job has the variables %v", got)
	}
}

func TestEnvironmentMadeUnderAnotherPath(t *testing.T) {
	m := newMachines(t)
	m.must(os.Symlink(m.project, m.home+"/link"))
	m.shell(nil, "python3 -m venv --without-pip "+m.home+"/link/.venv")
	for job, needsOriginal := range map[string]bool{"run: . .venv/bin/activate; python3 t.py": true, "run: .venv/bin/python t.py": false} {
		loaded, err := m.load(job)
		m.must(err)
		if got := loaded.Spec.GetEnvironment().GetInstalled().GetBasePython(); strings.HasPrefix(got, m.project) != needsOriginal {
			t.Errorf("%s: a copy needs %q", job, got)
		}
	}
}

func TestWithTorchLinks(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ lines, setting, want string }{
		{"numpy==2|torchvision==0.21.0+cu126", "", "--find-links https://download.pytorch.org/whl/cu126/torchvision/|"},
		{"torch==2.6.0|other==1+cpu", "", ""},
		{"torch==2.6.0+cpu", "PIP_INDEX_URL", ""},
		{"torch==2.6.0+cpu", "PIP_NO_INDEX", ""},
		{"--extra-index-url https://index.invalid|torch==2.6.0+cpu", "", ""},
	} {
		if got := strings.Join(withTorchLinks(strings.Split(c.lines, "|"), pyenv.Settings{c.setting: "1"}), "|"); got != c.want+c.lines {
			t.Errorf("%s with %q: got %s", c.lines, c.setting, got)
		}
	}
}
