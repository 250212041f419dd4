// SPDX-License-Identifier: Apache-2.0

package journal

import (
	"errors"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// TestLowSpaceDelaysElection: a node without room leaves an election to the others, and not for ever.
func TestLowSpaceDelaysElection(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name   string
		low    error
		opened time.Duration // ago
		want   bool
	}{
		{"room", nil, 0, false},
		{"no room", ErrFull, 0, true},
		{"no room, and nobody else stood", ErrFull, lowSpaceElectionDelay * time.Hour, false},
	} {
		j := &Raft{cfg: RaftConfig{Heartbeat: time.Hour}, store: &store{}, space: spaceMonitor{low: tt.low}, opened: time.Now().Add(-tt.opened)}
		_, in := raft.NewInmemTransport("a")
		w, err := newTransport(in, false, nil)
		if err != nil {
			t.Fatal(err)
		}
		w.delayElection = j.staysOutOfElections
		err = w.RequestPreVote("b", "b", &raft.RequestPreVoteRequest{}, &raft.RequestPreVoteResponse{})
		if errors.Is(err, errLowSpace) != tt.want { // without, it fails for want of a connection
			t.Errorf("%s: %v", tt.name, err)
		}
		if err := w.Close(); err != nil {
			t.Fatal(err)
		}
	}
}
