// SPDX-License-Identifier: Apache-2.0

package siteturns

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/volley-batch/volley/sharding"
)

const (
	ms       = time.Millisecond
	testLead = 100 * ms
	testStep = 5 * ms
)

// fakeSite is a site with its limit.
type fakeSite struct {
	pages int
	// spacing is the time between its permits, and latency that until it answers.
	spacing, latency time.Duration
	pausedFor        time.Duration
	// isChain: each page adds the next. isCached: its pages take no permits.
	isChain, isCached bool

	nextPermit, lastAnswer time.Duration
	isInUse                bool
	answered               int
}

type fakeTask struct {
	site             *fakeSite
	permitAt, endsAt time.Duration
}

// fakeCrawl runs a list that is sorted by site, in virtual time. The name of a site is its position.
type fakeCrawl struct {
	sites   map[string]*fakeSite
	queue   *Queue
	now     time.Duration
	ready   sharding.Set
	added   []string
	running map[uint64]fakeTask
	// mostWaiting is the most tasks that have waited for a permit at once.
	mostWaiting int
}

const fakeStart = time.Hour

func newFakeCrawl(sites []fakeSite) *fakeCrawl {
	c := &fakeCrawl{sites: map[string]*fakeSite{}, now: fakeStart, running: map[uint64]fakeTask{}}
	table := NewTable()
	grows := false
	for n := range sites {
		s := &sites[n]
		listed := sites[n].pages
		s.nextPermit = c.now + s.pausedFor
		s.isInUse = s.pausedFor > 0
		if s.isChain {
			listed = 1
			grows = true
		}
		c.sites[fmt.Sprint(n)] = s
		for range listed {
			table.Append(fmt.Sprint(n))
		}
	}
	c.ready.AddRange(0, table.Len())
	c.queue = NewQueue(c, table, grows)
	return c
}

func (*fakeCrawl) Table() (table *Table, isRead bool) { return nil, true }

func (*fakeCrawl) SiteOfAdded(record string) string { return record }

func (*fakeCrawl) Close() {}

func (c *fakeCrawl) Pace(name string) Pace {
	s := c.sites[name]
	return Pace{Wait: max(s.nextPermit-c.now, 0), Spacing: s.spacing, IsInUse: s.isInUse, HasLongPause: s.pausedFor > time.Minute}
}

func (c *fakeCrawl) update() {
	c.queue.Update(c.now, testLead, Tasks{Ready: &c.ready, Added: c.added, Leased: uint64(len(c.running)), LeaseOf: func(task, _ uint64) uint64 {
		if _, isRunning := c.running[task]; isRunning {
			return 1
		}
		return 0
	}})
}

func (c *fakeCrawl) grant(slots int, accept func(uint64) bool) (tasks []uint64) {
	c.update()
	free := uint64(slots - len(c.running))
	for task := range c.queue.Take(Room{Slots: uint64(slots), Free: free, Accept: accept}, free).All() {
		c.ready.Remove(task)
		s := c.sites[c.queue.table.SiteOf(task)]
		permitAt := c.now
		if !s.isCached {
			permitAt = max(s.nextPermit, c.now)
			s.nextPermit = permitAt + s.spacing
			s.isInUse = true
		}
		c.running[task] = fakeTask{s, permitAt, permitAt + s.latency}
		tasks = append(tasks, task)
	}
	return tasks
}

func acceptAll(uint64) bool { return true }

// run goes on for a time. As in a coordinator, the slot of a task is granted again before its row is read.
func (c *fakeCrawl) run(slots int, length time.Duration) {
	for end := c.now + length; c.now < end; c.now += testStep {
		var found []string
		waiting := 0
		for task, t := range c.running {
			if t.permitAt > c.now {
				waiting++
			}
			if t.endsAt > c.now {
				continue
			}
			delete(c.running, task)
			t.site.answered++
			t.site.lastAnswer = c.now - fakeStart
			if t.site.isChain && t.site.answered < t.site.pages {
				found = append(found, c.queue.table.SiteOf(task))
			}
		}
		c.mostWaiting = max(c.mostWaiting, waiting)
		c.grant(slots, acceptAll)
		for _, record := range found {
			c.ready.Add(c.queue.seeds + uint64(len(c.added)))
			c.added = append(c.added, record)
		}
	}
}

