// SPDX-License-Identifier: Apache-2.0

package answers

import (
	"maps"
	"math"
	"slices"
	"sync"

	"github.com/volley-batch/volley/internal/job/handout"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// maxExchangeBytes bounds the memory of a slot's exchanges. The oldest go first.
	maxExchangeBytes = 8 << 20
	// shareToName is how much of a record's calls must be known for the last of those to count as its last. It allows
	// for the requests that clients repeat.
	shareToName = 0.7
)

// exchange is a request and what the program has got for it.
type exchange struct {
	process   *process
	handouts  []*volleyv1.Handout
	wasShared bool        // with the records of a task that has ended
	text      requestText // only if the process held several records
	// begun and ended are ticks of exchanges.clock. ended is 0 while the program waits.
	begun, ended uint64
	hasFailed    bool // it has got an error, or its process was killed
	isCall       bool // of a model, or to a named path
	wasReplayed  bool // its answer was not bought for it
	// answer is nil unless the program has got one that it would get again. Its `failed` is empty until it is blamed.
	answer *volleyv1.BlamedAnswer
}

func (e *exchange) size() int { return entryBytes + e.text.size }

// explainsFailure is true for an error, and for a timeout of the client.
func (e *exchange) explainsFailure() bool { return e.hasFailed || e.ended == 0 }

// exchanges has those of a slot's open tasks, to tell on which answer a record has failed. The zero value is empty. It
// is safe for concurrent use.
type exchanges struct {
	mu     sync.Mutex
	job    uint64
	clock  uint64
	list   []*exchange // the oldest first
	size   int         // of list, in bytes
	blamed []*exchange
	// calls and records count all of the job's. newest has the last records of each try that are in that count.
	calls, records uint64
	newest         map[tryKey]*volleyv1.Handout
}

// beginExchange returns nil while no limit has kept an answer for the job.
func (x *exchanges) beginExchange(c *Call, url string) *exchange {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.job != c.request.Job || x.newest == nil {
		if c.request.Keeping == nil {
			return nil
		}
		x.job = c.request.Job
		x.calls = 0
		x.records = 0
		x.newest = map[tryKey]*volleyv1.Handout{}
	}
	x.clock++
	e := &exchange{process: c.process, handouts: c.caller.GetHandouts(), begun: x.clock, isCall: c.request.Kind == ModelCall || c.request.Kind == NamedPath}
	if handout.CountRecords(e.handouts) > 1 {
		e.text = newRequestText(url, c.request.Body)
	}
	x.countCall(e.handouts)
	x.list = append(x.list, e)
	x.size += e.size()
	for x.size > maxExchangeBytes {
		x.size -= x.list[0].size()
		x.list[0] = nil
		x.list = x.list[1:]
	}
	return e
}

// countCall is called under mu.
func (x *exchanges) countCall(handouts []*volleyv1.Handout) {
	x.calls++
	for _, h := range handouts {
		key := tryKey{h.GetShard(), h.GetId()}
		counted := max(h.GetFirst(), x.newest[key].GetFirst()+x.newest[key].GetCount())
		if end := h.GetFirst() + h.GetCount(); end > counted {
			x.records += end - counted
			x.newest[key] = h
		}
	}
}

