// SPDX-License-Identifier: Apache-2.0

package output

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/data/objstore"
	"github.com/volley-batch/volley/internal/data/objstore/objstoretest"
)

var (
	flagSeed  = flag.Uint64("seed", 0, "simulate this seed only")
	flagSeeds = flag.Uint64("seeds", 10, "how many seeds to simulate")
)

// TestArchiveFaults: tasks end, jobs are removed, the index is rewritten and the worker is
// killed, while the store fails and loses answers. What a Send has acknowledged can be read;
// what can be read is what the task wrote, or had written while it ran.
func TestArchiveFaults(t *testing.T) {
	t.Parallel()
	if *flagSeed != 0 {
		newArchiveWorld(t, *flagSeed).run()
		return
	}
	total := map[string]int{}
	for seed := range *flagSeeds {
		w := newArchiveWorld(t, seed+1)
		w.run()
		for what, n := range w.counts {
			total[what] += n
		}
		if t.Failed() {
			return
		}
	}
	t.Logf("%d seeds: %v", *flagSeeds, total)
	for _, what := range []string{"sent", "failed", "killed", "rewritten", "removed", "read", "partial"} {
		if total[what] < int(*flagSeeds)/2 {
			t.Errorf("%s %d times only", what, total[what])
		}
	}
}

// longIndex is that of attempts that run for a while.
const longIndex = 77

type archiveWorld struct {
	t      *testing.T
	seed   uint64
	r      *rand.Rand
	dir    string
	plain  objstore.Store
	faulty *Archive
	store  *Store
	sender *Sender
	epoch  uint64

	next    uint64
	written map[Ref][2]string
	// partial are attempts that run, or were running when the worker was killed; long is the one
	// that runs, and writes to out.
	partial map[Ref]string
	long    Ref
	out     int
	removed map[uint64]bool
	// recorded are in the index, certain also in the archive.
	recorded, certain map[Ref]bool
	counts            map[string]int
}

func newArchiveWorld(t *testing.T, seed uint64) *archiveWorld {
	w := &archiveWorld{
		t: t, seed: seed, r: rand.New(rand.NewPCG(seed, 0)), dir: t.TempDir(), plain: openObjects(t),
		written: map[Ref][2]string{}, partial: map[Ref]string{}, removed: map[uint64]bool{}, recorded: map[Ref]bool{}, certain: map[Ref]bool{}, counts: map[string]int{},
	}
	w.faulty = NewArchive(objstoretest.NewFaulty(w.plain, seed, objstoretest.Faults{Before: 0.15, After: 0.15}), "c1")
	w.open()
	return w
}

func (w *archiveWorld) open() {
	w.epoch++
	w.store = openStore(w.t, w.dir, Options{SegmentBytes: 300})
	w.sender = w.store.NewSender(nil)
	w.sender.maxPackBytes = 600
}

func (w *archiveWorld) run() {
	for range 60 {
		switch n := w.r.IntN(23); {
		case n > 19:
			w.goOn()
		case n < 11:
			w.task()
		case n < 16:
			w.send()
		case n == 16:
			w.kill()
		case n == 17:
			w.rewrite()
		case n == 18:
			w.remove()
		default:
			w.check()
		}
		if w.t.Failed() {
			w.t.Fatalf("seed %d: go test ./worker/output -run TestArchiveFaults -seed %d", w.seed, w.seed)
		}
	}
	w.check()
	if err := w.store.Close(); err != nil {
		w.t.Error(err)
	}
}

func (w *archiveWorld) task() {
	w.next++
	job := 1 + w.next/20
	ref := Ref{job, w.r.Uint64N(50), uint32(w.next)}
	text := [2]string{}
	for i := range text {
		if w.r.IntN(3) > 0 {
			text[i] = strings.Repeat(fmt.Sprintf("%s %d\n", ref, i), w.r.IntN(8))
		}
	}
	attemptOf(w.t, w.store.Slot(w.r.IntN(3)), ref, text[0], text[1])
	w.written[ref], w.recorded[ref] = text, true
}

