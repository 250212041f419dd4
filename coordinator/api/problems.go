// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"slices"
	"time"

	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/internal/taskwaits"
	"github.com/volley-batch/volley/coordinator/scheduler"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/cluster/health"
	"github.com/volley-batch/volley/internal/cluster/pki"
	"github.com/volley-batch/volley/internal/data/objstore"
	"github.com/volley-batch/volley/internal/job/builtin"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// HealthSources are the facts for the list of problems that only the coordinator's server has. Each may be unset.
type HealthSources struct {
	// StoreDir is the coordinator's store, if that is a directory.
	StoreDir string
	// StoreError is that of dispatch.Dispatcher.
	StoreError func(worker uint32) string
	// Coordinators asks all coordinators for their status.
	Coordinators func(context.Context) []*volleyv1.Coordinator
	// AuthorityEnds is when the certificate of the cluster's authority expires.
	AuthorityEnds time.Time
	// Founders are the certificates that the cluster was created with. The state lists them only a moment after the first election.
	Founders []pki.Identity
}

// problemService gathers the facts for the rules of package health, anew for each call.
type problemService struct {
	volleyv1.UnimplementedProblemServiceServer

	engine  Engine
	workers Workers
	waits   *taskwaits.Registry
	limits  *limitService
	version string
	sources HealthSources
	stores  objstore.ExposureChecker
}

// ListProblems implements ProblemService.
func (s *problemService) ListProblems(ctx context.Context, _ *volleyv1.ListProblemsRequest) (*volleyv1.ListProblemsResponse, error) {
	facts, _, err := s.readFacts(ctx)
	if err != nil {
		return nil, request.ToStatus(err)
	}
	return &volleyv1.ListProblemsResponse{Problems: health.FindProblems(facts)}, nil
}

// readFacts also returns how long it has held the engine's loop.
func (s *problemService) readFacts(ctx context.Context) (_ *health.Facts, busy time.Duration, _ error) {
	f := &health.Facts{Now: time.Now(), Version: s.version, AuthorityEnds: s.sources.AuthorityEnds}
	var workers []uint32 // of f.Nodes
	var limits []*volleyv1.Limit
	if err := s.engine.View(ctx, func(st *state.State) {
		begin := time.Now()
		workers = s.addNodeFacts(f, st)
		addCertificateFacts(f, st.Access(), s.sources.Founders)
		addWorkFacts(f, st)
		for _, l := range st.Limits().All() {
			limits = append(limits, l.Limit)
		}
		busy = time.Since(begin)
	}); err != nil {
		return nil, 0, err
	}
	storeDirs := []string{s.sources.StoreDir}
	for i, worker := range workers {
		storeDirs = append(storeDirs, storeOfNode(f.Nodes[i]))
		addSessionState(s.workers, f.Nodes[i].Node, worker)
		if s.sources.StoreError != nil {
			f.Nodes[i].StoreError = s.sources.StoreError(worker)
		}
	}
	f.OpenStores = s.stores.FindOpen(storeDirs)
	for _, limit := range limits {
		f.Limits = append(f.Limits, s.limits.describeLimit(ctx, limit))
	}
	if s.sources.Coordinators != nil {
		f.Coordinators = s.sources.Coordinators(ctx)
	}
	return f, busy, ctx.Err() // once ctx has ended, all other coordinators seem lost
}

// storeOfNode returns where a live node has its store, or "". As for logs, the coordinator looks at the same path.
func storeOfNode(n health.Node) string {
	for _, label := range n.GetLabels() {
		if label.GetKey() == builtin.StoreLabel && !n.IsGone() {
			return label.GetValue()
		}
	}
	return ""
}

func (s *problemService) addNodeFacts(f *health.Facts, st *state.State) (workers []uint32) {
	pools := st.SpotPools(f.Now.UnixMilli())
	for _, w := range listShownWorkers(st.Workers()) {
		workers = append(workers, w.Num)
		f.Nodes = append(f.Nodes, health.Node{Node: nodeOf(st, w, pools), StalledTasks: s.waits.CountStalledTransfers(st, w.Num)})
		if !slices.ContainsFunc(w.Devices(), needsRepair) {
			continue
		}
		for i, info := range devicesOf(st, w).devices {
			if needsRepair(w.Devices()[i]) {
				f.Devices = append(f.Devices, info)
			}
		}
	}
	return workers
}

// needsRepair is false for a device that an operator has cordoned, and so knows of, even if it has vanished since.
func needsRepair(d state.Device) bool {
	return !d.Cordoned && d.State() != volleyv1.DeviceState_DEVICE_STATE_READY
}

func addCertificateFacts(f *health.Facts, access *state.Access, founders []pki.Identity) {
	ofWorkers := map[string]health.Validity{}
	for _, id := range slices.Concat(access.Identities(), findUnlisted(access, founders)) {
		validity := health.Validity{Issued: id.Issued, Ends: id.Expires}
		switch {
		case id.Issued <= id.Revoked || access.SerialRevoked(id.Serial):
		case id.Role == string(pki.Worker):
			ofWorkers[id.Name] = validity
		case id.Role == string(pki.Admin) && id.Expires > f.LastAdmin.Ends:
			f.LastAdmin = validity
		}
	}
	for i, n := range f.Nodes {
		f.Nodes[i].Certificate = ofWorkers[n.GetName()]
	}
}

// findUnlisted returns the certificates whose holders the state does not know, in the form in which it would list them.
func findUnlisted(access *state.Access, certificates []pki.Identity) (unlisted []*state.Identity) {
	for _, c := range certificates {
		name := state.IdentityName{Role: string(c.Role), Name: c.Name}
		if access.Identity(name) == nil {
			unlisted = append(unlisted, &state.Identity{IdentityName: name, Serial: c.Serial, Issued: c.Issued.UnixMilli(), Expires: c.NotAfter.UnixMilli()})
		}
	}
	return unlisted
}

func addWorkFacts(f *health.Facts, st *state.State) {
	f.BlockedQueues = map[string]uint64{}
	for _, class := range st.Classes() {
		first := st.Job(class.Jobs()[0])
		if f.BlockedQueues[class.Key.Queue] == 0 && scheduler.BlockCauseOf(st, first) != volleyv1.BlockCause_BLOCK_CAUSE_UNSPECIFIED {
			f.BlockedQueues[class.Key.Queue] = first.ID
		}
	}
	for _, p := range st.Launches().Pools() {
		info := &volleyv1.PoolInfo{Pool: &volleyv1.Pool{Name: p.GetPool()}}
		st.Launches().Describe(info, f.Now.UnixMilli())
		if info.GetPausedReason() != "" {
			f.PausedPools = append(f.PausedPools, p.GetPool())
		}
	}
	for _, b := range st.Outboxes().All() {
		if b.GetLastError() != "" && b.Status().GetWaiting() > 0 {
			f.FailingReceivers = append(f.FailingReceivers, b.Name())
		}
	}
}
