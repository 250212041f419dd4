// SPDX-License-Identifier: Apache-2.0

package fields

import (
	"cmp"
	"strings"
	"sync"

	"google.golang.org/protobuf/reflect/protoreflect"
)

type message struct {
	name protoreflect.Name
	rows []row
}

// row classifies one field.
type row struct {
	name protoreflect.Name
	// format is the field's since_format, or BaseFormat if it has none.
	format uint32
	// neededBy must know that format if the field is set.
	neededBy programs
	traits   traits
	// key is what users call it: the key of the job file, or a phrase if it has none. Empty: it goes by the key of
	// the field around it.
	key string
}

// programs is a set of the programs that get a job.
type programs uint8

const (
	// coordinator: the client sends the job to no older cluster.
	coordinator programs = 1 << iota
	// worker: no older worker gets its tasks. It stands alone only in formats up to 9, whose clients sent such jobs.
	worker

	// both is for whatever a worker acts on.
	both = coordinator | worker
	// nobody is for a field that an older program may ignore, and for one that is no newer than a needed field around
	// it. A field that the client fills unasked must be of this kind, or older workers would be idle during an upgrade.
	nobody programs = 0
)

// traits are what is special about a field. Without any, it is hidden, is no part of identity, and counts for a takeover.
type traits uint8

const (
	// public: everybody may see it, if the fields around it are public too.
	public traits = 1 << iota
	// identity: it can change sharding.JobIdentity, if the fields around it have this trait too.
	identity
	// planned: it says which work a job does. The coordinator's plan judges that, so DifferingSettings leaves it out,
	// with all in it.
	planned
	// incidental: Volley derives it, or only shows it. DifferingSettings leaves it out, with all in it.
	incidental
)

func (r row) has(t traits) bool { return r.traits&t != 0 }

// keyWithin returns the key of the field inside one with the key outer.
func (r row) keyWithin(outer string) string { return cmp.Or(r.key, outer) }

// quoteKey puts a key, but no phrase, between backquotes.
func quoteKey(key string) string {
	if strings.Contains(key, " ") {
		return key
	}
	return "`" + key + "`"
}

var rowsByMessage = sync.OnceValue(func() map[protoreflect.Name][]row {
	index := make(map[protoreflect.Name][]row, len(table))
	for _, m := range table {
		index[m.name] = m.rows
	}
	return index
})

// rowOf returns false for a field of a message that is not in a job.
func rowOf(f protoreflect.FieldDescriptor) (row, bool) {
	name := f.Name()
	for _, r := range rowsByMessage()[f.ContainingMessage().Name()] {
		if r.name == name {
			return r, true
		}
	}
	return row{}, false
}

// IsPublic reports whether everybody may see a field of a job. inJob is false for fields of other messages.
func IsPublic(f protoreflect.FieldDescriptor) (isPublic, inJob bool) {
	r, inJob := rowOf(f)
	return r.has(public), inJob
}
