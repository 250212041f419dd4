// SPDX-License-Identifier: Apache-2.0

package doctor

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/cluster/health"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Client is the part of *client.Client that Cluster needs.
type Client interface {
	ServerInfo(context.Context) (*volleyv1.GetServerInfoResponse, error)
	Nodes(context.Context) ([]*volleyv1.Node, error)
	Coordinators(context.Context) (*volleyv1.ListCoordinatorsResponse, error)
	Problems(context.Context) ([]*volleyv1.Problem, error)
}

const (
	// rounds is the number of time queries; the fastest counts.
	rounds = 5
	// slowAnswer is the response time that users notice.
	slowAnswer = 500 * time.Millisecond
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
		r.warn("reach", finding.CoordinatorSlow.New(addr, fmt.Sprintf("it takes %s to answer", render.Duration(rtt))))
	} else {
		r.ok("reach", addr, "it answers in %s, and has been up for %s", rtt.Round(10*time.Microsecond), render.Duration(up))
	}
	if info.GetVersion() == version {
		r.ok("version", addr, "%s, the same as this program", info.GetVersion())
	} else {
		r.warn("version", finding.CoordinatorVersionDiffers.New(addr, fmt.Sprintf("it is %s, this program is %s", info.GetVersion(), version)))
	}
	checkClockSkew(&r, addr, skew, rtt)
	nodes, err := c.Nodes(ctx)
	if err != nil {
		failUnreachable(&r, addr, err)
		return r
	}
	members, _ := c.Coordinators(ctx) // the problems name those that are in trouble
	problems, err := c.Problems(ctx)
	if err != nil {
		r.warn("problems", finding.CheckIncomplete.NewWithRemedy(addr, fmt.Sprintf("the cluster's problems were not checked: %v", err), "run doctor again"))
	}
	found := Problems(problems)
	countNodes(&r, nodes)
	return slices.Concat(r, describeSoundCoordinators(members.GetCoordinators(), found), compareVersions(members.GetCoordinators(), version), found)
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

func checkClockSkew(r *Report, addr string, skew, rtt time.Duration) {
	// The error is up to half the round trip, plus the timestamp's millisecond.
	switch kind, text := health.CompareClocks("this one", skew, rtt/2+time.Millisecond); kind {
	case finding.ClockWrong:
		r.fail("clocks", addr, kind.Remedy, "%s", text)
	case finding.ClockSkewed:
		r.warn("clocks", finding.ClockSkewed.New(addr, text))
	default:
		r.ok("clocks", addr, "%s", text)
	}
}

// countNodes reports the nodes in a state that somebody has wanted, or that ends by itself.
func countNodes(r *Report, nodes []*volleyv1.Node) {
	names := map[volleyv1.NodeState][]string{}
	ready := 0
	for _, n := range nodes {
		if n.GetFault() != "" { // it is among the problems
			continue
		}
		names[n.GetState()] = append(names[n.GetState()], render.Clean(n.GetName()))
		if n.GetState() == volleyv1.NodeState_NODE_STATE_READY && n.GetDisk() == nil {
			ready++
		}
	}
	if ready > 0 {
		r.ok("nodes", "", "%s work", plural(ready, "node accepts", "nodes accept"))
	}
	for _, state := range []volleyv1.NodeState{volleyv1.NodeState_NODE_STATE_DRAINING, volleyv1.NodeState_NODE_STATE_DRAINED, volleyv1.NodeState_NODE_STATE_DISCONNECTED} {
		if list := names[state]; len(list) > 0 {
			r.ok("nodes", "", "%s %s: %s", plural(len(list), "node", "nodes"), strings.ToLower(render.Enum(state)), abbreviateNames(list))
		}
	}
}

func plural(n int, one, many string) string {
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
