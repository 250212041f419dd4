// SPDX-License-Identifier: Apache-2.0

package state

import (
	"cmp"
	"slices"
)

// nodeSize is what tasks count under a quota because of their node, in thousandths: all its CPUs and GPUs if they
// are exclusive, and else their DevicePart of its GPUs.
type nodeSize struct{ gpuMilli, cpuMilli uint64 }

// sizeOfNode returns it for n tasks of the shape; zero unless Shape.CountsByNode.
func sizeOfNode(w *Worker, t *Shape, n uint64) nodeSize {
	switch {
	case !t.CountsByNode():
		return nodeSize{}
	case !t.Exclusive:
		return nodeSize{gpuMilli: n * uint64(t.GPU) * DevicePart(t, w)}
	}
	return nodeSize{gpuMilli: uint64(max(w.Capacity.GPU, 0)) * WholeDevice, cpuMilli: uint64(max(w.Capacity.CPUMilli, 0))}
}

// nodesOfSize is a number of workers with the same size.
type nodesOfSize struct {
	size  nodeSize
	count uint64
}

// nodeSizeCache knows on what sizes of nodes tasks could run that count by node. It is asked for each grant, and
// looks at the workers only after they have changed. It is no part of the state: reads fill it.
type nodeSizeCache struct {
	workers *workerTable
	queues  queueTable
	// known holds as of that value of State.WorkerChanges.
	known map[nodeSizeKey][]nodesOfSize
	asOf  uint64
}

type nodeSizeKey struct {
	nodes              likeNodes
	queue, place, pool string
}

// maxNodeSizeKeys bounds the cache, whose keys come from job files.
const maxNodeSizeKeys = 4096

// sizesFor lists the ready workers that could hold one of some nodes of a job, the smallest first. The list
// must not be written to.
func (c *nodeSizeCache) sizesFor(j *Job, nodes likeNodes) []nodesOfSize {
	if c.known == nil || c.asOf != c.workers.free.changes || len(c.known) >= maxNodeSizeKeys {
		c.known, c.asOf = map[nodeSizeKey][]nodesOfSize{}, c.workers.free.changes
	}
	key := nodeSizeKey{nodes, j.Spec.GetQueue(), j.Place.key, j.Place.chosenPool}
	list, ok := c.known[key]
	if !ok {
		list = c.surveyWorkers(j, nodes)
		c.known[key] = list
	}
	return list
}

func (c *nodeSizeCache) surveyWorkers(j *Job, nodes likeNodes) (list []nodesOfSize) {
	rank, withoutGPUs := nodes.shape, uint64(0)
	rank.Exclusive = false // to the job, not to each rank
	for _, w := range c.workers.listed {
		if room := w.EmptyRoom(); w.Status != NodeReady || !j.Place.Matches(w) || room.Fits(rank) < nodes.ranks {
			continue
		}
		size := sizeOfNode(w, &nodes.shape, nodes.ranks)
		i, found := slices.BinarySearchFunc(list, size, func(n nodesOfSize, s nodeSize) int {
			return cmp.Or(cmp.Compare(n.size.gpuMilli, s.gpuMilli), cmp.Compare(n.size.cpuMilli, s.cpuMilli))
		})
		if !found {
			list = slices.Insert(list, i, nodesOfSize{size: size})
		}
		list[i].count++
		withoutGPUs += uint64(b2i(size.gpuMilli == 0))
	}
	if withoutGPUs >= nodes.count && !c.queues[j.Spec.GetQueue()].GetCpuOnGpuNodes() { // see State.KeepsOffDevices
		list = slices.DeleteFunc(list, func(n nodesOfSize) bool { return n.size.gpuMilli > 0 })
	}
	return list
}
