// SPDX-License-Identifier: Apache-2.0

package jobspec

import (
	"path/filepath"

	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/internal/data/destination"
	"github.com/volley-batch/volley/internal/data/inventory"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func checkResultTable(spec *volleyv1.JobSpec) error {
	table := spec.GetResults()
	switch to := table.GetTo(); {
	case table == nil:
	case spec.GetSpace() == nil:
		return request.Invalid("results is for arrays, sweeps and maps")
	case destination.Check(to) != nil || !destination.IsURL(to) && !filepath.IsAbs(to):
		return request.Invalid("results.to %q: want an absolute path or an s3:// URL", request.Clip(to))
	case table.GetFormat() != "parquet" && table.GetFormat() != "jsonl":
		return request.Invalid("results.format %q: want parquet or jsonl", request.Clip(table.GetFormat()))
	case table.GetAdds() && !table.GetWrittenByTasks():
		return request.Invalid("results.add is for a table that the tasks write")
	case table.GetCompacts() && !table.GetWrittenByTasks():
		return request.Invalid("results.compact is for a table that the tasks write")
	}
	for _, folder := range table.GetFileFolders() {
		hasStart := destination.IsURL(folder) || filepath.IsAbs(folder) || filepath.IsAbs(spec.GetSubmitDir())
		if folder == "" || destination.Check(folder) != nil || !hasStart {
			return request.Invalid("results.files %q: want an s3:// URL, an absolute path, or a path from submit_dir", request.Clip(folder))
		}
	}
	if why := inventory.WhyFilesCannotBeStored(table); why != "" {
		return request.Invalid("results.files: %s", why)
	}
	if why := inventory.WhyTasksCannotWrite(spec); why != "" {
		return request.Invalid("results.writer: %s", why)
	}
	return nil
}
