// SPDX-License-Identifier: Apache-2.0

package coordinator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/dispatch"
	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/journal"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/cluster/gossip"
	"github.com/volley-batch/volley/internal/cluster/pki"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Gossip configures the gossip of a coordinator, which starts once it has keys.
type Gossip struct {
	// Bind is the UDP and TCP address. With AnyPort a free port is used if that
	// one is taken. Advertise is the address given to other members. See
	// gossip.Config.
	Bind, Advertise netip.AddrPort
	AnyPort         bool
	Zone            string
}

const (
	// gossipTick is how often followers check the keys in the state, and how
	// often the leader hint is refreshed.
	gossipTick = 250 * time.Millisecond
	// joinPeersInterval is how often a coordinator asks those that gossip does
	// not see for their gossip address.
	joinPeersInterval = 3 * time.Second
	// maxSuspects bounds the suspected workers that wait for a probe. If more
	// fall silent at once the network is at fault, and their leases decide.
	maxSuspects = 1024
)

// gossiper is the coordinator's part in gossip. It treats what it hears as
// hints only: it probes suspected workers over their sessions, and tries
// addresses, where a certificate must be shown. It also distributes and rotates
// the keys.
type gossiper struct {
	cfg      Config
	engine   *engine.Engine
	dispatch *dispatch.Dispatcher
	peers    *peerGroup
	member   *gossip.Membership // nil if this coordinator does not gossip
	// suspects are the ids of nodes that gossip suspects.
	suspects chan string
	// wakeup wakes the loop after the keys have changed.
	wakeup chan struct{}
	// revision is that of the keys which this coordinator has applied.
	revision atomic.Uint64

	mu sync.Mutex
	// sent are the settings last sent to workers.
	sent *volleyv1.GossipSettings
}

func newGossiper(c Config, eng *engine.Engine, d *dispatch.Dispatcher, peers *peerGroup) *gossiper {
	return &gossiper{cfg: c, engine: eng, dispatch: d, peers: peers, suspects: make(chan string, maxSuspects), wakeup: make(chan struct{}, 1)}
}

// open starts gossip, if it is configured. The port opens once there are keys.
func (g *gossiper) open(ctx context.Context) error {
	c := g.cfg
	if c.Gossip == nil {
		return nil
	}
	m, err := gossip.NewMembership(ctx, c.DataDir, gossip.Config{
		ID: c.Cluster.NodeID, Label: c.CA.Cluster(), Logger: c.Logger,
		Bind: c.Gossip.Bind, Advertise: c.Gossip.Advertise, AnyPort: c.Gossip.AnyPort,
		Meta: gossip.Meta{
			Role: gossip.Coordinator, Name: c.Cluster.NodeID, GRPC: g.peers.addr, Zone: c.Gossip.Zone, Version: c.Version,
		},
		Events: g.onEvent,
	})
	if err != nil {
		return err
	}
	g.member = m
	return nil
}

func (g *gossiper) close() error {
	if g.member == nil {
		return nil
	}
	// Announce the leave, or the others would suspect this member for a while.
	// They find out by themselves too, so a failure is not an error of Close.
	if err := g.member.Close(true); err != nil {
		g.cfg.Logger.Info("could not announce leaving gossip", "error", err)
	}
	return nil
}

// onEvent is called by gossip. On the leader it queues suspected workers for a
// probe.
func (g *gossiper) onEvent(e gossip.Event) {
	switch {
	case e.Member.Meta.Role != gossip.Worker || e.Kind != gossip.Suspected && e.Kind != gossip.Died:
	case !g.engine.Leading():
	default:
		select {
		case g.suspects <- e.Member.ID:
		default: // the lease decides
		}
	}
}

// probeSuspectsLoop probes suspected workers over their sessions, until ctx
// ends.
func (g *gossiper) probeSuspectsLoop(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case node := <-g.suspects:
			// An error means that this coordinator has lost the leadership.
			if asked, _ := g.dispatch.Suspect(ctx, node); asked {
				g.cfg.Logger.Info("gossip suspects a worker; probing it", "node", node)
			}
		}
	}
}

func (g *gossiper) wake() {
	select {
	case g.wakeup <- struct{}{}:
	default:
	}
}

