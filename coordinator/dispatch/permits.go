// SPDX-License-Identifier: Apache-2.0

package dispatch

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/internal/siteturns"
	"github.com/volley-batch/volley/coordinator/permit"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/job/startrate"
	"github.com/volley-batch/volley/internal/sys/clock"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// permitService connects the streams that ask for permits with the
// permit.Authority. The authority exists from the first request until this
// coordinator loses leadership.
type permitService struct {
	log   *slog.Logger
	clock string // identifies the machine and boot that clock.Now refers to
	// checkPauses is called when a pause may have begun or ended. It does not block.
	checkPauses func()

	mu        sync.Mutex
	engine    Engine
	authority *permit.Authority
	epoch     uint64
	// changes counts the events that would make an authority stale while it is
	// being created.
	changes         uint64
	last            clock.Moment
	timer           *time.Timer
	timerAt         clock.Moment
	checkedPausesAt clock.Moment
	peers           map[permit.Source]*permitPeer
	users           jobUsers
	// end is closed when this coordinator loses leadership.
	end chan struct{}
}

// permitPeer is the stream of one source.
type permitPeer struct {
	name   string
	owner  state.Owner // of a program; jobs have their own
	number uint64      // grows with each stream of a source
	send   func(*volleyv1.PermitResponse)
	sent   int64 // timestamp of the request that has no answer yet
	ended  bool  // its stream has ended
}

func newPermitService(log *slog.Logger) *permitService {
	return &permitService{log: log, clock: bootID(), checkPauses: func() {}, peers: map[permit.Source]*permitPeer{}, users: jobUsers{}, end: make(chan struct{})}
}

// leadershipEnded returns a channel that is closed when the current leadership ends.
func (p *permitService) leadershipEnded() <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.end
}

// endLeadership drops the state of the current leadership. Called under mu.
func (p *permitService) endLeadership() {
	p.authority = nil
	p.changes++
	clear(p.peers)
	clear(p.users)
	close(p.end)
	p.end = make(chan struct{})
	if p.timer != nil {
		p.timer.Stop()
		p.timerAt = 0
	}
}

// bootID identifies the monotonic clock. Without a boot ID from the system,
// each process gets a random one, and a restart is treated like a change of
// machine.
func bootID() string {
	if b, err := os.ReadFile("/proc/sys/kernel/random/boot_id"); err == nil {
		if host, err := os.Hostname(); err == nil { // containers of one machine share it, and its clock
			return host + "/" + strings.TrimSpace(string(b))
		}
	}
	return strconv.FormatUint(rand.Uint64(), 16)
}

// now is strictly increasing, so that grants before and after a message can be
// told apart.
func (p *permitService) now() clock.Moment {
	p.last = max(clock.Now(), p.last+1)
	return p.last
}

// request handles one message from a source's stream.
func (p *permitService) request(ctx context.Context, src permit.Source, peer *permitPeer, m *volleyv1.PermitRequest) error {
	if err := p.ensureAuthority(ctx); err != nil {
		return err
	}
	p.mu.Lock()
	for src < firstProgram { // a program's user is known from its stream
		unknown := p.users.unknown(m)
		if len(unknown) == 0 {
			break
		}
		p.mu.Unlock()
		if err := p.loadUsers(ctx, unknown); err != nil {
			return err
		}
		p.mu.Lock()
	}
	defer p.mu.Unlock()
	if p.authority == nil || peer.ended {
		return nil // leadership or the stream has ended
	}
	switch old := p.peers[src]; {
	case old == peer:
	case old != nil && old.number > peer.number:
		return nil // it was replaced
	default:
		p.authority.Leave(src)
		p.peers[src] = peer
	}
	peer.sent = m.GetSent()
	if m.GetEpoch() != p.epoch {
		permit.DropCredits(m)
	}
	if src > firstProgram {
		permit.DropTaskStarts(m)
	}
	p.authority.Request(p.now(), time.Now().UnixMilli(), src, m)
	p.grantPermits()
	if slices.ContainsFunc(m.GetSignals(), func(s *volleyv1.LimitSignal) bool { return s.GetHoldMs() >= minAnnouncedPause.Milliseconds() }) {
		p.checkPauses()
	}
	if peer.sent != 0 {
		p.answer(peer, p.now(), &volleyv1.PermitResponse{})
	}
	return nil
}