func TestSlowSitesHoldUpNoOther(t *testing.T) {
	t.Parallel()
	quick := fakeSite{pages: 50, spacing: 200 * ms, latency: 20 * ms}
	chain := fakeSite{pages: 10, spacing: time.Second, latency: 20 * ms, isChain: true}
	slow := fakeSite{pages: 500, spacing: 200 * ms, latency: 30 * time.Second}
	delayed := fakeSite{pages: 500, spacing: 30 * time.Second, latency: 20 * ms}
	paused := fakeSite{pages: 500, spacing: 200 * ms, latency: 20 * ms, pausedFor: 9 * time.Second}
	for _, c := range []struct {
		name string
		// Those of first come first in the list. Each of others can end within 10 s.
		first, others []fakeSite
		delay         time.Duration // until the slow ones are known as such
	}{
		{"only a rate", []fakeSite{quick}, slices.Repeat([]fakeSite{quick}, 9), 0},
		{"slow answers", []fakeSite{slow}, []fakeSite{quick, quick, quick}, 0},
		{"slow answers beside a chain of pages", []fakeSite{slow}, []fakeSite{chain}, 0},
		{"more sites with slow answers than slots", slices.Repeat([]fakeSite{{pages: 500, spacing: 200 * ms, latency: 2 * time.Second}}, 5), []fakeSite{quick, quick}, 4 * time.Second},
		{"a Crawl-delay", slices.Repeat([]fakeSite{delayed}, 20), []fakeSite{quick, quick, chain}, 0},
		{"a short pause", []fakeSite{paused}, []fakeSite{quick, quick, quick}, 0},
	} {
		for _, slots := range []int{4, 16, 400} {
			t.Run(fmt.Sprintf("%s/slots=%d", c.name, slots), func(t *testing.T) {
				t.Parallel()
				sites := slices.Concat(c.first, c.others)
				crawl := newFakeCrawl(sites)
				crawl.run(slots, 11*time.Second+c.delay)
				for n, s := range sites[len(c.first):] {
					if s.answered < s.pages {
						t.Errorf("other site %d has answered %d of %d pages", n, s.answered, s.pages)
					}
				}
				if crawl.mostWaiting > len(sites) {
					t.Errorf("%d tasks have waited for permits at once, with %d sites", crawl.mostWaiting, len(sites))
				}
			})
		}
	}
}

func TestSiteGetsWhatItCanUse(t *testing.T) {
	t.Parallel()
	quick := fakeSite{pages: 100, spacing: 200 * ms, latency: 20 * ms}
	for _, c := range []struct {
		name   string
		sites  []fakeSite // the first is judged
		slots  int
		within time.Duration
	}{
		{"alone it has all slots", []fakeSite{{pages: 40, spacing: ms, latency: time.Second}}, 4, 10100 * ms},
		{"slow answers at the full rate", append([]fakeSite{{pages: 50, spacing: 200 * ms, latency: 2 * time.Second}}, slices.Repeat([]fakeSite{quick}, 99)...), 30, 12500 * ms},
		{"three quarters of the slots", append([]fakeSite{{pages: 24, spacing: ms, latency: 2 * time.Second}}, slices.Repeat([]fakeSite{{pages: 9, spacing: time.Second}}, 20)...), 16, 4500 * ms},
		{"cached pages", []fakeSite{{pages: 200, spacing: time.Second, latency: 20 * ms, isCached: true}}, 4, 5 * time.Second},
		{"long tasks that ask for no permit", []fakeSite{{pages: 40, spacing: time.Minute, latency: 15 * time.Second, isCached: true}}, 40, 27 * time.Second},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			newFakeCrawl(c.sites).run(c.slots, time.Minute)
			if s := c.sites[0]; s.answered != s.pages || s.lastAnswer > c.within {
				t.Errorf("%d of %d pages after %s, want all after %s", s.answered, s.pages, s.lastAnswer, c.within)
			}
		})
	}
}

func TestMoreSitesThanAreOpen(t *testing.T) {
	t.Parallel()
	sites := slices.Repeat([]fakeSite{{pages: 2, spacing: time.Minute, latency: 20 * ms}}, 3*maxOpenSites)
	newFakeCrawl(sites).run(200, 2*time.Second)
	if n := slices.IndexFunc(sites, func(s fakeSite) bool { return s.answered != 1 }); n >= 0 {
		t.Errorf("site %d has answered %d pages, want 1", n, sites[n].answered)
	}
}

func TestQueueFollowsTheState(t *testing.T) {
	t.Parallel()
	c := newFakeCrawl([]fakeSite{{pages: 6}})
	expect := func(what string, accept func(uint64) bool, want ...uint64) {
		t.Helper()
		c.now += time.Second
		if got := c.grant(1, accept); !slices.Equal(got, want) {
			t.Fatalf("%s: granted %v, want %v", what, got, want)
		}
		clear(c.running)
	}
	expect("the first", acceptAll, 0)
	c.ready.Add(0)
	expect("past a retry that the worker avoids", func(task uint64) bool { return task != 0 }, 1)
	expect("the retry", acceptAll, 0)
	c.ready.Remove(2)
	expect("past a cancelled task", acceptAll, 3)
	c.update()
	c.ready.Add(1)
	expect("one that is ready again later", acceptAll, 1)
	c.update()
	c.ready.Remove(4)
	c.ready.Add(3)
	expect("one for another", acceptAll, 5)
	expect("the other", acceptAll, 3)
	expect("none", acceptAll)
}

func TestTimeOfNextTurn(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name    string
		pause   time.Duration
		granted int
		want    time.Duration
	}{
		{"a short pause", 600 * ms, 0, 600*ms - testLead},
		{"one that may be ended early", 9 * time.Second, 0, recheckAfter},
		{"one for which workers postpone", time.Hour, 2, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			crawl := newFakeCrawl([]fakeSite{{pages: 2, spacing: time.Second, pausedFor: c.pause}})
			granted := crawl.grant(4, acceptAll)
			if got := crawl.queue.NextTurnIn(); len(granted) != c.granted || got != c.want {
				t.Errorf("granted %v, and the next in %s; want %d tasks and %s", granted, got, c.granted, c.want)
			}
		})
	}
}
