// SPDX-License-Identifier: Apache-2.0

package batchscript

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"
)

const (
	// maxCount limits nodes, ranks, CPUs and GPUs, and maxMebibytes memory, so that no product of two overflows.
	maxCount     = 1 << 24
	maxMebibytes = 1 << 36
)

// gpuCount is [TYPE:]COUNT.
type gpuCount struct {
	kind  string
	count int64
}

// nodeRange is the value of --nodes.
type nodeRange struct{ least, most int64 }

// readResources sets the fields for nodes, ranks, CPUs, GPUs and memory.
func (r *Request) readResources(o *optionReader) {
	ofTask := readOption(o, "--tres-per-task", parseTaskResources)
	gpusOfJob := readOption(o, "--gpus", parseGPUs)
	gpusOfRank := cmp.Or(readOption(o, "--gpus-per-task", parseGPUs), ofTask.gpus)
	gpusOfSocket := readOption(o, "--gpus-per-socket", parseGPUs)
	gpusOfSocket.count *= max(readOption(o, "--sockets-per-node", parseLeastOfRange), 1)
	gpusOfNode := cmp.Or(readOption(o, "--gpus-per-node", parseGPUs), readOption(o, "--gres", parseGres), gpusOfSocket)

	allowed := readOption(o, "--nodes", parseNodes)
	if gpusOfNode.count > 0 {
		allowed.least = cmp.Or(allowed.least, divideUp(gpusOfJob.count, gpusOfNode.count))
	}
	ranks := readOption(o, "--ntasks", parseCount)
	ranksOfNode := readOption(o, "--ntasks-per-node", parseCount)
	ranksOfGPU := readOption(o, "--ntasks-per-gpu", parseCount)
	if ranks == 0 && ranksOfNode == 0 {
		allGPUs := cmp.Or(gpusOfJob.count, min(gpusOfNode.count, maxCount)*max(allowed.least, 1))
		ranks = min(allGPUs, maxCount+1) * ranksOfGPU
		if gpusOfRank.count > 0 {
			ranks = gpusOfJob.count / gpusOfRank.count
		}
	}
	nodes, ranks, ranksOfNode := layOut(allowed, ranks, ranksOfNode)
	if ranks > maxCount {
		o.err = cmp.Or(o.err, fmt.Errorf("--nodes and the tasks for each node or GPU make more than %d tasks", maxCount))
		return
	}

	gpus := max(gpusOfNode.count, divideUp(gpusOfJob.count, nodes), gpusOfRank.count*ranksOfNode)
	if gpus == 0 && ranksOfGPU > 0 {
		gpus = divideUp(ranksOfNode, ranksOfGPU)
	}
	if gpus > maxCount {
		o.err = cmp.Or(o.err, fmt.Errorf("--gpus-per-task or --gpus-per-socket makes more than %d GPUs on a node", maxCount))
		return
	}

	if o.options.HasAny("--cpus-per-task") && o.options.HasAny("--cpus-per-gpu") {
		o.fail("--cpus-per-gpu", errors.New("it cannot be combined with --cpus-per-task"))
	}
	leastOfNode := max(readOption(o, "--cpus-per-gpu", parseCount)*gpus, readOption(o, "--mincpus", parseCount))
	cpus := max(cmp.Or(readOption(o, "--cpus-per-task", parseCount), ofTask.cpus, 1), divideUp(leastOfNode, ranksOfNode))
	if cpus*ranksOfNode > maxCount {
		o.err = cmp.Or(o.err, fmt.Errorf("--cpus-per-task or --cpus-per-gpu makes more than %d CPUs on a node", maxCount))
		return
	}

	r.Nodes = int(nodes)
	r.Ranks = int(ranks)
	r.RanksPerNode = int(ranksOfNode)
	r.CPUsPerRank = int(cpus)
	r.GPUsPerNode = int(gpus)
	r.GPUsPerRank = int(gpusOfRank.count)
	r.GPUType = cmp.Or(gpusOfNode.kind, gpusOfJob.kind, gpusOfRank.kind)
	r.MemoryPerNode = readMemory(o, cpus*ranksOfNode, gpus)
}

// layOut fills in those of its arguments that are 0. As in sbatch, the number of ranks wins over the other two.
func layOut(allowed nodeRange, ranks, ranksOfNode int64) (nodes, allRanks, mostOfNode int64) {
	nodes = max(allowed.least, 1)
	if ranks == 0 {
		return nodes, nodes * max(ranksOfNode, 1), max(ranksOfNode, 1)
	}
	if ranksOfNode > 0 {
		nodes = max(nodes, min(divideUp(ranks, ranksOfNode), cmp.Or(allowed.most, maxCount)))
	}
	nodes = min(nodes, ranks)
	return nodes, ranks, divideUp(ranks, nodes)
}

// readMemory returns the MiB for a node with so many CPUs and GPUs. --mem=0, all that a node has, asks for no amount.
func readMemory(o *optionReader, cpus, gpus int64) (mebibytes int64) {
	var given string
	for i, times := range []int64{1, cpus, gpus} {
		name := memoryOptions[i]
		if !o.options.HasAny(name) {
			continue
		}
		if given != "" {
			o.fail(name, fmt.Errorf("it cannot be combined with %s", given))
		}
		given = name
		mebibytes = times * readOption(o, name, parseMebibytes)
		if mebibytes > maxMebibytes {
			o.fail(name, errors.New("that is too much memory for a node"))
		}
	}
	return mebibytes
}