// leave handles the end of a stream.
func (p *permitService) leave(src permit.Source, peer *permitPeer) {
	p.mu.Lock()
	defer p.mu.Unlock()
	peer.ended = true
	if p.peers[src] != peer {
		return
	}
	delete(p.peers, src)
	if p.authority != nil {
		p.authority.Leave(src)
	}
}

// ensureAuthority creates the authority from the durable state, if there is
// none.
func (p *permitService) ensureAuthority(ctx context.Context) error {
	for {
		p.mu.Lock()
		there, changes, engine := p.authority != nil, p.changes, p.engine
		p.mu.Unlock()
		if there {
			return nil
		}
		var stored []permit.Stored
		var sharing permit.Sharing
		var awaited []*volleyv1.Pause
		err := engine.View(ctx, func(st *state.State) {
			stored, sharing, awaited = stored[:0], sharingOf(st), awaitedPauses(st)
			for _, l := range st.Limits().ListEnforced() {
				stored = append(stored, permit.Stored{Limit: l.Limit, Ledger: l.Ledger, Tally: l.Tally})
			}
		})
		if err != nil {
			return err
		}
		p.mu.Lock()
		if p.authority == nil && p.changes == changes {
			p.authority, p.epoch = permit.New(p.clock, p.now(), stored), rand.Uint64()|1
			p.authority.Requester = p.requester
			clear(p.users) // their budgets are loaded with them
			p.authority.SetSharing(sharing)
			for _, pause := range awaited {
				p.authority.RestorePause(p.now(), time.Now().UnixMilli(), pause)
			}
		}
		p.mu.Unlock()
	}
}

// reset handles the loss of leadership.
func (p *permitService) reset() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.endLeadership()
}

// updateLimit applies a change of a limit's settings. stored is what the state has of it by now, or nil.
func (p *permitService) updateLimit(e state.LimitEffect, stored *state.Limit) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.changes++
	if p.authority == nil {
		return
	}
	switch {
	case e.Limit == nil:
		p.authority.Delete(e.Name)
	case startrate.IsLimitName(e.Name) && stored != nil: // a rerun counts the earlier starts
		p.authority.RestoreLimit(p.now(), permit.Stored{Limit: e.Limit, Ledger: stored.Ledger})
	default:
		p.authority.Set(e.Limit)
	}
	p.grantPermits()
}

// updateBudget applies a change of a job, which may be nil, if it has a budget.
func (p *permitService) updateBudget(j *state.Job, hasEnded bool) {
	if j == nil || j.Spec.GetBudget() == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.authority == nil {
		return
	}
	if hasEnded {
		p.authority.Budgets.End(j.ID)
	}
	if !j.Terminal() { // it may have been rerun since
		p.authority.Budgets.Set(p.now(), runOf(j))
	}
}

func runOf(j *state.Job) permit.Run {
	run := permit.Run{Job: j.ID, Budget: j.Spec.GetBudget(), Stop: j.FlowRun().GetStop()}
	run.Bill, run.Earlier = state.BillOfRun(j)
	return run
}

// stopAtBudget ends a job. If that fails, the authority asks again.
func (p *permitService) stopAtBudget(stop permit.Stop) {
	cancel := &journalv1.Cancel{Job: stop.Job, Reason: stop.Reason, Terminate: stop.Terminate, KeepReasons: true}
	var entry *journalv1.Entry
	err := p.engine.View(context.Background(), func(st *state.State) { entry = state.EntryOfBudgetStop(st, cancel, stop.DeniedJob) })
	if err == nil && entry != nil {
		_, err = p.engine.Do(context.Background(), entry)
	}
	if err != nil {
		p.log.Warn("cannot stop a job at its budget; it gets no permits", "job", stop.Job, "error", err)
	}
}

