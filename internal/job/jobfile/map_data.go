// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/internal/data/table"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// mapData is the data set of a map that is being loaded.
type mapData struct {
	built *dataset.Built
	set   *dataset.Set
	// isOutput is that of dataset.BuildOptions.
	isOutput func(abs string) bool
}

// dataSet returns nil if d is.
func (d *mapData) dataSet() *dataset.Set {
	if d == nil {
		return nil
	}
	return d.set
}

// addDataError reports why the data of a map cannot be read.
func addDataError(r *report, root *node, err error) {
	const path = "map.over"
	at := root.find(path).node
	if e, ok := errors.AsType[*dataset.FolderError](err); ok {
		r.errorf(root.find("map.files").node, "map.files", "", "map.files: %v: name the folder, as in %s", e, filesOptionOf(root).spellFolder(e.Column, "."))
		return
	}
	if e, ok := errors.AsType[*dataset.DamageError](err); ok && (len(e.Files) > 1 || e.Hint != "") {
		r.errorf(at, path, "", "%s: %v", path, e)
		return
	}
	if e, ok := errors.AsType[*table.Error](err); ok {
		hint := e.Hint
		isReadByEnding := root.get("map").get("typed") != nil && dataset.HasEndingOfTable(e.Name)
		if !hasMapFormat(root) && table.DetectFormat(at.text) == table.Auto && !isReadByEnding { // it may be an image
			hint = strings.TrimPrefix(hint+"; "+oneFileHint, "; ")
		}
		r.errorf(at, path, hint, "%s: %s", path, &table.Error{Name: e.Name, Line: e.Line, Msg: e.Msg})
		return
	}
	if e, ok := errors.AsType[*sharding.Error](err); ok && e.Path == path && e.Value != at.text {
		r.errorf(at, path, "", "%s", e) // it names one of the files
		return
	}
	addShardingError(r, root, err, path, nil)
}

// chooseLargeSourceOptions says whether a source may be planned by unit, and whether its damaged files fail alone.
func chooseLargeSourceOptions(options *dataset.BuildOptions, spec *volleyv1.JobSpec, o Options, policy SendPolicy) {
	isReadOnce := spec.GetDeferred() == nil && len(spec.GetDependsOn()) == 0
	if !spec.GetResults().GetWrittenByTasks() || !isReadOnce {
		return
	}
	if o.SkipsDamagedFiles && spec.GetSpace().GetMap().GetOnError() == volleyv1.OnError_ON_ERROR_SKIP {
		options.SkipsDamaged = finding.IsAccepted(spec.GetWarningRules(), finding.DamagedFile)
		if !options.SkipsDamaged {
			options.DamageHint = fmt.Sprintf(`errors="skip" leaves such files out with warnings={%q: "warn"}`, finding.DamagedFile.Name)
		}
	}
	if o.PlansUnits && !mustCompareAllRecords(spec, options.Kept) {
		options.MayPlanUnits = func(isLocal bool) bool { return !isLocal || isNeverSent(spec, o, policy) }
	}
}

// failForUnreadShards makes a job with units fail in the end for a shard that it may not leave out.
func failForUnreadShards(spec *volleyv1.JobSpec, options dataset.BuildOptions) {
	if !options.SkipsDamaged {
		spec.WarningRules = finding.WithError(spec.GetWarningRules(), finding.DamagedFile)
	}
	if spec.GetSpace().GetMap().GetOnError() != volleyv1.OnError_ON_ERROR_SKIP {
		spec.WarningRules = finding.WithError(spec.GetWarningRules(), finding.ShardMissed)
	}
}

// mustCompareAllRecords reports whether a job is to be refused for equal keys or kept columns, which a plan by unit
// finds only among its first records. kept may be nil.
func mustCompareAllRecords(spec *volleyv1.JobSpec, kept *dataset.KeptColumns) bool {
	isError := func(kind *finding.Kind) bool {
		return finding.ActionFor(spec.GetWarningRules(), kind.New("", "")) == finding.Fail
	}
	checksKey := len(spec.GetSpace().GetMap().GetKeyColumns()) > 0 && isError(finding.KeyNotUnique)
	checksKept := kept != nil && kept.Names != nil && isError(finding.RowsNotJoinable)
	return checksKey || checksKept
}

