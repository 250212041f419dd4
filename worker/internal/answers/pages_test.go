// SPDX-License-Identifier: Apache-2.0

package answers

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strconv"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

func digestTestURL(u *url.URL) Digest { return sha256.Sum256([]byte(u.String())) }

type storedPage struct {
	url        string
	sealed     []byte
	inSequence bool
}

// site is a keeper between a server with cursors and a coordinator. It serves one request at a time.
type site struct {
	grpc.ClientConnInterface
	t            *testing.T
	keeper       Keeper
	keeping      *volleyv1.AnswerKeeping
	pages        map[string]storedPage
	wantsNewLook bool
	try          uint64

	cursors []int // how many pages each has given
	price   int
	sent    map[string]int // by path
	// atSend has the pages that a kill would have left during each request.
	atSend []map[string]storedPage
}

func newSite(t *testing.T, keeping *volleyv1.AnswerKeeping) *site {
	t.Helper()
	s := &site{t: t, keeping: keeping, pages: map[string]storedPage{}, sent: map[string]int{}}
	s.keeper.Store = &Store{AwaitConn: func(context.Context) (grpc.ClientConnInterface, error) { return s, nil }, Log: slog.New(slog.DiscardHandler)}
	s.beginTry()
	t.Cleanup(s.keeper.EndProcess)
	return s
}

func withEachSource(t *testing.T, test func(*site)) {
	t.Helper()
	for name, keeping := range map[string]*volleyv1.AnswerKeeping{"memory": nil, "store": {}, "chosen age": {MaxAgeMs: new(int64(1e9))}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(newSite(t, keeping))
		})
	}
}

func (s *site) beginTry() {
	s.keeper.EndProcess()
	s.try++
	handouts := []*volleyv1.Handout{{Count: 1, Id: s.try}}
	s.keeper.BeginProcess(Program{MayRepeat: true, Patience: time.Minute, Handouts: func() []*volleyv1.Handout { return handouts }})
}

func (s *site) Invoke(_ context.Context, _ string, request, reply any, _ ...grpc.CallOption) error {
	switch req := request.(type) {
	case *volleyv1.TakeAnswerRequest:
		page := s.pages[string(req.GetKey().GetRequest())]
		taken, _ := reply.(*volleyv1.TakeAnswerResponse)
		*taken = volleyv1.TakeAnswerResponse{Sealed: page.sealed, InSequence: page.inSequence, WantsNewLook: s.wantsNewLook}
	case *volleyv1.PutAnswerRequest:
		s.pages[string(req.GetKey().GetRequest())] = storedPage{string(req.GetKey().GetUrl()), req.GetSealed(), req.GetInSequence()}
	case *volleyv1.ExpirePagesRequest:
		for _, written := range req.GetUrls() {
			maps.DeleteFunc(s.pages, func(_ string, page storedPage) bool { return page.url == string(written) })
		}
	case *volleyv1.MarkSequenceRequest:
		marked, _ := reply.(*volleyv1.MarkSequenceResponse)
		for position, name := range req.GetRequests() {
			if page, ok := s.pages[string(name)]; ok && page.inSequence != req.GetInSequence() {
				page.inSequence = req.GetInSequence()
				s.pages[string(name)] = page
				marked.Changed = append(marked.Changed, uint32(position))
			}
		}
	}
	return nil
}

func (s *site) serve(req *http.Request, c *Call) (*http.Response, error) {
	if err := c.BeginTry(); err != nil {
		return nil, err
	}
	s.sent[req.URL.Path]++
	s.atSend = append(s.atSend, maps.Clone(s.pages))
	w := httptest.NewRecorder()
	w.Header().Set("Content-Type", "application/json")
	switch {
	case req.Method != http.MethodGet:
		s.price++
		w.Header().Set("Location", req.URL.Query().Get("location"))
	case req.URL.Path == "/open":
		fmt.Fprint(w, len(s.cursors))
		s.cursors = append(s.cursors, 0)
	case req.URL.Path == "/rewind":
		s.cursors = []int{0}
		fmt.Fprint(w, "true")
	case req.URL.Path == "/scroll":
		id, _ := strconv.Atoi(req.URL.Query().Get("id"))
		s.cursors[id]++
		fmt.Fprint(w, s.cursors[id])
	default:
		fmt.Fprint(w, 100+s.price)
	}
	return w.Result(), nil
}