// updateSharing applies a change of weights or tiers.
func (p *permitService) updateSharing(st *state.State) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.changes++
	if p.authority != nil {
		p.authority.SetSharing(sharingOf(st))
		p.grantPermits()
	}
}

// sharingOf copies tiers and weights from the state.
func sharingOf(st *state.State) permit.Sharing {
	tiers := map[string]int32{}
	for _, q := range st.Queues() {
		if q.GetTier() != 0 {
			tiers[q.GetName()] = q.GetTier()
		}
	}
	settings := st.ShareSettings().Clone()
	weightOf := func(subject func(string) state.Subject) func(string) uint64 {
		return func(name string) uint64 { return settings.Weight(subject(name)) }
	}
	return permit.Sharing{Tiers: tiers, UserWeight: weightOf(state.UserSubject), GroupWeight: weightOf(state.GroupSubject)}
}

// grantPermits hands out the permits that are available, and journals the reservations that
// they need. Called under mu.
func (p *permitService) grantPermits() {
	now := p.now()
	answers, again := p.authority.Grant(now, time.Now().UnixMilli())
	for src, r := range answers {
		if peer := p.peers[src]; peer != nil {
			p.answer(peer, now, r)
		}
	}
	for _, stop := range p.authority.Budgets.TakeStops() {
		go p.stopAtBudget(stop)
	}
	for _, n := range p.authority.NearlyUsedUp() {
		p.log.Warn("a limit is nearly used up", "limit", n.Limit, "counts", n.Rate.GetDimension(), "used", n.Used, "amount", n.Rate.GetAmount(), "window", rateWindow(n.Rate))
	}
	if r := p.authority.Reserve(now); r != nil {
		go p.reserve(p.authority, r)
	}
	if now.Sub(p.checkedPausesAt) >= pauseCheckEvery { // a budget is used up without a signal
		p.checkedPausesAt = now
		p.checkPauses()
	}
	p.wakeAt(now, again)
}

// rateWindow is the window of a rate as text, for the log.
func rateWindow(r *volleyv1.Rate) string {
	switch r.GetCalendar() {
	case volleyv1.Calendar_CALENDAR_DAY:
		return "calendar-day"
	case volleyv1.Calendar_CALENDAR_MONTH:
		return "calendar-month"
	}
	return (time.Duration(r.GetWindowMs()) * time.Millisecond).String()
}

// answer sends a response, stamped with the coordinator's clock.
func (p *permitService) answer(peer *permitPeer, now clock.Moment, r *volleyv1.PermitResponse) {
	r.Now, r.Epoch = int64(now), p.epoch
	if p.authority.CoversHeldSlots(now) {
		r.Sent, peer.sent = peer.sent, 0
	}
	if r.GetSent() != 0 || len(r.GetBlocks())+len(r.GetRefused())+len(r.GetLost()) > 0 {
		peer.send(r)
	}
}

// longestWait is the longest time between ticks: ledgers must be renewed and
// slots expire even without requests.
const longestWait = 250 * time.Millisecond

func (p *permitService) wakeAt(now, again clock.Moment) {
	if again == 0 && !p.authority.Busy() {
		return
	}
	at := now.Add(longestWait)
	if again > 0 {
		at = min(at, max(again, now.Add(time.Millisecond)))
	}
	if p.timerAt > now && p.timerAt <= at {
		return
	}
	p.timerAt = at
	if p.timer == nil {
		p.timer = time.AfterFunc(at.Sub(now), p.tick)
		return
	}
	p.timer.Reset(at.Sub(now))
}

func (p *permitService) tick() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.timerAt = 0
	if p.authority != nil {
		p.grantPermits()
	}
}

