// SPDX-License-Identifier: Apache-2.0

package guides

import (
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/testing/buildtest"
	"github.com/volley-batch/volley/internal/testing/guidetest"
	"github.com/volley-batch/volley/internal/testing/hoststest"
	"github.com/volley-batch/volley/internal/testing/waittest"
)

const onBothHosts = " --on 'ssh:gpu1,gpu2 --worker-arg=--notices=none'"

const printWeights = `import os, model, safetensors.torch, torch.distributed.checkpoint as dcp
weights = model.build_model().state_dict()
if os.path.exists("final/model.safetensors"):
    weights = safetensors.torch.load_file("final/model.safetensors")
else:
    dcp.load(weights, checkpoint_id="final")
print(sorted((name, tensor.tolist()) for name, tensor in weights.items()))`

// TestTwoHosts follows docs/guides/distributed-training.md, with the faults of testdata/launcher_faults.py. Each host installs
// PyTorch itself, so the test needs 20 GB of temporary files.
func TestTwoHosts(t *testing.T) {
	python := installTorch(t)
	bin := t.TempDir()
	if err := buildtest.Build(t.Context(), filepath.Join(bin, "volley"), "cmd/volley"); err != nil {
		t.Fatal(err)
	}
	lab := hoststest.New(t)
	gpu1 := lab.AddHost("gpu1")
	gpu2 := lab.AddHost("gpu2")
	installPythonOn(python, gpu1, gpu2)
	wheels := serveWheels(t, python, gpu1, gpu2)
	for _, file := range []string{"examples/launchers/sharded.yaml", "examples/launchers/accelerated.yaml"} {
		job := strings.TrimSuffix(filepath.Base(file), ".yaml")
		t.Run(job, func(t *testing.T) {
			byHand := newWorkspace(t, "launchers", "PATH="+python+":"+os.Getenv("PATH"), "ACCELERATE_USE_CPU=true")
			byHand.run("torchrun --standalone --local_addr=127.0.0.1 --nproc_per_node=2 " + job + ".py")

			w := newWorkspace(t, "launchers", lab.Env...)
			w.env = append(w.env, "PATH="+bin+":"+w.run("printenv PATH"), "PIP_NO_INDEX=1", "PIP_FIND_LINKS="+wheels)
			// The installation alone may take longer than a test waits for a signal.
			w.run("volley run " + job + ".yaml --set name=install --set 'run=python model.py >final'" + onBothHosts)
			trainWithFaults(w, job, hostSignals{gpu1, gpu2})
			// A run that started over would end with the right weights too.
			if got := slices.Compact(strings.Fields(gpu1.Run("cat signals/first-steps"))); !slices.Equal(got, []string{"1", "11", "21"}) {
				t.Errorf("the attempts began with the steps %v, want 1, 11 and 21", got)
			}
			w.run("volley get " + job)
			command := python + "/python -W ignore -c '" + printWeights + "'"
			if got := w.run(command); got != byHand.run(command) {
				t.Errorf("the fetched weights differ from those of a run by hand: %s", got)
			}
		})
	}
}

// serveWheels stands in for the package index, since the hosts have no internet. It returns the address.
func serveWheels(t *testing.T, python string, hosts ...*hoststest.Host) string {
	dir := t.TempDir()
	guidetest.RunOnline(t, filepath.Join(python, "python"), "-m", "pip", "download", "--quiet", "-d", dir, "-r", "../../examples/launchers/requirements.txt")
	server := httptest.NewServer(http.FileServer(http.Dir(dir)))
	t.Cleanup(server.Close)
	for _, host := range hosts {
		host.SharePort(int(netip.MustParseAddrPort(server.Listener.Addr().String()).Port()))
	}
	return server.URL
}

// trainWithFaults kills the host of rank 1 during the save of step 20, and lets that rank hang in step 25.
func trainWithFaults(w *workspace, job string, hosts hostSignals) {
	faults := readFromTree(w.t, "test/guides/testdata/launcher_faults.py")
	w.must(os.WriteFile(filepath.Join(w.project, "faults.py"), []byte(faults), 0o600))
	w.run(`sed -i '$a import faults' model.py`)
	hosts.runOnAll("rm -rf signals; mkdir signals")
	run := w.start("volley run " + job + ".yaml --set checkpoint.every=2s --set silenceTimeout=1m" + onBothHosts)

	hosts.awaitSignal(w.t, "saved")
	waittest.Until(w.t, "the first checkpoint", func() bool { return strings.Contains(w.run("volley show '"+job+"#0' -o json"), `"saved":`) })
	hosts.runOnAll("touch signals/stored")
	hosts.awaitSignal(w.t, "saving").Reboot()

	hosts.awaitSignal(w.t, "hung")
	before, _, _ := strings.Cut(faults, "the stack must name this line")
	line := regexp.MustCompile(`faults\.py\D+` + strconv.Itoa(strings.Count(before, "\n")+1) + `\b`)
	var stacks string
	waittest.Until(w.t, "the stack of the hung rank", func() bool {
		stacks = w.run("volley why --stacks " + job)
		return line.MatchString(stacks)
	})
	w.t.Log(stacks)
	w.must(run.Wait())
}

// hostSignals are hosts with the files by which launcher_faults.py and the test wait for each other.
type hostSignals []*hoststest.Host

func (hosts hostSignals) runOnAll(script string) {
	for _, host := range hosts {
		host.Run(script)
	}
}

// awaitSignal returns the host that has given a signal. It tells the others, since a rank may move to one of them.
func (hosts hostSignals) awaitSignal(t *testing.T, name string) *hoststest.Host {
	var sender int
	waittest.Until(t, "the signal "+name, func() bool {
		sender = slices.IndexFunc(hosts, func(host *hoststest.Host) bool {
			_, err := os.Stat(host.Path(hoststest.Home + "/signals/" + name))
			return err == nil
		})
		return sender >= 0
	})
	hosts.runOnAll("touch signals/" + name)
	return hosts[sender]
}

//test:quick
func TestTwoHostsPageShowsTheJobFile(t *testing.T) {
	page := readFromTree(t, "docs/guides/distributed-training.md")
	if !strings.Contains(page, "```yaml\n"+readFromTree(t, "examples/launchers/sharded.yaml")+"```") {
		t.Error("the page does not show examples/launchers/sharded.yaml")
	}
}
