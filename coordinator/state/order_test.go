// SPDX-License-Identifier: Apache-2.0

package state

import (
	"fmt"
	"testing"

	"pgregory.net/rapid"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestEachWithRoom: every ready worker that has room is met, in the order of what
// it has free, as exactly as buckets are wide.
func TestEachWithRoom(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		s := New()
		must := func(e *journalv1.Entry) {
			if _, _, err := s.Apply(e); err != nil {
				t.Fatal(err)
			}
		}
		for n := range rapid.IntRange(1, 90).Draw(t, "workers") {
			h := &volleyv1.Hello{
				NodeId: fmt.Sprint(n), Name: fmt.Sprint(n), Epoch: 1,
				Capacity: &volleyv1.Resources{CpuMilli: rapid.SampledFrom([]int64{500, 1000, 3000, 64_000, 200_000}).Draw(t, "cpu")},
			}
			for i := range max(rapid.IntRange(-6, 8).Draw(t, "devices"), 0) {
				h.Devices = append(h.Devices, &volleyv1.Device{Uuid: fmt.Sprint(n, "-", i), MemoryBytes: 1000})
			}
			must(&journalv1.Entry{Op: &journalv1.Entry_WorkerHello{WorkerHello: &journalv1.WorkerHello{Hello: h}}})
			if rapid.IntRange(0, 5).Draw(t, "drain") == 0 {
				must(&journalv1.Entry{Op: &journalv1.Entry_WorkerDrain{WorkerDrain: &journalv1.WorkerDrain{NodeId: h.GetNodeId(), Drain: true}}})
			}
		}
		shape := ShapeOf(&volleyv1.Resources{
			CpuMilli: rapid.SampledFrom([]int64{1, 1000, 2500, 100_000}).Draw(t, "need"), Gpu: int64(max(rapid.IntRange(-3, 4).Draw(t, "gpu"), 0)),
			GpuRequest: &volleyv1.GpuRequest{ShareMilli: rapid.SampledFrom([]uint32{0, 300}).Draw(t, "share")},
		})
		spread, kept := rapid.Bool().Draw(t, "spread"), rapid.Bool().Draw(t, "kept")
		k := readyPlain
		switch {
		case shape.GPU > 0 && shape.whole():
			k = byWhole
		case shape.GPU > 0:
			k = byPart
		}
		met, last := map[uint32]bool{}, uint8(0)
		s.EachWithRoom(shape, spread, kept, func(w *Worker) bool {
			if met[w.Num] {
				t.Fatalf("worker %s is met twice", w.Name())
			}
			met[w.Num] = true
			if k == readyPlain && w.HasDevices() {
				k, last = readyGPU, 0 // those without came first
			}
			b := w.buckets()[k]
			if last != 0 && (spread && b > last || !spread && b < last) {
				t.Fatalf("a worker of bucket %d comes after one of %d", b, last)
			}
			last = b
			return true
		})
		for _, w := range s.Workers() {
			room := w.Room()
			want := w.Status == NodeReady && room.Fits(shape) > 0 && (shape.GPU > 0 || !w.HasDevices() || !kept)
			if want && !met[w.Num] {
				t.Fatalf("worker %s has room and is not met", w.Name())
			}
			if met[w.Num] && (w.Status != NodeReady || shape.GPU > 0 && !w.HasDevices() || shape.GPU == 0 && w.HasDevices() && kept) {
				t.Fatalf("worker %s is met", w.Name())
			}
		}
	})
}
