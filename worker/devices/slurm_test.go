// SPDX-License-Identifier: Apache-2.0

package devices

import (
	"log/slog"
	"strconv"
	"strings"
	"testing"

	"github.com/volley-batch/volley/worker/gpu"
)

func TestSlurmJobOffersItsOwnGPUs(t *testing.T) {
	t.Parallel()
	const unset = "unset"
	for name, c := range map[string]struct {
		job, visible    string
		seen, limit     int
		offered, first  string // first: the number that a task on the first offered device gets
		warns, launched bool
	}{
		"outside of Slurm": {visible: "2,3", seen: 4, offered: "0123", first: "0"},
		"launched":         {launched: true, visible: "2,3", seen: 4, offered: "23", first: "2"},
		"launched, unset":  {launched: true, visible: unset, seen: 2, offered: "01", first: "0"},
		"numbers":          {job: "7", visible: "2,3", seen: 4, offered: "23", first: "2"},
		"with --gpus":      {job: "7", visible: "3,1", seen: 4, limit: 1, offered: "1", first: "1"},
		"UUIDs":            {job: "7", visible: "GPU-3x,GPU-1", seen: 4, offered: "13", first: "1"},
		"others hidden":    {job: "7", visible: "0,1", seen: 2, offered: "01", first: "0"},
		"hidden, counted":  {job: "7", visible: "2,3", seen: 2, offered: "01", first: "0"},
		"one is missing":   {job: "7", visible: "2,9", seen: 4, offered: "2", first: "2", warns: true},
		"empty":            {job: "7", seen: 4, limit: 2},
		"NoDevFiles":       {job: "7", visible: "NoDevFiles", seen: 1, warns: true},
		"Slurm is silent":  {job: "7", visible: unset, seen: 2, offered: "01", first: "0", warns: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var list []gpu.Device
			for i := range c.seen {
				list = append(list, gpu.Device{UUID: "GPU-" + strconv.Itoa(i) + "x", PCI: strconv.Itoa(i), Index: i})
			}
			own := mapEnv{"SLURM_JOB_ID": c.job}
			if c.visible != unset {
				own[CUDAVariable] = c.visible
			}
			var log strings.Builder
			m := New(Config{Source: fixedSource{list: list}, Limit: c.limit, Launched: c.launched, LookupEnv: own.Lookup, Logger: slog.New(slog.NewTextHandler(&log, nil))})
			offered := ""
			for _, d := range m.Describe() {
				offered += strings.Trim(d.GetUuid(), "GPU-x")
			}
			if offered != c.offered || strings.Contains(log.String(), "WARN") != c.warns {
				t.Fatalf("offers %q, want %q; log: %s", offered, c.offered, &log)
			}
			env := mapEnv{}
			if offered == "" {
				m.SetEnv(Assignment{}, env)
			} else if err := m.SetNumbers(whole(0), false, env); err != nil {
				t.Fatal(err)
			}
			if got, ok := env[CUDAVariable]; !ok || got != c.first {
				t.Errorf("a task gets %v, want %q", env, c.first)
			}
		})
	}
}