// reserve makes a ledger durable.
func (p *permitService) reserve(a *permit.Authority, r *journalv1.LimitReserve) {
	// No timeout: the engine answers when the entry is durable or leadership has
	// ended.
	_, err := p.engine.Do(context.Background(), &journalv1.Entry{Op: &journalv1.Entry_LimitReserve{LimitReserve: r}})
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.authority != a {
		return
	}
	if err != nil {
		p.log.Warn("cannot journal the reservation of limits; no permits are granted", "error", err)
		a.ReserveFailed() // usually leadership has ended, and reset follows
		p.wakeAt(p.now(), 0)
		return
	}
	a.Reserved()
	p.grantPermits()
	for _, peer := range p.peers {
		if peer.sent != 0 { // its answer was waiting for this ledger
			p.answer(peer, p.now(), &volleyv1.PermitResponse{})
		}
	}
}

// journalFinalUsage journals what was used under limits when a coordinator stops, so that the next
// leader need not wait until the last reservation expires.
func (p *permitService) journalFinalUsage(ctx context.Context) {
	p.mu.Lock()
	var r *journalv1.LimitReserve
	if p.authority != nil {
		r = p.authority.FinalReserve(p.now())
	}
	p.endLeadership()
	p.mu.Unlock()
	if r == nil {
		return
	}
	if _, err := p.engine.Do(ctx, &journalv1.Entry{Op: &journalv1.Entry_LimitReserve{LimitReserve: r}}); err != nil {
		p.log.Debug("cannot journal the final usage of limits", "error", err)
	}
}

