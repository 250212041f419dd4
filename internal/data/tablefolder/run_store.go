// SPDX-License-Identifier: Apache-2.0

package tablefolder

import (
	"context"
	"slices"

	"github.com/volley-batch/volley/internal/data/destination"
	"github.com/volley-batch/volley/internal/data/inventory"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// describeLastWriter returns the run of the job that has written the folder last, if the folder lacks that and the
// coordinator still has it, as after an upgrade. Otherwise it returns nil. The footers of l were read.
func describeLastWriter(ctx context.Context, o *Options, l *listing, runs []*run) (*run, error) {
	var last publisherNote
	if err := readNote(ctx, o.To, publisherFile, &last); err != nil {
		return nil, err
	}
	isKnown := slices.ContainsFunc(runs, func(r *run) bool { return r.id == last.runID() })
	if isKnown || last.Cluster != o.Owner.Cluster || o.DescribeJob == nil {
		return nil, nil //nolint:nilnil // see above
	}
	message, err := o.DescribeJob(ctx, last.Job, last.SubmittedAt)
	if err != nil || message == nil {
		return nil, err
	}
	r := &run{id: last.runID(), message: message}
	r.decodeSpec()
	// A staged part may be for records whose old rows are still in the table.
	var published receiptLists
	files := l.listPublished()
	named := collectNamedRows([]*run{r})
	for _, f := range listWhole(files) {
		files = append(files, &partFile{id: f.id, rows: named[f.id]})
	}
	r.eachHeldReceipt(indexFiles(files), published.add)
	r.message = published.toMessage(message)
	r.message.Units = message.GetUnits()
	if r.spec == nil {
		return nil, nil //nolint:nilnil // see above
	}
	return r, nil
}

// storeRun writes a run that the folder lacks, or one more file of it. The identities of its records come first.
func storeRun(ctx context.Context, o *Options, r *run, update *volleyv1.TableRun) error {
	if len(update.GetSpec()) > 0 {
		if err := storeIdentities(ctx, o, dataOf(r.spec)); err != nil {
			return err
		}
	} else if err := storeGainedPieces(ctx, o, decodeUnits(update.GetUnits())); err != nil {
		return err
	}
	return appendRunFile(ctx, o.To, r, update)
}

// runFilePlan sorts the run files and the pieces of a folder.
type runFilePlan struct {
	// unneeded are the paths of the runs that tell nothing which newer ones do not, and of the pieces that only those have.
	unneeded []string
	// lasting are the files that older runs need. Those of the newest run are often replaced by the next one.
	lasting []listedFile
}

// planRunFiles takes the run that has just ended, or nil. The footers of files were read.
func planRunFiles(ctx context.Context, o *Options, newest *run, files []*partFile) (plan runFilePlan, _ error) {
	runs, err := readRuns(ctx, o)
	if err != nil {
		return plan, err
	}
	judge := runJudge{files: indexFiles(files), vouched: rowSets{}}
	// neededByOlder has all pieces that are needed.
	neededByOlder := map[string]bool{}
	for _, r := range runs {
		isNeeded, err := judge.isNeeded(ctx, o, r, newest)
		if err != nil {
			return plan, err
		}
		if !isNeeded {
			for _, f := range r.files {
				plan.unneeded = append(plan.unneeded, f.path)
			}
			continue
		}
		isOlder := newest == nil || r.id != newest.id
		for _, p := range slices.Concat(listPieces(dataOf(r.spec))...) {
			path := identityPath(o.To, p)
			neededByOlder[path] = neededByOlder[path] || isOlder
		}
		for _, f := range r.files {
			if isOlder {
				plan.lasting = append(plan.lasting, f.listedFile)
			}
		}
	}
	dir := destination.Join(o.To, identityFolder)
	stored, err := destination.List(ctx, dir)
	for _, e := range stored {
		path := destination.Join(dir, e.Name)
		switch isLasting, isNeeded := neededByOlder[path]; {
		case isLasting:
			plan.lasting = append(plan.lasting, listedFile{path, pieceVersion, e.Size})
		case !isNeeded && identityName.MatchString(e.Name):
			plan.unneeded = append(plan.unneeded, path)
		}
	}
	return plan, err
}

// runJudge is asked about the runs of a folder, the newest first.
type runJudge struct {
	files fileIndex
	// vouched are the rows for which a newer run vouches.
	vouched rowSets
	// keys are those of the run that has just ended, once they are needed.
	keys *keySet
}

func (j *runJudge) isNeeded(ctx context.Context, o *Options, r, newest *run) (bool, error) {
	isNewest := newest != nil && r.id == newest.id
	hasOwnRows := false
	var withoutRows []inventory.ReceiptRun
	r.eachHeldGroup(j.files, func(group inventory.ReceiptGroup, isVouched bool) {
		if group.Rows == 0 {
			withoutRows = slices.AppendSeq(withoutRows, group.Runs())
			return
		}
		hasOwnRows = hasOwnRows || !j.vouched.ofPart(group.Part).ContainsRange(group.FirstRow, group.RowRun().Count)
		if isVouched {
			j.vouched.add(group.Receipt)
		}
	})
	switch {
	case isNewest || hasOwnRows:
		return true, nil
	case len(withoutRows) == 0:
		return false, nil
	case newest == nil:
		return true, nil
	case !newest.spec.GetResults().GetAdds():
		return false, nil
	}
	// A record without rows is done too, until a run replaces it.
	if j.keys == nil {
		j.keys = &keySet{options: o, spec: newest.spec}
	}
	replaced, err := j.keys.findRecords(ctx, r)
	if isLost(err) {
		return false, nil
	}
	return slices.ContainsFunc(withoutRows, func(receipt inventory.ReceiptRun) bool {
		return err != nil || replaced.Count(receipt.RecordRun()) < receipt.Records
	}), err
}
