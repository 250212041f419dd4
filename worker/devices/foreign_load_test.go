// SPDX-License-Identifier: Apache-2.0

package devices

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/gpu"
)

func TestWhatOthersDoOnAGPU(t *testing.T) {
	t.Parallel()
	const (
		training = "processes: [{device: 0, pid: 7, memory: 7GiB, sm: 99%}]"
		notebook = "processes: [{device: 0, pid: 7, memory: 1GiB}]"
		desktop  = "processes: [{device: 0, pid: 7, memory: 1GiB, sm: 60%, graphics: true}]"
		cache    = "timeline: [{device: 0, steps: [{at: 0s, memory: 59GiB}]}]"
	)
	for _, c := range []struct {
		device, others   string
		computes, isOpen bool
	}{
		{"H100", training, true, true},
		{"H100, mig: [7g.80gb]", notebook, true, true},
		{"H100", notebook, false, true},
		{"H100", desktop, false, true},
		{"H100", "timeline: [{device: 0, steps: [{at: 0s, utilization: 90%, memory: 2GiB}]}]", true, true},
		{"H100", "timeline: [{device: 0, steps: [{at: 0s, utilization: 90%}]}]", false, true},
		{"H100, processLoad: false", training, true, true},
		{"H100", cache, false, false},
		{"NVIDIA GH200 480GB", cache, false, true},
		{"NVIDIA GH200 480GB", "processes: [{device: 0, pid: 7, memory: 59GiB}]", false, false},
		{"H100, computeMode: exclusiveProcess", desktop, false, true},
		{"H100, computeMode: exclusiveProcess", notebook, false, false},
		{"H100, computeMode: prohibited", "", false, false},
	} {
		file := filepath.Join(t.TempDir(), "gpus.yaml")
		if err := os.WriteFile(file, fmt.Appendf(nil, "devices: [{memory: 96GiB, name: %s}]\n%s", c.device, c.others), 0o600); err != nil {
			t.Fatal(err)
		}
		log := slog.New(slog.DiscardHandler)
		source, err := gpu.OpenFake(file, "node", log)
		if err != nil {
			t.Fatal(err)
		}
		var s gpu.Sample
		if err := source.Read(&s); err != nil {
			t.Fatal(err)
		}
		m := New(Config{Source: source, Wake: func() {}, Logger: log})
		m.HeedForeignUse(true)
		m.handleSample(&s)
		m.AwaitFirstSample(t.Context())
		if m.OthersCompute(whole(0)) != c.computes {
			t.Errorf("%+v: the task is warned: %t", c, !c.computes)
		}
		use := append(m.ForeignUses(), &volleyv1.ForeignUse{})[0]
		if isOpen := m.Claim(whole(0)); isOpen != c.isOpen || use.GetComputes() != c.computes {
			t.Errorf("%+v: a task may start: %t; told: %v", c, isOpen, use)
		}
	}
}

func TestForeignLoadOverTime(t *testing.T) {
	t.Parallel()
	const (
		colleague = 1
		task      = 2
	)
	var load foreignLoad
	s := gpu.Sample{At: time.Now(), Readings: make([]gpu.Reading, 1)}
	for i, step := range []struct {
		name  string
		after time.Duration
		sm    map[int]uint32
		want  bool
	}{
		{"before the claim", 0, map[int]uint32{colleague: 900}, true},
		{"a pause", time.Second, map[int]uint32{colleague: 0, task: 900}, true},
		{"a long pause", busyHold, map[int]uint32{colleague: 0, task: 900}, false},
		{"it goes on", time.Second, map[int]uint32{colleague: 500, task: 500}, true},
		{"it has ended", time.Second, map[int]uint32{task: 900}, false},
	} {
		s.At = s.At.Add(step.after)
		s.Processes = nil
		for pid, sm := range step.sm {
			s.Processes = append(s.Processes, gpu.Process{PID: pid, SMMilli: sm, HasSM: true})
		}
		load.observe(&s, 0, 1<<30, i > 0)
		if load.computes() != step.want {
			t.Errorf("%s: others compute: %t", step.name, load.computes())
		}
	}
}

func TestProcessesHoldMoreThanTheReading(t *testing.T) {
	t.Parallel()
	f := foreignUse{total: 80 << 30}
	f.observe(&gpu.Sample{At: time.Now(), Readings: make([]gpu.Reading, 1), Processes: []gpu.Process{{PID: 7, Memory: 60 << 30, HasMemory: true}}}, 0, false, "")
	if got := f.told.GetMemoryBytes(); got != 60<<30 {
		t.Errorf("others hold %d bytes, want 60 GiB", got)
	}
}
