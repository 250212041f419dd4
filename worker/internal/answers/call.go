// SPDX-License-Identifier: Apache-2.0

package answers

import (
	"bytes"
	"context"
	"errors"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// source is the Store or a slot's memory.
type source interface {
	takeAnswer(ctx context.Context, c *Call) (keptAnswer, error)
	putAnswer(ctx context.Context, c *Call, answer *volleyv1.Answer) error
	// expirePages ends the use of the pages at some URLs.
	expirePages(ctx context.Context, c *Call, urls []Digest)
	// markSequence says whether some GETs belong to a sequence. It returns those for which that is a change.
	markSequence(ctx context.Context, c *Call, requests []Digest, inSequence bool) []Digest
}

// keptAnswer is what a source has for a call. The fields are those of TakeAnswerResponse.
type keptAnswer struct {
	answer       *volleyv1.Answer // nil: none
	age          time.Duration
	urlVersion   uint64
	inSequence   bool
	wantsNewLook bool
}

// Sender sends a request to its server. It calls BeginTry when it has a permit, and EndTry before it tries again.
type Sender func(*http.Request, *Call) (*http.Response, error)

// Call is a request through all its tries.
type Call struct {
	keeper  *Keeper
	process *process
	request Request
	source  source // nil: its answer is not kept
	digest  Digest
	caller  *volleyv1.Caller
	client  context.Context // ends when the client leaves
	cancel  context.CancelFunc
	done    chan struct{}
	// isMetered is set while its answer must be read for its usage, even if its client leaves.
	isMetered atomic.Bool

	since    *ending   // when it began
	exchange *exchange // nil: nothing will be blamed on it
	keptAs   string    // the name of its answer in the Store; empty: none

	embedding     *embeddingCall // nil: it is none, or its records never run again
	repeatsInputs bool           // some inputs of embedding have been paid for

	// These are for a GET with a source.
	url        Digest
	noted      *notedGet
	isRepeat   bool // its try has sent it before
	kept       keptAnswer
	suspects   []Digest // what it has marked as a sequence until its answer shows whether there is one
	inSequence bool     // for its new answer
}

// BeginTry notes that the request is under way. It blocks while the task is being stopped. c may be nil.
func (c *Call) BeginTry() error {
	if c == nil {
		return nil
	}
	return c.process.admitCall(c)
}

// Meter says that a bill or a budget depends on the usage in the answer, if this is a model call. It is called before
// BeginTry. c may be nil.
func (c *Call) Meter() {
	if c != nil {
		c.isMetered.Store(c.request.Kind == ModelCall)
	}
}

// IsMetered reports whether Meter has had an effect. c may be nil.
func (c *Call) IsMetered() bool { return c != nil && c.isMetered.Load() }

// EndTry notes that the server has not served the request. c may be nil.
func (c *Call) EndTry() {
	if c != nil {
		c.process.endTry(c)
	}
}

func (c *Call) finish() {
	c.process.endTry(c)
	c.cancel()
	close(c.done)
}

// roundTrip answers from the source if it can, and otherwise buys an answer.
func (c *Call) roundTrip(req *http.Request, send Sender) (*http.Response, error) {
	if c.source == nil {
		return c.buyAnswer(req, send, nil)
	}
	c.process.awaitAbandoned(c)
	if c.request.Kind == Get {
		return c.getPage(req, send)
	}
	kept, err := c.source.takeAnswer(req.Context(), c)
	if err != nil {
		return nil, err
	}
	answer := kept.answer
	if answer != nil {
		c.rememberVectors(answer)
	} else if c.embedding != nil {
		answer, c.repeatsInputs = c.embedding.assembleAnswer(c.keeper.embeddings.listEarlier(c.embedding.options, c.caller.GetHandouts()))
	}
	if answer == nil {
		return c.buyAnswer(req, send, nil)
	}
	c.request.AddToBill(&volleyv1.Bill{Replayed: 1})
	c.noteAnswer(replayed)
	c.noteKeptAnswer(replayed)
	return toResponse(answer, req), nil
}

// getPage is roundTrip for a GET.
func (c *Call) getPage(req *http.Request, send Sender) (_ *http.Response, err error) {
	c.url = c.request.DigestURL(req.URL)
	c.noted, c.isRepeat = c.process.gets.noteRequest(c, req)
	c.kept, err = c.source.takeAnswer(req.Context(), c)
	if err != nil {
		return nil, err
	}
	if c.kept.inSequence {
		c.process.gets.noteEarlierSequence(c.noted)
	}
	if c.kept.answer == nil {
		return c.buyPage(req, send, nil)
	}
	page := toResponse(c.kept.answer, req)
	if page.Header.Get(variantHeader) != digestVariant(page.Header, req.Header) {
		return c.buyPage(req, send, nil)
	}
	if c.isKeptGet() && c.describePage(req, page).reasonToAsk() != "" {
		makeConditional(req, page.Header)
		return c.buyPage(req, send, c.kept.answer)
	}
	c.process.gets.noteContent(c.noted, c.kept.answer.GetHeader(), c.plainBodyOf(c.kept.answer))
	c.request.AddToBill(&volleyv1.Bill{Replayed: 1})
	c.noteKeptAnswer(replayed)
	return page, nil
}

// noteKeptAnswer notes that the client gets an answer that a retry would get too.
func (c *Call) noteKeptAnswer(from origin) {
	if c.keptAs != "" && c.client.Err() == nil {
		c.keeper.exchanges.noteKeptAnswer(c.exchange, keyOf(c), c.keptAs, from == replayed)
	}
}

func (c *Call) describePage(req *http.Request, page *http.Response) pageCase {
	hasLooked := len(c.keeper.looks.listEarlier(c.digest, c.caller.GetHandouts())) > 0 // before its shard was halved
	return pageCase{
		header: page.Header, age: c.kept.age, keeping: c.request.Keeping,
		saysNoCache:  strings.Contains(req.Header.Get("Cache-Control"), "no-"),
		isRepeat:     c.isRepeat,
		hasWritten:   c.process.hasSentWrite(),
		inSequence:   c.kept.inSequence,
		wantsNewLook: c.kept.wantsNewLook && !hasLooked,
	}
}

// buyPage marks what may be a sequence before the server moves its cursor, since the worker may not live to see the answer.
func (c *Call) buyPage(req *http.Request, send Sender, stale *volleyv1.Answer) (*http.Response, error) {
	gets := &c.process.gets
	beginsKnownCursor := !c.isRepeat && c.kept.answer.GetIsOfCursor()
	if beginsKnownCursor || gets.behaviourOf(c.noted) == answeredOnce {
		c.suspects = c.source.markSequence(c.client, c, gets.listWithOpeners(c.noted), true)
	}
	resp, err := c.buyAnswer(req, send, stale)
	if err == nil && resp.StatusCode == http.StatusOK {
		gets.noteServed(c.noted)
	}
	return resp, err
}

// judgeSequence learns from a page that the server has just sent or confirmed whether its GET is a sequence.
func (c *Call) judgeSequence(page *volleyv1.Answer) {
	gets := &c.process.gets
	body := c.plainBodyOf(page)
	before, after := gets.noteContent(c.noted, page.GetHeader(), body)
	switch {
	case after == changing && before != changing:
		c.source.markSequence(c.process.ctx, c, gets.listWithOpeners(c.noted), true)
	case after == constant && len(c.suspects) > 0:
		c.source.markSequence(c.process.ctx, c, c.suspects, false)
	}
	c.inSequence = after == changing
	if c.kept.inSequence && !c.inSequence { // the mark stays until a new try finds the page unchanged
		c.inSequence = c.isRepeat || !bytes.Equal(body, c.plainBodyOf(c.kept.answer))
	}
	page.IsOfCursor = after == changing || (c.inSequence && c.kept.answer.GetIsOfCursor())
}

// plainBodyOf returns a body without its Content-Encoding, if that can be undone.
func (c *Call) plainBodyOf(answer *volleyv1.Answer) []byte {
	if header := toResponse(answer, nil).Header; header.Get("Content-Encoding") != "" {
		if plain, err := c.request.Decompress(header, answer.GetBody(), maxAnswerBytes); err == nil {
			return plain
		}
	}
	return answer.GetBody()
}

// sendWrite expires pages twice: before the write, since the worker may not live to see its end, and after it, for
// those that were fetched meanwhile.
func (c *Call) sendWrite(req *http.Request, send Sender, pages source) (*http.Response, error) {
	target := *req.URL
	withoutQuery := target
	withoutQuery.RawQuery = ""
	urls := slices.Compact([]Digest{c.request.DigestURL(&target), c.request.DigestURL(&withoutQuery)})
	pages.expirePages(c.client, c, urls)
	resp, err := c.buyAnswer(req, send, nil)
	if err == nil {
		for _, location := range listLocations(&target, resp.Header) {
			urls = append(urls, c.request.DigestURL(location))
		}
	}
	pages.expirePages(c.process.ctx, c, urls)
	return resp, err
}

// noteAnswer notes what it would cost to run the call's records again. GETs are mostly free.
func (c *Call) noteAnswer(from origin) {
	switch {
	case !c.process.MayRepeat, c.request.Kind == Get, c.request.Kind == Other:
	case c.embedding == nil:
		c.keeper.purchases.noteAnswer(c.request, c.keeper.endings.listOpen(c.caller.GetHandouts(), c.since), from)
	case c.repeatsInputs && from != replayed:
		c.request.AddToBill(&volleyv1.Bill{Repeated: 1})
	}
}

func (c *Call) rememberVectors(answer *volleyv1.Answer) {
	if e := c.embedding; e != nil && len(e.inputs) > 1 {
		c.keeper.embeddings.rememberAnswer(&remembered{request: e.options, handouts: slices.Clone(c.caller.GetHandouts()), answer: answer, batch: newEmbeddedBatch(e, answer)})
	}
}

func (c *Call) isKeptGet() bool { return c.request.Kind == Get && c.request.Keeping != nil }

// buyAnswer sends the request. stale is the answer that it revalidates, or nil.
func (c *Call) buyAnswer(req *http.Request, send Sender, stale *volleyv1.Answer) (*http.Response, error) {
	ctx, cancel := context.WithCancelCause(context.WithoutCancel(req.Context()))
	c.cancel = func() { cancel(context.Cause(c.client)) }
	context.AfterFunc(c.client, func() { c.process.noteClientLeft(c) })
	resp, err := send(req.WithContext(ctx), c)
	if err != nil {
		c.finish()
		return nil, err
	}
	if isStream(resp) && c.client.Err() == nil {
		c.isMetered.Store(false) // a client that leaves a stream wants the model to stop writing
	}
	if resp.StatusCode/100 == 2 {
		from := boughtReplayable
		if c.source == nil {
			from = boughtUnreplayable
		}
		c.noteAnswer(from)
	}
	switch {
	case stale != nil && resp.StatusCode == http.StatusNotModified:
		defer c.finish()
		return c.renewAnswer(stale, resp), nil
	case !c.request.Kind.isKeepable() || !isWorthKeeping(c.request, resp):
	case c.request.Keeping != nil:
		return c.beginRecording(req, resp), nil
	default:
		if c.process.Handouts != nil { // not for the files that the worker fetches itself
			c.request.AddToBill(&volleyv1.Bill{Keepable: 1})
		}
		mayBePaid := c.request.Kind != Get || hasContentType(resp, "json") // pages and files rarely are
		if c.source != nil && mayBePaid {
			return c.beginRecording(req, resp), nil
		}
	}
	if c.request.Kind == Get {
		c.process.endTry(c) // a download may take hours
	}
	if resp.StatusCode != http.StatusSwitchingProtocols {
		resp.Body = newFinishingBody(resp.Body, c.finish, c.IsMetered())
	}
	return resp, nil
}

// renewAnswer returns a kept answer with the headers of the 304 that has confirmed it.
func (c *Call) renewAnswer(answer *volleyv1.Answer, confirmation *http.Response) *http.Response {
	_ = confirmation.Body.Close()
	for _, ofBody := range []string{"Content-Length", "Content-Encoding", "Content-Type", "Vary"} {
		confirmation.Header.Del(ofBody)
	}
	resp := toResponse(answer, confirmation.Request)
	maps.Copy(resp.Header, confirmation.Header)
	c.judgeSequence(answer)
	if c.inSequence != c.kept.inSequence || lifetimeOf(resp.Header, c.request.Keeping, defaultLifetime) > 0 {
		answer.Header = newAnswer(resp).GetHeader()
		_ = c.source.putAnswer(c.process.ctx, c, answer) // or else it is revalidated sooner
	}
	c.request.AddToBill(&volleyv1.Bill{Replayed: 1})
	return resp
}

// beginRecording returns the client's response, whose body ends when the answer is kept.
func (c *Call) beginRecording(req *http.Request, resp *http.Response) *http.Response {
	c.caller.HasLeft = c.client.Err() != nil
	body, client := io.Pipe()
	forClient := *resp
	forClient.Header = resp.Header.Clone()
	forClient.Body = body
	if c.request.Kind == Get {
		resp.Header.Set(variantHeader, digestVariant(resp.Header, req.Header))
	}
	go func() {
		err := c.recordAnswer(resp, client)
		c.finish()
		_ = client.CloseWithError(err)
	}()
	return &forClient
}

func (c *Call) recordAnswer(resp *http.Response, client io.Writer) error {
	r := &recording{resp: resp, client: client, maxBytes: maxAnswerBytes, isGet: c.request.Kind == Get, cancel: c.cancel}
	if r.isGet && !c.isKeptGet() {
		r.maxBytes = maxRememberedGetBytes
	}
	err := r.readAll()
	if errors.Is(err, errTooLarge) {
		c.countNotKept()
		c.process.endTry(c)
		r.passOn(len(r.body))
		_, err = io.Copy(client, resp.Body)
		return errors.Join(err, resp.Body.Close())
	}
	_ = resp.Body.Close() // which releases the permit
	if err == nil && c.hasSucceeded(resp, r.body) {
		answer := newAnswer(resp)
		answer.Body = r.body
		c.keepAnswer(answer)
	}
	r.passOn(len(r.body))
	return err
}

func (c *Call) keepAnswer(answer *volleyv1.Answer) {
	c.rememberVectors(answer)
	if c.request.Kind == Get {
		c.judgeSequence(answer)
	}
	if err := c.source.putAnswer(c.process.ctx, c, answer); err != nil {
		c.countNotKept()
		return
	}
	if !c.isKeptGet() || c.wouldReplay(answer) {
		c.noteKeptAnswer(boughtReplayable)
	}
	if c.kept.wantsNewLook && c.process.MayRepeat {
		c.keeper.looks.rememberAnswer(&remembered{request: c.digest, handouts: slices.Clone(c.caller.GetHandouts())})
	}
}

// wouldReplay reports whether a retry would get a page that was just kept, without a look at its server.
func (c *Call) wouldReplay(page *volleyv1.Answer) bool {
	next := pageCase{header: toResponse(page, nil).Header, keeping: c.request.Keeping, inSequence: c.inSequence, wantsNewLook: c.kept.wantsNewLook}
	return next.reasonToAsk() == ""
}

func (c *Call) hasSucceeded(resp *http.Response, body []byte) bool {
	if resp.Header.Get("Content-Encoding") == "" {
		return isSuccess(c.request.Kind, resp, body)
	}
	plain, err := c.request.Decompress(resp.Header, body, maxAnswerBytes)
	return err != nil || isSuccess(c.request.Kind, resp, plain) // what cannot be read shows no failure
}

func (c *Call) countNotKept() {
	if c.request.Keeping != nil {
		c.request.AddToBill(&volleyv1.Bill{NotKept: 1})
	}
}