// run keeps the keys, the leader hint and the contact with other coordinators
// up to date, until ctx ends.
func (g *gossiper) run(ctx context.Context) {
	tick := time.NewTicker(gossipTick)
	defer tick.Stop()
	var met time.Time
	for {
		g.syncKeys(ctx)
		g.publishHint()
		if g.member != nil && time.Since(met) >= joinPeersInterval {
			g.joinPeers(ctx)
			met = time.Now()
		}
		g.updateWorkers()
		select {
		case <-tick.C:
		case <-g.wakeup:
		case <-ctx.Done():
			return
		}
	}
}

// storedKeys returns the durable gossip keys of the state.
func (g *gossiper) storedKeys(ctx context.Context) (revision uint64, keys []*journalv1.GossipKey, err error) {
	err = g.engine.ViewLocal(ctx, func(st *state.State) { revision, keys = st.Access().GossipKeys() })
	return revision, keys, err
}

func rawKeys(keys []*journalv1.GossipKey) [][]byte {
	out := make([][]byte, len(keys))
	for i, k := range keys {
		out[i] = k.GetKey()
	}
	return out
}

// syncKeys applies the gossip keys of the state. If the state has none yet, the
// leader stores the keys from its data directory there.
func (g *gossiper) syncKeys(ctx context.Context) {
	revision, keys, err := g.storedKeys(ctx)
	if err != nil {
		return // the journal is being reopened
	}
	if revision == 0 {
		if own := g.localKeys(); len(own) > 0 && g.engine.Leading() {
			now := time.Now().UnixMilli()
			for _, k := range own {
				keys = append(keys, &journalv1.GossipKey{Key: k, CreatedAt: now})
			}
			if _, err := g.storeKeys(ctx, 1, keys); err != nil {
				g.cfg.Logger.Debug("could not store the initial gossip keys", "error", err)
			}
		}
		return
	}
	if revision == g.revision.Load() {
		return
	}
	if g.member != nil {
		if err := g.member.SetKeys(rawKeys(keys)); err != nil {
			g.cfg.Logger.Warn("could not apply the gossip keys", "revision", revision, "error", err)
			return
		}
	}
	g.revision.Store(revision)
}

// localKeys returns the keys in the data directory.
func (g *gossiper) localKeys() [][]byte {
	if g.member != nil {
		return g.member.Keys()
	}
	if g.cfg.GossipKeys != nil {
		return g.cfg.GossipKeys()
	}
	return nil
}

// keysForJoin returns the keys for a machine that joins.
func (g *gossiper) keysForJoin() [][]byte {
	ctx, cancel := context.WithTimeout(context.Background(), peerTimeout)
	defer cancel()
	if revision, keys, err := g.storedKeys(ctx); err == nil && revision > 0 {
		return rawKeys(keys)
	}
	return g.localKeys()
}

func (g *gossiper) storeKeys(ctx context.Context, revision uint64, keys []*journalv1.GossipKey) (state.Result, error) {
	return g.engine.Do(ctx, &journalv1.Entry{Op: &journalv1.Entry_Access{Access: &journalv1.Access{
		Op: &journalv1.Access_GossipKeys{GossipKeys: &journalv1.GossipKeysSet{Revision: revision, Keys: keys}},
	}}})
}

// publishHint gossips whether this coordinator leads. The term comes from the
// journal, so the later of two claims wins.
func (g *gossiper) publishHint() {
	if g.member == nil {
		return
	}
	h := gossip.Hint{Leads: g.engine.Leading()}
	if h.Leads {
		h.Term = g.engine.Journal().Stats().Term
	}
	_ = g.member.Hint(h) // it cannot be too long, and a closed member needs none
}

