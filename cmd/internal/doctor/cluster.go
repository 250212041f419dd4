// SPDX-License-Identifier: Apache-2.0

package doctor

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Client is the part of *client.Client that Cluster needs.
type Client interface {
	ServerInfo(context.Context) (*volleyv1.GetServerInfoResponse, error)
	Nodes(context.Context) ([]*volleyv1.Node, error)
}

const (
	// rounds is the number of time queries; the fastest counts.
	rounds = 5
	// slowAnswer is the response time that users notice.
	slowAnswer = 500 * time.Millisecond
	// skewed clocks make deadlines and certificates come early or late.
	skewed, badlySkewed = time.Second, 30 * time.Second
)

// Cluster checks the cluster of the coordinator at addr. version is this program's.
func Cluster(ctx context.Context, c Client, addr, version string) (r Report) {
	info, rtt, skew, err := measureRoundTrip(ctx, c)
	if err != nil {
		failUnreachable(&r, addr, err)
		return r
	}
	up := time.Since(time.UnixMilli(info.GetStartedAt())).Truncate(time.Second)
	if rtt > slowAnswer {
		r.warn("reach", addr, "check its load, and how long its disk takes to sync (`volley doctor --data` on its machine)", "it takes %s to answer", render.Duration(rtt))
	} else {
		r.ok("reach", addr, "it answers in %s, and has been up for %s", rtt.Round(10*time.Microsecond), render.Duration(up))
	}
	if info.GetVersion() == version {
		r.ok("version", addr, "%s, the same as this program", info.GetVersion())
	} else {
		r.warn("version", addr, "upgrade to the same version", "it is %s, this program is %s", info.GetVersion(), version)
	}
	checkClockSkew(&r, addr, info.GetTimeMs(), skew, rtt)
	nodes, err := c.Nodes(ctx)
	if err != nil {
		failUnreachable(&r, addr, err)
		return r
	}
	checkNodes(&r, nodes, info.GetVersion(), time.Now())
	return r
}

// Unreachable returns the report for a coordinator that could not be reached.
func Unreachable(addr string, err error) (r Report) {
	failUnreachable(&r, addr, err)
	return r
}

func failUnreachable(r *Report, addr string, err error) {
	remedy := "check that the coordinator is running and the address is right"
	switch client.Kind(err) {
	case client.Unauthenticated, client.Refused:
		remedy = "use a credential that has access"
	}
	r.fail("reach", addr, remedy, "%v", err)
}

// measureRoundTrip returns the response time and the clock offset of the fastest of several
// rounds. The offset is exact to half of that time.
func measureRoundTrip(ctx context.Context, c Client) (info *volleyv1.GetServerInfoResponse, rtt, skew time.Duration, err error) {
	for n := range rounds {
		begin := time.Now()
		i, err := c.ServerInfo(ctx)
		if err != nil {
			return nil, 0, 0, err
		}
		if took := time.Since(begin); n == 0 || took < rtt {
			info, rtt = i, took
			skew = time.UnixMilli(i.GetTimeMs()).Sub(begin.Add(took / 2))
		}
	}
	return info, rtt, skew, nil
}

func checkClockSkew(r *Report, addr string, told int64, skew, rtt time.Duration) {
	if told == 0 {
		r.ok("clocks", addr, "not compared: a coordinator of this version does not report its time")
		return
	}
	// The error is up to half the round trip, plus the timestamp's millisecond.
	checkClockOffset(r, addr, "this one", skew, rtt/2+time.Millisecond)
}

// checkClockOffset checks how far a clock is ahead of another (negative: behind). within is the
// measurement's error.
func checkClockOffset(r *Report, subject, other string, ahead, within time.Duration) {
	sure := max(ahead.Abs()-within, 0)
	side := "ahead of"
	if ahead < 0 {
		side = "behind"
	}
	const remedy = "run chrony or systemd-timesyncd on both machines"
	switch {
	case sure >= badlySkewed:
		r.fail("clocks", subject, remedy, "its clock is %s %s %s: certificates may not be valid yet", render.Duration(sure.Truncate(time.Millisecond)), side, other)
	case sure >= skewed:
		r.warn("clocks", subject, remedy, "its clock is %s %s %s", render.Duration(sure.Truncate(time.Millisecond)), side, other)
	default:
		r.ok("clocks", subject, "its clock and %s agree within %s", other, (sure + within).Round(100*time.Microsecond))
	}
}