func divideUp(n, by int64) int64 { return (n + by - 1) / by }

func isDigit(c byte) bool { return '0' <= c && c <= '9' }

// cutDigits splits text behind the digits at its start.
func cutDigits(text string) (digits, rest string) {
	rest = strings.TrimLeft(text, "0123456789")
	return text[:len(text)-len(rest)], rest
}

func parseNumber(text string, least, most int64) (int64, error) {
	n, err := strconv.ParseUint(text, 10, 63)
	if err != nil || int64(n) < least || int64(n) > most {
		return 0, fmt.Errorf("want a whole number from %d to %d", least, most)
	}
	return int64(n), nil
}

func parseCount(text string) (int64, error) { return parseNumber(text, 1, maxCount) }

// parseNodes reads 2, 2-4, and the sizes to choose from of Slurm 23: 2,4,8 and 2-8:2.
func parseNodes(text string) (nodeRange, error) {
	text, _, _ = strings.Cut(text, ":")
	var allowed nodeRange
	for part := range strings.SplitSeq(strings.ReplaceAll(text, "-", ","), ",") {
		n, err := parseCount(part)
		if err != nil || n < allowed.most {
			return nodeRange{}, errors.New("want a number of nodes such as 2, or a range such as 2-4")
		}
		allowed = nodeRange{least: cmp.Or(allowed.least, n), most: n}
	}
	return allowed, nil
}

// parseLeastOfRange reads LEAST[-MOST], or * for any number.
func parseLeastOfRange(text string) (int64, error) {
	if text == "*" {
		return 0, nil
	}
	least, _, _ := strings.Cut(text, "-")
	return parseCount(least)
}

// parseMebibytes reads 4000, 4G and 4gb. It rounds up.
func parseMebibytes(text string) (int64, error) {
	digits, unit := cutDigits(text)
	kibibytes := map[string]int64{"": 1 << 10, "k": 1, "kb": 1, "m": 1 << 10, "mb": 1 << 10, "g": 1 << 20, "gb": 1 << 20, "t": 1 << 30, "tb": 1 << 30}[strings.ToLower(unit)]
	if digits == "" || kibibytes == 0 {
		return 0, errors.New("want a whole number with K, M, G or T, such as 4G")
	}
	n, err := parseNumber(digits, 0, maxMebibytes<<10/kibibytes)
	if err != nil {
		return 0, errors.New("that is too much memory for a node")
	}
	return divideUp(n*kibibytes, 1<<10), nil
}

// parseGPUs adds up a list of [TYPE:]COUNT.
func parseGPUs(list string) (gpus gpuCount, err error) {
	for item := range strings.SplitSeq(list, ",") {
		colon := strings.LastIndexByte(item, ':')
		count, err := parseNumber(item[colon+1:], 0, maxCount-gpus.count)
		if err != nil {
			return gpuCount{}, errors.New("want a number of GPUs such as 2, or a type and a number such as a100:2")
		}
		gpus.count += count
		if count > 0 {
			gpus.kind = cmp.Or(gpus.kind, item[:max(colon, 0)])
		}
	}
	return gpus, nil
}

// cutGPU returns [TYPE:]COUNT for an item of --gres or --tres-per-task such as gpu, gpu:a100 or gres/gpu=2.
func cutGPU(item string) (gpus string, found bool) {
	item = strings.TrimPrefix(strings.TrimPrefix(item, "gres:"), "gres/")
	name, gpus, hasMore := strings.Cut(strings.ReplaceAll(item, "=", ":"), ":")
	if name != "gpu" {
		return "", false
	}
	if !hasMore {
		return "1", true
	}
	// A type may begin with a digit, as 2080ti does.
	if _, rest := cutDigits(strings.TrimLeft(gpus, "-.")); strings.Trim(rest, ".0123456789") != "" && !strings.ContainsAny(gpus, ":$") {
		return gpus + ":1", true
	}
	return gpus, true
}

func isGPU(item string) bool {
	_, found := cutGPU(item)
	return found
}

// parseGres counts the GPUs in a list of resources.
func parseGres(list string) (gpuCount, error) {
	items := []string{"0"}
	for _, item := range splitList(list) {
		if gpus, found := cutGPU(item); found {
			items = append(items, gpus)
		}
	}
	return parseGPUs(strings.Join(items, ","))
}

type taskResources struct {
	cpus int64
	gpus gpuCount
}

// parseTaskResources reads a list such as cpu=4,gres/gpu=1.
func parseTaskResources(list string) (resources taskResources, err error) {
	for _, item := range splitList(strings.ReplaceAll(list, "=", ":")) {
		if count, found := strings.CutPrefix(item, "cpu:"); found {
			resources.cpus, err = parseCount(count)
			if err != nil {
				return taskResources{}, err
			}
		}
	}
	resources.gpus, err = parseGres(list)
	return resources, err
}
