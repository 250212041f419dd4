// SPDX-License-Identifier: Apache-2.0

package nemesis

import (
	"net"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/testing/arrivals"
)

// slow takes a while to send.
type slow struct {
	net.Conn
	by time.Duration
}

func (s slow) Write(b []byte) (int, error) {
	defer func() { <-time.After(s.by) }()
	return s.Conn.Write(b)
}

// TestLate: a task lets permits go that are not good any more, and the server gets to know
// of those that were too late by the end of their use.
func TestLate(t *testing.T) {
	t.Parallel()
	to, at := net.Pipe()
	s := &sinkService{asked: arrivals.New()}
	done := make(chan struct{})
	go func() {
		defer close(done)
		s.serveAsked(at)
	}()
	const hour = 3.6e6
	for _, use := range []struct {
		since  time.Duration
		goodMs float64
		by     time.Duration
	}{{0, hour, 0}, {time.Hour + 1, hour, 0}, {time.Hour - time.Minute, hour, 0}, {time.Second, 2000, 1100 * time.Millisecond}} {
		if err := usePermit(slow{to, use.by}, now()-int64(use.since), use.goodMs); err != nil {
			t.Fatal(err)
		}
	}
	_ = to.Close()
	<-done
	if s.asked.Len() != 3 || len(s.late) != 1 || s.late[0].Good != 2*time.Second || s.late[0].After < s.late[0].Good {
		t.Errorf("%d uses, late: %v", s.asked.Len(), s.late)
	}
}
