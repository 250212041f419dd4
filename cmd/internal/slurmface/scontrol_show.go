// SPDX-License-Identifier: Apache-2.0

package slurmface

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/volley-batch/volley/cmd/internal/folder"
	"github.com/volley-batch/volley/internal/job/batchscript"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// show is `scontrol show`. words follow that.
func show(ctx context.Context, f *Face, line *commandLine, words []string) error {
	entity, name, _ := strings.Cut(strings.Replace(strings.Join(words, " "), "=", " ", 1), " ")
	var blocks []block
	var err error
	switch strings.TrimSuffix(strings.ToLower(entity), "s") {
	case "job", "jobid":
		blocks, err = showJobs(ctx, f, name, line.has("details"))
	case "node", "nodename":
		blocks, err = showNodes(ctx, f, name)
	case "partition", "partitionname", "part":
		blocks, err = showPartitions(ctx, f, name)
	case "hostname", "host":
		return showHostNames(f.Out, cmp.Or(name, os.Getenv("SLURM_JOB_NODELIST"), os.Getenv("SLURM_NODELIST")))
	case "hostlist", "hostlistsorted":
		return showHostList(f.Out, name, strings.EqualFold(entity, "hostlistsorted"))
	case "config", "conf":
		showConfig(f.Out)
		return ping(ctx, f)
	default:
		return fmt.Errorf("show %q is not supported by Volley: want job, node, partition, hostnames, hostlist or config", entity)
	}
	for _, b := range blocks {
		fmt.Fprint(f.Out, b.format(line.has("oneliner")))
	}
	return err
}

// block has the lines about one job, node or partition.
type block []string

func (b *block) addf(format string, args ...any) { *b = append(*b, fmt.Sprintf(format, args...)) }

func (b *block) format(isOneLine bool) string {
	if isOneLine {
		return strings.Join(*b, " ") + "\n"
	}
	return strings.Join(*b, "\n   ") + "\n\n"
}

func showHostNames(out io.Writer, list string) error {
	if list == "" {
		return errors.New("host list is empty")
	}
	hosts, err := batchscript.ExpandHostList(list)
	for _, host := range hosts {
		fmt.Fprintln(out, host)
	}
	return err
}

// showHostList takes a list, or the absolute path of a file with hosts.
func showHostList(out io.Writer, list string, isSorted bool) error {
	if strings.HasPrefix(list, "/") {
		text, err := os.ReadFile(list)
		if err != nil {
			return err
		}
		list = string(text)
	}
	hosts, err := batchscript.ExpandHostList(strings.Join(splitList(list), ","))
	if err != nil {
		return err
	}
	if isSorted {
		prefix := func(host string) string { return strings.TrimRight(host, "0123456789") }
		slices.SortFunc(hosts, func(a, b string) int {
			return cmp.Or(cmp.Compare(prefix(a), prefix(b)), cmp.Compare(len(a), len(b)), cmp.Compare(a, b))
		})
	}
	_, err = fmt.Fprintln(out, batchscript.CompressHostList(hosts))
	return err
}

// showConfig prints the keys that clients read.
func showConfig(out io.Writer) {
	fmt.Fprintln(out, "Configuration data as of", formatTime(time.Now(), ""))
	for _, setting := range [][2]any{
		{"AccountingStorageType", "accounting_storage/volley"},
		{"ClusterName", clusterName},
		{"DefMemPerNode", unlimited},
		{"MaxArraySize", maxArraySize},
		{"MaxJobCount", maxArraySize},
		{"MaxMemPerNode", unlimited},
		{"MinJobAge", fmt.Sprint(minJobAge.Seconds(), " sec")},
		{"SchedulerType", "sched/volley"},
		{"SelectType", "select/cons_tres"},
		{"SelectTypeParameters", "CR_CPU_MEMORY"},
		{"SLURM_VERSION", slurmVersion},
	} {
		fmt.Fprintf(out, "%-23s = %v\n", setting[0], setting[1])
	}
	fmt.Fprintln(out)
}

// showJobs forgets a job as Slurm does, since scripts poll until it fails.
func showJobs(ctx context.Context, f *Face, ids string, withDetails bool) (blocks []block, err error) {
	wanted := &filter{endedSince: time.Now().Add(-minJobAge)}
	wanted.ids, err = parseJobIDs(splitList(ids))
	if err != nil {
		return nil, err
	}
	err = withQueue(ctx, f, func(s *folder.Session) error {
		records, err := wanted.findRecords(ctx, s)
		for _, r := range records {
			blocks = append(blocks, describeRecord(r, withDetails))
		}
		return err
	})
	switch {
	case err != nil, len(blocks) > 0:
	case ids != "":
		err = failPlainly(f.Err, "slurm_load_jobs error: %v", errInvalidJobID)
	default:
		_, err = fmt.Fprintln(f.Out, "No jobs in the system")
	}
	return blocks, err
}

