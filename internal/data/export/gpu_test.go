// SPDX-License-Identifier: Apache-2.0

package export

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/proto"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestGPUColumns: they are there where some task had devices, and nowhere else.
func TestGPUColumns(t *testing.T) {
	t.Parallel()
	list := []*volleyv1.Child{
		{Index: 0, State: volleyv1.JobState_JOB_STATE_SUCCEEDED, Output: `{"gpuMs":"mine"}`, Attempts: []*volleyv1.Attempt{{Attempt: 1, Gpu: &volleyv1.GpuUsage{
			Devices: []string{"GPU-5f2a1b0c-1111", "GPU-00000000-2222"}, PeakMemoryBytes: 3 << 30, UtilizationMilli: 875, SmActiveMilli: 630, GpuMs: 192_000, EnergyMj: 35_000_500,
			TensorMilli: proto.Uint32(0), DramMilli: proto.Uint32(410),
		}}}},
		{Index: 1, State: volleyv1.JobState_JOB_STATE_SUCCEEDED, Attempts: []*volleyv1.Attempt{{Attempt: 1, Gpu: &volleyv1.GpuUsage{}}}},
		{Index: 2, State: volleyv1.JobState_JOB_STATE_PENDING},
		{Index: 3, State: volleyv1.JobState_JOB_STATE_SUCCEEDED, Attempts: []*volleyv1.Attempt{{Attempt: 1, Gpu: &volleyv1.GpuUsage{Unmeasured: true, GpuMs: 9}}}},
		{Index: 4, State: volleyv1.JobState_JOB_STATE_SUCCEEDED, Attempts: []*volleyv1.Attempt{{Attempt: 1, Gpu: &volleyv1.GpuUsage{UtilizationMilli: 500, MemoryBusyMilli: proto.Uint32(250)}}}},
		{Index: 5, State: volleyv1.JobState_JOB_STATE_RUNNING, Attempts: []*volleyv1.Attempt{{Attempt: 1, Gpu: &volleyv1.GpuUsage{Devices: []string{"GPU-5f2a1b0c-1111"}}}}},
		{Index: 6, State: volleyv1.JobState_JOB_STATE_RUNNABLE, Attempts: []*volleyv1.Attempt{{Attempt: 1, DurationUs: 2000, Gpu: &volleyv1.GpuUsage{Devices: []string{"GPU-1"}}}}}, // lost
	}
	want := `index,output.gpuMs,state,exitCode,attempts,durationMs,peakMemory,startedAt,node,reason,reusedFrom,gpus,gpuUtilization,gpuSmActive,gpuTensor,gpuDram,gpuMemoryBusy,gpuPeakMemory,gpuMs,gpuEnergyJ,totalDurationMs
0,mine,SUCCEEDED,,1,0,,,,,,GPU-5f2a1b0c-1111 GPU-00000000-2222,0.875,0.63,0,0.41,,3221225472,192000,35000.5,0
1,,SUCCEEDED,,1,0,,,,,,,0,,,,,0,0,0,0
2,,PENDING,,0,,,,,,,,,,,,,,,,
3,,SUCCEEDED,,1,0,,,,,,,,,,,,,9,0,0
4,,SUCCEEDED,,1,0,,,,,,,0.5,,,,0.25,0,0,0,0
5,,RUNNING,,1,,,,,,,GPU-5f2a1b0c-1111,,,,,,,,,
6,,RUNNABLE,,1,2,,,,,,GPU-1,,,,,,,,,2
`
	if diff := cmp.Diff(want, string(write(t, CSV, list, Options{}))); diff != "" {
		t.Error(diff)
	}
	table := string(write(t, Table, list[:1], Options{}))
	for _, cell := range []string{"gpu busy", "GPU-5f2a1b0c GPU-00000000", "88%", "63%", "0%", "41%", "3 GiB", "3m12s", "35 kJ"} {
		if !strings.Contains(table, cell) {
			t.Errorf("no %q in\n%s", cell, table)
		}
	}
	for _, f := range []Format{JSON, JSONL, YAML, Parquet} {
		write(t, f, list, Options{})
	}
	if got := string(write(t, CSV, list[2:3], Options{})); strings.Contains(got, "gpu") {
		t.Errorf("columns of devices where none had any:\n%s", got)
	}
}
