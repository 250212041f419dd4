// SPDX-License-Identifier: Apache-2.0

package gpu

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/google/uuid"
)

// Fake is a Source that simulates the devices of a script. Its readings follow the clock, the script
// and the tasks on the devices: a task uses memory, SMs and power from Monitor.Start to Monitor.End.
type Fake struct {
	now     func() time.Time
	began   time.Time
	script  *script
	devices []Device
	units   []fakeUnit
	closed  chan struct{}
	close   func()
	// machine is the same for fakes that stand for the same GPUs; empty: there is no other.
	machine string

	mu    sync.Mutex
	cards []fakeCard
	tasks []fakeTask
	// hang is the time until which Read blocks.
	hang time.Time
	// Scratch of Read, by unit.
	loads []fakeUse
	at    time.Time
}

// fakeCard is one GPU, which the instances of MIG share.
type fakeCard struct {
	group      *fakeDevices
	lost       bool
	recovery   uint64
	rowFailure bool
	watts      float64
	// In millijoules; counted up to Fake.at.
	energy float64
}

// fakeUnit is one device as it is listed.
type fakeUnit struct {
	card int
	// part is the unit's fraction of the card.
	part     float64
	memory   float64
	mig      bool
	timeline *fakeTimeline
}

type fakeTask struct {
	task  Task
	since time.Time
	load  *fakeLoad
}

// fakeUse is the load of one unit at a moment: fractions from 0 to 1, and memory in bytes. Negative
// values are not set by the script.
type fakeUse struct {
	util, sm, occupancy, tensor, dram, memory float64
	watts, temperature                        float64
}

var _ Source = (*Fake)(nil)

// Script is a parsed and validated description of fake GPUs (see docs/reference/gpus.md#fake-gpus). Reading is separate
// from Open so that a bad file is reported before anything starts, and because a pipe can be read only
// once.
type Script struct {
	file string
	*script
}

// ReadScript reads and checks a file. Errors name it, with line and column.
func ReadScript(file string) (*Script, error) {
	s, err := readScript(file)
	if err != nil {
		return nil, err
	}
	return &Script{file, s}, nil
}

// Open creates the devices and may be called repeatedly. UUIDs are derived from id, which must differ
// between workers that share a script and stay the same across restarts.
func (s *Script) Open(id string, log *slog.Logger) *Fake {
	f := newFake(s.script, id, time.Now)
	log.Warn("using fake GPUs from a script", "file", s.file, "devices", len(f.devices))
	return f
}

// OpenShared is Open for the GPUs of this machine: all who open the same file in this way compete for them.
func (s *Script) OpenShared(id string, log *slog.Logger) *Fake {
	f := s.Open(id, log)
	if file, err := filepath.Abs(s.file); err == nil && !strings.HasPrefix(file, "/dev/") {
		f.machine = uuid.NewSHA1(uuid.NameSpaceURL, []byte(file)).String()
	}
	return f
}

// LockName returns a file name that all processes of this machine have for a device of src; empty: no other has the device.
func LockName(src Source, d Device) string {
	switch fake, isFake := src.(*Fake); {
	case !isFake:
		return strings.ReplaceAll(d.UUID, "/", "_") // as in MIG instances before driver R470
	case fake.machine == "":
		return ""
	default:
		return fmt.Sprintf("fake-%s.%d.%d", fake.machine, d.Index, d.GPUInstance)
	}
}

// OpenFake is ReadScript and Open.
func OpenFake(file, id string, log *slog.Logger) (*Fake, error) {
	s, err := ReadScript(file)
	if err != nil {
		return nil, fmt.Errorf("fake GPUs: %w", err)
	}
	return s.Open(id, log), nil
}

