// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"iter"
	"slices"
	"testing"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/embedded"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestListOfTasksOutlivesTheOwner(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		ranked              bool
		before, after, want []uint64
		fails               bool
	}{
		"by index":                 {before: []uint64{0, 2}, after: []uint64{0, 1, 2, 3}, want: []uint64{0, 2, 3}},
		"the last one has gone":    {before: []uint64{0, 2}, after: []uint64{0, 3}, want: []uint64{0, 2, 3}},
		"ranked":                   {ranked: true, before: []uint64{5, 1}, after: []uint64{5, 1, 0, 7}, want: []uint64{5, 1, 0, 7}},
		"ranked, without the last": {ranked: true, before: []uint64{5, 1}, after: []uint64{5, 0}, want: []uint64{5, 1}, fails: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			open := func(ctx context.Context, _ sessionOptions) (*session, error) {
				in, err := embedded.Open(ctx, embedded.Config{Dir: dir})
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { _ = in.Close() })
				return &session{Client: in.Client(), embedded: in, onlyReads: true}, nil
			}
			owner, _ := open(t.Context(), sessionOptions{})
			s, _ := open(t.Context(), sessionOptions{})
			s.reopen = open
			list := func() iter.Seq2[*volleyv1.Child, error] {
				return func(yield func(*volleyv1.Child, error) bool) {
					indexes := tt.before
					if s.embedded.IsOwner() {
						indexes = tt.after
					}
					for _, i := range indexes {
						yield(&volleyv1.Child{Index: i}, nil)
					}
					if !s.embedded.IsOwner() {
						yield(nil, &client.Error{Kind: client.Unreachable, Err: owner.close()})
					}
				}
			}
			var got []uint64
			var failure error
			for c, err := range resumeTasks(t.Context(), s, tt.ranked, list) {
				if failure = err; err == nil {
					got = append(got, c.Index)
				}
			}
			if !slices.Equal(got, tt.want) || (failure != nil) != tt.fails {
				t.Errorf("got %v and %v, want %v", got, failure, tt.want)
			}
		})
	}
}
