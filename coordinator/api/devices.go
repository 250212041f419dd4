// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/coordinator/dispatch"
	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// nodesPerView is how many nodes one view reads, so that the engine can do
// other work in between.
const nodesAtOnce = 64

// eachNode calls f, inside views, for every node in order of number, or only
// for the node id if that is not empty.
func eachNode(ctx context.Context, eng Engine, id string, f func(*state.State, *state.Worker)) error {
	var nums []uint32
	if err := eng.View(ctx, func(st *state.State) {
		if id != "" {
			if w := st.WorkerByNode(id); w != nil {
				nums = append(nums, w.Num)
			}
			return
		}
		for _, w := range st.Workers() {
			nums = append(nums, w.Num)
		}
	}); err != nil {
		return toStatus(err)
	}
	for part := range slices.Chunk(nums, nodesAtOnce) {
		if err := eng.View(ctx, func(st *state.State) {
			for _, n := range part {
				if w := st.Worker(n); w != nil && w.Status != state.NodeGone {
					f(st, w)
				}
			}
		}); err != nil {
			return toStatus(err)
		}
	}
	return nil
}

// resolveOptionalNode is resolveNode, but returns "" for an empty name.
func optionalNode(ctx context.Context, eng Engine, name string) (string, error) {
	if name == "" {
		return "", nil
	}
	return nodeID(ctx, eng, name)
}

// nodeOf returns a node as recorded in the state.
func nodeOf(st *state.State, w *state.Worker, pools state.SpotPools) *volleyv1.Node {
	n := w.Proto(st)
	n.Pool, n.Zone = w.Pool(), w.Zone()
	m := w.Machine()
	n.Spot, n.InstanceType, n.PricePerHour, n.EndsAt, n.SpotPool = m.GetSpot(), m.GetInstanceType(), m.GetPricePerHour(), w.EndsAt(), pools.Of(w)
	if n.EndsAt > 0 {
		n.EndsAt += m.GetStoppingMs()
	}
	for i := range w.Devices() {
		switch w.Devices()[i].State() {
		case volleyv1.DeviceState_DEVICE_STATE_CORDONED, volleyv1.DeviceState_DEVICE_STATE_FAILED:
			n.DevicesOut++
		}
	}
	return n
}

// deviceTask is a task on a device, with the reference needed to look up its
// idle time.
type onDevice struct {
	task *volleyv1.DeviceTask
	ref  dispatch.TaskRef
}

// nodeDevices is a copy of a node's devices, taken in one view.
type nodeDevices struct {
	worker  uint32
	devices []*volleyv1.DeviceInfo
	tasks   []onDevice
}

func devicesOf(st *state.State, w *state.Worker) nodeDevices {
	out := nodeDevices{worker: w.Num}
	for i := range w.Devices() {
		d := &w.Devices()[i]
		out.devices = append(out.devices, &volleyv1.DeviceInfo{
			Uuid: d.Info.GetUuid(), Name: d.Info.GetName(), Node: w.Name(), NodeId: w.NodeID(), Position: uint32(i),
			MemoryBytes: d.Info.GetMemoryBytes(), MigProfile: d.Info.GetMigProfile(), PciBusId: d.Info.GetPciBusId(),
			State: d.State(), Reason: d.Reason, Xid: d.XID, Since: d.Since, UsedMilli: d.UsedMilli, UsedMemoryBytes: d.UsedMemory, Pool: w.Pool(),
		})
	}
	if len(out.devices) == 0 {
		return out
	}
	for t := range st.Tasks(w) {
		if len(t.Devices) == 0 {
			continue
		}
		task := &volleyv1.DeviceTask{Task: taskID(t.Job, t.Index), JobName: t.Job.Name(), ShareMilli: t.Need.Share, StartedAt: t.Started}
		for _, place := range t.Devices {
			out.devices[place].Tasks = append(out.devices[place].Tasks, task)
		}
		out.tasks = append(out.tasks, onDevice{task, dispatch.TaskRef{Lease: t.Lease.ID, Index: t.Index}})
	}
	return out
}

// taskID returns the id that users see for a task. For a single job it is the
// job's id.
func taskID(j *state.Job, index uint64) string {
	if !j.Array && j.Spec.GetMultiNode() == nil {
		return j.IDString()
	}
	return childID(j, index)
}

