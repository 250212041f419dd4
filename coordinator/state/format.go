// SPDX-License-Identifier: Apache-2.0

package state

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"sync"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// The format of an entry, a batch or a snapshot is the oldest one in which all of its content
// can be written. Batches and snapshots are stamped with it, so that an older program refuses
// them and does not skip fields that it does not know. A leader writes only what every
// coordinator reads: see coordinator/engine/format.go.
//
// A field names its format in the proto, by (volley.v1.since_format). A format that was
// released does not change: the next field gets newestFormat plus one.
const (
	// BaseFormat is that of the first release. Every coordinator reads it.
	BaseFormat = 6
	// MinStamp is the lowest number on a batch, a snapshot or a journal. The first release
	// stamps them with any number from here to BaseFormat, and all mean BaseFormat.
	MinStamp = 1

	newestFormat = 12
)

// Formats of the features by which entries are stamped or replayed.
const (
	// FormatOrigins adds the origins of reused results.
	FormatOrigins = 7
	// FormatInterruptionTimes adds how long ago preempted tasks ended, and how long lost workers were silent.
	FormatInterruptionTimes = 7
	// FormatRecords adds maps that know their records.
	FormatRecords = 7
	// FormatImages adds jobs that run in a container image.
	FormatImages = 7
	// FormatShares adds groups, weights, quotas and tiers of queues.
	FormatShares = 7
	// FormatQueuedLeases adds leases that are queued for the slot of another.
	FormatQueuedLeases = 7
	// FormatSlotsAcrossQueues adds leases that are queued for the slot of a job of another queue or place.
	FormatSlotsAcrossQueues = 8
	// FormatPools adds the settings of pools, and leases in the pools of their queue.
	FormatPools = 7
	// FormatHistories adds histories of metrics, and tasks that are stopped early.
	FormatHistories = 8
)

// ceiling, if set, makes a program that reads and writes no newer format, like the previous release:
// for tests of clusters in which versions are mixed.
//
//	go build -ldflags '-X github.com/volley-batch/volley/coordinator/state.ceiling=11'
var ceiling string

var maxFormat = func() uint32 {
	if n, err := strconv.ParseUint(ceiling, 10, 32); err == nil && n >= BaseFormat {
		return min(uint32(n), newestFormat)
	}
	return newestFormat
}()

// MaxFormat is the newest format that this program reads. It reads all before.
func MaxFormat() uint32 { return maxFormat }

// ErrFormat is wrapped by the error for an entry or a snapshot that a newer program has written.
var ErrFormat = fmt.Errorf("%w: a newer program wrote it", ErrUnknownEntry)

// FormatOf is the format of an entry.
func FormatOf(e *journalv1.Entry) uint32 {
	if r := e.GetWorkerReport(); r != nil {
		// Reports come many times a second, and are too large to walk by reflection.
		if len(r.GetSpoiled()) > 0 {
			return FormatSpoiledAttempts
		}
		if HasFindings(r) {
			return FormatFindings
		}
		if HasBills(r) {
			return FormatBills
		}
		if HasReads(r) {
			return FormatReads
		}
		if HasStageTimes(r) {
			return FormatStageTimes
		}
		if hasPostponed(r) {
			return FormatWaits
		}
		if HasHistories(r) {
			return FormatHistories
		}
		if HasPreemptedAgo(r) {
			return FormatInterruptionTimes
		}
		if HasRecords(r) {
			return FormatRecords
		}
		return BaseFormat
	}
	if g := e.GetGrant(); g != nil { // one for each separate job
		if g.GetAcrossQueues() {
			return FormatSlotsAcrossQueues
		}
		if g.GetBehind() != 0 {
			return FormatQueuedLeases
		}
		if g.GetPool() != "" {
			return FormatPools
		}
		return BaseFormat
	}
	if h := e.GetWorkerHello().GetHello(); HasCountedDevices(h) {
		return max(FormatCountedDevices, messageFormat(h.ProtoReflect()))
	}
	m := e.ProtoReflect()
	op := m.WhichOneof(entryOp())
	if op == nil {
		return BaseFormat
	}
	formats := opFormats()[op.Number()]
	if formats.newest == formats.since {
		return formats.since // nearly all, and those that are no message
	}
	return max(formats.since, messageFormat(m.Get(op).Message()))
}

// HasPreemptedAgo reports whether the report says how long ago preempted tasks ended. A
// coordinator that skipped the field would count other times than the others.
func HasPreemptedAgo(r *journalv1.WorkerReport) bool {
	return slices.ContainsFunc(r.GetReport().GetLeases(), func(l *volleyv1.LeaseReport) bool { return len(l.GetPreemptedAgoMs()) > 0 })
}

