// SPDX-License-Identifier: Apache-2.0

package sharding

import volleyv1 "github.com/volley-batch/volley/proto/volley/v1"

// MapFeatureOfFormat9 names, for users, something in a job's map that needs Hello.knows_format9; empty: nothing.
func MapFeatureOfFormat9(spec *volleyv1.JobSpec) string {
	switch m := spec.GetSpace().GetMap(); {
	case m.GetTyped():
		return "`map.typed`"
	case m.GetFormat() == volleyv1.MapFormat_MAP_FORMAT_WEBDATASET:
		return "`format: webdataset`"
	case m.GetBatch() > 0:
		return "`map.batch`"
	case len(m.GetColumns()) > 0:
		return "`map.columns`"
	case m.GetCopy():
		return "`map.copy`"
	case m.GetOverList() != "":
		return "`map.over.list`"
	}
	return ""
}
