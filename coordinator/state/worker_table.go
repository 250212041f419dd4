// SPDX-License-Identifier: Apache-2.0

package state

import (
	"fmt"
	"math/bits"
	"slices"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
)

// workerTable has all workers that ever connected, and the indexes by which the scheduler finds
// those with room.
type workerTable struct {
	byNum  []*Worker // [0] is nil
	listed []*Worker // by number, without forgotten ones
	byNode map[string]uint32

	// ready counts the workers with status NodeReady; free sorts them by room.
	ready int
	free  freeOrder
	// dirty workers have changed or may have more room since State.TakeDirtyWorkers.
	dirty numberSet
	// pools is passed on to each Worker.
	pools *PoolTable
	homes homeCache
}

func newWorkerTable() workerTable {
	return workerTable{byNum: []*Worker{nil}, byNode: map[string]uint32{}}
}

// get returns a worker by number; nil if there is none.
func (t *workerTable) get(num uint32) *Worker {
	if int(num) >= len(t.byNum) {
		return nil
	}
	return t.byNum[num]
}

// byNodeID returns the worker of a node; nil if there is none.
func (t *workerTable) byNodeID(node string) *Worker { return t.get(t.byNode[node]) }

// find finds a node that was not forgotten.
func (t *workerTable) find(node string) (*Worker, error) {
	w := t.byNodeID(node)
	if w == nil || w.Status == NodeGone {
		return nil, fmt.Errorf("node %q: %w", node, ErrNotFound)
	}
	return w, nil
}

// add gives the worker of a new node the next number.
func (t *workerTable) add(w *Worker, node string) {
	w.Num, w.pools = uint32(len(t.byNum)), t.pools
	t.byNum = append(t.byNum, w)
	t.byNode[node] = w.Num
}

// addListed adds the worker to listed, unless it is there.
func (t *workerTable) addListed(w *Worker) {
	at, ok := slices.BinarySearchFunc(t.listed, w.Num, func(o *Worker, num uint32) int { return int(o.Num) - int(num) })
	if !ok {
		t.listed = slices.Insert(t.listed, at, w)
	}
}

// removeListed hides a forgotten worker from readers and from the scheduler.
func (t *workerTable) removeListed(w *Worker) {
	t.dirty.remove(w.Num)
	t.listed = slices.DeleteFunc(t.listed, func(o *Worker) bool { return o == w })
}

func (t *workerTable) setStatus(w *Worker, to NodeStatus) {
	if w.Status == NodeReady {
		t.ready--
	}
	if to == NodeReady {
		t.ready++
	}
	w.Status = to
	t.free.changes++
	t.updateOrder(w)
}

// updateOrder moves the worker to its buckets after its free room has changed.
func (t *workerTable) updateOrder(w *Worker) {
	want := w.buckets()
	for k := range want {
		t.free.set(k, w.Num, want[k])
	}
}

// devicesChanged updates what is derived from the worker's devices, and marks the worker as dirty
// for the scheduler.
func (t *workerTable) devicesChanged(w *Worker) {
	w.updateFreeDevices()
	t.updateOrder(w)
	t.dirty.add(w.Num)
}

// autoCordon takes a device that failed out of use, unless that would exceed autoCordonPercent of
// its pool.
func (t *workerTable) autoCordon(w *Worker, i int) {
	d := &w.devices[i]
	if d.Auto || d.Cordoned || d.Info.GetHealth() != failedHealth {
		return
	}
	all, out := 0, 0
	for _, o := range t.listed {
		if o.isAway() || o.Pool() != w.Pool() {
			continue
		}
		for i := range o.devices {
			if o.devices[i].State() == goneState {
				continue
			}
			all++
			out += b2i(o.devices[i].Auto)
		}
	}
	d.Auto = (out+1)*100 <= all*autoCordonPercent
}

// keepsOffDevices is State.KeepsOffDevices for a queue that does not say otherwise.
func (t *workerTable) keepsOffDevices(shape Shape, place *Place) bool {
	couldHold := func(k int) bool {
		return !t.eachWorker(k, 0, false, func(w *Worker) bool {
			whole := w.EmptyRoom()
			return !place.Matches(w) || whole.Fits(shape) == 0
		})
	}
	return couldHold(readyPlain) || couldHold(ofLaunched+readyPlain) && !couldHold(readyGPU)
}

// eachWithRoom is State.EachWithRoom for the orders from base on: 0 or ofLaunched. It returns false if f has.
func (t *workerTable) eachWithRoom(base int, shape Shape, spread, kept bool, f func(*Worker) bool) bool {
	switch {
	case shape.GPU > 0 && shape.whole():
		return t.eachWorker(base+byWhole, wholeDeviceScale*shape.GPU, spread, f)
	case shape.GPU > 0:
		return t.eachWorker(base+byPart, shape.GPU*int64(shape.Share), spread, f)
	}
	return t.eachWorker(base+readyPlain, shape.CPUMilli, spread, f) && (kept || t.eachWorker(base+readyGPU, shape.CPUMilli, spread, f))
}

