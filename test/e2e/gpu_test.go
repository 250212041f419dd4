// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/cluster/credential"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// timing holds what was measured against its bound. Without it a slow machine
// fails nothing: the figures are in the log.
var timing = flag.Bool("timing", false, "fail when a measured time is beyond its bound")

// gpuShape is an array of GPU tasks.
type gpuShape struct {
	name  string
	tasks int
	gpus  int
	// Thousandths; 1000: whole.
	share  uint32
	memory int64
	model  string
	mig    string
}

// gpuShapes are 1000 tasks, largest first as a user would submit what he waits
// for longest.
var gpuShapes = []gpuShape{
	{name: "four", tasks: 40, gpus: 4, share: 1000},
	{name: "two", tasks: 100, gpus: 2, share: 1000},
	{name: "a100", tasks: 60, gpus: 1, share: 1000, model: "A100"},
	{name: "roomy", tasks: 60, gpus: 1, share: 1000, memory: 100 << 30},
	{name: "whole", tasks: 200, gpus: 1, share: 1000},
	{name: "mig", tasks: 60, gpus: 1, share: 1000, mig: "1g.18gb"},
	{name: "half", tasks: 160, gpus: 1, share: 500},
	{name: "memory", tasks: 120, gpus: 1, share: 250, memory: 60 << 30},
	{name: "quarter", tasks: 200, gpus: 1, share: 250},
}

// count is how many tasks the shape has in this run. A quarter of them fill all devices several times.
func (s gpuShape) count() int {
	if *full || *timing {
		return s.tasks
	}
	return s.tasks / 4
}

// sleep is how long a task takes: its index decides.
func (gpuShape) sleep(index int) time.Duration {
	return time.Duration(6+index%7) * 100 * time.Millisecond
}

func (s gpuShape) spec(record string) *volleyv1.JobSpec {
	line := `"$VOLLEY_JOB_NAME/$VOLLEY_INDEX/$VOLLEY_ATTEMPT $CUDA_VISIBLE_DEVICES ${VOLLEY_GPU_SHARE:-1} ${VOLLEY_GPU_MEMORY:-0}"`
	spec := &volleyv1.JobSpec{
		Name: s.name,
		Run: fmt.Sprintf(`n=$((6 + VOLLEY_INDEX %% 7)); echo + %s >> %s; sleep $((n / 10)).$((n %% 10)); echo - %s >> %s`,
			line, record, line, record),
		// A whole CPU: with less its limit would hold the shell up for a tenth of a second.
		Resources: &volleyv1.Resources{CpuMilli: 1000, Gpu: int64(s.gpus), GpuRequest: &volleyv1.GpuRequest{MemoryBytes: s.memory, Model: s.model, MigProfile: s.mig}},
		Space:     &volleyv1.Space{Kind: &volleyv1.Space_Array{Array: uint64(s.count())}},
	}
	if s.share < 1000 {
		spec.Resources.GpuRequest.ShareMilli = s.share
	}
	return spec
}

// gpuNodes are the scripts of three workers.
var gpuNodes = map[string]string{
	"w1": "devices: [{count: 8, name: NVIDIA H200, memory: 141GiB, nvlink: a, numa: 0}]\n",
	"w2": "devices: [{count: 4, name: NVIDIA A100 80GB, memory: 80GiB, nvlink: a, numa: 0}, {count: 4, name: NVIDIA A100 80GB, memory: 80GiB, nvlink: b, numa: 1}]\n",
	"w3": "devices: [{count: 2, name: NVIDIA H200, memory: 141GiB, numa: 0}, {name: NVIDIA H200, memory: 141GiB, numa: 1, mig: [1g.18gb, 1g.18gb, 1g.18gb]}]\n",
}

// startGPUs starts workers with devices of scripts.
func (c *cluster) startGPUs(scripts map[string]string) {
	c.t.Helper()
	for name, text := range scripts {
		c.startWorker(name, "--cpus", "64", "--fake-gpus", c.write(name+".yaml", text))
	}
}

