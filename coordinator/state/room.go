// SPDX-License-Identifier: Apache-2.0

package state

import (
	"cmp"
	"math"
	"slices"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Room is the free resources of a worker. It is a scratch copy: Take and Give change only this
// Room, neither the worker nor other copies. It must not be kept beyond the next entry.
type Room struct {
	CPUMilli, Memory int64
	// tasks counts the tasks on the worker; exclusive: one of them has the node to itself.
	tasks     uint64
	exclusive bool
	// unnamed is the number of whole devices held by leases that do not name theirs. They are among
	// the devices that no lease names.
	unnamed int64
	table   []Device
	devs    []deviceRoom // by position; Take and Give replace it
	// hello is the worker's. Nil: see Worker.roomForEntries.
	hello *volleyv1.Hello
}

type deviceRoom struct {
	milli           uint32
	memory          int64
	usable, suspect bool
}

// Fits says how many tasks of the shape there is room for.
func (r *Room) Fits(t Shape) uint64 {
	if r.exclusive || t.Exclusive && r.tasks > 0 {
		return 0
	}
	n := int64(math.MaxInt32)
	if t.CPUMilli > 0 {
		n = min(n, r.CPUMilli/t.CPUMilli)
	}
	if t.Memory > 0 {
		n = min(n, r.Memory/t.Memory)
	}
	if t.Exclusive {
		n = min(n, 1)
	}
	if t.GPU > 0 && n > 0 {
		n = r.devicesFit(&t, n)
	}
	return uint64(max(n, 0))
}

// FreeDevices is how many devices of the shape's kind are free for one task each,
// whatever else the shape needs.
func (r *Room) FreeDevices(t Shape) int64 {
	scope := r.scopeFor(&t)
	free := int64(0)
	for i := range r.devs {
		if r.tasksFittingDevice(&t, i, scope) > 0 {
			free++
		}
	}
	return free
}

// deviceScope is the part of a worker's devices that a task may get.
type deviceScope struct {
	// keptFrom is Room.keptFrom.
	keptFrom int
	list     gpuList
}

func (r *Room) scopeFor(t *Shape) deviceScope {
	return deviceScope{keptFrom: r.keptFrom(), list: resolveGPUList(r.hello, r.table, t)}
}

// keptFrom returns the position from which idle devices are set aside for the unnamed ones.
func (r *Room) keptFrom() int {
	kept := len(r.devs)
	for n := r.unnamed; n > 0 && kept > 0; {
		kept--
		if r.devs[kept].usable && r.devs[kept].milli == WholeDevice {
			n--
		}
	}
	return kept
}

// tasksFittingDevice returns how many tasks of the shape fit on the device at position i, as if
// each needed only one device.
func (r *Room) tasksFittingDevice(t *Shape, i int, scope deviceScope) int64 {
	d := &r.devs[i]
	isKept := i >= scope.keptFrom && d.milli == WholeDevice
	if isKept || scope.list.excludes(i) {
		return 0
	}
	if !d.usable || !r.table[i].matches(t) {
		return 0
	}
	if t.whole() {
		return int64(b2i(d.milli == WholeDevice && !r.table[i].IsTakenFor(t)))
	}
	n := int64(d.milli / t.Share)
	if m := r.table[i].memory(t); m > 0 {
		n = min(n, d.memory/m)
	}
	if r.hello != nil && r.table[i].Foreign.GetAdmitsOneProcess() {
		n = min(n, int64(d.milli/WholeDevice))
	}
	return max(n, 0)
}

// devicesFit returns for how many tasks there are devices, at most limit.
func (r *Room) devicesFit(t *Shape, limit int64) int64 {
	scope := r.scopeFor(t)
	sum, most := int64(0), int64(0)
	for i := range r.devs {
		n := r.tasksFittingDevice(t, i, scope)
		sum += n
		most = max(most, n)
	}
	n := min(limit, sum/t.GPU)
	if t.GPU == 1 || most <= 1 {
		return n
	}
	// A task needs distinct devices. So n tasks fit if n*t.GPU shares can be handed out with no
	// device giving more than n.
	for ; n > 0; n-- {
		parts := int64(0)
		for i := range r.devs {
			parts += min(n, r.tasksFittingDevice(t, i, scope))
		}
		if parts >= n*t.GPU {
			break
		}
	}
	return n
}

// Take chooses devices for one task and takes what it needs. Not ok: there is no
// room, and nothing has changed.
func (r *Room) Take(t Shape) (devices []uint32, ok bool) {
	if r.Fits(t) == 0 {
		return nil, false
	}
	devices = r.chooseDevices(&t)
	r.use(&t, devices, 1)
	return devices, true
}

// Give is the opposite of Take.
func (r *Room) Give(t Shape, devices []uint32) { r.use(&t, devices, -1) }

// takeAt is Take with the given devices. It returns false if the task does not fit on them.
func (r *Room) takeAt(t Shape, devices []uint32) bool {
	if int64(len(devices)) != t.GPU || r.Fits(t) == 0 {
		return false
	}
	for n, i := range devices {
		if int(i) >= len(r.devs) || slices.Contains(devices[:n], i) || r.tasksFittingDevice(&t, int(i), deviceScope{keptFrom: len(r.devs)}) == 0 {
			return false
		}
	}
	if r.unnamed <= 0 || len(devices) == 0 {
		r.use(&t, devices, 1)
		return true
	}
	// Devices may have gone out of use since the unnamed ones were granted. That shortfall must not
	// take room from other tasks.
	kept := min(r.countIdle(), r.unnamed)
	r.use(&t, devices, 1)
	return r.countIdle() >= kept
}

// countIdle counts the usable devices of which no named share is taken.
func (r *Room) countIdle() (n int64) {
	for i := range r.devs {
		if r.devs[i].usable && r.devs[i].milli == WholeDevice {
			n++
		}
	}
	return n
}

func (r *Room) use(t *Shape, devices []uint32, sign int64) {
	r.CPUMilli -= sign * t.CPUMilli
	r.Memory -= sign * t.Memory
	r.tasks = uint64(int64(r.tasks) + sign)
	if t.Exclusive {
		r.exclusive = sign > 0
	}
	if len(devices) == 0 {
		r.unnamed += sign * t.GPU // the task's devices are only counted
		return
	}
	r.devs = slices.Clone(r.devs)
	for _, i := range devices {
		d := &r.devs[i]
		d.milli = uint32(int64(d.milli) - sign*int64(t.Share))
		d.memory -= sign * r.table[i].memory(t)
	}
}

// maxDeviceSets is how many sets of devices chooseDevices compares at most. If there are more, it
// tries each device with its nearest neighbours.
const maxDeviceSets = 2000

// chooseDevices picks the devices for one task, which must fit.
func (r *Room) chooseDevices(t *Shape) []uint32 {
	if t.GPU == 0 {
		return nil
	}
	scope := r.scopeFor(t)
	var open []int
	for i := range r.devs {
		if r.tasksFittingDevice(t, i, scope) > 0 {
			open = append(open, i)
		}
	}
	k := int(t.GPU)
	var best []int
	var bestCost deviceSetCost
	try := func(set []int) {
		if c := r.costInList(set, open, scope.list); best == nil || c.compare(&bestCost) < 0 {
			best, bestCost = slices.Clone(set), c
		}
	}
	if combinations(len(open), k) <= maxDeviceSets {
		eachCombination(open, k, make([]int, 0, k), try)
	} else {
		for _, first := range open {
			near := slices.Clone(open)
			slices.SortStableFunc(near, func(a, b int) int {
				withA := r.costInList([]int{first, a}, nil, scope.list)
				withB := r.costInList([]int{first, b}, nil, scope.list)
				return withA.compare(&withB)
			})
			set := append([]int{first}, slices.DeleteFunc(near, func(i int) bool { return i == first })[:k-1]...)
			slices.Sort(set)
			try(set)
		}
	}
	devices := make([]uint32, k)
	for n, i := range best {
		devices[n] = uint32(i)
	}
	return devices
}

// deviceSetCost ranks sets of devices; the first field that differs decides.
type deviceSetCost struct {
	// How many are outside the list of visible GPUs, are suspect, and are kept busy by others.
	unlisted, suspect, busy int64
	// foreign is the memory that others hold.
	foreign int64
	// The largest distance between two, and the sum of distances.
	farthest, spread int64
	// free is their free share, so that devices in use fill up first.
	free int64
	// gibibytes is their memory, of which more is better. It is rounded, since cards of one model differ by megabytes.
	gibibytes int64
	// occupied is how many have a compute process of others, which may wake up.
	occupied int64
	// fragmentation is their closeness to the devices that stay free, so that neighbours stay together.
	fragmentation int64
}

func (a *deviceSetCost) compare(b *deviceSetCost) int {
	return cmp.Or(
		cmp.Compare(a.unlisted, b.unlisted), cmp.Compare(a.suspect, b.suspect), cmp.Compare(a.busy, b.busy), cmp.Compare(a.foreign, b.foreign),
		cmp.Compare(a.farthest, b.farthest), cmp.Compare(a.spread, b.spread), cmp.Compare(a.free, b.free),
		cmp.Compare(b.gibibytes, a.gibibytes), cmp.Compare(a.occupied, b.occupied), cmp.Compare(a.fragmentation, b.fragmentation),
	)
}

func (r *Room) costInList(set, open []int, list gpuList) deviceSetCost {
	c := r.cost(set, open)
	for _, i := range set {
		c.unlisted += int64(b2i(list.omits(i)))
	}
	return c
}

func (r *Room) cost(set, open []int) (c deviceSetCost) {
	for n, i := range set {
		d := &r.devs[i]
		c.suspect += int64(b2i(d.suspect))
		c.foreign += r.table[i].Foreign.GetMemoryBytes()
		c.free += int64(d.milli)
		c.busy += int64(b2i(r.table[i].Foreign.GetComputes()))
		c.occupied += int64(b2i(r.table[i].Foreign.GetHasComputeProcess()))
		c.gibibytes += (r.table[i].Info.GetMemoryBytes() + 1<<29) >> 30
		for _, o := range set[:n] {
			far := r.distance(i, o)
			c.farthest = max(c.farthest, far)
			c.spread += far
		}
		for _, o := range open {
			if !slices.Contains(set, o) {
				c.fragmentation += unknownDistance - r.distance(i, o)
			}
		}
	}
	return c
}

// distance between two devices. If the worker did not state it, it is derived from their NUMA
// nodes.
func (r *Room) distance(a, b int) int64 {
	const sameNUMA, acrossNUMA = 6, 7
	d, o := r.table[a].Info, r.table[b].Info
	switch {
	case a == b:
		return 0
	case b < len(d.GetDistance()) && d.GetDistance()[b] != unknownDistance:
		return int64(d.GetDistance()[b])
	case d.GetNumaNode() >= 0 && d.GetNumaNode() == o.GetNumaNode():
		return sameNUMA
	default:
		return acrossNUMA
	}
}

// combinations returns n choose k, or some number above maxDeviceSets if it is larger.
func combinations(n, k int) int {
	c := 1
	for i := range min(k, n-k) {
		if c = c * (n - i) / (i + 1); c > maxDeviceSets {
			return c
		}
	}
	return c
}

// eachCombination calls f with every set of k of list; the set is valid during the call.
func eachCombination(list []int, k int, set []int, f func([]int)) {
	if len(set) == k {
		f(set)
		return
	}
	for n := range list {
		if len(list)-n < k-len(set) {
			return
		}
		eachCombination(list[n+1:], k, append(set, list[n]), f)
	}
}

// idle is the room of the device when no lease has a part of it.
func (d deviceRoom) idle(memory int64) deviceRoom {
	d.milli, d.memory = WholeDevice, memory
	return d
}
