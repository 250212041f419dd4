// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/testing/hoststest"
	"github.com/volley-batch/volley/internal/testing/waittest"
	"github.com/volley-batch/volley/internal/testing/wheeltest"
)

func TestEnvironmentOnBareHost(t *testing.T) {
	t.Parallel()
	lab := hoststest.New(t)
	host := lab.AddHost("gpu1")
	u := newHostsUser(t, "ssh", lab.Env)
	u.addr, u.vars = "", append(u.vars, "PIP_NO_INDEX=1", "PIP_FIND_LINKS="+u.dir)
	u.write(wheeltest.Wheel("scorer", "2"))
	u.write("requirements.txt", "scorer==2\n")
	u.write("train.py", "import os, scorer; print('scorer', scorer.VERSION, 'VOLLEY_PACKAGE_SETTINGS' in os.environ)")
	run := []string{"run", u.write("job.yaml", "array: 3\nrun: python3 train.py\n"), "--logs", "--on", "ssh:gpu1" + u.workerFlags}
	u.wantOutput("scorer 2 False", run...)

	u.write("requirements.txt", "scorer==9\n")
	out, errs, code := u.run(nil, run...)
	// A line of progress quotes whatever the installer has printed last.
	told := regexp.MustCompile(`: building the environment of .*`).ReplaceAllString(out+errs, "")
	if code != 1 || strings.Count(told, "No matching distribution found for scorer==9") != 1 {
		t.Errorf("want the installer's words once, got exit %d\n%s%s", code, out, errs)
	}

	// The host lacks the interpreter of this environment, and has an older package.
	venv := waittest.Command(t, "sh", "-ec", `mkdir -p own/bin; cp -L /usr/bin/python3 own/bin; ln -s /usr/lib own; own/bin/python3 -m venv --without-pip .venv
		cd .venv/lib/*/site-packages; echo VERSION = 3 >scorer.py`)
	venv.Dir = u.dir
	if out, err := venv.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	host.WriteFile(strings.TrimSpace(host.Run("python3 -m site --user-site"))+"/scorer.py", "VERSION = 1")
	u.write("job.yaml", "run: . .venv/bin/activate && python3 train.py\n")
	u.wantOutput("scorer 3", run...)
	if built, _ := filepath.Glob(host.Path(hoststest.Home + "/.cache/volley/host-cache/envs/*")); len(built) != 2 {
		t.Errorf("the host keeps %q, want the two whole environments", built)
	}

	u.write("job.yaml", "environment: requirements.txt\nrun: python3 train.py\n")
	u.wantOutput("each node builds the environment of requirements.txt", "run", "job.yaml", "--dry-run")
	_, errs, _ = u.run(nil, "submit", "job.yaml", "--on", "ssh:gpu1"+u.workerFlags)
	if !strings.Contains(errs, "scorer==9") && !strings.Contains(errs, "has not started yet") { // the latter on a slow machine
		t.Errorf("the submit is silent about a build that fails:\n%s", errs)
	}
}

// TestEnvironmentInSandbox has a worker that is root. Its conda stands for the code that packages run when they are built.
func TestEnvironmentInSandbox(t *testing.T) {
	t.Parallel()
	host := hoststest.New(t).AddHost("node")
	host.Install(volley)
	host.WriteFile("/usr/local/bin/conda", "#!/bin/sh\numask 077; python3 -m venv --without-pip $4; id -u >$4/builder; ls /var/worker >$4/seen\n")
	host.WriteFile("/var/job/environment.yml", "dependencies: [python]")
	host.WriteFile("/var/job/job.yaml", "environment: environment.yml\n"+
		"run: cd $CONDA_PREFIX && test $(cat builder) != 0 && test ! -w builder && python -c 'print(open(\"seen\").read().split())'")
	out := host.RunAsRoot(`cd /var/job; export HOME=/var/job VOLLEY_ADDR=127.0.0.1:7480 PATH=/usr/local/bin:/usr/bin
		volley coordinator --listen $VOLLEY_ADDR --data /var/coordinator >/var/log1 2>&1 &
		until volley ls >/dev/null 2>&1; do kill -0 $! || exit; sleep 0.2; done
		volley worker --notices none --allow-metadata --data /var/worker >/var/log2 2>&1 &
		volley run job.yaml --logs`)
	if !strings.Contains(out, "['blobs']") {
		t.Errorf("of the worker's folder, the build should see only the way to its own:\n%s", out)
	}
}