// devices waits until so many are listed.
func (c *cluster) devices(ctx context.Context, n int) []*volleyv1.DeviceInfo {
	c.t.Helper()
	store := credential.Store{Dir: filepath.Join(c.dir, "config", "volley", "credentials")}
	token, err := store.Load(c.addr)
	if err != nil {
		c.t.Fatal(err)
	}
	conn, err := client.Connect(client.Options{Addr: c.addr, Token: token})
	if err != nil {
		c.t.Fatal(err)
	}
	defer conn.Close()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for {
		r, err := volleyv1.NewClusterServiceClient(conn).ListDevices(ctx, &volleyv1.ListDevicesRequest{})
		if err == nil && len(r.GetDevices()) >= n {
			return r.GetDevices()
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			c.t.Fatalf("there are not %d devices: %v, %v", n, r.GetDevices(), err)
		}
	}
}

// gpuRecord is a line that a task has written.
type gpuRecord struct {
	begins bool
	task   string
	uuids  []string
	share  int // thousandths
	memory int64
}

// records reads what tasks have written.
func (c *cluster) records(name string) []gpuRecord {
	c.t.Helper()
	b, err := os.ReadFile(filepath.Join(c.dir, name))
	if err != nil && !os.IsNotExist(err) {
		c.t.Fatal(err)
	}
	var list []gpuRecord
	for line := range strings.Lines(string(b)) {
		f := strings.Fields(line)
		if len(f) != 5 || !strings.HasSuffix(line, "\n") {
			if strings.HasSuffix(line, "\n") {
				c.t.Fatalf("a task wrote %q", line)
			}
			continue // it is being written
		}
		share, err := strconv.ParseFloat(f[3], 64)
		if err != nil {
			c.t.Fatalf("a task wrote %q", line)
		}
		memory, err := strconv.ParseInt(f[4], 10, 64)
		if err != nil {
			c.t.Fatalf("a task wrote %q", line)
		}
		list = append(list, gpuRecord{f[0] == "+", f[1], strings.Split(f[2], ","), int(share*1000 + 0.5), memory})
	}
	return list
}

// TestGPUScheduling: 1,000 tasks of mixed shapes on three nodes. What the tasks
// themselves write, in the order in which they write it, never has a device over
// its capacity, and each has what it asked for.
func TestGPUScheduling(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	defer cancel()
	c := newCluster(t)
	c.startCoordinator()
	c.startGPUs(gpuNodes)
	cl := c.client(ctx)
	devices := map[string]*volleyv1.DeviceInfo{}
	for _, d := range c.devices(ctx, 21) {
		devices[d.GetUuid()] = d
	}
	begin := time.Now()
	jobs := map[string]string{}
	for _, s := range gpuShapes {
		r, err := cl.Submit(ctx, client.Submission{Spec: s.spec(filepath.Join(c.dir, "record"))})
		if err != nil {
			t.Fatal(err)
		}
		jobs[s.name] = r.GetJobId()
	}
	for name, id := range jobs {
		for j, err := range cl.Watch(ctx, id, 50*time.Millisecond) {
			if err != nil {
				t.Fatal(err)
			}
			if terminal(j) && j.GetState() != volleyv1.JobState_JOB_STATE_SUCCEEDED {
				t.Fatalf("job %s is %v", name, j)
			}
		}
	}
	took := time.Since(begin)
	checkCapacity(t, c.records("record"), devices)
	had := c.explainTime(ctx, cl, jobs)
	ideal := listSchedule(t, devices, func(s gpuShape, i int) time.Duration { return s.sleep(i) })
	slow := listSchedule(t, devices, func(s gpuShape, i int) time.Duration { return had[s.name][i] })
	t.Logf("%d devices: %.2f s; a list scheduler without any overhead takes %.2f s: %.1f %%; for tasks as slow as they were here %.2f s: %.1f %%",
		len(devices), took.Seconds(), ideal.Seconds(), 100*ideal.Seconds()/took.Seconds(), slow.Seconds(), 100*slow.Seconds()/took.Seconds())
	if *timing && float64(took) > float64(ideal)/0.95 {
		t.Errorf("%v for what takes %v", took, ideal)
	}
}