// HasRecords reports whether the report says what has become of records of a map.
func HasRecords(r *journalv1.WorkerReport) bool {
	return slices.ContainsFunc(r.GetReport().GetLeases(), func(l *volleyv1.LeaseReport) bool { return len(l.GetRecords()) > 0 })
}

// HasHistories reports whether the report has histories of metrics.
func HasHistories(r *journalv1.WorkerReport) bool {
	return slices.ContainsFunc(r.GetReport().GetLeases(), func(l *volleyv1.LeaseReport) bool { return len(l.GetHistories()) > 0 })
}

// entryOp, opFormats and newerFields are made on first use: reading the descriptors takes
// milliseconds, and most commands never see an entry.
var entryOp = sync.OnceValue(func() protoreflect.OneofDescriptor {
	return (&journalv1.Entry{}).ProtoReflect().Descriptor().Oneofs().ByName("op")
})

// opFormat is the format of a kind of entry, and that of the newest field in it.
type opFormat struct{ since, newest uint32 }

var opFormats = sync.OnceValue(func() map[protoreflect.FieldNumber]opFormat {
	m := map[protoreflect.FieldNumber]opFormat{}
	for i := range entryOp().Fields().Len() {
		f := entryOp().Fields().Get(i)
		m[f.Number()] = opFormat{fieldFormat(f), max(fieldFormat(f), newestFieldFormat(f.Message(), map[protoreflect.FullName]bool{}))}
	}
	return m
})

func fieldFormat(f protoreflect.FieldDescriptor) uint32 {
	n, _ := proto.GetExtension(f.Options(), volleyv1.E_SinceFormat).(uint32)
	return max(n, BaseFormat)
}

// newerField is a field that is newer than BaseFormat, or a message with such a field at any depth.
type newerField struct {
	protoreflect.FieldDescriptor
	// since is the field's own format, and newest the highest of it and all in it.
	since, newest uint32
	// deep: the field is a message that may have newer fields itself.
	deep bool
}

// newerFields has, by message, the only fields that can raise its format: a table of a million
// cells need not be walked to know its format, nor the arguments of a job. The newest come first.
var newerFields = sync.OnceValue(func() map[protoreflect.MessageDescriptor][]newerField {
	m := map[protoreflect.MessageDescriptor][]newerField{}
	var walk func(protoreflect.MessageDescriptor)
	walk = func(d protoreflect.MessageDescriptor) {
		if _, seen := m[d]; seen || d == nil {
			return
		}
		m[d] = nil
		for i := range d.Fields().Len() {
			f := d.Fields().Get(i)
			inner := newestFieldFormat(f.Message(), map[protoreflect.FullName]bool{})
			deep := inner > BaseFormat
			if deep {
				walk(f.Message())
			}
			if since := fieldFormat(f); deep || since > BaseFormat {
				at := len(m[d])
				if !deep {
					at = 0 // cheap to look at, and may settle it
				}
				m[d] = slices.Insert(m[d], at, newerField{f, since, max(since, inner), deep})
			}
		}
		slices.SortStableFunc(m[d], func(a, b newerField) int { return cmp.Compare(b.newest, a.newest) })
	}
	for i := range entryOp().Fields().Len() {
		walk(entryOp().Fields().Get(i).Message())
	}
	return m
})

// newestFieldFormat is the format of the newest field that a message can have, at any depth.
func newestFieldFormat(d protoreflect.MessageDescriptor, seen map[protoreflect.FullName]bool) uint32 {
	n := uint32(BaseFormat)
	if d == nil || seen[d.FullName()] {
		return n
	}
	seen[d.FullName()] = true
	for i := range d.Fields().Len() {
		f := d.Fields().Get(i)
		n = max(n, fieldFormat(f))
		if f.Message() != nil {
			n = max(n, newestFieldFormat(f.Message(), seen))
		}
	}
	return n
}

// messageFormat is the format of the newest field that is set, at any depth.
func messageFormat(m protoreflect.Message) uint32 { return raiseFormat(BaseFormat, m) }

// raiseFormat is the higher of n and messageFormat. It skips the fields that cannot raise n, such as the inputs of a job.
func raiseFormat(n uint32, m protoreflect.Message) uint32 {
	for _, f := range newerFields()[m.Descriptor()] {
		if f.newest <= n {
			break
		}
		if !m.Has(f.FieldDescriptor) {
			continue
		}
		n = max(n, f.since)
		switch {
		case !f.deep:
		case f.IsList():
			list := m.Get(f.FieldDescriptor).List()
			for i := range list.Len() {
				n = raiseFormat(n, list.Get(i).Message())
			}
		default:
			n = raiseFormat(n, m.Get(f.FieldDescriptor).Message())
		}
	}
	return n
}