// joinPeers asks the coordinators that gossip does not see for their gossip
// address. It also verifies the new address of those that gossip sees elsewhere
// than the journal does.
func (g *gossiper) joinPeers(ctx context.Context) {
	seen := map[string]gossip.Member{}
	for _, m := range g.member.Members() {
		if m.Meta.Role == gossip.Coordinator && (m.State == gossip.Alive || m.State == gossip.Suspect) {
			seen[m.ID] = m
		}
	}
	r := g.peers.raft()
	if r == nil {
		return
	}
	var wg sync.WaitGroup
	var mu sync.Mutex
	var seeds []string
	known := map[string]string{}
	for _, p := range r.Members() {
		known[p.ID] = p.Addr
		if _, ok := seen[p.ID]; ok || p.Self {
			continue
		}
		wg.Go(func() {
			if c, err := g.peers.status(ctx, p.Addr); err == nil && c.GetGossipAddr() != "" {
				mu.Lock()
				defer mu.Unlock()
				seeds = append(seeds, c.GetGossipAddr())
			}
		})
	}
	for _, addr := range g.cfg.Cluster.Seeds {
		if slices.ContainsFunc(r.Members(), func(p journal.Member) bool { return p.Addr == addr }) || len(seen) > 1 {
			continue
		}
		wg.Go(func() {
			if c, err := g.peers.status(ctx, addr); err == nil && c.GetGossipAddr() != "" {
				mu.Lock()
				defer mu.Unlock()
				seeds = append(seeds, c.GetGossipAddr())
			}
		})
	}
	moved := map[string]string{}
	for id, m := range seen {
		if at := m.Meta.GRPC; !m.Self && at != "" && known[id] != "" && known[id] != at {
			wg.Go(func() {
				// The certificate proves that it is a coordinator, and the response
				// says which.
				if c, err := g.peers.status(ctx, at); err == nil && c.GetId() == id {
					mu.Lock()
					defer mu.Unlock()
					moved[id] = at
				}
			})
		}
	}
	wg.Wait()
	g.peers.setMoved(moved)
	if n := g.member.Node(); n != nil && len(seeds) > 0 {
		n.Join(seeds...)
	}
}

// coordinators returns the addresses of the coordinators that gossip knows.
func (g *gossiper) coordinators() []string {
	if g.member == nil {
		return nil
	}
	return g.member.Coordinators()
}

// updateWorkers sends workers the settings that they need for gossip.
func (g *gossiper) updateWorkers() {
	if !g.engine.Leading() {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), peerTimeout)
	defer cancel()
	revision, keys, err := g.storedKeys(ctx)
	if err != nil || revision == 0 {
		return
	}
	now := &volleyv1.GossipSettings{Revision: revision, Keys: rawKeys(keys)}
	if g.member != nil {
		for _, m := range g.member.Members() {
			if m.Meta.Role == gossip.Coordinator && m.State == gossip.Alive {
				now.Members = append(now.Members, m.Addr.String())
			}
		}
	}
	g.mu.Lock()
	same := proto.Equal(g.sent, now)
	g.sent = now
	g.mu.Unlock()
	if !same {
		g.dispatch.SetGossip(now)
	}
}

var errNoGossip = errors.New("the leader does not gossip, so it cannot see who has which key; start it without `--gossip off`, or transfer the leadership")

// node returns the gossip node, or an error if this coordinator does not
// gossip.
func (g *gossiper) node() (*gossip.Node, error) {
	if g.member == nil {
		return nil, status.Error(codes.FailedPrecondition, errNoGossip.Error())
	}
	n := g.member.Node()
	if n == nil {
		return nil, status.Error(codes.FailedPrecondition, fmt.Sprintf("the gossip of coordinator %s is not open yet", g.cfg.Cluster.NodeID))
	}
	return n, nil
}

