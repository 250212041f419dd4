// SPDX-License-Identifier: Apache-2.0

package health

import (
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const day = 24 * time.Hour

var testNow = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

func validFor(life, left time.Duration) Validity {
	return Validity{Issued: testNow.Add(left - life).UnixMilli(), Ends: testNow.Add(left).UnixMilli()}
}

func healthyFacts() *Facts {
	fresh := validFor(day, day/2)
	f := &Facts{
		Now: testNow, Version: "v1", AuthorityEnds: testNow.Add(1000 * day), LastAdmin: validFor(30*day, 20*day),
		Devices: []*volleyv1.DeviceInfo{{Uuid: "GPU-2", Node: "a", NodeId: "a", Position: 2, State: volleyv1.DeviceState_DEVICE_STATE_READY}},
		Limits: []*volleyv1.LimitInfo{{
			Limit: &volleyv1.Limit{Name: "api", Rates: []*volleyv1.Rate{{Amount: 10, WindowMs: day.Milliseconds()}}}, RateStates: []*volleyv1.RateState{{}},
		}},
	}
	for _, name := range []string{"a", "b"} {
		f.Nodes = append(f.Nodes, Node{Node: &volleyv1.Node{Id: name, Name: name, Version: "v1", State: volleyv1.NodeState_NODE_STATE_READY}, Certificate: fresh})
	}
	for _, id := range []string{"c1", "c2", "c3"} {
		f.Coordinators = append(f.Coordinators, &volleyv1.Coordinator{
			Id: id, Voter: true, Leader: id == "c1", DiskFreeBytes: 1 << 40, TimeMs: testNow.UnixMilli(), CertificateIssuedAt: fresh.Issued, CertificateEndsAt: fresh.Ends,
		})
	}
	return f
}

func TestRules(t *testing.T) {
	t.Parallel()
	placeholder := regexp.MustCompile("JOB|NAME|UUID")
	isTested := map[string]bool{}
	for _, tc := range []struct {
		name, want string
		change     func(*Facts)
	}{
		{"healthy", "", func(*Facts) {}},
		{"failed GPU", "gpu-failed a/gpu2", func(f *Facts) { f.Devices[0].State = volleyv1.DeviceState_DEVICE_STATE_FAILED }},
		{"suspect GPU", "gpu-failed a/gpu2", func(f *Facts) { f.Devices[0].State = volleyv1.DeviceState_DEVICE_STATE_SUSPECT }},
		{"vanished GPU", "gpu-failed a/gpu2", func(f *Facts) { f.Devices[0].State = volleyv1.DeviceState_DEVICE_STATE_GONE }},
		{"fewer GPUs are declared", "", func(f *Facts) {
			f.Devices[0].State = volleyv1.DeviceState_DEVICE_STATE_GONE
			f.Devices[0].Uuid = ""
		}},
		{"cordoned GPU", "", func(f *Facts) { f.Devices[0].State = volleyv1.DeviceState_DEVICE_STATE_CORDONED }},
		{"a lost node has no other problem", "node-lost a", func(f *Facts) {
			f.Nodes[0].State = volleyv1.NodeState_NODE_STATE_LOST
			f.Nodes[0].Version = "v0"
			f.Devices[0].State = volleyv1.DeviceState_DEVICE_STATE_FAILED
		}},
		{"lost Spot node", "", func(f *Facts) {
			f.Nodes[0].State = volleyv1.NodeState_NODE_STATE_LOST
			f.Nodes[0].Spot = true
		}},
		{"node that has left", "", func(f *Facts) { f.Nodes[0].State = volleyv1.NodeState_NODE_STATE_LEFT }},
		{"no session", "", func(f *Facts) { f.Nodes[0].State = volleyv1.NodeState_NODE_STATE_DISCONNECTED }},
		{"no nodes", "no-ready-node", func(f *Facts) { f.Nodes = nil }},
		{"closed node", "node-closed a", func(f *Facts) { f.Nodes[0].Fault = "its health check fails:\nno /data" }},
		{"homes", "node-lacks-homes a", func(f *Facts) { f.Nodes[0].MissingHomes = 2 }},
		{"full node", "node-disk-full a", func(f *Facts) { f.Nodes[0].Disk = &volleyv1.DiskShortage{Path: "/data"} }},
		{"store of a node", "node-store-failing a", func(f *Facts) { f.Nodes[0].StoreError = strings.Repeat("denied\n", 1000) }},
		{"transfers", "transfers-stalled a", func(f *Facts) { f.Nodes[0].StalledTasks = 1 }},
		{"old node", "node-version-differs a", func(f *Facts) { f.Nodes[0].Version = "v0" }},
		{"images", "", func(f *Facts) { f.Nodes[0].Images = &volleyv1.ImageSupport{Refusal: "no"} }},
		{"twins", "node-name-shared b", func(f *Facts) { f.Nodes[0].Name = "b" }},
		{"drain", "drain-stuck a", func(f *Facts) {
			f.Nodes[0].DrainStopping = true
			f.Nodes[0].Leased = 1
		}},
		{"renewal is only due", "", func(f *Facts) { f.Nodes[0].Certificate = validFor(day, 7*time.Hour) }},
		{"renewal was missed", "node-renewal-overdue a", func(f *Facts) { f.Nodes[0].Certificate = validFor(day, 5*time.Hour) }},
		{"admin has nine days", "", func(f *Facts) { f.LastAdmin = validFor(30*day, 9*day) }},
		{"admin has a week", "admin-login-expiring", func(f *Facts) { f.LastAdmin = validFor(30*day, 7*day) }},
		{"no admin", "admin-login-expiring", func(f *Facts) { f.LastAdmin = Validity{} }},
		{"only nodes are known", "", func(f *Facts) { *f = Facts{Now: f.Now, Version: f.Version, Nodes: f.Nodes} }},
		{"authority", "authority-expiring", func(f *Facts) { f.AuthorityEnds = f.Now.Add(100 * day) }},
		{"coordinator has not renewed", "coordinator-renewal-overdue c2", func(f *Facts) { f.Coordinators[1].TimeMs += (7 * time.Hour).Milliseconds() }},
		{"coordinator has expired", "coordinator-certificate-expired c2", func(f *Facts) { f.Coordinators[1].TimeMs += day.Milliseconds() }},
		{"low disk", "coordinator-disk-low c2", func(f *Facts) { f.Coordinators[1].DiskFreeBytes = 500 << 20 }},
		{"full coordinator", "coordinator-disk-full c2", func(f *Facts) {
			f.Coordinators[1].DiskFreeBytes = 1
			f.Coordinators[1].DiskLow = true
		}},
		{"store of a coordinator", "coordinator-store-failing c2", func(f *Facts) { f.Coordinators[1].StoreError = "denied" }},
		{"audit", "audit-log-failing c2", func(f *Facts) { f.Coordinators[1].AuditError = "denied" }},
		{"lag", "coordinator-behind c2", func(f *Facts) { f.Coordinators[1].Lag = 10_001 }},
		{"skew", "clock-skewed c2", func(f *Facts) { f.Coordinators[1].ClockAheadMs = 2000 }},
		{"wrong clock", "clock-wrong c2", func(f *Facts) { f.Coordinators[1].ClockAheadMs = -60_000 }},
		{"one of three is lost", "coordinator-lost c2, bare-majority", func(f *Facts) { f.Coordinators[1].Unreachable = "refused" }},
		{"one of two is lost", "no-majority, coordinator-lost c2, two-coordinators", func(f *Facts) {
			f.Coordinators[1].Unreachable = "refused"
			f.Coordinators = f.Coordinators[:2]
		}},
		{"no leader", "no-leader", func(f *Facts) { f.Coordinators[0].Leader = false }},
		{"two leaders", "", func(f *Facts) { f.Coordinators[1].Leader = true }},
		{"queues", "queue-blocked x, queue-blocked y", func(f *Facts) { f.BlockedQueues = map[string]uint64{"y": 1, "x": 2} }},
		{"budget", "limit-exhausted api", func(f *Facts) { f.Limits[0].RateStates[0].SpentUntil = 1 }},
		{"open store", "store-open /srv", func(f *Facts) { f.OpenStores = map[string]os.FileMode{"/srv": 0o755} }},
		{"pool", "pool-paused ec2", func(f *Facts) { f.PausedPools = []string{"ec2"} }},
		{"receiver", "receiver-failing ops", func(f *Facts) { f.FailingReceivers = []string{"ops"} }},
	} {
		f := healthyFacts()
		tc.change(f)
		var found []string
		for _, p := range FindProblems(f) {
			isTested[p.GetKind()] = true
			found = append(found, strings.TrimSpace(p.GetKind()+" "+p.GetSubject()))
			if placeholder.MatchString(p.GetRemedy()) {
				t.Errorf("%s: a command cannot be copied: %s", tc.name, p.GetRemedy())
			}
			if p.GetRemedy() == "" || len(p.GetText()) > 2*maxTextBytes || strings.Contains(p.GetText(), "\n") {
				t.Errorf("%s: want one short line and a remedy: %v", tc.name, p)
			}
		}
		if got := strings.Join(found, ", "); got != tc.want {
			t.Errorf("%s: got %q, want %q", tc.name, got, tc.want)
		}
	}
	for _, rule := range Rules() {
		if !isTested[rule.Kind.Name] {
			t.Errorf("no row finds %s", rule.Kind.Name)
		}
	}
}

func TestMayPersist(t *testing.T) {
	t.Parallel()
	unsure := healthyFacts()
	unsure.Nodes[0].State = volleyv1.NodeState_NODE_STATE_DISCONNECTED
	unsure.Coordinators[1].Unreachable = "refused"
	unsure.Limits[0].Waiting = 1
	for kind, subject := range map[string]string{finding.NodeDiskFull.Name: "a", finding.CoordinatorStoreFailing.Name: "c2", finding.LimitExhausted.Name: "api"} {
		if !unsure.MayPersist(kind, subject) || unsure.MayPersist(kind, "b") || healthyFacts().MayPersist(kind, subject) {
			t.Errorf("%s should persist only for %s, and only while that cannot tell", kind, subject)
		}
	}
}