func describeRecord(r *record, withDetails bool) (b block) {
	j := r.job
	owner := findAccount(j.GetUser())
	b.addf("JobId=%s %sJobName=%s", r.rawID(), formatArrayKeys(r), j.name())
	b.addf("UserId=%s(%s) GroupId=%s(%s) MCS_label=N/A", j.GetUser(), owner.uid, owner.group, owner.gid)
	b.addf("Priority=%d Nice=0 Account=%s QOS=%s", j.GetPriority(), orNull(j.request.Account), orNull(j.request.QOS))
	b.addf("JobState=%s Reason=%s Dependency=%s", r.state, r.reason(), orNull(r.dependencies()))
	b.addf("Requeue=%d Restarts=%d BatchFlag=1 Reboot=0 ExitCode=%s", oneIf(!j.request.NoRequeue), r.restarts(), r.formatExitStatus())
	if withDetails {
		b.addf("DerivedExitCode=0:0")
	}
	b.addf("RunTime=%s TimeLimit=%s TimeMin=N/A", formatDuration(r.elapsed()), formatLimit(j.timeLimit(), formatDuration, unlimited))
	b.addf("SubmitTime=%s EligibleTime=%s", formatTime(r.submitTime(), unknown), formatTime(r.eligibleTime(), unknown))
	b.addf("AccrueTime=%s", formatTime(r.eligibleTime(), unknown))
	b.addf("StartTime=%s EndTime=%s Deadline=N/A", formatTime(r.expectedStart(), unknown), formatTime(r.expectedEnd(), unknown))
	b.addf("SuspendTime=None SecsPreSuspend=0 LastSchedEval=%s Scheduler=Main", formatTime(cmp.Or(r.startTime(), r.now), unknown))
	b.addf("Partition=%s AllocNode:Sid=%s:0", j.partition(), orNull(j.spec.GetBatchScript().GetSubmitHost()))
	b.addf("ReqNodeList=%s ExcNodeList=%s", orNull(j.options["--nodelist"]), orNull(j.options["--exclude"]))
	b.addf("NodeList=%s", r.nodeList())
	if len(r.nodes) > 0 {
		b.addf("BatchHost=%s", r.firstNode())
	}
	b.addf("NumNodes=%d NumCPUs=%d NumTasks=%d CPUs/Task=%d ReqB:S:C:T=0:0:*:*", j.nodeCount(), j.cpuCount(), j.rankCount(), j.cpusPerRank())
	b.addf("TRES=%s", j.formatResources())
	b.addf("Socks/Node=* NtasksPerN:B:S:C=%s:0:*:* CoreSpec=*", cmp.Or(j.options["--ntasks-per-node"], "0"))
	if withDetails && len(r.nodes) > 0 {
		b.addf("JOB_GRES=%s", formatGPUs("", j.gpusPerNode()*j.nodeCount(), null))
		b.addf("  Nodes=%s CPU_IDs=%s Mem=%d GRES=%s", r.nodeList(), formatIndexes(collectIndexes(nil, uint64(j.cpusPerNode()))),
			j.memoryPerNode()>>20, formatGPUs("", j.gpusPerNode(), ""))
	}
	b.addf("MinCPUsNode=%d MinMemoryNode=%s MinTmpDiskNode=0", j.cpusPerNode(), formatSize(j.memoryPerNode(), 0))
	b.addf("Features=%s DelayBoot=00:00:00", orNull(j.request.Constraint))
	b.addf("OverSubscribe=OK Contiguous=0 Licenses=(null) Network=(null)")
	b.addf("Command=%s", orNull(j.command()))
	b.addf("WorkDir=%s", orNull(j.workDir()))
	if comment := j.request.Comment; comment != "" {
		b.addf("Comment=%s ", comment)
	}
	if j.isScript() {
		b.addf("StdErr=%s", r.stderrPath())
		b.addf("StdIn=%s", r.stdinPath())
		b.addf("StdOut=%s", r.stdoutPath())
	}
	b.addf("Power=")
	if gpus := j.gpusPerNode(); gpus > 0 {
		b.addf("TresPerNode=gres:gpu:%d", gpus)
	}
	return append(b, "")
}

// formatArrayKeys is empty, or ends with a space.
func formatArrayKeys(r *record) string {
	if !r.job.GetArray() {
		return ""
	}
	keys := fmt.Sprintf("ArrayJobId=%s ArrayTaskId=%s ", r.job.GetId(), r.formatIndexes())
	if atOnce := r.job.spec.GetConcurrency(); atOnce > 0 {
		keys += fmt.Sprintf("ArrayTaskThrottle=%d ", atOnce)
	}
	return keys
}

func oneIf(condition bool) int {
	if condition {
		return 1
	}
	return 0
}

func showNodes(ctx context.Context, f *Face, list string) (blocks []block, err error) {
	partitions, err := readPartitions(ctx, f)
	if err != nil {
		return nil, err
	}
	nodes := map[string]node{}
	memberships := map[string][]string{}
	for _, p := range partitions {
		for _, n := range p.nodes {
			nodes[n.GetName()] = n
			memberships[n.GetName()] = append(memberships[n.GetName()], p.GetName())
		}
	}
	names := slices.Sorted(maps.Keys(nodes))
	if list != "" {
		names, err = batchscript.ExpandHostList(list)
	}
	for _, name := range names {
		n, ok := nodes[name]
		if !ok {
			return blocks, failPlainly(f.Out, "Node %s not found", name)
		}
		blocks = append(blocks, describeNode(n, memberships[name]))
	}
	return blocks, err
}

