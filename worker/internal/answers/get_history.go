// SPDX-License-Identifier: Apache-2.0

package answers

import (
	"crypto/sha256"
	"net/http"
	"slices"
	"sync"

	"github.com/volley-batch/volley/internal/job/handout"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// maxNotedGets is for how many other GETs one is remembered at least.
	maxNotedGets = 1 << 14
	// maxRecentGets is how many are searched for the openers of a sequence, and maxOpeners how many of those are taken.
	maxRecentGets = 512
	maxOpeners    = 16
)

// behaviour is what one try has seen of the answers to a GET.
type behaviour int

const (
	unanswered   behaviour = iota
	answeredOnce           // a repeat will show whether it is a sequence
	constant
	changing // it is a sequence
)

// notedGet stands for the equal GETs of one try. Its fields belong to getHistory.mu.
type notedGet struct {
	request   Digest
	server    string              // limit and host
	handouts  []*volleyv1.Handout // of the last time that it was sent
	behaviour behaviour
	content   Digest // of the first answer; zero: not known
	clues     *clues // nil once it has left getHistory.recent
	// previousOpener is the try's GET before the first of these, if that has supplied one of its values. It outlasts
	// getHistory.recent, since a program may fetch thousands of items between two pages.
	previousOpener []Digest

	isRepeated    bool
	wasInSequence bool // in an earlier try
	isOver        bool // the tasks of handouts have ended
}

func (g *notedGet) isOfTry(now []*volleyv1.Handout) bool {
	return len(now) == 0 || (handout.Continues(g.handouts, now) && !handout.Repeats(g.handouts, now))
}

func (g *notedGet) mayLeadTo(later *notedGet) bool {
	return g.server == later.server && g.behaviour != unanswered && g.isOfTry(later.handouts)
}

// getHistory finds the sequences among the GETs of a process. The zero value is empty. It is safe for concurrent use.
type getHistory struct {
	mu           sync.Mutex
	newer, older map[Digest]*notedGet // newer becomes older when it is full
	recent       []*notedGet          // the oldest first
}

// noteRequest reports whether the call's try has sent this GET before.
func (h *getHistory) noteRequest(c *Call, req *http.Request) (g *notedGet, isRepeat bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	now := c.caller.GetHandouts()
	g = h.newer[c.digest]
	if g == nil {
		g = h.older[c.digest]
	}
	isRepeat = g != nil && g.isOfTry(now)
	if !isRepeat {
		g = &notedGet{request: c.digest, server: c.request.Limit + " " + req.URL.Host, handouts: now, clues: newClues(req, c.request.Body)}
		h.addRecent(g)
	}
	g.handouts = now
	g.isRepeated = isRepeat
	g.isOver = false
	if h.newer == nil || len(h.newer) == maxNotedGets {
		h.older = h.newer
		h.newer = map[Digest]*notedGet{}
	}
	h.newer[c.digest] = g
	return g, isRepeat
}

// findPrevious returns the last of some GETs that may have led to g, or nil.
func findPrevious(gets []*notedGet, g *notedGet) *notedGet {
	for _, earlier := range slices.Backward(gets) {
		if earlier.mayLeadTo(g) {
			return earlier
		}
	}
	return nil
}

func (h *getHistory) addRecent(g *notedGet) {
	if previous := findPrevious(h.recent, g); previous != nil && previous.clues.suppliesValueOf(g.clues) {
		g.previousOpener = []Digest{previous.request}
	}
	if len(h.recent) == maxRecentGets {
		oldest := h.recent[0]
		oldest.clues = nil
		h.recent = h.recent[1:]
		if oldest.isOver && h.newer[oldest.request] == oldest {
			delete(h.newer, oldest.request)
		}
	}
	h.recent = append(h.recent, g)
}

// endHandouts marks the last GETs if no try can repeat them any more. Otherwise a crawler would keep one for each page.
func (h *getHistory) endHandouts(isOver func(*volleyv1.Handout) bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	goesOn := func(of *volleyv1.Handout) bool { return !isOver(of) }
	for _, g := range slices.Backward(h.recent) {
		if g.isOver {
			return
		}
		g.isOver = len(g.handouts) > 0 && !slices.ContainsFunc(g.handouts, goesOn)
	}
}

// noteEarlierSequence notes that the kept page of a GET is marked as part of a sequence.
func (h *getHistory) noteEarlierSequence(g *notedGet) {
	h.mu.Lock()
	defer h.mu.Unlock()
	g.wasInSequence = true
}

// noteServed notes that an answer has begun, which may never be recorded.
func (h *getHistory) noteServed(g *notedGet) {
	h.mu.Lock()
	defer h.mu.Unlock()
	g.behaviour = max(g.behaviour, answeredOnce)
}

// noteContent notes a whole answer, whose body is not compressed. It returns the behaviour before and after it.
func (h *getHistory) noteContent(g *notedGet, header, body []byte) (before, after behaviour) {
	content := Digest(sha256.Sum256(body))
	h.mu.Lock()
	defer h.mu.Unlock()
	before = g.behaviour
	switch g.content {
	case Digest{}:
		g.content = content
		g.behaviour = answeredOnce
		if g.clues != nil {
			g.clues.noteAnswer(header, body)
		}
	case content:
		g.behaviour = max(g.behaviour, constant)
	default:
		g.behaviour = changing
	}
	return before, g.behaviour
}

func (h *getHistory) behaviourOf(g *notedGet) behaviour {
	h.mu.Lock()
	defer h.mu.Unlock()
	return g.behaviour
}

// listWithOpeners returns a GET after those that may have opened its cursor.
func (h *getHistory) listWithOpeners(g *notedGet) []Digest {
	h.mu.Lock()
	defer h.mu.Unlock()
	openers := slices.Clone(g.previousOpener)
	position := max(0, slices.Index(h.recent, g))
	if previous := findPrevious(h.recent[:position], g); previous != nil && opensCursorWithoutID(previous, g, h.recent[position+1:]) {
		openers = append(openers, previous.request)
	}
	for _, earlier := range slices.Backward(h.recent[:position]) {
		if len(openers) < maxOpeners && earlier.mayLeadTo(g) && earlier.clues.suppliesValueOf(g.clues) {
			openers = append(openers, earlier.request)
		}
	}
	return append(slices.Compact(openers), g.request)
}

// opensCursorWithoutID judges the GET before g by the order of requests alone. A cursor is read twice in a row. A page
// that is only read between others, such as the credits that are left, is no reason to buy the one before it again.
func opensCursorWithoutID(previous, g *notedGet, later []*notedGet) bool {
	isReadInARow := g.isRepeated && !slices.ContainsFunc(later, func(other *notedGet) bool { return other.server == g.server })
	return isReadInARow || previous.wasInSequence
}
