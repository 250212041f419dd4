// SPDX-License-Identifier: Apache-2.0

package sim

// network tracks which machine reaches which. Coordinators are 0 to N-1, and
// workers follow. Each direction is cut separately, possibly by several faults
// at once.
type network struct {
	n    int
	cuts []int
	gen  int
}

func newNetwork(n int) *network { return &network{n: n, cuts: make([]int, n*n)} }

func (w *network) open(from, to int) bool { return w.cuts[from*w.n+to] == 0 }

func (w *network) both(a, b int) bool { return w.open(a, b) && w.open(b, a) }

// cut blocks directions until heal is called.
func (w *network) cut(pairs [][2]int) (heal func()) {
	for _, p := range pairs {
		w.cuts[p[0]*w.n+p[1]]++
	}
	gen := w.gen
	return func() {
		if gen != w.gen {
			return
		}
		for _, p := range pairs {
			w.cuts[p[0]*w.n+p[1]]--
		}
	}
}

// heal ends all cuts.
func (w *network) heal() {
	clear(w.cuts)
	w.gen++
}

// pipe is one direction of a connection. Messages arrive in order; during a
// partition, later or never.
type pipe struct {
	s        *sim
	from, to int
	items    []item
	lastAt   int64
	running  bool
	// broken is called when nothing has got through for the length of timeout.
	timeout int64
	stuck   int64
	broken  func()
	dead    bool
}

type item struct {
	at  int64
	run func()
}

func (p *pipe) send(run func()) {
	if p.dead {
		return
	}
	p.lastAt = max(p.lastAt, p.s.now+p.s.delay())
	p.items = append(p.items, item{p.lastAt, run})
	p.next()
}

// retransmit is how often a cut connection tries again.
const retransmit = 200 * millisecond

func (p *pipe) next() {
	if p.running || len(p.items) == 0 || p.dead {
		return
	}
	p.running = true
	wait := p.items[0].at - p.s.now
	if p.stuck > 0 {
		wait = retransmit
	}
	p.s.after(max(wait, 0), func() {
		p.running = false
		if p.dead || len(p.items) == 0 {
			return
		}
		switch {
		case p.s.net.both(p.from, p.to):
			p.stuck = 0
			it := p.items[0]
			p.items = p.items[1:]
			it.run()
		case p.stuck == 0:
			p.stuck = p.s.now
			// If only the reverse direction is cut, the first message still arrives,
			// though it is not acknowledged.
			if p.s.net.open(p.from, p.to) {
				it := p.items[0]
				p.items = p.items[1:]
				it.run()
			}
		case p.s.now-p.stuck > p.timeout:
			p.dead = true
			p.broken()
			return
		}
		p.next()
	})
}
