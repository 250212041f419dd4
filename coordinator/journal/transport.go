// SPDX-License-Identifier: Apache-2.0

package journal

import (
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// Bounds of one AppendEntries. raft counts records, not bytes: a follower that
// is far behind would be sent gigabytes in one message, and receive nothing
// else meanwhile.
const (
	maxAppendRecords = 256
	maxAppendBytes   = 4 << 20
	// maxPooledConns is how many idle connections to a node are kept: for
	// replication, heartbeats and elections.
	maxPooledConns = 3
)

// transport wraps a raft.Transport. It records the peers' responses, which raft
// keeps private, bounds messages by bytes, and keeps a node that has lost its
// log out of elections.
type transport struct {
	raft.Transport
	votes raft.WithPreVote
	// joining is set while this node must neither vote nor stand for election;
	// see Repair.
	joining atomic.Bool
	inbox   chan raft.RPC // nil: requests are not filtered
	// delayElection is Raft.staysOutOfElections.
	delayElection func() bool
	// onConfiguration gets the configuration of each snapshot received while
	// joining.
	onConfiguration func(raft.Configuration)
	done            chan struct{}
	once            sync.Once
	wg              sync.WaitGroup

	mu    sync.Mutex
	peers map[string]*peer
}

// peer is what this node knows of another one.
type peer struct {
	reportedAddr string    // the address that it reports; empty if none
	contact      time.Time // of its last answer to this node as the leader
	last         uint64    // last record in its log as of contact
	formats      Formats   // zero if unknown
	// Its log equals that of this node, as the leader of matchTerm, up to matchIndex.
	matchTerm, matchIndex uint64
}

func newTransport(t raft.Transport, joining bool, onConfiguration func(raft.Configuration)) (*transport, error) {
	votes, ok := t.(raft.WithPreVote)
	if !ok {
		return nil, errors.New("journal: Transport cannot ask for votes in advance; a node that was cut off would depose the leader on its return")
	}
	w := &transport{Transport: t, votes: votes, onConfiguration: onConfiguration, done: make(chan struct{}), peers: map[string]*peer{}}
	if joining {
		w.joining.Store(true)
		w.inbox = make(chan raft.RPC)
	}
	return w, nil
}

// start lets the transport of a joining node read requests. From here on it calls onConfiguration.
func (w *transport) start() {
	if w.inbox != nil {
		w.wg.Add(1)
		go w.filterRequests()
	}
}

// newNetworkTransport returns raft's transport over l. It dials by node name
// and address.
func newNetworkTransport(l *streamLayer, cfg *RaftConfig, reportedAddr func(id string) string) *addressedTransport {
	t := &targets{resolve: cfg.Resolve, reportedAddr: reportedAddr, addrs: map[raft.ServerID]raft.ServerAddress{}}
	return &addressedTransport{targets: t, NetworkTransport: raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream: l, MaxPool: maxPooledConns, Logger: newHclogger(cfg.Logger, false),
		Timeout:               min(max(4*cfg.Heartbeat, 2*time.Second), 10*time.Second),
		ServerAddressProvider: t,
	})}
}

// targets resolves a node's address for the network transport: by
// RaftConfig.Resolve, else as the node reported it, else from the cluster's
// configuration.
type targets struct {
	resolve func(id string) (addr string, ok bool)
	// reportedAddr returns the address that a node has reported, or "".
	reportedAddr func(id string) string
	mu           sync.Mutex
	addrs        map[raft.ServerID]raft.ServerAddress
}