func newFake(s *script, id string, now func() time.Time) *Fake {
	f := &Fake{now: now, began: now(), script: s, closed: make(chan struct{})}
	f.close = sync.OnceFunc(func() { close(f.closed) })
	f.at = f.began
	name := func(kind string, n int) string {
		return kind + "-" + uuid.NewSHA1(uuid.NameSpaceOID, fmt.Appendf(nil, "volley/fake-gpu/%s/%s/%d", id, kind, n)).String()
	}
	for i := range s.Devices {
		g := &s.Devices[i]
		for nth := range g.Count.v {
			n := len(f.cards)
			f.cards = append(f.cards, fakeCard{group: g, watts: float64(g.IdleWatts.v)})
			d := Device{
				UUID: name("GPU", n), Name: g.Name.v, Memory: g.Memory.v, NUMA: -1, Index: n, GPUInstance: -1, ComputeInstance: -1,
				PCI: fmt.Sprintf("00000000:%02X:00.0", 0x10+n), Multiprocessors: int(g.Multiprocessors.v),
			}
			d.CUDA = s.CUDA.versionOrDefault()
			d.Capability = g.Capability.v
			if g.NUMA.tok != nil {
				d.NUMA = int(g.NUMA.v)
			}
			if len(g.Nodes) > 0 {
				d.Nodes = []string{g.Nodes[nth].v}
			}
			if len(g.MIG) == 0 {
				f.devices = append(f.devices, d)
				f.units = append(f.units, fakeUnit{card: n, part: 1, memory: float64(d.Memory)})
				continue
			}
			for j, m := range g.MIG {
				u := d
				u.UUID, u.Parent, u.Profile = name("MIG", n*7+j), d.UUID, m.profile
				u.Name, u.Memory, u.GPUInstance, u.ComputeInstance = d.Name+" MIG "+m.profile, m.memory, j+1, 0
				u.Multiprocessors = d.Multiprocessors * m.slices / 7
				u.PowerMilli = uint32(1000 * m.slices / 7)
				f.devices = append(f.devices, u)
				f.units = append(f.units, fakeUnit{card: n, part: float64(m.slices) / 7, memory: float64(m.memory), mig: true})
			}
		}
	}
	for i := range s.Timeline {
		l := &s.Timeline[i]
		f.units[l.Device.v].timeline = l
	}
	f.measureDistances()
	f.loads = make([]fakeUse, len(f.units))
	return f
}

// measureDistances derives the topology from the script's NUMA, NVLink and switch groups. Without any,
// distances stay unknown.
func (f *Fake) measureDistances() {
	if !slices.ContainsFunc(f.script.Devices, func(g fakeDevices) bool {
		return g.NUMA.tok != nil || g.NVLink.tok != nil || g.Switch.tok != nil
	}) {
		return
	}
	for i := range f.devices {
		a := f.units[i].card
		for j := range f.devices {
			b := f.units[j].card
			ga, gb := f.cards[a].group, f.cards[b].group
			d := uint32(7)
			switch {
			case i == j:
				d = 0
			case a == b:
				d = 3
			case ga.NVLink.tok != nil && ga.NVLink.v == gb.NVLink.v && !f.units[i].mig && !f.units[j].mig:
				d = 1
			case ga.Switch.tok != nil && ga.Switch.v == gb.Switch.v:
				d = 3
			case ga.NUMA.v == gb.NUMA.v:
				d = 6
			}
			f.devices[i].Distance = append(f.devices[i].Distance, d)
		}
	}
}

// Name is "fake".
func (f *Fake) Name() string { return "fake" }

// Devices are those of the script.
func (f *Fake) Devices() []Device { return slices.Clone(f.devices) }

// Close unblocks hanging reads.
func (f *Fake) Close() error {
	f.close()
	return nil
}

// Read simulates the current readings. It blocks during a scripted hang.
func (f *Fake) Read(s *Sample) error {
	for {
		f.mu.Lock()
		wait := f.hang.Sub(f.now())
		if wait <= 0 {
			break
		}
		f.mu.Unlock()
		timer := time.NewTimer(wait)
		select {
		case <-timer.C:
		case <-f.closed:
			timer.Stop()
			return os.ErrClosed
		}
	}
	defer f.mu.Unlock()
	now := f.now()
	f.advance(now)
	s.Reset(len(f.units))
	s.At = now
	for d := range f.units {
		f.fillReading(d, &s.Readings[d])
	}
	f.appendProcesses(now, s)
	return nil
}

