// SPDX-License-Identifier: Apache-2.0

package inputdiff

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"strings"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// Change is an input that differs in its content, its role or its place. Is is nil if the new job lacks it, and Was
// if the earlier one does.
type Change struct {
	Name    string
	Is, Was *volleyv1.Input
}

// Diff is how the inputs of an earlier job differ from those of the new one.
type Diff struct {
	// Changes are sorted by name. Callers must not write to them.
	Changes []Change

	now *Index
	// surplus is how many more inputs the earlier job has in and below each folder.
	surplus map[string]int
	// identity caches Identity.
	identity *[sha256.Size]byte
}

// Find returns what both jobs have under a name. Where nothing has changed, the new job's input stands for both.
func (d *Diff) Find(name string) Change {
	i, ok := slices.BinarySearchFunc(d.Changes, name, func(c Change, name string) int { return strings.Compare(c.Name, name) })
	if ok {
		return d.Changes[i]
	}
	in := d.now.Find(name)
	return Change{Name: name, Is: in, Was: in}
}

// SharesFolder reports whether both jobs have inputs in or below a folder. Both have "." and "/".
func (d *Diff) SharesFolder(folder string) bool {
	if isTop(folder) {
		return true
	}
	if d.surplus == nil {
		d.surplus = map[string]int{}
		for _, c := range d.Changes {
			switch {
			case c.Is == nil:
				addToFolders(d.surplus, c.Name, 1)
			case c.Was == nil:
				addToFolders(d.surplus, c.Name, -1)
			}
		}
	}
	files := d.now.countFilesBelow(folder)
	return files > 0 && files+d.surplus[folder] > 0
}

// Identity is equal for two results of one Index if the inputs of their jobs are equal to sharding.JobIdentity.
// It is zero if they are equal to the new job's.
func (d *Diff) Identity() [sha256.Size]byte {
	if d.identity != nil {
		return *d.identity
	}
	var text []byte
	for _, c := range d.Changes {
		is := identityOf(c.Is)
		was := identityOf(c.Was)
		if IsNamed(c.Is) == IsNamed(c.Was) && slices.Equal(is, was) {
			continue
		}
		text = append(binary.AppendUvarint(text, uint64(len(c.Name))), c.Name...)
		text = append(binary.AppendUvarint(text, uint64(len(was))), was...)
	}
	d.identity = new([sha256.Size]byte)
	if text != nil {
		*d.identity = sha256.Sum256(text)
	}
	return *d.identity
}

func identityOf(in *volleyv1.Input) []byte {
	if !IsNamed(in) {
		return nil
	}
	return sharding.InputIdentity(in)
}

// IsNamed reports whether an input, which may be nil, is part of sharding.JobIdentity. Extra files and empty folders are not.
func IsNamed(in *volleyv1.Input) bool {
	return in != nil && in.GetRole() != volleyv1.InputRole_INPUT_ROLE_EXTRA && !sharding.IsEmptyDir(in)
}
