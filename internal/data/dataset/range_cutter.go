// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"github.com/cespare/xxhash/v2"

	"github.com/volley-batch/volley/internal/data/dataset/remote"
)

// rangeDivisor is the mean number of objects in a range. Changing it makes every table store its identities once more.
const rangeDivisor = 4096

// rangeCutter makes units of the spans of a listing. A range ends after each key whose hash is a multiple of the
// divisor. So the ranges are the same in every run, however the listing was split, and a new object changes only its own.
type rangeCutter struct {
	divisor uint64
	// The fragments that lack their beginning are in byStart, and those that lack their end in byEnd.
	byStart, byEnd map[string]*rangeFragment
	// complete are the ranges that wait to be taken.
	complete [][]listedFile
}

// rangeFragment has the objects of one range that lie between two bounds of spans.
type rangeFragment struct {
	after, through   string
	hasStart, hasEnd bool
	// isFirst says that no object comes before it.
	isFirst bool
	files   []listedFile
}

func newRangeCutter(divisor uint64) *rangeCutter {
	return &rangeCutter{divisor: divisor, byStart: map[string]*rangeFragment{}, byEnd: map[string]*rangeFragment{}}
}

func (c *rangeCutter) addSpan(span remote.Span) {
	f := &rangeFragment{after: span.After, hasStart: span.After == "", isFirst: span.After == ""}
	for _, o := range span.Objects {
		f.files = append(f.files, fileOfObject(o))
		if xxhash.Sum64String(o.Key)%c.divisor == 0 {
			f.hasEnd = true
			c.addFragment(f)
			f = &rangeFragment{hasStart: true}
		}
	}
	f.through = span.Through
	f.hasEnd = span.Through == ""
	c.addFragment(f)
}

func (c *rangeCutter) addFragment(f *rangeFragment) {
	if left := c.byEnd[f.after]; left != nil && !f.hasStart {
		delete(c.byEnd, f.after)
		f = joinFragments(left, f)
	}
	if right := c.byStart[f.through]; right != nil && !f.hasEnd {
		delete(c.byStart, f.through)
		f = joinFragments(f, right)
	}
	if !f.hasStart {
		c.byStart[f.after] = f
	}
	if !f.hasEnd {
		c.byEnd[f.through] = f
	}
	if f.hasStart && f.hasEnd && len(f.files) > 0 {
		c.complete = append(c.complete, f.files)
	}
}

// cutFirstRange makes a range of what is known of the first one, so that a job need not wait for the rest. A later run
// compares those objects one by one.
func (c *rangeCutter) cutFirstRange() {
	for _, f := range c.byEnd {
		if f.isFirst && len(f.files) > 0 {
			c.complete = append(c.complete, f.files)
			f.files = nil
		}
	}
}

func joinFragments(left, right *rangeFragment) *rangeFragment {
	return &rangeFragment{
		after: left.after, hasStart: left.hasStart, isFirst: left.isFirst,
		through: right.through, hasEnd: right.hasEnd, files: append(left.files, right.files...),
	}
}