// advance accumulates energy up to now and recomputes the load of each unit.
func (f *Fake) advance(now time.Time) {
	seconds := max(0, now.Sub(f.at)).Seconds()
	f.at = now
	for i := range f.cards {
		c := &f.cards[i]
		c.energy += c.watts * seconds * 1000
		c.watts = float64(c.group.IdleWatts.v)
	}
	for d := range f.units {
		f.loads[d] = f.unitLoad(d, now)
		u, c := &f.loads[d], &f.cards[f.units[d].card]
		switch {
		case c.lost:
			c.watts = 0
		case u.watts >= 0:
			c.watts = u.watts
		default:
			c.watts += float64(c.group.MaxWatts.v-c.group.IdleWatts.v) * f.units[d].part * (0.4*u.util + 0.6*u.sm)
		}
	}
}

// unitLoad adds up the load of the timeline, the tasks and the other processes on a unit.
func (f *Fake) unitLoad(d int, now time.Time) fakeUse {
	u := &f.units[d]
	sum := u.timelineLoad(now.Sub(f.began))
	for i := range f.tasks {
		if t := &f.tasks[i]; slices.Contains(t.task.Devices, d) {
			l := t.loadOn(u, now)
			sum.util, sum.sm, sum.occupancy = sum.util+l.util, sum.sm+l.sm, sum.occupancy+l.occupancy
			sum.tensor, sum.dram, sum.memory = sum.tensor+l.tensor, sum.dram+l.dram, sum.memory+l.memory
		}
	}
	for _, p := range f.script.Processes {
		if int(p.Device.v) == d {
			sum.util, sum.sm, sum.memory = sum.util+p.SM.v, sum.sm+p.SM.v, sum.memory+float64(p.Memory.v)+p.Memory.part*u.memory
		}
	}
	for _, v := range []*float64{&sum.util, &sum.sm, &sum.occupancy, &sum.tensor, &sum.dram} {
		*v = min(*v, 1)
	}
	sum.memory = min(sum.memory, u.memory*(1-reservedPart))
	return sum
}

// reservedPart is the fraction of memory that the driver reserves.
const reservedPart = 1.0 / 256

// timelineLoad returns the load that the unit's timeline prescribes at the given offset.
func (u *fakeUnit) timelineLoad(at time.Duration) fakeUse {
	none := fakeUse{watts: -1, temperature: -1}
	if u.timeline == nil {
		return none
	}
	if r := u.timeline.Repeat.v; r > 0 {
		at %= r
	}
	use := none
	for i := range u.timeline.Steps {
		s := &u.timeline.Steps[i]
		if s.At.v > at {
			break
		}
		use = fakeUse{
			util: s.Utilization.v, sm: s.SM.v, occupancy: s.Occupancy.v, tensor: s.Tensor.v, dram: s.DRAM.v,
			memory: float64(s.Memory.v) + s.Memory.part*u.memory, watts: -1, temperature: -1,
		}
		if s.Watts.tok != nil {
			use.watts = float64(s.Watts.v)
		}
		if s.Temperature.tok != nil {
			use.temperature = float64(s.Temperature.v)
		}
	}
	return use
}

// loadOn returns the load that the task puts on one of its units.
func (t *fakeTask) loadOn(u *fakeUnit, now time.Time) fakeUse {
	share := float64(t.task.ShareMilli) / 1000
	if share == 0 {
		share = 1
	}
	l := t.load
	if l == nil {
		l = &fakeLoad{}
	}
	if now.Sub(t.since) < l.After.v {
		return fakeUse{}
	}
	or := func(p yamlFraction, other float64) float64 {
		if p.tok != nil {
			return p.v
		}
		return other
	}
	use := fakeUse{util: or(l.Utilization, 0.9*share)}
	use.sm = or(l.SM, 0.8*use.util)
	use.occupancy = or(l.Occupancy, 0.5*use.sm)
	use.tensor = or(l.Tensor, 0.4*use.sm)
	use.dram = or(l.DRAM, 0.35*use.sm)
	switch {
	case l.Memory.tok == nil:
		use.memory = 0.5 * share * u.memory
	case l.Memory.part > 0:
		use.memory = l.Memory.part * share * u.memory
	default:
		use.memory = float64(l.Memory.v)
	}
	return use
}