// ServerAddr implements raft.ServerAddressProvider.
func (t *targets) ServerAddr(id raft.ServerID) (raft.ServerAddress, error) {
	if t.resolve != nil {
		if addr, ok := t.resolve(string(id)); ok {
			return raft.ServerAddress(string(id) + "\n" + addr), nil
		}
	}
	if t.reportedAddr != nil {
		if addr := t.reportedAddr(string(id)); addr != "" {
			return raft.ServerAddress(string(id) + "\n" + addr), nil
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	addr, ok := t.addrs[id]
	if !ok {
		return "", fmt.Errorf("node %s has no address", id)
	}
	return raft.ServerAddress(string(id) + "\n" + string(addr)), nil
}

func (t *targets) set(id raft.ServerID, addr raft.ServerAddress) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.addrs[id] = addr
}

// addressedTransport records the address of each call in targets.
type addressedTransport struct {
	*raft.NetworkTransport
	targets *targets
}

func (a *addressedTransport) AppendEntriesPipeline(id raft.ServerID, to raft.ServerAddress) (raft.AppendPipeline, error) {
	a.targets.set(id, to)
	return a.NetworkTransport.AppendEntriesPipeline(id, to)
}

func (a *addressedTransport) AppendEntries(id raft.ServerID, to raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	a.targets.set(id, to)
	return a.NetworkTransport.AppendEntries(id, to, args, resp)
}

func (a *addressedTransport) RequestVote(id raft.ServerID, to raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	a.targets.set(id, to)
	return a.NetworkTransport.RequestVote(id, to, args, resp)
}

func (a *addressedTransport) RequestPreVote(id raft.ServerID, to raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	a.targets.set(id, to)
	return a.NetworkTransport.RequestPreVote(id, to, args, resp)
}

func (a *addressedTransport) InstallSnapshot(id raft.ServerID, to raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	a.targets.set(id, to)
	return a.NetworkTransport.InstallSnapshot(id, to, args, resp, data)
}

func (a *addressedTransport) TimeoutNow(id raft.ServerID, to raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	a.targets.set(id, to)
	return a.NetworkTransport.TimeoutNow(id, to, args, resp)
}

// EncodePeer is the plain address: the other side stores it as the leader's.
func (a *addressedTransport) EncodePeer(_ raft.ServerID, addr raft.ServerAddress) []byte {
	return []byte(addr)
}

// Close ends the pooled connections too.
func (a *addressedTransport) Close() error {
	a.CloseStreams()
	return a.NetworkTransport.Close()
}

func (w *transport) peer(id string) *peer {
	p := w.peers[id]
	if p == nil {
		p = &peer{}
		w.peers[id] = p
	}
	return p
}

func (w *transport) noteHello(h hello) {
	w.mu.Lock()
	defer w.mu.Unlock()
	p := w.peer(h.id)
	p.formats = h.formats
	if checkNode(h.id, h.addr) == nil {
		p.reportedAddr = h.addr
	}
}

// noteAddress notes the address that a node says it has.
func (w *transport) noteAddress(id, addr string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.peer(id).reportedAddr = addr
}

// peerInfo is what is known of a node; the zero value if nothing is.
func (w *transport) peerInfo(id string) peer {
	w.mu.Lock()
	defer w.mu.Unlock()
	if p := w.peers[id]; p != nil {
		return *p
	}
	return peer{}
}

func (w *transport) noteContact(id raft.ServerID, last uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	p := w.peer(string(id))
	p.contact, p.last = time.Now(), last
}

// noteMatch records which records a node has accepted.
func (w *transport) noteMatch(id raft.ServerID, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) {
	if !resp.Success {
		return
	}
	index := args.PrevLogEntry + uint64(len(args.Entries)) // 0 for a heartbeat
	w.mu.Lock()
	defer w.mu.Unlock()
	if p := w.peer(string(id)); args.Term > p.matchTerm || (args.Term == p.matchTerm && index > p.matchIndex) {
		p.matchTerm, p.matchIndex = args.Term, index
	}
}

// AppendEntries implements raft.Transport. Heartbeats use it too, ten per
// timeout, so the recorded contact is always recent.
func (w *transport) AppendEntries(id raft.ServerID, to raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	limitAppendSize(args)
	if err := w.Transport.AppendEntries(id, to, args, resp); err != nil {
		return err
	}
	w.noteContact(id, resp.LastLog)
	w.noteMatch(id, args, resp)
	return nil
}

// AppendEntriesPipeline implements raft.Transport.
func (w *transport) AppendEntriesPipeline(id raft.ServerID, to raft.ServerAddress) (raft.AppendPipeline, error) {
	p, err := w.Transport.AppendEntriesPipeline(id, to)
	if err != nil {
		return nil, err
	}
	return newPipeline(p, func(f raft.AppendFuture) { w.noteMatch(id, f.Request(), f.Response()) }), nil
}

// limitAppendSize drops the records that would make the message too large. raft
// continues after the last record that it finds in the request after the call.
func limitAppendSize(args *raft.AppendEntriesRequest) {
	size := 0
	for i, e := range args.Entries {
		size += len(e.Data) + len(e.Extensions)
		if size > maxAppendBytes && i > 0 {
			args.Entries = args.Entries[:i:i]
			return
		}
	}
}

var errLowSpace = errors.New("journal: this node is low on disk space and lets others stand for election first")

var errJoining = errors.New("journal: this node lost its log and stays out of elections until it is admitted again")

// RequestVote implements raft.Transport.
func (w *transport) RequestVote(id raft.ServerID, to raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	if w.joining.Load() {
		return errJoining
	}
	return w.Transport.RequestVote(id, to, args, resp)
}

// RequestPreVote implements raft.WithPreVote.
func (w *transport) RequestPreVote(id raft.ServerID, to raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if w.joining.Load() {
		return errJoining
	}
	if w.delayElection != nil && w.delayElection() {
		return errLowSpace
	}
	return w.votes.RequestPreVote(id, to, args, resp)
}

// Consumer implements raft.Transport.
func (w *transport) Consumer() <-chan raft.RPC {
	if w.inbox != nil {
		return w.inbox
	}
	return w.Transport.Consumer()
}

// filterRequests passes requests on to raft, but refuses votes while the node
// is joining.
func (w *transport) filterRequests() {
	defer w.wg.Done()
	for {
		select {
		case rpc := <-w.Transport.Consumer():
			if w.joining.Load() {
				switch req := rpc.Command.(type) {
				case *raft.InstallSnapshotRequest:
					w.onConfiguration(raft.DecodeConfiguration(req.Configuration))
				case *raft.RequestVoteRequest, *raft.RequestPreVoteRequest, *raft.TimeoutNowRequest:
					rpc.Respond(nil, errJoining)
					continue
				}
			}
			select {
			case w.inbox <- rpc:
			case <-w.done:
				rpc.Respond(nil, raft.ErrTransportShutdown)
				return
			}
		case <-w.done:
			return
		}
	}
}

// Close implements raft.WithClose. raft calls it at shutdown; the journal does
// if raft never started.
func (w *transport) Close() (err error) {
	w.once.Do(func() {
		close(w.done)
		w.wg.Wait()
		if c, ok := w.Transport.(raft.WithClose); ok {
			err = c.Close()
		}
	})
	return err
}
