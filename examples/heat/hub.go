// SPDX-License-Identifier: Apache-2.0

package main

import (
	"encoding/gob"
	"errors"
	"fmt"
	"net"
	"os"
	"time"
)

// hot is the temperature at the left end of the rod; the other is at 0.
const hot = 100

// hub connects the ranks in a star: all messages go through rank 0.
type hub struct {
	rank     int
	patience time.Duration
	// On rank 0, links are indexed by rank. The other ranks have only their link to rank 0.
	links []*link
}

type link struct {
	net.Conn
	*gob.Encoder
	*gob.Decoder
}

func newLink(c net.Conn) *link { return &link{c, gob.NewEncoder(c), gob.NewDecoder(c)} }

// connectRanks blocks until all ranks are there: rank 0 may have been started last.
func connectRanks(rank, size int, patience time.Duration) (*hub, error) {
	h := &hub{rank: rank, patience: patience, links: make([]*link, size)}
	at, deadline := net.JoinHostPort(os.Getenv("MASTER_ADDR"), os.Getenv("MASTER_PORT")), time.Now().Add(patience)
	if rank > 0 {
		for {
			c, err := net.DialTimeout("tcp", at, time.Until(deadline))
			if err == nil {
				h.links = []*link{newLink(c)}
				return h, h.links[0].Encode(rank)
			}
			if time.Now().After(deadline) {
				return nil, fmt.Errorf("meet rank 0: %w", err)
			}
			time.Sleep(20 * time.Millisecond)
		}
	}
	l, err := net.Listen("tcp", net.JoinHostPort("", os.Getenv("MASTER_PORT")))
	if err != nil {
		return nil, err
	}
	defer func() { _ = l.Close() }()
	if t, ok := l.(*net.TCPListener); ok {
		_ = t.SetDeadline(deadline)
	}
	for here := 1; here < size; {
		c, err := l.Accept()
		if err != nil {
			return nil, fmt.Errorf("%d of %d ranks are here: %w", here, size, err)
		}
		_ = c.SetDeadline(deadline)
		other, k := 0, newLink(c)
		if k.Decode(&other) != nil || other < 1 || other >= size || h.links[other] != nil {
			_ = c.Close() // not a rank of this job
			continue
		}
		h.links[other] = k
		here++
	}
	return h, nil
}

func (h *hub) close() {
	for _, k := range h.links {
		if k != nil {
			_ = k.Close()
		}
	}
}

// exchange sends this piece's boundary cells and returns those of its neighbours.
func (h *hub) exchange(own edges) (around edges, err error) {
	h.resetDeadlines()
	if h.rank > 0 {
		return around, errors.Join(h.links[0].Encode(own), h.links[0].Decode(&around))
	}
	all := make([]edges, len(h.links))
	all[0] = own
	stop := own.Stop
	for rank, k := range h.links {
		if k == nil {
			continue
		}
		if err := k.Decode(&all[rank]); err != nil {
			return around, fmt.Errorf("rank %d: %w", rank, err)
		}
		stop = stop || all[rank].Stop
	}
	for rank, k := range h.links {
		answer := edges{Left: hot, Stop: stop}
		if rank > 0 {
			answer.Left = all[rank-1].Right
		}
		if rank < len(all)-1 {
			answer.Right = all[rank+1].Left
		}
		if k == nil {
			around = answer
		} else if err := k.Encode(answer); err != nil {
			return around, fmt.Errorf("rank %d: %w", rank, err)
		}
	}
	return around, nil
}

// gather collects the whole rod on rank 0.
func (h *hub) gather(own []float64) ([]float64, error) {
	h.resetDeadlines()
	if h.rank > 0 {
		return nil, h.links[0].Encode(own)
	}
	whole := append([]float64{}, own...)
	for rank, k := range h.links[1:] {
		var cells []float64
		if err := k.Decode(&cells); err != nil {
			return nil, fmt.Errorf("rank %d: %w", rank+1, err)
		}
		whole = append(whole, cells...)
	}
	return whole, nil
}

// resetDeadlines restarts the timeout of all links.
func (h *hub) resetDeadlines() {
	for _, k := range h.links {
		if k != nil {
			_ = k.SetDeadline(time.Now().Add(h.patience))
		}
	}
}