// addActivity adds the samples and idle times from the node's session.
func (n nodeDevices) noteActivity(workers Workers) {
	a := workers.Activity(n.worker)
	for _, d := range n.devices {
		if d.GetUuid() != "" {
			d.Sample = a.Devices[d.GetUuid()]
		}
	}
	for _, t := range n.tasks {
		t.task.IdleMs = a.Idle[t.ref].Milliseconds()
	}
}

// ListDevices implements ClusterService.
func (s *clusterService) ListDevices(ctx context.Context, req *volleyv1.ListDevicesRequest) (*volleyv1.ListDevicesResponse, error) {
	id, err := optionalNode(ctx, s.engine, req.GetNode())
	if err != nil {
		return nil, err
	}
	var nodes []nodeDevices
	if err := eachNode(ctx, s.engine, id, func(st *state.State, w *state.Worker) {
		if n := devicesOf(st, w); len(n.devices) > 0 {
			nodes = append(nodes, n)
		}
	}); err != nil {
		return nil, err
	}
	out := &volleyv1.ListDevicesResponse{}
	for _, n := range nodes {
		n.noteActivity(s.workers)
		out.Devices = append(out.Devices, n.devices...)
	}
	return out, nil
}

const (
	defaultTasks = 1000
	maxTasks     = 10_000
)

// ListTasks implements ClusterService.
func (s *clusterService) ListTasks(ctx context.Context, req *volleyv1.ListTasksRequest) (*volleyv1.ListTasksResponse, error) {
	limit := int(req.GetLimit())
	switch {
	case limit > maxTasks:
		return nil, invalid("limit %d is not in [1, %d]", limit, maxTasks)
	case limit == 0:
		limit = defaultTasks
	}
	id, err := optionalNode(ctx, s.engine, req.GetNode())
	if err != nil {
		return nil, err
	}
	type listed struct {
		task   *volleyv1.RunningTask
		worker uint32
		ref    dispatch.TaskRef
	}
	// Tasks with devices come first: among a hundred thousand tasks, these are
	// the ones users look for.
	var with, without []listed
	out := &volleyv1.ListTasksResponse{}
	if err := eachNode(ctx, s.engine, id, func(st *state.State, w *state.Worker) {
		for _, id := range w.Leases() {
			l := st.Lease(id)
			out.Running += l.Running()
			list := &without
			if len(l.Devices()) > 0 {
				list = &with
			}
			for t := range st.TasksOf(l) {
				if len(*list) == limit {
					break
				}
				*list = append(*list, listed{runningTask(w, t), w.Num, dispatch.TaskRef{Lease: id, Index: t.Index}})
			}
		}
	}); err != nil {
		return nil, err
	}
	all := append(with, without...)
	all = all[:min(len(all), limit)]
	activity := map[uint32]dispatch.Activity{}
	for _, t := range all {
		if len(t.task.Devices) > 0 {
			a, ok := activity[t.worker]
			if !ok {
				a = s.workers.Activity(t.worker)
				activity[t.worker] = a
			}
			t.task.IdleMs = a.Idle[t.ref].Milliseconds()
		}
		now := s.workers.Task(t.worker, t.ref)
		t.task.CpuUsedMilli, t.task.MemoryUsedBytes = now.CPUMilli, now.MemoryBytes
		t.task.GpuUtilizationMilli, t.task.GpuMemoryUsedBytes, t.task.Saving = now.GPUMilli, now.GPUMemoryBytes, now.Saving
		out.Tasks = append(out.Tasks, t.task)
	}
	return out, nil
}

func runningTask(w *state.Worker, t state.Task) *volleyv1.RunningTask {
	out := &volleyv1.RunningTask{
		Task: taskID(t.Job, t.Index), JobName: t.Job.Name(), Queue: t.Job.Spec.GetQueue(), Node: w.Name(), NodeId: w.NodeID(),
		Attempt: t.Lease.Attempt, StartedAt: t.Started,
		Resources: &volleyv1.Resources{CpuMilli: t.Need.CPUMilli, MemoryBytes: t.Need.Memory, Gpu: t.Need.GPU},
	}
	for _, place := range t.Devices {
		if uuid := w.Devices()[place].Info.GetUuid(); uuid != "" {
			out.Devices = append(out.Devices, uuid)
		}
	}
	if t.Need.GPU > 0 {
		out.ShareMilli = t.Need.Share
	}
	return out
}