func (w *archiveWorld) send() {
	if err := w.sender.Send(w.t.Context(), w.faulty, theNode, w.epoch); err != nil {
		if !errors.Is(err, objstoretest.ErrInjected) {
			w.t.Error(err)
		}
		w.counts["failed"]++
		return
	}
	w.counts["sent"]++
	for ref := range w.recorded {
		w.certain[ref] = true
	}
}

// goOn has a long attempt begin, write, or end.
func (w *archiveWorld) goOn() {
	slot := w.store.Slot(3)
	switch {
	case w.long == Ref{}:
		w.next++
		w.long = Ref{1 + w.next/20, longIndex, uint32(w.next)}
		w.out, _ = begin(w.t, slot, w.long)
		w.partial[w.long] = ""
	case w.r.IntN(4) > 0:
		text := fmt.Sprintf("%s goes on with %d\n", w.long, w.r.IntN(1000))
		put(w.t, w.out, text)
		w.partial[w.long] += text
	default:
		if _, err := slot.End(false); err != nil {
			w.t.Error(err)
		}
		w.written[w.long], w.recorded[w.long] = [2]string{w.partial[w.long]}, true
		delete(w.partial, w.long)
		w.long = Ref{}
	}
}

// kill ends the process without a word: what it had not yet written of its index is lost.
func (w *archiveWorld) kill() {
	w.store.index.w, w.store.index.silent = frameWriter{}, nil
	if err := w.store.Close(); err != nil {
		w.t.Error(err)
	}
	w.counts["killed"]++
	if w.long != (Ref{}) {
		_, _ = w.store.Slot(3).End(false) // closes its files: the store is closed
		w.long = Ref{}
	}
	w.open()
	for ref := range w.recorded {
		if _, err := w.store.Lookup(ref); err != nil {
			delete(w.recorded, ref)
		}
	}
}

func (w *archiveWorld) rewrite() {
	w.store.mu.Lock()
	defer w.store.mu.Unlock()
	w.store.index.deadRecords = minDeadRecords + w.store.index.records
	if err := w.store.compactIfWasteful(); err != nil {
		w.t.Error(err)
	}
	w.counts["rewritten"]++
}

func (w *archiveWorld) remove() {
	job := 1 + w.r.Uint64N(1+w.next/20)
	if err := w.store.RemoveJob(job); err != nil {
		w.t.Error(err)
	}
	w.removed[job] = true
	for ref := range w.recorded {
		if ref.Job == job {
			delete(w.recorded, ref)
			delete(w.certain, ref)
		}
	}
	w.counts["removed"]++
}

// check reads all that was ever written, as another worker would.
func (w *archiveWorld) check() {
	a := NewArchive(w.plain, "c1")
	for ref, text := range w.partial {
		var b bytes.Buffer
		err := a.Read(w.t.Context(), theNode, ref, Stdout, 0, &b)
		if err != nil && !errors.Is(err, ErrNotFound) || !strings.HasPrefix(text, b.String()) {
			w.t.Errorf("%s, which runs or was lost, is %q, %v; it had written %q", ref, b.String(), err, text)
		}
		if b.Len() > 0 {
			w.counts["partial"]++
		}
	}
	for ref, text := range w.written {
		for i, want := range text {
			var b bytes.Buffer
			err := a.Read(w.t.Context(), theNode, ref, Stream(i), 0, &b)
			switch {
			case err == nil && ref.Index == longIndex && !w.certain[ref] && strings.HasPrefix(want, b.String()):
				// As it was when it ran.
			case err == nil && b.String() != want:
				w.t.Errorf("%s %s is %q, want %q", ref, Stream(i), b.String(), want)
			case err != nil && (w.certain[ref] || !errors.Is(err, ErrNotFound)):
				w.t.Errorf("%s %s was sent: %v", ref, Stream(i), err)
			case err == nil:
				w.counts["read"]++
			}
		}
	}
}
