// SPDX-License-Identifier: Apache-2.0

package metrichistory

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func describe(h *History) string {
	var parts []string
	for _, s := range h.Series() {
		parts = append(parts, fmt.Sprint(s.Name, s.Steps, s.Values))
	}
	return strings.Join(parts, " ")
}

func TestThinning(t *testing.T) {
	t.Parallel()
	for name, next := range map[string]func(uint64) uint64{
		"even":        func(s uint64) uint64 { return s + 1 },
		"exponential": func(s uint64) uint64 { return s + 1 + s/500 },
	} {
		var h History
		var last uint64
		for n, step := 0, uint64(0); n < 100_000 && step < MaxStep; n, step = n+1, next(step) {
			if err := h.Add("loss", step, float64(step)); err != nil {
				t.Fatal(err)
			}
			last = step
		}
		s := h.Series()[0]
		if n := len(s.Steps); n > MaxValues || n < MaxValues/3 || s.Steps[31] != 31 || LastStep(s) != last {
			t.Errorf("%s: %d steps: %v", name, n, s.Steps)
		}
		for i, step := range s.Steps[1:] {
			if s.Values[i+1] != float64(step) || step-s.Steps[i] > 1+step/8 {
				t.Fatalf("%s: step %d follows %d, with value %v", name, step, s.Steps[i], s.Values[i+1])
			}
		}
		if few := Sample(s, 5); len(few.Steps) != 5 || few.Steps[0] != 0 || LastStep(few) != last {
			t.Errorf("%s: sample %v", name, few)
		}
	}
}

// Whenever changes are taken, their concatenation is the history.
func TestChangesAddUp(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		var sender, receiver History
		var sent []byte
		for i, step := range rapid.SliceOf(rapid.SampledFrom([]uint64{0, 1, 2, 5, 9, NoStep})).Draw(t, "steps") {
			_ = sender.Add(rapid.SampledFrom([]string{"a", "b"}).Draw(t, "name"), step, float64(i))
			sender.TakeChanges(Leader, false)
			if rapid.Bool().Draw(t, "take") {
				sent = append(sent, Encode(sender.TakeChanges(Journal, false))...)
			}
		}
		if err := receiver.Merge(append(sent, Encode(sender.TakeChanges(Journal, false))...)); err != nil || describe(&receiver) != describe(&sender) {
			t.Fatalf("got %s, %v; want %s", describe(&receiver), err, describe(&sender))
		}
	})
}

func TestMainMetricAlwaysHasRoom(t *testing.T) {
	t.Parallel()
	h := History{Main: "metrics.loss"}
	for i := range MaxMetrics + 1 {
		if err := h.Add(fmt.Sprint("class", i), 1, 0); (err != nil) != (i == MaxMetrics) {
			t.Errorf("metric %d: %v", i, err)
		}
	}
	if err := h.Add("loss", 1, 0); err != nil || h.Series()[0].Name != "loss" {
		t.Errorf("%v: %s", err, describe(&h))
	}
}

func TestScanner(t *testing.T) {
	t.Parallel()
	const plain, stepped = `loss=(\S+)`, `(?P<step>\S+) loss=(\S+)(?: acc=(?P<acc>\S+))?`
	for _, tt := range []struct{ pattern, log, want, problem string }{
		{plain, "loss=1\r\nloss=1\r\nloss=-2.5e-1", "loss[1 2 3] [1 1 -0.25]", ""},
		{plain, "\r[loss=3]\r[loss=3]\r[loss=.5,acc=1]\n", "loss[1 2] [3 0.5]", ""},
		{plain, "loss=\x1b[1;32m0.5\x1b[0m.\n", "loss[1] [0.5]", ""},
		{plain, "loss=nan\nloss=-inf,\nloss=-nan\nloss=1e999\n", "loss[1 2 3 4] [NaN NaN NaN NaN]", ""},
		{plain, "loss=0,25\nloss=1.5k\nloss=1/3\nloss=infonce\nloss=1.2.3\nloss=1_000\n", "", ""},
		{plain, "loss=1 " + strings.Repeat("x", maxLine) + "\nloss=2\n", "loss[1] [2]", ""},
		{plain, "loss=tensor(0.5,\b\b\bloss=np.float64(0.2)", "loss[1 2] [0.5 0.2]", ""},
		{`Epoch (?P<step>\d+)|loss=(\S+)|acc=(?P<acc>\S+)`, "Epoch 10\nacc=1 loss=2 loss=7\nEpoch 20\nloss=3\n", "loss[10 20] [2 3] acc[10] [1]", ""},
		{`loss=([0-9.]+)`, "loss=0.5\nloss=NaN\nloss=1.2e+30\nloss=3e-05\nloss=-inf\nloss=infonce nan\n", "loss[1 2 3 4 5] [0.5 NaN 1.2e+30 3e-05 NaN]", ""},
		{`(?i)^Epoch (?P<step>\d+)|loss.*?(\d\.\d+)$`, "epoch 1 loss from inf to 0.5\nepoch 2 loss nan\n", "loss[1 2] [0.5 NaN]", ""},
		{stepped, "0 loss=3\n5 loss=2\n5 loss=1 acc=90%\n", "loss[0 5] [3 1] acc[5] [90]", ""},
		{stepped, "1 loss=3\n2 loss=2\n1 loss=1\n", "loss[1] [1]", "went back"},
		{stepped, "0.5 loss=3\n1.0 loss=2\n1.5 loss=1\n", "loss[1 2 3] [3 2 1]", ""},
		{stepped, "x loss=2\n-1 loss=1\n", "", "whole number"},
	} {
		p, err := CompilePattern(&volleyv1.Metric{Name: "loss", Pattern: tt.pattern})
		if err != nil {
			t.Fatal(err)
		}
		for _, size := range []int{1, len(tt.log)} {
			s := Scanner{Pattern: p, History: &History{}}
			for part := range slices.Chunk([]byte(tt.log), size) {
				_, _ = s.Write(part)
			}
			s.EndLine()
			if got := describe(s.History); got != tt.want || (s.Problem == nil) != (tt.problem == "") || !strings.Contains(fmt.Sprint(s.Problem), tt.problem) {
				t.Errorf("%.60q in parts of %d: %s, %v; want %s, %s", tt.log, size, got, s.Problem, tt.want, tt.problem)
			}
		}
	}
	for _, bad := range []string{`(`, `loss`, `(\d+) (\S+)`, `(?P<step>\d+)`} {
		if _, err := CompilePattern(&volleyv1.Metric{Name: "loss", Pattern: bad}); err == nil {
			t.Errorf("%s is accepted", bad)
		}
	}
}

func FuzzMerge(f *testing.F) {
	f.Add(Encode([]*volleyv1.MetricSeries{{Name: "a", Steps: []uint64{7, NoStep, 3}, Values: []float64{1, 2, 3}}, {Name: "b"}, {Steps: []uint64{1}}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		var h History
		_ = h.Merge(b)
		for _, s := range h.Series() {
			if len(s.Steps) == 0 || len(s.Steps) != len(s.Values) || !slices.IsSorted(s.Steps) {
				t.Fatal(s)
			}
		}
	})
}
