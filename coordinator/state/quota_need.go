// SPDX-License-Identifier: Apache-2.0

package state

import "slices"

// quotaAmounts has an amount of each QuotaResource.
type quotaAmounts [quotaResources]uint64

// add adds n times more.
func (a *quotaAmounts) add(more quotaAmounts, n uint64) {
	for r := range more {
		a[r] += n * more[r]
	}
}

// atLeast raises the amounts of tasks to what they count because of their node.
func (a quotaAmounts) atLeast(size nodeSize) quotaAmounts {
	a[QuotaCPUs], a[QuotaGPUs] = max(a[QuotaCPUs], size.cpuMilli), max(a[QuotaGPUs], size.gpuMilli)
	return a
}

// taskAmounts is what n tasks of a shape ask for.
func taskAmounts(t *Shape, n uint64) quotaAmounts {
	return quotaAmounts{QuotaCPUs: n * uint64(t.CPUMilli), QuotaGPUs: n * uint64(max(t.GPU, 0)) * uint64(t.Share), QuotaTasks: n}
}

// amountsOnWorker is what count tasks of a job take on a worker, or the nodes of a multi-node job that have the
// numbers.
func amountsOnWorker(j *Job, w *Worker, count uint32, numbers []uint32) quotaAmounts {
	need, tasks := j.Shape, uint64(count)
	sum := taskAmounts(&need, tasks)
	if j.multiNode != nil {
		need, _ = multiNodeNeed(j, numbers) // a grant checks that they may share the worker
		sum, tasks = taskAmounts(&need, 1), 1
		sum[QuotaTasks] = uint64(len(numbers)) * j.multiNode.RanksPerNode()
	}
	return sum.atLeast(sizeOfNode(w, &need, tasks))
}

// likeNodes are the nodes of a multi-node job that have one shape. An ordinary task is one node with one rank.
type likeNodes struct {
	shape        Shape
	ranks, count uint64
}

// amountsOn is what one of them takes on a node of the size.
func (g *likeNodes) amountsOn(size nodeSize) quotaAmounts {
	return taskAmounts(&g.shape, g.ranks).atLeast(size)
}

// groupLikeNodes groups the first n nodes of a job by shape.
func groupLikeNodes(j *Job, n uint32) (groups []likeNodes) {
	if j.multiNode == nil {
		return []likeNodes{{j.Shape, 1, 1}}
	}
	if len(j.multiNode.spec.GetGroups()) == 0 {
		return []likeNodes{{j.Shape, j.multiNode.RanksPerNode(), uint64(n)}}
	}
	for node := range n {
		shape := j.NodeShape(node)
		if i := slices.IndexFunc(groups, func(g likeNodes) bool { return g.shape == shape }); i >= 0 {
			groups[i].count++
		} else {
			groups = append(groups, likeNodes{shape, j.multiNode.RanksPerNode(), 1})
		}
	}
	return groups
}

// leastNodesOf is the fewest nodes that the job starts with.
func leastNodesOf(j *Job) uint32 {
	if j.multiNode == nil {
		return 1
	}
	return j.multiNode.LeastNodes()
}
