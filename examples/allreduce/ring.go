// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bufio"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"net"
	"time"
)

// ring holds one rank's connections to its two neighbours.
type ring struct {
	rank, size  int
	patience    time.Duration
	left, right net.Conn
}

// hello is what a rank tells rank 0.
type hello struct {
	Rank int
	Port string
}

// joinRing builds the ring: rank 0 collects the addresses of all ranks and sends the list back.
func joinRing(rank, size int, addr, port string, patience time.Duration) (*ring, error) {
	r := &ring{rank: rank, size: size, patience: patience}
	if size == 1 {
		return r, nil
	}
	l, err := net.Listen("tcp", ":0")
	if err != nil {
		return nil, err
	}
	defer func() { _ = l.Close() }()
	deadline := time.Now().Add(patience)
	_, own, err := net.SplitHostPort(l.Addr().String())
	if err != nil {
		return nil, err
	}
	var ranks []string
	if rank == 0 {
		ranks, err = collect(size, net.JoinHostPort(addr, own), port, deadline)
	} else {
		ranks, err = register(hello{rank, own}, net.JoinHostPort(addr, port), deadline)
	}
	if err != nil {
		return nil, err
	}
	if r.right, err = dial(ranks[(rank+1)%size], deadline); err != nil {
		return nil, fmt.Errorf("rank %d: %w", (rank+1)%size, err)
	}
	if t, ok := l.(*net.TCPListener); ok {
		_ = t.SetDeadline(deadline)
	}
	if r.left, err = l.Accept(); err != nil {
		r.close()
		return nil, fmt.Errorf("rank %d: %w", (rank+size-1)%size, err)
	}
	return r, nil
}

// collect runs on rank 0. It waits for all other ranks to register, then sends them the list.
func collect(size int, own, port string, deadline time.Time) ([]string, error) {
	l, err := net.Listen("tcp", net.JoinHostPort("", port))
	if err != nil {
		return nil, err
	}
	defer func() { _ = l.Close() }()
	if t, ok := l.(*net.TCPListener); ok {
		_ = t.SetDeadline(deadline)
	}
	ranks := make([]string, size)
	ranks[0] = own
	var conns []net.Conn
	defer func() {
		for _, c := range conns {
			_ = c.Close()
		}
	}()
	for len(conns) < size-1 {
		c, err := l.Accept()
		if err != nil {
			return nil, fmt.Errorf("%d of %d ranks are here: %w", len(conns)+1, size, err)
		}
		_ = c.SetDeadline(deadline)
		var h hello
		if json.NewDecoder(io.LimitReader(c, 1<<10)).Decode(&h) != nil || h.Rank < 1 || h.Rank >= size || ranks[h.Rank] != "" {
			_ = c.Close() // not a rank of this job
			continue
		}
		host, _, err := net.SplitHostPort(c.RemoteAddr().String())
		if err != nil {
			return nil, err
		}
		ranks[h.Rank] = net.JoinHostPort(host, h.Port)
		conns = append(conns, c)
	}
	for _, c := range conns {
		if err := json.NewEncoder(c).Encode(ranks); err != nil {
			return nil, err
		}
	}
	return ranks, nil
}

// register sends this rank's port to rank 0 and returns the addresses of all ranks.
func register(h hello, master string, deadline time.Time) (ranks []string, err error) {
	c, err := dial(master, deadline)
	if err != nil {
		return nil, err
	}
	defer func() { _ = c.Close() }()
	_ = c.SetDeadline(deadline)
	if err := json.NewEncoder(c).Encode(h); err != nil {
		return nil, err
	}
	return ranks, json.NewDecoder(c).Decode(&ranks)
}

// dial retries until the peer listens: all ranks start at once, and rank 0 may be the last.
func dial(addr string, deadline time.Time) (net.Conn, error) {
	for {
		c, err := net.DialTimeout("tcp", addr, time.Until(deadline))
		if err == nil || time.Now().After(deadline) {
			return c, err
		}
		time.Sleep(20 * time.Millisecond)
	}
}

func (r *ring) close() {
	for _, c := range []net.Conn{r.left, r.right} {
		if c != nil {
			_ = c.Close()
		}
	}
}

// chunk returns chunk n of the vector, which has one chunk per rank.
func (r *ring) chunk(v []float64, n int) []float64 {
	n = (n + 2*r.size) % r.size
	return v[n*len(v)/r.size : (n+1)*len(v)/r.size]
}

// allreduce replaces the vector by the sum over all ranks.
func (r *ring) allreduce(v []float64) error {
	for step := range r.size - 1 {
		into := r.chunk(v, r.rank-step-1)
		if err := r.exchange(r.chunk(v, r.rank-step), len(into), func(i int, x float64) { into[i] += x }); err != nil {
			return err
		}
	}
	for step := range r.size - 1 {
		into := r.chunk(v, r.rank-step)
		if err := r.exchange(r.chunk(v, r.rank-step+1), len(into), func(i int, x float64) { into[i] = x }); err != nil {
			return err
		}
	}
	return nil
}

// exchange sends to the right while it receives from the left: if all ranks sent first, they would
// deadlock once the socket buffers are full.
func (r *ring) exchange(out []float64, n int, receive func(int, float64)) error {
	deadline := time.Now().Add(r.patience)
	sent := make(chan error, 1)
	go func() {
		_ = r.right.SetWriteDeadline(deadline)
		w := bufio.NewWriterSize(r.right, 64<<10)
		var b [8]byte
		for _, x := range out {
			binary.LittleEndian.PutUint64(b[:], math.Float64bits(x))
			_, _ = w.Write(b[:]) // an error stays until Flush
		}
		sent <- w.Flush()
	}()
	_ = r.left.SetReadDeadline(deadline)
	buf := make([]byte, 8*n)
	_, err := io.ReadFull(r.left, buf)
	if err != nil {
		err = fmt.Errorf("receive from rank %d: %w", (r.rank+r.size-1)%r.size, err)
		_ = r.right.Close() // ends the sender too
	}
	for i := 0; err == nil && i < n; i++ {
		receive(i, math.Float64frombits(binary.LittleEndian.Uint64(buf[8*i:])))
	}
	if sendErr := <-sent; sendErr != nil && err == nil {
		err = fmt.Errorf("send to rank %d: %w", (r.rank+1)%r.size, sendErr)
	}
	return err
}
