// SPDX-License-Identifier: Apache-2.0

package journal

import (
	"io"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// TestPipelineWithoutReader: raft stops reading the answers of a pipeline when one
// of them says that another node leads, and may send once more before it notices.
// Neither that nor the end of the pipeline may wait for a reader.
func TestPipelineWithoutReader(t *testing.T) {
	t.Parallel()
	open := func() *raft.NetworkTransport {
		tr, err := raft.NewTCPTransport("127.0.0.1:0", nil, 2, time.Minute, io.Discard)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = tr.Close() })
		return tr
	}
	follower, leader := open(), open()
	stop := make(chan struct{})
	defer close(stop)
	go func() {
		for {
			select {
			case r := <-follower.Consumer():
				// What it was sent, so that the order shows.
				r.Respond(&raft.AppendEntriesResponse{Term: 100 + r.Command.(*raft.AppendEntriesRequest).Term}, nil)
			case <-stop:
				return
			}
		}
	}()
	w, err := newTransport(leader, false, nil)
	if err != nil {
		t.Fatal(err)
	}
	p, err := w.AppendEntriesPipeline("b", follower.LocalAddr())
	if err != nil {
		t.Fatal(err)
	}
	const sent = 10
	within := func(what string, f func() error) {
		t.Helper()
		done := make(chan error, 1)
		go func() { done <- f() }()
		select {
		case err := <-done:
			if err != nil {
				t.Fatalf("%s: %v", what, err)
			}
		case <-time.After(3 * time.Minute):
			t.Fatalf("%s hangs", what)
		}
	}
	within("a pipeline without a reader", func() error {
		for i := range uint64(sent) {
			if _, err := p.AppendEntries(&raft.AppendEntriesRequest{Term: i}, &raft.AppendEntriesResponse{}); err != nil {
				return err
			}
		}
		return nil
	})
	within("reading late", func() error {
		for i := range uint64(sent) {
			if f := <-p.Consumer(); f.Request().Term != i || f.Response().Term != 100+i {
				t.Errorf("answer %d is that to %d: %d", i, f.Request().Term, f.Response().Term)
			}
		}
		return nil
	})
	within("an end with answers that nobody has read", func() error {
		for i := range uint64(sent) {
			if _, err := p.AppendEntries(&raft.AppendEntriesRequest{Term: i}, &raft.AppendEntriesResponse{}); err != nil {
				return err
			}
		}
		return p.Close()
	})
	within("a second end", p.Close)
}
