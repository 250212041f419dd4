// SPDX-License-Identifier: Apache-2.0

package answers

import (
	"math/rand/v2"
	"net/http"
	"regexp"
	"sync/atomic"
	"time"

	"github.com/volley-batch/volley/internal/job/handout"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// Program is what a Keeper needs to know of a process.
type Program struct {
	// Handouts returns the records that it works on now. It may be nil without MayRepeat.
	Handouts func() []*volleyv1.Handout
	// MayRepeat says that the worker may hand out a record again within one attempt.
	MayRepeat bool
	// Patience is how long its answers under way are awaited when it is stopped, or has ended.
	Patience time.Duration
}

// Keeper serves the processes of one slot, one after the other. It is safe for concurrent use.
type Keeper struct {
	Store *Store

	memory     memory
	embeddings memory // by embeddingCall.options
	looks      memory // the GETs with which open attempts have had their new look, without answers
	purchases  purchases
	exchanges  exchanges
	endings    endings
	current    atomic.Pointer[process] // nil: none runs
	last       atomic.Pointer[process] // which may have ended
}

// BeginProcess is called before a process can make requests.
func (k *Keeper) BeginProcess(program Program) {
	p := newProcess(program)
	k.current.Store(p)
	k.last.Store(p)
}

// EndProcess blocks until the answers that a process has left under way are kept.
func (k *Keeper) EndProcess() {
	if p := k.findProcess(); p != nil {
		p.awaitLastAnswers()
		k.current.Store(nil)
	}
}

// Blame notes that records have failed by themselves, and returns the kept answers after which they have, as far as
// that is known. readRecord may be nil. It returns the JSON of the one record, or nil.
func (k *Keeper) Blame(failed []*volleyv1.Handout, readRecord func() []byte) []*volleyv1.BlamedAnswer {
	return k.exchanges.blameAnswers(failed, readRecord)
}

// ExcuseProcess says that the last process was killed, so that its answers are to blame for no further failure.
func (k *Keeper) ExcuseProcess() { k.exchanges.excuseProcess(k.last.Load()) }

// EndTasks forgets what only the attempts at these tasks could use. It returns what is for Store.ReportBlame.
func (k *Keeper) EndTasks(tasks sharding.Run) []*volleyv1.BlamedAnswer {
	isOver := func(h *volleyv1.Handout) bool {
		return handout.FirstTask(h) >= tasks.First && handout.FirstTask(h) < tasks.End()
	}
	k.endings.addEnding(isOver)
	k.memory.forgetHandouts(isOver)
	k.embeddings.forgetHandouts(isOver)
	k.looks.forgetHandouts(isOver)
	k.purchases.forgetHandouts(isOver)
	if p := k.findProcess(); p != nil {
		p.gets.endHandouts(isOver)
	}
	return k.exchanges.takeBlamed(isOver)
}

// Hold prepares the stop of a process: it sends no further request, and gets the answers under way. The channel is
// closed when it has had time to record them. It is nil if there is nothing to wait for.
func (k *Keeper) Hold() <-chan struct{} {
	if p := k.findProcess(); p != nil {
		return p.holdRequests()
	}
	return nil
}

// GiveUp ends all waiting for the answers of a process that is killed.
func (k *Keeper) GiveUp() {
	if p := k.findProcess(); p != nil {
		p.stop()
	}
}

// NoteOwnCall says that the process makes a paid call which the keeper does not see. k may be nil.
func (k *Keeper) NoteOwnCall(job uint64, addToBill func(*volleyv1.Bill)) {
	if p := k.findProcess(); p != nil && p.MayRepeat {
		k.purchases.noteAnswer(Request{Job: job, AddToBill: addToBill}, p.Handouts(), boughtUnreplayable)
	}
}

// parserError matches what a program raises on an answer that it does not expect. A refusal of the server, a corrupt
// file, or a spoilt process has other errors, and these are worth another try.
var parserError = regexp.MustCompile(`^(exit code \d+: )?([\w.]+\.)?(Key|Index|Attribute|Type|Value|Name|UnboundLocal|Reference|Syntax|JSONDecode|Validation)Error\b`)

// SpareRepeat reports whether failed records should not run again: all the errors are those of a parser, and their answers
// would be bought again. If so, it notes that in the bill.
func (k *Keeper) SpareRepeat(records []*volleyv1.Handout, messages ...string) bool {
	for _, message := range messages {
		if !parserError.MatchString(message) {
			return false
		}
	}
	return k.purchases.spareRepeat(records)
}

func (k *Keeper) findProcess() *process {
	if k == nil {
		return nil
	}
	return k.current.Load()
}

// robotsPath is fetched by the worker, and not by the program.
const robotsPath = "/robots.txt"

// RoundTrip answers a request, with send if it has to. It may change req. k may be nil.
func (k *Keeper) RoundTrip(req *http.Request, r Request, send Sender) (resp *http.Response, err error) {
	p := k.findProcess()
	if p == nil {
		return send(req, nil)
	}
	c := &Call{keeper: k, process: p, request: r, client: req.Context(), caller: &volleyv1.Caller{Job: r.Job, Call: rand.Uint64()}, done: make(chan struct{})}
	c.since = k.endings.markNow()
	var from source
	switch {
	case r.Keeping != nil:
		from = k.Store
	case p.MayRepeat:
		from = &k.memory
	}
	if from != nil && r.Kind.isKeepable() {
		c.source = from
		c.digest = r.Digest(r.Body)
	}
	if p.Handouts != nil {
		c.caller.Handouts = p.Handouts()
	}
	if len(c.caller.GetHandouts()) > 0 && req.URL.Path != robotsPath {
		c.exchange = k.exchanges.beginExchange(c, req.URL.String())
		defer func() { k.exchanges.endExchange(c.exchange, err != nil || resp.StatusCode >= http.StatusBadRequest) }()
	}
	if p.MayRepeat {
		c.embedding = parseEmbeddingCall(req.URL.Path, r)
	}
	if from != nil && r.Kind == Write {
		return c.sendWrite(req, send, from)
	}
	return c.roundTrip(req, send)
}