func (t *workerTable) eachWorker(k int, least int64, spread bool, f func(*Worker) bool) bool {
	if t.free.ready[k] == 0 {
		return true
	}
	first := int(bucketOf(least))
	if spread {
		for b := buckets - 1; b >= first; b-- {
			if t.free.orders[k].len[b] > 0 && !t.eachInBucket(k, b, f) {
				return false
			}
		}
		return true
	}
	for b := first; b < buckets; b++ {
		if t.free.orders[k].full[b/64]>>(b%64) == 0 {
			b |= 63 // none is left in this word
			continue
		}
		if t.free.orders[k].len[b] > 0 && !t.eachInBucket(k, b, f) {
			return false
		}
	}
	return true
}

// eachInBucket calls f with the workers that are in the bucket, by number.
func (t *workerTable) eachInBucket(k, b int, f func(*Worker) bool) bool {
	in := t.free.orders[k].in[b]
	for word := range in {
		for left := in[word]; left != 0; left &= left - 1 {
			if !f(t.byNum[word*64+bits.TrailingZeros64(left)]) {
				return false
			}
		}
	}
	return true
}

// queuesChanged marks all ready workers as dirty: a queue or its pools may have other workers now.
func (t *workerTable) queuesChanged() {
	t.free.changes++
	for _, w := range t.listed {
		if w.Status == NodeReady {
			t.dirty.add(w.Num)
		}
	}
}

// snapshot lists the workers by number, forgotten ones included.
func (t *workerTable) snapshot() (list []*journalv1.SnapshotWorker) {
	for _, w := range t.byNum[1:] {
		list = append(list, &journalv1.SnapshotWorker{
			Hello: w.Hello, Epoch: w.Epoch, Status: uint32(w.Status), Connected: w.Connected, Session: w.Session,
			Drain: w.drain.snapshot(), Leaving: w.leaving, Gone: w.goneAt, Devices: w.deviceTable.snapshot(w.Hello),
			Ends: w.endsAt, Counted: w.spotSince, Taken: w.reclaimed, UnixAccounts: w.unixAccounts.report, Fault: w.fault,
		})
	}
	return list
}

// check is the part of CheckInvariants about workers, without their leases.
func (t *workerTable) check() error {
	listed, ready := 0, 0
	for _, w := range t.byNum[1:] {
		ready += b2i(w.Status == NodeReady)
		_, in := slices.BinarySearchFunc(t.listed, w.Num, func(o *Worker, num uint32) int { return int(o.Num) - int(num) })
		if in == (w.Status == NodeGone) {
			return fmt.Errorf("worker %s: listed is %v, forgotten %v", w.Name(), in, w.Status == NodeGone)
		}
		if in {
			listed++
		}
		switch {
		case w.isAway() && len(w.leases) > 0:
			return fmt.Errorf("worker %s is away and holds %d leases", w.Name(), len(w.leases))
		case !w.isAway() && w.Status != w.connectedStatus():
			return fmt.Errorf("worker %s: status %d, its drain says %d", w.Name(), w.Status, w.connectedStatus())
		case w.fault != "" && !w.leaving:
			return fmt.Errorf("worker %s has a fault, and has not asked for no more work", w.Name())
		case w.Status == NodeGone && w.drain != nil:
			return fmt.Errorf("worker %s is forgotten and drained", w.Name())
		case t.byNode[w.NodeID()] != w.Num:
			return fmt.Errorf("worker %s: its node has number %d, not %d", w.Name(), t.byNode[w.NodeID()], w.Num)
		}
		if d := w.drain; d != nil && (d.Passed < 0 || d.Limit != noLimit && d.Passed > d.Limit) {
			return fmt.Errorf("worker %s: %d ms of its drain of %d ms have passed", w.Name(), d.Passed, d.Limit)
		}
	}
	if listed != len(t.listed) {
		return fmt.Errorf("%d workers are listed, should be %d", len(t.listed), listed)
	}
	if ready != t.ready {
		return fmt.Errorf("%d workers are ready, counted as %d", ready, t.ready)
	}
	return t.checkOrder()
}

// checkOrder compares the order to the workers.
func (t *workerTable) checkOrder() error {
	for _, w := range t.byNum[1:] {
		var at [orders]uint8
		if int(w.Num) < len(t.free.at) {
			at = t.free.at[w.Num]
		}
		if want := w.buckets(); at != want {
			return fmt.Errorf("worker %s is in buckets %v, should be in %v", w.Name(), at, want)
		}
		for k, b := range at {
			if b != 0 && t.free.orders[k].in[b][w.Num/64]>>(w.Num%64)&1 == 0 {
				return fmt.Errorf("worker %s is not in its bucket", w.Name())
			}
		}
	}
	return nil
}
