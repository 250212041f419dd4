// SPDX-License-Identifier: Apache-2.0

package inventory

import (
	"fmt"
	"slices"
	"strings"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// maxFileFolders bounds ResultTable.file_folders.
const maxFileFolders = 64

// WhyFilesCannotBeStored says for users why a table cannot have its `results.files`; empty: it can, or has none.
func WhyFilesCannotBeStored(table *volleyv1.ResultTable) string {
	isLocal := func(place string) bool { return !strings.HasPrefix(place, "s3://") }
	switch folders := table.GetFileFolders(); {
	case len(folders) == 0:
		return ""
	case !table.GetWrittenByTasks():
		return "files belong to the rows that tasks write, so add `writer: tasks`"
	case len(folders) > maxFileFolders:
		return fmt.Sprintf("it has %d folders, and at most %d are allowed", len(folders), maxFileFolders)
	case !isLocal(table.GetTo()) && slices.ContainsFunc(folders, isLocal):
		return "the table is in S3, so its files need an s3:// prefix too"
	}
	return ""
}

// WhyTasksCannotWrite says for users why a job cannot have `results.writer: tasks`; empty: it can, or does not ask to.
func WhyTasksCannotWrite(spec *volleyv1.JobSpec) string {
	switch m := spec.GetSpace().GetMap(); {
	case !spec.GetResults().GetWrittenByTasks():
		return ""
	case m == nil:
		return "only the tasks of a map can write the table"
	case len(m.GetManifest()) > 0:
		return "tasks write the table only in a map that knows its records"
	case spec.GetResults().GetFormat() != "parquet":
		return "tasks write only Parquet"
	case m.GetGrow() != nil:
		return "`map.grow` finds new records in rows that are reported, so tasks cannot write them"
	case m.GetServeLines():
		return "a program with `serve: lines` answers with rows, and cannot hand in a file"
	case m.GetShard().GetTargetMs() > 0:
		return "tasks that write the table need shards of a fixed size, not `shard.target`"
	case sharding.HasRecordOutputs(spec):
		return "records cannot have `outputs` if tasks write the table; put the content into a column"
	}
	return ""
}