// explainTime logs where the time went: into tasks that took longer than they
// sleep, and between the tasks of a device that was whole theirs. It answers how
// long each task took.
func (c *cluster) explainTime(ctx context.Context, cl *client.Client, jobs map[string]string) map[string][]time.Duration {
	c.t.Helper()
	had := map[string][]time.Duration{}
	var over, gaps time.Duration
	tasks, pairs := 0, 0
	type span struct{ from, to time.Time }
	on := map[string][]span{}
	for _, s := range gpuShapes {
		had[s.name] = make([]time.Duration, s.count())
		for task, err := range cl.Children(ctx, &volleyv1.ListChildrenRequest{JobId: jobs[s.name]}) {
			if err != nil {
				c.t.Fatal(err)
			}
			a := task.GetAttempts()[len(task.GetAttempts())-1]
			d := time.Duration(a.GetDurationUs()) * time.Microsecond
			had[s.name][task.GetIndex()] = d
			over += d - s.sleep(int(task.GetIndex()))
			tasks++
			from := time.UnixMilli(a.GetStartedAt())
			for _, uuid := range a.GetGpu().GetDevices() {
				if s.share == 1000 {
					on[uuid] = append(on[uuid], span{from, from.Add(d)})
				}
			}
		}
	}
	for _, list := range on {
		slices.SortFunc(list, func(x, y span) int { return x.from.Compare(y.from) })
		for i := range list[1:] {
			if gap := list[i+1].from.Sub(list[i].to); gap < 500*time.Millisecond { // else another shape's were between
				gaps += gap
				pairs++
			}
		}
	}
	c.t.Logf("a task takes %v more than it sleeps; between two whole ones on a device lie %v (%d pairs)",
		over/time.Duration(max(tasks, 1)), gaps/time.Duration(max(pairs, 1)), pairs)
	return had
}

// checkCapacity walks through what tasks wrote. A task writes its first line after
// it was started and its last before it ends, so at no point of the file may
// more be open than the devices have.
func checkCapacity(t *testing.T, records []gpuRecord, devices map[string]*volleyv1.DeviceInfo) {
	t.Helper()
	shapes := map[string]gpuShape{}
	total := 0
	for _, s := range gpuShapes {
		shapes[s.name], total = s, total+s.count()
	}
	share, memory := map[string]int{}, map[string]int64{}
	open := map[string]bool{}
	begun := 0
	for _, r := range records {
		name, _, _ := strings.Cut(r.task, "/")
		s := shapes[name]
		sign := 1
		if begun++; !r.begins {
			begun--
			sign = -1
		}
		if open[r.task] == r.begins {
			t.Fatalf("%s begins twice, or ends without a beginning", r.task)
		}
		open[r.task] = r.begins
		if len(r.uuids) != s.gpus || r.share != int(s.share) {
			t.Fatalf("%s asked for %d devices at %d and has %d at %d", r.task, s.gpus, s.share, len(r.uuids), r.share)
		}
		node := ""
		for i, uuid := range r.uuids {
			d := devices[uuid]
			if d == nil {
				t.Fatalf("%s has the device %s, which there is not", r.task, uuid)
			}
			if slices.Contains(r.uuids[:i], uuid) || node != "" && d.GetNode() != node {
				t.Fatalf("%s has %v", r.task, r.uuids)
			}
			node = d.GetNode()
			if !strings.Contains(d.GetName(), s.model) || d.GetMigProfile() != s.mig || s.share == 1000 && d.GetMemoryBytes() < s.memory {
				t.Fatalf("%s, which wants %+v, has %v", r.task, s, d)
			}
			share[uuid] += sign * r.share
			if s.share < 1000 {
				if s.memory > 0 && r.memory != s.memory {
					t.Fatalf("%s has %d bytes of a device, and asked for %d", r.task, r.memory, s.memory)
				}
				memory[uuid] += int64(sign) * r.memory
			}
			if share[uuid] > 1000 || memory[uuid] > d.GetMemoryBytes() {
				t.Fatalf("with %s, %d thousandths and %d bytes of %v are taken", r.task, share[uuid], memory[uuid], d)
			}
		}
	}
	if begun != total {
		t.Errorf("%d tasks have begun, want %d", begun, total)
	}
}