// endExchange notes that the program gets a response or an error. e may be nil.
func (x *exchanges) endExchange(e *exchange, hasFailed bool) {
	if e == nil {
		return
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.clock++
	e.ended = x.clock
	e.hasFailed = hasFailed
}

// noteKeptAnswer notes that the program gets the end of an answer that is in the store. e may be nil.
func (x *exchanges) noteKeptAnswer(e *exchange, key *volleyv1.AnswerKey, name string, wasReplayed bool) {
	if e == nil {
		return
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.clock++
	e.ended = x.clock
	e.wasReplayed = wasReplayed
	e.answer = &volleyv1.BlamedAnswer{Key: key, Name: name}
}

// excuseProcess has no answer of a process blamed from now on.
func (x *exchanges) excuseProcess(p *process) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, e := range x.list {
		e.hasFailed = e.hasFailed || e.process == p
	}
}

// blameAnswers blames what may have made some records fail, and returns the answers that are known to be theirs.
// readRecord is as for Keeper.Blame.
func (x *exchanges) blameAnswers(failed []*volleyv1.Handout, readRecord func() []byte) (named []*volleyv1.BlamedAnswer) {
	x.mu.Lock()
	defer x.mu.Unlock()
	suspects := x.listLastTry(failed)
	own, share := x.listOwn(suspects, failed, readRecord)
	if share >= 1 {
		suspects = own
	}
	var lastBegun uint64
	for _, e := range own {
		if e.isCall || e.answer != nil || e.explainsFailure() { // a program may log an answer before it parses it
			lastBegun = max(lastBegun, e.begun)
		}
	}
	isFollowed := func(e *exchange) bool { return e.ended != 0 && e.ended < lastBegun && slices.Contains(own, e) }
	if slices.ContainsFunc(own, func(e *exchange) bool { return e.explainsFailure() && !isFollowed(e) }) {
		return nil
	}
	blamesAll := endsInRenewal(own, isFollowed)
	for _, e := range suspects {
		wasOfUse := isFollowed(e) && !blamesAll
		if e.answer == nil || e.hasFailed || wasOfUse {
			continue
		}
		if len(e.answer.GetFailed()) == 0 {
			x.blamed = append(x.blamed, e)
		}
		e.answer.Failed = append(e.answer.Failed, failed...)
		if share > shareToName && slices.Contains(own, e) {
			named = append(named, e.answer)
		}
	}
	return named
}

// endsInRenewal reports whether a record has bought a last answer, and got all that led to it from the store. So it is
// when that answer has replaced a blamed or a forgotten one, on whichever worker and in whichever run.
func endsInRenewal(own []*exchange, isFollowed func(*exchange) bool) bool {
	bought := slices.DeleteFunc(slices.Clone(own), func(e *exchange) bool { return e.answer == nil || e.wasReplayed })
	return len(bought) > 0 && !slices.ContainsFunc(bought, isFollowed)
}

// listOwn returns those exchanges of a try that are known to be of the failed records, and about what share of theirs
// that is. It is called under mu.
func (x *exchanges) listOwn(try []*exchange, failed []*volleyv1.Handout, readRecord func() []byte) (own []*exchange, share float64) {
	isShared := func(e *exchange) bool { return e.wasShared || !handout.Covers(failed, e.handouts) }
	if !slices.ContainsFunc(try, isShared) {
		return try, 1
	}
	var quoting []*exchange
	if readRecord != nil {
		quoting = listQuoting(try, readRecord())
	}
	own = slices.DeleteFunc(slices.Clone(try), func(e *exchange) bool { return isShared(e) && !slices.Contains(quoting, e) })
	callsPerRecord := float64(x.calls) / float64(max(x.records, 1))
	if len(own) > int(math.Ceil(callsPerRecord)) { // its words are in the requests of others too
		return nil, 0
	}
	return own, float64(len(own)) / callsPerRecord
}

// listLastTry returns the exchanges during the last try at some records, the oldest first. It is called under mu.
func (x *exchanges) listLastTry(records []*volleyv1.Handout) (list []*exchange) {
	var try []*volleyv1.Handout
	for _, e := range slices.Backward(x.list) {
		held := handout.ListOverlapping(e.handouts, records)
		if try == nil {
			try = held
		}
		if slices.ContainsFunc(held, func(h *volleyv1.Handout) bool { return h.GetId() == try[0].GetId() }) {
			list = append(list, e)
		}
	}
	slices.Reverse(list)
	return list
}

// takeBlamed returns the answers on which the records of some handouts have failed, and forgets those handouts.
func (x *exchanges) takeBlamed(isOver func(*volleyv1.Handout) bool) (blamed []*volleyv1.BlamedAnswer) {
	x.mu.Lock()
	defer x.mu.Unlock()
	isOpen := func(h *volleyv1.Handout) bool { return !isOver(h) }
	x.blamed = slices.DeleteFunc(x.blamed, func(e *exchange) bool {
		if over := slices.DeleteFunc(slices.Clone(e.answer.GetFailed()), isOpen); len(over) > 0 {
			blamed = append(blamed, &volleyv1.BlamedAnswer{Key: e.answer.GetKey(), Name: e.answer.GetName(), Failed: over[:min(len(over), maxInBlameCall)]})
		}
		e.answer.Failed = slices.DeleteFunc(e.answer.Failed, isOver)
		return len(e.answer.GetFailed()) == 0
	})
	x.list = slices.DeleteFunc(x.list, func(e *exchange) bool {
		if slices.ContainsFunc(e.handouts, isOver) {
			e.handouts = slices.DeleteFunc(slices.Clone(e.handouts), isOver)
			e.wasShared = true
		}
		isNeedless := len(e.handouts) == 0
		if isNeedless {
			x.size -= e.size()
		}
		return isNeedless
	})
	maps.DeleteFunc(x.newest, func(_ tryKey, h *volleyv1.Handout) bool { return isOver(h) })
	return blamed
}
