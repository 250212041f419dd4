// SPDX-License-Identifier: Apache-2.0

package shellscript

import (
	"strings"
	"testing"
)

func TestIsMonitor(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]bool{
		"nvidia-smi -l 1": true, "nvidia-smi --query-gpu=name --loop-ms=500": true, "top -b": true, "tail -n 0 -F log": true,
		"timeout 1h vmstat 1": true, "/env/bin/python3.15 /env/bin/tensorboard --logdir .": true, "python -m tensorboard.main": true,
		"vmstat 1 5": false, "top -bn3": false,
		"nvidia-smi": false, "tail -n 5 log": false, "topology": false, "python watch.py": false, "sleep 5": false, "": false,
	} {
		if got := IsMonitor(strings.Fields(line)); got != want {
			t.Errorf("IsMonitor(%q) = %v", line, got)
		}
	}
}

func TestFindEndless(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]bool{
		"while :; do ps | grep a; sleep 1; done &": true, "f() { while true; do sleep $N; done; }; f &": true,
		"while kill -0 $$; do sleep 1; done &": true, "for ((;;)); do sleep 1; done &": true, "(sleep 1; kill $$) &": true,
		"while :; do ps && grep a b; echo $(./c); sleep 1; done & exit 0": true,
		"(sleep 1; echo a >b) &": false, "for a in 1 2; do train; sleep 1; done &": false, "while :; do sleep 2; done &": false,
		"while :; do try && break; sleep 1; done &": false, "while :; do sleep 1; done": false, ">a &": false,
	} {
		e := FindEndless(t.TempDir(), []string{"sh", "-c", Strict(text)}, true)
		if got := e.Has([]string{"/bin/sleep", "1"}); got != want {
			t.Errorf("%q: got %v", text, got)
		}
	}
}
