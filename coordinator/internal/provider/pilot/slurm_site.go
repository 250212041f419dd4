// SPDX-License-Identifier: Apache-2.0

package pilot

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/job/sbatch"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

var (
	typedGPU = lazyregexp.New(`^gpu:([^:(]*[a-zA-Z][^:(]*|\d+:)`)
	// lacksOwnRules matches twice unless a site has limits beside those of its partitions, or sorts jobs by a plugin.
	lacksOwnRules = lazyregexp.New(`(?m)^(AccountingStorageEnforce *= none|JobSubmitPlugins *= \(null\))`)
	memorySetting = lazyregexp.New(`\b((?:Def|Max)MemPer(?:CPU|Node)) *= *(\d+)`)
)

// countGPUTypes reads a list of generic resources, such as gpu:a100:2(S:0-1),gpu:t4:1. GPUs without a type are under "".
func countGPUTypes(gres string) map[string]int64 {
	counts := map[string]int64{}
	for item := range strings.SplitSeq(strings.ReplaceAll(gres, ":no_consume", ""), ",") {
		if m := typedGPU.FindStringSubmatch(item); m != nil {
			counts[strings.TrimSuffix(m[1], ":")] += sbatch.CountGPUs(item)
		} else if count := sbatch.CountGPUs(item); count > 0 {
			counts[""] += count
		}
	}
	return counts
}

// givenGPUType returns the type that options of sbatch name, if they name just one.
func givenGPUType(values sbatch.Values) string {
	gres := values["--gres"]
	if gpus := cmp.Or(values["--gpus-per-node"], values["--gpus"], values["--gpus-per-task"]); gpus != "" {
		gres = "gpu:" + strings.ReplaceAll(gpus, ",", ",gpu:")
	}
	if types := slices.Collect(maps.Keys(countGPUTypes(gres))); len(types) == 1 {
		return types[0]
	}
	return ""
}

// splitByGPUType returns a kind for each type of GPU that the nodes have, and one for all of them together.
func splitByGPUType(kind nodeKind, gres string) (kinds []nodeKind) {
	counts := countGPUTypes(gres)
	if len(counts) == 0 {
		return []nodeKind{kind}
	} else if len(counts) > 1 {
		counts[mixedGPUs] = sbatch.CountGPUs(gres)
	}
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		kind.gpuType, kind.gpus = name, counts[name]
		kinds = append(kinds, kind)
	}
	return kinds
}

// readMemoryRules reads what scontrol shows of the cluster and of its partitions. A partition's values replace
// those of the cluster, per CPU and per node together.
func readMemoryRules(config, partitions, name string) (rules memoryRules, mostPerNode int64) {
	_, partition, _ := strings.Cut(partitions, "PartitionName="+name+" ")
	partition, _, _ = strings.Cut(partition, "PartitionName=")
	for _, m := range memorySetting.FindAllStringSubmatch(config+"\n"+partition, -1) {
		switch amount := sbatch.LeadingNumber(m[2]); m[1] {
		case "DefMemPerCPU":
			rules.defaultPerCPU, rules.defaultPerNode = amount, 0
		case "DefMemPerNode":
			rules.defaultPerCPU, rules.defaultPerNode = 0, amount
		case "MaxMemPerCPU":
			rules.mostPerCPU, mostPerNode = amount, 0
		case "MaxMemPerNode":
			rules.mostPerCPU, mostPerNode = 0, amount
		}
	}
	if strings.Contains(config+partition, "DefMemPerGPU") { // the site has chosen the share of a GPU itself
		rules.defaultPerCPU, rules.defaultPerNode = 0, 0
	}
	return rules, mostPerNode
}

// describeGPUPartitions takes the types of GPU by partition.
func describeGPUPartitions(types map[string][]string) string {
	var list []string
	for _, name := range slices.Sorted(maps.Keys(types)) {
		sorted := slices.Compact(slices.Sorted(slices.Values(types[name])))
		list = append(list, strings.TrimSuffix(name+" ("+strings.Trim(strings.Join(sorted, ", "), ", ")+")", " ()"))
	}
	if len(list) == 0 {
		return ""
	}
	return "for other partitions with GPUs, give `-- -p NAME` one of " + strings.Join(list, ", ")
}
