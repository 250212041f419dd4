// SPDX-License-Identifier: Apache-2.0

package pacer

import (
	"cmp"
	"math"
)

const (
	// A job first grows to firstCalls in flight, unless its limit is full with fewer. It never falls below fewestTasks.
	firstCalls  = 16
	fewestTasks = 2
	// A job grows by fastGrowth, or by slowGrowth after a growth that did not pay, and by leastGrowth in any case.
	fastGrowth  = 4
	slowGrowth  = 1.5
	leastGrowth = 1.25
	// A crawl grows by crawlGrowth at most. It would fill spare slots at its first delay, and prolong that by the starts.
	crawlGrowth = 2
	// spareCalls is how many more calls a job aims for than just fill its limit.
	spareCalls = 1.15
	// A job is cut only if it needs less than surplusShare of its tasks, and at most by half in a round.
	surplusShare = 0.7
	// usedShare of its tasks must run before a job gets more.
	usedShare = 0.75
	// After a growth that did not pay, a job rests for firstRest rounds, and twice as many each time up to longestRest.
	firstRest   = 2
	longestRest = 64
	// Such a job also keeps only cutShare of its earlier tasks if calls take over toleratedSlowdown times as long as they
	// once did. Otherwise the tries that seem to pay by chance would add up.
	cutShare          = 0.8
	toleratedSlowdown = 2
)

// round is what was seen since the last choice.
type round struct {
	load
	job *Job
	// tasks is how many may run, and running how many processes did at its end.
	tasks, running float64
}

// callTimeMS is what a growth is judged by. The tasks of a crawl wait for permits because they start early, so more of
// them wait longer however quick the servers are.
func (r *round) callTimeMS() float64 {
	if r.job.TakesTurns {
		return r.latencyMS()
	}
	return r.roundTripMS()
}

// search is what a job's earlier rounds have shown.
type search struct {
	// trial is the growth that has not been judged yet; nil: none.
	trial *trial
	// rest is how many rounds must pass before the next growth. lastRest falls to 0 as growths pay again.
	rest, lastRest int
	// hasJustGrown: the new processes of this round all asked at once, so their waits say little.
	hasJustGrown bool
	// quickestMS is the shortest callTimeMS before any growth, and lastLatencyMS the latency before the last; 0: none.
	quickestMS, lastLatencyMS float64
}

// trial is the state of a job before it grew.
type trial struct {
	tasks, callTimeMS float64
	// isSuspect: calls took longer in the first round, as they also do while processes start.
	isSuspect bool
}

// paceRule chooses the number of tasks, and may change the search.
type paceRule struct {
	name    string
	applies func(*search, *round) bool
	choose  func(*search, *round) float64
}

// paceRules are tried in their order.
var paceRules = []paceRule{
	{"no calls were made", func(_ *search, r *round) bool { return r.calls == 0 }, keepTasks},
	{"the limit is full", func(_ *search, r *round) bool { return r.fillsLimit() && !r.job.Limits.HasKeys }, (*search).dropSurplus},
	{"its sites have enough", hasEnoughForSites, (*search).endTrial},
	{"the last growth did not pay", (*search).hasSlowedDown, (*search).takeGrowthBack},
	{"work or room is lacking", lacksWorkOrRoom, keepTasks},
	{"it rests", func(s *search, _ *round) bool { return s.rest > 0 }, (*search).goOnResting},
	{"the limit has room", func(*search, *round) bool { return true }, (*search).growTasks},
}

// chooseTasks returns the number of tasks for the next round, and the name of the rule.
func (s *search) chooseTasks(r *round) (tasks float64, rule string) {
	for _, candidate := range paceRules {
		if candidate.applies(s, r) {
			tasks = candidate.choose(s, r)
			rule = candidate.name
			break
		}
	}
	s.hasJustGrown = tasks > r.tasks
	return tasks, rule
}

func keepTasks(_ *search, r *round) float64 { return r.tasks }

func lacksWorkOrRoom(_ *search, r *round) bool {
	return r.job.Waiting == 0 || r.running < usedShare*r.tasks
}