func (f *Fake) startTask(t Task) {
	h := fakeTask{task: t, since: f.now()}
	for i := range f.script.Tasks {
		l := &f.script.Tasks[i]
		if ok, _ := path.Match(l.Match.v, t.Name); ok || l.Match.tok == nil {
			h.load = l
			break
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	// A task is started a second time once its PID is known; its load continues.
	if i := slices.IndexFunc(f.tasks, func(o fakeTask) bool { return o.task.Key == t.Key }); i >= 0 {
		h.since = f.tasks[i].since
	}
	f.removeTask(t.Key)
	f.tasks = append(f.tasks, h)
	f.advance(f.now())
}

func (f *Fake) endTask(key Key) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.removeTask(key)
	f.advance(f.now())
}

func (f *Fake) removeTask(key Key) {
	f.tasks = slices.DeleteFunc(f.tasks, func(h fakeTask) bool { return h.task.Key == key })
}

// Watch plays the events of the script.
func (f *Fake) Watch(ctx context.Context, emit func(Signal)) error {
	return f.playEvents(ctx, emit)
}

// fillReading fills a reading from the loads that advance has found.
func (f *Fake) fillReading(d int, r *Reading) {
	u, c, l := &f.units[d], &f.cards[f.units[d].card], &f.loads[d]
	if c.lost {
		r.Lost = true
		return
	}
	milli := func(field Field, v float64) { r.Set(field, uint64(math.Round(v*1000))) }
	count := func(field Field, v float64) { r.Set(field, uint64(math.Round(v))) }
	reserved := math.Floor(u.memory * reservedPart)
	count(MemoryReserved, reserved)
	count(MemoryUsed, l.memory)
	count(MemoryFree, u.memory-reserved-math.Round(l.memory))
	count(Power, c.watts*1000)
	count(PowerLimit, float64(c.group.MaxWatts.v*1000))
	count(Energy, c.energy)
	if l.temperature >= 0 {
		count(Temperature, l.temperature)
	} else {
		count(Temperature, 32+50*l.util)
	}
	count(MemoryTemperature, 38+50*l.util)
	r.Set(MemoryClock, 2619)
	if l.util > 0 {
		r.Set(SMClock, 1980)
		r.Set(ClockReasons, 0)
	} else {
		r.Set(SMClock, 345)
		r.Set(ClockReasons, clockIdle)
	}
	for _, field := range []Field{ECCCorrected, ECCUncorrected, RowsCorrected, RowsUncorrected, RowPending} {
		r.Set(field, 0)
	}
	r.Set(RowFailure, 0)
	if c.rowFailure {
		r.Set(RowFailure, 1)
	}
	r.Set(Recovery, c.recovery)
	// Like NVML, report neither utilization nor traffic for a MIG instance.
	if !u.mig {
		r.Set(ComputeMode, fakeComputeModes[c.group.ComputeMode.v])
		milli(Utilization, l.util)
		milli(MemoryUtilization, l.dram)
		r.Set(PCIeReplays, 0)
		count(PCIeTx, 2e9*l.util)
		count(PCIeRx, 8e9*l.util)
		if c.group.NVLink.tok != nil {
			count(NVLinkTx, 90e9*l.util)
			count(NVLinkRx, 90e9*l.util)
			r.Set(NVLinkErrors, 0)
		}
	}
	if c.group.GPM == nil || *c.group.GPM {
		milli(GraphicsActive, l.util)
		milli(SMActive, l.sm)
		milli(SMOccupancy, l.occupancy)
		milli(Tensor, l.tensor)
		milli(DRAM, l.dram)
	}
}

// appendProcesses appends the scripted processes and the first process of each task.
func (f *Fake) appendProcesses(now time.Time, s *Sample) {
	for d := range f.units {
		u := &f.units[d]
		if f.cards[u.card].lost {
			continue
		}
		for _, p := range f.script.Processes {
			if int(p.Device.v) == d {
				process := f.newProcess(d, int(p.PID.v), float64(p.Memory.v)+p.Memory.part*u.memory, p.SM.v)
				if p.Graphics {
					process.Kind = GraphicsProcess
				}
				s.Processes = append(s.Processes, process)
			}
		}
		for i := range f.tasks {
			t := &f.tasks[i]
			if t.task.PID <= 0 {
				continue
			}
			for _, at := range t.task.Devices {
				if at == d {
					use := t.loadOn(u, now)
					s.Processes = append(s.Processes, f.newProcess(d, t.task.PID, use.memory, use.util))
				}
			}
		}
	}
}

func (f *Fake) newProcess(d, pid int, memory, util float64) Process {
	if isTold := f.cards[f.units[d].card].group.ProcessLoad; isTold != nil && !*isTold {
		util = 0
	}
	return Process{
		Device: d, PID: pid, Memory: uint64(min(memory, f.units[d].memory*(1-reservedPart))), HasMemory: true,
		SMMilli: uint32(math.Round(util * 1000)), HasSM: !f.units[d].mig,
	}
}

// triggerPeriod is how often trigger files are polled.
const triggerPeriod = 50 * time.Millisecond

// playEvents applies the scripted events when their time comes or their trigger file appears.
func (f *Fake) playEvents(ctx context.Context, emit func(Signal)) error {
	done := make([]bool, len(f.script.Events))
	triggers, timed := false, false
	for _, e := range f.script.Events {
		triggers = triggers || e.Trigger.tok != nil
		timed = timed || e.At.tok != nil
	}
	if !triggers && !timed {
		<-ctx.Done()
		return nil
	}
	tick := time.NewTicker(triggerPeriod)
	defer tick.Stop()
	for {
		left := false
		for i := range f.script.Events {
			e := &f.script.Events[i]
			if e.At.tok != nil {
				if !done[i] && f.now().Sub(f.began) >= e.At.v {
					done[i] = true
					f.applyEvent(e, emit)
				}
				left = left || !done[i]
				continue
			}
			left = true
			// A file that appears again is another event.
			_, err := os.Stat(e.Trigger.v)
			there := err == nil
			if there && !done[i] {
				f.applyEvent(e, emit)
			}
			done[i] = there
		}
		if !left {
			<-ctx.Done()
			return nil
		}
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
	}
}

func (f *Fake) applyEvent(e *fakeEvent, emit func(Signal)) {
	f.mu.Lock()
	now := f.now()
	f.advance(now)
	if e.Hang.tok != nil {
		f.hang = now.Add(e.Hang.v)
		f.mu.Unlock()
		return
	}
	card := f.units[e.Device.v].card
	c := &f.cards[card]
	xid := uint32(e.XID.v)
	switch {
	case e.Lost != nil:
		c.lost = *e.Lost
		if c.lost {
			xid = 79
		}
	case e.Recovery.tok != nil:
		c.recovery = e.Recovery.v
	case e.RowFailure != nil:
		c.rowFailure = *e.RowFailure
	}
	f.advance(now)
	f.mu.Unlock()
	if xid == 0 {
		return
	}
	for d := range f.units {
		// Losing a GPU loses its instances; other XIDs name one.
		if d == int(e.Device.v) || e.Lost != nil && f.units[d].card == card {
			emit(Signal{Device: d, XID: xid, At: now})
		}
	}
}

// clockIdle is NVML's bit for low clocks because nothing runs.
const clockIdle = 1