func (p *permitService) limitInfo(ctx context.Context, name string) *volleyv1.LimitInfo {
	if err := p.ensureAuthority(ctx); err != nil {
		return nil // not the leader
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.authority == nil {
		return nil
	}
	m, clients := p.authority.Info(p.now(), time.Now().UnixMilli(), name)
	for _, c := range clients {
		l := &volleyv1.LimitClient{User: p.requester(c.Source, c.Job).User, Granted: c.Granted, Waiting: c.Waiting, Held: c.Held}
		if peer := p.peers[c.Source]; peer != nil {
			l.Node = peer.name
		}
		if c.Job != 0 {
			l.JobId = strconv.FormatUint(c.Job, 10)
		}
		m.Clients = append(m.Clients, l)
	}
	return m
}

func (p *permitService) listPauses(ctx context.Context) ([]*volleyv1.Pause, error) {
	if err := p.ensureAuthority(ctx); err != nil {
		return nil, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.authority == nil {
		return nil, engine.ErrNotLeader
	}
	return p.authority.Pauses(p.now(), time.Now().UnixMilli()), nil
}

func (p *permitService) paceOf(limit, site string) siteturns.Pace {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.authority == nil {
		return siteturns.Pace{}
	}
	return p.authority.PaceOf(clock.Now(), limit, site)
}

func (p *permitService) resumeLimit(ctx context.Context, name string) error {
	if err := p.ensureAuthority(ctx); err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.authority != nil {
		p.authority.Resume(name)
		p.checkPauses()
		p.grantPermits()
	}
	return nil
}

// joinPermits merges two responses that have not been sent yet.
func joinPermits(a, b *volleyv1.PermitResponse) *volleyv1.PermitResponse {
	if a == nil || a.GetEpoch() != b.GetEpoch() {
		return b // what an earlier authority gave is void
	}
	a.Now, a.Sent = b.GetNow(), max(a.GetSent(), b.GetSent())
	a.Blocks = append(a.Blocks, b.GetBlocks()...)
	a.Refused = append(a.Refused, b.GetRefused()...)
	a.Lost = append(a.Lost, b.GetLost()...)
	return a
}

// programs numbers the permit sources that are not workers. Their numbers are
// above firstProgram, which no worker reaches.
var programs atomic.Uint64

const firstProgram = 1 << 32

// serveProgram serves the stream of a program. unavailable converts errors of the
// engine into a status.
func (p *permitService) serveProgram(owner state.Owner, stream grpc.BidiStreamingServer[volleyv1.PermitRequest, volleyv1.PermitResponse], unavailable func(error) error) error {
	ctx, over := stream.Context(), p.leadershipEnded()
	var mu sync.Mutex
	var next *volleyv1.PermitResponse
	wake := make(chan struct{}, 1)
	peer := &permitPeer{owner: owner, send: func(r *volleyv1.PermitResponse) {
		mu.Lock()
		next = joinPermits(next, r)
		mu.Unlock()
		select {
		case wake <- struct{}{}:
		default:
		}
	}}
	src := permit.Source(firstProgram + programs.Add(1))
	defer p.leave(src, peer)
	ended := make(chan error, 1)
	go func() {
		for {
			m, err := stream.Recv()
			if err == nil {
				err = p.request(ctx, src, peer, m)
				if err != nil {
					err = unavailable(err)
				}
			}
			if err != nil {
				ended <- err
				return
			}
		}
	}()
	for {
		select {
		case <-wake:
			mu.Lock()
			r := next
			next = nil
			mu.Unlock()
			if r == nil {
				continue // sent with the previous response
			}
			if err := stream.Send(r); err != nil {
				return err
			}
		case err := <-ended:
			if errors.Is(err, io.EOF) {
				return nil
			}
			return err
		case <-over:
			return unavailable(engine.ErrNotLeader)
		}
	}
}

// jobUsers caches the user, group and queue of each job whose tasks take permits. Tasks ask
// thousands of times a second, and those never change.
type jobUsers map[uint64]permit.Requester

// maxCachedUsers bounds jobUsers. Beyond it the cache is cleared, which is
// cheaper than tracking which jobs still run.
const maxCachedUsers = 1 << 16

// unknown returns the jobs of a request that are not cached.
func (u jobUsers) unknown(m *volleyv1.PermitRequest) (jobs []uint64) {
	last := uint64(0)
	look := func(job uint64) {
		if job == last {
			return
		}
		last = job
		if _, known := u[job]; !known && job != 0 {
			jobs = append(jobs, job)
		}
	}
	for _, w := range m.GetWants() {
		look(w.GetJob())
	}
	for _, h := range m.GetHeld() {
		look(h.GetJob())
	}
	for _, s := range m.GetSignals() {
		look(s.GetJob())
	}
	for _, job := range m.GetUnsettledJobs() {
		look(job)
	}
	return jobs
}

// loadUsers reads the users and budgets of jobs from the state. Called without mu.
func (p *permitService) loadUsers(ctx context.Context, jobs []uint64) error {
	found := jobUsers{}
	var runs []permit.Run
	err := p.engine.View(ctx, func(st *state.State) {
		for _, id := range jobs {
			found[id] = permit.Requester{} // a purged job has no user
			if j := st.Job(id); j != nil {
				owners, live := budgetsOf(st, j)
				found[id] = permit.Requester{User: j.User, Group: j.Spec.GetGroup(), Queue: j.Spec.GetQueue(), BudgetOwners: owners}
				runs = append(runs, live...)
			}
		}
	})
	if err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.users)+len(found) > maxCachedUsers {
		clear(p.users)
	}
	maps.Copy(p.users, found)
	if p.authority != nil {
		for _, run := range runs {
			p.authority.Budgets.Set(p.now(), run)
		}
	}
	return nil
}

// budgetsOf returns the jobs whose budgets hold for j, and the runs of those that have not ended.
func budgetsOf(st *state.State, j *state.Job) (owners permit.BudgetOwners, live []permit.Run) {
	var ids []uint64
	for _, owner := range state.BudgetOwners(st, j) {
		ids = append(ids, owner.ID)
		if !owner.Terminal() {
			live = append(live, runOf(owner))
		}
	}
	copy(owners[:], ids)
	return owners, live
}

// requester returns whom a job's permits are charged to. A program's are
// charged to the user who runs it, whichever job it names. Jobs without a
// recorded user count as one user: as separate users they would get a larger
// share than known ones. Called under mu.
func (p *permitService) requester(src permit.Source, job uint64) permit.Requester {
	if peer := p.peers[src]; peer != nil && src > firstProgram {
		return permit.Requester{User: peer.owner.User, Group: peer.owner.Group}
	}
	return p.users[job]
}
