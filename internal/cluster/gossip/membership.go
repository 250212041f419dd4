// SPDX-License-Identifier: Apache-2.0

package gossip

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"
	"time"
)

const (
	// The files of a member, in its data directory.
	KeysFile         = "gossip.keys"
	addressCacheFile = "gossip.json"

	addressCacheInterval = 30 * time.Second
	// leaveTimeout bounds how long Close waits for others to be notified.
	leaveTimeout = 2 * time.Second
)

// Membership is the Node of a process with a data directory. It opens once it
// has keys, from the directory or later from the leader. Without keys no port
// is open.
//
// Its methods are safe for concurrent use.
type Membership struct {
	cfg  Config
	dir  string
	ctx  context.Context //nolint:containedctx // it is the lifetime of the membership
	stop context.CancelFunc
	wg   sync.WaitGroup

	mu        sync.Mutex
	node      *Node
	hint      Hint
	addresses addressCache
	closed    bool
	// leaderSeeds are the seeds that the leader has sent. They replace the configured ones.
	leaderSeeds []string
	// lastOpenError is kept so that the same error is logged once.
	lastOpenError string
}

// NewMembership reads the directory, and opens the node if there are keys. It
// sets cfg.Keyring, and cfg.Epoch if that is zero, and adds the cached
// addresses to the seeds.
func NewMembership(ctx context.Context, dir string, cfg Config) (*Membership, error) {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	cfg.Meta = cfg.Meta.Tidy()
	m := &Membership{cfg: cfg, dir: dir}
	var err error
	if m.addresses, err = readAddressCache(filepath.Join(dir, addressCacheFile)); err != nil {
		return nil, err
	}
	if m.cfg.Epoch == 0 {
		// The clock alone may go back; the file alone may be lost.
		m.cfg.Epoch = max(m.addresses.Epoch+1, uint64(time.Now().UnixNano()))
	}
	m.addresses.Epoch = m.cfg.Epoch
	// Drop seeds that are known to be API addresses.
	m.cfg.Seeds = slices.DeleteFunc(slices.Clone(m.cfg.Seeds), func(s string) bool { return slices.Contains(m.addresses.Coordinators, s) })
	for _, s := range m.addresses.Members {
		if !slices.Contains(m.cfg.Seeds, s) {
			m.cfg.Seeds = append(m.cfg.Seeds, s)
		}
	}
	m.ctx, m.stop = context.WithCancel(context.WithoutCancel(ctx))
	keys, err := LoadKeyring(filepath.Join(dir, KeysFile))
	if err == nil {
		err = m.open(ctx, keys)
	}
	if cfg.AnyPort && m.node == nil && keys != nil && err != nil {
		// The user has not asked for this address, so start without gossip.
		m.logOpenError(err)
		err = nil
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		m.stop()
		return nil, err
	}
	m.wg.Go(m.saveAddressesLoop)
	return m, nil
}

// open starts the node. Called under mu, or before m is shared.
func (m *Membership) open(ctx context.Context, keys *Keyring) error {
	cfg := m.cfg
	cfg.Keyring = keys
	if err := m.addresses.write(filepath.Join(m.dir, addressCacheFile)); err != nil {
		return err
	}
	n, err := Open(ctx, cfg)
	if err != nil {
		return err
	}
	m.node = n
	if m.leaderSeeds != nil {
		m.applyLeaderSeeds()
	}
	_ = n.Hint(m.hint) // it was checked, and n is not closed
	cfg.Logger.Info("gossip is open", slog.String("addr", n.Addr().String()))
	if cfg.AnyPort && cfg.Bind.Port() != 0 && n.Addr().Port() != cfg.Bind.Port() && !cfg.Advertise.IsValid() {
		cfg.Logger.Info("the gossip port is in use, so another one was chosen; if a firewall must allow it, give each process its own with --gossip",
			slog.Int("wanted", int(cfg.Bind.Port())), slog.Int("port", int(n.Addr().Port())))
	}
	return nil
}

// Node is nil while there are no keys.
func (m *Membership) Node() *Node {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.node
}

// Addr is where this member gossips; empty while it does not.
func (m *Membership) Addr() string {
	if n := m.Node(); n != nil {
		return n.Addr().String()
	}
	return ""
}