// checkNodes checks the states, versions and names of the nodes.
func checkNodes(r *Report, nodes []*volleyv1.Node, version string, now time.Time) {
	ready := 0
	by := map[volleyv1.NodeState][]string{}
	versions := map[string][]string{}
	ids := map[string][]string{}
	refusals := map[string][]string{}
	for _, n := range nodes {
		name := render.Clean(n.GetName())
		by[n.GetState()] = append(by[n.GetState()], name)
		if gone := n.GetState() == volleyv1.NodeState_NODE_STATE_LOST || n.GetState() == volleyv1.NodeState_NODE_STATE_LEFT; gone {
			continue
		}
		ids[name] = append(ids[name], n.GetId())
		if n.GetVersion() != version {
			versions[n.GetVersion()] = append(versions[n.GetVersion()], name)
		}
		if n.GetState() == volleyv1.NodeState_NODE_STATE_READY {
			ready++
		}
		if text := render.ImageRefusal(n.GetImages()); text != "" {
			refusals[text] = append(refusals[text], name)
		}
		if at := n.GetDrainDeadlineAt(); n.GetDrainStopping() && n.GetLeased() > 0 && now.Sub(time.UnixMilli(at)) > stuckDrain {
			r.warn("drain", name, "check those tasks: their grace period may be long, or the node hangs", "its deadline was %s, and %s still there", render.Ago(at, now), plural(n.GetLeased(), "task is", "tasks are"))
		}
	}
	some := func(state volleyv1.NodeState, l Level, remedy, what string) {
		if list := by[state]; len(list) > 0 {
			r.add(l, "nodes", "", remedy, "%s %s: %s", plural(len(list), "node", "nodes"), what, abbreviateNames(list))
		}
	}
	switch {
	case len(nodes) == 0:
		r.warn("nodes", "", "start workers with `volley worker`", "there is none")
	case ready == 0:
		r.warn("nodes", "", "start workers with `volley worker`, or resume drained ones with `volley node resume`", "none accepts work")
	default:
		r.ok("nodes", "", "%s work", plural(ready, "node accepts", "nodes accept"))
	}
	some(volleyv1.NodeState_NODE_STATE_DISCONNECTED, Warn, "check their workers' logs and the network; they are lost when their lease expires", "without a session")
	some(volleyv1.NodeState_NODE_STATE_LOST, Warn, "check these machines; `volley node rm` removes them", "lost")
	some(volleyv1.NodeState_NODE_STATE_DRAINING, OK, "", "draining")
	some(volleyv1.NodeState_NODE_STATE_DRAINED, OK, "", "drained")
	for _, v := range slices.Sorted(maps.Keys(versions)) {
		r.warn("version", "", "upgrade them one at a time: drain, stop, start, resume", "%s of version %s, the coordinator is %s: %s", plural(len(versions[v]), "node is", "nodes are"), v, version, abbreviateNames(versions[v]))
	}
	for _, text := range slices.Sorted(maps.Keys(refusals)) {
		r.warn("images", abbreviateNames(refusals[text]), noImagesRemedy, "%s", text)
	}
	for _, name := range slices.Sorted(maps.Keys(ids)) {
		if len(ids[name]) > 1 {
			r.warn("nodes", name, "give them unique names with --name", "%d nodes have this name: %s", len(ids[name]), abbreviateNames(ids[name]))
		}
	}
}

// stuckDrain is longer than the usual grace of a task.
const stuckDrain = 2 * time.Minute

func plural[N ~int | ~uint64](n N, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprintf("%d %s", n, many)
}

func abbreviateNames(list []string) string {
	slices.Sort(list)
	if n := len(list) - maxNamed; n > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(list[:maxNamed], ", "), n)
	}
	return strings.Join(list, ", ")
}