func (s *site) send(method, target string) string {
	s.t.Helper()
	req := httptest.NewRequestWithContext(s.t.Context(), method, "http://shop.example"+target, nil)
	r := Request{Kind: Write, Keeping: s.keeping, Digest: func([]byte) Digest { return digestTestURL(req.URL) }, DigestURL: digestTestURL, AddToBill: func(*volleyv1.Bill) {}}
	if method == http.MethodGet {
		r.Kind = Get
	}
	resp, err := s.keeper.RoundTrip(req, r, s.serve)
	if err != nil {
		s.t.Fatal(err)
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body)
	return string(body)
}

func (s *site) get(targets ...string) string {
	s.t.Helper()
	var bodies []string
	for _, target := range targets {
		bodies = append(bodies, s.send(http.MethodGet, target))
	}
	return strings.Join(bodies, " ")
}

func (s *site) expect(want string, targets ...string) {
	s.t.Helper()
	if got := s.get(targets...); got != want {
		s.t.Errorf("try %d: %s gave %q, want %q", s.try, targets, got, want)
	}
}

func (s *site) expectScroll(id string) {
	s.t.Helper()
	next := "/scroll?id=" + id
	s.expect("1 100 2 3", next, "/item", next, next)
}

func TestCursorsAreOpenedAndReadAnewInEachTry(t *testing.T) {
	t.Parallel()
	withEachSource(t, func(s *site) {
		for range 3 {
			s.get("/terms")
			for id := range strings.FieldsSeq(s.get("/open?q=a", "/open?q=b")) {
				s.expectScroll(id)
			}
			s.beginTry()
		}
		if s.sent["/terms"] != 1 {
			s.t.Errorf("a page that opens nothing was asked for %d times", s.sent["/terms"])
		}
	})
}

func TestCursorWithoutAnIDIsRewoundInEachTry(t *testing.T) {
	t.Parallel()
	withEachSource(t, func(s *site) {
		for range 3 {
			s.expect("true 1 2 true 1 2", "/rewind", "/scroll", "/scroll", "/rewind", "/scroll", "/scroll")
			s.beginTry()
			if s.keeping != nil {
				s.expect("true 1", "/rewind", "/scroll") // and then it is killed
				s.beginTry()
			}
		}
	})
}

func TestPageThatChangesBetweenOthersHasNoOpener(t *testing.T) {
	t.Parallel()
	withEachSource(t, func(s *site) {
		for range 3 {
			for _, query := range []string{"a", "b"} {
				s.get("/search?q="+query, "/credits")
				s.price++
			}
			s.beginTry()
		}
		if s.sent["/search"] != 2 {
			s.t.Errorf("2 searches were bought %d times", s.sent["/search"])
		}
	})
}

func TestOpenerIsKnownAfterManyItems(t *testing.T) {
	t.Parallel()
	s := newSite(t, &volleyv1.AnswerKeeping{})
	for range 2 {
		next := "/scroll?id=" + s.get("/open")
		s.expect("1", next)
		for item := range maxRecentGets {
			s.get(fmt.Sprint("/item/", item))
		}
		s.expect("2", next)
		s.beginTry()
	}
}

func TestKillLeavesNoHalfOfASequence(t *testing.T) {
	t.Parallel()
	s := newSite(t, &volleyv1.AnswerKeeping{})
	s.expectScroll(s.get("/open"))
	s.beginTry()
	s.expectScroll(s.get("/open"))
	const firstRepeat = 3
	for _, s.pages = range s.atSend[firstRepeat:] {
		s.beginTry()
		s.expectScroll(s.get("/open"))
	}
}

func TestRepeatWithTheSamePageIsNoSequence(t *testing.T) {
	t.Parallel()
	withEachSource(t, func(s *site) {
		s.get("/terms", "/item", "/item", "/item")
		s.price++
		s.beginTry()
		s.expect("100 100", "/terms", "/item")
	})
}

func TestPolledPageIsKeptAgainOnceItRests(t *testing.T) {
	t.Parallel()
	s := newSite(t, &volleyv1.AnswerKeeping{})
	s.get("/item", "/item")
	s.price++
	for range 4 {
		s.expect("101", "/item")
		s.beginTry()
	}
	if s.sent["/item"] != 4 {
		t.Errorf("it was asked for %d times, want 3 in the first try and 1 in the second", s.sent["/item"])
	}
}

