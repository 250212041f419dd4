// SPDX-License-Identifier: Apache-2.0

package pilot

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/volley-batch/volley/coordinator/internal/provider"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// siteCommands stands in for a Slurm with several types of GPU, and for a PBS with a routing queue.
const siteCommands = `#!/bin/sh
refuse() { echo "$1: Job violates accounting/QOS policy" >&2; exit 1; }
case "${0##*/} $*" in
sinfo*) printf '%s|1|60\n' 'cpu*|8|8|64000|(null)' 'gpu|8|8|64000|gpu:v100:2(S:0,1)' 'gpu|8|8|64000|gpu:a100:2,shard:8' 'lab|8|8|64000|gpu:3090:1,gpu:1g.10gb:7' 'old|8|8|64000|gpu:2' ;;
scontrol*config) printf 'DefMemPerCPU     = 1000\nMaxMemPerNode    = UNLIMITED\nJobSubmitPlugins = (null)\nAccountingStorageEnforce = %s\n' "${ENFORCE:-none}" ;;
scontrol*) printf 'PartitionName=%s\n' 'cpu MaxMemPerNode=4000' 'gpu DefMemPerNode=UNLIMITED' 'lab DefMemPerNode=32000' 'old MaxMemPerCPU=2000' ;;
sbatch*--mem=*) refuse QOSMaxMemoryPerJob ;;
sbatch*--gres*) ;;
sbatch*) refuse QOSMinGRES ;;
squeue*) echo "$QUEUE" ;;
'qstat -B'*) printf 'Server: s\n default_queue = route\n' ;;
qstat*route) printf 'Queue: route\n resources_max.walltime = 06:00:00\n route_destinations = closed,wide,route,gone,small\n' ;;
qstat*closed) printf 'Queue: closed\n enabled = False\n' ;;
qstat*wide) printf 'Queue: wide\n resources_min.ncpus = 16\n' ;;
qstat*small) printf 'Queue: small\n resources_max.ncpus = 4\n resources_max.walltime = 01:00:00\n' ;;
pbsnodes*) printf 'n\n queue = %s\n resources_available.ncpus = 32\n\n' wide small ;;
*) exit 1 ;;
esac
`

