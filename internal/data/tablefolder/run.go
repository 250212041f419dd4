// SPDX-License-Identifier: Apache-2.0

package tablefolder

import (
	"cmp"
	"encoding/json"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/internal/data/inventory"
	"github.com/volley-batch/volley/internal/data/rows"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// runID tells the jobs of all clusters apart, and orders them.
type runID struct {
	// submittedAt is in Unix milliseconds.
	submittedAt int64
	job         uint64
}

func (id runID) compare(other runID) int {
	return cmp.Or(cmp.Compare(id.submittedAt, other.submittedAt), cmp.Compare(id.job, other.job))
}

// run is what the folder knows of a job that has written it.
type run struct {
	id      runID
	message *volleyv1.TableRun
	// spec is that of the message; nil: the run is damaged, and says nothing.
	spec *volleyv1.JobSpec
	// files have the message, in order. There are none yet for a run that the coordinator has described.
	files []runFile
}

// MergeRun adds a later message about a run to the earlier ones. update may be nil.
func MergeRun(run, update *volleyv1.TableRun) {
	if len(update.GetSpec()) > 0 {
		run.Spec = update.GetSpec()
	}
	if facts := proto.CloneOf(update.GetFacts()); facts != nil {
		if len(facts.GetReads())+len(facts.GetNodeFacts()) == 0 {
			facts.Reads = run.GetFacts().GetReads()
			facts.NodeFacts = run.GetFacts().GetNodeFacts()
		}
		run.Facts = facts
	}
	if update.GetStartsOver() {
		run.StartsOver = true
		run.Receipts = nil
		run.KeptReceipts = nil
	}
	run.Units = append(run.Units, update.GetUnits()...)
	run.Receipts = append(run.Receipts, update.GetReceipts()...)
	run.KeptReceipts = append(run.KeptReceipts, update.GetKeptReceipts()...)
}

// decodeSpec sets spec, unless the message has none that makes sense.
func (r *run) decodeSpec() {
	spec := new(volleyv1.JobSpec)
	if proto.Unmarshal(r.message.GetSpec(), spec) != nil {
		return
	}
	if dataOf(spec).GetUnits() != nil {
		spec = dataset.SpecWithUnits(spec, decodeUnits(r.message.GetUnits()))
	}
	data := dataOf(spec)
	hasOtherSize := func(pieces []*volleyv1.IdentityPiece) bool { return countRecords(pieces) != data.GetRecords() }
	if data.GetRecords() > 0 && data.GetRecords() <= sharding.MaxRecords && !slices.ContainsFunc(listPieces(data), hasOtherSize) {
		r.spec = spec
	}
}

// eachGroup calls f with the receipts of the run. It vouches for those that were made with its program.
func (r *run) eachGroup(f func(group inventory.ReceiptGroup, isVouched bool)) {
	records := dataOf(r.spec).GetRecords()
	for n, entries := range slices.Concat(r.message.GetReceipts(), r.message.GetKeptReceipts()) {
		_ = inventory.EachGroup(entries, records, func(group inventory.ReceiptGroup) { // what cannot be read names no rows
			f(group, n < len(r.message.GetReceipts()))
		})
	}
}

// eachHeldGroup is eachGroup for the records whose rows are in some of the files. The receipts name those files' ids.
func (r *run) eachHeldGroup(files fileIndex, f func(group inventory.ReceiptGroup, isVouched bool)) {
	r.eachGroup(func(group inventory.ReceiptGroup, isVouched bool) {
		if group.Rows == 0 {
			f(group, isVouched)
			return
		}
		for _, file := range files[group.Part] {
			for held := range group.WithRowsIn(file.rows) {
				held.Part = file.id
				f(held, isVouched)
			}
		}
	})
}

// eachHeldReceipt is eachHeldGroup with the numbers of the records. After a shuffle, it calls f for each record.
func (r *run) eachHeldReceipt(files fileIndex, f func(receipt inventory.ReceiptRun, isVouched bool)) {
	r.eachHeldGroup(files, func(group inventory.ReceiptGroup, isVouched bool) {
		for receipt := range group.Runs() {
			f(receipt, isVouched)
		}
	})
}

// receiptLists collects receipts for a TableRun.
type receiptLists struct{ vouched, kept inventory.ReceiptList }

func (l *receiptLists) add(receipt inventory.ReceiptRun, isVouched bool) {
	if isVouched {
		l.vouched.Add(receipt)
	} else {
		l.kept.Add(receipt)
	}
}

func (l *receiptLists) isEmpty() bool { return l.vouched.IsEmpty() && l.kept.IsEmpty() }

// toMessage returns them with the spec and the facts of a run, which may be nil.
func (l *receiptLists) toMessage(of *volleyv1.TableRun) *volleyv1.TableRun {
	return &volleyv1.TableRun{Spec: of.GetSpec(), Facts: of.GetFacts(), Receipts: l.vouched.Encode(), KeptReceipts: l.kept.Encode()}
}

// fileIndex finds files by the ids under which receipts may name their rows.
type fileIndex map[uint64][]*partFile

// indexFiles takes files whose footers were read, and keeps their order.
func indexFiles(files []*partFile) fileIndex {
	index := fileIndex{}
	for _, f := range files {
		if f.rows == nil {
			continue
		}
		index[f.id] = append(index[f.id], f)
		if f.aside != nil {
			index[f.aside.origin] = append(index[f.aside.origin], f)
		}
	}
	return index
}

// rowSets has some rows of each part, by its id.
type rowSets map[uint64]*sharding.Set

// ofPart returns the set of a part, which the caller may change.
func (s rowSets) ofPart(part uint64) *sharding.Set {
	if s[part] == nil {
		s[part] = new(sharding.Set)
	}
	return s[part]
}

func (s rowSets) add(receipt rows.Receipt) {
	if receipt.Rows > 0 {
		s.ofPart(receipt.Part).AddRange(receipt.FirstRow, receipt.Records*receipt.Rows)
	}
}

func (s rowSets) countRows() (total uint64) {
	for _, set := range s {
		total += set.Len()
	}
	return total
}

func (s rowSets) union(other rowSets) {
	for part, set := range other {
		s.ofPart(part).Union(set)
	}
}

func (s rowSets) clone() rowSets {
	clone := rowSets{}
	clone.union(s)
	return clone
}

// subtract also removes the parts that have no rows left.
func (s rowSets) subtract(other rowSets) {
	for part, set := range s {
		if other[part] != nil {
			set.Subtract(other[part])
		}
		if set.Empty() {
			delete(s, part)
		}
	}
}

func (s rowSets) intersection(other rowSets) rowSets {
	onlyHere := s.clone()
	onlyHere.subtract(other)
	both := s.clone()
	both.subtract(onlyHere)
	return both
}

// asFiles returns, for indexFiles, parts that have just these rows.
func (s rowSets) asFiles() (files []*partFile) {
	for id, set := range s {
		files = append(files, &partFile{id: id, rows: set})
	}
	return files
}

// covers reports whether other has rows, and s has them all.
func (s rowSets) covers(other rowSets) bool {
	left := other.clone()
	left.subtract(s)
	return len(left) == 0 && other.countRows() > 0
}

// MarshalJSON implements json.Marshaler.
func (s rowSets) MarshalJSON() ([]byte, error) {
	encoded := map[uint64][]byte{}
	for part, set := range s {
		encoded[part], _ = set.MarshalBinary() // never fails
	}
	return json.Marshal(encoded)
}

// UnmarshalJSON implements json.Unmarshaler.
func (s *rowSets) UnmarshalJSON(text []byte) error {
	var encoded map[uint64][]byte
	if err := json.Unmarshal(text, &encoded); err != nil {
		return err
	}
	*s = rowSets{}
	for part, set := range encoded {
		if err := s.ofPart(part).UnmarshalBinary(set); err != nil {
			return err
		}
	}
	return nil
}