// rotateKeys returns the keys after one step of a rotation. No member is cut
// off, because the steps come in order and each checks that all members have
// completed the one before.
func (g *gossiper) rotateKeys(ctx context.Context, req *volleyv1.ChangeGossipKeysRequest, keys []*journalv1.GossipKey) ([]*journalv1.GossipKey, error) {
	refuse := func(format string, args ...any) error {
		return status.Errorf(codes.FailedPrecondition, format, args...)
	}
	fresh := &journalv1.GossipKey{Key: gossip.NewKey(), CreatedAt: time.Now().UnixMilli()}
	if len(keys) > 0 {
		// The new key is recognised by its time.
		newest := slices.MaxFunc(keys, byAge)
		fresh.CreatedAt = max(fresh.CreatedAt, newest.GetCreatedAt()+1)
	}
	switch req.GetStep() {
	case volleyv1.GossipKeyStep_GOSSIP_KEY_STEP_INSTALL:
		if len(keys) > 1 {
			return nil, refuse("a rotation is under way, there are %d keys: finish it first", len(keys))
		}
		return append(slices.Clone(keys), fresh), nil
	case volleyv1.GossipKeyStep_GOSSIP_KEY_STEP_USE:
		if len(keys) < 2 {
			return nil, refuse("there is no new key to use: install one first")
		}
		newest := slices.MaxFunc(keys, byAge)
		if newest == keys[0] {
			return nil, refuse("the newest key is in use already")
		}
		if err := g.checkNoneBehind(ctx, req.GetForce(), newest, (*gossip.Node).Lacking, "do not have the new key yet"); err != nil {
			return nil, err
		}
		rest := slices.DeleteFunc(slices.Clone(keys), func(k *journalv1.GossipKey) bool { return k == newest })
		return append([]*journalv1.GossipKey{newest}, rest...), nil
	case volleyv1.GossipKeyStep_GOSSIP_KEY_STEP_REMOVE:
		switch {
		case len(keys) < 2:
			return nil, refuse("there is no old key to remove")
		case slices.MaxFunc(keys, byAge) != keys[0]:
			return nil, refuse("the newest key is not in use yet: use it first")
		}
		if err := g.checkNoneBehind(ctx, req.GetForce(), keys[0], (*gossip.Node).NotUsing, "still send with the old key"); err != nil {
			return nil, err
		}
		return keys[:1:1], nil
	default:
		return nil, status.Errorf(codes.InvalidArgument, "step %d: want install, use or remove", int32(req.GetStep()))
	}
}

func byAge(a, b *journalv1.GossipKey) int { return cmp.Compare(a.GetCreatedAt(), b.GetCreatedAt()) }

// checkNoneBehind rejects a step that would cut off members.
func (g *gossiper) checkNoneBehind(ctx context.Context, force bool, key *journalv1.GossipKey, lack func(*gossip.Node, []byte) []string, what string) error {
	if force {
		return nil
	}
	n, err := g.node()
	if err != nil {
		return err
	}
	who, err := g.awaitedNames(ctx, lack(n, key.GetKey()))
	if err != nil {
		return memberError(err)
	}
	if len(who) == 0 {
		return nil
	}
	more := ""
	if n := len(who) - maxNamed; n > 0 {
		who, more = who[:maxNamed], fmt.Sprintf(" and %d more", n)
	}
	return status.Errorf(codes.FailedPrecondition, "%s%s %s: they get the keys over their sessions within seconds; try again, or stop them", strings.Join(who, ", "), more, what)
}

// maxNamed is how many members an error lists.
const maxNamed = 10

// awaitedNames returns the names of the members, among ids, that a rotation
// waits for. It skips a worker without a session whose certificate is revoked
// or expired: cutting it off may be the purpose of the rotation.
func (g *gossiper) awaitedNames(ctx context.Context, ids []string) ([]string, error) {
	if len(ids) == 0 {
		return nil, nil
	}
	var names []string
	err := g.engine.ViewLocal(ctx, func(st *state.State) {
		names = names[:0]
		for _, id := range ids {
			w := st.WorkerByNode(id)
			if w == nil {
				names = append(names, id)
				continue
			}
			m := st.Access().Identity(state.IdentityName{Role: string(pki.Worker), Name: w.Name()})
			if connected, _ := g.dispatch.LastHeard(w.Num); connected || m == nil || st.Access().Valid(m, st.Now()) {
				names = append(names, w.Name())
			}
		}
	})
	return names, err
}

// annotateNodes adds the gossip view to a list of nodes.
func (g *gossiper) annotateNodes(r *volleyv1.ListNodesResponse) {
	if g.member == nil || g.member.Node() == nil {
		return
	}
	at := g.dispatch.GossipAddrs()
	members := map[string]gossip.Member{}
	for _, m := range g.member.Members() {
		if m.Meta.Role == gossip.Worker {
			members[m.ID] = m
		}
	}
	now := time.Now()
	for _, n := range r.GetNodes() {
		m, seen := members[n.GetId()]
		delete(members, n.GetId())
		addr, connected := at[n.GetId()]
		if seen {
			n.Gossip = nodeGossip(m)
		}
		n.Note = g.explainMismatch(n, m, seen, connected, addr, now)
	}
	for _, m := range g.member.Members() { // sorted by id
		if _, ok := members[m.ID]; !ok || m.State == gossip.Dead || m.State == gossip.Left {
			continue
		}
		name := m.Meta.Name
		if name == "" {
			name = m.ID
		}
		r.Others = append(r.Others, &volleyv1.Node{
			Id: m.ID, Name: name, State: volleyv1.NodeState_NODE_STATE_NO_SESSION, Version: m.Meta.Version, Gossip: nodeGossip(m),
			Note: fmt.Sprintf("gossip sees it at %s, and it has no session: it does not reach this coordinator at %s, or is refused; its log says which", m.Addr, g.peers.addr),
		})
	}
}

