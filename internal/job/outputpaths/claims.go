// SPDX-License-Identifier: Apache-2.0

package outputpaths

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"path"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/data/dataset"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// maxResults bounds the tasks or records of a job with outputs. The coordinator has a file for each output.
const maxResults = 1 << 21

// folderMark is in no path.
const folderMark = "\x00"

// Claims are the paths that the tasks or records of a job write. They are kept as hashes of 64 bits.
type Claims struct {
	seed maphash.Seed
	// owners has the number of a result for each of its paths, and for each folder above those with folderMark at its end.
	owners map[uint64]uint64
}

// Claim expands the outputs of all results, and refuses a job in which two would write one path. set is the data
// of a map. The error begins with its field.
func Claim(ctx context.Context, spec *volleyv1.JobSpec, set *dataset.Set) (*Claims, error) {
	t, err := Parse(spec)
	if t == nil || len(t.files) == 0 {
		return nil, err
	}
	results, err := newResultList(ctx, spec, set)
	if err != nil {
		return nil, err
	}
	defer results.close()
	if results.count > maxResults {
		return nil, fmt.Errorf("outputs: at most %d tasks or records can have outputs, and the job has %d: write one file for each shard", maxResults, results.count)
	}
	m := spec.GetSpace().GetMap()
	sharesDir := spec.GetWorkdir() != "" && spec.GetConcurrency() != 1 || t.OfRecords && (m.GetServe() || sharding.HasManyRecords(m.GetShard()))
	// Added records are not known yet, so only a path that all of them would write is found.
	if m.GetGrow() != nil && slices.ContainsFunc(t.files, isSameForAll) && (sharesDir || t.below != nil && isSameForAll(t.below)) {
		return nil, errors.New("outputs: all records that map.grow adds would write the same path: add a placeholder that tells them apart")
	}
	c := &Claims{seed: maphash.MakeSeed(), owners: map[uint64]uint64{}}
	for i := range results.count {
		values, err := results.valuesOf(i)
		if err = cmp.Or(ctx.Err(), err); err != nil {
			return nil, err
		}
		paths, err := t.Expand(values)
		if err != nil {
			return nil, fmt.Errorf("%w, for %s", err, results.describe(i))
		}
		for _, name := range paths.Names {
			if other := c.add(name.Path, i); other != i && sharesDir {
				return nil, fmt.Errorf("outputs: %s and %s would both write %s in a directory that they share: add a placeholder that tells them apart",
					results.describe(other), results.describe(i), name.Path)
			}
			to := paths.Destination(name.Path)
			if to == "" {
				continue
			}
			if other := c.add(to, i); other != i {
				return nil, fmt.Errorf("outputs.to: %s and %s would both write %s: add a placeholder that tells them apart", results.describe(other), results.describe(i), to)
			}
			if set != nil && path.IsAbs(to) && set.HasFile(to) {
				return nil, fmt.Errorf("outputs.to: %s is also data of the map: write to a place that map.over does not match", to)
			}
		}
	}
	return c, nil
}

func isSameForAll(t *sharding.Template) bool {
	return !slices.ContainsFunc(t.Names(), func(name string) bool { return name != "job" })
}

// add notes a path of a result. It returns another result that has this path, or one above or below it, and else
// the given one.
func (c *Claims) add(name string, result uint64) (other uint64) {
	other = result
	check := func(key string) {
		if owner, ok := c.owners[maphash.String(c.seed, key)]; ok && owner != result {
			other = owner
		}
	}
	check(name)
	check(name + folderMark)
	c.owners[maphash.String(c.seed, name)] = result
	for end := strings.LastIndexByte(name, '/'); end > 0; end = strings.LastIndexByte(name[:end], '/') {
		check(name[:end])
		c.owners[maphash.String(c.seed, name[:end]+folderMark)] = result
	}
	return other
}

// Has reports whether a relative path is the name of an output, or an absolute one its destination.
func (c *Claims) Has(name string) bool {
	_, ok := c.owners[maphash.String(c.seed, name)]
	return ok
}
