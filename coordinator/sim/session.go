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

	// The coordinator's end. workerNum and number are set when it is attached.
	workerNum uint32
	number    uint64
	next      *volleyv1.ConnectResponse
	jobs      map[uint64]bool
	// toCoord and toWorker are the two directions.
	toCoord, toWorker pipe
	// Messages that reach the coordinator after dropAfter are lost with the
	// connection. 0 while it is intact.
	dropAfter int64
	// Whether the worker's end and the coordinator's are closed.
	workerClosed, coordClosed bool
	// heard is when the worker last got a message, by its clock.
	heard int64
}

func newSession(w *worker, c *coord) *session {
	s := w.s
	x := &session{s: s, w: w, c: c, life: c.life, epoch: w.epoch, jobs: map[uint64]bool{}, heard: w.boot()}
	x.toCoord = pipe{s: s, from: w.addr, to: c.id, timeout: s.between(2*second, 8*second), broken: x.closeAtWorker}
	x.toWorker = pipe{s: s, from: c.id, to: w.addr, timeout: s.between(2*second, 8*second), broken: x.closeAtCoord}
	return x
}

// sendRequest sends a message to the coordinator.
func (x *session) sendRequest(m *volleyv1.ConnectRequest) {
	if x.workerClosed {
		return
	}
	// The worker keeps using the message.
	m = proto.CloneOf(m)
	x.toCoord.send(func() {
		switch {
		case x.dropAfter != 0 && x.s.now > x.dropAfter:
		case !x.c.up || x.c.life != x.life:
			x.refuse()
		default:
			x.c.run(x.life, func() { x.handleRequest(m) })
		}
	})
}

// refuse is a refused connection: the machine is up, but the process has ended.
func (x *session) refuse() { x.s.after(x.s.delay(), x.closeAtWorker) }

func (x *session) handleRequest(m *volleyv1.ConnectRequest) {
	c := x.c
	if x.coordClosed {
		return
	}
	if h := m.GetHello(); h != nil {
		if !c.core.Leading() {
			if l := c.node.leader; l != c.id {
				x.w.nextCoord = l
			}
			x.closeAtCoord()
			return
		}
		x.hello = h
		c.pending[h] = x
		c.do(&journalv1.Entry{Op: &journalv1.Entry_WorkerHello{WorkerHello: &journalv1.WorkerHello{Hello: h}}}, func(_ state.Result, err error) {
			if err != nil {
				delete(c.pending, h)
				x.closeAtCoord()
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
		if c.sessions[x.workerNum] == x {
			c.multiNodeReady(x, g.GetLeaseId())
		}
	}
	if m.GetHeartbeat() {
		c.core.Touch(x.w.node, x.epoch)
		x.queueResponse(func(m *volleyv1.ConnectResponse) { m.Heartbeat = true })
	}
	if m.GetDrain() && c.sessions[x.workerNum] == x {
		c.do(&journalv1.Entry{Op: &journalv1.Entry_WorkerDrain{WorkerDrain: &journalv1.WorkerDrain{NodeId: x.w.node, Drain: true, Fault: m.GetFault()}}}, nil)
	}
	if m.GetBye() {
		c.do(&journalv1.Entry{Op: &journalv1.Entry_WorkerLeft{WorkerLeft: &journalv1.WorkerLeft{NodeId: x.w.node, Epoch: x.epoch}}}, func(state.Result, error) { x.closeAtCoord() })
	}
}

// queueResponse adds to the next message to the worker. What accumulates before
// it is sent travels together.
func (x *session) queueResponse(add func(*volleyv1.ConnectResponse)) {
	if x.coordClosed {
		return
	}
	if x.next == nil {
		x.next = &volleyv1.ConnectResponse{}
		x.c.later(x.s.between(0, millisecond), func() {
			m := x.next
			x.next = nil
			if m == nil || x.coordClosed {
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
	if !x.coordClosed {
		x.toWorker.send(func() { x.w.handleProbe(x) })
	}
}

// closeAtCoord closes the coordinator's end. Messages that it has sent still
// arrive.
func (x *session) closeAtCoord() {
	if x.coordClosed {
		return
	}
	x.coordClosed = true
	c := x.c
	if c.up && c.life == x.life && c.sessions[x.workerNum] == x {
		delete(c.sessions, x.workerNum)
		c.run(x.life, func() { c.core.Disconnected(x.w.node, x.epoch, x.number) })
	}
	x.toWorker.send(x.closeAtWorker)
}

// coordStopped closes the coordinator's end when its engine stops.
func (x *session) coordStopped() {
	x.coordClosed = true
	x.toWorker.send(x.closeAtWorker)
}

// closeAtWorker is the worker learning that the stream has ended.
func (x *session) closeAtWorker() {
	if !x.workerClosed {
		x.workerClosed = true
		x.w.handleDisconnect(x)
	}
}

// drop breaks the connection. Each end notices at a different time, and some
// messages in flight still reach the coordinator.
func (x *session) drop() {
	x.dropAfter = x.s.now + x.s.between(0, 800*millisecond)
	x.s.after(x.s.between(0, 500*millisecond), func() {
		if x.s.net.open(x.w.addr, x.c.id) {
			x.closeAtCoord()
		} else { // it notices only after the timeout
			x.s.after(x.toWorker.timeout, x.closeAtCoord)
		}
	})
	x.closeAtWorker()
}

func (x *session) grant(st *state.State, g *volleyv1.Grant) {
	x.queueResponse(func(m *volleyv1.ConnectResponse) {
		if j := st.Job(g.GetJob()); j != nil && !x.jobs[g.GetJob()] {
			x.jobs[g.GetJob()] = true
			m.Jobs = append(m.Jobs, &volleyv1.WorkerJob{Job: j.ID, JobId: j.IDString(), Spec: j.Spec, Size: j.Size})
		}
		m.Grants = append(m.Grants, g)
	})
}
