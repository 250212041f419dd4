// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/testing/hoststest"
)

// TestResultsBelongToWhatTheHostHad changes a host between runs. Tasks add a line to ~/runs there.
func TestResultsBelongToWhatTheHostHad(t *testing.T) {
	t.Parallel()
	lab := hoststest.New(t)
	host, u := lab.AddHost("gpu1"), newHostsUser(t, "ssh", lab.Env)
	u.addr = ""
	on := "ssh:gpu1" + u.workerFlags
	wantRuns := func(job, flags, want string) {
		t.Helper()
		host.Run(": > runs")
		out := u.mustRun("run", job, "--on", on+flags)
		if got := strings.Join(strings.Fields(host.Run("sort runs")), " "); got != want {
			t.Errorf("%s%s: tasks wrote %q, want %q\n%s", filepath.Base(job), flags, got, want, out)
		}
	}

	wantFailure := func(want string, args ...string) {
		t.Helper()
		out, errs, code := u.run(nil, args...)
		if all := strings.Join(strings.Fields(out+errs), " "); code == 0 || !strings.Contains(all, want) {
			t.Fatalf("%v: exit %d, want a failure and %q:\n%s%s", args, code, want, out, errs)
		}
	}

	job := u.write("setup.yaml", "run: echo $FLAVOUR >> ~/runs\n")
	wantRuns(job, " --setup 'export FLAVOUR=a'", "a")
	wantRuns(job, " --setup 'export FLAVOUR=b'", "b")
	u.wantOutput("the setup `export FLAVOUR=b`", "show", "setup")
	wantRuns(job, " --setup 'export FLAVOUR=a'", "")

	job = u.write("model.yaml", "run: touch model\noutputs: {files: [model], to: models}\n")
	if out := u.mustRun("run", job, "--on", on); strings.Contains(out, "has left the copy") {
		t.Errorf("the summary warns of a copy that the run has made:\n%s", out)
	}

	data := t.TempDir()
	if err := os.WriteFile(data+"/labels", []byte("fresh\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	host.WriteFile(data+"/labels", "stale\n")
	job = u.write("copy.yaml", "command: [grep, -rh, ., "+data+"]\n")
	wantFailure("[node-data-differs]", "run", job, "--on", on)
	u.wantOutput("which differ from the submitter's", "run", job, "--on", on, "--set", "warnings.node-data-differs=warn")
	u.wantOutput("fresh", "run", job, "--logs")

	wantFailure("which differ from the submitter's", "run", "--on", on, "--", "ls", data)
	u.write("train.sh", "echo new\n")
	host.WriteFile(u.dir+"/train.sh", "echo old\n")
	wantFailure("at train.sh, which differ", "run", "--on", on, "--", "sh", u.dir+"/train.sh")

	const site = "site=$(python3 -m site --user-site); mkdir -p $site; cd $site; "
	host.Run(site + "echo 'V = 1' > scorer.py; mkdir scorer-1.dist-info")
	host.Run("mkdir -p work/in; cd work; echo a > in/a; echo x > suffix")
	host.WriteFile(hoststest.Home+"/work/score.py", "import scorer, sys\nprint(open(sys.argv[1]).read(1), scorer.V, open('suffix').read(1), sep='', file=open('../runs', 'a'))\n")
	job = u.write("there.yaml", "workdir: "+hoststest.Home+"/work\nmap: {over: "+hoststest.Home+"/work/in/*}\ncommand: [python3, -B, score.py, '{path}']\n")
	wantRuns(job, "", "a1x")
	u.wantOutput("scorer 1", "show", "there:0")
	host.Run("echo b > work/in/b")
	wantRuns(job, "", "b1x")
	host.Run("echo y > work/suffix")
	wantRuns(job, "", "a1y b1y")
	host.Run(site + "echo 'V = 2' > scorer.py; mv scorer-{1,2}.dist-info")
	wantRuns(job, "", "a2y b2y")
}
