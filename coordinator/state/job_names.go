// SPDX-License-Identifier: Apache-2.0

package state

import "slices"

// jobNames finds jobs by their name. A name is in at most one of the maps. The first takes half the memory,
// and in a pipeline each job has a name of its own.
type jobNames struct {
	unique map[string]uint64
	shared map[string][]uint64 // two or more, ascending
}

func newJobNames() jobNames {
	return jobNames{unique: map[string]uint64{}, shared: map[string][]uint64{}}
}

// jobs lists the jobs of a name, oldest first.
func (n *jobNames) jobs(name string) []uint64 {
	if id, ok := n.unique[name]; ok {
		return []uint64{id}
	}
	return n.shared[name]
}

// add enters a job whose number is larger than all others.
func (n *jobNames) add(name string, id uint64) {
	if ids := n.shared[name]; ids != nil {
		n.shared[name] = append(ids, id)
	} else if first, ok := n.unique[name]; ok {
		delete(n.unique, name)
		n.shared[name] = []uint64{first, id}
	} else {
		n.unique[name] = id
	}
}

func (n *jobNames) remove(name string, id uint64) {
	switch ids := n.shared[name]; {
	case ids == nil:
		delete(n.unique, name)
	case len(ids) == 2:
		delete(n.shared, name)
		n.unique[name] = removeSorted(ids, id)[0]
	case ids[len(ids)/2] > id: // move the shorter side: the name may have 10^5 newer jobs
		i, _ := slices.BinarySearch(ids, id)
		copy(ids[1:], ids[:i])
		n.shared[name] = ids[1:]
	default:
		n.shared[name] = removeSorted(ids, id)
	}
}
