// SPDX-License-Identifier: Apache-2.0

package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// stuckDrain is longer than the usual grace of a task.
const stuckDrain = 2 * time.Minute

// ofLiveNodes leaves out the nodes that are gone: what is known of them is out of date.
func ofLiveNodes(describe func(*Facts, Node) string) finder {
	return func(f *Facts) map[string]string {
		texts := map[string]string{}
		for _, n := range f.Nodes {
			if n.IsGone() {
				continue
			}
			if text := describe(f, n); text != "" {
				texts[n.GetName()] = text
			}
		}
		return texts
	}
}

// findLostNodes leaves out Spot machines, which are expected to vanish.
func findLostNodes(f *Facts) map[string]string {
	texts := map[string]string{}
	for _, n := range f.Nodes {
		if n.GetState() == volleyv1.NodeState_NODE_STATE_LOST && !n.GetSpot() {
			texts[n.GetName()] = "it is lost"
		}
	}
	return texts
}

func findFailedGPUs(f *Facts) map[string]string {
	verbs := map[volleyv1.DeviceState]string{
		volleyv1.DeviceState_DEVICE_STATE_FAILED:  "has failed",
		volleyv1.DeviceState_DEVICE_STATE_SUSPECT: "has failed, but stays in use because too many are out",
		volleyv1.DeviceState_DEVICE_STATE_GONE:    "has vanished",
	}
	isLive := map[string]bool{}
	for _, n := range f.Nodes {
		isLive[n.GetId()] = !n.IsGone()
	}
	texts := map[string]string{}
	for _, d := range f.Devices {
		if d.GetUuid() == "" { // it was only counted, and is gone because its worker was given a lower number
			continue
		}
		if verb := verbs[d.GetState()]; verb != "" && isLive[d.GetNodeId()] {
			texts[subjectOfGPU(d)] = fmt.Sprintf("%s (%s) %s: %s", d.GetUuid(), d.GetName(), verb, cmp.Or(d.GetReason(), "its node gave no reason"))
		}
	}
	return texts
}

func subjectOfGPU(d *volleyv1.DeviceInfo) string {
	return fmt.Sprintf("%s/gpu%d", d.GetNode(), d.GetPosition())
}

// fillUUID has no value if two GPUs have been in that place, since one may be the other's replacement.
func fillUUID(f *Facts, subject string) (placeholder, value string) {
	devices := slices.DeleteFunc(slices.Clone(f.Devices), func(d *volleyv1.DeviceInfo) bool { return subjectOfGPU(d) != subject })
	if len(devices) != 1 {
		return "UUID", ""
	}
	return "UUID", devices[0].GetUuid()
}

func findSharedNames(f *Facts) map[string]string {
	idsByName := map[string][]string{}
	for _, n := range f.Nodes {
		if !n.IsGone() {
			idsByName[n.GetName()] = append(idsByName[n.GetName()], n.GetId())
		}
	}
	texts := map[string]string{}
	for name, ids := range idsByName {
		if len(ids) > 1 {
			slices.Sort(ids)
			texts[name] = fmt.Sprintf("%d nodes have this name: %s", len(ids), strings.Join(ids, ", "))
		}
	}
	return texts
}

func describeNoReadyNode(f *Facts) string {
	switch {
	case len(f.Nodes) == 0:
		return "there is none"
	case !slices.ContainsFunc(f.Nodes, func(n Node) bool { return n.GetState() == volleyv1.NodeState_NODE_STATE_READY }):
		return "none accepts work"
	}
	return ""
}

func describeStuckDrain(f *Facts, n Node) string {
	isLate := n.GetDrainStopping() && f.Now.Sub(time.UnixMilli(n.GetDrainDeadlineAt())) > stuckDrain
	if !isLate || n.GetLeased() == 0 {
		return ""
	}
	tasks := "1 task is"
	if n.GetLeased() > 1 {
		tasks = fmt.Sprintf("%d tasks are", n.GetLeased())
	}
	return fmt.Sprintf("its deadline was %s, and %s still there", render.Ago(n.GetDrainDeadlineAt(), f.Now), tasks)
}

func describeFault(_ *Facts, n Node) string {
	if n.GetFault() != "" {
		return "it is closed: " + n.GetFault()
	}
	return ""
}

func describeMissingHomes(_ *Facts, n Node) string { return render.MissingHomes(n.Node) }

func describeFullNodeDisk(_ *Facts, n Node) string {
	if n.GetDisk() != nil {
		return "its disk is full, so it starts no task: " + render.DiskShortage(n.GetDisk())
	}
	return ""
}

func describeStalledTransfers(_ *Facts, n Node) string {
	if n.StalledTasks > 0 {
		return fmt.Sprintf("the files of %s cannot be fetched or stored", render.Plural(n.StalledTasks, "task"))
	}
	return ""
}

func describeNodeVersion(f *Facts, n Node) string {
	if n.GetVersion() != f.Version {
		return fmt.Sprintf("it is of version %s, the coordinator is %s", n.GetVersion(), f.Version)
	}
	return ""
}

func describeNodeStore(_ *Facts, n Node) string { return describeStoreError(n.StoreError) }

func describeStoreError(reason string) string {
	if reason != "" {
		return "it cannot write to the store: " + reason
	}
	return ""
}

// StateOfNode returns what the text of a node's problem says that it is, such as "lost".
func StateOfNode(problemText string) string { return strings.TrimPrefix(problemText, "it is ") }
