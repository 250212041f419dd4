// SPDX-License-Identifier: Apache-2.0

package answers

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/job/bill"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

func recordsOfShard(first, count, try uint64) []*volleyv1.Handout {
	return []*volleyv1.Handout{{Shard: new(uint64(7)), First: first, Count: count, Id: try}}
}

func TestRepeatsThatWouldPayAreSpared(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		batch    origin
		half     []origin
		message  string
		repeated uint64
		isSpared bool
	}{
		"model calls may be replayed": {boughtReplayable, nil, "KeyError: 'a'", 0, false},
		"a call for each record":      {boughtReplayable, []origin{replayed, boughtReplayable}, "KeyError: 'a'", 0, false},
		"a call for each batch":       {boughtReplayable, []origin{boughtReplayable}, "KeyError: 'a'", 1, true},
		"a batch of an earlier run":   {replayed, []origin{boughtReplayable}, "KeyError: 'a'", 1, true},
		"a first write in the half":   {boughtReplayable, []origin{replayed, boughtUnreplayable}, "KeyError: 'a'", 0, false},
		"writes":                      {boughtUnreplayable, []origin{boughtUnreplayable, boughtUnreplayable}, "TypeError", 2, true},
		"the error of a command":      {boughtUnreplayable, nil, "exit code 1: json.decoder.JSONDecodeError: x", 0, true},
		"a refused input":             {boughtUnreplayable, nil, "openai.BadRequestError: ValueError", 0, false},
		"a spoilt process":            {boughtUnreplayable, nil, "RuntimeError: CUDA error", 0, false},
	} {
		var k Keeper
		sum := &volleyv1.Bill{}
		request := Request{AddToBill: func(delta *volleyv1.Bill) { bill.Add(sum, delta) }}
		k.purchases.noteAnswer(request, recordsOfShard(0, 8, 1), tc.batch)
		for _, from := range tc.half {
			k.purchases.noteAnswer(request, recordsOfShard(0, 4, 2), from)
		}
		isSpared := k.SpareRepeat(recordsOfShard(4, 4, 0), tc.message)
		if isSpared != tc.isSpared || (sum.GetNotRepeated() > 0) != isSpared || sum.GetRepeated() != tc.repeated {
			t.Errorf("%s: spared %t, bill %v", name, isSpared, sum)
		}
		sparesUnpaid := k.SpareRepeat(recordsOfShard(8, 8, 0), tc.message)
		k.EndTasks(sharding.Run{First: 7, Count: 1})
		sparesRetry := k.SpareRepeat(recordsOfShard(0, 8, 0), tc.message)
		if sparesUnpaid || sparesRetry {
			t.Errorf("%s: spares unpaid records %t, a retry %t", name, sparesUnpaid, sparesRetry)
		}
	}
}

func TestRetryRepeatsNoCallThatHasOutlivedItsAttempt(t *testing.T) {
	t.Parallel()
	withBench(t, Write, func(b *bench) {
		var repeated atomic.Uint64
		b.request.AddToBill = func(delta *volleyv1.Bill) { repeated.Add(delta.GetRepeated()) }
		b.request.Keeping = nil
		time.AfterFunc(answerTime/2, func() { b.keeper.EndTasks(sharding.Run{Count: 1}) })
		b.expect("1", 1)
		b.restart()
		b.expect("2", 2)
		if repeated.Load() > 0 {
			t.Error("the retry's call counts as paid twice")
		}
	})
}