// Members returns the known members; none while the node is not open.
func (m *Membership) Members() []Member {
	if n := m.Node(); n != nil {
		return n.Members()
	}
	return nil
}

// Keys returns this member's keys, the one in use first; nil if it has none.
func (m *Membership) Keys() [][]byte {
	if n := m.Node(); n != nil {
		return n.cfg.Keyring.Keys()
	}
	return nil
}

// SetKeys sets the keys that the leader has sent, the one in use first, and
// opens the node if necessary. They are on disk before this member announces
// them.
func (m *Membership) SetKeys(keys [][]byte) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return ErrClosed
	}
	if m.node != nil {
		return m.node.cfg.Keyring.Replace(keys)
	}
	path := filepath.Join(m.dir, KeysFile)
	ring, err := LoadKeyring(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		ring, err = CreateKeyring(path, keys...)
	case err == nil:
		err = ring.Replace(keys)
	}
	if err != nil {
		return err
	}
	if err := m.open(m.ctx, ring); err != nil {
		m.logOpenError(err)
		return err
	}
	return nil
}

// logOpenError logs why the node could not be opened. The next SetKeys tries again.
func (m *Membership) logOpenError(err error) {
	if err.Error() != m.lastOpenError {
		m.lastOpenError = err.Error()
		m.cfg.Logger.Error("cannot start gossip; continuing without it", slog.Any("error", err))
	}
}

// SetSeeds replaces the configured seeds by those that the leader has sent.
func (m *Membership) SetSeeds(addrs []string) {
	if len(addrs) == 0 {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.leaderSeeds = slices.Clone(addrs)
	if m.node != nil && !m.closed {
		m.applyLeaderSeeds()
	}
}

func (m *Membership) applyLeaderSeeds() {
	m.node.SetSeeds(m.leaderSeeds)
	if !m.node.table.hasPeers() {
		m.node.Join(m.leaderSeeds...)
	}
}

// Hint is Node.Hint. The hint is kept for a node that opens later.
func (m *Membership) Hint(h Hint) error {
	if _, err := h.encode(); err != nil {
		return err
	}
	m.mu.Lock()
	m.hint = h
	n := m.node
	m.mu.Unlock()
	if n == nil {
		return nil
	}
	return n.Hint(h)
}

// Coordinators returns the coordinators' API addresses, most promising first:
// those seen by gossip, then cached ones. Any holder of the key can forge them,
// so the caller must verify the server's certificate.
func (m *Membership) Coordinators() []string {
	m.mu.Lock()
	n, known := m.node, slices.Clone(m.addresses.Coordinators)
	m.mu.Unlock()
	var all []string
	if n != nil {
		for _, c := range n.Coordinators() {
			if c.Meta.GRPC != "" && !c.Self {
				all = append(all, c.Meta.GRPC)
			}
		}
	}
	for _, a := range known {
		if !slices.Contains(all, a) {
			all = append(all, a)
		}
	}
	return all[:min(len(all), maxCachedAddresses)]
}

// saveAddressesLoop saves the members' addresses regularly, for the next start.
func (m *Membership) saveAddressesLoop() {
	tick := time.NewTicker(addressCacheInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			m.saveAddresses()
		case <-m.ctx.Done():
			return
		}
	}
}

func (m *Membership) saveAddresses() {
	members := m.Members()
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.addresses.update(members) {
		return
	}
	if err := m.addresses.write(filepath.Join(m.dir, addressCacheFile)); err != nil {
		m.cfg.Logger.Warn("cannot save the gossip address cache", slog.Any("error", err))
	}
}

// Close stops the node; with leave it announces its departure first. It waits
// for the receiver of events, which therefore must not call it.
func (m *Membership) Close(leave bool) error {
	m.saveAddresses()
	m.stop()
	m.wg.Wait()
	m.mu.Lock()
	n := m.node
	already := m.closed
	m.closed = true
	m.mu.Unlock()
	if n == nil || already {
		return nil
	}
	var err error
	if leave {
		ctx, cancel := context.WithTimeout(context.Background(), leaveTimeout)
		defer cancel()
		if err = n.Leave(ctx); err != nil {
			err = fmt.Errorf("departure not announced; other members will detect it: %w", err)
		}
	}
	return errors.Join(err, n.Close())
}