func TestWriteExpiresItsURLForOtherProcesses(t *testing.T) {
	t.Parallel()
	withEachSource(t, func(s *site) {
		s.get("/item", "/item?id=2")
		for _, target := range []string{"/item", "/item?id=1", "/orders?location=/item"} {
			s.send(http.MethodPut, target)
			s.beginTry()
			s.expect(fmt.Sprint(100+s.price, 100), "/item", "/item?id=2")
		}
		if atFirstWrite := s.atSend[2]; len(atFirstWrite) > 1 {
			s.t.Error("a kill during a write leaves its page")
		}
	})
}

func TestEachAttemptHasOneNewLook(t *testing.T) {
	t.Parallel()
	s := newSite(t, &volleyv1.AnswerKeeping{})
	s.wantsNewLook = true
	s.expect("100", "/item")
	s.price++
	s.beginTry() // a half of its shard
	s.expect("100", "/item")
	s.keeper.EndTasks(sharding.Run{Count: 1})
	s.beginTry()
	s.expect("101", "/item")
}

func TestPagesOfEndedTasksAreForgotten(t *testing.T) {
	t.Parallel()
	const pages = maxRecentGets + 100
	for hasEnded, want := range map[bool]int{false: pages, true: maxRecentGets} {
		s := newSite(t, nil)
		for page := range pages {
			s.expect("100", "/item?n="+strconv.Itoa(page))
			if hasEnded {
				s.keeper.EndTasks(sharding.Run{Count: 1})
			}
		}
		if got := len(s.keeper.findProcess().gets.newer); got != want {
			t.Errorf("tasks have ended: %t; %d GETs are remembered, want %d", hasEnded, got, want)
		}
	}
}

func TestRulesForAKeptPage(t *testing.T) {
	t.Parallel()
	unset := &volleyv1.AnswerKeeping{}
	chosen := &volleyv1.AnswerKeeping{MaxAgeMs: new(time.Minute.Milliseconds())}
	future := time.Now().Add(time.Hour).UTC().Format(http.TimeFormat)
	minute := http.Header{"Cache-Control": {"max-age=60"}}
	for _, tc := range []struct {
		want string
		page pageCase
	}{
		{"", pageCase{keeping: unset}},
		{"no-cache", pageCase{keeping: chosen, saysNoCache: true}},
		{"may-be-polling", pageCase{keeping: chosen, isRepeat: true}},
		{"may-read-own-write", pageCase{keeping: chosen, hasWritten: true}},
		{"part-of-sequence", pageCase{keeping: chosen, inSequence: true}},
		{"aged", pageCase{keeping: unset, age: time.Hour}},
		{"aged", pageCase{keeping: unset, header: http.Header{"Date": {future}, "Expires": {future}}}},
		{"new-look", pageCase{keeping: unset, wantsNewLook: true}},
		{"", pageCase{keeping: chosen, wantsNewLook: true}},
		{"", pageCase{keeping: unset, wantsNewLook: true, header: minute}},
		{"aged", pageCase{keeping: unset, wantsNewLook: true, header: minute, age: time.Minute}},
	} {
		if got := tc.page.reasonToAsk(); got != tc.want {
			t.Errorf("%+v: got %q, want %q", tc.page, got, tc.want)
		}
	}
}

func TestAnswerSuppliesAValue(t *testing.T) {
	t.Parallel()
	cluesOf := func(target, body string) *clues {
		return newClues(httptest.NewRequestWithContext(t.Context(), http.MethodGet, target, nil), []byte(body))
	}
	opener := cluesOf("/search?q=shoes", "")
	opener.noteAnswer([]byte("Cursor: c7\r\n"), []byte(`{"q": "shoes", `+strings.Repeat(" ", 3*excerptBytes)+`"id": "DXF1\u002BZXJ5\/QW5k"}`))
	for _, tc := range []struct {
		target, body string
		want         bool
	}{
		{"/scroll?id=DXF1%2BZXJ5%2FQW5k", "", true},
		{"/scroll/c7", "", true},
		{"/scroll", `{"cursor": "c7"}`, true},
		{"/scroll/7", "", false},
		{"/search?q=shoes&size=5", "", false},
	} {
		if got := opener.suppliesValueOf(cluesOf(tc.target, tc.body)); got != tc.want {
			t.Errorf("%s %s: %t", tc.target, tc.body, got)
		}
	}
}