func describeNode(n node, partitions []string) (b block) {
	memory := n.GetCapacity().GetMemoryBytes() >> 20
	usedMemory := n.GetUsed().GetMemoryBytes() >> 20
	b.addf("NodeName=%s CoresPerSocket=1 ", n.GetName())
	b.addf("CPUAlloc=%d CPUEfctv=%d CPUTot=%[2]d CPULoad=N/A", n.usedCPUs(), n.cpus())
	b.addf("AvailableFeatures=%s", n.features())
	b.addf("ActiveFeatures=%s", n.features())
	b.addf("Gres=%s", formatGPUs("", int(n.GetCapacity().GetGpu()), null))
	b.addf("NodeAddr=%s NodeHostName=%[1]s Version=%s", n.GetName(), slurmVersion)
	b.addf("RealMemory=%d AllocMem=%d FreeMem=%d Sockets=%d Boards=1", memory, usedMemory, memory-usedMemory, n.cpus())
	b.addf("State=%s ThreadsPerCore=1 TmpDisk=0 Weight=1 Owner=N/A MCS_label=N/A", n.state().ofScontrol)
	b.addf("Partitions=%s ", strings.Join(partitions, ","))
	b.addf("CfgTRES=%s", formatNodeResources(n.GetCapacity()))
	b.addf("AllocTRES=%s", formatNodeResources(n.GetUsed()))
	if reason := n.GetDrainReason(); reason != "" {
		b.addf("Reason=%s", reason)
	}
	return b
}

// formatNodeResources leaves out what is zero.
func formatNodeResources(r *volleyv1.Resources) string {
	items := []string{
		fmt.Sprint("cpu=", countCPUs(r)), "mem=" + formatSize(r.GetMemoryBytes()>>20<<20, 0), fmt.Sprint("gres/gpu=", r.GetGpu()),
	}
	return strings.Join(slices.DeleteFunc(items, func(item string) bool { return strings.HasSuffix(item, "=0") }), ",")
}

func showPartitions(ctx context.Context, f *Face, name string) (blocks []block, err error) {
	partitions, err := readPartitions(ctx, f)
	if err != nil {
		return nil, err
	}
	for _, p := range partitions {
		if name == "" || name == p.GetName() {
			blocks = append(blocks, describePartition(p))
		}
	}
	if len(blocks) == 0 {
		return nil, failPlainly(f.Out, "Partition %s not found", name)
	}
	return blocks, nil
}

func describePartition(p partition) (b block) {
	total := new(volleyv1.Resources)
	for _, n := range p.nodes {
		total.CpuMilli += 1000 * int64(n.cpus())
		total.MemoryBytes += n.GetCapacity().GetMemoryBytes()
		total.Gpu += n.GetCapacity().GetGpu()
	}
	mebibytes := func(bytes int64) string {
		if bytes == 0 {
			return unlimited
		}
		return fmt.Sprint(bytes >> 20)
	}
	isDefault := "NO"
	if p.isDefault() {
		isDefault = "YES"
	}
	b.addf("PartitionName=%s", p.GetName())
	b.addf("AllowGroups=ALL AllowAccounts=ALL AllowQos=ALL")
	b.addf("AllocNodes=ALL Default=%s QoS=N/A", isDefault)
	b.addf("DefaultTime=%s DisableRootJobs=NO ExclusiveUser=NO GraceTime=0 Hidden=NO", formatLimit(p.defaultTime(), formatDuration, "NONE"))
	b.addf("MaxNodes=UNLIMITED MaxTime=%s MinNodes=0 LLN=NO MaxCPUsPerNode=UNLIMITED", formatLimit(p.maxTime(), formatDuration, unlimited))
	b.addf("Nodes=%s", orNull(batchscript.CompressHostList(listNodeNames(p.nodes))))
	b.addf("PriorityJobFactor=1 PriorityTier=%d RootOnly=NO ReqResv=NO OverSubscribe=NO", p.GetTier()+1)
	b.addf("OverTimeLimit=NONE PreemptMode=OFF")
	b.addf("State=%s TotalCPUs=%d TotalNodes=%d SelectTypeParameters=NONE", strings.ToUpper(p.availability()), countCPUs(total), len(p.nodes))
	b.addf("JobDefaults=(null)")
	b.addf("DefMemPerNode=%s MaxMemPerNode=%s", mebibytes(p.GetDefaultMemoryBytes()), mebibytes(p.GetMaxMemoryBytes()))
	b.addf("TRES=%s", strings.TrimPrefix(fmt.Sprintf("%s,node=%d", formatNodeResources(total), len(p.nodes)), ","))
	return b
}
