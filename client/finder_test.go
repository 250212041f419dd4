// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestFinderOrder: hints and what was given are tried in turn, an address that
// has answered comes before those that have not, and hints do not keep the finder
// from what it was given.
func TestFinderOrder(t *testing.T) {
	t.Parallel()
	var tried []string
	var hints []string
	dead := map[string]bool{}
	f, err := NewFinder([]string{"a", "b"}, func(_ context.Context, addr string) (*grpc.ClientConn, error) {
		tried = append(tried, addr)
		if dead[addr] {
			return nil, errors.New("dead")
		}
		return grpc.NewClient("passthrough:///"+addr, grpc.WithTransportCredentials(insecure.NewCredentials()))
	})
	if err != nil {
		t.Fatal(err)
	}
	f.Also(func() []string { return hints })
	dial := func(n int, answer error) {
		t.Helper()
		for range n {
			c, err := f.Dial(t.Context())
			if err != nil {
				continue
			}
			_ = c.noteLeaderRedirect(answer)
			if err := c.Close(); err != nil {
				t.Error(err)
			}
		}
	}
	want := func(what string, list ...string) {
		t.Helper()
		if diff := cmp.Diff(list, tried); diff != "" {
			t.Errorf("%s: %s", what, diff)
		}
		tried = nil
	}
	away := status.Error(codes.Unavailable, "away")
	dial(5, away)
	want("without hints", "a", "b", "a", "b", "a")
	dial(2, nil)
	want("one that answers", "b", "b")
	hints = []string{"lead", "a", "c"}
	dial(1, nil)
	want("with hints", "lead")
	dead["lead"] = true
	dial(4, away)
	want("the leader dies", "lead", "b", "c", "b")

	// A forger names more than anybody can try.
	hints = nil
	for i := range 100 {
		at := string(rune('A' + i%26))
		hints = append(hints, at)
		dead[at] = true
	}
	dial(20, away)
	for _, given := range []string{"a", "b"} {
		if !slices.Contains(tried, given) {
			t.Errorf("%s was not tried: %v", given, tried)
		}
	}
	tried = nil

	// Who is asked says who leads: that one is next, once.
	st, err := status.New(codes.Unavailable, "not here").WithDetails(&volleyv1.NotLeader{LeaderAddr: "elsewhere"})
	if err != nil {
		t.Fatal(err)
	}
	hints = nil
	dial(1, st.Err())
	tried = nil
	dial(1, away)
	want("sent", "elsewhere")
}
