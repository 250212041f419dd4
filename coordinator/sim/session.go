// SPDX-License-Identifier: Apache-2.0

package sim

import (
	"errors"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// session is one stream. Its two ends learn of its end at different times.
type session struct {
	s *sim
	w *worker
	c *coord
	// life of the coordinator that it was opened with.
	life uint64
	// epoch of the worker process that opened it.
	epoch uint64
	hello *volleyv1.Hello

	// The coordinator's end. num and number are set when it is attached.
	num    uint32
	number uint64
	next   *volleyv1.ConnectResponse
	jobs   map[uint64]bool
	// toCoord and toWorker are the two directions.
	toCoord, toWorker pipe
	// limit: messages that arrive at the coordinator later than this were lost
	// with the connection. 0: it stands.
	limit int64
	// closed: the worker's end, cut: the coordinator's.
	closed, cut bool
	// heard is when the worker last got a message, by its clock.
	heard int64
}

func newSession(w *worker, c *coord) *session {
	s := w.s
	x := &session{s: s, w: w, c: c, life: c.life, epoch: w.epoch, jobs: map[uint64]bool{}, heard: w.boot()}
	x.toCoord = pipe{s: s, from: w.addr, to: c.id, patience: s.between(2*second, 8*second), broken: x.lost}
	x.toWorker = pipe{s: s, from: c.id, to: w.addr, patience: s.between(2*second, 8*second), broken: x.end}
	return x
}

// up sends a message to the coordinator.
func (x *session) up(m *volleyv1.ConnectRequest) {
	if x.closed {
		return
	}
	// The worker goes on to use what it has sent.
	m = proto.CloneOf(m)
	x.toCoord.send(func() {
		switch {
		case x.limit != 0 && x.s.now > x.limit:
		case !x.c.up || x.c.life != x.life:
			x.refused()
		default:
			x.c.run(x.life, func() { x.arrive(m) })
		}
	})
}

// refused: the machine is there and the process is not, or is another one.
func (x *session) refused() { x.s.after(x.s.delay(), x.lost) }

func (x *session) arrive(m *volleyv1.ConnectRequest) {
	c := x.c
	if x.cut {
		return
	}
	if h := m.GetHello(); h != nil {
		if !c.core.Leading() {
			if l := c.node.leader; l != c.id {
				x.w.hint = l
			}
			x.end()
			return
		}
		x.hello = h
		c.greeting[h] = x
		c.do(&journalv1.Entry{Op: &journalv1.Entry_WorkerHello{WorkerHello: &journalv1.WorkerHello{Hello: h}}}, func(_ state.Result, err error) {
			if err != nil {
				delete(c.greeting, h)
				x.end()
			}
		})
		return
	}
	if r := m.GetReport(); r != nil {
		if x.s.opts.Bug == BugForgetReturned {
			for _, lr := range r.GetLeases() {
				lr.Returned = nil
			}
		}
		c.do(&journalv1.Entry{Op: &journalv1.Entry_WorkerReport{WorkerReport: &journalv1.WorkerReport{
			NodeId: x.w.node, Epoch: x.epoch, Session: x.number, Report: r,
		}}}, func(_ state.Result, err error) {
			if errors.Is(err, state.ErrInvalid) {
				x.s.failf("a report is refused: %v", err)
			}
		})
	}
	if es := m.GetDeviceEvents(); len(es) > 0 {
		c.do(&journalv1.Entry{Op: &journalv1.Entry_DeviceChange{DeviceChange: &journalv1.DeviceChange{NodeId: x.w.node, Epoch: x.epoch, Events: es}}}, nil)
	}
	for _, g := range m.GetGangReady() {
		if c.sessions[x.num] == x {
			c.multiNodeReady(x, g.GetLeaseId())
		}
	}
	if m.GetHeartbeat() {
		c.core.Touch(x.w.node, x.epoch)
		x.down(func(m *volleyv1.ConnectResponse) { m.Heartbeat = true })
	}
	if m.GetDrain() && c.sessions[x.num] == x {
		c.do(&journalv1.Entry{Op: &journalv1.Entry_WorkerDrain{WorkerDrain: &journalv1.WorkerDrain{NodeId: x.w.node, Drain: true}}}, nil)
	}
	if m.GetBye() {
		c.do(&journalv1.Entry{Op: &journalv1.Entry_WorkerLeft{WorkerLeft: &journalv1.WorkerLeft{NodeId: x.w.node, Epoch: x.epoch}}}, func(state.Result, error) { x.end() })
	}
}

// down adds to the next message to the worker. What gathers before it is sent
// travels together.
func (x *session) down(add func(*volleyv1.ConnectResponse)) {
	if x.cut {
		return
	}
	if x.next == nil {
		x.next = &volleyv1.ConnectResponse{}
		x.c.later(x.s.between(0, millisecond), func() {
			m := x.next
			x.next = nil
			if m == nil || x.cut {
				return
			}
			m = proto.CloneOf(m)
			x.toWorker.send(func() { x.w.receive(x, m) })
		})
	}
	add(x.next)
}

// probe asks the worker for a sign of life.
func (x *session) probe() {
	if !x.cut {
		x.toWorker.send(func() { x.w.probed(x) })
	}
}

// end is the coordinator closing the stream, or learning that it is closed: what
// it has sent before arrives.
func (x *session) end() {
	if x.cut {
		return
	}
	x.cut = true
	c := x.c
	if c.up && c.life == x.life && c.sessions[x.num] == x {
		delete(c.sessions, x.num)
		c.run(x.life, func() { c.core.Disconnected(x.w.node, x.epoch, x.number) })
	}
	x.toWorker.send(x.lost)
}

// coordClosed is the end of this life of the coordinator.
func (x *session) coordClosed() {
	x.cut = true
	x.toWorker.send(x.lost)
}

// lost is the worker learning that the stream has ended.
func (x *session) lost() {
	if !x.closed {
		x.closed = true
		x.w.disconnected(x)
	}
}

// drop breaks the connection: each end learns of it in its own time, and of
// what is on its way to the coordinator a part arrives nevertheless.
func (x *session) drop() {
	x.limit = x.s.now + x.s.between(0, 800*millisecond)
	x.s.after(x.s.between(0, 500*millisecond), func() {
		if x.s.net.open(x.w.addr, x.c.id) {
			x.end()
		} else { // it hears nothing of it, for as long as it has patience
			x.s.after(x.toWorker.patience, x.end)
		}
	})
	x.lost()
}
