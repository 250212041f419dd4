// SPDX-License-Identifier: Apache-2.0

package jobspec

import (
	"context"
	"crypto/sha256"
	"fmt"
	"path"
	"slices"

	"github.com/volley-batch/volley/coordinator/internal/points"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/internal/data/dataset"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// maxMapRecords bounds the memory of a plan, which takes some bytes for each record.
const maxMapRecords = 1 << 28

// checkMap validates what a client says of a map's records, as far as that needs no blob.
func checkMap(spec *volleyv1.JobSpec) error {
	m, d := spec.GetSpace().GetMap(), points.DataOf(spec)
	if spec.GetDeferred().GetRecords() != nil && (m == nil || len(m.GetManifest()) > 0) {
		return request.Invalid("deferred.records is for a map without a manifest")
	}
	if points.LacksRecords(spec) {
		return nil // checked when it is completed
	}
	if spec.GetDeferred().GetRecords().GetWhyEmpty() != "" {
		return request.Invalid("deferred.records.why_empty excludes map.data")
	}
	if d == nil {
		if m.GetGrow() != nil && spec.GetDeferred() == nil {
			return request.Invalid("map.grow needs map.data, and this map has a manifest")
		}
		if m.GetServe() || m.GetServeLines() || m.GetOnError() != 0 || m.GetDelimiter() != "" || m.GetEncoding() != "" {
			return request.Invalid("map.serve, map.onError, map.delimiter and map.encoding need map.data, and this map has a manifest")
		}
		return nil
	}
	if err := sharding.CheckShard(m.GetShard()); err != nil {
		return request.Invalid("%v", err)
	}
	if why := dataset.WhyNoIndexColumn(m); why != "" {
		return request.Invalid("map.indexColumn %s", why)
	}
	_, knownFormat := volleyv1.MapFormat_name[int32(m.GetFormat())]
	_, knownOnError := volleyv1.OnError_name[int32(m.GetOnError())]
	switch {
	case len(m.GetManifest()) > 0 || len(m.GetShardDigests()) > 0:
		return request.Invalid("map.data excludes map.manifest and map.shard_digests")
	case !knownFormat:
		return request.Invalid("map.format %d is not known", m.GetFormat())
	case !knownOnError:
		return request.Invalid("map.onError %d is not known", m.GetOnError())
	case m.GetServeLines() && !m.GetServe():
		return request.Invalid("map.serve_lines needs map.serve")
	case m.GetServe() && (len(spec.GetLimits()) > 0 || spec.GetCheckpoint() != nil):
		return request.Invalid("map.serve excludes limits and checkpoint: they are for one task, and a warm program works for many")
	case (len(m.GetFileColumns()) > 0) != (len(d.GetCellFiles()) > 0):
		return request.Invalid("map.file_columns and map.data.cell_files need each other")
	case len(m.GetFileColumns()) > 0 && m.GetGrow() != nil:
		return request.Invalid("map.file_columns excludes map.grow")
	case len(d.GetSchema()) > dataset.MaxSchemaBytes:
		return request.Invalid("map.data.schema has %d bytes: at most %d are possible", len(d.GetSchema()), dataset.MaxSchemaBytes)
	case len(d.GetEarlierRows()) > 0:
		return request.Invalid("map.data.earlier_rows is set by the coordinator: leave it empty, and submit with reuse")
	case d.GetUnits() != nil:
		return checkUnitPlan(spec)
	case d.GetRecords() == 0 || d.GetRecords() > maxMapRecords:
		return request.Invalid("map.data.records is %d: 1 to %d are possible", d.GetRecords(), maxMapRecords)
	case d.GetTasks() == 0 || d.GetTasks() > d.GetRecords():
		return request.Invalid("map.data.tasks is %d: 1 to %d, the number of records, are possible", d.GetTasks(), d.GetRecords())
	case len(d.GetLayout()) == 0 && d.GetTasks() != d.GetRecords():
		return request.Invalid("map.data.tasks is %d: without a layout each of the %d records is a task", d.GetTasks(), d.GetRecords())
	case len(d.GetLayout()) > 0 && !dataset.HasShards(m):
		return request.Invalid("map.data.layout is set, but each record of this map is a task")
	case len(d.GetIdentities()) == 0 && len(d.GetStatIdentities()) == 0:
		return request.Invalid("map.data has neither identities nor stat_identities")
	case d.GetSharedPath() != "" && !path.IsAbs(d.GetSharedPath()):
		return request.Invalid("map.data.shared_path %q must be an absolute path", request.Clip(d.GetSharedPath()))
	}
	return checkDataDigests(d)
}

// checkUnitPlan is the rest of checkMap for a data set with units.
func checkUnitPlan(spec *volleyv1.JobSpec) error {
	m := spec.GetSpace().GetMap()
	d := m.GetData()
	isOfBatches := m.GetServe() && spec.GetResults().GetWrittenByTasks() && m.GetGrow() == nil
	isDigest := func(digest []byte) bool { return len(digest) == sha256.Size }
	switch {
	case !isOfBatches || !sharding.TracksRecords(spec):
		return request.Invalid("map.data.units is for a warm program that writes its table")
	case d.GetRecords() == 0 || d.GetRecords() > sharding.MaxRecordsInUnits:
		return request.Invalid("map.data.records is %d: 1 to %d are possible", d.GetRecords(), sharding.MaxRecordsInUnits)
	case len(d.GetIdentities())+len(d.GetStatIdentities())+len(d.GetKeys()) > 0:
		return request.Invalid("map.data.units excludes identities and keys: the units have them")
	case !isDigest(d.GetUnits().GetList()) || !isDigest(d.GetLayout()):
		return request.Invalid("map.data.units.list and map.data.layout must be SHA-256 digests")
	case slices.ContainsFunc(d.GetUnits().GetBlobs(), func(digest []byte) bool { return !isDigest(digest) }):
		return request.Invalid("map.data.units.blobs must be SHA-256 digests")
	}
	return checkDataDigests(d)
}

func checkDataDigests(d *volleyv1.DataSet) error {
	var err error
	check := func(field string, digest []byte) {
		if err == nil && len(digest) != sha256.Size {
			err = request.Invalid("map.data.%s has %d bytes: want a SHA-256 of %d", field, len(digest), sha256.Size)
		}
	}
	checkPieces := func(field string, pieces []*volleyv1.IdentityPiece) {
		records := uint64(0)
		for n, p := range pieces {
			check(fmt.Sprintf("%s[%d].digest", field, n), p.GetDigest())
			records += uint64(p.GetRecords())
		}
		if err == nil && len(pieces) > 0 && records != d.GetRecords() {
			err = request.Invalid("map.data.%s cover %d records, and the data set has %d", field, records, d.GetRecords())
		}
	}
	check("index", d.GetIndex())
	if len(d.GetLayout()) > 0 {
		check("layout", d.GetLayout())
	}
	if len(d.GetCellFiles()) > 0 {
		check("cell_files", d.GetCellFiles())
	}
	for n, digest := range d.GetCopies() {
		check(fmt.Sprintf("copies[%d]", n), digest)
	}
	checkPieces("identities", d.GetIdentities())
	checkPieces("stat_identities", d.GetStatIdentities())
	checkPieces("keys", d.GetKeys())
	return err
}

// OpenAndCheckDataSet opens the data set of a new map, whose blobs are stored, and
// validates what they say.
func OpenAndCheckDataSet(ctx context.Context, p *points.Points, blobs dataset.Blobs) error {
	if err := p.OpenData(ctx, blobs); err != nil {
		return request.Invalid("map.data: %v", err)
	}
	if p.Set != nil && !p.Set.Layout().InOrder() {
		return request.Invalid("map.data.layout: the tasks must have the records in their order")
	}
	if p.Set == nil {
		return nil
	}
	if err := dataset.CheckGrow(p.Spec, p.Records); err != nil {
		return request.Invalid("%v", err)
	}
	return nil
}
