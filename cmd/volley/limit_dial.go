// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bufio"
	"context"
	"net"
	"sync"

	"github.com/volley-batch/volley/worker/limit"
)

// permitDialer connects to the source of permits: the task's worker or, outside tasks, the
// coordinator, through an in-process client with the same line protocol. Those permits are charged
// to the user and to no job.
func (a *app) permitDialer(ctx context.Context) (func() (net.Conn, error), func(), error) {
	if path := a.getenv("VOLLEY_SOCKET"); path != "" {
		return func() (net.Conn, error) { return net.Dial("unix", path) }, func() {}, nil
	}
	s, err := a.openSession(ctx, sessionOptions{})
	if err != nil {
		return nil, nil, err
	}
	taker, close := limit.Connect(func(ctx context.Context) (limit.Stream, error) { return s.Permits(ctx) }, func(err error) {
		a.logger().Error("no permits are given", "error", err)
	})
	var doors sync.WaitGroup
	dial := func() (net.Conn, error) {
		ours, theirs := net.Pipe()
		lines := limit.NewLineServer(limit.Requester{Taker: taker}, func(line []byte) bool {
			_, err := theirs.Write(line)
			return err == nil
		})
		doors.Go(func() {
			defer lines.Close()
			for in, more := bufio.NewScanner(theirs), true; more; {
				more = in.Scan() && lines.Serve(in.Bytes())
			}
		})
		return ours, nil
	}
	end := func() {
		doors.Wait() // the permit is given back
		close()
		if err := s.close(); err != nil {
			a.logger().Debug("cannot close the session", "error", err)
		}
	}
	return dial, end, nil
}