// CordonDevice implements NodeService.
func (s *nodeService) CordonDevice(ctx context.Context, req *volleyv1.CordonDeviceRequest) (*volleyv1.CordonDeviceResponse, error) {
	if n := utf8.RuneCountInString(req.GetReason()); n > maxReason {
		return nil, invalid("reason has %d characters, at most %d are allowed", n, maxReason)
	}
	d, err := s.cordon(ctx, req.GetDevice(), true, req.GetReason())
	if err != nil {
		return nil, err
	}
	return &volleyv1.CordonDeviceResponse{Device: d}, nil
}

// UncordonDevice implements NodeService.
func (s *nodeService) UncordonDevice(ctx context.Context, req *volleyv1.UncordonDeviceRequest) (*volleyv1.UncordonDeviceResponse, error) {
	d, err := s.cordon(ctx, req.GetDevice(), false, "")
	if err != nil {
		return nil, err
	}
	return &volleyv1.UncordonDeviceResponse{Device: d}, nil
}

func (s *nodeService) cordon(ctx context.Context, name string, cordon bool, reason string) (*volleyv1.DeviceInfo, error) {
	node, uuid, err := s.device(ctx, name)
	if err != nil {
		return nil, err
	}
	if _, err := s.engine.Do(ctx, &journalv1.Entry{Op: &journalv1.Entry_DeviceCordon{
		DeviceCordon: &journalv1.DeviceCordon{NodeId: node, Uuid: uuid, Cordon: cordon, Reason: reason},
	}}); err != nil {
		return nil, toStatus(err)
	}
	var found nodeDevices
	if err := eachNode(ctx, s.engine, node, func(st *state.State, w *state.Worker) { found = devicesOf(st, w) }); err != nil {
		return nil, err
	}
	found.noteActivity(s.workers)
	for _, d := range found.devices {
		if d.GetUuid() == uuid {
			return d, nil
		}
	}
	return nil, noDevice(name)
}

func noDevice(name string) error {
	return status.Errorf(codes.NotFound, "there is no device %q: `volley gpu ls` lists them", clip(name))
}

// minUUIDPrefix is the shortest accepted prefix of a UUID: "GPU-" matches every
// device.
const leastUUID = 5

// resolveDevice finds a device by its UUID or a unique prefix of it. A present
// device wins over a gone one with the same UUID, because a card may have moved
// to another node.
func (s *nodeService) device(ctx context.Context, name string) (node, uuid string, err error) {
	if len(name) < leastUUID {
		return "", "", invalid("device %q: want a UUID, or at least %d characters of it; `volley gpu ls -o wide` lists them", clip(name), leastUUID)
	}
	type place struct {
		node, name, uuid string
		gone             bool
	}
	var exact, begin []place
	if err := eachNode(ctx, s.engine, "", func(_ *state.State, w *state.Worker) {
		for i := range w.Devices() {
			d := &w.Devices()[i]
			p := place{w.NodeID(), w.Name(), d.Info.GetUuid(), d.State() == volleyv1.DeviceState_DEVICE_STATE_GONE}
			switch {
			case strings.EqualFold(p.uuid, name):
				exact = append(exact, p)
			case len(p.uuid) > len(name) && strings.EqualFold(p.uuid[:len(name)], name):
				begin = append(begin, p)
			}
		}
	}); err != nil {
		return "", "", err
	}
	found := exact
	if len(found) == 0 {
		found = begin
	}
	if there := slices.DeleteFunc(slices.Clone(found), func(p place) bool { return p.gone }); len(there) > 0 {
		found = there
	}
	switch len(found) {
	case 0:
		return "", "", noDevice(name)
	case 1:
		return found[0].node, found[0].uuid, nil
	}
	var texts []string
	for _, p := range found[:min(len(found), maxNamed)] {
		texts = append(texts, fmt.Sprintf("%s on %s", p.uuid, p.name))
	}
	more := ""
	if n := len(found) - maxNamed; n > 0 {
		more = fmt.Sprintf(" and %d more", n)
	}
	return "", "", status.Errorf(codes.FailedPrecondition, "several devices are called %q: %s%s; give more of the UUID", clip(name), strings.Join(texts, ", "), more)
}
