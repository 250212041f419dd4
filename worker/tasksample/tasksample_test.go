// SPDX-License-Identifier: Apache-2.0

package tasksample

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/proto"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/gpu"
	"github.com/volley-batch/volley/worker/proctree"
	"github.com/volley-batch/volley/worker/saver"
)

// TestMeasure: a task is its process and all below it, also those whose parent has
// ended; the processes of others are nobody's.
func TestMeasure(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	mib := int64(1<<20) / int64(os.Getpagesize())
	write := func(pid, parent, session int, ticks, rss int64) {
		t.Helper()
		if err := os.MkdirAll(filepath.Join(dir, fmt.Sprint(pid)), 0o700); err != nil {
			t.Fatal(err)
		}
		// The name may hold anything.
		text := fmt.Sprintf("%d (a) b (c) S %d %d %d 0 -1 4194304 1 2 3 4 %d 1 2 3 20 0 1 0 1000 123456789 %d 18446744073709551615 1 1\n",
			pid, parent, session, session, ticks-6, rss*mib)
		if err := os.WriteFile(filepath.Join(dir, fmt.Sprint(pid), "stat"), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write(1, 0, 1, 1_000_000, 100)
	write(100, 1, 100, 100, 10)
	write(101, 100, 100, 50, 5)
	write(102, 101, 102, 20, 2) // has a session of its own
	write(103, 1, 100, 30, 1)   // its parent has ended
	write(200, 1, 200, 400, 40)
	write(300, 1, 300, 700, 70)  // of no task
	write(400, 401, 400, 10, 10) // a circle
	write(401, 400, 400, 10, 10)
	for _, other := range []string{"self", "200x"} {
		if err := os.MkdirAll(filepath.Join(dir, other), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	one, two, gone := Task{Key: gpu.Key{Lease: 1}, PID: 100}, Task{Key: gpu.Key{Lease: 2, Index: 7}, PID: 200}, Task{Key: gpu.Key{Lease: 3}, PID: 999}
	k := Sampler{table: proctree.Table{Dir: dir}}
	at := time.Now()
	if now := k.measure([]Task{one, two, gone}, at); len(now) != 0 {
		t.Errorf("at first sight: %+v", now)
	}
	write(101, 100, 100, 250, 6)
	write(200, 1, 200, 450, 41)
	at = at.Add(2 * time.Second)
	want := []sample{{one.Key, figures{cpuMilli: 1001, memoryMiB: 20}}, {two.Key, figures{cpuMilli: 251, memoryMiB: 42}}}
	if d := cmp.Diff(want, k.measure([]Task{one, two, gone}, at), cmp.AllowUnexported(sample{}, figures{})); d != "" {
		t.Errorf("(-want +got)\n%s", d)
	}
	// A child that went without a word took its time along: that is no time less.
	if err := os.RemoveAll(filepath.Join(dir, "101")); err != nil {
		t.Fatal(err)
	}
	if now := k.measure([]Task{one}, at.Add(time.Second)); len(now) != 1 || now[0].cpuMilli != 1 {
		t.Errorf("with one process less: %+v", now)
	}
	// The same number again is another task.
	other := Task{Key: gpu.Key{Lease: 9}, PID: 100}
	if now := k.measure([]Task{other}, at.Add(2*time.Second)); len(now) != 0 {
		t.Errorf("another task of the same pid: %+v", now)
	}
	// A task without a process is reported only while it waits for its store.
	const full = volleyv1.StoreTrouble_STORE_TROUBLE_FULL
	waiting := []Task{{Key: one.Key, Saving: &saver.Status{}}, {Key: two.Key, Saving: &saver.Status{Trouble: full}}}
	if now := k.measure(waiting, at.Add(3*time.Second)); len(now) != 1 || now[0].key != two.Key || now[0].storeTrouble != full {
		t.Errorf("before the start: %+v", now)
	}
	none := Sampler{table: proctree.Table{Dir: filepath.Join(dir, "absent")}}
	none.measure([]Task{one}, at)
	if now := none.measure([]Task{one}, at.Add(time.Second)); len(now) != 0 {
		t.Errorf("without /proc: %+v", now)
	}
}

// TestDiff: only what has changed is said, so much at a time, and all in turn.
func TestDiff(t *testing.T) {
	t.Parallel()
	at := time.Now()
	var d Diff
	row := func(lease, cpu, mib, milli, gib uint64) sample {
		return sample{gpu.Key{Lease: lease}, figures{cpuMilli: cpu, memoryMiB: mib, gpuMilli: milli, gpuMiB: gib}}
	}
	next := func(now ...sample) *volleyv1.TaskSamples {
		at = at.Add(time.Second)
		return d.next(now, at)
	}
	want := &volleyv1.TaskSamples{
		LeaseId: []uint64{1, 2}, Index: []uint64{0, 0}, CpuMilli: []uint32{1001, 1}, MemoryMib: []uint32{11, 21},
		GpuUtilizationMilli: []uint32{0, 251}, GpuMemoryMib: []uint32{0, 1025}, KeepMs: 60_000,
	}
	if m := next(row(1, 1001, 11, 0, 0), row(2, 1, 21, 251, 1025)); !proto.Equal(m, want) {
		t.Errorf("at first %v, want %v", m, want)
	}
	if m := next(row(1, 1010, 11, 0, 0), row(2, 1, 21, 255, 1026)); m != nil {
		t.Errorf("nearly the same: %v", m)
	}
	if m := next(row(1, 1010, 11, 0, 0), row(2, 1, 22, 255, 1026)); len(m.GetLeaseId()) != 1 || m.GetLeaseId()[0] != 2 || m.GetMemoryMib()[0] != 22 || len(m.GetCpuMilli()) != 1 {
		t.Errorf("one has changed: %v", m)
	}
	saved := row(1, 1010, 11, 0, 0)
	saved.setSaving(&saver.Status{SavedAt: time.Unix(1000, 5), Unsent: 1<<20 + 1, Rate: 1 << 20})
	if m := next(saved, row(2, 1, 22, 255, 1026)); len(m.GetLeaseId()) != 1 || m.GetSavedAt()[0] != 1001 || m.GetUnsavedMib()[0] != 3 || m.GetSaveSeconds()[0] != 3 {
		t.Errorf("one was saved: %v", m)
	}
	reported := row(2, 1, 22, 255, 1026)
	reported.interim = InterimResult{Output: `{"loss":0.5}`, Metric: 0.5, HasMetric: true}
	if m := next(saved, reported); len(m.GetInterimResult()) != 1 || m.GetLeaseId()[0] != 2 || m.GetInterimResult()[0].GetMetric() != 0.5 {
		t.Errorf("one has reported: %v", m)
	}
	var never figures
	if never.setSaving(&saver.Status{}); never != (figures{unsavedMiB: 1}) {
		t.Errorf("saved never, and nothing to send: %+v", never)
	}
	at = at.Add(validFor / 2)
	if m := next(row(1, 1010, 11, 0, 0), row(2, 1, 22, 255, 1026)); len(m.GetLeaseId()) != 2 {
		t.Errorf("said long ago: %v", m)
	}
	// Of a thousand that change all the time each has its turn.
	turns := map[uint64]int{}
	const many = 1000
	for round := range uint64(many / maxRows * 2) {
		var now []sample
		for i := range uint64(many) {
			now = append(now, row(100+i, 1000+round*500+i, 100+round*50, 0, 0))
		}
		m := next(now...)
		if len(m.GetLeaseId()) != maxRows {
			t.Fatalf("%d rows", len(m.GetLeaseId()))
		}
		if n := proto.Size(m); n > 1024 {
			t.Errorf("%d bytes", n)
		}
		for _, l := range m.GetLeaseId() {
			turns[l]++
		}
	}
	for i := range uint64(many) {
		if n := turns[100+i]; n != 2 {
			t.Fatalf("task %d had %d turns, want 2", i, n)
		}
	}
	if next(); len(d.sent) != 0 {
		t.Errorf("%d tasks are remembered that are no more", len(d.sent))
	}
}
