// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// TestResumeTorch is TestLongDigits for a training in PyTorch.
func TestResumeTorch(t *testing.T) {
	t.Parallel()
	needPython(t, "torch", "python3-torch")
	const file = "examples/resume/train.yaml"
	e := newExample(t, "resume", "")
	epochs := sized("20", "40")
	e.replace(file, "train.py]\ncheckpoint", `train.py, --epochs, "`+epochs+`"]`+"\ncheckpoint")
	// The epochs take a second together, so on a busy machine the training could end before its machine goes.
	e.replace("train.py", "    rate.step()\n", `    rate.step()
    if epoch == a.epochs and os.environ.get("VOLLEY_ATTEMPT") == "1":
        import signal
        signal.pause()
`)
	e.moved(file, "resume", 2)
	log := e.volley(0, "logs", "resume")
	if !strings.HasPrefix(log, "begins at epoch ") || strings.HasPrefix(log, "begins at epoch 0\n") {
		t.Errorf("the last attempt began anew:\n%.300s", log)
	}
	alone := exec.CommandContext(t.Context(), "/usr/bin/python3", filepath.Join(e.dir, "train.py"), "--epochs", epochs)
	alone.Dir = t.TempDir()
	out, err := alone.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	_, got, _ := strings.Cut(log, "\nweights ")
	_, want, ended := strings.Cut(string(out), "\nweights ")
	if got != want || !ended {
		t.Errorf("weights %q; of a training that was not interrupted they are %q", got, want)
	}
}