// hasEnoughForSites is true for a crawl whose tasks are early for their permits, which they are only if no site lacks a
// slot. It is also true if most of many slots are not at a request. Then the CPUs are full, and each further process would
// only take memory.
func hasEnoughForSites(_ *search, r *round) bool {
	areEarly := r.waitingMS >= r.callingMS/2
	areElsewhere := r.tasks >= firstCalls*crawlGrowth && r.meanCalling() < r.tasks/2
	isJudged := r.job.TakesTurns && r.seesCalls() && r.tasks >= firstCalls
	return isJudged && (areEarly || areElsewhere)
}

// endTrial keeps the tasks. A later round could not judge their growth, since other sites have their turns by then.
func (s *search) endTrial(r *round) float64 {
	s.trial = nil
	return r.tasks
}

func (s *search) goOnResting(r *round) float64 {
	s.rest--
	return r.tasks
}

// dropSurplus leaves a queue of about a second, and of a little more than fullQueue at most.
func (s *search) dropSurplus(r *round) float64 {
	s.trial = nil
	if s.hasJustGrown || !r.seesCalls() {
		return r.tasks
	}
	queue := min(max(ratio(r.calls, r.elapsedMS)*fullWaitMS, 1), fullQueue) + 1
	needed := math.Ceil((r.meanCalling()*spareCalls + queue) / r.callsPerProcess())
	if needed >= surplusShare*r.tasks {
		return r.tasks
	}
	return min(max(needed, math.Ceil(r.tasks/2), fewestTasks), r.tasks)
}

// hasSlowedDown reports whether less than half of the trial's growth has become throughput.
func (s *search) hasSlowedDown(r *round) bool {
	if s.trial == nil || !r.seesCalls() {
		return false
	}
	growth := min(r.running, r.tasks) / s.trial.tasks
	return growth > 1 && r.callTimeMS() > s.trial.callTimeMS*math.Sqrt(growth)
}

// takeGrowthBack keeps as many tasks as the throughput has gained.
func (s *search) takeGrowthBack(r *round) float64 {
	t := s.trial
	if !t.isSuspect {
		t.isSuspect = true
		return r.tasks
	}
	s.trial = nil
	s.lastRest = min(max(2*s.lastRest, firstRest), longestRest)
	s.rest = s.lastRest
	callsPerMS := min(r.running, r.tasks) / r.callTimeMS()
	gainful := max(callsPerMS*t.callTimeMS, t.tasks)
	tolerated := max(callsPerMS*s.quickestMS*toleratedSlowdown, t.tasks*cutShare)
	return max(math.Round(min(gainful, tolerated)), min(fewestTasks, t.tasks))
}

func (s *search) growTasks(r *round) float64 {
	if s.trial != nil { // it has paid
		s.lastRest /= fastGrowth
	}
	tasks := max(r.tasks*fastGrowth, firstCalls/r.callsPerProcess())
	if r.job.TakesTurns {
		tasks = min(tasks, max(r.tasks*crawlGrowth, firstCalls))
	}
	if s.lastRest > 0 {
		tasks = r.tasks * slowGrowth
	}
	latencyMS := min(cmp.Or(s.lastLatencyMS, r.latencyMS()), r.latencyMS()) // it seems longer while processes start
	if share := r.steadyShare(latencyMS); share > 0 {
		tasks = min(tasks, r.tasks*spareCalls/share)
	}
	s.trial = &trial{tasks: r.tasks, callTimeMS: r.callTimeMS()}
	s.quickestMS = min(cmp.Or(s.quickestMS, r.callTimeMS()), r.callTimeMS())
	s.lastLatencyMS = r.latencyMS()
	return math.Ceil(max(tasks, r.tasks*leastGrowth))
}

// steadyShare is the part of their limits that the round's tasks use once all of them have started; 0: not known.
func (r *round) steadyShare(latencyMS float64) float64 {
	callsPerMS := ratio(r.calls, r.elapsedMS)
	if !r.seesCalls() {
		return r.job.Limits.usedShare(callsPerMS, 0)
	}
	atOnce := r.tasks * r.callsPerProcess()
	return r.job.Limits.usedShare(max(callsPerMS, ratio(atOnce, latencyMS)), atOnce)
}