// isNeverSent reports whether it is certain, before any node was asked, that tasks read local records in place.
func isNeverSent(spec *volleyv1.JobSpec, o Options, policy SendPolicy) bool {
	switch {
	case policy == SendNever:
		return true
	case policy == SendAlways || o.SendData:
		return false
	case o.On != "": // those machines share the files
		return true
	}
	return spec.GetQueue() == "" && spec.GetPlacement().GetPool() == "" && o.KeepsTasksHere()
}

// keepRowsOfOtherRecords makes a job add to its table if it has only some records of its source. built may be nil.
func keepRowsOfOtherRecords(r *report, root *node, spec *volleyv1.JobSpec, built *dataset.Built) {
	head := root.get("map").get("head")
	switch table := spec.GetResults(); {
	case table == nil:
	case table.GetWrittenByTasks():
		hasSkippedFiles := built != nil && built.HasSkippedFiles
		table.IsTrial = head != nil
		table.Adds = table.GetAdds() || table.GetIsTrial() || hasSkippedFiles
	case head != nil:
		r.errorf(head, "map.head", "remove `results` for the trial", "map.head would drop the other rows of the table")
	}
}

// headOf returns map.head; 0: there is none.
func headOf(m *node) uint64 {
	if n := m.get("head"); n != nil {
		count, _ := n.int64() // mapFields has checked it
		return uint64(max(count, 0))
	}
	return 0
}

// oneFileHint is for a job that may mean one file as its only record.
const oneFileHint = "one file is read as a table: if the file itself is the record, write `format: files` under `map`"

// hasMapFormat reports whether the job file says what a record is.
func hasMapFormat(root *node) bool {
	n := root.get("map").get("format")
	return n != nil && n.text != "auto"
}

// warnOfWholeShards warns if a job asks for something of single records, but its
// shards fail and run again as a whole (sharding.TracksRecords).
func warnOfWholeShards(r *report, spec *volleyv1.JobSpec, root *node) {
	m := spec.GetSpace().GetMap()
	if m.GetOnError() == volleyv1.OnError_ON_ERROR_UNSPECIFIED || !sharding.HasManyRecords(m.GetShard()) || sharding.TracksRecords(spec) {
		return
	}
	why, hint := "each task depends on another", "remove `shard`"
	if use := sharding.DescribePlaceUse(sharding.PlaceUseOf(spec)); use != "" {
		why = fmt.Sprintf("the job or its program reads %s, and may name files after that", use)
		hint = "name files after the records, and remove {index}, {size}, {first}, VOLLEY_INDEX and VOLLEY_SIZE from the job and its program"
	} else if len(spec.GetOutputs().GetFiles()) > 0 && !sharding.HasRecordOutputs(spec) {
		why, hint = "its outputs belong to a shard", "name them after a field of the record"
	} else if spec.GetCheckpoint() != nil {
		why, hint = "a checkpoint belongs to a shard", "remove `checkpoint`, and report a row for each finished record"
	}
	r.warn(root.get("map").entry("onError").key.location(), finding.WholeShardFails.NewWithRemedy("", "a process that fails costs its whole shard, since "+why, hint))
}

// settlingKeys has the key of `map` or `sweep` with which a user has answered a doubt about a table.
var settlingKeys = map[*finding.Kind]string{
	finding.DoubtfulHeader:      "header",
	finding.RowNotData:          "header",
	finding.CellMisread:         "delimiter",
	finding.DoubtfulTableFormat: "format",
	finding.SheetMisread:        "sheet",
}

// warnOfTable reports the warnings about the table that the key path names, but for those which its section settles.
// They point at that key, so their place in the table moves into their text.
func warnOfTable(r *report, root *node, path string, warnings []*volleyv1.Finding) {
	section, _, _ := strings.Cut(path, ".")
	for _, w := range warnings {
		if key := settlingKeys[finding.KindNamed(w.GetKind())]; key != "" && root.get(section).get(key) != nil {
			continue
		}
		place := w.GetSubject()
		if line := finding.Value(w, table.LineValue); line != "" {
			place += ":" + line
		}
		if place != "" {
			w = withPrefix(place, w)
		}
		r.warn(root.find(path).node.location(), w)
	}
}

// checkGrow reports what keeps a map from growing. data is nil if it was not read.
func checkGrow(ctx context.Context, r *report, spec *volleyv1.JobSpec, data *mapData, root *node) {
	if data == nil {
		return
	}
	seeds := data.set.NewReader(ctx)
	defer seeds.Close() //nolint:errcheck // only read
	if err := dataset.CheckGrow(spec, seeds); err != nil {
		r.errorf(root.get("map").entry("grow").key, "map.grow", "", "%v", err)
	}
}