// discoveryGrace is how long a newly connected node may be unknown to gossip.
const discoveryGrace = 15 * time.Second

// explainMismatch says why session and gossip disagree about a node, or returns
// "".
func (g *gossiper) explainMismatch(n *volleyv1.Node, m gossip.Member, seen, connected bool, addr string, now time.Time) string {
	gone := n.GetState() == volleyv1.NodeState_NODE_STATE_LOST || n.GetState() == volleyv1.NodeState_NODE_STATE_LEFT
	since := func() string { return now.Sub(m.Since).Round(time.Second).String() }
	present := seen && (m.State == gossip.Alive || m.State == gossip.Suspect)
	var parts []string
	switch {
	case connected && !seen && now.Sub(time.UnixMilli(n.GetConnectedAt())) < discoveryGrace:
		parts = append(parts, "gossip does not see it yet: it has just connected")
	case connected && addr == "" && !present:
		parts = append(parts, "it does not gossip: it was started with `--gossip off`, or could not open its port; its log says which")
	case connected && !seen:
		parts = append(parts, fmt.Sprintf("gossip does not see it at %s yet: it has just started, or the port is not open both ways, for UDP and TCP", addr))
	case connected && m.State == gossip.Dead:
		parts = append(parts, fmt.Sprintf("gossip has had no answer from %s for %s; it was probed over its session: if it answers there, check that the port is open both ways, for UDP and TCP", m.Addr, since()))
	case connected && m.State == gossip.Left:
		parts = append(parts, fmt.Sprintf("it has left gossip %s ago, and its session is still open: it is stopping", since()))
	case connected && m.State == gossip.Suspect:
		parts = append(parts, fmt.Sprintf("%s got no answer from it; it was probed over its session", g.nameOf(m.SuspectedBy)))
	case !connected && gone && present:
		parts = append(parts, fmt.Sprintf("gossip still sees it at %s: it does not reach this coordinator at %s, or is refused", m.Addr, g.peers.addr))
	case !connected && !gone && present:
		parts = append(parts, fmt.Sprintf("gossip sees it, but its session is down: it is reconnecting, or does not reach %s", g.peers.addr))
	}
	if m.Rival.IsValid() && m.Rival != m.Addr && present && now.Sub(m.Since) > time.Minute {
		parts = append(parts, fmt.Sprintf("another process gossips under its id, at %s: two machines have one data directory", m.Rival))
	}
	return strings.Join(parts, "; ")
}

// nameOf returns the display name of a member.
func (g *gossiper) nameOf(id string) string {
	for _, m := range g.member.Members() {
		if m.ID == id && m.Meta.Name != "" {
			return m.Meta.Name
		}
	}
	if id == "" {
		return "somebody"
	}
	return id
}

func nodeGossip(m gossip.Member) *volleyv1.NodeGossip {
	n := &volleyv1.NodeGossip{
		Since: m.Since.UnixMilli(), Addr: m.Addr.String(),
		Pool: m.Meta.Pool, Zone: m.Meta.Zone, Spot: m.Meta.Spot, Devices: m.Meta.Devices, Version: m.Meta.Version,
		Slots: m.Hint.Slots, Running: m.Hint.Running, Queued: m.Hint.Queued, Load: m.Hint.Load, MemoryFree: m.Hint.MemoryFree,
	}
	switch m.State {
	case gossip.Alive:
		n.State = volleyv1.GossipState_GOSSIP_STATE_ALIVE
	case gossip.Suspect:
		n.State, n.SuspectedBy = volleyv1.GossipState_GOSSIP_STATE_SUSPECT, m.SuspectedBy
	case gossip.Dead:
		n.State = volleyv1.GossipState_GOSSIP_STATE_DEAD
	case gossip.Left:
		n.State = volleyv1.GossipState_GOSSIP_STATE_LEFT
	}
	if !m.HintAt.IsZero() {
		n.HintAt = m.HintAt.UnixMilli()
	}
	return n
}