func openSite(t *testing.T, settings *volleyv1.Provider) (*pilotProvider, []*volleyv1.Offer) {
	t.Helper()
	dir := t.TempDir()
	t.Setenv("PATH", dir)
	for name := range strings.FieldsSeq("sinfo scontrol sbatch squeue qstat pbsnodes") {
		if err := os.WriteFile(dir+"/"+name, []byte(siteCommands), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	p, err := New(provider.Config{Settings: settings})
	if err != nil {
		t.Fatal(err)
	}
	offers, err := p.Offers(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return p.(*pilotProvider), offers
}

func slurmWith(options string) *volleyv1.Provider {
	return &volleyv1.Provider{Kind: &volleyv1.Provider_Slurm{Slurm: &volleyv1.PilotProvider{Options: strings.Fields(options)}}}
}

func requestFor(offer *volleyv1.Offer, size *volleyv1.Resources) provider.Request {
	offer.Size = size
	return provider.Request{Launch: &volleyv1.Launch{Id: "a", Offer: offer}}
}

func TestJobHasWholeNeed(t *testing.T) {
	type gpu = volleyv1.GpuRequest
	for _, c := range []struct {
		options                string
		gpu                    *gpu
		offers, asked, counted string
	}{
		{"-p gpu", nil, "[v100:2 a100:2]", "--gres=gpu:1 --tmp=9M --mem=16384M -p", ""},
		{"-p gpu", &gpu{Model: "A100"}, "[v100:2 a100:2]", "--gres=gpu:a100:1 ", "a100"},
		{"-p gpu --gres=nvme:1", &gpu{MemoryBytes: 1}, "[v100:2 a100:2]", "--gpus-per-node=v100:1 ", "v100"},
		{"-p gpu -G a100:1 --mem-per-cpu=1G", nil, "[a100:1]", "--tmp=9M -p", "a100"},
		{"-p gpu -G 1", &gpu{Model: "A100"}, "[v100:1 a100:1]", "--tmp", ""},
		{"-p lab", &gpu{MigProfile: "1g.10gb"}, "[3090:1 1g.10gb:7 mixed types:8]", "--gres=gpu:1g.10gb:1 --tmp=9M -p", "1g.10gb"},
		{"-p old", &gpu{Model: "A100"}, "[:2]", "--gres=gpu:1 --tmp=9M --mem=8000M", ""},
	} {
		settings := slurmWith(c.options)
		settings.DiskBytes = 9 << 20
		p, offers := openSite(t, settings)
		var types []string
		for _, o := range offers {
			types = append(types, fmt.Sprint(o.GetGpuModel(), ":", o.GetSize().GetGpu()))
		}
		r := requestFor(offers[0], &volleyv1.Resources{CpuMilli: 4000, Gpu: 1, GpuRequest: c.gpu})
		r.UsualMemoryBytes = 16 << 30
		submit, script := p.buildJob(r)
		_, counted, _ := strings.Cut(script, "GPU_MODEL=")
		counted, _, _ = strings.Cut(counted, "\n")
		if fmt.Sprint(types) != c.offers || !strings.Contains(fmt.Sprint(submit), "--cpus-per-task=4 "+c.asked) || counted != c.counted {
			t.Errorf("%s, %v: offers %v, job %v, the worker is told %q", c.options, c.gpu, types, submit, counted)
		}
	}
}

func TestJobOfScriptAsksForItsOptionsAlone(t *testing.T) {
	for _, c := range []struct{ options, enforced, added string }{
		{"", "", ""},
		{"-p gpu --exclusive --gres=gpu:1", "", ""},
		{"-t 59", "", "--time=60"},
		{"-t 60", "", ""}, // the partition's limit
		{"-t 30 --time-min=10", "", ""},
		{"-t 30", "limits", ""},
		{"-t 1", "limits", "--time=2"},
	} {
		t.Setenv("ENFORCE", c.enforced)
		settings := slurmWith(c.options)
		settings.GetSlurm().OneWorker = true
		settings.GetSlurm().ForBatchScripts = true
		p, offers := openSite(t, settings)
		submit, _ := p.buildJob(requestFor(offers[0], offers[0].GetSize()))
		_, got, _ := strings.Cut(strings.Join(submit, " "), "--output="+os.DevNull)
		if want := strings.Fields(c.options + " " + c.added); !slices.Equal(strings.Fields(got), want) || slices.Contains(submit, "--no-requeue") {
			t.Errorf("%q with %q enforced: %v, want %v", c.options, c.enforced, submit, want)
		}
	}
}

func TestDefaultPartition(t *testing.T) {
	p, offers := openSite(t, slurmWith(""))
	if got := offers[0].GetSize().GetMemoryBytes() >> 20; got != 4000 {
		t.Errorf("it offers %d MiB, want MaxMemPerNode", got)
	}
	if got := p.DescribeOtherGPUs(); !strings.HasSuffix(got, "one of gpu (a100, v100), lab (1g.10gb, 3090), old") {
		t.Errorf("the other GPUs: %s", got)
	}
}

func TestTrialAsksForTheLaunch(t *testing.T) {
	p, offers := openSite(t, slurmWith("-p gpu"))
	if err := p.Try(t.Context(), requestFor(offers[0], &volleyv1.Resources{Gpu: 1})); err != nil {
		t.Error(err)
	}
	for scope, size := range map[provider.Scope]*volleyv1.Resources{provider.ScopePool: {}, provider.ScopeSize: {Gpu: 1, MemoryBytes: 1 << 40}} {
		if f := provider.FailureOf(p.Try(t.Context(), requestFor(offers[0], size))); f == nil || f.Scope != scope || f.WaitingHelps {
			t.Errorf("%v: %#v, want a lasting failure of scope %v", size, f, scope)
		}
	}
}

func TestQueuedJobThatIsTooLarge(t *testing.T) {
	p, _ := openSite(t, slurmWith(""))
	for rest, isTooLarge := range map[string]bool{
		"MaxMemPerLimit": true, "QOSMaxGRESPerUser": true, "QOSMaxGRESPerUser\nother|2|RUNNING|N/A|None": false, "Resources": false,
	} {
		t.Setenv("QUEUE", p.namePrefix+"a|1|PENDING|N/A|"+rest)
		list, err := p.List(t.Context())
		if err != nil || len(list) != 1 || (list[0].Phase == provider.Ended) != isTooLarge || (list[0].Scope == provider.ScopeSize) != isTooLarge {
			t.Errorf("%s: %+v, %v", rest, list, err)
		}
	}
}

func TestRoutingQueue(t *testing.T) {
	p, offers := openSite(t, &volleyv1.Provider{Kind: &volleyv1.Provider_Pbs{Pbs: &volleyv1.PilotProvider{}}})
	var got []string
	for _, offer := range offers {
		submit, _ := p.buildJob(requestFor(offer, &volleyv1.Resources{CpuMilli: 2000}))
		got = append(got, offer.GetName()+" "+submit[len(submit)-1])
	}
	want := []string{"small cpu=4,mem=0G,gpu=0 place=scatter,select=1:ncpus=2,walltime=1:00:00", "wide cpu=32,mem=0G,gpu=0 place=scatter,select=1:ncpus=16,walltime=6:00:00"}
	if !slices.Equal(got, want) {
		t.Errorf("jobs %q, want %q", got, want)
	}
}
