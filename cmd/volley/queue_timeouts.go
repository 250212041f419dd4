// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/job/jobfile"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// blockCauseWords are the causes in --cancel-blocked, by their number.
var blockCauseWords = []string{
	volleyv1.BlockCause_BLOCK_CAUSE_NO_NODES:      "no-nodes",
	volleyv1.BlockCause_BLOCK_CAUSE_POOL_LIMIT:    "pool-limit",
	volleyv1.BlockCause_BLOCK_CAUSE_NODE_SIZE:     "node-size",
	volleyv1.BlockCause_BLOCK_CAUSE_POOL_DISABLED: "pool-disabled",
}

// parseBlockedTimeouts reads the CAUSE=TIME pairs of --cancel-blocked.
func parseBlockedTimeouts(pairs []string) (list []*volleyv1.BlockedTimeout, err error) {
	for _, pair := range pairs {
		word, after, _ := strings.Cut(pair, "=")
		cause := slices.Index(blockCauseWords, word)
		d, err := jobfile.ParseDuration(after)
		if cause <= 0 || err != nil || d < time.Second {
			return nil, usagef("--cancel-blocked %q: want CAUSE=TIME, with one of %s, and at least 1s", pair, strings.Join(blockCauseWords[1:], ", "))
		}
		list = append(list, &volleyv1.BlockedTimeout{Cause: volleyv1.BlockCause(cause), AfterMs: d.Milliseconds()})
	}
	return list, nil
}

func blockedTimeoutsText(q *volleyv1.Queue) string {
	var parts []string
	for _, t := range q.GetBlockedTimeouts() {
		word := t.GetCause().String() // of a newer coordinator
		if n := int(t.GetCause()); n > 0 && n < len(blockCauseWords) {
			word = blockCauseWords[n]
		}
		parts = append(parts, word+" "+afterText(t.GetAfterMs()))
	}
	return cmp.Or(strings.Join(parts, ", "), "never")
}