// listSchedule is how long a list scheduler needs that knows all and costs
// nothing: whenever something ends, it goes through the tasks in the order of
// their submission and starts each that fits, where it fits tightest.
func listSchedule(t *testing.T, devices map[string]*volleyv1.DeviceInfo, takes func(gpuShape, int) time.Duration) time.Duration {
	t.Helper()
	nodes := map[string][]*idealDevice{}
	for _, d := range devices {
		nodes[d.GetNode()] = append(nodes[d.GetNode()], &idealDevice{info: d, share: 1000, memory: d.GetMemoryBytes()})
	}
	next := make([]int, len(gpuShapes))
	var running []idealTask
	now, left := time.Duration(0), 0
	for _, s := range gpuShapes {
		left += s.count()
	}
	for left > 0 || len(running) > 0 {
		for i, s := range gpuShapes {
			for next[i] < s.count() {
				on := tightest(nodes, s)
				if on == nil {
					break
				}
				for _, d := range on {
					d.take(s, 1)
				}
				running = append(running, idealTask{s, on, now + takes(s, next[i])})
				next[i]++
				left--
			}
		}
		if len(running) == 0 {
			t.Fatal("a task fits nowhere")
		}
		slices.SortFunc(running, func(x, y idealTask) int { return cmp.Compare(x.end, y.end) })
		now = running[0].end
		for len(running) > 0 && running[0].end == now {
			for _, d := range running[0].on {
				d.take(running[0].shape, -1)
			}
			running = running[1:]
		}
	}
	return now
}

type idealTask struct {
	shape gpuShape
	on    []*idealDevice
	end   time.Duration
}

type idealDevice struct {
	info   *volleyv1.DeviceInfo
	share  int
	memory int64
}

func (d *idealDevice) take(s gpuShape, sign int) {
	d.share -= sign * int(s.share)
	if s.share < 1000 {
		d.memory -= int64(sign) * s.bytes(d.info)
	}
}

// bytes of a shared device: its share of the memory where nothing is asked for.
func (s gpuShape) bytes(d *volleyv1.DeviceInfo) int64 {
	if s.memory > 0 {
		return s.memory
	}
	return d.GetMemoryBytes() * int64(s.share) / 1000
}

func (d *idealDevice) fits(s gpuShape) bool {
	switch {
	case d.share < int(s.share) || !strings.Contains(d.info.GetName(), s.model) || d.info.GetMigProfile() != s.mig:
		return false
	case s.share < 1000:
		return d.memory >= s.bytes(d.info)
	}
	return d.info.GetMemoryBytes() >= s.memory
}

// tightest are the devices of one node that leave least behind; nil: none fits.
func tightest(nodes map[string][]*idealDevice, s gpuShape) []*idealDevice {
	var best []*idealDevice
	least := 1 << 30
	for _, name := range slices.Sorted(maps.Keys(nodes)) {
		var fit []*idealDevice
		for _, d := range nodes[name] {
			if d.fits(s) {
				fit = append(fit, d)
			}
		}
		if len(fit) < s.gpus {
			continue
		}
		slices.SortStableFunc(fit, func(x, y *idealDevice) int {
			return cmp.Or(cmp.Compare(x.share, y.share), cmp.Compare(x.info.GetMemoryBytes(), y.info.GetMemoryBytes()), cmp.Compare(x.info.GetPosition(), y.info.GetPosition()))
		})
		score := len(fit)*1000 + fit[0].share
		if s.share < 1000 {
			score = fit[0].share
		}
		if score < least {
			best, least = fit[:s.gpus], score
		}
	}
	return best
}
